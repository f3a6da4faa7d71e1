/**
 * The primary's end of the link: loads on request, resumption, pairing, inputs that the other
 * forwards.
 *
 * One mirror at a time. What it holds is known by its acknowledgements alone; what follows from
 * that is the rules' to decide. A state that cannot be cloned is refused with its reason, never
 * half sent.
 */

import { asPairError, InputError, type PairError } from '../api/errors.js'
import type { RegionProgress } from '../api/status.js'
import type { ClockPort } from '../ports/clock.js'
import type { SnapshotPort } from '../ports/outbox.js'
import type { PeerLink } from '../ports/peer.js'
import type { RegionPort } from '../ports/region.js'
import type { ReplicatorPort, ServerEvents } from '../ports/server.js'
import type { Epoch, Incarnation } from '../util/branded.js'
import { chunkBytes } from '../wire/limits.js'
import { type Message, writeMessage } from '../wire/message.js'
import { PacketWriter } from '../wire/packet.js'
import { sayingOf, type VersionComparison } from './mixed-version.js'
import type { Delivery } from './output/delivery.js'
import { FrameDigests } from './output/frame-digests.js'
import type { Primary } from './primary.js'
import type { Replica } from './replica/replica.js'
import type { SoloLog } from './replica/solo-log.js'
import { sealSnapshot } from './replica/state-store.js'
import { OutboundStream, type StreamStart } from './replication/outbound.js'
import { PageSender, TransferAttempts } from './replication/snapshot-send.js'

export interface ReplicatorOptions {
  readonly soloLog: SoloLog
  readonly versions: VersionComparison
  readonly clock: ClockPort
  readonly inFlight: number
  readonly snapshot: SnapshotPort
  /** Where a shared state lies. */
  readonly region: RegionPort | undefined
  /** Longest packet body that the other side takes. */
  readonly packetBytes: number
}

export class Replicator<State> implements ReplicatorPort {
  readonly #replica: Replica<State>
  readonly #primary: Primary<State>
  readonly #delivery: Delivery
  readonly #options: ReplicatorOptions
  readonly #events: ServerEvents
  readonly #writer: PacketWriter
  #link: PeerLink | undefined
  /** The newest question for a load that is not answered yet. */
  #ask: number | undefined
  /** From which frame on the mirror would go on; set while a question of this link is decided. */
  #resumeFrom: number | undefined
  /** Of a shared state, on their way before the load. */
  #pages: PageSender | undefined
  #attempts: TransferAttempts

  constructor(
    parts: {
      readonly replica: Replica<State>
      readonly primary: Primary<State>
      readonly delivery: Delivery
    },
    options: ReplicatorOptions,
    events: ServerEvents,
  ) {
    this.#replica = parts.replica
    this.#primary = parts.primary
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
    return this.#attempts.failureCount > 1 && !this.#primary.outbound && !this.#pages
  }

  attach(link: PeerLink): void {
    this.#link = link
  }

  detach(): void {
    this.#link = undefined
    this.#ask = undefined
    this.#resumeFrom = undefined
    this.endPages()
    this.#primary.outbound?.detach()
    this.#forgetAttempts()
  }

  #forgetAttempts(): void {
    this.#attempts = new TransferAttempts(this.#options.clock)
    this.#primary.throttle.reset()
  }

  /** The peer cannot use the snapshot that answered `ask`. */
  rejected(ask: number, reason: string): void {
    const { outbound } = this.#primary
    if (outbound?.ask !== ask || !outbound.isCatchingUp || this.#delivery.isBoundByNotices) return
    this.#attempts.failed(reason)
    this.#primary.dropStream()
    this.#primary.schedule()
  }

  drained(): void {
    this.#primary.outbound?.drained()
  }

  sendLoad(to: Incarnation): void {
    const link = this.#link
    const ask = this.#ask
    const { epoch } = this.#primary
    if (link?.hello.incarnation !== to || epoch === undefined || ask === undefined) return
    const { region } = this.#options
    this.endPages()
    this.#ask = undefined
    const obstacle = this.#options.versions.obstacle
    if (obstacle) return this.#objectTo(ask, obstacle)
    if (region !== undefined) return this.#sendPages(region, link, ask)
    const { frameNo } = this.#replica
    if (this.#attempts.isResting(frameNo)) return this.#refuse(ask, 'not at the moment')
    const image = this.#image(epoch, ask)
    if (image !== undefined) this.#begin(this.#openStream(to, { ask, epoch, frameNo }), link, image)
  }

  /**
   * The pages of a shared state first. The load is of the moment at which the last of them are
   * taken; it begins when they have arrived.
   */
  #sendPages(region: RegionPort, link: PeerLink, ask: number): void {
    const to = link.hello.incarnation
    let load: { readonly outbound: OutboundStream; readonly image: Uint8Array } | undefined
    this.send({ type: 'begin-pages', ask })
    if (!this.#options.versions.isObserved) this.#primary.throttle.beginPages(this.#replica.frameNo)
    this.#pages = new PageSender(region, link, ask, {
      blocking: (run) => this.#replica.blocking(run),
      taken: () => {
        const { epoch } = this.#primary
        const image = epoch && this.#image(epoch, ask)
        if (!image) return this.endPages()
        this.#replica.markEqual(epoch)
        const { frameNo } = this.#replica
        load = { outbound: this.#openStream(to, { ask, epoch, frameNo }), image }
      },
      arrived: (digest) => {
        this.endPages()
        // Given up meanwhile, it has been said so.
        if (load === undefined || load.outbound !== this.#primary.outbound) return
        this.#begin(load.outbound, link, sealSnapshot(load.image, digest))
      },
      outrun: () => this.#primary.throttle.pagesOutrun(this.#replica.frameNo),
      failed: (reason) => {
        this.#attempts.failed(reason)
        this.endPages()
        this.#refuse(ask, reason)
        if (load !== undefined && load.outbound === this.#primary.outbound)
          this.#primary.dropStream()
      },
    })
  }

  /** From the next frame on, all goes to `to` too. */
  #openStream(to: Incarnation, basis: StreamStart): OutboundStream {
    const { ledger } = this.#replica
    const outbound = new OutboundStream(to, basis, this.#options.packetBytes, {
      said: (done) => sayingOf(ledger, { ...this.#options, ...basis }, done),
      // Whoever never rules is not in sync, and nothing waits for it.
      near: () => {
        this.#forgetAttempts()
        if (!this.#options.versions.isObserved) this.#events.near(to)
      },
      covered: () => this.#events.covered(to),
    })
    const { differences } = this.#options.versions
    ledger.words = differences === undefined ? undefined : new FrameDigests(basis.frameNo)
    this.#delivery.noticeAll()
    this.#primary.replicateTo(outbound)
    return outbound
  }

  #begin(outbound: OutboundStream, link: PeerLink, image: Uint8Array): void {
    const { history } = this.#replica
    const { snapshot, versions } = this.#options
    if (!versions.isObserved)
      this.#primary.throttle.beginSnapshot(outbound, this.#attempts.snapshotMs)
    try {
      outbound.begin(link, { history, imageBytes: image.length }, snapshot.cut(image, chunkBytes))
    } catch (error) {
      this.#primary.dropStream()
      this.#objectTo(outbound.ask, asPairError(error, 'ERR_HOTPAIR_LOAD'))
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
    this.#primary.throttle.endPages()
  }

  /**
   * Goes on with a mirror that holds all up to `basis.frameNo`: it handed its rule over, and needs
   * no load. Without a link to it, it will ask to resume.
   */
  takeOn(mirror: Incarnation, basis: StreamStart): void {
    const outbound = this.#openStream(mirror, basis)
    const link = this.#link
    if (link?.hello.incarnation === mirror) outbound.resume(link, basis.frameNo)
  }

  postponeLoad(): void {
    if (this.#ask !== undefined) this.#refuse(this.#ask, 'not at the moment')
    this.#ask = undefined
  }

  resumeStream(to: Incarnation): void {
    const { outbound } = this.#primary
    const from = this.#resumeFrom
    if (outbound?.standby !== to || this.#link === undefined || from === undefined) return
    // Whoever was held up asks for each link that came meanwhile, all on the last: one answer does.
    if (outbound.goesOver(this.#link)) return
    if (!outbound.resume(this.#link, from)) this.refuseResume()
  }

  refuseResume(): void {
    this.send({ type: 'refuse-resume' })
  }

  dropStream(): void {
    this.#endStream('this load and what follows it have ended: ask again')
  }

  hold(): void {
    this.#primary.hold()
  }

  release(): void {
    this.#primary.release()
  }

  sendInSync(epoch: Epoch): void {
    this.#options.soloLog.cover()
    this.#primary.outbound?.sendInSync(epoch)
  }

  /** A mirror that loads takes the tail too slowly: its load is given up. */
  overflow(): void {
    const reason = 'the inputs behind the snapshot exceeded limits.unacknowledgedBytes'
    this.#attempts.failed(reason)
    this.#primary.throttle.overflowed()
    this.#endStream(reason)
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
      case 'forward':
        takeForwarded(this.#primary, message, (refusal) => this.send(refusal))
        return true
      default:
        return undefined
    }
  }

  #image(epoch: Epoch, ask: number): Uint8Array | undefined {
    try {
      const { clock } = this.#options
      const { ledger, frameNo } = this.#replica
      // Timers count by pair time: it goes on where no frame does.
      this.#replica.clock.stamp(clock.now(), clock.wall())
      const maxVersion = this.#link?.hello.protocol === 1 ? 5 : 6
      const image = this.#attempts.measure(frameNo, () =>
        this.#replica.snapshot(epoch, (channel) => ledger.pending(channel), maxVersion),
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
  #endStream(reason: string): void {
    const { outbound } = this.#primary
    const ask = this.#pages?.ask
    this.endPages()
    if (outbound === undefined) {
      if (ask !== undefined) this.#refuse(ask, reason)
      return
    }
    const isLinked = this.#link?.hello.incarnation === outbound.standby
    if (isLinked) this.send({ type: 'refuse-load', ask: outbound.ask, reason })
    this.#primary.dropStream()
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
  primary: Primary<State>,
  { source, seq, data }: Forwarded,
  refuse: (message: Message) => void,
): void {
  if (!primary.isActive) return
  const reject = (error: Error) => {
    // Only a gap is the sender's to mend; for anything else the other member keeps its copy.
    if (!(error instanceof InputError) || error.expectedSeq === undefined) return
    const { code, expectedSeq: expected } = error
    refuse({ type: 'refuse-forward', source, seq, code, expected })
  }
  const answer = { resolve: () => {}, reject }
  primary.take({ data: new Uint8Array(data), source, seq, answer })
}
