/**
 * Sees whether the unit of a living server still sends beats.
 *
 * One that is stopped by a signal, frozen or stuck keeps its connection and its ports, so nothing
 * else tells of it. Its gate has shut by itself and the other member rules, but this server would
 * hear of neither, and stay a primary that can say nothing.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'

/** The least time between two looks: four of them and a beat thread that only waits its turn. */
const leastLookMs = 1_000
/** Beats that are due between two looks. */
const beatsALook = 3
/**
 * Looks in a row that find no new beat. After one alone the whole host may have stood still, and
 * this process be the first to wake.
 */
const quietLooks = 2

export interface Pulse {
  readonly pid: number
  /** Grows with every beat. */
  readonly seq: bigint
}

export class UnitWatch {
  readonly #clock: ClockPort
  readonly #everyMs: Millis
  readonly #feel: () => Pulse | undefined
  readonly #still: (pid: number, forMs: number) => void
  #timer: Timer | undefined
  #last: Pulse | undefined
  #quiet = 0

  /** `feel`: of the unit that should beat now, if there is one. `still`: it does not. */
  constructor(
    clock: ClockPort,
    heartbeatMs: number,
    feel: () => Pulse | undefined,
    still: (pid: number, forMs: number) => void,
  ) {
    this.#clock = clock
    this.#everyMs = millis(Math.max(leastLookMs, beatsALook * heartbeatMs))
    this.#feel = feel
    this.#still = still
    this.#wait()
  }

  close(): void {
    this.#timer?.clear()
  }

  #wait(): void {
    this.#timer = this.#clock.setTimer(this.#everyMs, () => {
      this.#look()
      this.#wait()
    })
  }

  #look(): void {
    const last = this.#last
    const pulse = this.#feel()
    this.#last = pulse
    const isQuiet = pulse !== undefined && pulse.pid === last?.pid && pulse.seq === last.seq
    this.#quiet = isQuiet ? this.#quiet + 1 : 0
    if (!isQuiet || this.#quiet < quietLooks) return
    this.#quiet = 0
    this.#still(pulse.pid, quietLooks * this.#everyMs)
  }
}
