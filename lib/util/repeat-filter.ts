/** Lets each reason be reported once a minute. Retries would otherwise report hundreds a second. */

const repeatMs = 60_000
/** Per minute. A message with a request ID is a new reason each time. */
const maxReasons = 32

export class RepeatFilter {
  /** When each reason was last admitted, oldest first. */
  readonly #recent = new Map<string, number>()

  admits(reason: string, nowMs: number): boolean {
    for (const [each, at] of this.#recent) {
      if (nowMs - at < repeatMs) break
      this.#recent.delete(each)
    }
    if (this.#recent.has(reason) || this.#recent.size >= maxReasons) return false
    this.#recent.set(reason, nowMs)
    return true
  }
}
