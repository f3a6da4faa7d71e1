/** The only file of the page that reads the time or sets a timer. */

/** The wall clock, in Unix milliseconds. */
export function wall(): number {
  return Date.now()
}

export function monotonicMs(): number {
  return performance.now()
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** Calls `run` every `ms` until the returned function is called. */
export function every(ms: number, run: () => void): () => void {
  const timer = setInterval(run, ms)
  return () => clearInterval(timer)
}
