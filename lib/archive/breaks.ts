/** Finds the moments of a timeline that a missing object has made useless. It reads no object. */

import type { Catalog, Generation } from './catalog.js'
import { Damage, type Span } from './format.js'
import { planOf } from './plan.js'
import { merged, type Timeline } from './timelines.js'

export interface Breaks {
  /** Those of the timeline, without these moments. */
  readonly spans: readonly Span[]
  readonly missing: readonly Damage[]
}

/** It lists every piece, which takes a request for each thousand. */
export async function findBreaks(catalog: Catalog, { coverage }: Timeline): Promise<Breaks> {
  const damaged = new Map<string, Damage>()
  const spans: Span[] = []
  for (const { generation, from, to } of coverage) {
    // The moments from one snapshot to the next need the same pieces.
    const times = generation.snapshots.map(({ at }) => at).filter((at) => from < at && at <= to)
    const starts = [...new Set([from, ...times])]
    let wholeFrom: number | undefined
    for (const [index, start] of starts.entries()) {
      const end = (starts[index + 1] ?? to + 1) - 1
      const reached = await lastRestorable(catalog, generation, { at: end, damaged })
      if (reached >= start) spans.push({ from: wholeFrom ?? start, to: reached })
      wholeFrom = reached === end ? (wholeFrom ?? start) : undefined
    }
  }
  return { spans: merged(spans), missing: [...damaged.values()] }
}

async function lastRestorable(
  catalog: Catalog,
  generation: Generation,
  { at, damaged }: { readonly at: number; readonly damaged: Map<string, Damage> },
): Promise<number> {
  for (;;) {
    let reached = Number.NEGATIVE_INFINITY
    const onBreak = (edge: number) => {
      reached = edge
    }
    try {
      await planOf(catalog, generation, { at, damaged, onBreak })
      return at
    } catch (error) {
      if (!(error instanceof Damage)) throw error
      // Another attempt can go around a snapshot that is now known to be incomplete.
      if (damaged.has(error.key)) return reached
      damaged.set(error.key, error)
    }
  }
}
