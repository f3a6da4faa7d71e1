/** Time, timers and randomness for `hotpair/web`, from what browsers have too. */

const minRetryMs = 50
const maxRetryMs = 1_000

/** Unlike the monotonic clock, the wall clock goes on while a laptop sleeps. */
export function wallMs(): number {
  return Date.now()
}

/** The clock of the timers, which nobody can set. */
export function steadyMs(): number {
  return performance.now()
}

export function isDate(value: unknown): value is Date {
  return value instanceof Date
}

/** Returns a function that cancels the timer. `Infinity` never fires. */
export function setTimer(delayMs: number, fire: () => void): () => void {
  if (!Number.isFinite(delayMs)) return () => {}
  const handle = setTimeout(fire, Math.min(delayMs, 2 ** 31 - 1))
  return () => clearTimeout(handle)
}

/** Resolves early if `signal` aborts. */
export function pause(delayMs: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const finish = () => {
      clear()
      signal.removeEventListener('abort', finish)
      resolve()
    }
    const clear = setTimer(delayMs, finish)
    signal.addEventListener('abort', finish)
    if (signal.aborted) finish()
  })
}

/** The delay after that many `retries`. It has jitter, so that clients do not retry in step. */
export function backoffMs(retries: number): number {
  return (Math.min(maxRetryMs, minRetryMs * 2 ** retries) * (1 + Math.random())) / 2
}

/** `crypto.randomUUID` exists only on pages from HTTPS. */
export function randomKey(): string {
  return Array.from(crypto.getRandomValues(new Uint32Array(4)), (word) => word.toString(36)).join(
    '-',
  )
}
