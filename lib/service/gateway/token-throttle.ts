/**
 * Limits how fast one address can try tokens. Beyond the limit a right token gets the same answer as
 * a wrong one, or guessing would go on. Many clients may share an address, so only a token that is new
 * from there counts as a guess. Any other is still checked, and if it keeps failing it blocks only itself.
 */

import crypto from 'node:crypto'
import { isIPv6 } from 'node:net'
import type { ClockPort } from '../../ports/clock.js'

export const throttleWindowMs = 5_000
const maxFailures = 20
/** Further addresses within a window share one allowance. */
const maxSources = 10_000
const maxRemembered = 50_000

export interface Attempt {
  /** Undefined if the token may be checked. */
  check(): 'throttled' | 'repeated' | undefined
  record(isAccepted: boolean): void
}

/** Digests of a source and a token. The older half is dropped at once. */
class RecentSet {
  #newer = new Set<string>()
  #older = new Set<string>()

  has(digest: string): boolean {
    return this.#newer.has(digest) || this.#older.has(digest)
  }

  add(digest: string): void {
    if (this.#newer.add(digest).size < maxRemembered) return
    this.#older = this.#newer
    this.#newer = new Set()
  }
}

export class TokenThrottle {
  readonly #clock: ClockPort
  /** In this window: wrong guesses by source, and failures by digest. */
  readonly #guesses = new Map<string, number>()
  readonly #failures = new Map<string, number>()
  #windowEnd = 0
  /** Two sets, so that guesses cannot push out the tokens that work. */
  readonly #accepted = new RecentSet()
  readonly #refused = new RecentSet()

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  attempt({ address, token }: Readonly<Record<'address' | 'token', string>>): Attempt {
    const source = sourceOf(address)
    const digest = crypto.hash('sha256', `${source} ${token}`, 'base64')
    const isNew = () => !this.#accepted.has(digest) && !this.#refused.has(digest)
    return {
      check: () => {
        if (this.#failures.size === 0 || this.#closeWindowIfDue()) return undefined
        if ((this.#failures.get(digest) ?? 0) >= maxFailures) return 'repeated'
        const guesses = this.#guesses.get(this.#keyOf(source)) ?? 0
        return guesses >= maxFailures && isNew() ? 'throttled' : undefined
      },
      record: (isAccepted) => {
        if (isAccepted) return this.#accepted.add(digest)
        if (this.#failures.size === 0) this.#windowEnd = this.#clock.now() + throttleWindowMs
        if (isNew() && !isExpiredJwt(token, this.#clock.wall()))
          increment(this.#guesses, this.#keyOf(source))
        increment(this.#failures, digest)
        this.#refused.add(digest)
      },
    }
  }

  #closeWindowIfDue(): boolean {
    if (this.#clock.now() < this.#windowEnd) return false
    this.#guesses.clear()
    this.#failures.clear()
    return true
  }

  #keyOf(source: string): string {
    return this.#guesses.size < maxSources || this.#guesses.has(source) ? source : 'others'
  }
}

function increment(counts: Map<string, number>, key: string): void {
  counts.set(key, (counts.get(key) ?? 0) + 1)
}

/** A restarted member has seen no token before, but one that states its own expiry is no useful guess. */
export function isExpiredJwt(token: string, wallMs: number): boolean {
  return (expiryOfJwt(token) ?? Number.POSITIVE_INFINITY) <= wallMs
}

/** In Unix milliseconds. Undefined unless `token` is a JWT with `exp`. */
export function expiryOfJwt(token: string): number | undefined {
  const payload = /^eyJ[\w-]+\.([\w-]+)\.[\w-]+$/.exec(token)?.[1] ?? ''
  if (payload === '') return undefined
  try {
    const { exp } = JSON.parse(Buffer.from(payload, 'base64url').toString())
    return typeof exp === 'number' ? exp * 1_000 : undefined
  } catch {
    return undefined
  }
}

/** One IPv6 host can use a whole /64. */
function sourceOf(address: string): string {
  const plain = address.replace(/^::ffff:(?=\d+\.)/, '')
  if (!isIPv6(plain)) return plain
  const [head = [], tail = []] = plain.split('::').map((part) => part.split(':').filter(Boolean))
  return [...head, ...Array(8 - head.length - tail.length).fill('0'), ...tail].slice(0, 4).join(':')
}
