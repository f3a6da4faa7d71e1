/**
 * The system clock behind `ClockPort`. The rest of the library gets time and timers from here.
 *
 * A pending timer keeps the process alive, so its owner must clear it on close.
 */

import type { ClockPort, Timer, TimerKind } from '../ports/clock.js'
import { type Instant, instant, type Millis } from '../util/branded.js'

// About 24.8 days. Node.js fires a timer with a longer delay at once.
const maxDelayMs = 2 ** 31 - 1

// Cached because the global is a getter, which costs as much as reading the time.
const { performance: monotonic } = globalThis
// Bound before the determinism guard can wrap it, which would cost a stack trace in every frame.
const readMonotonic = monotonic.now.bind(monotonic)

let isScheduling = false

/** Whether this clock, and not the application, is setting a timer at this moment. */
export function isClockScheduling(): boolean {
  return isScheduling
}

/** Milliseconds since boot, on the clock that the heartbeat thread uses for its timestamps. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

/** The total time for which the event loop has waited for events. */
export function loopIdleMs(): number {
  return monotonic.nodeTiming.idleTime
}

/** Formats Unix time in milliseconds as ISO 8601, such as 2026-08-01T03:15:00.000Z. */
export function wallText(ms: number): string {
  return new Date(ms).toISOString()
}

/** Rounds up: `setTimeout` drops a fraction and fires early, and `AbortSignal.timeout` throws. */
function timerDelay(ms: number): number {
  return Math.min(Math.ceil(ms), maxDelayMs)
}

/** Differs between the processes of a host, so that they do not all work at once. */
const phaseMs = process.pid * 37

/** Node.js may fire a timer this much too early, which must not repeat its period. */
const earlyMs = 2
/** Longer periods are rounded down to a multiple of this. */
const gridMs = 100

/** The periodic timers that are due at one moment. Each timer of Node.js would wake the process. */
interface Slot {
  readonly timer: Timer
  readonly entries: Set<{ readonly fire: () => void }>
}

const slots = new Map<number, Slot>()

function setPlainTimer(delayMs: number, fire: () => void): Timer {
  isScheduling = true
  const handle = setTimeout(fire, timerDelay(delayMs))
  isScheduling = false
  return { clear: () => clearTimeout(handle) }
}

/** Fires at the next multiple of its period, and so together with timers whose periods divide that. */
function setPeriodicTimer(delayMs: number, fire: () => void): Timer {
  const periodMs = delayMs < gridMs ? delayMs : delayMs - (delayMs % gridMs)
  const now = readMonotonic() + phaseMs
  const dueAt = periodMs * (Math.floor((now + earlyMs) / periodMs) + 1)
  const slot = slots.get(dueAt) ?? openSlot(dueAt, dueAt - now)
  const entry = { fire }
  slot.entries.add(entry)
  return {
    clear() {
      slot.entries.delete(entry)
      if (slot.entries.size > 0 || slots.get(dueAt) !== slot) return
      slot.timer.clear()
      slots.delete(dueAt)
    },
  }
}

function openSlot(dueAt: number, delayMs: number): Slot {
  const entries: Slot['entries'] = new Set()
  const timer = setPlainTimer(delayMs, () => {
    slots.delete(dueAt)
    for (const { fire } of entries) runDeferred(fire)
  })
  const slot = { timer, entries }
  slots.set(dueAt, slot)
  return slot
}

/** `AbortSignal.timeout` for a delay that may be fractional or very long. */
export function timeoutSignal(ms: number): AbortSignal {
  return AbortSignal.timeout(timerDelay(ms))
}

/** `queueMicrotask` costs several times as much, because it creates an async resource. */
const settled = Promise.resolve()

/** An exception must be uncaught, which a handler for unhandled rejections would prevent. */
function runDeferred(run: () => void): void {
  try {
    run()
  } catch (error) {
    queueMicrotask(() => {
      throw error
    })
  }
}

export const systemClock: ClockPort = {
  now(): Instant {
    return instant(readMonotonic())
  },
  wall(): number {
    return Date.now()
  },
  setTimer(delay: Millis, fire: () => void, kind?: TimerKind): Timer {
    return kind === 'periodic' && delay > 0
      ? setPeriodicTimer(timerDelay(delay), fire)
      : setPlainTimer(delay, fire)
  },
  defer(run: () => void): void {
    void settled.then(() => runDeferred(run))
  },
  nextTurn(run: () => void): void {
    isScheduling = true
    setImmediate(run)
    isScheduling = false
  },
}
