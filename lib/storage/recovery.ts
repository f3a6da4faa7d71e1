/**
 * Rebuilds a replica from its storage folder, in turns, so that status requests are answered
 * meanwhile. It changes no snapshot or log.
 *
 * A frame may crash the process or hang it until it is killed. A note in the folder therefore names
 * the frames being replayed. A process can die in any frame for other reasons, so one death only
 * makes the next attempt note these frames one by one. A second death there makes a frame *suspect*,
 * unless the log or the note proves that it has once run to its end.
 * A service's query is skipped alone, and already after one death if the watchdog has noted it.
 */

import { asPairError, PairError } from '../api/errors.js'
import type { RecoveryProgress } from '../api/status.js'
import type { ClockPort } from '../ports/clock.js'
import { turnMs } from '../server/input/flow-control.js'
import type { Replica } from '../server/replica/replica.js'
import { blockHeaderBytes } from '../wire/journal.js'
import type { InputEntry, LogFlags } from '../wire/storage-entries.js'
import { CommittedFrames } from './committed-frames.js'
import { CompletedFrames, findCompletedFrames } from './completed-frames.js'
import { noFlags } from './flags.js'
import { type StorageFolder, sizeOf } from './folder.js'
import { FoldersReader } from './logged-folders.js'
import type { ResultDifference } from './logged-results.js'
import { findLoggedSlices, StateVerifier } from './logged-states.js'
import type { LogPlayer } from './player.js'
import { damageError, type FileBlock } from './read-blocks.js'
import { ReplayNote } from './replay-note.js'

interface RecoveryOptions {
  readonly clock: ClockPort
  readonly onSuspect: 'retry' | 'skip' | 'halt'
  /** Whether the state is checked against the digests in the log. */
  readonly verifiesState: boolean
  /** The replay ends after this many frames. */
  readonly until?: number | undefined
  /** Called after each block that has been replayed. */
  readonly onBlock?: ((block: FileBlock) => void) | undefined
  /**
   * The log cannot be replayed further. Resolves if the operator gives up what is in the way, which
   * only `isSalvageable` allows.
   */
  readonly onBlocked: (error: PairError, isSalvageable: boolean) => Promise<void>
}

/** After these, a forced recovery replays the rest of the log. */
export const continuedCodes: readonly string[] = [
  'ERR_HOTPAIR_SUSPECT',
  'ERR_HOTPAIR_RESULTS_DIFFER',
]

export class Recovery<State> {
  /** The flags of the last mark that was read, as far as they still hold. */
  flags: LogFlags = noFlags
  /** Part of the log was given up. */
  isSalvaged = false
  /** How long the frames took to replay. */
  workMs = 0
  readonly committed: CommittedFrames = new CommittedFrames()
  readonly folders: FoldersReader
  /** Changes with every block that is read, in any pass. */
  blocksRead = 0
  readonly #folder: StorageFolder
  readonly #replica: Replica<State>
  readonly #player: LogPlayer<State>
  readonly #options: RecoveryOptions
  readonly #note: ReplayNote
  readonly #completed = new CompletedFrames()
  readonly #totalBytes: number
  #readBytes = 0
  #frames = 0
  #isCancelled = false
  /** The replay has reached a frame after `until`. */
  #isCut = false
  /** A call was skipped. Later frames have never run, and may repeat it. */
  #hasSkipped = false
  /** The operator has accepted the results of changed code. */
  #acceptsResults = false
  #states: StateVerifier | undefined

  constructor(
    folder: StorageFolder,
    replica: Replica<State>,
    player: LogPlayer<State>,
    options: RecoveryOptions,
  ) {
    this.#folder = folder
    this.#replica = replica
    this.#player = player
    this.#options = options
    this.folders = new FoldersReader(folder.place.head.member)
    this.#note = new ReplayNote(folder)
    this.#totalBytes = sizeOf(folder.chain) + (folder.snapshot?.bytes ?? 0)
  }

  get progress(): RecoveryProgress {
    return { bytes: this.#readBytes, totalBytes: this.#totalBytes, frames: this.#frames }
  }

  /** Resolves with false if it was cancelled. While blocked, only `onBlocked` can end the wait. */
  async run(): Promise<boolean> {
    await this.#note.open()
    // The proof comes after the frame, so it takes a pass of its own.
    const hasSuspects = this.#note.hasSuspects || this.#replica.suspects.inherited.length > 0
    const files = {
      read: () => this.#counted(this.#folder.read()),
      readLastLogs: (count: number) => this.#counted(this.#folder.readLastLogs(count)),
    }
    if (hasSuspects) this.#note.acquit(await findCompletedFrames(files))
    if (this.#options.verifiesState) {
      this.#states = new StateVerifier(this.#replica, await findLoggedSlices(files))
    }
    try {
      await this.#replay().finally(() => this.#player.close())
      if (!this.#isCancelled && !this.#isCut) await this.#folder.checkEnd()
      await this.#checkLastFrames()
      await this.#checkState()
    } catch (error) {
      const problem = asPairError(error, 'ERR_HOTPAIR_STORAGE_DAMAGED')
      const isDamage = problem.code === 'ERR_HOTPAIR_STORAGE_DAMAGED'
      await this.#block(problem, isDamage && this.#replica.current !== undefined)
    }
    const isWhole = !this.#isCancelled && !this.isSalvaged
    if (isWhole) this.#note.completed = this.#replica.frames
    await this.#note.close(this.#completed.frames)
    if (this.isSalvaged || this.#player.mismatch !== undefined) {
      this.flags = { ...this.flags, isComplete: false, isClosed: false }
    }
    return !this.#isCancelled
  }

  async *#counted(blocks: AsyncIterable<FileBlock>): AsyncGenerator<FileBlock> {
    for await (const block of blocks) {
      this.blocksRead += 1
      yield block
    }
  }

  /** The replica is not touched afterwards. */
  cancel(): void {
    this.#isCancelled = true
    this.#states = undefined
    this.#player.close()
  }

  async #block(error: PairError, isSalvageable: boolean): Promise<void> {
    // A stop during the wait is no death in a frame: the next start may bring a fixed application.
    this.#note.beginFrames(0, 0)
    if (!this.#isCancelled) await this.#options.onBlocked(error, isSalvageable)
    this.isSalvaged = true
    if (!continuedCodes.includes(error.code)) this.flags = noFlags
  }

  async #replay(): Promise<void> {
    const { clock } = this.#options
    let turnStartedAt = clock.now()
    for await (const block of this.#folder.read(Infinity, true)) {
      if (clock.now() - turnStartedAt >= turnMs) {
        await new Promise<void>((resolve) => clock.nextTurn(resolve))
        turnStartedAt = clock.now()
      }
      if (this.#isCancelled) return
      this.blocksRead += 1
      this.#folder.onRecovered(block)
      const [startedAt, frames] = [clock.now(), this.#frames]
      await this.#play(block).catch((error: unknown) => {
        throw placed(error, block)
      })
      if (this.#isCut) return
      this.#options.onBlock?.(block)
      if (this.#frames > frames) this.workMs += clock.now() - startedAt
      this.#readBytes += blockHeaderBytes + block.body.length
    }
  }

  async #play({ entries }: FileBlock): Promise<void> {
    const [note, player, replica] = [this.#note, this.#player, this.#replica]
    const last = entries.findLast((entry) => entry.type === 'input')?.position ?? 0
    const isCareful = last > replica.frames && note.beginFrames(replica.frames + 1, last)
    for (const entry of entries) {
      this.#isCut = entry.type === 'input' && entry.position > (this.#options.until ?? Infinity)
      if (this.#isCut) break
      this.#completed.add(entry)
      this.committed.add(entry)
      this.folders.add(entry)
      if (entry.type === 'mark') this.flags = entry
      const position = player.isNew(entry) ? entry.position : 0
      if (position > 0) this.#frames += 1
      if (player.isNew(entry) && position === note.suspect) await this.#onSuspect(entry)
      if (this.#isCancelled) return
      const reviewed = player.isNew(entry) ? this.#review(entry) : entry
      if (position > 0 && isCareful) note.beginFrame(position)
      const isSkipped = note.skipped.includes(position)
      this.isSalvaged ||= isSkipped
      if (position > 0) this.#verifyState()
      replica.isMuted = !isSkipped
      if (isCareful) replica.onCall = (index) => note.beginFrame(position, index)
      try {
        player.apply(reviewed, isSkipped)
      } finally {
        replica.isMuted = false
        replica.onCall = undefined
      }
      note.completed = Math.max(note.completed, position)
      if (player.difference && !this.#acceptsResults) await this.#onDifference(player.difference)
    }
    if (isCareful) note.beginFrames(0, 0)
    replica.sources.computeChecksums()
  }

  #onDifference({ position, text }: ResultDifference): Promise<void> {
    const frameNo = position - this.#replica.formerFrames
    return this.#blockForResults(`${text} in frame ${frameNo} differs from the one that was given`)
  }

  /** A crash can leave the last frames without digests, although they were answered. */
  async #checkLastFrames(): Promise<void> {
    const count = this.#player.unverifiableFrames
    if (count === 0 || this.#acceptsResults) return
    const problem = `the code has changed, and the log lacks the results of its last ${count} frames`
    await this.#blockForResults(problem)
  }

  #verifyState(): void {
    try {
      this.#states?.verify()
    } catch {
      // A failing `snapshot` or a short heap says nothing against the state.
      this.#states = undefined
    }
  }

  /** A snapshot alone needs no check, and may have been migrated. */
  async #checkState(): Promise<void> {
    if (this.#frames === 0 || this.isSalvaged || this.#isCancelled) return
    this.#verifyState()
    const difference = this.#states?.difference
    if (difference !== undefined) await this.#blockForResults(difference)
  }

  async #blockForResults(problem: string): Promise<void> {
    const remedy = this.#player.hasForeignFrames
      ? 'start the former code once'
      : 'the code is unchanged, so a handler depends on something else, such as a file, the ' +
        'environment, a clock or randomness; put that back if you can, start this member once'
    const text =
      `the replay of ${this.#folder.place.folder} has stopped, and no file is changed: ${problem}; ` +
      `${remedy} and close it cleanly, which leaves a snapshot, or force this ` +
      'member to accept the results of the present code'
    await this.#block(new PairError('ERR_HOTPAIR_RESULTS_DIFFER', text), true)
    this.#acceptsResults = true
  }

  /** Returns `entry` without the calls that are skipped. */
  #review(entry: InputEntry): InputEntry {
    const [note, { suspects }, { position }] = [this.#note, this.#replica, entry]
    if (!note.hasSuspects && suspects.inherited.length === 0) return entry
    const frameNo = this.#replica.frameNo + 1
    const hung = suspects.findInherited(entry, frameNo)
    if (hung !== undefined && this.#options.onSuspect !== 'halt') note.skipQuery(position, hung)
    const isSkipped = note.skipped.includes(position)
    const call = position === note.suspect ? note.suspectCall : undefined
    for (const index of isSkipped ? [call] : note.skippedQueries(position)) {
      suspects.blame(entry, {
        frameNo,
        index,
        isSkipped,
        victim: 'an earlier start of this member',
      })
      this.#hasSkipped = true
    }
    const screened = this.#hasSkipped && !isSkipped ? suspects.screen(entry) : entry
    this.#player.isAltered ||= screened !== entry
    return screened
  }

  async #onSuspect(entry: InputEntry): Promise<void> {
    // It runs no handler, so the deaths have another cause, such as a lack of memory.
    if (this.#replica.machine.traits.replicates === 'outcomes') return
    const { onSuspect } = this.#options
    const { suspects, frameNo } = this.#replica
    const { position } = entry
    const index = this.#note.suspectCall
    const isQuery = index !== undefined && suspects.callsAt(entry, index)[0]?.kind === 'query'
    if (isQuery && onSuspect !== 'halt') return this.#note.skipQuery(position, index)
    if (onSuspect !== 'skip') {
      const text =
        `recovery has crashed or hung twice in ${suspects.describe(entry, frameNo + 1, index)}, and stops ` +
        `before it because onSuspect is '${onSuspect}'; fix the application, or force this ` +
        'member to continue without the frame'
      await this.#block(new PairError('ERR_HOTPAIR_SUSPECT', text), true)
    }
    if (!this.#isCancelled) this.#note.skipped.push(position)
  }
}

/** Names the file in an error of the player. */
function placed(error: unknown, { path, offset }: FileBlock): PairError {
  const { code, message } = asPairError(error, 'ERR_HOTPAIR_STORAGE_DAMAGED')
  if (code === 'ERR_HOTPAIR_STORAGE_DAMAGED') return damageError(path, offset, message)
  return new PairError(code, `${path} cannot be used: ${message}`, { cause: error })
}
