/**
 * The primary's end of the data link. It answers the follower's requests for a state transfer or a
 * resumption, and accepts the inputs that the follower forwards.
 *
 * It sets up the `OutboundStream` through which `Primary` then replicates every frame. There is one
 * follower at a time, and the core decides whether a request is granted. If the state cannot be
 * serialized, the request is refused with the reason before any of the snapshot is sent.
 */

import { asPairError, InputError, type PairError } from '../api/errors.js'
import type { RegionProgress } from '../api/status.js'
import type { PeerLink } from '../ports/peer.js'
import type { RegionPort } from '../ports/region.js'
import type { ReplicatorPort, ServerEvents, ServerOptions } from '../ports/server.js'
import { LogSender, logStartFor } from '../storage/log-transfer.js'
import type { Storage } from '../storage/storage.js'
import { type Epoch, type Incarnation, millis } from '../util/branded.js'
import { chunkBytes, maxPacketBytes } from '../wire/limits.js'
import { type Message, writeMessage } from '../wire/message.js'
import { PacketWriter } from '../wire/packet.js'
import type { PositionMessage } from '../wire/storage-messages.js'
import type { ServerContext } from './context.js'
import { turnMs } from './input/flow-control.js'
import { saidMessages } from './mixed-version.js'
import { FrameDigests } from './output/frame-digests.js'
import type { Primary } from './primary.js'
import type { Replica } from './replica/replica.js'
import type { SoloLog } from './replica/solo-log.js'
import { sealSnapshot } from './replica/state-store.js'
import { OutboundStream, type StreamStart } from './replication/outbound.js'
import { PageSender, TransferAttempts } from './transfer/sender.js'
import type { VersionComparison } from './version-comparison.js'

const postponedReason = 'not at the moment'
const slowSnapshotMs = 50

export class Replicator<State> implements ReplicatorPort {
  readonly #options: ServerOptions<State>
  readonly #events: ServerEvents
  readonly #replica: Replica<State>
  readonly #soloLog: SoloLog
  readonly #versions: VersionComparison
  readonly #primary: Primary<State>
  readonly #storage: Storage<State> | undefined
  readonly #writer = new PacketWriter(maxPacketBytes)
  #link: PeerLink | undefined
  /** The latest transfer request on this link, until it is answered. */
  #requestNo: number | undefined
  /** The latest request of a follower whose results have differed. */
  #differingRequestNo: number | undefined
  /** That request, once the core has granted it. It is answered only for a switchover. */
  #deferred: { readonly to: Incarnation; readonly requestNo: number } | undefined
  /** The last frame that the standby holds, according to its resume request on this link. */
  #resumeFrom: number | undefined
  /** Set while the pages of a shared state are being sent, ahead of the snapshot. */
  #pages: PageSender | undefined
  /** What the follower has on its disk, according to its latest request on this link. */
  #position: PositionMessage | undefined
  /** Set while the log is being sent in place of a snapshot. */
  #log: LogSender<State> | undefined
  /** What pairing with the follower of the current stream still waits for. */
  #awaited = { catchUp: true, followerDisk: false, isDone: false }
  #attempts: TransferAttempts

  constructor(context: ServerContext<State>, primary: Primary<State>) {
    const { options } = context
    this.#options = options
    this.#events = context.events
    this.#replica = context.replica
    this.#soloLog = context.soloLog
    this.#versions = context.versions
    this.#primary = primary
    this.#storage = context.storage
    this.#attempts = new TransferAttempts(options.clock)
  }

  /** Why the last transfer over this link failed, until one succeeds. */
  get transferFailure(): string | undefined {
    return this.#attempts.failure
  }

  /** No transfer is under way, and more than one has failed. */
  get isStuck(): boolean {
    return this.#attempts.failureCount > 1 && !this.#primary.outbound && !this.#pages && !this.#log
  }

  get failureCount(): number {
    return this.#attempts.failureCount
  }

  /** The follower's results have differed, and it waits for a switchover to get the state. */
  get isFollowerWaiting(): boolean {
    return this.#deferred !== undefined
  }

  /** Undefined unless the pages of a shared state are being sent. */
  get pageProgress(): RegionProgress | undefined {
    return this.#pages?.progress
  }

  // The link

  attach(link: PeerLink): void {
    this.#link = link
  }

  detach(): void {
    this.#link = undefined
    this.#requestNo = undefined
    this.#differingRequestNo = undefined
    this.#resumeFrom = undefined
    this.#position = undefined
    this.stopTransfer()
    this.#primary.outbound?.detach()
    this.#primary.digests.cancelPass()
    this.#resetAttempts()
  }

  /** Sends one message outside the stream, if there is a link. Returns false if that is congested. */
  send(message: Message): boolean {
    if (this.#link === undefined) return true
    writeMessage(this.#writer, message)
    return this.#link.write(this.#writer.take())
  }

  /** Returns undefined if the message is not one for a primary. */
  onMessage(message: Message, from: Incarnation): true | undefined {
    switch (message.type) {
      case 'ask-load':
        this.#requestNo = message.ask
        this.#events.transferRequested(from, message.highest)
        return true
      case 'ask-resume':
        this.#resumeFrom = message.frameNo
        this.#events.resumeRequested(from, message.epoch, message.history)
        return true
      case 'position':
        this.#position = message
        return true
      case 'differs':
        this.#differingRequestNo = message.ask
        return true
      case 'log-read':
        if (message.ask === this.#log?.requestNo) this.#log.onApplied()
        return true
      case 'forward':
        this.#onForward(message)
        return true
      default:
        return undefined
    }
  }

  /** Accepts an input that only the follower received. Its frame serves as the answer. */
  #onForward({ source, seq, data }: Extract<Message, { type: 'forward' }>): void {
    if (!this.#primary.isActive) return
    const reject = (error: Error) => {
      // Only a gap needs action from the sender. Otherwise the follower keeps its copy and retries.
      if (!(error instanceof InputError) || error.expectedSeq === undefined) return
      const { code, expectedSeq } = error
      this.send({ type: 'refuse-forward', source, seq, code, expected: expectedSeq })
    }
    const answer = { resolve: () => {}, reject }
    this.#primary.receive({ data: new Uint8Array(data), source, seq, answer })
  }

  // State transfer (docs/PROTOCOL.md#4)

  startTransfer(to: Incarnation): void {
    const link = this.#link
    const requestNo = this.#requestNo
    const { epoch } = this.#primary
    if (link?.hello.incarnation !== to || epoch === undefined || requestNo === undefined) return
    const { region } = this.#options
    this.stopTransfer()
    if (requestNo === this.#differingRequestNo && !this.#primary.isHeld) {
      this.#deferred = { to, requestNo }
      return
    }
    this.#requestNo = undefined
    const { migrationError } = this.#versions
    if (migrationError) return this.#failTransfer(requestNo, migrationError)
    if (this.#options.sharesArbiter?.() === false) return this.#refuse(requestNo, postponedReason)
    if (this.#primary.applyLimits()) this.#storage?.replaceLog()
    if (this.#storage?.isResuming) return this.#refuse(requestNo, postponedReason)
    if (this.#trySendLog(link, requestNo, epoch)) return
    if (region !== undefined) return this.#sendPages(region, link, requestNo)
    const { frameNo } = this.#replica
    if (this.#attempts.isBackingOff(frameNo)) return this.#refuse(requestNo, postponedReason)
    const snapshot = this.#takeSnapshot(epoch, requestNo)
    if (snapshot === undefined) return
    const outbound = this.#openStream(to, { requestNo, epoch, frameNo })
    if (this.#attempts.snapshotMs < slowSnapshotMs)
      return this.#sendSnapshot(outbound, link, snapshot)
    // Answer the inputs that have waited first, because sending starts a garbage collection.
    this.#options.clock.setTimer(millis(turnMs), () => {
      if (outbound !== this.#primary.outbound) return
      if (link === this.#link) this.#sendSnapshot(outbound, link, snapshot)
      else this.#primary.dropStream()
    })
  }

  /** Call once input is held: no result can differ now. */
  startDeferredTransfer(): void {
    const deferred = this.#deferred
    if (deferred && deferred.requestNo === this.#requestNo) this.startTransfer(deferred.to)
  }

  postponeTransfer(): void {
    if (this.#requestNo !== undefined) this.#refuse(this.#requestNo, postponedReason)
    this.#requestNo = undefined
  }

  /**
   * Transfers a shared state (docs/PROTOCOL.md#19). The snapshot is taken together with the last
   * pages, and sent once the follower has confirmed them.
   */
  #sendPages(region: RegionPort, link: PeerLink, requestNo: number): void {
    const to = link.hello.incarnation
    const primary = this.#primary
    let pending: { readonly outbound: OutboundStream; readonly snapshot: Uint8Array } | undefined
    this.send({ type: 'begin-pages', ask: requestNo })
    if (!this.#versions.isPeerObserver) primary.throttle.beginPages(this.#replica.frameNo)
    this.#pages = new PageSender(region, link, requestNo, {
      blocking: (run) => this.#replica.runBlocking(run),
      captured: () => {
        const { epoch } = primary
        const snapshot = epoch && this.#takeSnapshot(epoch, requestNo)
        if (!snapshot) return this.stopTransfer()
        this.#replica.markEqual(epoch)
        const { frameNo } = this.#replica
        pending = { outbound: this.#openStream(to, { requestNo, epoch, frameNo }), snapshot }
      },
      confirmed: (digest) => {
        this.stopTransfer()
        // If the stream was dropped meanwhile, the follower has already been informed.
        if (pending === undefined || pending.outbound !== primary.outbound) return
        this.#sendSnapshot(pending.outbound, link, sealSnapshot(pending.snapshot, digest))
      },
      outrun: () => primary.throttle.pagesOutrun(this.#replica.frameNo),
      failed: (reason) => {
        this.#attempts.failed(reason)
        this.stopTransfer()
        this.#refuse(requestNo, reason)
        if (pending !== undefined && pending.outbound === primary.outbound) primary.dropStream()
      },
    })
  }

  /** Returns false if the follower needs a snapshot. */
  #trySendLog(link: PeerLink, requestNo: number, epoch: Epoch): boolean {
    const [storage, position, primary] = [this.#storage, this.#position, this.#primary]
    const isFirstTry = this.#attempts.failureCount === 0 && !this.#versions.differences
    if (storage === undefined || position?.ask !== requestNo || !isFirstTry) return false
    const start = logStartFor(storage, this.#replica, position)
    if (start === undefined) return false
    const { clock } = this.#options
    let outbound: OutboundStream | undefined
    const sender = new LogSender(
      storage,
      { clock, requestNo, start },
      {
        send: (bytes) => this.send({ type: 'log', ask: requestNo, bytes }),
        captured: () => {
          const { frameNo } = this.#replica
          outbound = this.#openStream(link.hello.incarnation, { requestNo, epoch, frameNo })
          if (!this.#versions.isPeerObserver) primary.throttle.beginSnapshot(outbound, 0)
        },
        progressed: (sentBytes, totalBytes) => outbound?.setLogProgress(sentBytes, totalBytes),
        done: () => {
          this.stopTransfer()
          outbound?.beginAfterLog(link, this.#replica.clock.stamp(clock.now(), clock.wall()))
          if (outbound) primary.digests.verifyTransfer(outbound)
        },
        failed: (reason) => {
          this.#attempts.failed(reason)
          this.#endStream(reason)
        },
      },
    )
    this.#log = sender
    return true
  }

  /** Stops sending pages or the log, and forgets a deferred request. */
  stopTransfer(): void {
    this.#deferred = undefined
    this.#log?.cancel()
    this.#log = undefined
    this.#pages?.cancel()
    this.#pages = undefined
    this.#primary.throttle.endPages()
  }

  /** If the state cannot be serialized, refuses the request and returns undefined. */
  #takeSnapshot(epoch: Epoch, requestNo: number): Uint8Array | undefined {
    try {
      const { clock } = this.#options
      const { ledger, frameNo } = this.#replica
      // Timers run on pair time, which must advance even when there are no frames.
      this.#replica.clock.stamp(clock.now(), clock.wall())
      const maxVersion = this.#link?.hello.protocol === 1 ? 5 : 6
      const snapshot = this.#attempts.measure(frameNo, () =>
        this.#replica.snapshot(epoch, (channel) => ledger.pending(channel), maxVersion),
      )
      // For a version 1 peer, the digest accounts for about half of that time.
      this.#replica.digestMs = this.#attempts.snapshotMs / 2
      this.#replica.expectCollections(this.#attempts.snapshotMs)
      return snapshot
    } catch (error) {
      this.#failTransfer(requestNo, asPairError(error, 'ERR_HOTPAIR_STATE'))
      return undefined
    }
  }

  #sendSnapshot(outbound: OutboundStream, link: PeerLink, snapshot: Uint8Array): void {
    const { history } = this.#replica
    if (!this.#versions.isPeerObserver) {
      this.#primary.throttle.beginSnapshot(outbound, this.#attempts.snapshotMs)
    }
    try {
      const chunks = this.#options.snapshot.cut(snapshot, chunkBytes)
      outbound.begin(link, { history, snapshotBytes: snapshot.length }, chunks)
      const isVerifiable = this.#replica.hasOmittedDigest && !outbound.isCompared
      if (isVerifiable) this.#primary.digests.verifyTransfer(outbound)
    } catch (error) {
      this.#primary.dropStream()
      this.#failTransfer(outbound.requestNo, asPairError(error, 'ERR_HOTPAIR_LOAD'))
    }
  }

  /** The follower cannot use the snapshot that answered its request. */
  onTransferRejected(requestNo: number, reason: string): void {
    const { outbound, isSolo } = this.#primary
    const isSendingLog = this.#log?.requestNo === requestNo
    const isSending = outbound?.requestNo === requestNo && outbound.isCatchingUp && isSolo
    if (!isSending && !isSendingLog) return
    if (isSendingLog) this.stopTransfer()
    this.#attempts.failed(reason)
    this.#primary.dropStream()
    this.#primary.schedule()
  }

  /** Abandons the transfer to a follower that catches up too slowly. */
  onOverflow(): void {
    const reason = 'the inputs behind the snapshot exceeded limits.unacknowledgedBytes'
    this.#attempts.failed(reason)
    this.#primary.throttle.overflowed()
    this.#endStream(reason)
  }

  #failTransfer(requestNo: number, error: PairError): void {
    this.#attempts.failed(error.message)
    this.#events.fault(error)
    this.#refuse(requestNo, error.message)
  }

  #refuse(requestNo: number, reason: string): void {
    this.send({ type: 'refuse-load', ask: requestNo, reason })
  }

  #resetAttempts(): void {
    this.#attempts = new TransferAttempts(this.#options.clock)
    this.#primary.throttle.reset()
  }

  // The stream

  /** Starts replicating all frames after `start.frameNo`. They queue until it is given a link. */
  #openStream(to: Incarnation, start: StreamStart): OutboundStream {
    const { ledger, results, limits } = this.#replica
    const { match, peerNames, peerProtocol } = this.#versions
    const settings = { epoch: start.epoch, inFlight: limits.inFlight ?? this.#options.inFlight }
    const isCompared = match === 'compared'
    results.restart(isCompared, peerNames)
    const outbound = new OutboundStream(to, { ...start, isCompared }, maxPacketBytes, {
      resultsDigest: () => (peerProtocol < 3 ? 0 : results.total),
      saidMessages: (processed) => saidMessages(ledger, settings, processed),
      nearlyCaughtUp: () => {
        this.#resetAttempts()
        // An observer is never paired, so nothing waits for it.
        if (this.#versions.isPeerObserver) return
        this.#awaited.catchUp = false
        this.#storage?.setSolo(false)
        this.beginPairingIfStored()
      },
      caughtUp: () => this.#events.caughtUp(to),
    })
    const followerDisk = this.#versions.peerSync !== undefined
    this.#awaited = { catchUp: true, followerDisk, isDone: false }
    ledger.frameDigests = match === 'mixed' ? new FrameDigests(start.frameNo) : undefined
    this.#primary.delivery.acknowledgeAllNotices()
    this.#primary.replicateTo(outbound, peerProtocol >= 2)
    return outbound
  }

  /**
   * Replicates to the former primary after a switchover, which needs no snapshot. If the link is
   * down, it will ask to resume over the next one.
   */
  replicateToFormerPrimary(to: Incarnation, start: StreamStart): void {
    const outbound = this.#openStream(to, start)
    const link = this.#link
    if (link?.hello.incarnation === to) outbound.resume(link, start.frameNo)
  }

  resumeStream(to: Incarnation): void {
    const { outbound } = this.#primary
    const from = this.#resumeFrom
    if (outbound?.follower !== to || this.#link === undefined || from === undefined) return
    // A standby that was stalled sends one request for each link that came up meanwhile, all over
    // the last one. One answer is enough.
    if (outbound.usesLink(this.#link)) return
    if (!outbound.resume(this.#link, from)) this.refuseResume()
  }

  refuseResume(): void {
    this.send({ type: 'refuse-resume' })
  }

  /** The follower's disk is ready for pairing. */
  onFollowerDurable(epoch: Epoch): void {
    if (epoch === this.#primary.outbound?.epoch) this.#awaited.followerDisk = false
    this.beginPairingIfStored()
  }

  /** Pairing waits until neither disk says that its member may start alone. */
  beginPairingIfStored(): void {
    const { outbound } = this.#primary
    const { catchUp, followerDisk, isDone } = this.#awaited
    if (outbound === undefined || catchUp || followerDisk || isDone) return
    if (this.#storage?.log.claimed.isSolo) return
    this.#awaited.isDone = true
    this.#events.nearlyCaughtUp(outbound.follower)
  }

  beginPairing(): void {
    this.#primary.beginPairing()
  }

  cancelPairing(): void {
    this.#primary.cancelPairing()
    if (this.#primary.isActive) this.#storage?.setSolo(true)
  }

  sendInSync(epoch: Epoch): void {
    this.#soloLog.markReplicated()
    this.#primary.outbound?.sendInSync(epoch)
  }

  dropStream(): void {
    this.#endStream('the replication stream has ended: request a new one')
    if (this.#primary.isActive && this.#primary.isSolo) this.#storage?.setSolo(true)
  }

  /** Informs the follower, which would otherwise wait for frames forever. */
  #endStream(reason: string): void {
    const { outbound } = this.#primary
    const requestNo = (this.#pages ?? this.#log ?? this.#deferred)?.requestNo
    this.stopTransfer()
    if (outbound === undefined) {
      if (requestNo !== undefined) this.#refuse(requestNo, reason)
      return
    }
    const isConnected = this.#link?.hello.incarnation === outbound.follower
    if (isConnected) this.#refuse(outbound.requestNo, reason)
    this.#primary.dropStream()
  }
}
