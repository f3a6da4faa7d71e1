/**
 * Limits how fast one address can try tokens. Beyond the limit a right token gets the same answer as
 * a wrong one, or guessing would go on. Many clients may share an address, so there are two
 * exceptions: a token that has worked from there still works, and one wrong token that is sent
 * again and again blocks only itself.
 */

import { createHash } from 'node:crypto'
import { isIPv6 } from 'node:net'
import type { ClockPort } from '../../ports/clock.js'

export const throttleWindowMs = 5_000
const maxFailures = 20
/** Further addresses within a window share one allowance. */
const maxSources = 10_000
const maxAccepted = 50_000

export interface Attempt {
  isThrottled(): boolean
  record(isAccepted: boolean): void
}

export class TokenThrottle {
  readonly #clock: ClockPort
  /** In this window, by source and then by digest. */
  readonly #failures = new Map<string, Map<string, number>>()
  #windowEnd = 0
  /** Digests. The older half is dropped at once. */
  #accepted = new Set<string>()
  #acceptedBefore = new Set<string>()

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  attempt({ address, token }: Readonly<Record<'address' | 'token', string>>): Attempt {
    const source = sourceOf(address)
    const digest = createHash('sha256').update(`${source} ${token}`).digest('base64')
    return {
      isThrottled: () => {
        const failures = this.#failures.get(this.#keyOf(source))
        if (!failures || this.#accepted.has(digest) || this.#acceptedBefore.has(digest))
          return false
        return Math.max(failures.size, failures.get(digest) ?? 0) >= maxFailures
      },
      record: (isAccepted) => {
        if (isAccepted) return this.#accept(digest)
        for (const digests of [this.#accepted, this.#acceptedBefore]) digests.delete(digest)
        const key = this.#keyOf(source)
        if (this.#failures.size === 0) this.#windowEnd = this.#clock.now() + throttleWindowMs
        const failures = this.#failures.get(key) ?? new Map<string, number>()
        this.#failures.set(key, failures.set(digest, (failures.get(digest) ?? 0) + 1))
      },
    }
  }

  #keyOf(source: string): string {
    if (this.#failures.size > 0 && this.#clock.now() >= this.#windowEnd) this.#failures.clear()
    return this.#failures.size < maxSources || this.#failures.has(source) ? source : 'others'
  }

  #accept(digest: string): void {
    if (this.#accepted.add(digest).size < maxAccepted) return
    this.#acceptedBefore = this.#accepted
    this.#accepted = new Set()
  }
}

/** One IPv6 host can use a whole /64. */
function sourceOf(address: string): string {
  const plain = address.replace(/^::ffff:(?=\d+\.)/, '')
  if (!isIPv6(plain)) return plain
  const [head = [], tail = []] = plain.split('::').map((part) => part.split(':').filter(Boolean))
  return [...head, ...Array(8 - head.length - tail.length).fill('0'), ...tail].slice(0, 4).join(':')
}
