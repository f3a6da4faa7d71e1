/**
 * Detects a run that has stopped making progress. A request has no overall deadline, because a
 * journal may have millions of frames. Instead the run's watchdog is polled once per interval, and
 * the run has timed out if no frame started or ended between two samples.
 */

import type { Duplex } from 'node:stream'
import type { Timer } from '../ports/clock.js'
import { systemClock } from '../runtime/clock.js'
import type { Millis } from '../util/branded.js'
import type { ProgressSample } from './progress.js'

/** Receives the frame in which the run is stuck, or 0 if it is stuck outside `process`. */
type TimeoutHandler = (frameNo: number) => void

export class ProgressTimeout {
  readonly #watchdog: Duplex
  readonly #interval: Millis
  #onTimeout: TimeoutHandler | undefined
  #timer: Timer | undefined
  #isPollPending = false
  #lastUpdates: number | undefined

  constructor(watchdog: Duplex, interval: Millis) {
    this.#watchdog = watchdog
    this.#interval = interval
    watchdog.on('data', (text) => this.#onSample(JSON.parse(String(text))))
    // `Runner` learns of the run's exit from the child process.
    watchdog.on('error', () => {})
  }

  start(onTimeout: TimeoutHandler): void {
    this.#onTimeout = onTimeout
    this.#lastUpdates = undefined
    if (!this.#isPollPending) this.#schedulePoll()
  }

  stop(): void {
    this.#onTimeout = undefined
    this.#timer?.clear()
  }

  #schedulePoll(): void {
    this.#timer = systemClock.setTimer(this.#interval, () => {
      this.#isPollPending = true
      this.#watchdog.write('?')
    })
  }

  #onSample({ frameNo, updates }: ProgressSample): void {
    this.#isPollPending = false
    if (this.#onTimeout === undefined) return
    if (updates === this.#lastUpdates) return this.#onTimeout(frameNo)
    this.#lastUpdates = updates
    this.#schedulePoll()
  }
}
