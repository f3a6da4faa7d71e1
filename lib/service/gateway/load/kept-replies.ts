/**
 * The replies to recent slow queries, for clients that ask again. A key must identify one call: the
 * reply would be stale for any call that began after the query ran.
 */

import type { ClockPort } from '../../../ports/clock.js'

/** Twice the largest `limits.resultBytes`. */
const maxBytes = 32 * 1_048_576
/** What an entry counts at least, which bounds them to 4,096. */
const entryBytes = 8_192
/** Above the longest delay between two attempts of a client. */
const retentionMs = 60_000

export class KeptReplies<Reply> {
  readonly #clock: ClockPort
  /** Oldest first. */
  readonly #entries = new Map<string, { reply: Reply; bytes: number; until: number }>()
  #bytes = 0

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  get(key: string): Reply | undefined {
    if (this.#entries.size === 0) return undefined
    this.#trim()
    return this.#entries.get(key)?.reply
  }

  add(key: string, reply: Reply, length: number): void {
    if (this.#entries.has(key)) return
    const bytes = entryBytes + length
    this.#entries.set(key, { reply, bytes, until: this.#clock.now() + retentionMs })
    this.#bytes += bytes
    this.#trim()
  }

  #trim(): void {
    for (const [key, { bytes, until }] of this.#entries) {
      if (this.#bytes <= maxBytes && this.#clock.now() < until) return
      this.#entries.delete(key)
      this.#bytes -= bytes
    }
  }
}
