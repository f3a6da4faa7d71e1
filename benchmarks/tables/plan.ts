/** What the parts of `tables` share. */

import { Stage } from '../service/stage.js'
import type { Child } from '../support/child.js'
import type { Scale } from '../support/findings.js'
import { untilIdle } from '../support/machine.js'
import { percentile } from '../support/statistics.js'

const perSecond = 10_000

export interface Plan {
  readonly rows: number
  readonly writeMs: number
  readonly rounds: number
  /** Waits for an idle machine, and throws after an interrupt. */
  rest(): Promise<void>
}

export function onStage<Result>(run: (stage: Stage) => Promise<Result>): Promise<Result> {
  return Stage.use((stage) =>
    run(Object.assign(stage, { base: import.meta.url, hasModule: false })),
  )
}

/** Returns the result of `work`, and the sorted times of the writes meanwhile. */
export async function whileWriting<Result>(
  client: Child,
  rows: number,
  work: () => Promise<Result>,
) {
  await client.ask('start', { rows, perSecond })
  const result = await work()
  const times = (await client.ask<Float64Array>('stop')).sort()
  return { result, times, longest: percentile(times, 1) }
}

/** `factor` is the number of rows, in millions. */
export function planOf({ isQuick, seconds, n }: Scale, signal: AbortSignal, factor: number): Plan {
  return {
    rows: factor * (isQuick ? 1_000 : 1_000_000),
    writeMs: 1_000 * (seconds ?? (isQuick ? 0.5 : 60)),
    rounds: n ?? (isQuick ? 1 : 3),
    async rest() {
      signal.throwIfAborted()
      if (!isQuick) await untilIdle()
    },
  }
}
