/**
 * The data path of one member. An input passes through four stages, each with its own folder:
 *
 * ```
 *            input/            replication/        replica/          output/
 * primary    queue, number ->  send frames     ->  process       ->  deliver once acknowledged
 *                                 |     ^
 *                          frames v     | acknowledgements
 * standby    buffer copies     receive frames  ->  process       ->  keep until reported as sent
 * ```
 *
 * `Primary` (with `Replicator` as its end of the link) drives the upper row and `Standby` the lower
 * one. At most one of them is active, and both work on the same `Replica`. `Takeover` and
 * `Switchover` move a member between the rows. A stream begins with a state transfer (transfer/),
 * and the roles see the disk only as `Durability`. Reads (reads/) run on either row, between frames.
 *
 * `Server` builds these parts and routes inputs and messages to them. It decides no roles: it
 * reports events to the core and applies the core's effects (`ports/server.ts` describes both).
 */

import { agree } from '../api/agreement.js'
import { ClosedError, InputError, PairError } from '../api/errors.js'
import type { SkippedFrame } from '../api/events.js'
import { listProblems, type ProblemMessages } from '../api/problems.js'
import type {
  Agreement,
  MixedStatus,
  ServerCounts,
  SharedStatus,
  StorageStatus,
  Usage,
} from '../api/status.js'
import type { HistoryStart } from '../core/effect.js'
import { preventedAsPrimary, preventedBy } from '../health/table.js'
import type { Timer } from '../ports/clock.js'
import type { OutboxPort } from '../ports/outbox.js'
import type { PeerHello, PeerLink } from '../ports/peer.js'
import type { SecondCopyPort, ServerEvents, ServerOptions, ServerPort } from '../ports/server.js'
import type { StoragePlace } from '../ports/storage.js'
import { type Epoch, type Incarnation, millis } from '../util/branded.js'
import { supports } from '../wire/capabilities.js'
import type { Message } from '../wire/message.js'
import { readMessage } from '../wire/read-message.js'
import type { ArchiveMessage, TurnMessage } from '../wire/storage-messages.js'
import { maxNames, type RelayMessage } from '../wire/upgrade-messages.js'
import { PeerConnection, type ServerContext } from './context.js'
import { type Durability, memoryOnly, type SecondCopy } from './durability.js'
import { bufferedSourceOf, type Input, queueFullError } from './input/queue.js'
import { bufferedInputOverheadBytes } from './input/standby-buffer.js'
import { LongQueryGuard } from './long-queries.js'
import { createMachine, createReplayMachine } from './machine/create.js'
import { Primary } from './primary.js'
import { Reads } from './reads/reads.js'
import type { DedupTable } from './replica/dedup.js'
import type { LoggedFrame } from './replica/frame-log.js'
import { Replica } from './replica/replica.js'
import { Room } from './replica/room.js'
import { SoloLog } from './replica/solo-log.js'
import { Replicator } from './replicator.js'
import { Standby } from './standby.js'
import {
  awaitsHandover,
  causesOf,
  countsOf,
  mixedStatusOf,
  type StatusParts,
  sharedStatusOf,
} from './status.js'
import { createStepDownWatches, type StepDownWatch } from './step-down-watch.js'
import { Switchover } from './switchover.js'
import { Takeover } from './takeover.js'
import type { TransferSender } from './transfer/sender.js'
import type { TransferStorage } from './transfer/stored.js'
import { expectsEqualState } from './verification/policy.js'
import { VersionComparison } from './versions/version-comparison.js'

/** Takes what the link carries for a service's relayed calls. */
export interface RelayListener {
  onMessage(message: RelayMessage): void
  onWritable(): void
  onLinkDown(): void
}

/** A member's `storage`, with what only the server needs of it. */
export interface StoragePort<State> extends Durability, TransferStorage<State> {
  readonly secondCopy?: (SecondCopy & SecondCopyPort & { readonly isMissing: boolean }) | undefined
  readonly place: StoragePlace
  readonly turns: { onMessage(message: TurnMessage): void }
  readonly peerArchive: { onMessage(message: ArchiveMessage): void }
  readonly status: StorageStatus
  readonly problems: ProblemMessages
  /** The log still ends with a clean close. If solo, it starts alone even without a record. */
  readonly isClosedOnDisk: boolean
  /** Resolves once the disk has every accepted frame, or has failed. */
  sync(): Promise<unknown>
  /** Checks the folder's files. Rejects if they are foreign, too new or unreadable. */
  open(): Promise<void>
  /** The frames since `init()` that are on the disk. */
  readonly durableFrames: number
  /** `heldFrames` counts those processed or in the backlog, while the member is primary or follows one. */
  brokenInvariant(heldFrames: number | undefined): string | undefined
  /** Applies the effect `recover`. The caller has processed the backlog. */
  recover(isSalvaging: boolean, isFormer: boolean): void
  /**
   * Writes the rest of the log and a last snapshot. Resolves with whether the disk has every frame.
   * After an internal failure, `isClean` is false.
   */
  close(isClean: boolean): Promise<boolean>
}

/** A second replica of a plain state, which reports nothing. */
export interface SpareReplica<State> {
  readonly replica: Replica<State>
  /** Work on it has blocked the event loop, and may have left much garbage. */
  onBlocked(tookMs: number): void
  close(): void
}

export interface PrimaryView {
  readonly epoch: Epoch
  /** See `Primary.usesFollowerDisk`. */
  readonly usesFollowerDisk: boolean
  /** The frames since `init()` that the follower has acknowledged, if commits wait for that. */
  readonly acked: number | undefined
}

/** What a storage needs of its server. */
export interface StorageOwner<State>
  extends Pick<
    ServerContext<State>,
    'options' | 'events' | 'replica' | 'soloLog' | 'room' | 'peer'
  > {
  /** The frames that are logged but not processed. */
  backlog(): Iterable<LoggedFrame>
  /** The last frame whose results have matched the primary's. Infinite if none was compared. */
  matched(): number
  /** The last frame that is committed, or that the primary has on its disk. See `Standby.primaryDurable`. */
  committed(): number
  /** Undefined unless this member is primary. */
  primary(): PrimaryView | undefined
  /** Processes the frames that were in the backlog when the server closed. */
  finishBacklog(): void
  createSpare(): SpareReplica<State>
  /** More is durable, or the disk has failed. */
  changed(): void
}

export class Server<State> implements ServerPort {
  readonly peer: PeerConnection = new PeerConnection()
  readonly sender: TransferSender<State>
  readonly replicator: Replicator<State>
  readonly standby: Standby<State>
  readonly switchover: Switchover<State>
  readonly takeover: Takeover<State>
  readonly reads: Reads<State>
  readonly room: Room
  readonly storage: StoragePort<State> | undefined
  readonly versions: VersionComparison
  /** Set by a service. Without it, relayed calls are not handled. */
  relayListener: RelayListener | undefined
  readonly longQueries: LongQueryGuard = new LongQueryGuard({
    loop: () => this.#options.loop,
    suspects: () => this.suspects,
    peer: () =>
      supports(this.peerHello, 'longQueries')
        ? { hasOtherCode: this.versions.differences !== undefined }
        : undefined,
    send: (message) => supports(this.peerHello, 'longQueries') && this.peer.send(message),
  })
  /** Called when the peer names the arbiter that it uses. */
  onPeerArbiter: ((identity: string) => void) | undefined
  /** The problems that the peer has reported over the current link. Empty without a link. */
  peerCauses: ProblemMessages = {}
  /** This member cannot use its broker, and its peer has a connector too. Set by the member's `Health`. */
  isBrokerLost = false
  readonly #options: ServerOptions<State>
  readonly #events: ServerEvents
  readonly #replica: Replica<State>
  readonly #soloLog: SoloLog
  readonly #outbox: OutboxPort
  readonly #agreed: { current: Agreement }
  readonly #primary: Primary<State>
  readonly #watches: readonly StepDownWatch<State>[]
  readonly #statusParts: StatusParts<State>
  /** All problems of this member, as of the last `shareProblems`. They outlast a link. */
  #sharedCauses: ProblemMessages = {}
  /** What the peer's `peerCauses` will be, as JSON. It is `'{}'` without a link. */
  #sentCauses = '{}'
  /** Pending from the construction until `close`. */
  #timeoutCheck: Timer | undefined
  /** Never reset. While it is set, no input is queued or buffered anew. */
  #isInputStopped = false
  /** It only advances. The outbox may be accessed only while the server is open. */
  #stage: 'open' | 'closed' | 'released' = 'open'
  /** Set by the first `closeStorage`, so that the storage closes once. */
  #storageClosed: Promise<boolean> | undefined

  constructor(
    options: ServerOptions<State>,
    events: ServerEvents,
    createStorage?: (owner: StorageOwner<State>) => StoragePort<State>,
  ) {
    const { app, loop, journal, inFlight } = options
    const outbox = options.openOutbox()
    const limits = { ...options.limits, inFlight }
    const machine = createMachine(app, { ...options, onDataLoss: events.fault })
    const replica = new Replica(machine, outbox, limits, loop, events, journal)
    const room = new Room(replica, options)
    this.room = room
    const soloLog = new SoloLog(limits.orphanBytes)
    const versions = new VersionComparison(options.settings ?? {}, machine.canMigrate)
    const agreed = { current: options.configured }
    this.#agreed = agreed
    this.#outbox = outbox
    this.#options = options
    this.#events = events
    this.#replica = replica
    this.#soloLog = soloLog
    this.versions = versions

    const storage = createStorage?.({
      ...{ options, events, replica, soloLog, room, peer: this.peer },
      backlog: () => this.standby.backlog,
      matched: () => this.standby.verification.matched,
      committed: () => (this.isPrimary ? this.#primary.committed : this.standby.primaryDurable),
      primary: () => {
        const { epoch, usesFollowerDisk, isSolo, replicated } = this.#primary
        return epoch === undefined
          ? undefined
          : {
              epoch,
              usesFollowerDisk,
              acked: isSolo ? undefined : replica.formerFrames + replicated,
            }
      },
      finishBacklog: () => this.standby.finishAfterClose(),
      createSpare: () => this.createSpare(),
      changed: () => this.#onStorageChange(),
    })
    const parts = { options, events, replica, soloLog, room, versions, agreed, peer: this.peer }
    const context = {
      ...parts,
      durability: storage ?? memoryOnly,
      canRejoin: () => this.#canRejoin,
      mayAbandonDisk: () => this.#mayAbandonDisk,
      updateReads: () => this.reads.update(),
      hasReads: () => !this.reads.isIdle,
    }
    this.storage = storage
    this.#primary = new Primary(context, () => this.sender.onOverflow())
    this.replicator = new Replicator(context, this.#primary, storage)
    this.sender = this.replicator.sender
    this.standby = new Standby(context, storage)
    this.switchover = new Switchover(context, this.#primary, this.replicator, this.standby)
    this.takeover = new Takeover(context, this.#primary, this.standby)
    this.reads = new Reads(context, { primary: this.#primary, standby: this.standby })
    this.#watches = createStepDownWatches(context, this.#primary, {
      isDiskBlocked: () => storage?.isBlocked === true,
      isStranded: () =>
        storage?.isBlocked || (storage?.secondCopy?.isMissing === true && !this.peer.link),
      isBrokerLost: () => this.isBrokerLost,
      hasPendingOutputs: () => this.counts.pending > 0,
      peerProblems: () => this.peerCauses,
    })
    this.#statusParts = {
      ...{ options, replica, versions, storage, peer: this.peer },
      ...{ primary: this.#primary, standby: this.standby, sender: this.sender },
      isOpen: () => this.#stage === 'open',
    }
    this.#scheduleTimeoutCheck()
  }

  createSpare(): SpareReplica<State> {
    const { app, loop, limits, inFlight } = this.#options
    const outbox = this.#options.openOutbox()
    const ignore = () => {}
    const { fault } = this.#events
    const machine = createReplayMachine(app, { ...this.#options, onDataLoss: fault })
    const events = { fault: ignore, skipped: ignore }
    const replica = new Replica(machine, outbox, { ...limits, inFlight }, loop, events)
    const onBlocked = (tookMs: number) => this.#replica.expectCollections(tookMs / 2)
    const close = () => {
      outbox.close()
      const error = this.#replica.discard(replica)
      if (error) fault(error)
    }
    return { replica, onBlocked, close }
  }

  // Inputs and the data link

  /** Takes one input from the application; see `Member.receive`. */
  receive(input: Input): void {
    if (this.#isInputStopped) return input.answer.reject(new ClosedError())
    if (this.#primary.isActive) return this.#primary.receive(input)
    const source = bufferedSourceOf(input)
    if (source !== undefined) return this.standby.receive(input, source)
    const text =
      'this member is not the primary; send the input to the primary, ' +
      'or pass { source, seq } so that it can be forwarded'
    input.answer.reject(new InputError('ERR_HOTPAIR_NOT_PRIMARY', text))
  }

  /** Takes all of `inputs`, or none if they do not fit. They share their `answer`. */
  receiveAll(inputs: readonly Input[]): void {
    const { queueBytes } = this.#options.limits
    const queued = this.isPrimary
      ? this.#primary.queue.waitingBytes
      : this.standby.bufferedInputBytes
    const bytes = inputs.reduce(
      (sum, { data }) => sum + data.length + bufferedInputOverheadBytes,
      0,
    )
    if (bytes > queueBytes) {
      const text = `a batch of ${bytes} bytes with its overhead exceeds limits.queueBytes = ${queueBytes}; split it`
      return inputs[0]?.answer.reject(new InputError('ERR_HOTPAIR_INPUT_TOO_LARGE', text))
    }
    if (queued + bytes > queueBytes) return inputs[0]?.answer.reject(queueFullError(queueBytes))
    for (const input of inputs) this.receive(input)
  }

  linkUp(link: PeerLink): void {
    this.peer.link = link
    this.versions.setPeer(link.hello)
    this.#agreed.current = agree(this.#options.configured, link.hello.settings)
    // First, or this member could be in sync before its peer knows that it is unfit to take over.
    this.shareProblems({ ...this.#sharedCauses, 'peer-refused': undefined })
    this.standby.onLinkUp(link)
    this.longQueries.onLinkUp()
    const { machine } = this.#replica
    if (this.versions.peerNames === undefined) machine.onPeerNames?.(undefined)
    if (
      (machine.onPeerNames || !expectsEqualState(this.versions.policy.mode)) &&
      supports(link.hello, 'results')
    )
      this.#sendNames()
  }

  #sendNames(): void {
    const rest = [...this.#replica.machine.names]
    while (rest.length > 0) {
      const names = rest.splice(0, maxNames)
      this.peer.send({ type: 'names', names, isLast: rest.length === 0 })
    }
  }

  #onNames({ names, isLast }: Extract<Message, { type: 'names' }>): void {
    const { machine } = this.#replica
    this.versions.addPeerNames(names, isLast)
    if (!machine.onPeerNames || this.isPeerObserver) return
    machine.onPeerNames(this.versions.peerNames)
    this.#primary.schedule()
  }

  linkDown(): void {
    this.peer.link = undefined
    this.peerCauses = {}
    this.#sentCauses = '{}'
    this.standby.onLinkDown()
    this.replicator.onLinkDown()
    this.relayListener?.onLinkDown()
    this.suspects.peerQueries.onLinkDown()
    this.longQueries.onPeerLost()
  }

  /** Sends all problems of this member to the peer, if they have changed. */
  shareProblems(causes: ProblemMessages): void {
    this.#sharedCauses = causes
    const json = JSON.stringify(causes)
    if (json === this.#sentCauses || !supports(this.peer.link?.hello, 'problems')) return
    this.#sentCauses = json
    this.peer.send({ type: 'problems', causes })
  }

  /** The link's socket accepts writes again. */
  onLinkWritable(): void {
    this.#primary.outbound?.onWritable()
    this.relayListener?.onWritable()
  }

  /** Handles one packet from the peer. Throws `ERR_HOTPAIR_PEER_PROTOCOL` if it is invalid. */
  onPacket(link: PeerLink, body: Uint8Array): void {
    if (link !== this.peer.link) return
    const message = readMessage(body)
    if (message !== undefined && this.#onMessage(message, link.hello.incarnation)) {
      this.standby.afterPacket()
      return this.reads.update()
    }
    const text =
      message === undefined
        ? `the peer sent a malformed or unknown packet of type ${body[0]}`
        : `the peer sent an unexpected ${message.type} message`
    throw new PairError('ERR_HOTPAIR_PEER_PROTOCOL', text)
  }

  /** Returns false for a protocol violation. */
  #onMessage(message: Message, from: Incarnation): boolean {
    const events = this.#events
    switch (message.type) {
      case 'acknowledge':
        return this.#primary.onAcknowledge(message)
      case 'begin-pages':
      case 'begin-load':
      case 'chunk':
      case 'log':
      case 'rows':
      case 'end-log':
      case 'begin-files':
        this.standby.receiver.onMessage(message)
        return true
      case 'files':
        if (message.step === 'save') this.standby.receiver.onMessage(message)
        else this.sender.onMessage(message, from)
        return true
      case 'refuse-resume':
        events.resumeRefused(from)
        return true
      case 'refuse-load':
        if (this.isPrimary) this.sender.onRejected(message.ask, message.reason)
        else if (this.standby.receiver.requestNo === message.ask) events.transferFailed()
        return true
      case 'problems':
        this.peerCauses = message.causes
        return true
      case 'in-sync':
        if (message.epoch === this.standby.epoch) this.standby.onInSync()
        events.inSyncReceived(message.incarnation, from, message.epoch)
        return true
      case 'durable':
        if (this.isPrimary) this.replicator.onFollowerDurable(message.epoch)
        else this.standby.onPrimaryDurable(message)
        return true
      case 'ask-index':
      case 'index':
        this.reads.index.onMessage(message)
        return true
      case 'turn':
        this.storage?.turns.onMessage(message)
        return true
      case 'archive':
        this.storage?.peerArchive.onMessage(message)
        return true
      case 'numbers':
        this.switchover.onNumbers(message)
        return true
      case 'names':
        this.#onNames(message)
        return true
      case 'arbiter':
        this.onPeerArbiter?.(message.identity)
        return true
      case 'long-queries':
        this.suspects.peerQueries.onRunning(message)
        return true
      case 'long-claim':
        this.longQueries.onClaim(message)
        return true
      case 'relay':
        this.relayListener?.onMessage(message)
        return true
      case 'hand-over':
        this.switchover.onHandOver(message, from)
        return true
      default:
        return this.replicator.onMessage(message, from) ?? this.standby.onMessage(message)
    }
  }

  get #canRejoin(): boolean {
    const prevented = [this.#sharedCauses, this.peerCauses].map(preventedAsPrimary)
    return this.peer.link !== undefined && !prevented.some((prevents) => prevents('resync'))
  }

  /**
   * A failed disk cannot withdraw its solo flag, with which a restart could continue alone from an old
   * state. Pairing is safe anyway if that restart must ask the arbiter that both members use, because its
   * record outdates the flag (docs/PROTOCOL.md#storage). After a clean close, a restart needs no record.
   */
  get #mayAbandonDisk(): boolean {
    if (!this.storage?.isBlocked || !this.versions.peerSupports('staleSoloFlags')) return false
    if (this.storage.isClosedOnDisk) return false
    // Two such members could not vote while the earlier log says solo.
    if (this.secondCopy && this.versions.hasPeerTwoCopies) return false
    const { arbiter = 'none' } = this.#options.settings ?? {}
    const isShared = arbiter !== 'none' && arbiter === this.peerHello?.settings['arbiter']
    return isShared && this.versions.reportsDurableFrames && this.#canRejoin
  }

  #onStorageChange(): void {
    this.#primary.onDurable()
    this.replicator.beginPairingIfStored()
    this.standby.onDurable()
    this.reads.update()
  }

  /** See `StepDownWatch.replaceSwitchover`. */
  stepDownIfBlocked(): boolean {
    return this.#watches.some((watch) => watch.replaceSwitchover())
  }

  get isAckOverdue(): boolean {
    const dueBefore = this.#options.clock.now() - this.#options.ackTimeoutMs
    const waits = [this.#primary.outbound?.waitingSince, this.reads.index.waitingSince]
    return waits.some((since) => since !== undefined && since < dueBefore)
  }

  /** Periodically forwards overdue inputs, and reports a failed follower, disk, broker or invariant. */
  #scheduleTimeoutCheck(): void {
    const { clock, windowMs, ackTimeoutMs } = this.#options
    const periodMs = Math.min(windowMs, ackTimeoutMs) / 4
    const dueAt = clock.now() + periodMs
    this.#timeoutCheck = clock.setTimer(
      millis(periodMs),
      () => {
        this.#options.onPeriodicCheck?.()
        this.standby.forwardOverdue()
        this.reads.update()
        // If this timer fired late, acknowledgements may be unread in the socket buffer. Skip the
        // timeout check this round.
        if (this.isAckOverdue && clock.now() - dueAt < periodMs) this.#events.ackTimeout()
        for (const watch of this.#watches) watch.check()
        this.#scheduleTimeoutCheck()
      },
      'periodic',
    )
  }

  // Effects of the core, documented in `ServerPort`

  get secondCopy(): StoragePort<State>['secondCopy'] {
    return this.storage?.secondCopy
  }

  recover({
    skip,
    isSalvaging = false,
    isFormer = false,
  }: Parameters<ServerPort['recover']>[0]): void {
    this.standby.finish(skip === undefined ? {} : { skip })
    this.storage?.recover(isSalvaging, isFormer)
  }

  beginHistory(start: HistoryStart): void {
    this.takeover.beginHistory(start)
  }

  takeOver(...args: Parameters<ServerPort['takeOver']>): void {
    this.takeover.takeOver(...args)
  }

  goSolo(epoch: Epoch, mayFork?: true): void {
    this.takeover.goSolo(epoch, mayFork)
  }

  openGate(): void {
    this.#primary.delivery.open()
    this.#primary.commit()
    this.#primary.schedule()
  }

  closeGate(): void {
    this.#primary.delivery.close()
  }

  demote(): void {
    const error = new InputError(
      'ERR_HOTPAIR_DEMOTED',
      'this member stopped being primary before the input was replicated; ' +
        'it may have been accepted, so send it again with the same { source, seq }',
    )
    this.sender.cancel()
    for (const input of this.#primary.end()) {
      const source = bufferedSourceOf(input)
      if (source === undefined || this.#isInputStopped) input.answer.reject(error)
      else this.standby.bufferInput(input, source)
    }
  }

  giveWay(): void {
    this.#soloLog.disownLastFrames()
    this.storage?.setSolo(false)
  }

  /** The suspect frame and later ones stay buffered, so that `force()` can continue from them. */
  halt(frameNo: number): void {
    this.standby.finish({ before: frameNo })
    const frame = [...this.standby.backlog].find((each) => each.frameNo === frameNo)
    const text =
      `the former primary hung or crashed in ${this.suspects.describe(frame, frameNo)}; ` +
      "this member has stopped before that frame because onSuspect is 'halt'; " +
      'force it to become primary to continue without the frame'
    this.#events.fault(new PairError('ERR_HOTPAIR_SUSPECT', text), frameNo)
  }

  /** What this member would count in a split brain. */
  get work(): Parameters<ServerEvents['workCounted']>[0] {
    const { inputCount: alone, startFrames: from } = this.#soloLog
    return { alone, from, whole: this.#replica.epochHistory.frames }
  }

  countWork(): void {
    this.#events.workCounted(this.work)
  }

  async readOut(timeoutMs: number): Promise<void> {
    await this.peer.link?.readOut(timeoutMs)
  }

  stopInput(): void {
    this.#isInputStopped = true
    this.#primary.stopTimers()
    // The standby has matched every frame so far, and a further one might differ.
    if (this.#primary.isHeld) rejectAll(this.#primary.queue.takeWaiting(), new ClosedError())
    rejectAll(this.standby.takeBufferedInputs(), new ClosedError())
  }

  settle(timeoutMs: number): Promise<void> {
    return this.#primary.drain.settle(this.#options.clock, millis(timeoutMs))
  }

  // Shutdown

  close(): void {
    this.stopInput()
    this.#timeoutCheck?.clear()
    rejectAll(this.#primary.end(), new ClosedError())
    this.sender.cancel()
    this.standby.close()
    if (this.#stage === 'open') this.#stage = 'closed'
    if (this.storage === undefined) this.#outbox.close()
  }

  /**
   * Call after `close`, outside any frame: the last snapshot reads the replica. Resolves as
   * `StoragePort.close` does, or with false if there is no storage.
   */
  closeStorage(isClean: boolean): Promise<boolean> {
    const { storage } = this
    this.#storageClosed ??= storage?.close(isClean).finally(() => this.#outbox.close())
    return this.#storageClosed ?? Promise.resolve(false)
  }

  /** Frees a state outside the heap. That takes up to a second, so call it after the last heartbeat has left. */
  releaseState(): void {
    const { machine, current } = this.#replica
    machine.close(current?.state)
    this.#stage = 'released'
  }

  // What the rest of the member reads

  /** See `Assembly.brokenInvariant`. */
  brokenInvariant(): string | undefined {
    const { standby, storage, isPrimary } = this
    const isFollowing = standby.epoch !== undefined
    if (isPrimary && isFollowing) return 'a primary follows a stream'
    const frames =
      isPrimary || isFollowing ? this.#replica.frames + standby.backlog.length : undefined
    return (
      this.#primary.brokenInvariant() ??
      standby.brokenInvariant() ??
      storage?.brokenInvariant(frames)
    )
  }

  /** Whether this member is doing the work of a primary. */
  get isPrimary(): boolean {
    return this.#primary.isActive
  }

  /**
   * On a primary, the frames since `init()` that any disk must have to continue, or 0. A standby's
   * disk must have them only with `'always'`, and an earlier release cannot read a record with them.
   */
  get storedPosition(): number {
    const { storage, versions } = this
    if (storage === undefined || !this.isPrimary) return 0
    if (this.peer.link && !versions.peerSupports('heldFrames')) return 0
    const areBothDurable = versions.reportsDurableFrames && versions.peerSupports('heldFrames')
    if (!this.#primary.isSolo && !areBothDurable) return 0
    return Math.min(storage.durableFrames, this.#replica.formerFrames + this.#primary.committed)
  }

  /** False on a primary that may have been replaced. */
  get maySend(): boolean {
    return this.isPrimary && this.#options.isGateOpen()
  }

  /** Whether this follower's results are known to be wrong, so that it must not answer with them. */
  get hasDiverged(): boolean {
    return this.standby.verification.divergence.found !== undefined
  }

  /** See `StateMachine.isPreparing`. */
  get isPreparing(): boolean {
    const { machine, current } = this.#replica
    return current !== undefined && machine.isPreparing(current.state)
  }

  /** Whether only the standby's code can serve, and none of its problems prevents a switchover. */
  get needsSwitchover(): boolean {
    const { machine, current } = this.#replica
    if (current === undefined || !machine.needsPeersCode(current.state)) return false
    return !preventedBy(listProblems('b', this.peerCauses), 'a')('switchover')
  }

  /** Whether the peer is an observer, which never becomes primary. */
  get isPeerObserver(): boolean {
    return this.versions.isPeerObserver
  }

  /** The application's state and the last frame processed; undefined while the member is empty. */
  get current(): { readonly state: State; readonly frameNo: number } | undefined {
    const { machine, current } = this.#replica
    if (this.#stage !== 'open' && !machine.isReadableWhen(this.#stage)) return undefined
    return current && { state: current.state, frameNo: this.#replica.frameNo }
  }

  get replica(): Replica<State> {
    return this.#replica
  }

  get sources(): Pick<
    DedupTable,
    'brokerTime' | 'position' | 'streams' | 'hasMessages' | 'differs'
  > {
    this.standby.collectAcknowledged()
    return this.#replica.sources
  }

  /** See `Replica.origin`. Requires a state. */
  get origin(): string {
    return this.#replica.origin
  }

  formerOutputs(channel: string): number {
    return this.#replica.formerOutputs(channel)
  }

  /** The state as a snapshot holds it: the result of `app.snapshot`, if there is one. */
  stateData(): unknown {
    return this.#replica.stateData()
  }

  /** See `StateMachine.findDataLoss`. */
  findDataLoss(): string | undefined {
    const { current } = this.#replica
    return current && this.#replica.machine.findDataLoss(current.state)
  }

  get suspects(): Replica<State>['suspects'] {
    return this.#replica.suspects
  }

  /** The values that this member uses for the options that members agree on. */
  get agreement(): Agreement {
    return this.#agreed.current
  }

  /** What a connected peer with other code can be called for. */
  get peerNames(): ReadonlySet<string> | undefined {
    return this.peer.link && this.versions.peerNames
  }

  /** The hello of the current link. */
  get peerHello(): PeerHello | undefined {
    return this.peer.link?.hello
  }

  // Status, computed in status.ts

  get counts(): ServerCounts {
    return countsOf(this.#statusParts)
  }

  get causes(): ProblemMessages {
    return causesOf(this.#statusParts)
  }

  get shared(): SharedStatus | undefined {
    return sharedStatusOf(this.#statusParts)
  }

  get mixed(): MixedStatus | undefined {
    return mixedStatusOf(this.#statusParts)
  }

  get awaitsHandover(): boolean {
    return awaitsHandover(this.#statusParts)
  }

  /** The most recent frames of this history that a takeover has skipped. */
  get skipped(): readonly SkippedFrame[] {
    return this.#replica.skipped
  }

  get timers(): Usage {
    const { size, maxTimers } = this.#replica.timers
    return { used: size, limit: maxTimers }
  }

  /** The primary's estimate of the serialized state, or 0. */
  get stateBytes(): number {
    const { stateBytes } = this.#primary.verification.digests
    return this.isPrimary && Number.isFinite(stateBytes) ? stateBytes : 0
  }

  /** Takes a new estimate of the state's size, from which the cost of a digest is predicted. */
  setStateBytes(estimatedBytes: number): void {
    this.#primary.verification.digests.stateBytes = estimatedBytes
  }
}

function rejectAll(inputs: readonly Input[], error: Error): void {
  for (const { answer } of inputs) answer.reject(error)
}
