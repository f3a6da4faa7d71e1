/**
 * Shortens the head start of a primary that could not use it (docs/PROTOCOL.md#arbitration).
 *
 * When a heartbeat is late, the standby pings the primary by way of the arbiter. A primary that does
 * not answer could not claim either, so its silence counts towards the head start. This only affects
 * which member claims first; the swap decides.
 */

import type { ArbiterPort } from '../ports/arbiter.js'
import type { ClockPort } from '../ports/clock.js'
import { elapsed, type Millis, millis } from '../util/branded.js'

interface Ping {
  /** When the answer would come from a peer that is as far from the arbiter as this member. */
  dueAt: number
  isAnswered: boolean
}

export class HeadStart {
  readonly #arbiter: ArbiterPort
  readonly #clock: ClockPort
  #ping: Ping | undefined

  constructor(arbiter: ArbiterPort, clock: ClockPort) {
    this.#arbiter = arbiter
    this.#clock = clock
  }

  onPeerLate(): void {
    const sentAt = this.#clock.now()
    const ping: Ping = { dueAt: Number.POSITIVE_INFINITY, isAnswered: false }
    this.#ping = ping
    this.#arbiter.pingPeer?.((progress) => {
      const now = this.#clock.now()
      if (progress === 'answered') ping.isAnswered = true
      else ping.dueAt = now + elapsed(sentAt, now)
    })
  }

  /** The peer's silence at the arbiter no longer counts. */
  reset(): void {
    this.#ping = undefined
  }

  /** How much of a head start of `length` has passed already. */
  passed(length: Millis): Millis {
    const ping = this.#ping
    if (ping === undefined || ping.isAnswered) return millis(0)
    return millis(Math.min(length, Math.max(0, this.#clock.now() - ping.dueAt)))
  }
}
