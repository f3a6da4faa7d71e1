/**
 * Adds the detection phases to a `takeover` event. The unit detects the failure and the server
 * takes over, so neither of them knows both times.
 */

import type { ClockPort } from '../ports/clock.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { TakeoverReport } from '../ports/server.js'
import { elapsed, frameNo, type Instant } from '../util/branded.js'

export class DetectionTimes {
  readonly #clock: Pick<ClockPort, 'now'>
  /** The last verdict on the peer; undefined while the peer counts as alive. */
  #verdict: { readonly at: Instant; readonly silenceMs: number } | undefined

  constructor(clock: Pick<ClockPort, 'now'>) {
    this.#clock = clock
  }

  /** Called with every event of the member. */
  onEvent(event: UntimedEvent): void {
    if (event.type !== 'verdict') return
    const { verdict, silenceMs } = event
    this.#verdict = verdict === 'alive' ? undefined : { at: this.#clock.now(), silenceMs }
  }

  /** The event for a takeover that has just finished. */
  takeoverEvent({ suspect, phases, ...report }: TakeoverReport): UntimedEvent {
    // If the primary stepped down, there was no failure to detect or confirm.
    const verdict = report.verdict === 'renounced' ? undefined : this.#verdict
    const sinceVerdictMs = verdict === undefined ? 0 : elapsed(verdict.at, this.#clock.now())
    return {
      type: 'takeover',
      ...report,
      frameNo: frameNo(report.frameNo),
      suspect: suspect === undefined ? undefined : frameNo(suspect),
      phases: {
        detectMs: verdict?.silenceMs ?? 0,
        confirmMs: Math.max(0, sinceVerdictMs - report.tookMs),
        ...phases,
      },
    }
  }
}
