/**
 * The port through which the library gets time and timers. Types only.
 *
 * The clock is injected so that the simulator and tests can run production code in virtual time.
 * Library code must not read a clock or set a timer directly; `runtime/clock.ts` does that.
 */

import type { Instant, Millis } from '../util/branded.js'

export interface Timer {
  /** Cancels the timer. Idempotent, and harmless after it has fired. */
  clear(): void
}

export interface ClockPort {
  /** The monotonic clock. It never decreases and is unrelated to the time of day. */
  now(): Instant
  /** Unix time in milliseconds. Use it for timestamps and display, never for durations. */
  wall(): number
  /** Calls `fire` once, not before `delay` has passed and never during this call. */
  setTimer(delay: Millis, fire: () => void): Timer
  /** Calls `run` as a microtask: after the current code and before any I/O. For batching work. */
  defer(run: () => void): void
  /**
   * Calls `run` in the next check phase of the event loop. Between two nested calls, all pending
   * I/O has been polled once.
   */
  nextTurn(run: () => void): void
}
