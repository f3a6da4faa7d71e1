/**
 * A member's storage until it becomes primary or follows one: runs the `Recovery` and tells the core
 * what the disk holds. It starts over if an operator puts a newer state into the folder meanwhile,
 * if a read error has passed, or if the member has released its state for a transfer and then lost the primary.
 */

import { PairError } from '../api/errors.js'
import type { RecoveryProgress, StorageStatus } from '../api/status.js'
import type { AnnouncedEnd, StoredState } from '../core/state.js'
import type { Timer } from '../ports/clock.js'
import type { StorageOptions } from '../ports/storage.js'
import type { ServerContext } from '../server/context.js'
import { epochOf, millis } from '../util/branded.js'
import type { LogPoint } from '../util/log-point.js'
import { maxU48 } from '../wire/packet.js'
import type { LogFlags, LogPosition } from '../wire/storage-entries.js'
import { findCommittedFrames } from './committed-frames.js'
import { countedFrames, type Flags } from './flags.js'
import { StorageFolder } from './folder.js'
import type { StorageLog } from './log.js'
import { findLogEnd } from './log-end.js'
import { LogPlayer } from './player.js'
import { type FileBlock, isReadError } from './read-blocks.js'
import { continuedCodes, Recovery } from './recovery.js'

/** The former code can still recover after these. */
const otherCodeErrors = ['ERR_HOTPAIR_RESULTS_DIFFER', 'ERR_HOTPAIR_STORAGE_VERSION']

/** A recovery that has read nothing for this many windows counts as stalled. */
const stalledChecks = 3

/** After a read error, the files are tried again. The pause is longer after a long attempt. */
const rereadMs = { least: 1_000, most: 5_000 }

interface StartupParts<State> {
  readonly context: Pick<ServerContext<State>, 'options' | 'events' | 'replica'>
  readonly options: StorageOptions
  readonly folder: StorageFolder
  readonly log: StorageLog
  readonly flags: Flags
  /** Whether anything has been logged since the member started. */
  isLogging(): boolean
  /** The last frame whose results have matched the primary's. */
  matchedFrames(): number
  /** `cut` is set if the log must end there. */
  onRecovered(recovery: Recovery<State>, player: LogPlayer<State>, cut: LogPoint | undefined): void
  readonly onBlock?: ((block: FileBlock, recovery: Recovery<State>) => void) | undefined
  /** The state is about to be reported, so the files matter from now on. */
  watchFiles(): void
  /** Drops what a blocked recovery has loaded, and reads the files again. */
  readonly startOver: () => void
}

/** A recovery that cannot continue. */
interface Blocked {
  readonly stored: StoredState
  readonly error: PairError
  /** The last mark of the files, if they have one. */
  readonly mark: (LogPosition & LogFlags) | undefined
  /** See `CommittedFrames`. */
  readonly committed: number | undefined
  readonly proceed: () => void
  /** The read error has passed. */
  isReadable?: boolean
}

type Phase<State> =
  /** `done`: the files are read, or a transfer or a close has made that unnecessary. */
  | { readonly type: 'unread' | 'done' }
  | { readonly type: 'recovering'; readonly recovery: Recovery<State> }
  | { readonly type: 'blocked'; readonly recovery: Recovery<State>; readonly blocked: Blocked }
  /** The folder is opened again. `keepsState`: the state in memory counts until that has succeeded. */
  | { readonly type: 'reopening'; readonly keepsState: boolean }

export class Startup<State> {
  readonly #parts: StartupParts<State>
  #phase: Phase<State> = { type: 'unread' }
  /** The member has offered its state to a cold start, perhaps after following, and begun no epoch since. */
  #isOffered = false
  #progressTimer: Timer | undefined
  #rereadTimer: Timer | undefined
  /** What the running recovery has announced. */
  #end: AnnouncedEnd | undefined
  /** Where the running recovery must end. */
  #cut: LogPoint | undefined
  /** The last result of `findNewerFiles`. */
  #newerBytes: number | undefined

  constructor(parts: StartupParts<State>) {
    this.#parts = parts
  }

  get hasRecovered(): boolean {
    const phase = this.#phase
    return phase.type === 'done' || (phase.type === 'reopening' && phase.keepsState)
  }

  get blocked(): Blocked | undefined {
    return this.#phase.type === 'blocked' ? this.#phase.blocked : undefined
  }

  get #recovery(): Recovery<State> | undefined {
    const phase = this.#phase
    return phase.type === 'recovering' || phase.type === 'blocked' ? phase.recovery : undefined
  }

  /** See `Assembly.brokenInvariant`. `takesFrames`: the member is primary or follows one. */
  brokenInvariant(takesFrames: boolean): string | undefined {
    const { type } = this.#phase
    if (takesFrames && type !== 'done') return `a member takes frames while its files are ${type}`
    return this.isRecovering && this.#parts.isLogging()
      ? 'the log is written during its recovery'
      : undefined
  }

  /** A recovery is running or blocked. */
  get isRecovering(): boolean {
    return this.#recovery !== undefined
  }

  get progress(): RecoveryProgress | undefined {
    return this.blocked ? undefined : this.#recovery?.progress
  }

  /** Nothing is being recovered, and nothing has been logged since the member started. */
  get isIdle(): boolean {
    const { type } = this.#phase
    return (type === 'unread' || type === 'done') && !this.#parts.isLogging()
  }

  get logEnd(): StorageStatus['logEnd'] {
    const { blocked } = this
    const { replica } = this.#parts.context
    const isWaiting = this.isIdle || (this.#isOffered && this.#phase.type === 'done')
    const recovered = isWaiting && replica.current !== undefined ? replica : undefined
    const end = blocked && continuedCodes.includes(blocked.error.code) ? blocked.mark : recovered
    return end && { epoch: end.epoch, frames: end.frames }
  }

  recover(isSalvaging: boolean): void {
    if (this.#newerBytes !== undefined && this.isIdle) return void this.#recoverAgain()
    if (this.#phase.type === 'unread' && this.#parts.folder.isEmpty) return this.#finish()
    if (this.#phase.type !== 'blocked') return this.hasRecovered ? this.#report() : this.#start()
    const { recovery, blocked } = this.#phase
    if (blocked.isReadable) return this.#parts.startOver()
    if (!isSalvaging) return this.#parts.context.events.recovered(blocked.stored)
    const salvage = () => {
      this.#phase = { type: 'recovering', recovery }
      blocked.proceed()
    }
    if (!isReadError(blocked.error)) return salvage()
    // The disk may have been repaired since the last attempt.
    void this.#canRead(blocked).then((isReadable) =>
      this.#parts.context.options.clock.defer(() => {
        if (blocked === this.blocked) (isReadable ? this.#parts.startOver : salvage)()
      }),
    )
  }

  onEpoch(): void {
    this.#isOffered = false
    this.#parts.folder.endSalvage()
  }

  cancel(): void {
    this.#recovery?.cancel()
    this.#progressTimer?.clear()
    this.#rereadTimer?.clear()
    this.blocked?.proceed()
    this.#phase = { type: 'done' }
  }

  /** A blocked recovery cannot continue, but still knows the end of the files. */
  onReleased(): void {
    this.#recovery?.cancel()
  }

  /** Reads the files as a restarted process would, once `stopLogging` has resolved, but only up to `cut`. */
  async recoverReleased(stopLogging: () => Promise<void>, cut?: LogPoint): Promise<void> {
    const { context, folder, flags } = this.#parts
    this.cancel()
    const phase = { type: 'reopening', keepsState: false } as const
    this.#phase = phase
    await stopLogging()
    const isChanged = (folder.hasLoss || folder.isEmpty) && !flags.isClosing
    // A folder that cannot be opened is unusable, and not empty.
    const isEmpty = isChanged && (await this.#reopen()) && folder.isEmpty
    context.options.clock.defer(() => {
      if (this.#phase !== phase || flags.isClosing) return
      context.replica.clearPosition()
      if (isEmpty) this.#finish()
      else this.#start(cut)
    })
  }

  #reopen(): Promise<boolean> {
    return this.#parts.folder.reopen().then(
      () => true,
      () => false,
    )
  }

  #start(cut?: LogPoint): void {
    const { context, options, folder, onBlock } = this.#parts
    const { clock } = context.options
    const { settings } = options.head
    const player = new LogPlayer(context.replica, { settings })
    this.#cut = cut
    const recovery: Recovery<State> = new Recovery(folder, context.replica, player, {
      clock,
      onSuspect: options.onSuspect ?? 'retry',
      verifiesState: context.replica.machine.traits.logsResults && context.options.digestEvery > 0,
      until: cut?.frames,
      onBlock: onBlock && ((block) => onBlock(block, recovery)),
      onBlocked: (error, isSalvageable) => this.#block(error, isSalvageable),
    })
    this.#phase = { type: 'recovering', recovery }
    folder.beginRecovery()
    this.#end = undefined
    this.#watchProgress(recovery, { blocks: -1, idleChecks: 0 })
    void this.#run(recovery, player)
  }

  /** The end is announced first, because the replay may take long or kill the process. */
  async #run(recovery: Recovery<State>, player: LogPlayer<State>): Promise<void> {
    const { context, folder } = this.#parts
    const { clock } = context.options
    const end = await findLogEnd(folder)
    clock.defer(() => {
      if (end === undefined || recovery !== this.#recovery) return
      this.#end = end
      context.events.recovering(false, end)
    })
    if (recovery !== this.#recovery) return
    if (await recovery.run()) clock.defer(() => this.#onRecovered(recovery, player))
  }

  /** The peer waits for a recovery only while it advances. A busy event loop delays these checks too. */
  #watchProgress(recovery: Recovery<State>, last: { blocks: number; idleChecks: number }): void {
    const { options, events } = this.#parts.context
    if (recovery !== this.#recovery) return
    const blocks = recovery.blocksRead
    const idleChecks = blocks === last.blocks && !this.blocked ? last.idleChecks + 1 : 0
    const isStalled = idleChecks >= stalledChecks
    if (isStalled !== last.idleChecks >= stalledChecks) events.recovering(isStalled, this.#end)
    const next = () => this.#watchProgress(recovery, { blocks, idleChecks })
    this.#progressTimer = options.clock.setTimer(millis(options.windowMs), next, 'periodic')
  }

  #onRecovered(recovery: Recovery<State>, player: LogPlayer<State>): void {
    if (recovery !== this.#recovery) return
    const { context, options, folder, log, flags } = this.#parts
    const { replica, events } = context
    this.#phase = { type: 'done' }
    this.#progressTimer?.clear()
    flags.onRecovered(folder.validFlags(recovery.flags), folder.provenFlags)
    if (recovery.isSalvaged) folder.beginSalvage()
    log.keepFiles(recovery.isSalvaged || player.mismatch !== undefined)
    log.resume({ epoch: replica.epoch, frameEpoch: player.frameEpoch, frames: replica.frames })
    replica.ledger.store()
    this.#parts.onRecovered(recovery, player, this.#cut)
    if (player.mismatch !== undefined) {
      const text = `the replay of ${options.folder} gave other results: ${player.mismatch}. Was the application changed without a new appVersion?`
      events.fault(new PairError('ERR_HOTPAIR_DIVERGED', text))
    }
    this.#report()
  }

  #finish(): void {
    this.#phase = { type: 'done' }
    this.#report()
  }

  #report(): void {
    const { context, folder, log, flags } = this.#parts
    const { replica, events } = context
    this.#isOffered = true
    this.#parts.watchFiles()
    if (replica.current === undefined) return events.recovered({ kind: 'empty' })
    const { isSolo, isComplete, isClosed, areAccepted } = flags.ofReplica
    const syncedEpoch = epochOf(folder.provenEpoch ?? log.durable.epoch)
    events.recovered({
      kind: 'recovered',
      history: replica.history,
      epoch: replica.epoch,
      // With two copies, every frame that it has acknowledged may be committed.
      frames:
        this.#parts.options.copies === 2
          ? replica.frames
          : countedFrames(flags.ofReplica, replica.frames, this.#parts.matchedFrames()),
      isSolo,
      isComplete,
      ...((isSolo || areAccepted) && { areAccepted: true }),
      ...(isClosed && { isClosed }),
      ...(flags.isDormant && folder.isRestored && { isRestored: true }),
      ...(folder.isSalvaged && { isSalvaged: true }),
      ...(syncedEpoch < replica.epoch && { syncedEpoch }),
    })
  }

  /** Resolves when the operator salvages the log, or when the recovery is cancelled. */
  async #block(error: PairError, isSalvageable: boolean): Promise<void> {
    const { context, folder, log, flags } = this.#parts
    const recovery = this.#recovery
    const found = await folder.lastMark().catch(() => undefined)
    const mark = found && { ...found, ...folder.validFlags(found) }
    const { epoch = 0, isComplete = false } = mark ?? {}
    const frames = mark?.isUnmatched ? 0 : (mark?.frames ?? maxU48)
    // A peer with other code may have the frames that this member answered alone, but other results.
    const isIrreplaceable = mark?.isSolo && otherCodeErrors.includes(error.code)
    const frameEpoch = mark === undefined || isIrreplaceable ? maxU48 : mark.frameEpoch
    const end = { epoch: epochOf(epoch), frameEpoch: epochOf(frameEpoch), frames, isComplete }
    const isDamagedCopy = error.code === 'ERR_HOTPAIR_STORAGE_DAMAGED' && mark?.isSolo === false
    const damage = isDamagedCopy && { isDamagedCopy }
    const stored = { kind: 'unusable', ...end, isSalvageable, ...damage } as const
    const committed = await findCommittedFrames(folder)
    await new Promise<void>((proceed) => {
      context.options.clock.defer(() => {
        if (recovery === undefined || recovery !== this.#recovery) return proceed()
        const blocked = { stored, error, mark, committed, proceed }
        this.#phase = { type: 'blocked', recovery, blocked }
        if (isReadError(error)) this.#rereadLater(blocked, 0)
        flags.onUnusable(mark)
        log.keepFiles(error.code === 'ERR_HOTPAIR_STORAGE_DAMAGED')
        context.events.fault(error)
        context.events.recovered(stored)
      })
    })
  }

  #rereadLater(blocked: Blocked, attemptMs: number): void {
    const delayMs = Math.min(rereadMs.most, rereadMs.least + 9 * attemptMs)
    const { clock } = this.#parts.context.options
    this.#rereadTimer = clock.setTimer(
      millis(delayMs),
      () => void this.#reread(blocked),
      'periodic',
    )
  }

  /** Asks the core to start over once the files can be read. It may be busy, so this is repeated. */
  async #reread(blocked: Blocked): Promise<void> {
    const { options, events } = this.#parts.context
    const startedAt = options.clock.now()
    const isReadable = blocked.isReadable ?? (await this.#canRead(blocked))
    options.clock.defer(() => {
      if (blocked !== this.blocked) return
      this.#rereadLater(blocked, options.clock.now() - startedAt)
      if (!isReadable) return
      blocked.isReadable = true
      events.diskChanged()
    })
  }

  /** Other damage is left to the recovery, which may salvage the log up to there. */
  async #canRead(blocked: Blocked): Promise<boolean> {
    const { folder } = this.#parts
    try {
      for await (const _ of folder.read()) if (blocked !== this.blocked) return false
      await folder.checkEnd()
      return true
    } catch (error) {
      return !isReadError(error)
    }
  }

  // Files that an operator brings

  /** Asks the core to start over if a newer state has appeared, and has stopped growing. */
  async readNewerFiles(): Promise<void> {
    const { context, flags } = this.#parts
    const before = this.#newerBytes
    this.#newerBytes = await this.findNewerFiles()
    if (this.#newerBytes === undefined || this.#newerBytes !== before) return
    context.options.clock.defer(() => {
      if (this.isIdle && !flags.isClosing) context.events.diskChanged()
    })
  }

  /** The size of the files that someone has put into the folder, if their state is the newer. */
  async findNewerFiles(): Promise<number | undefined> {
    const { context, options, folder } = this.#parts
    if (!this.isIdle || !folder.hasLoss) return undefined
    const found = new StorageFolder(options)
    const mark = await found
      .open()
      .then(() => found.lastMark())
      .catch(() => undefined)
    const { epoch, frames } = context.replica
    return mark && (mark.epoch - epoch || mark.frames - frames) > 0 ? found.bytes : undefined
  }

  /** If the new files cannot be opened, the member keeps the state that it has. */
  async #recoverAgain(): Promise<void> {
    const { context, log, flags } = this.#parts
    const { clock } = context.options
    this.#newerBytes = undefined
    const phase = { type: 'reopening', keepsState: true } as const
    this.#phase = phase
    const isOpen = await this.#reopen()
    clock.defer(() => {
      if (this.#phase !== phase || flags.isClosing) return
      if (!isOpen) return this.#finish()
      log.reset()
      context.replica.machine.clearPages()
      this.#start()
    })
  }
}
