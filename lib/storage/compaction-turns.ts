/**
 * Keeps the members from compacting at the same time, although their logs are due together. A member
 * asks, and its peer grants the turn once it is not compacting. If both ask, `a` goes first.
 *
 * No safety depends on this, so each wait has a deadline.
 */

import type { ClockPort } from '../ports/clock.js'
import type { PeerLink } from '../ports/peer.js'
import type { PeerConnection } from '../server/context.js'
import type { MemberId } from '../util/branded.js'
import { supports } from '../wire/capabilities.js'
import type { TurnMessage } from '../wire/storage-messages.js'

/** Both in addition to twice the expected duration of the peer's compaction. */
const maxWaitMs = 30_000
/** An older peer cannot be asked, and begins as soon as it is due. */
const olderPeerWaitMs = 5_000

export class CompactionTurns {
  readonly #member: MemberId
  readonly #peer: PeerConnection
  readonly #clock: ClockPort
  #askNo = 0
  #wait: { until: number; readonly maxLoad: number; askedOver?: PeerLink } | undefined
  #peerAsk: { readonly no: number; readonly link: PeerLink | undefined } | undefined

  constructor(member: MemberId, peer: PeerConnection, clock: ClockPort) {
    this.#member = member
    this.#peer = peer
    this.#clock = clock
  }

  /**
   * Call repeatedly while a compaction is due. `load` is the log as a multiple of its limit. A lost
   * link does not end the wait, because the peer may have died of its own compaction.
   */
  mayBegin(load: number, expectedMs: number): boolean {
    const { link } = this.#peer
    const canAsk = supports(link?.hello, 'compactionTurns')
    if (this.#wait === undefined) {
      if (link?.hello.settings['storage'] === undefined) return true
      const waitMs = (canAsk ? maxWaitMs : olderPeerWaitMs) + 2 * expectedMs
      this.#wait = { until: this.#clock.now() + waitMs, maxLoad: load + 1 }
    }
    const wait = this.#wait
    if (link && canAsk && wait.askedOver !== link) {
      wait.askedOver = link
      this.#askNo += 1
      this.#peer.send({ type: 'turn', ask: this.#askNo, isGrant: false })
    }
    return this.#clock.now() >= wait.until || load >= wait.maxLoad
  }

  /** The compaction has begun, or is no longer due. */
  endWait(): void {
    this.#wait = undefined
  }

  /** Call repeatedly while this member is not compacting. */
  grant(): void {
    const ask = this.#peerAsk
    if (ask === undefined || (this.#wait && this.#member === 'a')) return
    this.#peerAsk = undefined
    if (ask.link === this.#peer.link) this.#peer.send({ type: 'turn', ask: ask.no, isGrant: true })
  }

  onMessage({ ask, isGrant }: TurnMessage): void {
    if (!isGrant) this.#peerAsk = { no: ask, link: this.#peer.link }
    else if (this.#wait && ask === this.#askNo) this.#wait.until = Number.NEGATIVE_INFINITY
  }
}
