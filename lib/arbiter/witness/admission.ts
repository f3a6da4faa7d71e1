/**
 * Limits the rate of new connections per source address with a token bucket.
 *
 * A TLS handshake takes about a millisecond of the witness's only thread, so a flood of
 * unauthenticated connections could lock the members out. A member connects once, and a few times a
 * second after a failure. When the table is full, the least recently seen address is evicted, which
 * only refills its bucket. The limit therefore does not stop an attacker with many addresses.
 */

import type { ClockPort } from '../../ports/clock.js'
import type { Instant } from '../../util/branded.js'

/** Ample for two members behind one address, which each redial about eight times in 500 ms. */
const burst = 40
const perSecond = 20
const maxHosts = 1_024

interface Bucket {
  /** Connections still allowed, as of `at`. */
  readonly tokens: number
  readonly at: Instant
}

export class Admission {
  readonly #clock: ClockPort
  /** By address, least recently seen first. */
  readonly #buckets = new Map<string, Bucket>()

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  /** Takes a token for a new connection from `address`. Returns false if none is left. */
  admits(address: string): boolean {
    const now = this.#clock.now()
    const { tokens, at } = this.#buckets.get(address) ?? { tokens: burst, at: now }
    const available = Math.min(burst, tokens + ((now - at) / 1_000) * perSecond)
    this.#buckets.delete(address)
    this.#buckets.set(address, { tokens: available >= 1 ? available - 1 : available, at: now })
    if (this.#buckets.size > maxHosts) {
      const [oldest] = this.#buckets.keys()
      if (oldest !== undefined) this.#buckets.delete(oldest)
    }
    return available >= 1
  }
}
