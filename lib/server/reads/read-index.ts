/**
 * Confirms that this member's state is current, without a clock or a frame (docs/PROTOCOL.md#reads).
 *
 * A *round* asks the peer whether it is still in this epoch. Only the peer could have begun another,
 * so every answer given before the round began is in this epoch's frames, up to the peer's *index*
 * or this member's last one. With two copies, a solo primary asks the witness instead.
 */

import type { PeerLink } from '../../ports/peer.js'
import type { Epoch, Instant } from '../../util/branded.js'
import type { IndexMessage } from '../../wire/read-index.js'
import type { ServerContext } from '../context.js'
import type { Primary } from '../primary.js'
import type { Standby } from '../standby.js'

export interface Sides<State> {
  readonly primary: Primary<State>
  readonly standby: Standby<State>
}

interface Round {
  readonly ask: number
  since: Instant
  /** The link that has carried the request. */
  link: PeerLink | undefined
  index: number | undefined
  isAtWitness?: boolean
}

export class ReadIndex<State> {
  readonly #context: ServerContext<State>
  readonly #primary: Primary<State>
  readonly #standby: Standby<State>
  #lastAsk = 0
  #round: Round | undefined
  /** The peer's request. After a switchover, it may arrive before this member is in its epoch. */
  #asked: { readonly message: IndexMessage; readonly link: PeerLink | undefined } | undefined

  constructor(context: ServerContext<State>, { primary, standby }: Sides<State>) {
    this.#context = context
    this.#primary = primary
    this.#standby = standby
  }

  /** The epoch in which this member is primary or acknowledges frames. */
  get epoch(): Epoch | undefined {
    return this.#primary.epoch ?? this.#standby.acknowledgedEpoch
  }

  /** A solo primary has no peer that could take over, except with the witness's tail. */
  get needsPeer(): boolean {
    return !this.#primary.isActive || !this.#primary.isSolo
  }

  /** Since when the primary has waited for its follower. */
  get waitingSince(): Instant | undefined {
    const isWaiting = this.#primary.isActive && this.needsPeer && this.#round?.index === undefined
    return isWaiting ? this.#round?.since : undefined
  }

  /** Begins a round in `epoch`, or continues the open one. Returns true once that has succeeded. */
  confirm(epoch: Epoch): boolean {
    const { peer, options, replica, durability } = this.#context
    const { secondCopy } = durability
    if (this.needsPeer || (secondCopy && Number.isFinite(secondCopy.frameNo))) {
      this.#round ??= {
        ask: ++this.#lastAsk,
        since: options.clock.now(),
        link: undefined,
        index: undefined,
      }
      const round = this.#round
      if (!this.needsPeer) this.#askWitness(round)
      else if (round.index === undefined && round.link !== peer.link) {
        round.link = peer.link
        peer.send({ type: 'ask-index', epoch, ask: round.ask })
      }
      if (round.index === undefined || round.index > replica.frameNo) return false
    }
    this.cancel()
    return true
  }

  /** After a failure, the next update of the reads asks again. */
  #askWitness(round: Round): void {
    const { durability, options, updateReads } = this.#context
    // The wait for the witness must not count against a follower that pairs meanwhile.
    round.since = options.clock.now()
    if (round.index !== undefined || round.isAtWitness) return
    round.isAtWitness = true
    durability.secondCopy?.confirm((isConfirmed) => {
      round.isAtWitness = false
      if (!isConfirmed) return
      round.index = 0
      updateReads()
    })
  }

  cancel(): void {
    this.#round = undefined
  }

  onMessage(message: IndexMessage): void {
    const { link } = this.#context.peer
    if (message.type === 'ask-index') {
      const isAnswered = message.ask <= (link?.acknowledger?.answeredAsk ?? 0)
      this.#asked = isAnswered ? undefined : { message, link }
    } else if (message.ask === this.#round?.ask) this.#round.index = message.frameNo
  }

  /** Answers the peer's request, if there is one and this member may. */
  answer(): void {
    if (this.#asked === undefined) return
    const { peer, replica, options } = this.#context
    const { epoch, ask } = this.#asked.message
    const { link } = this.#asked
    if (link === undefined || link !== peer.link || epoch !== this.epoch) return
    const { isActive, outbound } = this.#primary
    if (isActive && !(outbound?.usesLink(link) && options.isGateOpen())) return
    this.#asked = undefined
    outbound?.hurry(replica.frameNo)
    outbound?.pump()
    peer.send({ type: 'index', epoch, ask, frameNo: replica.frameNo })
  }
}
