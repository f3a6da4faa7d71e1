/**
 * Keeps a member's replica on its disk (docs/PROTOCOL.md#26). The primary logs each frame when it
 * numbers it, and a follower when it arrives. Both log the epochs and deliveries in between.
 *
 * This class decides what the log may claim, and tells the data path what is durable. The log stays
 * untouched until the member becomes primary or follows one.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { ProblemMessages } from '../api/problems.js'
import type { StorageStatus } from '../api/status.js'
import type { StoredState } from '../core/state.js'
import type { Timer } from '../ports/clock.js'
import type { ServerEvents, ServerOptions } from '../ports/server.js'
import type { StorageOptions } from '../ports/storage.js'
import type { LoggedFrame } from '../server/replica/frame-log.js'
import { type FrameLine, findLostFrames, type HeldFrames } from '../server/replica/lost-frames.js'
import type { Replica } from '../server/replica/replica.js'
import type { SoloLog } from '../server/replica/solo-log.js'
import type { ProgramMatch } from '../server/version-comparison.js'
import { epochOf, millis } from '../util/branded.js'
import { maxU48 } from '../wire/packet.js'
import { codeKey } from '../wire/settings.js'
import type { LogFlags, LogPosition, RenumberEntry, SentMark } from '../wire/storage-entries.js'
import { Compaction } from './compaction.js'
import { StorageFolder } from './folder.js'
import type { CheckScope } from './folder-watch.js'
import { StorageLog } from './log.js'
import { type FrameEffects, ResultRecorder } from './logged-results.js'
import { captureImage, LogPlayer } from './player.js'
import { Recovery } from './recovery.js'
import type { StateImage } from './snapshot-file.js'

/** With `sync: 'interval'`, the longest that an entry waits for its write to begin. */
const intervalMs = millis(100)
/** A closing member gives up on a disk that completes no write for this many intervals. */
const closeTicks = 50
/** The wait between attempts to close a gap, in intervals. It doubles while they fail. */
const minGapTicks = 10
const maxGapTicks = 600
/** Between two checks that the files are still there. */
const checkEveryMs = millis(500)

/** The former code can still recover after these. */
const otherCodeErrors = ['ERR_HOTPAIR_RESULTS_DIFFER', 'ERR_HOTPAIR_STORAGE_VERSION']

interface StorageContext<State> {
  readonly options: ServerOptions<State>
  readonly events: ServerEvents
  readonly replica: Replica<State>
  readonly soloLog: SoloLog
}

interface StorageOwner {
  /** The frames that are logged but not processed. */
  backlog(): Iterable<LoggedFrame>
  /** The last frame whose results have matched the primary's. Infinite if none was compared. */
  matched(): number
  /** Processes the frames that were in the backlog when the server closed. */
  finishBacklog(): void
  /** More is durable, or the disk has failed. */
  changed(): void
}

/** A recovery that cannot continue. */
interface Blocked {
  readonly stored: StoredState
  readonly error: PairError
  /** The last mark of the files, if they have one. */
  readonly mark: (LogPosition & LogFlags) | undefined
  readonly proceed: () => void
}

export class Storage<State> {
  readonly isAlways: boolean
  readonly folder: StorageFolder
  readonly log: StorageLog
  /** The log ended with a clean close, and nothing has been sent since. */
  wasClosed = false
  readonly #options: StorageOptions
  readonly #server: ServerOptions<State>
  readonly #events: ServerEvents
  readonly #replica: Replica<State>
  readonly #soloLog: SoloLog
  readonly #owner: StorageOwner
  readonly #compaction: Compaction
  readonly #results = new ResultRecorder((bytes) => this.log.append({ type: 'part', bytes }))
  /**
   * A frame counts as durable only once the disk proves that it has completed, so that no recovery
   * can skip a frame that was accepted. That takes a second write.
   */
  readonly #awaitsProof: boolean
  #recovery: Recovery<State> | undefined
  #hasRecovered = false
  #blocked: Blocked | undefined
  #loss: StorageStatus['loss']
  /** The log does not reproduce the replica, or the replica may differ from the peer's. */
  #isAltered = false
  /** The replica has everything that this member has accepted or sent in its history. */
  #isComplete = false
  #isSolo = false
  #isMixed = false
  /** See `LogFlags.isUnmatched`. */
  #isUnmatched = false
  /** The frames that had matched, according to the recovered log. */
  #recoveredMatches = 0
  /** The pair has accepted every frame in the log, or any successor of its primary must have it. */
  #isInSync = false
  #isClosing = false
  /** The member has only recovered, and has neither been primary nor followed one. */
  #isDormant = false
  /** The newest snapshot has at least this many frames. */
  #snapshotFrames = 0
  /** Per channel, the last delivery that the log has. */
  #loggedSent: number[] = []
  /** The effects of the last recovered frames, which the log lacks. */
  #unloggedResults: readonly FrameEffects[] = []
  /** Set while the log is being written. */
  #timer: Timer | undefined
  #checkTimer: Timer | undefined
  #isReopening = false
  /** The last result of `#findNewerFiles`. */
  #newerBytes: number | undefined
  #gap = { ticks: 0, waitTicks: minGapTicks, isProbing: false }

  constructor(context: StorageContext<State>, options: StorageOptions, owner: StorageOwner) {
    this.#options = options
    this.#server = context.options
    this.#events = context.events
    this.#replica = context.replica
    this.#soloLog = context.soloLog
    this.#owner = owner
    context.replica.isOriginProtected = true
    context.replica.checkSuccessor = (next) => this.#refuseOlderState(next)
    if (codeKey in options.head.settings) {
      context.replica.onEffects = (position, effects) => {
        if (this.#recovery === undefined && !this.#isAltered) this.#results.add(position, effects)
      }
    }
    this.isAlways = options.sync === 'always'
    this.#awaitsProof = this.isAlways && options.onSuspect === 'skip'
    this.folder = new StorageFolder(options, (change) => this.#onFilesLost(change))
    this.log = new StorageLog(this.folder, options, context.options.clock, {
      flags: () => ({
        isSolo: this.#isSolo,
        isComplete: this.#isComplete && (this.isAlways || this.#isClosing),
        isClosed: this.#isClosing && (!this.#isDormant || this.wasClosed),
        areAccepted: this.#areAccepted,
        isUnmatched: this.#isUnmatched,
      }),
      isProcessed: () => this.#isInStep,
      beforeWrite: () => this.#logDeliveries(),
      beforeSeal: () => this.#results.flush(),
      changed: () => this.#isClosing || owner.changed(),
    })
    this.#compaction = new Compaction(
      this.folder,
      this.log,
      { ...options, clock: context.options.clock },
      () => this.#capture(),
    )
  }

  /** Checks the folder's files. Rejects if they are foreign, too new or unreadable. */
  async open(): Promise<void> {
    await this.folder.open()
    // The previous process may have died before it synced a name that this one will rely on.
    await this.#options.disk.sync(this.#options.folder).catch(() => {})
    await this.folder.removeLeftovers().catch(() => {})
  }

  // Recovery

  /** Applies the effect `recover`. The caller has processed the backlog. */
  recover(isSalvaging: boolean): void {
    if (this.#newerBytes !== undefined && this.#isIdle) return void this.#recoverAgain()
    const blocked = this.#blocked
    if (blocked && !isSalvaging) return this.#events.recovered(blocked.stored)
    this.#blocked = undefined
    if (blocked) return blocked.proceed()
    if (this.#hasRecovered || this.folder.isEmpty) return this.#reportState()
    this.#startRecovery()
  }

  /** If the new files cannot be opened, the member keeps the state that it has. */
  async #recoverAgain(): Promise<void> {
    this.#newerBytes = undefined
    this.#isReopening = true
    const isOpen = await this.folder.reopen().then(
      () => true,
      () => false,
    )
    this.#server.clock.defer(() => {
      this.#isReopening = false
      if (this.#isClosing) return
      if (!isOpen) return this.#reportState()
      this.#hasRecovered = false
      this.log.reset()
      // A snapshot omits the pages that are zero.
      new Uint8Array(this.#server.region?.buffer ?? new ArrayBuffer(0)).fill(0)
      this.#startRecovery()
    })
  }

  #startRecovery(): void {
    const { clock } = this.#server
    const { onSuspect = 'retry' } = this.#options
    const player = this.createPlayer()
    const recovery = new Recovery(this.folder, this.#replica, player, {
      clock,
      onSuspect,
      onBlocked: (error, isSalvageable) => this.#block(error, isSalvageable),
    })
    this.#recovery = recovery
    void recovery.run().then((isDone) => {
      if (isDone) clock.defer(() => this.#onRecovered(recovery, player))
    })
  }

  createPlayer(onFrame?: (frame: LoggedFrame) => void): LogPlayer<State> {
    const parts = { settings: this.#options.head.settings, region: this.#server.region?.buffer }
    return new LogPlayer(this.#replica, { ...parts, ...(onFrame && { onFrame }) })
  }

  #onRecovered(recovery: Recovery<State>, player: LogPlayer<State>): void {
    if (recovery !== this.#recovery) return
    const replica = this.#replica
    const { isSolo, isComplete, isClosed, areAccepted } = this.folder.validClaims(recovery.flags)
    this.#recovery = undefined
    this.#isAltered = player.isAltered || recovery.isSalvaged
    this.#isSolo = isSolo
    this.#isComplete = isComplete
    this.wasClosed = isClosed
    this.#isDormant = true
    const proven = this.folder.provenClaims
    this.log.claimed = {
      isSolo: isSolo || proven?.isSolo === true,
      isComplete: isComplete || proven?.isComplete === true,
      isClosed,
    }
    this.log.setsAside = recovery.isSalvaged || player.mismatch !== undefined
    this.log.resume({ epoch: replica.epoch, frameEpoch: player.frameEpoch, frames: replica.frames })
    this.#forgetDeliveries()
    if (!this.#isAltered) this.#unloggedResults = player.results.unverified
    replica.ledger.store()
    this.#snapshotFrames = replica.frames - recovery.progress.frames
    this.#isInSync = areAccepted === true
    this.#isUnmatched = recovery.flags.isUnmatched === true
    this.#recoveredMatches = player.results.matchedFrames
    if (player.mismatch !== undefined) {
      const text = `the replay of ${this.#options.folder} gave other results: ${player.mismatch}. Was the application changed without a new appVersion?`
      this.#events.fault(new PairError('ERR_HOTPAIR_DIVERGED', text))
    }
    this.#reportState()
  }

  #reportState(): void {
    const { current, epoch } = this.#replica
    const frames = this.#isUnmatched ? this.#matchedFrames : this.#replica.frames
    this.#hasRecovered = true
    this.#watchFiles()
    if (current === undefined) return this.#events.recovered({ kind: 'empty' })
    const claims = {
      isSolo: this.#isSolo,
      isComplete: this.#isComplete,
      ...(this.#isSolo || this.#areAccepted ? { areAccepted: true as const } : {}),
      ...(this.wasClosed && { isClosed: true as const }),
      ...(this.#isDormant && this.folder.isRestored && { isRestored: true as const }),
    }
    const { history } = this.#replica
    this.#events.recovered({ kind: 'recovered', history, epoch, frames, ...claims })
  }

  /** Only these may count against the disk of the primary, which may have answered later ones. */
  get #matchedFrames(): number {
    const matched = this.#owner.matched()
    return Number.isFinite(matched) ? this.#replica.formerFrames + matched : this.#recoveredMatches
  }

  #logMatchedFrames(): void {
    if (this.#isUnmatched) this.#results.endMatches(this.#matchedFrames)
  }

  /** Resolves when the operator salvages the log, or when the recovery is cancelled. */
  async #block(error: PairError, isSalvageable: boolean): Promise<void> {
    const recovery = this.#recovery
    const found = await this.folder.lastMark().catch(() => undefined)
    const mark = found && { ...found, ...this.folder.validClaims(found) }
    const { epoch = 0, isComplete = false } = mark ?? {}
    const frames = mark?.isUnmatched ? 0 : (mark?.frames ?? maxU48)
    // A peer with other code may have the frames that this member answered alone, but other results.
    const isIrreplaceable = mark?.isSolo && otherCodeErrors.includes(error.code)
    const frameEpoch = mark === undefined || isIrreplaceable ? maxU48 : mark.frameEpoch
    const end = { epoch: epochOf(epoch), frameEpoch: epochOf(frameEpoch), frames, isComplete }
    const stored = { kind: 'unusable', ...end, isSalvageable } as const
    await new Promise<void>((proceed) => {
      this.#server.clock.defer(() => {
        if (recovery !== this.#recovery) return proceed()
        this.#blocked = { stored, error, mark, proceed }
        this.log.claimed = mark ?? { isSolo: true, isComplete: true, isClosed: false }
        this.log.setsAside = error.code === 'ERR_HOTPAIR_STORAGE_DAMAGED'
        this.#events.fault(error)
        this.#events.recovered(stored)
      })
    })
  }

  #cancelRecovery(): void {
    this.#hasRecovered = true
    this.#recovery?.cancel()
    this.#recovery = undefined
    this.#blocked?.proceed()
    this.#blocked = undefined
  }

  /** The pair continues from the recovered state, but under a new history. */
  reportLoss(): void {
    const { history, frameNo } = this.#replica
    this.#loss = { at: this.#server.clock.wall(), formerHistory: history, frameNo }
    const text =
      `the pair continues from frame ${frameNo} of history ${history} under a new history, ` +
      'because inputs that were accepted after that frame may be lost'
    this.#events.fault(new PairError('ERR_HOTPAIR_STORAGE_LOSS', text))
  }

  // The frames that a transfer would replace

  /** Undefined if the member holds nothing, or cannot tell where its files end. */
  get held(): HeldFrames | undefined {
    const { current, epochHistory } = this.#replica
    const { epochs } = epochHistory
    const own = { member: this.#options.head.member, history: current && this.#replica.history }
    if (this.#blocked?.mark) {
      const { frameEpoch: epoch, frames, isSolo, areAccepted = false } = this.#blocked.mark
      const unread = epoch > this.#replica.epoch ? [{ epoch, at: epochHistory.frames }] : []
      const end = { epochs: [...epochs, ...unread], frames, isUnread: true }
      return { ...own, ...end, areAccepted: isSolo || areAccepted }
    }
    if (current === undefined) return undefined
    const committed = this.#committedFrames
    const frames = committed ?? Math.max(epochHistory.frames, this.log.frames)
    const areAccepted = committed !== undefined || this.#isSolo || this.#isInSync
    return { ...own, epochs, frames, areAccepted }
  }

  get #areAccepted(): boolean {
    return this.#isInSync || this.#committedFrames === this.log.frames
  }

  /** Known only to a former primary that has not restarted since. */
  get #committedFrames(): number | undefined {
    const { acceptedFrames } = this.#soloLog
    return Number.isFinite(acceptedFrames) ? acceptedFrames : undefined
  }

  #refuseOlderState(next: FrameLine): void {
    const { held } = this
    const isOwnSnapshot = this.#recovery !== undefined && this.#blocked === undefined
    const lost = held && !isOwnSnapshot ? findLostFrames(held, next) : undefined
    if (!lost?.needsOperator) return
    const { folder, head } = this.#options
    const text =
      `the primary started from an older state, and lacks ${lost.count} frames that member ` +
      `${head.member} has stored; to keep them, stop the primary and force member ${head.member}; ` +
      `to give them up, stop member ${head.member} and move the files out of ${folder}`
    throw new PairError('ERR_HOTPAIR_STORAGE_NEWER', text)
  }

  // Logging

  append(frame: LoggedFrame): void {
    this.log.appendFrame(frame, this.#replica.formerFrames + frame.frameNo, this.#isMixed)
  }

  /** Call after a batch of frames. */
  flush(): void {
    if (!this.isAlways || this.#timer === undefined) return
    this.log.flush()
    if (this.#awaitsProof) this.#server.clock.defer(() => this.log.flushProof())
  }

  /** Call before the change. */
  logRenumbering(entry: RenumberEntry): void {
    if (this.#isInStep) this.#logDeliveries()
    if (this.#isInStep) this.log.append(entry)
    this.#loggedSent = []
  }

  /** A replay would not lead to the replica's state, so the next epoch begins with a snapshot. */
  markAltered(): void {
    this.#isAltered = true
  }

  /** The replica has results that the primary does not give. */
  markDiffering(): void {
    this.#isUnmatched = true
    this.#isInSync = false
    this.#logMatchedFrames()
  }

  /** Writes a snapshot now, because the log cannot record a change of the replica's limits. */
  replaceLog(): void {
    this.#rebase()
  }

  /** The replica has begun an epoch. `match` describes the program of the primary it follows. */
  beginEpoch(as: 'solo' | 'paired' | 'follower', match: ProgramMatch = 'equal'): void {
    this.#isDormant = false
    this.#isSolo = as === 'solo'
    this.#isInSync = false
    this.#isComplete = match !== 'mixed'
    this.#isMixed = match !== 'equal'
    this.#isUnmatched = match === 'compared'
    this.wasClosed = false
    this.#logRecoveredResults()
    if (this.#isInStep) this.logEpoch()
    else this.#rebase()
    this.#activate()
    this.log.flush()
  }

  logEpoch(): void {
    const { epoch } = this.#replica
    if (epoch !== this.log.epoch) this.log.append({ type: 'epoch', epoch })
  }

  /** The replica was replaced by a transfer. `snapshot` is given if it can be stored as it is. */
  onInstalled(snapshot: Uint8Array | undefined, match: ProgramMatch, hasOrphans: boolean): void {
    this.#cancelRecovery()
    this.#isDormant = false
    this.#isSolo = false
    this.#isInSync = false
    this.#isComplete = match !== 'mixed'
    this.#isMixed = match !== 'equal'
    this.#isUnmatched = match === 'compared'
    this.wasClosed = false
    this.log.setsAside ||= hasOrphans
    this.#rebase(snapshot)
    this.#activate()
  }

  /** The primary has every frame of this member, and continues them with its log. */
  beginCatchUp(): void {
    this.#isDormant = false
    this.#isInSync = false
    this.#soloLog.markReplicated()
    this.#logRecoveredResults()
    this.setSolo(false)
  }

  #logRecoveredResults(): void {
    for (const { position, effects } of this.#unloggedResults) this.#results.add(position, effects)
    this.#unloggedResults = []
  }

  /** The member has become the standby. */
  markInSync(): void {
    this.#isInSync = true
    this.#isUnmatched = false
  }

  /** Whether this member may start alone after a stop. Only a solo primary may set it. */
  setSolo(isSolo: boolean): void {
    this.#isSolo = isSolo
    this.#activate()
    this.log.flush()
  }

  get #isInStep(): boolean {
    return !this.#isAltered && this.log.frames === this.#replica.frames
  }

  #rebase(snapshot?: Uint8Array): void {
    const { epoch, frameEpoch, frames } = this.#replica
    void this.#compaction.cancel()
    this.#isAltered = false
    this.#snapshotFrames = frames
    this.#unloggedResults = []
    this.#results.clear()
    this.#forgetDeliveries()
    const image = () => captureImage(this.#replica, this.#server.region?.buffer, snapshot)
    this.#tryRebase(image, { epoch, frameEpoch, frames })
  }

  #tryRebase(capture: () => StateImage | undefined, end: LogPosition): void {
    try {
      const image = capture()
      if (image) this.log.rebase(image, end)
    } catch (error) {
      this.log.openGap(reasonOf(error), end)
    }
  }

  /** The state as of the end of the log, or undefined if the replica cannot tell it now. */
  #capture(): StateImage | undefined {
    const replica = this.#replica
    const after = Array.from(this.#owner.backlog(), (frame) => {
      const position = replica.formerFrames + frame.frameNo
      return { ...frame, type: 'input', position, isMixed: this.#isMixed } as const
    })
    if (this.#isAltered || replica.frames + after.length !== this.log.frames) return undefined
    return { ...captureImage(replica, this.#server.region?.buffer), after }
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

  /** Makes the next write name the last delivery of every channel. */
  repeatDeliveries(): void {
    this.#loggedSent = []
  }

  #forgetDeliveries(): void {
    this.#loggedSent = Array.from(this.#replica.ledger.channels, ({ sent }) => sent)
  }

  #activate(): void {
    this.#watchFiles()
    this.#timer ??= this.#server.clock.setTimer(intervalMs, () => {
      this.#timer = undefined
      this.#activate()
      this.#results.flush()
      this.log.tick()
      if (this.#isClosing) return
      if (this.log.hasGap) this.#tryToCloseGap()
      else this.#compaction.check()
    })
  }

  #watchFiles(): void {
    if (this.#isClosing) return
    this.#checkTimer ??= this.#server.clock.setTimer(checkEveryMs, () => {
      void this.#checkFiles('some')
        .then(() => this.#readNewerFiles())
        .then(() => {
          this.#checkTimer = undefined
          this.#watchFiles()
        })
    })
  }

  /** Nothing is being recovered, and nothing has been logged since the member started. */
  get #isIdle(): boolean {
    return this.#timer === undefined && this.#recovery === undefined && !this.#isReopening
  }

  /** Starts the recovery over if a newer state has appeared, and has stopped growing. */
  async #readNewerFiles(): Promise<void> {
    const before = this.#newerBytes
    this.#newerBytes = await this.#findNewerFiles()
    if (this.#newerBytes === undefined || this.#newerBytes !== before) return
    this.#server.clock.defer(() => {
      if (this.#isIdle && !this.#isClosing) this.#events.diskChanged()
    })
  }

  /** The size of the files that someone has put into the folder, if their state is the newer. */
  async #findNewerFiles(): Promise<number | undefined> {
    if (!this.#isIdle || !this.folder.hasLoss) return undefined
    const found = new StorageFolder(this.#options)
    const mark = await found
      .open()
      .then(() => found.lastMark())
      .catch(() => undefined)
    const { epoch, frames } = this.#replica
    return mark && (mark.epoch - epoch || mark.frames - frames) > 0 ? found.bytes : undefined
  }

  /** An error is no loss. The writes report a failing disk. */
  #checkFiles(scope: CheckScope): Promise<void> {
    return this.folder.check(scope).catch(() => {})
  }

  /**
   * The state is in memory only, as after a gap, and a snapshot is due at once. A member that is
   * still waiting writes nothing yet, because an operator may be bringing back a newer disk.
   */
  #onFilesLost(change: string): void {
    if (this.#replica.current === undefined) return
    void this.#compaction.cancel()
    this.log.openGap(change)
    this.#gap.ticks = this.#gap.waitTicks
    const remedy = this.#isIdle
      ? 'this member reads a newer state from there, and otherwise writes its own when it continues or closes'
      : 'this member writes it again from memory'
    const text = `the storage folder ${this.#options.folder} has lost the state: ${change}; ${remedy}`
    this.#server.clock.defer(() => this.#events.fault(new PairError('ERR_HOTPAIR_STORAGE', text)))
  }

  /** A snapshot pauses the member, so it is taken only if the disk has room for the last one. */
  #tryToCloseGap(): void {
    const gap = this.#gap
    gap.ticks += 1
    if (gap.ticks < gap.waitTicks || gap.isProbing || this.log.isWriting) return
    gap.isProbing = true
    void this.#compaction.cancel()
    const done = (failure?: string) =>
      this.#server.clock.defer(() => {
        const hasRoom = failure === undefined
        if (!hasRoom && this.log.hasGap) this.log.openGap(failure)
        if (hasRoom && this.log.hasGap && !this.#isClosing) {
          this.#tryRebase(() => this.#capture(), this.log.end)
        }
        const isInVain = hasRoom && this.log.hasGap
        const waitTicks = isInVain ? Math.min(maxGapTicks, 2 * gap.waitTicks) : minGapTicks
        this.#gap = { ticks: 0, waitTicks, isProbing: false }
      })
    this.folder.probe(Math.min(this.#options.segmentBytes, this.folder.snapshot?.bytes ?? 1)).then(
      () => done(),
      (error: unknown) => done(reasonOf(error)),
    )
  }

  // What the data path may rely on

  /** The last frame that may be accepted or acknowledged. */
  get durableFrameNo(): number {
    if (!this.isAlways) return Number.POSITIVE_INFINITY
    const frames = this.#awaitsProof ? this.log.completedFrames : this.log.durable.frames
    return Math.max(0, frames - this.#replica.formerFrames)
  }

  /**
   * Whether this member may accept and send. With `'interval'`, it waits only for its first write
   * and for the snapshot of a replaced state. It does without these if the disk fails, once the
   * disk no longer claims to have everything.
   */
  get mayCommit(): boolean {
    const { hasWritten, durable, epoch, claimed } = this.log
    if (this.isAlways) return hasWritten && durable.epoch === epoch
    return hasWritten || (this.log.failure !== undefined && !claimed.isComplete)
  }

  /** Whether the members may pair without making a claim of this disk false. */
  get mayPair(): boolean {
    return this.mayCommit && !this.log.claimed.isSolo
  }

  /** The recovered state continues in an epoch that a crash could erase and then reuse. */
  get isResuming(): boolean {
    const { hasWritten, claimed, failure } = this.log
    return !hasWritten && (claimed.isComplete || (claimed.isSolo && failure === undefined))
  }

  /** Whether inputs must wait for the disk. */
  get isCongested(): boolean {
    return this.isAlways && this.log.queuedBytes > this.#options.maxQueuedBytes / 4
  }

  /** Whether a primary's log may continue this member's state. */
  get isContinuable(): boolean {
    const isUsable = this.#recovery === undefined && this.#replica.current !== undefined
    return isUsable && !this.#isAltered && !this.#isMixed && !this.log.hasGap
  }

  // Status and shutdown

  get status(): StorageStatus {
    const { folder, sync } = this.#options
    const { durable, frames, queuedBytes } = this.log
    const { formerFrames } = this.#replica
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
      recovery: this.#blocked ? undefined : this.#recovery?.progress,
      loss: this.#loss,
    }
  }

  get #state(): StorageStatus['state'] {
    if (this.#blocked) return 'unusable'
    if (!this.#hasRecovered && !this.folder.isEmpty) return 'recovering'
    if (this.#replica.current === undefined) return 'empty'
    return this.log.failure === undefined ? 'ok' : 'failing'
  }

  get problems(): ProblemMessages {
    const { failure } = this.log
    const isBlocking = this.isAlways || !this.mayCommit
    const effect = isBlocking
      ? '; as primary this member accepts no input, and hands over if its standby is healthy; repair the disk'
      : ''
    const failing = failure && `${this.#options.folder} cannot be written: ${failure}${effect}`
    const compaction = this.#compaction.failure
    return {
      [isBlocking ? 'storage-blocking' : 'storage-failing']: failing,
      'storage-unusable': this.#blocked?.error.message,
      'compaction-failing': compaction && `the log cannot be compacted as usual: ${compaction}`,
    }
  }

  /**
   * Writes the rest of the log and a last snapshot, which a restart reads faster and another version
   * can migrate. Resolves with whether the disk has every frame. After an internal failure, nothing
   * vouches for the replica, so `isClean` is false.
   */
  async close(isClean: boolean): Promise<boolean> {
    const wasActive = this.#timer !== undefined
    const isWatched = this.#checkTimer !== undefined
    let isUntouched = !wasActive
    const isReplaceable = this.#isIdle && this.#replica.current !== undefined
    this.#cancelRecovery()
    this.#isComplete &&= isClean
    this.#isClosing = true
    this.#checkTimer?.clear()
    const save = async () => {
      await this.#compaction.cancel()
      await this.#checkFiles('all')
      const isLost =
        isReplaceable && this.log.hasGap && (await this.#findNewerFiles()) === undefined
      if (isLost) isUntouched = false
      if (isUntouched) return
      await this.#writeRest(isClean)
      await this.#checkFiles('all')
      if (!this.log.hasGap) return
      // The files were lost meanwhile.
      await this.#writeRest(isClean)
      await this.#checkFiles('all')
    }
    if (isWatched) await this.#untilStalled(save())
    const isSaved = isUntouched || this.#hasEveryFrame
    void this.#compaction.cancel()
    this.#timer?.clear()
    this.#timer = undefined
    await this.log.close()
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
    if (isClean && this.log.frames > this.#snapshotFrames) await this.#compaction.run(false)
    this.#logMatchedFrames()
    await this.log.checkpoint()
  }

  #untilStalled(work: Promise<void>): Promise<void> {
    const { clock } = this.#server
    return new Promise((resolve) => {
      let timer: Timer | undefined
      const check = (seen: number) => {
        const writes = this.log.writes + this.#compaction.writes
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
