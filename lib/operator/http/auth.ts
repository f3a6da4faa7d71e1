/** Access control for the operator server, and rate-limited logging of refused requests. */

import type { IncomingMessage } from 'node:http'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { type Instant, type Millis, millis } from '../../util/branded.js'
import { hostOf } from '../../util/net.js'
import { bearerToken, isAccepted } from '../../util/tokens.js'
import type { EventLog } from '../event-log.js'
import { isLocalHost } from '../options.js'

/** Consecutive wrong tokens after which an address is locked out. */
const maxFailures = 10
const lockoutMs = 60_000
/** Beyond this many addresses, the one with the oldest failure is forgotten. */
const maxAddresses = 1_000

const minLogIntervalMs: Millis = millis(60_000)
/** At 24 entries a day, the pair's own events stay in the event log for a month. */
const maxLogIntervalMs: Millis = millis(3_600_000)

/** The HTTP status of a refused request. */
export type Refusal = 401 | 403 | 429

/**
 * With a token configured, any client that presents it has full access, and an address that keeps
 * guessing is locked out.
 *
 * Without one, the server listens on loopback only. A page of any site in a local browser can
 * still reach it, so `Host` must name this machine (against DNS rebinding) and `Origin` must not
 * be another site.
 */
export class Authorizer {
  readonly #token: string | undefined
  readonly #peer: URL | undefined
  readonly #clock: ClockPort
  readonly #failures = new Map<string, { readonly count: number; readonly at: Instant }>()

  constructor(token: string | undefined, peer: URL | undefined, clock: ClockPort) {
    this.#token = token
    this.#peer = peer
    this.#clock = clock
  }

  /** Undefined if the request is allowed. */
  refusal(request: IncomingMessage): Refusal | undefined {
    const { host = '', origin, authorization } = request.headers
    if (this.#token === undefined) {
      const isOriginAllowed = origin === undefined || this.allowedOrigin(request) !== undefined
      return isLocalHost(hostOf(host)) && isOriginAllowed ? undefined : 403
    }
    const address = request.socket.remoteAddress ?? ''
    if (this.#isLockedOut(address)) return 429
    if (isAccepted(bearerToken(authorization), [this.#token])) {
      this.#failures.delete(address)
      return undefined
    }
    // A missing header is not a guess: the page's first request has none.
    if (authorization !== undefined) this.#countFailure(address)
    return 401
  }

  /** The request's `Origin`, if that is this member's page or the peer's. */
  allowedOrigin({ headers: { origin, host } }: IncomingMessage): string | undefined {
    if (origin === undefined || !URL.canParse(origin)) return undefined
    const url = new URL(origin)
    return url.host === host || (this.#peer && isSameOrigin(url, this.#peer)) ? origin : undefined
  }

  #isLockedOut(address: string): boolean {
    const failures = this.#failures.get(address)
    if (failures === undefined || failures.count < maxFailures) return false
    if (this.#clock.now() - failures.at < lockoutMs) return true
    this.#failures.delete(address)
    return false
  }

  #countFailure(address: string): void {
    const count = (this.#failures.get(address)?.count ?? 0) + 1
    // Reinserting keeps the map ordered by the latest failure.
    this.#failures.delete(address)
    this.#failures.set(address, { count, at: this.#clock.now() })
    if (this.#failures.size <= maxAddresses) return
    const [oldest] = this.#failures.keys()
    if (oldest !== undefined) this.#failures.delete(oldest)
  }
}

interface RefusedRequest {
  readonly by: string | undefined
  readonly reason: string
}

/**
 * Records refused requests without pushing the pair's events out of the event log: a program with
 * a wrong token may retry for weeks.
 *
 * The first refusal is recorded at once. Later ones are summarized in one entry per interval, and
 * the interval doubles until there has been no refusal for an hour.
 */
export class RefusalLog {
  readonly #eventLog: Pick<EventLog, 'recordAction'>
  readonly #clock: ClockPort
  /** The interval that follows the next entry. */
  #intervalMs = minLogIntervalMs
  /** Set while entries are held back. */
  #timer: Timer | undefined
  /** Refusals since the previous entry, and the last of them. */
  #count = 0
  #last: RefusedRequest | undefined
  #lastAt: Instant

  constructor(eventLog: Pick<EventLog, 'recordAction'>, clock: ClockPort) {
    this.#eventLog = eventLog
    this.#clock = clock
    this.#lastAt = clock.now()
  }

  add(request: RefusedRequest): void {
    const now = this.#clock.now()
    // With an earlier reset, a client that retries once a minute would be recorded every time.
    if (now - this.#lastAt > maxLogIntervalMs) this.#intervalMs = minLogIntervalMs
    this.#lastAt = now
    this.#last = request
    this.#count += 1
    if (this.#timer === undefined) this.#flush()
  }

  close(): void {
    this.#timer?.clear()
  }

  #flush(): void {
    this.#timer = undefined
    if (this.#last === undefined) return
    const action = { what: 'refused', count: this.#count, ...this.#last } as const
    this.#last = undefined
    this.#count = 0
    this.#timer = this.#clock.setTimer(this.#intervalMs, () => this.#flush())
    this.#intervalMs = millis(Math.min(2 * this.#intervalMs, maxLogIntervalMs))
    this.#eventLog.recordAction({ at: this.#clock.wall(), ...action })
  }
}

/** Treats all loopback names as one host, because a user may type any of them. */
function isSameOrigin(one: URL, other: URL): boolean {
  if (one.origin === other.origin) return true
  const areLocal = [one, other].every(({ hostname }) => isLocalHost(hostOf(hostname)))
  return areLocal && one.protocol === other.protocol && one.port === other.port
}
