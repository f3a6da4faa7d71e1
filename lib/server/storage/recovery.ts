/**
 * Rebuilds a replica from its storage folder, in turns, so that status requests are answered
 * meanwhile. It changes no snapshot or log.
 *
 * A frame may crash the process or hang it until it is killed. A note in the folder therefore names
 * the frames being replayed. A process can die in any frame for other reasons, so one death only
 * makes the next attempt note these frames one by one. A second death there makes a frame *suspect*.
 */

import { asPairError, PairError } from '../../api/errors.js'
import type { RecoveryProgress } from '../../api/status.js'
import type { ClockPort } from '../../ports/clock.js'
import type { NoteWriter } from '../../ports/storage.js'
import { damageError, type FileBlock } from '../../store/read-blocks.js'
import { type StorageFolder, sizeOf } from '../../store/storage-folder.js'
import { noFlags } from '../../store/storage-log.js'
import { blockHeaderBytes } from '../../wire/journal.js'
import type { LogFlags } from '../../wire/storage-entries.js'
import { turnMs } from '../input/flow-control.js'
import type { Replica } from '../replica/replica.js'
import type { LogPlayer } from './player.js'

interface RecoveryOptions {
  readonly clock: ClockPort
  readonly onSuspect: 'retry' | 'skip' | 'halt'
  /**
   * The log cannot be replayed further. Resolves if the operator gives up what is in the way, which
   * only `isSalvageable` allows.
   */
  readonly onBlocked: (error: PairError, isSalvageable: boolean) => Promise<void>
}

export class Recovery<State> {
  /** The claims of the last mark that was read, as far as they still hold. */
  flags: LogFlags = noFlags
  /** Part of the log was given up. */
  isSalvaged = false
  readonly #folder: StorageFolder
  readonly #replica: Replica<State>
  readonly #player: LogPlayer<State>
  readonly #options: RecoveryOptions
  readonly #note: ReplayNote
  readonly #totalBytes: number
  #readBytes = 0
  #frames = 0
  #isCancelled = false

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
    this.#note = new ReplayNote(folder)
    this.#totalBytes = sizeOf(folder.chain) + (folder.snapshot?.bytes ?? 0)
  }

  get progress(): RecoveryProgress {
    return { bytes: this.#readBytes, totalBytes: this.#totalBytes, frames: this.#frames }
  }

  /** Resolves with false if it was cancelled. While blocked, only `onBlocked` can end the wait. */
  async run(): Promise<boolean> {
    await this.#note.open()
    try {
      await this.#replay()
    } catch (error) {
      const problem = asPairError(error, 'ERR_HOTPAIR_STORAGE_DAMAGED')
      const isDamage = problem.code === 'ERR_HOTPAIR_STORAGE_DAMAGED'
      await this.#block(problem, isDamage && this.#replica.current !== undefined)
    }
    await this.#note.close()
    if (this.isSalvaged || this.#player.mismatch !== undefined) {
      this.flags = { ...this.flags, isComplete: false, isClosed: false }
    }
    return !this.#isCancelled
  }

  /** The replica is not touched afterwards. */
  cancel(): void {
    this.#isCancelled = true
  }

  async #block(error: PairError, isSalvageable: boolean): Promise<void> {
    if (!this.#isCancelled) await this.#options.onBlocked(error, isSalvageable)
    this.isSalvaged = true
    if (error.code !== 'ERR_HOTPAIR_SUSPECT') this.flags = noFlags
  }

  async #replay(): Promise<void> {
    const { clock } = this.#options
    let turnStartedAt = clock.now()
    for await (const block of this.#folder.read()) {
      if (clock.now() - turnStartedAt >= turnMs) {
        await new Promise<void>((resolve) => clock.nextTurn(resolve))
        turnStartedAt = clock.now()
      }
      if (this.#isCancelled) return
      await this.#play(block).catch((error: unknown) => {
        throw placed(error, block)
      })
      this.#readBytes += blockHeaderBytes + block.body.length
    }
  }

  async #play({ entries }: FileBlock): Promise<void> {
    const [note, player, replica] = [this.#note, this.#player, this.#replica]
    const last = entries.findLast((entry) => entry.type === 'input')?.position ?? 0
    const isCareful = last > replica.frames && note.beginFrames(replica.frames + 1, last)
    for (const entry of entries) {
      if (entry.type === 'mark') this.flags = entry
      const position = player.isNew(entry) ? entry.position : 0
      if (position > 0) this.#frames += 1
      if (position > 0 && position === note.suspect) await this.#onSuspect(position)
      if (this.#isCancelled) return
      if (position > 0 && isCareful) note.beginFrame(position)
      const isSkipped = note.skipped.includes(position)
      this.isSalvaged ||= isSkipped
      replica.isMuted = !isSkipped
      try {
        player.apply(entry, isSkipped)
      } finally {
        replica.isMuted = false
      }
    }
    if (isCareful) note.beginFrames(0, 0)
    replica.sources.computeChecksums()
  }

  async #onSuspect(position: number): Promise<void> {
    const { onSuspect } = this.#options
    this.#note.beginFrame(position)
    if (onSuspect !== 'skip') {
      const text =
        `recovery has crashed or hung twice in frame ${this.#replica.frameNo + 1}, and stops ` +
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

/**
 * The note is an array of doubles: the first and last frame being replayed, whether a process has
 * died in them before, and the frames that are skipped. A disk that takes no note does not prevent
 * the recovery.
 */
class ReplayNote {
  /** The frame in which a second process died, or 0. */
  suspect = 0
  skipped: number[] = []
  readonly #folder: StorageFolder
  #writer: NoteWriter | undefined
  /** The frames in which the previous process died. */
  #previous = { from: 0, to: 0 }

  constructor(folder: StorageFolder) {
    this.#folder = folder
  }

  async open(): Promise<void> {
    const { place, notePath } = this.#folder
    const [from = 0, to = 0, isRepeat, ...skipped] = await this.#read().catch(() => [])
    this.#previous = { from, to }
    this.suspect = isRepeat === 1 ? from : 0
    this.skipped = skipped.filter((position) => position > 0)
    this.#writer = await place.disk.createNote(notePath).catch(() => undefined)
    this.#write(from, to, isRepeat === 1)
  }

  /** Returns true, instead of noting them, if these frames must be noted one by one. */
  beginFrames(from: number, to: number): boolean {
    if (from > 0 && from <= this.#previous.to && to >= this.#previous.from) return true
    this.#write(from, to, false)
    return false
  }

  beginFrame(position: number): void {
    this.#write(position, position, true)
  }

  /** Skipped frames stay noted until a snapshot replaces the log. */
  async close(): Promise<void> {
    const { place, notePath } = this.#folder
    this.#write(0, 0, false)
    await this.#writer?.close().catch(() => {})
    if (this.skipped.length === 0) await place.disk.remove(notePath).catch(() => {})
  }

  async #read(): Promise<number[]> {
    const reader = await this.#folder.place.disk.open(this.#folder.notePath)
    const bytes = await reader.read(0, reader.size - (reader.size % 8)).finally(reader.close)
    return [...new Float64Array(bytes.slice().buffer)]
  }

  #write(from: number, to: number, isRepeat: boolean): void {
    try {
      const { buffer } = Float64Array.of(from, to, Number(isRepeat), ...this.skipped)
      this.#writer?.write(new Uint8Array(buffer))
    } catch {
      // See the class comment.
    }
  }
}
