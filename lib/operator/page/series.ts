/** Figures that the page derives from successive polls. Uses no DOM. */

import type { MemberStatus } from '#lib/operator/status.js'

export const keptSeconds = 600

/** The rate is averaged over about two seconds, and not shown for less than one. */
const rateWindowMs = 2_000
const minRateWindowMs = 1_000

/** One point per second and line. Each point is that second's maximum, so peaks stay visible. */
export class TimeSeries {
  readonly #times: number[] = []
  readonly #lines: (number | null)[][]

  constructor(lineCount: number) {
    this.#lines = Array.from({ length: lineCount }, () => [])
  }

  /** In uPlot's layout: the times, then each line. */
  get table(): [number[], ...(number | null)[][]] {
    return [this.#times, ...this.#lines]
  }

  /** Adds a value per line, null if unknown. Returns whether `second` started a new point. */
  add(second: number, values: readonly (number | null)[]): boolean {
    const isNew = this.#times.at(-1) !== second
    if (isNew) {
      this.#times.push(second)
      for (const line of this.#lines) line.push(null)
    }
    for (const [index, line] of this.#lines.entries()) {
      const value = values[index] ?? null
      const max = line.at(-1) ?? null
      line[line.length - 1] = max === null || value === null ? (max ?? value) : Math.max(max, value)
    }
    if (this.#times.length > keptSeconds) {
      for (const column of this.table) column.shift()
    }
    return isNew
  }
}

/** The frames, that is inputs and expired timers, that one member processes per second. */
export class Throughput {
  #run = ''
  #samples: { readonly at: number; readonly frameNo: number }[] = []

  /** Takes the member's latest status. Returns the rate, or null if it is not known yet. */
  update({ incarnation, history, role, since, at, counts }: MemberStatus): number | null {
    // A restart or a state transfer makes the frame number jump, so measuring starts again.
    const run = [incarnation, history, role, since].join()
    const isClockBehind = at < (this.#samples.at(-1)?.at ?? 0)
    if (run !== this.#run || role === 'loading' || isClockBehind) this.#samples = []
    this.#run = run
    this.#samples.push({ at, frameNo: counts.frameNo })
    while (at - (this.#samples[1]?.at ?? at) >= rateWindowMs) this.#samples.shift()
    const [first] = this.#samples
    if (first === undefined || at - first.at < minRateWindowMs) return null
    return Math.round((1_000 * (counts.frameNo - first.frameNo)) / (at - first.at))
  }
}
