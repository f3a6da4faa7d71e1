/**
 * Keeps a timer alive whose atomic handler has failed (docs/SERVICES.md#timers). The rollback would
 * otherwise undo the `setTimer` by which it recurs. This is part of version 2 of the rules.
 */

import type { ProblemMessages } from '../../api/problems.js'

export interface TimerSetting {
  readonly delayMs: number
  readonly data: Uint8Array
}

interface Holder {
  failedTimers?: Map<string, number>
}

interface Failure {
  readonly name: string
  /** Its earlier failures in a row. */
  readonly count: number
  /** What the handler has last done to its own timer. */
  readonly own: TimerSetting | 'cleared' | undefined
  /** The timer's value, if the service retries handlers. */
  readonly retried: Uint8Array | undefined
}

const firstDelayMs = 100
/** The state is as before, so a timer without a delay would fail in a busy loop. */
const maxOwnBackoffMs = 1_000
const maxRetryDelayMs = 60_000
/** Timers that were to fire once, and always fail, must not fill `limits.timers`. */
const maxRetriedTimers = 100
const keptTimerSpacingMs = 1

export const keptTimerAdvice =
  "; its timer fires again, unless the handler clears it or the service has compatibility: '0.3'"

/** Returns how often in a row the timer has failed. */
export function forgetFailures({ failedTimers }: Holder, name: string): number {
  const count = failedTimers?.get(name) ?? 0
  failedTimers?.delete(name)
  return count
}

/** Returns how the timer is set again, if it is. */
export function addFailure(holder: Holder, failure: Failure): TimerSetting | undefined {
  const next = nextSetting(failure, holder.failedTimers?.size ?? 0)
  if (next === undefined) return undefined
  holder.failedTimers ??= new Map()
  holder.failedTimers.set(failure.name, failure.count + 1)
  return next
}

function nextSetting({ count, own, retried }: Failure, failing: number): TimerSetting | undefined {
  const backoffMs = firstDelayMs * (1 << Math.min(count, 16))
  if (own === 'cleared') return undefined
  if (own) return { ...own, delayMs: Math.max(own.delayMs, Math.min(backoffMs, maxOwnBackoffMs)) }
  if (retried === undefined || (count === 0 && failing >= maxRetriedTimers)) return undefined
  return { data: retried, delayMs: Math.min(backoffMs, maxRetryDelayMs) }
}

/** For a timer that the tables have obstructed. However many there are, few fire in a second. */
export function keptTimerDelayMs({ failedTimers }: Holder): number {
  return firstDelayMs + keptTimerSpacingMs * (failedTimers?.size ?? 0)
}

export function timerProblems({ failedTimers = new Map() }: Holder): ProblemMessages {
  const [name] = failedTimers.keys()
  if (name === undefined) return {}
  const others = failedTimers.size > 1 ? ` and ${failedTimers.size - 1} more` : ''
  return {
    'timers-failing': `onTimer has failed for timer ${JSON.stringify(name)}${others}, which will fire again; the fault has the error`,
  }
}
