/**
 * The real clock behind `ClockPort`: the only place of the library that calls a timer or reads the
 * time.
 *
 * Timers keep the process alive while they are set: whoever sets one clears it when it closes.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import { type Instant, instant, type Millis } from '../util/branded.js'

// Longest delay that the platform's timers keep; beyond, they fire at once. About 24.8 days.
const longestDelayMs = 2 ** 31 - 1

// Looked up once: the global name is a getter, which costs as much again as reading the time.
const { performance: steady } = globalThis

/** The clock on which the beat thread writes down its times, in milliseconds since the boot. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

/** A point of the wall clock as people and file names have it: 2026-08-01T03:15:00.000Z. */
export function wallText(ms: number): string {
  return new Date(ms).toISOString()
}

/** Rounds up: `setTimeout` drops a fraction and fires early, and `AbortSignal.timeout` throws. */
function timerDelay(ms: number): number {
  return Math.min(Math.ceil(ms), longestDelayMs)
}

/** `AbortSignal.timeout` for a delay that may be fractional or very long. */
export function timeoutSignal(ms: number): AbortSignal {
  return AbortSignal.timeout(timerDelay(ms))
}

/** The clock of this process. */
export const systemClock: ClockPort = {
  now(): Instant {
    return instant(steady.now())
  },
  wall(): number {
    return Date.now()
  },
  setTimer(delay: Millis, fire: () => void): Timer {
    const handle = setTimeout(fire, timerDelay(delay))
    return { clear: () => clearTimeout(handle) }
  },
  defer(run: () => void): void {
    queueMicrotask(run)
  },
  nextTurn(run: () => void): void {
    setImmediate(run)
  },
}
