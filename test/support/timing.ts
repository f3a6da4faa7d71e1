/** The detection windows of real members in tests, and the two ways to wait with a deadline. */

import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'

/** Only guards against a hung test. */
export const deadlineMs = 60_000

export const windowOf = (windowMs: number) => ({ windowMs, startWindowMs: windowMs })

/** The default, which outlasts the stalls of a busy machine. Closed sockets reveal a kill at once. */
export const timing = windowOf(10_000)
/** For a test that waits until a paused or hung member is detected. */
export const shortTiming = windowOf(2_500)
/** For a member that waits out its start window. It adopts the longer window of a later peer. */
export const aloneTiming = { ...windowOf(500), hangAfterMs: 10_000, ackTimeoutMs: 10_000 }

/** `promise`, or an error that says what did not happen in time. */
export function soon<Value>(promise: Promise<Value>, what: string): Promise<Value> {
  return new Promise((resolve, reject) => {
    const fail = () => reject(new Error(`not within ${deadlineMs} ms: ${what}`))
    const timer = setTimeout(fail, deadlineMs)
    promise.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}

export interface PollOptions<Value> {
  /** Default: any truthy value. */
  readonly accept?: (value: Value) => unknown
  /** Tries again if the probe fails, as it does while a server is down. */
  readonly retryErrors?: boolean
  /** Default: a tenth of the time so far, from 5 to 100 ms, so that long waits cost little. */
  readonly intervalMs?: number
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

/** Polls `probe`, and resolves with the first accepted value. A timeout shows the last one. */
export async function eventually<Value>(
  probe: () => Value | Promise<Value>,
  what = String(probe),
  options: PollOptions<Value> = {},
): Promise<Value> {
  const { accept = Boolean, retryErrors, intervalMs, timeoutMs = deadlineMs, signal } = options
  for (const start = performance.now(); ;) {
    let last: unknown
    try {
      const value = await probe()
      if (accept(value)) return value
      last = value
    } catch (error) {
      if (!retryErrors) throw error
      last = error
    }
    const elapsedMs = performance.now() - start
    if (elapsedMs > timeoutMs)
      throw new Error(`not within ${timeoutMs} ms: ${what}; got ${inspect(last, { depth: 4 })}`)
    await sleep(intervalMs ?? Math.min(100, Math.max(5, elapsedMs / 10)), undefined, { signal })
  }
}
