/**
 * Schedules the slices of long-running work, so that it gives way to calls (docs/PROTOCOL.md#background-work).
 * A turn admits a bounded number of calls, so a slice in every turn would cap their rate, however cheap they are.
 */

import type { ClockPort } from '../../../ports/clock.js'
import { millis } from '../../../util/branded.js'
import { Deque } from '../../../util/deque.js'
import type { Load } from './load.js'

/** While calls queue, they get this many times the duration of each slice. */
const restFactor = 7
/** A slice may have been long only because the process was paused. */
const maxRestMs = 250
const recheckMs = millis(1)

export class Background {
  readonly #clock: ClockPort
  readonly #load: Pick<Load, 'isBehind'>
  /** `#turn` is scheduled unless this is empty. */
  readonly #waiting = new Deque<() => void>()
  #restsUntil = 0

  constructor(clock: ClockPort, load: Pick<Load, 'isBehind'>) {
    this.#clock = clock
    this.#load = load
  }

  /** Call after a slice that has taken `tookMs`. Calls `next` in a later turn, after the others that wait. */
  after(tookMs: number, next: () => void): void {
    const now = this.#clock.now()
    const restsUntil = Math.max(now, this.#restsUntil) + restFactor * tookMs
    this.#restsUntil = Math.min(restsUntil, now + maxRestMs)
    this.#waiting.push(next)
    if (this.#waiting.length === 1) this.#clock.nextTurn(this.#turn)
  }

  readonly #turn = (): void => {
    if (this.#load.isBehind && this.#clock.now() < this.#restsUntil)
      return void this.#clock.setTimer(recheckMs, this.#turn)
    this.#restsUntil = 0
    const next = this.#waiting.shift()
    if (this.#waiting.length > 0) this.#clock.nextTurn(this.#turn)
    next?.()
  }
}
