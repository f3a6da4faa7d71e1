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

/**
 * A `routine` timer repeats even while nothing happens, so a simulation may skip it in idle time. So does
 * a `periodic` one, which may also fire early, to share a wake-up of the process with others.
 */
export type TimerKind = 'routine' | 'periodic'

export interface ClockPort {
  /** The monotonic clock. It never decreases and is unrelated to the time of day. */
  now(): Instant
  /** Unix time in milliseconds. Use it for timestamps and display, never for durations. */
  wall(): number
  /** Calls `fire` once, never during this call, and not before `delay` has passed. */
  setTimer(delay: Millis, fire: () => void, kind?: TimerKind): Timer
  /** Calls `run` as a microtask: after the current code and before any I/O. For batching work. */
  defer(run: () => void): void
  /**
   * Calls `run` in the next check phase of the event loop. Between two nested calls, all pending
   * I/O has been polled once.
   */
  nextTurn(run: () => void): void
}
