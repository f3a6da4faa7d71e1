/**
 * The primary's end of the link: loads on request, resumption, pairing, inputs that the other
 * forwards.
 *
 * One mirror at a time. What it holds is known by its acknowledgements alone; what follows from
 * that is the rules' to decide. A state that cannot be cloned is refused with its reason, never
 * half sent.
 */

import { asPairError, InputError, type PairError } from '../api/errors.js'
import type { ClockPort } from '../ports/clock.js'
import type { SnapshotPort } from '../ports/outbox.js'
import type { PeerLink } from '../ports/peer.js'
import type { RegionPort, RegionProgress } from '../ports/region.js'
import type { FeedingPort, ServerEvents } from '../ports/server.js'
import type { Epoch, Incarnation } from '../util/branded.js'
import { chunkBytes } from '../wire/limits.js'
import { type AcknowledgeMessage, type Message, writeMessage } from '../wire/message.js'
import { PacketWriter } from '../wire/packet.js'
import { type Editions, sayingOf } from './mixed-version.js'
import type { Delivery } from './output/delivery.js'
import { Words } from './output/frame-digests.js'
import type { Ruling } from './primary.js'
import type { Replica } from './replica/replica.js'
import type { Alone } from './replica/solo-log.js'
import { sealImage } from './replica/state-store.js'
import { Feed, type LoadBasis } from './replication/outbound.js'
import { PagesOut, TransferAttempts } from './replication/snapshot-send.js'

export interface FeedingOptions {
  readonly alone: Alone
  readonly editions: Editions
  readonly clock: ClockPort
  readonly inFlight: number
  readonly snapshot: SnapshotPort
  /** Where a shared state lies. */
  readonly region: RegionPort | undefined
  /** Longest packet body that the other side takes. */
  readonly packetBytes: number
}

export class Feeding<State> implements FeedingPort {
  readonly #replica: Replica<State>
  readonly #ruling: Ruling<State>
  readonly #delivery: Delivery
  readonly #options: FeedingOptions
  readonly #events: ServerEvents
  readonly #writer: PacketWriter
  #link: PeerLink | undefined
  /** The newest question for a load that is not answered yet. */
  #ask: number | undefined
  /** From which frame on the mirror would go on; set while a question of this link is decided. */
  #resumeFrom: number | undefined
  /** Of a shared state, on their way before the load. */
  #pages: PagesOut | undefined
  #attempts: TransferAttempts

  constructor(
    parts: {
      readonly replica: Replica<State>
      readonly ruling: Ruling<State>
      readonly delivery: Delivery
    },
    options: FeedingOptions,
    events: ServerEvents,
  ) {
    this.#replica = parts.replica
    this.#ruling = parts.ruling
    this.#delivery = parts.delivery
    this.#options = options
    this.#events = events
    this.#attempts = new TransferAttempts(options.clock)
    this.#writer = new PacketWriter(options.packetBytes)
  }

  /** Why the last transfer over this link failed, until one succeeds. */
  get transferFailure(): string | undefined {
    return this.#attempts.failure
  }

  /** No transfer is under way, and more than one has failed. */
  get isStuck(): boolean {
    return this.#attempts.failureCount > 1 && !this.#ruling.feed && !this.#pages
  }

  attach(link: PeerLink): void {
    this.#link = link
  }

  detach(): void {
    this.#link = undefined
    this.#ask = undefined
    this.#resumeFrom = undefined
    this.endPages()
    this.#ruling.feed?.detach()
    this.#forgetAttempts()
  }

  #forgetAttempts(): void {
    this.#attempts = new TransferAttempts(this.#options.clock)
    this.#ruling.throttle.reset()
  }

  /** The peer cannot use the snapshot that answered `ask`. */
  rejected(ask: number, reason: string): void {
    const { feed } = this.#ruling
    if (feed?.ask !== ask || !feed.isCatchingUp || this.#delivery.isBoundByNotices) return
    this.#attempts.failed(reason)
    this.#ruling.dropFeed()
    this.#ruling.schedule()
  }

  drained(): void {
    this.#ruling.feed?.drained()
  }

  sendLoad(to: Incarnation): void {
    const link = this.#link
    const ask = this.#ask
    const { epoch } = this.#ruling
    if (link?.hello.incarnation !== to || epoch === undefined || ask === undefined) return
    const { region } = this.#options
    this.endPages()
    this.#ask = undefined
    const obstacle = this.#options.editions.obstacle
    if (obstacle) return this.#objectTo(ask, obstacle)
    if (region !== undefined) return this.#sendPages(region, link, ask)
    const { frameNo } = this.#replica
    if (this.#attempts.isResting(frameNo)) return this.#refuse(ask, 'not at the moment')
    const image = this.#image(epoch, ask)
    if (image !== undefined) this.#begin(this.#feedTo(to, { ask, epoch, frameNo }), link, image)
  }

  /**
   * The pages of a shared state first. The load is of the moment at which the last of them are
   * taken; it begins when they have arrived.
   */
  #sendPages(region: RegionPort, link: PeerLink, ask: number): void {
    const to = link.hello.incarnation
    let load: { readonly feed: Feed; readonly image: Uint8Array } | undefined
    this.send({ type: 'begin-pages', ask })
    if (!this.#options.editions.isObserved) this.#ruling.throttle.beginPages(this.#replica.frameNo)
    this.#pages = new PagesOut(region, link, ask, {
      blocking: (run) => this.#replica.blocking(run),
      taken: () => {
        const { epoch } = this.#ruling
        const image = epoch && this.#image(epoch, ask)
        if (!image) return this.endPages()
        this.#replica.markEqual(epoch)
        const { frameNo } = this.#replica
        load = { feed: this.#feedTo(to, { ask, epoch, frameNo }), image }
      },
      arrived: (digest) => {
        this.endPages()
        // Given up meanwhile, it has been said so.
        if (load === undefined || load.feed !== this.#ruling.feed) return
        this.#begin(load.feed, link, sealImage(load.image, digest))
      },
      outrun: () => this.#ruling.throttle.pagesOutrun(this.#replica.frameNo),
      failed: (reason) => {
        this.#attempts.failed(reason)
        this.endPages()
        this.#refuse(ask, reason)
        if (load !== undefined && load.feed === this.#ruling.feed) this.#ruling.dropFeed()
      },
    })
  }

  /** From the next frame on, all goes to `to` too. */
  #feedTo(to: Incarnation, basis: LoadBasis): Feed {
    const { ledger } = this.#replica
    const feed = new Feed(to, basis, this.#options.packetBytes, {
      acknowledged: (frameNo) => this.#ruling.acknowledged(frameNo),
      noticed: (index, number) => {
        const channel = ledger.channels.at(index)
        if (channel) this.#delivery.notice(channel, number)
      },
      said: (done) => sayingOf(ledger, { ...this.#options, ...basis }, done),
      // Whoever never rules is not in sync, and nothing waits for it.
      near: () => {
        this.#forgetAttempts()
        if (!this.#options.editions.isObserved) this.#events.near(to)
      },
      covered: () => this.#events.covered(to),
    })
    const { differences } = this.#options.editions
    ledger.words = differences === undefined ? undefined : new Words(basis.frameNo)
    this.#delivery.noticeAll()
    this.#ruling.feedWith(feed)
    return feed
  }

  #begin(feed: Feed, link: PeerLink, image: Uint8Array): void {
    const { history } = this.#replica
    const { snapshot, editions } = this.#options
    if (!editions.isObserved) this.#ruling.throttle.beginSnapshot(feed, this.#attempts.snapshotMs)
    try {
      feed.begin(link, { history, imageBytes: image.length }, snapshot.cut(image, chunkBytes))
    } catch (error) {
      this.#ruling.dropFeed()
      this.#objectTo(feed.ask, asPairError(error, 'ERR_HOTPAIR_LOAD'))
    }
  }

  /** How far the pages of a shared state are; undefined: none are on their way. */
  get progress(): RegionProgress | undefined {
    return this.#pages?.progress
  }

  /** No page of a shared state is sent any more. */
  endPages(): void {
    this.#pages?.cancel()
    this.#pages = undefined
    this.#ruling.throttle.endPages()
  }

  /**
   * Goes on with a mirror that holds all up to `basis.frameNo`: it handed its rule over, and needs
   * no load. Without a link to it, it will ask to resume.
   */
  takeOn(mirror: Incarnation, basis: LoadBasis): void {
    const feed = this.#feedTo(mirror, basis)
    const link = this.#link
    if (link?.hello.incarnation === mirror) feed.resume(link, basis.frameNo)
  }

  postponeLoad(): void {
    if (this.#ask !== undefined) this.#refuse(this.#ask, 'not at the moment')
    this.#ask = undefined
  }

  resumeFeed(to: Incarnation): void {
    const { feed } = this.#ruling
    const from = this.#resumeFrom
    if (feed?.mirror !== to || this.#link === undefined || from === undefined) return
    // Whoever was held up asks for each link that came meanwhile, all on the last: one answer does.
    if (feed.goesOver(this.#link)) return
    if (!feed.resume(this.#link, from)) this.refuseResume()
  }

  refuseResume(): void {
    this.send({ type: 'refuse-resume' })
  }

  dropFeed(): void {
    this.#endFeed('this load and what follows it have ended: ask again')
  }

  hold(): void {
    this.#ruling.hold()
  }

  release(): void {
    this.#ruling.release()
  }

  tellInSync(epoch: Epoch): void {
    this.#options.alone.cover()
    this.#ruling.feed?.tellInSync(epoch)
  }

  /** A mirror that loads takes the tail too slowly: its load is given up. */
  overflow(): void {
    const reason = 'the inputs behind the snapshot exceeded limits.unacknowledgedBytes'
    this.#attempts.failed(reason)
    this.#ruling.throttle.overflowed()
    this.#endFeed(reason)
  }

  /** False when the message does not fit; undefined when it is not for a primary. */
  onMessage(message: Message, from: Incarnation): boolean | undefined {
    switch (message.type) {
      case 'ask-load':
        this.#ask = message.ask
        this.#events.loadAsked(from, message.highest)
        return true
      case 'ask-resume':
        this.#resumeFrom = message.frameNo
        this.#events.resumeAsked(from, message.epoch, message.history)
        return true
      case 'acknowledge':
        return this.#acknowledged(message)
      case 'forward':
        takeForwarded(this.#ruling, message, (refusal) => this.send(refusal))
        return true
      default:
        return undefined
    }
  }

  #acknowledged(message: AcknowledgeMessage): boolean {
    const isFine = this.#ruling.feed?.onAcknowledge(message, this.#options.clock.now()) ?? true
    this.#ruling.settling.check()
    return isFine
  }

  #image(epoch: Epoch, ask: number): Uint8Array | undefined {
    try {
      const { clock } = this.#options
      const { ledger, frameNo } = this.#replica
      // Timers count by pair time: it goes on where no frame does.
      this.#replica.clock.stamp(clock.now(), clock.wall())
      const maxVersion = this.#link?.hello.protocol === 1 ? 5 : 6
      const image = this.#attempts.measure(frameNo, () =>
        this.#replica.image(epoch, (channel) => ledger.pending(channel), maxVersion),
      )
      // About half of it went into the digest.
      this.#replica.digestMs = this.#attempts.snapshotMs / 2
      return image
    } catch (error) {
      this.#objectTo(ask, asPairError(error, 'ERR_HOTPAIR_STATE'))
      return undefined
    }
  }

  #objectTo(ask: number, fault: PairError): void {
    this.#attempts.failed(fault.message)
    this.#events.fault(fault)
    this.#refuse(ask, fault.message)
  }

  #refuse(ask: number, reason: string): void {
    this.send({ type: 'refuse-load', ask, reason })
  }

  /** A mirror that is left without a word would wait for frames for ever. */
  #endFeed(reason: string): void {
    const { feed } = this.#ruling
    const ask = this.#pages?.ask
    this.endPages()
    if (feed === undefined) {
      if (ask !== undefined) this.#refuse(ask, reason)
      return
    }
    const isLinked = this.#link?.hello.incarnation === feed.mirror
    if (isLinked) this.send({ type: 'refuse-load', ask: feed.ask, reason })
    this.#ruling.dropFeed()
  }

  /** Says one thing to the other member, if there is a link. */
  send(message: Message): void {
    if (this.#link === undefined) return
    writeMessage(this.#writer, message)
    this.#link.write(this.#writer.take())
  }
}

/* MERGED forwarded.ts:
 * Inputs that only the other member was given, and has forwarded to this primary.
 */

type Forwarded = Extract<Message, { type: 'forward' }>

/** `refuse`: answers the other member, which keeps its copy until it hears of it. */
export function takeForwarded<State>(
  ruling: Ruling<State>,
  { source, seq, data }: Forwarded,
  refuse: (message: Message) => void,
): void {
  if (!ruling.isRuling) return
  const reject = (error: Error) => {
    // Only a gap is the sender's to mend; for anything else the other member keeps its copy.
    if (!(error instanceof InputError) || error.expectedSeq === undefined) return
    const { code, expectedSeq: expected } = error
    refuse({ type: 'refuse-forward', source, seq, code, expected })
  }
  const answer = { resolve: () => {}, reject }
  ruling.take({ data: new Uint8Array(data), source, seq, answer })
}
