/**
 * Who may ask what. With a token whoever shows it may ask everything; without one, only who is on
 * this machine, and no page of another site.
 *
 * Beyond the token two things are looked at. A browser sends what any page wants to any address, so
 * without a token the request must be meant for this machine by name (`Host`) and must not come
 * from another site (`Origin`). And whoever guesses is not answered any more for a while.
 */

import { createHash, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { type Instant, type Millis, millis } from '../../util/branded.js'
import type { EventLog } from '../event-log.js'
import { isLoopback } from '../options.js'

/** Wrong tokens in a row from one address, until it is not looked at any more. */
const mostGuesses = 10
/** For so long. */
const penaltyMs = 60_000
/** Addresses that are remembered; beyond, the oldest is forgotten. */
const mostAddresses = 1_000

/** Why somebody is turned away, as an HTTP status. */
export type Refusal = 401 | 403 | 429

interface Guesses {
  count: number
  at: Instant
}

export class Authorizer {
  readonly #digest: Buffer | undefined
  readonly #peer: URL | undefined
  readonly #clock: ClockPort
  readonly #guesses = new Map<string, Guesses>()

  constructor(token: string | undefined, peer: URL | undefined, clock: ClockPort) {
    this.#digest = token === undefined ? undefined : digestOf(token)
    this.#peer = peer
    this.#clock = clock
  }

  /** Undefined: it may ask. */
  refusal(request: IncomingMessage): Refusal | undefined {
    const { host = '', origin, authorization } = request.headers
    if (this.#digest === undefined) {
      const isHere = isLoopback(hostOf(host))
      const isOwn = origin === undefined || this.allowedOrigin(request) !== undefined
      return isHere && isOwn ? undefined : 403
    }
    const from = request.socket.remoteAddress ?? ''
    if (this.#isPunished(from)) return 429
    const shown = /^Bearer +(.+)$/i.exec(authorization ?? '')?.[1]
    if (shown !== undefined && timingSafeEqual(digestOf(shown), this.#digest)) {
      this.#guesses.delete(from)
      return undefined
    }
    // Who shows none has not guessed: a browser asks first without one.
    if (authorization !== undefined) this.#noteGuess(from)
    return 401
  }

  /** The origin of a page that may read the answer: this one's own, or the other member's. */
  allowedOrigin({ headers: { origin, host } }: IncomingMessage): string | undefined {
    if (origin === undefined) return undefined
    const from = URL.canParse(origin) ? new URL(origin) : undefined
    if (from === undefined) return undefined
    return from.host === host || (this.#peer && isSame(from, this.#peer)) ? origin : undefined
  }

  #isPunished(from: string): boolean {
    const guesses = this.#guesses.get(from)
    if (guesses === undefined || guesses.count < mostGuesses) return false
    if (this.#clock.now() - guesses.at < penaltyMs) return true
    this.#guesses.delete(from)
    return false
  }

  #noteGuess(from: string): void {
    const count = (this.#guesses.get(from)?.count ?? 0) + 1
    this.#guesses.delete(from)
    this.#guesses.set(from, { count, at: this.#clock.now() })
    if (this.#guesses.size <= mostAddresses) return
    const [oldest] = this.#guesses.keys()
    if (oldest !== undefined) this.#guesses.delete(oldest)
  }
}

/** This machine has several names, of which a person at the browser takes any. */
function isSame(one: URL, other: URL): boolean {
  if (one.origin === other.origin) return true
  const isHere = [one, other].every(({ hostname }) => isLoopback(hostOf(hostname)))
  return isHere && one.protocol === other.protocol && one.port === other.port
}

function digestOf(token: string): Buffer {
  return createHash('sha256').update(token).digest()
}

function hostOf(header: string): string {
  return /^\[(.+)\](?::\d+)?$/.exec(header)?.[1] ?? header.replace(/:\d+$/, '')
}

/* MERGED refusals.ts:
 * Writes down who was turned away, but not each time: somebody who asks in vain must not crowd what
 * has happened to the pair out of the chronicle.
 *
 * The first is told at once. What comes after it is one entry at the end of a quiet time, with how
 * many there were and who was the last. That time doubles until nobody has come for an hour: a
 * program with a wrong token asks for weeks if nobody looks, and a thousand entries are kept.
 */

/** From one entry to the next at least. */
const shortestQuietMs: Millis = millis(60_000)
/** At most: 24 entries a day, so that those of the pair stay for a month beside them. */
const longestQuietMs: Millis = millis(3_600_000)

interface Refused {
  readonly by: string | undefined
  readonly reason: string
}

export class Refusals {
  readonly #eventLog: Pick<EventLog, 'recordAction'>
  readonly #clock: ClockPort
  /** How long it is quiet after the next entry. */
  #quietMs = shortestQuietMs
  /** Set while it is quiet. */
  #timer: Timer | undefined
  /** Since the last entry. */
  #count = 0
  #last: Refused | undefined
  #lastAt: Instant

  constructor(eventLog: Pick<EventLog, 'recordAction'>, clock: ClockPort) {
    this.#eventLog = eventLog
    this.#clock = clock
    this.#lastAt = clock.now()
  }

  note(refused: Refused): void {
    const now = this.#clock.now()
    // Not sooner: who asks once a minute would be new each time.
    if (now - this.#lastAt > longestQuietMs) this.#quietMs = shortestQuietMs
    this.#lastAt = now
    this.#last = refused
    this.#count += 1
    if (this.#timer === undefined) this.#tell()
  }

  close(): void {
    this.#timer?.clear()
  }

  /** Says what has come since the last entry, if anything has. */
  #tell(): void {
    this.#timer = undefined
    if (this.#last === undefined) return
    const act = { what: 'refused', count: this.#count, ...this.#last } as const
    this.#last = undefined
    this.#count = 0
    this.#timer = this.#clock.setTimer(this.#quietMs, () => this.#tell())
    this.#quietMs = millis(Math.min(2 * this.#quietMs, longestQuietMs))
    this.#eventLog.recordAction({ at: this.#clock.wall(), ...act })
  }
}
