/**
 * Keeps a member's replica on its disk (docs/PROTOCOL.md#storage). The primary logs each frame when it
 * numbers it, and a follower when it arrives. Both log the epochs and deliveries in between.
 *
 * `Storage` tells the roles what is durable, and has `Upkeep` repair the log when the disk fails or its
 * files are lost. The log stays untouched until the member becomes primary or follows one.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { ProblemMessages } from '../api/problems.js'
import type { StorageStatus } from '../api/status.js'
import type { Timer } from '../ports/clock.js'
import type { ServerEvents, ServerOptions } from '../ports/server.js'
import type { StorageOptions, StoragePlace } from '../ports/storage.js'
import type { LoggedFrame } from '../server/replica/frame-log.js'
import type { HeldFrames } from '../server/replica/lost-frames.js'
import type { Replica } from '../server/replica/replica.js'
import { digestsOf } from '../server/replica/results.js'
import type { SoloLog } from '../server/replica/solo-log.js'
import type { StorageOwner, StoragePort } from '../server/server.js'
import type { TransferMethod } from '../server/transfer/method.js'
import type { FilesRequest, IncomingFiles } from '../server/transfer/stored.js'
import { expectsEqualState, type VerificationMode } from '../server/verification/policy.js'
import { epochOf, millis } from '../util/branded.js'
import type { LogPoint } from '../util/log-point.js'
import { encodeLimits } from '../wire/logged-limits.js'
import type { LogPosition, RenumberEntry, SentMark } from '../wire/storage-entries.js'
import type { BeginFilesMessage, PositionMessage } from '../wire/storage-messages.js'
import { ArchiveFeed } from './archive-feed.js'
import { CommittedFrames } from './committed-frames.js'
import { Compaction } from './compaction.js'
import { CompactionTurns } from './compaction-turns.js'
import { FileReceiver, type ReceivedFiles } from './file-transfer.js'
import { Flags } from './flags.js'
import { StorageFolder } from './folder.js'
import type { CheckScope } from './folder-watch.js'
import { type HeldParts, heldFramesOf, refuseOlderState } from './held-state.js'
import { StorageLog } from './log.js'
import { LogReceiver } from './log-transfer.js'
import { FoldersWriter, type VoteFileLink } from './logged-folders.js'
import { type LoggedResults, ResultRecorder } from './logged-results.js'
import { StateRecorder } from './logged-states.js'
import { OutgoingTransfers } from './outgoing-transfers.js'
import { PeerArchive } from './peer-archive.js'
import { captureSnapshot, type LogPlayer } from './player.js'
import type { FileBlock } from './read-blocks.js'
import type { Recovery } from './recovery.js'
import { TwoCopies } from './second-copy.js'
import type { StateSnapshot } from './snapshot-file.js'
import { Startup } from './startup.js'
import { Upkeep } from './upkeep.js'

/** With `sync: 'interval'`, the longest that an entry waits for its write to begin. */
const intervalMs = millis(100)
/** A closing member gives up on a disk that completes no write for this many intervals. */
const closeTicks = 50
/** Between two checks that the files are still there. */
const checkEveryMs = millis(500)

/**
 * - `starting`: the files have not been read, or cannot be.
 * - `waiting`: the core knows what they hold, so they are watched, but nothing is written.
 * - `logging`: the member is primary or a follower, or has been since it last read them.
 * - `closing`: the rest is written. If the member was logging, the intervals continue for that.
 */
type Phase =
  | { readonly type: 'starting' | 'waiting' | 'logging' | 'closed' }
  | { readonly type: 'closing'; readonly wasLogging: boolean }

export class Storage<State> implements StoragePort<State> {
  readonly isPersistent = true
  readonly folder: StorageFolder
  readonly log: StorageLog
  readonly turns: CompactionTurns
  readonly peerArchive: PeerArchive
  readonly secondCopy: TwoCopies<State> | undefined
  readonly #options: StorageOptions
  readonly #server: ServerOptions<State>
  readonly #events: ServerEvents
  readonly #replica: Replica<State>
  readonly #soloLog: SoloLog
  readonly #owner: StorageOwner<State>
  readonly #voteFile: VoteFileLink | undefined
  readonly #flags: Flags
  readonly #startup: Startup<State>
  readonly #compaction: Compaction
  readonly #upkeep: Upkeep
  readonly #outgoing: OutgoingTransfers<State>
  readonly #results = new ResultRecorder((bytes) => this.log.append({ type: 'part', bytes }))
  readonly #states: StateRecorder
  readonly #committed = new CommittedFrames()
  readonly #logsResults: boolean
  readonly #isAlways: boolean
  /** Set by `open` if there is an archive, and never replaced. */
  #archive: ArchiveFeed | undefined
  /** The member has recovered from a crash, and has had no peer since. A frame may have caused it. */
  #isAfterCrash = false
  /** The last time that this process continued without some accepted inputs. Only for the status. */
  #loss: StorageStatus['loss']
  /**
   * The log does not reproduce the replica, or the replica may differ from the peer's. While it is set,
   * no snapshot is taken and no result is logged. Only a recovery or a new log resets it.
   */
  #isAltered = false
  /** That of the stream whose frames are logged. It changes only with an epoch or an installed state. */
  #mode: VerificationMode = 'state-only'
  /** The frames that had matched, according to the recovered log. Used while nothing is compared. */
  #recoveredMatches = 0
  /** The newest snapshot has at least this many frames. A compaction does not raise it. */
  #snapshotFrames = 0
  /** The last epoch that the core knows to be on the disk. It follows `log.durable.epoch`. */
  #storedEpoch = 0
  /** Per channel, the last delivery that the log has. Emptying it makes the next write repeat all. */
  #loggedSent: number[] = []
  /** The results of the last recovered frames, which the log lacks. Empty once the log continues. */
  #unloggedResults: readonly LoggedResults[] = []
  /** It only advances, except from `logging` to `waiting` when a released state is read again. */
  #phase: Phase = { type: 'starting' }
  /** The next interval. It is pending exactly while `#isLogging`. */
  #timer: Timer | undefined
  /** The next check of the files. Checks run one at a time, from `waiting` until `closing`. */
  #checkTimer: Timer | undefined

  constructor(options: StorageOptions, owner: StorageOwner<State>, voteFile?: VoteFileLink) {
    const { replica } = owner
    const { clock } = owner.options
    this.#options = options
    this.#server = owner.options
    this.#events = owner.events
    this.#replica = replica
    this.#soloLog = owner.soloLog
    this.#owner = owner
    this.#voteFile = voteFile
    this.#isAlways = options.sync === 'always'
    this.#logsResults = replica.machine.traits.logsResults
    const flags = new Flags(options.sync, () => this.#acceptedFrames === this.log.frames)
    const folder = new StorageFolder(options, (change) => this.#onFilesLost(change))
    const folders = new FoldersWriter(options.head.member)
    const log = new StorageLog(folder, options, clock, {
      flags,
      isProcessed: () => this.#isLogCurrent,
      beforeWrite: () => this.#logDeliveries(),
      beforeSeal: (startsFile) => this.#logNotes(startsFile),
      lastBlock: () => folders.blockOf(voteFile?.unsaved()),
      onBlock:
        options.copies === 2 ? (...block) => this.secondCopy?.recent.push(...block) : undefined,
      changed: () => this.#onChange(),
    })
    this.#flags = flags
    this.folder = folder
    this.log = log
    const secondCopy = options.copies === 2 ? this.#createSecondCopy() : undefined
    this.secondCopy = secondCopy
    const states = new StateRecorder(replica, {
      clock,
      digestEvery: owner.options.digestEvery,
      sliceWork: owner.options.digestSliceWork,
      isReplayable: () => !this.#isAltered && !log.hasGap,
      append: (bytes) => log.append({ type: 'part', bytes }),
    })
    this.#states = states
    this.turns = new CompactionTurns(options.head.member, owner.peer, clock)
    this.peerArchive = new PeerArchive(owner.peer, options.archive !== undefined)
    this.#upkeep = new Upkeep({
      ...{ folder, log, flags, clock, room: owner.room, segmentBytes: options.segmentBytes },
      hasState: () => replica.current !== undefined && !replica.isReleased && !this.#isAltered,
      isWaiting: () => this.#startup.isIdle,
      capture: () => this.#capture(),
      cancelCompaction: () => void this.#compaction.cancel(),
      replaceLog: () => this.#tryRebase(() => this.#capture(), log.end),
      fault: (error) => this.#events.fault(error),
    })
    const { storesBy } = replica.machine.traits
    const parts = {
      ...options,
      storesBy,
      clock,
      states,
      room: owner.room,
      turns: this.turns,
      onReplayFailed: () => this.#upkeep.scrubber.hurry('all'),
      untilSecured:
        secondCopy &&
        ((frames: number, signal: AbortSignal) => secondCopy.untilSecured(frames, signal)),
    }
    this.#compaction = new Compaction(folder, log, parts, () => this.#capture())
    this.#startup = new Startup({
      ...{ context: owner, options, folder, log, flags },
      isLogging: () => this.#isLogging,
      matchedFrames: () => this.#matchedFrames,
      onRecovered: (...args) => this.#onRecovered(...args),
      onBlock: secondCopy && ((...args) => this.#onRecoveredBlock(...args)),
      startOver: () => this.#startOver(),
      watchFiles: () => this.#beginWaiting(),
    })
    this.#outgoing = this.#createOutgoing()
    this.#watchReplica()
  }

  #watchReplica(): void {
    const replica = this.#replica
    replica.onAltered = () => this.mark('altered')
    replica.isOriginProtected = () => this.#acceptedFrames !== 0
    replica.checkSuccessor = (next) => refuseOlderState(this.#heldParts, next)
    if (!this.#logsResults) return
    replica.onLoggedResults = (position, digests) => {
      if (!this.#startup.isRecovering && !this.#isAltered) this.#results.add(position, digests)
    }
  }

  #createSecondCopy(): TwoCopies<State> {
    const [replica, log] = [this.#replica, this.log]
    // A snapshot in its place could not be given to the witness.
    replica.onLimitsChanged = ({ inFlight = 0, ...limits }) => {
      const bytes = encodeLimits({ ...limits, inFlight, frames: replica.frames })
      if (!this.#startup.isRecovering) log.append({ type: 'part', bytes })
    }
    return new TwoCopies({
      ...{ options: this.#options, owner: this.#owner, log },
      isClosing: () => this.#isClosing,
      isSolo: () => this.#flags.current.isSolo,
      receiveLog: () => this.receiveLog(),
      cut: (point) => this.#cut(point),
      report: () => this.recover(false),
    })
  }

  // Phases

  get #isLogging(): boolean {
    const phase = this.#phase
    return phase.type === 'logging' || (phase.type === 'closing' && phase.wasLogging)
  }

  get #isClosing(): boolean {
    return this.#phase.type === 'closing' || this.#phase.type === 'closed'
  }

  #beginWaiting(): void {
    if (this.#phase.type !== 'starting') return
    this.#phase = { type: 'waiting' }
    this.#watchFiles()
  }

  #beginLogging(): void {
    this.#beginWaiting()
    if (this.#phase.type !== 'waiting') return
    this.#phase = { type: 'logging' }
    this.#scheduleInterval()
  }

  brokenInvariant(heldFrames: number | undefined): string | undefined {
    const { durable, completedFrames, frames } = this.log
    if (durable.frames > frames) return 'a frame is durable before it is logged'
    if (completedFrames > durable.frames) return 'the disk proves a frame that it lacks'
    if (heldFrames !== undefined && !this.#isLogging)
      return `a member takes frames while its storage is ${this.#phase.type}`
    if (heldFrames !== undefined && heldFrames !== frames && !this.#isAltered)
      return `the log has ${frames} frames, and the member ${heldFrames}`
    return this.#startup.brokenInvariant(heldFrames !== undefined)
  }

  // Start-up

  get place(): StoragePlace {
    return this.#options
  }

  async open(): Promise<void> {
    await this.folder.open()
    // The previous process may have died before it synced a name that this one will rely on.
    await this.#options.disk.sync(this.#options.folder).catch(() => {})
    await this.folder.removeLeftovers().catch(() => {})
    const { archive } = this.#options
    if (archive === undefined || this.#isClosing) return
    this.#archive = new ArchiveFeed(archive, {
      ...{ folder: this.folder, log: this.log, clock: this.#server.clock, replica: this.#replica },
      peerArchive: this.peerArchive,
      fault: (error) => this.#events.fault(error),
      requestSnapshot: () => this.#compaction.request(),
      verifyFiles: () => this.#upkeep.scrubber.hurry('all'),
    })
  }

  recover(isSalvaging: boolean, isFormer = false): void {
    if (isFormer) this.folder.beginSalvage()
    if (this.#replica.isReleased) void this.#startup.recoverReleased(() => this.#stopLogging())
    else this.#startup.recover(isSalvaging)
  }

  #startOver(): void {
    this.#replica.release()
    this.#replica.machine.clearPages()
    void this.#startup.recoverReleased(() => this.#stopLogging())
  }

  async #stopLogging(): Promise<void> {
    await this.#compaction.cancel()
    if (this.#isLogging) await this.log.checkpoint()
    if (this.#isClosing) return
    this.#timer?.clear()
    if (this.#isLogging) this.#phase = { type: 'waiting' }
    this.#results.clear()
    this.#archive?.onLogEnding()
    await this.log.stop()
  }

  /** The frames after `point` were never committed, and a later log has others. */
  #cut(point: LogPoint): void {
    this.#archive?.onFollowing()
    this.#soloLog.markReplicated()
    if (point.frames < this.#replica.frames) {
      void this.#compaction.cancel()
      this.#states.cancel()
      this.#replica.release()
      return void this.#startup.recoverReleased(() => this.#stopLogging(), point)
    }
    this.#endLogAt(point)
    this.recover(false)
  }

  #endLogAt({ epoch }: LogPoint): void {
    this.#replica.cutEpochs(epoch)
    this.#flags.beginCatchUp()
    this.#flags.setSolo(false)
    this.#archive?.onLogEnding()
    this.#rebase()
    this.#beginRecent()
    this.#beginLogging()
  }

  /** Call when the log has been replaced by a state that the peer's disk has too. */
  #beginRecent(): void {
    if (this.secondCopy === undefined) return
    this.secondCopy.recent.reset(this.#replica.frames)
    this.#committed.reset(this.#replica.frames)
  }

  #onRecoveredBlock({ path, body, entries }: FileBlock, { committed }: Recovery<State>): void {
    const { frames } = this.#replica
    const { type } = entries[0] ?? {}
    if (path === this.folder.snapshot?.path) return this.secondCopy?.recent.reset(frames)
    if (type !== 'head' && type !== 'link' && type !== 'mark')
      this.secondCopy?.recent.push(body, frames)
    // A write without that position is of another mode, in which each frame was committed.
    if (type === 'mark') this.secondCopy?.secure(committed.frames ?? frames)
  }

  #onRecovered(recovery: Recovery<State>, player: LogPlayer<State>, cut?: LogPoint): void {
    this.#isAltered = player.isAltered || recovery.isSalvaged
    this.#archive?.onRecovered(!recovery.isSalvaged)
    // A backup has all writes as one.
    if (!this.folder.isRestored) this.#voteFile?.onRecovered(recovery.folders.last)
    this.#isAfterCrash = !recovery.flags.isClosed
    this.#forgetDeliveries()
    if (!this.#isAltered) this.#unloggedResults = player.results.unverified
    this.#snapshotFrames = this.#replica.frames - recovery.progress.frames
    this.#compaction.workMs = recovery.workMs
    this.#recoveredMatches = player.results.matchedFrames
    if (recovery.isSalvaged) this.#committed.reset()
    else this.#committed.reset(recovery.committed.frames, recovery.committed.uncertain)
    // A log without a position may have frames that a primary with `'interval'` has lost.
    if (this.secondCopy && this.#committed.frames !== undefined)
      this.#committed.advance(this.secondCopy.recent.secured)
    if (cut) this.#endLogAt(cut)
  }

  resume(hasLoss: boolean): boolean {
    const { history, frameNo } = this.#replica
    // The peer may have been primary since this process was, and the archive orders terms by epoch.
    if (this.secondCopy) this.#archive?.onLogEnding()
    if (hasLoss) {
      this.#loss = { at: this.#server.clock.wall(), formerHistory: history, frameNo }
      const text =
        `the pair continues from frame ${frameNo} of history ${history} under a new history, ` +
        'because inputs that were accepted after that frame may be lost'
      this.#events.fault(new PairError('ERR_HOTPAIR_STORAGE_LOSS', text))
    }
    if (this.#flags.current.isUnmatched && this.#matchedFrames < this.#replica.frames) {
      const text =
        `this member continues although its results after ${this.#matchedFrames} frames did not ` +
        "match the former primary's; its state may contradict answers that clients were given"
      this.#events.fault(new PairError('ERR_HOTPAIR_DIVERGED', text))
    }
    return this.#flags.ofReplica.isClosed
  }

  // State transfers

  get held(): HeldFrames | undefined {
    return heldFramesOf(this.#heldParts)
  }

  get #heldParts(): HeldParts<State> {
    return {
      head: this.#options.head,
      replica: this.#replica,
      log: this.log,
      flags: this.#flags,
      startup: this.#startup,
      isRestored: this.folder.isRestored,
      acceptedFrames: () => this.#acceptedFrames,
      committed: () => {
        this.#noteCommitted()
        return this.#committed
      },
    }
  }

  /** Known only to a former primary that has not restarted since. */
  get #acceptedFrames(): number | undefined {
    const { acceptedFrames } = this.#soloLog
    return Number.isFinite(acceptedFrames) ? acceptedFrames : undefined
  }

  get isResuming(): boolean {
    const { hasWritten, failure } = this.log
    const { isComplete, isSolo } = this.#flags.stored
    return !hasWritten && (isComplete || (isSolo && failure === undefined))
  }

  get continuableFrames(): number | undefined {
    const isUsable = !this.#startup.isRecovering && this.#replica.current !== undefined
    const isExact = !this.#isAltered && expectsEqualState(this.#mode) && !this.log.hasGap
    return isUsable && isExact ? this.log.frames : undefined
  }

  #createOutgoing(): OutgoingTransfers<State> {
    return new OutgoingTransfers({
      folder: this.folder,
      log: this.log,
      clock: this.#server.clock,
      replica: this.#replica,
      room: this.#owner.room,
      compaction: this.#compaction,
      scrubber: this.#upkeep.scrubber,
      inlineStateBytes: this.#options.inlineStateBytes,
      isLogCurrent: () => this.#isLogCurrent,
      repeatDeliveries: () => {
        this.#loggedSent = []
      },
    })
  }

  sendLog(follower: PositionMessage): TransferMethod | undefined {
    return this.#outgoing.sendLog(follower)
  }

  sendFiles(request: FilesRequest): TransferMethod | undefined {
    return this.#outgoing.sendFiles(request)
  }

  receiveFiles(begin: BeginFilesMessage, mode: VerificationMode): IncomingFiles<State> {
    const { clock, limits } = this.#server
    const store = (files: ReceivedFiles, hasOrphans: boolean) =>
      this.onInstalled(files, mode, hasOrphans)
    const parts = { place: this.#options, clock, mode, maxStateBytes: limits.stateBytes, store }
    return new FileReceiver({ ...parts, spare: this.#owner.createSpare() }, begin)
  }

  /** The primary has every frame of this member. */
  receiveLog(): LogReceiver<State> {
    this.secondCopy?.beginEpoch(false)
    const receiver = new LogReceiver(this, this.#replica)
    this.#archive?.onFollowing()
    this.#flags.beginCatchUp()
    this.#flags.isWithholding = false
    this.#soloLog.markReplicated()
    this.#logRecoveredResults()
    this.setSolo(false)
    return receiver
  }

  onReceived(): void {
    if (this.secondCopy) this.#secure(this.log.frames)
  }

  #secure(frames: number): void {
    this.#committed.advance(frames)
    this.secondCopy?.secure(frames)
  }

  prepareRelease(): void {
    const failure = this.folder.needsSnapshot ? 'its files are damaged' : this.log.failure
    if (failure !== undefined) {
      const text = `there is no memory for a second state, and the disk cannot keep the first: ${failure}`
      throw new PairError('ERR_HOTPAIR_NO_MEMORY', text)
    }
    void this.#compaction.cancel()
    this.#states.cancel()
    this.#startup.onReleased()
  }

  replaceLog(): void {
    this.#archive?.onLogEnding()
    this.#rebase()
  }

  onInstalled(
    received: Uint8Array | ReceivedFiles | undefined,
    mode: VerificationMode,
    hasOrphans: boolean,
  ): void {
    this.#startup.cancel()
    this.folder.endSalvage()
    this.#flags.beginEpoch(false, mode)
    this.#flags.isWithholding = false
    this.#isAfterCrash = false
    this.#mode = mode
    this.#committed.reset()
    this.secondCopy?.beginEpoch(false)
    if (hasOrphans) this.log.keepFiles(true)
    this.#archive?.onInstalled()
    this.#rebase(received)
    this.#beginRecent()
    this.#beginLogging()
  }

  // What the roles may rely on

  /**
   * A frame counts as durable only once the disk proves that it has completed, which takes a second
   * write. So no recovery can skip a frame that was accepted, or lack the results of one.
   */
  #awaitsProof(): boolean {
    const isCareful =
      this.#options.onSuspect === 'skip' || (this.#logsResults && this.#isAfterCrash)
    return this.#isAlways && isCareful && this.#replica.machine.traits.replicates === 'inputs'
  }

  get durableFrameNo(): number {
    if (!this.#isAlways) return Number.POSITIVE_INFINITY
    const frames = this.#awaitsProof() ? this.log.completedFrames : this.log.durable.frames
    return Math.max(0, frames - this.#replica.formerFrames)
  }

  /**
   * With `'interval'`, a member waits only for its first write and for the snapshot of a replaced
   * state. It does without these if the disk fails, once that no longer says that it has everything.
   */
  get mayCommit(): boolean {
    const { hasWritten, durable, epoch } = this.log
    if (this.#isAlways) return hasWritten && durable.epoch === epoch
    return hasWritten || (this.log.failure !== undefined && !this.#flags.stored.isComplete)
  }

  get durableFrames(): number {
    return this.log.durable.frames
  }

  get isSoloOnDisk(): boolean {
    return this.#flags.stored.isSolo
  }

  get isWithholding(): boolean {
    return this.#flags.isWithholding
  }

  /** A recovery from an incomplete log begins a new history, so its flag binds nobody. */
  get isWithholdingOnDisk(): boolean {
    const { isWithholding = false, isComplete } = this.#flags.stored
    return isWithholding && isComplete
  }

  get isClosedOnDisk(): boolean {
    return this.#flags.stored.isClosed
  }

  get isCongested(): boolean {
    return this.#isAlways && this.log.queuedBytes > this.#options.maxQueuedBytes / 4
  }

  get isBlocked(): boolean {
    return this.#isAlways && this.log.failure !== undefined
  }

  #onChange(): void {
    if (this.#isClosing) return
    this.secondCopy?.update()
    this.#owner.changed()
    this.#archive?.update()
    const { hasWritten, durable } = this.log
    if (!hasWritten || durable.epoch === this.#storedEpoch) return
    this.#storedEpoch = durable.epoch
    this.#events.stored(epochOf(durable.epoch))
  }

  // Logging

  append(frame: LoggedFrame): void {
    this.log.appendFrame(
      frame,
      this.#replica.formerFrames + frame.frameNo,
      !expectsEqualState(this.#mode),
    )
  }

  onCommitted(frameNo: number): void {
    if (this.secondCopy) this.#secure(this.#replica.formerFrames + frameNo)
    this.#archive?.onCommitted(frameNo)
  }

  onSent(marks: readonly SentMark[]): void {
    if (this.#outgoing.needsEachOutput)
      this.log.append({ type: 'sent', epoch: this.log.epoch, marks })
  }

  flush(): void {
    if (!this.#isAlways || !this.#isLogging) return
    this.log.flush()
    if (this.#awaitsProof()) this.#server.clock.defer(() => this.log.flushProof())
  }

  /**
   * A service's frames go into one write with their results, so that a recovery can check every answer.
   * A frame that crashes the process is then missing from this log, until `#awaitsProof` holds.
   */
  beforeBatch(): void {
    if (!this.#logsResults || this.#awaitsProof()) this.flush()
  }

  afterBatch(): void {
    if (!this.#logsResults || !this.#isAlways) return
    this.#logState(true)
    if (!this.#awaitsProof()) this.flush()
  }

  addWork(ms: number): void {
    this.#compaction.workMs += ms
  }

  #logState(isCallWaiting: boolean): void {
    if (!this.#logsResults || this.#isClosing) return
    if (this.#replica.frames > this.#snapshotFrames) this.#states.log({ isCallWaiting })
  }

  sync(): Promise<unknown> {
    return this.#isAlways || this.log.failure !== undefined
      ? Promise.resolve()
      : this.log.checkpoint()
  }

  beginEpoch(
    as: 'solo' | 'paired' | 'follower' | 'standby',
    mode: VerificationMode = 'state-only',
  ): void {
    this.#flags.beginEpoch(as === 'solo' && this.#commitsAlone, mode)
    this.#startup.onEpoch()
    if (as === 'standby') this.#flags.setCondition('in-sync')
    const isPrimary = as === 'solo' || as === 'paired'
    // The archive may lack deliveries that this log has before the frame at which it continues.
    if (this.#archive && isPrimary) this.#loggedSent = []
    const hasLogged = this.#isLogging || !this.#isSecured
    this.#archive?.onEpoch({ isPrimary, keepsLog: this.#isLogCurrent, hasLogged })
    this.secondCopy?.beginEpoch(isPrimary)
    this.#mode = mode
    this.#logRecoveredResults()
    if (this.#isLogCurrent) this.log.beginEpoch(this.#replica.epoch)
    else this.#rebase()
    this.#beginLogging()
    this.log.flush()
  }

  /**
   * Otherwise the frames of a solo primary may be uncommitted, and it may be replaced. With two copies, a
   * log that has answered calls alone says so until the peer has them.
   */
  get #commitsAlone(): boolean {
    return this.secondCopy?.isWaived !== false || this.#flags.current.isSolo
  }

  /** No logged frame can be cut off. */
  get #isSecured(): boolean {
    return this.log.frames <= (this.secondCopy?.recent.secured ?? Number.POSITIVE_INFINITY)
  }

  setSolo(isSolo: boolean): void {
    this.#flags.setSolo(isSolo && this.#commitsAlone)
    this.#isAfterCrash &&= isSolo
    if (!isSolo) this.#archive?.onPeerJoining()
    this.#beginLogging()
    this.log.flush()
  }

  setWithholding(isWithholding: boolean): void {
    this.#flags.isWithholding = isWithholding
  }

  mark(condition: 'in-sync' | 'differing' | 'diverged' | 'altered'): void {
    if (condition === 'altered') this.#isAltered = true
    else this.#flags.setCondition(condition)
    if (condition === 'altered' || condition === 'in-sync') return
    this.#logMatchedFrames()
    this.log.flush()
  }

  checkpoint(): Promise<boolean> {
    return this.log.checkpoint().then(Boolean)
  }

  /** Appends what is not worth a write of its own before the next interval. */
  #logNotes(startsFile = false): void {
    if (startsFile) this.#committed.repeat()
    this.#results.flush()
    this.#noteCommitted()
    this.#committed.appendTo(this.log)
  }

  #noteCommitted(): void {
    const frameNo = this.#owner.committed()
    if (this.#flags.isDormant || (frameNo < 0 && this.#isAlways)) return
    const position = Math.min(this.#replica.formerFrames + frameNo, this.log.frames)
    const isOnPeerDisk = Number.isFinite(frameNo)
    // A primary with `'interval'` never cuts its log, and never says what its disk has.
    if (!isOnPeerDisk) this.secondCopy?.doubtPeerDisk()
    this.secondCopy?.secure(position)
    if (this.#isAlways && isOnPeerDisk) this.#committed.advance(position)
    else if (this.#committed.frames !== undefined) this.#committed.reset()
  }

  logRenumbering(entry: RenumberEntry): void {
    if (this.#isLogCurrent) this.#logDeliveries()
    if (this.#isLogCurrent) this.log.append(entry)
    // The frames of an earlier history are an operator's choice.
    if (entry.kind === 'history' && this.secondCopy) this.#secure(this.log.frames)
    this.#loggedSent = []
  }

  /** The frames whose results are known to be the primary's; see `countedFrames`. */
  get #matchedFrames(): number {
    const matched = this.#owner.matched()
    return Number.isFinite(matched) ? this.#replica.formerFrames + matched : this.#recoveredMatches
  }

  #logMatchedFrames(): void {
    if (this.#flags.current.isUnmatched) this.#results.endMatches(this.#matchedFrames)
  }

  #logRecoveredResults(): void {
    for (const { position, results } of this.#unloggedResults)
      this.#results.add(position, digestsOf(results))
    this.#unloggedResults = []
  }

  get #isLogCurrent(): boolean {
    return !this.#isAltered && this.log.frames === this.#replica.frames
  }

  #rebase(received?: Uint8Array | ReceivedFiles): void {
    const { epoch, frameEpoch, frames } = this.#replica
    void this.#compaction.cancel()
    this.#compaction.workMs = 0
    this.#isAltered = false
    this.#snapshotFrames = frames
    this.#unloggedResults = []
    this.#results.clear()
    this.#states.cancel()
    this.#forgetDeliveries()
    if (received && 'rest' in received) {
      this.#snapshotFrames = received.end.frames
      this.log.rebase(received.snapshot, received.end)
      for (const entry of received.rest) this.log.appendAny(entry)
      return
    }
    const snapshot = () => captureSnapshot(this.#replica, received)
    this.#tryRebase(snapshot, { epoch, frameEpoch, frames })
  }

  #tryRebase(capture: () => StateSnapshot | undefined, end: LogPosition): void {
    this.#committed.repeat()
    try {
      const snapshot = capture()
      if (snapshot) this.log.rebase(snapshot, end)
    } catch (error) {
      this.log.openGap(reasonOf(error), end)
    }
  }

  /** The state as of the end of the log, or undefined if the replica cannot tell it now. */
  #capture(): StateSnapshot | undefined {
    const replica = this.#replica
    const after = Array.from(this.#owner.backlog(), (frame) => {
      const position = replica.formerFrames + frame.frameNo
      return { ...frame, type: 'input', position, isMixed: !expectsEqualState(this.#mode) } as const
    })
    if (replica.isReleased) return undefined
    if (this.#isAltered || replica.frames + after.length !== this.log.frames) return undefined
    return { ...captureSnapshot(replica), after }
  }

  #logDeliveries(): void {
    const marks: SentMark[] = []
    for (const { index, sent, sentDigest } of this.#replica.ledger.channels) {
      if (sent === (this.#loggedSent[index] ?? 0)) continue
      this.#loggedSent[index] = sent
      marks.push({ channel: index, number: sent, digest: sentDigest })
    }
    if (marks.length > 0 && !this.#isAltered) {
      this.log.append({ type: 'sent', epoch: this.log.epoch, marks })
    }
  }

  #forgetDeliveries(): void {
    this.#loggedSent = Array.from(this.#replica.ledger.channels, ({ sent }) => sent)
  }

  // Periodic work

  #scheduleInterval(): void {
    this.#timer = this.#server.clock.setTimer(
      intervalMs,
      () => {
        this.#scheduleInterval()
        this.#logState(false)
        this.#logNotes()
        this.log.tick()
        this.#archive?.update()
        if (this.#isClosing || this.#replica.isReleased) return
        if (this.log.hasGap) this.#upkeep.tryToCloseGap()
        else this.#compaction.check()
      },
      'periodic',
    )
  }

  #watchFiles(): void {
    if (this.#isClosing) return
    this.#checkTimer = this.#server.clock.setTimer(
      checkEveryMs,
      () => {
        void this.#checkFiles('some')
          .then(() => this.#startup.readNewerFiles())
          .then(() => {
            this.#watchFiles()
            this.#upkeep.tick()
          })
      },
      'periodic',
    )
  }

  /** An error is no loss. The writes report a failing disk. */
  #checkFiles(scope: CheckScope): Promise<void> {
    return this.folder.check(scope).catch(() => {})
  }

  #onFilesLost(change: string): void {
    if (this.#replica.current === undefined) return
    void this.#compaction.cancel()
    this.#archive?.onLogEnding()
    this.#upkeep.onFilesLost(change)
  }

  // Status and shutdown

  get status(): StorageStatus {
    const { folder, sync } = this.#options
    const { durable, frames, queuedBytes } = this.log
    const { formerFrames } = this.#replica
    const { logEnd } = this.#startup
    return {
      folder,
      sync,
      state: this.#state,
      durableFrameNo: Math.max(0, durable.frames - formerFrames),
      unwrittenFrames: frames - durable.frames,
      unwrittenBytes: queuedBytes,
      diskBytes: this.folder.bytes,
      compactions: this.#compaction.count,
      tornBytes: this.folder.tornBytes,
      ...(logEnd && { logEnd }),
      recovery: this.#startup.progress,
      loss: this.#loss,
      ...(this.secondCopy && { secondCopy: this.secondCopy.status }),
      ...(this.#archive && { archive: this.#archive.status }),
    }
  }

  get #state(): StorageStatus['state'] {
    if (this.#startup.blocked) return 'unusable'
    if (!this.#startup.hasRecovered && !this.folder.isEmpty) return 'recovering'
    if (this.#replica.heldHistory === undefined) return 'empty'
    return this.log.failure === undefined ? 'ok' : 'failing'
  }

  get problems(): ProblemMessages {
    const { failure } = this.log
    const isBlocking = this.#isAlways || !this.mayCommit
    const effect = isBlocking
      ? '; as primary this member accepts no input, and hands over if its standby is healthy; repair the disk'
      : ''
    const isStranded = this.secondCopy && this.#owner.primary()?.usesFollowerDisk === false
    const choice = isStranded
      ? ". If the peer cannot continue, keep this member running, and choose one copy by starting the peer with storage.copies: 1 and sync: 'always'"
      : ''
    const failing =
      failure && `${this.#options.folder} cannot be written: ${failure}${effect}${choice}`
    const compaction = this.#compaction.failure
    return {
      [isBlocking ? 'storage-blocking' : 'storage-failing']: failing,
      'storage-unusable': this.#startup.blocked?.error.message,
      'compaction-failing': compaction && `the log cannot be compacted as usual: ${compaction}`,
      ...this.secondCopy?.problems,
      ...this.#archive?.problems,
    }
  }

  /** A restart reads the last snapshot faster than the log, and another version can migrate it. */
  async close(isClean: boolean): Promise<boolean> {
    const wasLogging = this.#isLogging
    const isWatched = this.#phase.type !== 'starting'
    let isUntouched = !wasLogging
    const isReplaceable = this.#startup.isIdle && this.#replica.current !== undefined
    this.#startup.cancel()
    this.secondCopy?.close()
    this.#phase = { type: 'closing', wasLogging }
    if (isClean) this.#archive?.onClosing(this.#flags.current.isSolo)
    this.#flags.beginClose(isClean)
    if (wasLogging && this.#isAlways && this.#acceptedFrames !== undefined)
      this.#secure(Math.min(this.#acceptedFrames, this.log.frames))
    this.#states.cancel()
    this.#checkTimer?.clear()
    const save = async () => {
      await this.#compaction.cancel()
      await this.#checkFiles('all')
      if (isReplaceable && isClean) await this.#upkeep.finishRepair()
      const isLost =
        isReplaceable && this.log.hasGap && (await this.#startup.findNewerFiles()) === undefined
      if (isLost) isUntouched = false
      if (isUntouched) return
      await this.#writeRest(isClean)
      await this.#checkFiles('all')
      if (!this.log.hasGap) return
      // The files were lost meanwhile.
      await this.#writeRest(isClean)
      await this.#checkFiles('all')
    }
    if (isWatched) await this.#untilStalled(save().then(() => this.#upkeep.endNote.finish()))
    const isSaved = isUntouched || this.#hasEveryFrame
    void this.#compaction.cancel()
    this.#timer?.clear()
    this.#phase = { type: 'closed' }
    this.#archive?.onClosed()
    await this.log.close()
    if (this.#archive) await this.#archive.close()
    return isSaved
  }

  /** It does not matter whether the last mark or snapshot could be written. */
  get #hasEveryFrame(): boolean {
    const { hasGap, durable, frames } = this.log
    return !hasGap && durable.frames === frames && !this.folder.hasUnprovenEntries
  }

  async #writeRest(isClean: boolean): Promise<void> {
    this.log.retryNow()
    if (this.log.hasGap && isClean) {
      this.#owner.finishBacklog()
      this.#tryRebase(() => this.#capture(), this.log.end)
      this.#snapshotFrames = this.log.frames
    }
    if ((await this.log.checkpoint()) === undefined) return
    // Only now, because a frame may crash the process.
    if (isClean) this.#owner.finishBacklog()
    const isOutdated = this.log.frames > this.#snapshotFrames || this.folder.needsSnapshot
    if (isClean && isOutdated && this.#isSecured) await this.#compaction.runLast()
    this.#logMatchedFrames()
    await this.log.checkpoint()
  }

  #untilStalled(work: Promise<void>): Promise<void> {
    const { clock } = this.#server
    return new Promise((resolve) => {
      let timer: Timer | undefined
      const check = (seen: number) => {
        const writes = this.log.writes + this.#compaction.writes + this.#upkeep.writes
        if (writes === seen) return resolve()
        timer = clock.setTimer(millis(closeTicks * intervalMs), () => check(writes))
      }
      check(-1)
      void work.then(() => {
        timer?.clear()
        resolve()
      })
    })
  }
}
