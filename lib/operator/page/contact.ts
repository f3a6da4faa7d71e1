/**
 * Asks the members: the one that this page came from, and when it does not answer the other one.
 *
 * The page polls and keeps no stream open. Each answer is whole, so a lost one costs nothing; a
 * connection that only looks alive cannot fool anybody; and a browser, which grants six connections
 * to a host, is not blocked by a few open tabs.
 */

import type { PairStatus } from '#lib/operator/status.js'

/** An answer takes milliseconds. One that takes longer is no help at such a moment. */
const answerMs = 1_000

/** The member wants a token, or another one than it was shown. */
export class TokenNeeded extends Error {}

/** It has answered, and does not do what it was asked; the message says why. */
export class Refused extends Error {}

/** Nobody has answered. */
export class Silence extends Error {}

export class Contact {
  /** Undefined: none was needed so far. */
  token: string | undefined
  /** Origins of the operator's sides: of this page's own member first. */
  #places: readonly string[]
  #answering: string

  constructor(home: string, token: string | undefined) {
    this.#places = [home]
    this.#answering = home
    this.token = token
  }

  /** Whether the member answers that this page came from. */
  get isHome(): boolean {
    return this.#answering === this.#places[0]
  }

  /** Origin of the operator's side that answered last. */
  get place(): string {
    return this.#answering
  }

  /** Both members, as whoever answers sees them. Throws TokenNeeded, Refused or Silence. */
  async look(): Promise<PairStatus> {
    const others = this.#places.filter((place) => place !== this.#answering)
    for (const place of [this.#answering, ...others]) {
      try {
        // The page comes from the same library, whose version is in each sight.
        const pair = (await this.#ask(place, '/status')) as PairStatus
        this.#answering = place
        // Only the first knows another place than its own.
        if (place === this.#places[0] && pair.peer) this.#places = [place, pair.peer]
        return pair
      } catch (error) {
        if (!(error instanceof Silence)) throw error
      }
    }
    throw new Silence('nobody answers')
  }

  /** Asks the member that answered last, and no other: it may have begun what it was asked for. */
  ask(path: string, wish?: object, limitMs?: number): Promise<unknown> {
    return this.#ask(this.#answering, path, wish, limitMs)
  }

  async #ask(place: string, path: string, wish?: object, limitMs = answerMs): Promise<unknown> {
    const headers = new Headers({ accept: 'application/json' })
    if (this.token !== undefined) headers.set('authorization', `Bearer ${this.token}`)
    if (wish !== undefined) headers.set('content-type', 'application/json')
    const body = wish === undefined ? null : JSON.stringify(wish)
    const method = wish === undefined ? 'GET' : 'POST'
    const signal = AbortSignal.timeout(limitMs)
    let status: number
    let answer: unknown
    try {
      const options = { method, headers, body, signal, cache: 'no-store' } as const
      const response = await fetch(new URL(path, place), options)
      status = response.status
      answer = await response.json()
    } catch {
      throw new Silence(`no answer within ${limitMs / 1000} s`)
    }
    if (status === 200) return answer
    if (status === 401) throw new TokenNeeded('the token is not accepted')
    // A proxy whose member is gone says so with such a number.
    if (status >= 500) throw new Silence(`the answer was ${status}`)
    throw new Refused(messageIn(answer))
  }
}

function messageIn(answer: unknown): string {
  const isSaid = typeof answer === 'object' && answer !== null && 'message' in answer
  return isSaid ? String(answer.message) : 'it does not say why'
}
