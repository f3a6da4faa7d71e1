/**
 * The primary's side of a state transfer, which starts a replication stream (docs/PROTOCOL.md#state-transfer-and-pairing). The
 * core decides whether a request is granted; this class picks the method and follows it to its end.
 * There is one transfer at a time, and a failed one is refused with its reason.
 */

import { asPairError, PairError } from '../../api/errors.js'
import type { RegionProgress } from '../../api/status.js'
import type { SenderPort } from '../../ports/server.js'
import type { Incarnation } from '../../util/branded.js'
import { chunkBytes } from '../../wire/limits.js'
import type { Message } from '../../wire/message.js'
import type { HeldMessage, PositionMessage } from '../../wire/storage-messages.js'
import type { ServerContext } from '../context.js'
import type { Primary } from '../primary.js'
import { findOlderPrimary, type OlderPrimary } from '../replica/lost-frames.js'
import type { OutboundStream, StreamStart } from '../replication/outbound.js'
import { expectsEqualState } from '../verification/policy.js'
import type { Transfer, TransferMethod } from './method.js'
import { Snapshots } from './snapshot.js'
import type { TransferStorage } from './stored.js'

const postponedReason = 'not at the moment'
const diskFailingReason = "the primary's disk cannot store the state"

type Current =
  /** Granted to a follower whose results have differed. It is answered only for a switchover. */
  | { readonly type: 'deferred'; readonly requestNo: number; readonly to: Incarnation }
  | { readonly type: 'running'; readonly requestNo: number; readonly method: TransferMethod }

/** Starts replicating all frames after `start.frameNo`. They queue until the stream has a link. */
type OpenStream = (to: Incarnation, start: StreamStart) => OutboundStream

export class TransferSender<State> implements SenderPort {
  /** Why the last transfer over this link failed, and how many have, until one succeeds. */
  failure: string | undefined
  failureCount = 0
  /** The follower has reported over this link that it differs. It may do so again at any frame. */
  hasFollowerDiverged = false
  readonly #context: ServerContext<State>
  readonly #storage: TransferStorage<State> | undefined
  readonly #primary: Primary<State>
  readonly #openStream: OpenStream
  #snapshots: Snapshots
  #current: Current | undefined
  /** The latest request on this link, until it is answered. */
  #requestNo: number | undefined
  /** What preceded a request: the follower's stored frames, or that its results have differed. */
  #preface: PositionMessage | Extract<Message, { type: 'differs' }> | undefined
  /** What the follower would give up for the answer to a request. */
  #held: HeldMessage | undefined
  /** The last request for which the follower has offered to take files. */
  #filesRequestNo: number | undefined
  /** The last transfer used them. If it has failed, only a snapshot is left. */
  #hasSentFiles = false
  /** It has also made other code repeat old frames. If that code differs in them, it gets a snapshot. */
  #hasSentOldFiles = false

  constructor(
    context: ServerContext<State>,
    storage: TransferStorage<State> | undefined,
    stream: { readonly primary: Primary<State>; readonly open: OpenStream },
  ) {
    this.#context = context
    this.#storage = storage
    this.#primary = stream.primary
    this.#openStream = stream.open
    this.#snapshots = new Snapshots(context.replica, context.options.clock)
  }

  /** No transfer is under way, and more than one has failed. */
  get isStuck(): boolean {
    return this.failureCount > 1 && !this.#primary.outbound && this.#current?.type !== 'running'
  }

  /** The follower's results have differed, and it waits for a switchover to get the state. */
  get isFollowerWaiting(): boolean {
    return this.#current?.type === 'deferred'
  }

  /** Undefined unless the pages of a shared state are being sent. */
  get pageProgress(): RegionProgress | undefined {
    return this.#current?.type === 'running' ? this.#current.method.progress : undefined
  }

  #onDiverged(): void {
    const { verification, outbound } = this.#primary
    this.hasFollowerDiverged = true
    if (outbound) verification.onDiverged(outbound)
  }

  onLinkDown(): void {
    this.hasFollowerDiverged = false
    this.#requestNo = undefined
    this.#preface = undefined
    this.#held = undefined
    this.#filesRequestNo = undefined
    this.cancel()
    this.forgetFailures()
  }

  /** Returns undefined if the message is not one for the sender. */
  onMessage(message: Message, from: Incarnation): true | undefined {
    const current = this.#current
    if (message.type === 'position' || message.type === 'differs') this.#preface = message
    else if (message.type === 'held') this.#held = message
    else if (message.type === 'diverged') this.#onDiverged()
    else if (message.type === 'files' && message.step === 'offer')
      this.#filesRequestNo = message.ask
    else if (message.type === 'log-read' || message.type === 'files') {
      if (current?.type === 'running' && current.requestNo === message.ask)
        current.method.onApplied?.(message.type === 'files')
    } else if (message.type === 'ask-load') {
      this.#requestNo = message.ask
      const isAhead = this.#isAhead(message.ask)
      const isRestored = isAhead && this.#held?.isRestored
      this.#context.events.transferRequested(from, message.highest, isAhead, isRestored)
    } else return undefined
    return true
  }

  /**
   * Whether to give way to the follower. Its uncertain frames are no reason, because a query may have
   * shown them as not run. It sets those aside, unless it is of a release that would delete them.
   */
  #isAhead(requestNo: number): boolean {
    const { soloLog, versions } = this.#context
    const fork = this.#findFork(requestNo)
    if (fork === undefined || soloLog.workFrames > fork.common) return false
    return fork.hasCommitted || !versions.peerSupports('keptUncertainFrames')
  }

  /** Set if the follower has later frames that may be committed. */
  #findFork(requestNo: number): OlderPrimary | undefined {
    const { replica, peer, options } = this.#context
    const member = peer.link?.hello.member
    if (this.#held?.ask !== requestNo || !member || !this.#primary.isActive) return undefined
    if (options.sharesArbiter?.() === false) return undefined
    const own = { ...replica.epochHistory, history: replica.history }
    return findOlderPrimary({ ...this.#held, member }, own)
  }

  /** Only a follower with a state of this history can show that no later output has been sent. */
  #mayHaveUsedLaterNumbers(requestNo: number): boolean {
    const { replica, versions } = this.#context
    const hasState = this.#held?.ask === requestNo && this.#held.history === replica.history
    if (!hasState && versions.peerSupports('heldFrames')) return true
    return this.#findFork(requestNo) !== undefined
  }

  // Starting

  startTransfer(to: Incarnation): void {
    const { peer, versions, room, options, durability } = this.#context
    const [link, requestNo, primary] = [peer.link, this.#requestNo, this.#primary]
    if (link?.hello.incarnation !== to || !primary.isActive || requestNo === undefined) return
    const preface = this.#preface?.ask === requestNo ? this.#preface : undefined
    this.cancel()
    if (preface?.type === 'differs' && !primary.isHeld && !this.#hasSentOldFiles) {
      this.#current = { type: 'deferred', requestNo, to }
      return
    }
    this.#requestNo = undefined
    if (versions.migrationError) return this.#fail(requestNo, versions.migrationError)
    const { machine, current } = this.#context.replica
    if (options.sharesArbiter?.() === false || (current && !machine.fitsPeer(current.state)))
      return this.#refuse(requestNo, postponedReason)
    primary.seriesChange?.settle(this.#mayHaveUsedLaterNumbers(requestNo))
    const conflict = versions.peerSupports('splitSeries') ? undefined : this.#endSplit()
    if (conflict) return this.#fail(requestNo, conflict)
    if (versions.peerRules < this.#context.replica.newestRules) primary.announceToOlderPeer()
    if (primary.applyLimits() && !durability.secondCopy) this.#storage?.replaceLog()
    const method = this.#chooseMethod(requestNo, preface?.type === 'position' ? preface : undefined)
    if (method === undefined) return this.#refuse(requestNo, postponedReason)
    const { stateBytes } = primary.verification.digests
    const lack = method.copiesState ? room.prepareTransfer(stateBytes) : undefined
    if (lack) return this.#fail(requestNo, lack)
    this.#current = { type: 'running', requestNo, method }
    method.start(this.#transferFor({ requestNo, link }))
  }

  /** Returns to what a release before 0.6.0 can follow, or returns why that must wait. */
  #endSplit(): PairError | undefined {
    const { replica } = this.#context
    const { isSplit, behind } = replica.ledger.channels
    if (behind) {
      const text = `the peer's release cannot take over the outputs of channel ${JSON.stringify(behind.name)} that are undelivered since this member started alone; bring back their receiver, or upgrade the peer`
      return new PairError('ERR_HOTPAIR_LOAD', text)
    }
    if (!isSplit) return undefined
    this.#primary.renumberOutputs(() => replica.endSplit())
    this.#storage?.replaceLog()
    return undefined
  }

  /** Call once input is held: no result can differ now. */
  startDeferred(): void {
    const current = this.#current
    if (current?.type === 'deferred' && current.requestNo === this.#requestNo)
      this.startTransfer(current.to)
  }

  postponeTransfer(): void {
    if (this.#requestNo !== undefined) this.#refuse(this.#requestNo, postponedReason)
    this.#requestNo = undefined
  }

  /** Returns undefined if the follower must ask again later. */
  #chooseMethod(
    requestNo: number,
    position: PositionMessage | undefined,
  ): TransferMethod | undefined {
    const { replica, versions, options } = this.#context
    const { clock } = options
    const snapshots = this.#snapshots
    if (this.#storage?.isResuming && !this.#context.mayAbandonDisk()) return undefined
    // Release 0.2.0 cannot read the metadata that the log has with a stream's messages.
    const isReadable =
      versions.peerSupports('brokerMetadata') || replica.sources.streams().length === 0
    const canReplay = isReadable && versions.peerRules >= replica.newestRules
    const mayUseLog =
      canReplay && position && this.failureCount === 0 && expectsEqualState(versions.policy.mode)
    this.#hasSentOldFiles = false
    const log = mayUseLog ? this.#storage?.sendLog(position) : undefined
    const files =
      log || !canReplay ? undefined : this.#files(requestNo, mayUseLog ? position : undefined)
    this.#hasSentFiles = files !== undefined
    if (log ?? files) return log ?? files
    const method = replica.machine.createSender({
      replica,
      snapshots,
      clock,
      throttle: this.#throttle,
    })
    return method.copiesState && snapshots.isBackingOff && !this.#primary.isHeld
      ? undefined
      : method
  }

  #files(requestNo: number, position: PositionMessage | undefined): TransferMethod | undefined {
    const { versions, replica } = this.#context
    const { isHeld, verification } = this.#primary
    // While the input is held, a pause costs nothing more.
    if (this.#filesRequestNo !== requestNo || isHeld) return undefined
    if (!replica.machine.traits.isInSnapshot || versions.policy.mode === 'transfer-only')
      return undefined
    if (this.#hasSentFiles && this.failureCount > 0) return undefined
    const onOldFiles = () => {
      this.#hasSentOldFiles = true
    }
    return this.#storage?.sendFiles({
      position,
      mode: versions.policy.mode,
      stateBytes: verification.digests.stateBytes,
      onOldFiles: verification.canCompareOtherCode ? onOldFiles : undefined,
      knowsUncompared: versions.peerSupports('heldFrames'),
    })
  }

  /** An observer never slows the primary. */
  get #throttle(): Primary<State>['throttle'] | undefined {
    return this.#context.versions.isPeerObserver ? undefined : this.#primary.throttle
  }

  #transferFor({ requestNo, link }: Pick<Transfer, 'requestNo' | 'link'>): Transfer {
    const { replica, peer, durability, options, versions } = this.#context
    let outbound: OutboundStream | undefined
    return {
      requestNo,
      link,
      send: (message) => peer.send(message),
      captured: (how) => {
        const { epoch, frameNo } = replica
        outbound = this.#openStream(link.hello.incarnation, { requestNo, epoch, frameNo })
        if (how?.throttles) this.#throttle?.beginSnapshot(outbound, 0)
        return outbound
      },
      done: (snapshot) => {
        this.cancel()
        const begin = () => {
          // If the stream was dropped meanwhile, the follower has already been informed.
          if (outbound && outbound === this.#primary.outbound) this.#begin(outbound, link, snapshot)
        }
        if (snapshot === undefined || !durability.secondCopy) return begin()
        // A follower with two copies counts a snapshot as committed, so this disk must not lose a frame of it.
        void durability.checkpoint().then((isStored) =>
          options.clock.defer(() => {
            if (isStored || !versions.hasPeerTwoCopies) begin()
            else if (outbound === this.#primary.outbound) this.#fail(requestNo, diskFailingReason)
          }),
        )
      },
      failed: (reason) => this.#fail(requestNo, reason),
    }
  }

  #begin(outbound: OutboundStream, link: Transfer['link'], snapshot: Uint8Array | undefined): void {
    const { replica, options } = this.#context
    const { clock } = options
    if (snapshot === undefined) {
      outbound.beginAfterLog(link, replica.clock.stamp(clock.now(), clock.wall()))
      const { verification } = this.#primary
      if (this.#hasSentOldFiles) return verification.afterOldFrames(outbound)
      return verification.afterReplay(outbound)
    }
    this.#primary.verification.check.verifiedAt = outbound.acked
    this.#throttle?.beginSnapshot(outbound, this.#snapshots.lastMs)
    try {
      const chunks = options.snapshot.cut(snapshot, chunkBytes)
      outbound.begin(link, { history: replica.history, snapshotBytes: snapshot.length }, chunks)
      this.#primary.verification.afterSnapshot(outbound)
    } catch (error) {
      this.#fail(outbound.requestNo, asPairError(error, 'ERR_HOTPAIR_LOAD'))
    }
  }

  // Ending

  /** Stops the current method, or forgets a deferred request. The follower is not informed. */
  cancel(): void {
    const current = this.#current
    this.#current = undefined
    if (current?.type === 'running') current.method.cancel()
  }

  /** Ends the transfer and its stream, and informs the follower, which would otherwise wait forever. */
  abort(reason: string): void {
    const { outbound } = this.#primary
    const requestNo = this.#current?.requestNo
    this.cancel()
    if (outbound === undefined) {
      if (requestNo !== undefined) this.#refuse(requestNo, reason)
      return
    }
    const isConnected = this.#context.peer.link?.hello.incarnation === outbound.follower
    if (isConnected) this.#refuse(outbound.requestNo, reason)
    this.#primary.dropStream()
  }

  /** The follower cannot use what answered its request. */
  onRejected(requestNo: number, reason: string): void {
    const { outbound, isSolo } = this.#primary
    const isRunning = this.#current?.type === 'running' && this.#current.requestNo === requestNo
    const isStreaming = outbound?.requestNo === requestNo && outbound.isCatchingUp && isSolo
    if (!isRunning && !isStreaming) return
    if (isRunning) this.cancel()
    this.#countFailure(reason)
    this.#primary.dropStream()
    this.#primary.schedule()
  }

  /** The follower catches up too slowly. */
  onOverflow(): void {
    const reason = 'the inputs behind the snapshot exceeded limits.unacknowledgedBytes'
    this.#countFailure(reason)
    this.#primary.throttle.overflowed()
    this.abort(reason)
  }

  /** Call when a follower has nearly caught up. */
  forgetFailures(): void {
    this.failure = undefined
    this.failureCount = 0
    this.#hasSentOldFiles = false
    this.#snapshots = new Snapshots(this.#context.replica, this.#context.options.clock)
    this.#primary.throttle.reset()
  }

  #fail(requestNo: number, cause: string | PairError): void {
    const reason = typeof cause === 'string' ? cause : cause.message
    this.#countFailure(reason)
    this.cancel()
    if (typeof cause !== 'string') this.#context.events.fault(cause)
    this.#refuse(requestNo, reason)
    if (this.#primary.outbound?.requestNo === requestNo) this.#primary.dropStream()
  }

  #countFailure(reason: string): void {
    this.failure = reason
    this.failureCount += 1
  }

  #refuse(requestNo: number, reason: string): void {
    this.#context.peer.send({ type: 'refuse-load', ask: requestNo, reason })
  }
}
