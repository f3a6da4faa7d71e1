/**
 * The violations that checkers find.
 *
 * Checkers see only inputs, outputs, promise results and what the pair reports, never its
 * internals; a member states its own invariants. Each violation names the property that was broken.
 */

import type { PairError } from '#lib/api/errors.js'

/** The checked properties. docs/TESTING.md defines S1 to S14. */
export type Promised =
  | 'S1'
  | 'S2'
  | 'S3'
  | 'S4'
  | 'S5'
  | 'S6'
  | 'S7'
  | 'S8'
  | 'S9'
  | 'S10'
  | 'S11'
  | 'S12'
  | 'S13'
  | 'S14'
  | 'order'
  | 'pair time'
  | 'timers'
  | 'false alarm'
  | 'invariants'

export interface Violation {
  readonly promise: Promised
  readonly atMs: number
  readonly text: string
}

/** The violations kept per run. The first ones show the cause. */
const maxKept = 8

/** Collects what was found in one run. */
export class Findings {
  readonly #now: () => number
  /** The properties that this run's faults have disabled. */
  readonly #void = new Set<Promised>()
  readonly violations: Violation[] = []

  constructor(now: () => number) {
    this.#now = now
  }

  /** Stops checking these properties for the rest of the run. */
  makeVoid(...promises: readonly Promised[]): void {
    for (const promise of promises) this.#void.add(promise)
  }

  // FAILURE-MODEL.md: "These need a surviving in-sync member and no split brain"
  allowSplitBrain(): void {
    this.makeVoid('S1', 'S2', 'S3', 'S4', 'S12')
  }

  /** The member `id` has reported an error that nothing explains. */
  reportFault(id: string, { code, message, cause }: PairError, as: Promised = 'invariants'): void {
    const text = `${id} ${code} ${message}${cause instanceof Error ? ` (${cause.stack})` : ''}`
    this.report(code === 'ERR_HOTPAIR_DIVERGED' ? 'S5' : as, text)
  }

  isVoid(promise: Promised): boolean {
    return this.#void.has(promise)
  }

  report(promise: Promised, text: string): void {
    if (this.#void.has(promise) || this.violations.length >= maxKept) return
    this.violations.push({ promise, atMs: this.#now(), text })
  }
}
