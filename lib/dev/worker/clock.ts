/**
 * A virtual clock that follows real time, except while the process is stopped. So neither a breakpoint
 * nor a sleeping laptop makes a timeout expire.
 */

import type { Timer } from '../../ports/clock.js'
import { systemClock } from '../../runtime/clock.js'
import { VirtualClock } from '../../sim/clock.js'
import { type Instant, type Millis, millis } from '../../util/branded.js'

/** The clock catches up on no more than this. It exceeds the time between two heartbeats. */
const maxLagMs = 250
/** After this long, the sockets get a turn. */
const maxTurnMs = 10

interface ClockOwner {
  /** Called between any two entries. */
  onStep(): void
  onError(error: unknown): void
}

export class PacedClock extends VirtualClock {
  readonly #owner: ClockOwner
  /** Real minus virtual time. */
  #offset: number = systemClock.now()
  #timer: Timer | undefined
  #isRunning = false
  #isDue = false
  #isPaused = false

  constructor(owner: ClockOwner) {
    super(systemClock.wall())
    this.#owner = owner
  }

  /** Sockets and effects call in between two runs, when the time of the last entry is out of date. */
  override now(): Instant {
    if (!this.#isRunning && !this.#isPaused)
      this.spend(millis(Math.max(0, Math.min(this.#target(), this.nextAt) - super.now())))
    return super.now()
  }

  override setTimer(delay: Millis, fire: () => void): Timer {
    this.#wake()
    return super.setTimer(delay, fire)
  }

  override setQuietTimer(delay: Millis, fire: () => void): void {
    this.#wake()
    super.setQuietTimer(delay, fire)
  }

  override defer(run: () => void): void {
    this.#wake()
    super.defer(run)
  }

  override nextTurn(run: () => void): void {
    this.#wake()
    super.nextTurn(run)
  }

  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused
    this.#wake()
  }

  #target(): number {
    const real = systemClock.now()
    this.#offset = Math.max(this.#offset, real - super.now() - maxLagMs)
    return real - this.#offset
  }

  #wake(): void {
    this.now()
    if (this.#isDue) return
    this.#isDue = true
    if (!this.#isRunning) systemClock.nextTurn(() => void this.#turn())
  }

  async #turn(): Promise<void> {
    this.#timer?.clear()
    this.#isDue = false
    if (this.#isPaused) return
    const endsAt = systemClock.now() + maxTurnMs
    const mustStop = () => {
      this.#owner.onStep()
      return systemClock.now() > endsAt
    }
    this.#isRunning = true
    await this.run(this.#target(), mustStop).catch((error) => this.#owner.onError(error))
    this.#isRunning = false
    const restMs = this.nextAt - this.#target()
    this.#isDue ||= restMs <= 0
    if (this.#isDue) systemClock.nextTurn(() => void this.#turn())
    else this.#timer = systemClock.setTimer(millis(Math.min(restMs, maxLagMs)), () => this.#wake())
  }
}
