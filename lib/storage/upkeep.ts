/**
 * The background work on a member's files: the scrubber, the repair of what it finds, and the end note.
 *
 * A member that logs is repaired by its `Compaction`, which makes the damaged file obsolete while the
 * log continues. One that waits at a cold start has no log yet, so its snapshot is written here.
 */

import { PairError } from '../api/errors.js'
import type { ClockPort } from '../ports/clock.js'
import type { Room } from '../server/replica/room.js'
import { EndNoteWriter } from './end-note-writer.js'
import type { Flags } from './flags.js'
import type { StorageFile, StorageFolder } from './folder.js'
import type { StorageLog } from './log.js'
import { Scrubber } from './scrubber.js'
import { blocksOf, type StateSnapshot, writeSnapshotFile } from './snapshot-file.js'

/** Between two attempts to repair. The snapshot of each pauses the member. */
const retryTicks = 60

interface UpkeepParts {
  readonly folder: StorageFolder
  readonly log: StorageLog
  readonly flags: Flags
  readonly clock: ClockPort
  readonly room: Room
  /** Whether the replica has a state that the files are meant to reproduce. */
  hasState(): boolean
  /** Nothing is being recovered, and nothing has been logged. */
  isWaiting(): boolean
  /** The state as of the end of the log. May throw. */
  capture(): StateSnapshot | undefined
  fault(error: PairError): void
}

export class Upkeep {
  /** Changes whenever part of a snapshot is written. */
  writes = 0
  readonly scrubber: Scrubber
  readonly endNote: EndNoteWriter
  readonly #parts: UpkeepParts
  #wasSolo = false
  #repairing: Promise<void> | undefined
  #waitTicks = 0

  constructor(parts: UpkeepParts) {
    this.#parts = parts
    this.endNote = new EndNoteWriter(parts.folder, parts.log)
    this.scrubber = new Scrubber(parts.folder, {
      mayRead: () => !parts.flags.isClosing && this.#areFilesCurrent && !parts.folder.needsSnapshot,
      onDamage: (file, error) => this.#onDamage(file, error),
    })
  }

  /** Call twice a second, after a check of the folder. */
  tick(): void {
    const { flags } = this.#parts
    if (flags.isClosing) return
    const { isSolo } = flags.current
    // These files have become the only copy.
    if (isSolo && !this.#wasSolo) this.scrubber.hurry('all')
    this.#wasSolo = isSolo
    this.#waitTicks -= 1
    if (this.#waitTicks <= 0) this.#repair()
    this.endNote.tick()
    this.scrubber.tick()
  }

  /** A closing member's last attempt. Never rejects. */
  async finishRepair(): Promise<void> {
    await this.#repairing
    this.#repair()
    await this.#repairing
  }

  get #areFilesCurrent(): boolean {
    const { folder, log, hasState, isWaiting } = this.#parts
    if (folder.hasLoss || log.failure !== undefined) return false
    return hasState() && (log.hasWritten || isWaiting())
  }

  #onDamage(file: StorageFile, cause: PairError): void {
    const { folder, clock, fault } = this.#parts
    folder.onDamage(file)
    const remedy = folder.needsSnapshot
      ? 'this member writes its state again from memory, and sets the file aside'
      : 'only a returning peer could need this log, so it is set aside'
    this.#waitTicks = 0
    const text = `${cause.message}; ${remedy}; check the disk`
    // As a fault, the code of `cause` says that the member cannot start from its files.
    clock.defer(() => fault(new PairError('ERR_HOTPAIR_STORAGE', text, { cause })))
  }

  #repair(): void {
    const { folder, isWaiting } = this.#parts
    if (this.#repairing || !folder.hasDamage || !this.#areFilesCurrent) return
    if (folder.needsSnapshot && !isWaiting()) return
    this.#waitTicks = retryTicks
    const repair = async () => {
      if (!folder.needsSnapshot) return folder.prune(Number.POSITIVE_INFINITY)
      if ((await this.#hasRoom()) && isWaiting()) await folder.beforeNextLog(this.#rewrite())
    }
    this.#repairing = repair()
      .catch(() => {})
      .finally(() => {
        this.#repairing = undefined
      })
  }

  /** Running out of memory would lose the only intact copy. */
  async #hasRoom(): Promise<boolean> {
    const { room } = this.#parts
    const { signal } = new AbortController()
    const bytes = room.fitsSnapshot(Infinity) ? Infinity : await room.scan(signal)
    return room.prepareSnapshot(bytes) === undefined
  }

  /** The snapshot claims what the recovered log did, so that the next start decides the same. */
  async #rewrite(): Promise<void> {
    const { folder, log, flags, capture, isWaiting } = this.#parts
    const { place } = folder
    const mark = { ...log.end, ...flags.ofReplica, isProcessed: true }
    const snapshot = capture()
    if (snapshot === undefined) return
    const onProgress = () => {
      this.writes += 1
      if (!isWaiting()) throw new Error('the member has begun to log')
    }
    const no = folder.reserveNo()
    try {
      // What looks like damage may be an operator's copy over these files, so none is removed.
      await folder.setAside()
      await folder.addSnapshot(no, (path) =>
        writeSnapshotFile(place, path, blocksOf(place, snapshot), { mark: () => mark, onProgress }),
      )
    } finally {
      snapshot.pages?.close()
    }
    await folder.prune(0)
  }
}
