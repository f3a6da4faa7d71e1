/**
 * The page's HTTP client. It queries the member that served the page, and falls back to its peer.
 *
 * The page polls instead of streaming. Every response is complete, so a lost one costs nothing; a
 * dead connection cannot look alive; and open tabs do not use up the browser's six connections per
 * host.
 */

import type { PairStatus } from '#lib/operator/status.js'

/** A healthy member responds within milliseconds. */
const defaultTimeoutMs = 1_000

/** The token is missing or wrong. */
export class TokenError extends Error {}

/** The member refused the request; the message gives its reason. */
export class RefusedError extends Error {}

export class UnreachableError extends Error {}

export class Client {
  token: string | undefined
  /** The origin that served the page. */
  readonly #home: string
  /** The origin of the home member's peer, once known. */
  #peer: string | undefined
  #origin: string

  constructor(home: string, token: string | undefined) {
    this.#home = home
    this.#origin = home
    this.token = token
  }

  /** The origin that responded last. */
  get origin(): string {
    return this.#origin
  }

  get isHome(): boolean {
    return this.#origin === this.#home
  }

  /** Tries the origin that responded last, then the other. Throws one of the errors above. */
  async status(): Promise<PairStatus> {
    for (const origin of new Set([this.#origin, this.#home, this.#peer ?? this.#home])) {
      try {
        // The server is this library, so the body is not validated.
        const pair = (await this.#fetch(origin, '/status')) as PairStatus
        this.#origin = origin
        if (origin === this.#home && pair.peer) this.#peer = pair.peer
        return pair
      } catch (error) {
        if (!(error instanceof UnreachableError)) throw error
      }
    }
    throw new UnreachableError('neither member responds')
  }

  /** Never falls back to the other member, because the first may have started the operation. */
  request(path: string, body?: object, timeoutMs?: number): Promise<unknown> {
    return this.#fetch(this.#origin, path, body, timeoutMs)
  }

  async #fetch(
    origin: string,
    path: string,
    body?: object,
    timeoutMs = defaultTimeoutMs,
  ): Promise<unknown> {
    const headers = new Headers({ accept: 'application/json' })
    if (this.token !== undefined) headers.set('authorization', `Bearer ${this.token}`)
    if (body !== undefined) headers.set('content-type', 'application/json')
    let status: number
    let result: unknown
    try {
      const response = await fetch(new URL(path, origin), {
        method: body === undefined ? 'GET' : 'POST',
        headers,
        body: body === undefined ? null : JSON.stringify(body),
        signal: AbortSignal.timeout(timeoutMs),
        cache: 'no-store',
      })
      status = response.status
      result = await response.json()
    } catch {
      throw new UnreachableError(`no response within ${timeoutMs / 1000} s`)
    }
    if (status === 200) return result
    if (status === 401) throw new TokenError('the token was not accepted')
    // A proxy responds with 5xx when the member behind it is down.
    if (status >= 500) throw new UnreachableError(`the request failed with HTTP ${status}`)
    throw new RefusedError(messageOf(result))
  }
}

function messageOf(body: unknown): string {
  const hasMessage = typeof body === 'object' && body !== null && 'message' in body
  return hasMessage ? String(body.message) : 'no reason given'
}
