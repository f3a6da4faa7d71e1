/**
 * What a takeover rests on: how long the other member had been silent, and when it was found lost.
 * The unit finds it and the server takes over; only here both are known.
 */

import type { ClockPort } from '../ports/clock.js'
import type { Told } from '../ports/runtime.js'
import type { TakeoverReport } from '../ports/server.js'
import { elapsed, frameNo, type Instant } from '../util/branded.js'

interface Found {
  readonly at: Instant
  readonly silenceMs: number
}

export class Finding {
  readonly #clock: Pick<ClockPort, 'now'>
  /** Undefined while the other one is alive, as far as it is known. */
  #found: Found | undefined

  constructor(clock: Pick<ClockPort, 'now'>) {
    this.#clock = clock
  }

  /** Hears what the unit tells. */
  note(event: Told): void {
    if (event.type !== 'verdict') return
    const { verdict, silenceMs } = event
    this.#found = verdict === 'alive' ? undefined : { at: this.#clock.now(), silenceMs }
  }

  /** The event of a takeover that has just been done. */
  takeover({ suspect, phases, ...report }: TakeoverReport): Told {
    // One that gave its rule up was not found lost, and nothing was waited for.
    const found = report.verdict === 'renounced' ? undefined : this.#found
    const foundMs = found === undefined ? 0 : elapsed(found.at, this.#clock.now())
    return {
      type: 'takeover',
      ...report,
      frameNo: frameNo(report.frameNo),
      suspect: suspect === undefined ? undefined : frameNo(suspect),
      phases: {
        detectMs: found?.silenceMs ?? 0,
        confirmMs: Math.max(0, foundMs - report.tookMs),
        ...phases,
      },
    }
  }
}
