/**
 * The background work on a member's files: the scrubber, the repair of damage and gaps, and the end note.
 *
 * Damage: a member that logs is repaired by its `Compaction`, which makes the damaged file obsolete while
 * the log continues. One that waits at a cold start has no log yet, so its snapshot is written here.
 *
 * A gap: the log lacks entries after failed writes or lost files, so it begins again with a snapshot.
 */

import { PairError, reasonOf } from '../api/errors.js'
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
/** The wait between attempts to close a gap, in intervals of the log. It doubles while they fail. */
const minGapTicks = 10
const maxGapTicks = 600

interface UpkeepParts {
  readonly folder: StorageFolder
  readonly log: StorageLog
  readonly flags: Flags
  readonly clock: ClockPort
  readonly room: Room
  readonly segmentBytes: number
  /** Whether the replica has a state that the files are meant to reproduce. */
  hasState(): boolean
  /** Nothing is being recovered, and nothing has been logged. */
  isWaiting(): boolean
  /** The state as of the end of the log. May throw. */
  capture(): StateSnapshot | undefined
  cancelCompaction(): void
  /** Begins a new log with a snapshot as of the end of the present one. The gap stays if that fails. */
  replaceLog(): void
  fault(error: PairError): void
}

export class Upkeep {
  /** Changes whenever part of a snapshot is written. */
  writes = 0
  readonly scrubber: Scrubber
  readonly endNote: EndNoteWriter
  readonly #parts: UpkeepParts
  /** As of the last tick. */
  #wasSolo = false
  /** Set while damage is being repaired, so that repairs do not overlap. It never rejects. */
  #repairing: Promise<void> | undefined
  /** A repair of damage is due when this is not positive. */
  #waitTicks = 0
  /** An attempt is due when `ticks` reaches `waitTicks`, unless the previous one `isProbing` the disk. */
  #gap = { ticks: 0, waitTicks: minGapTicks, isProbing: false }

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

  /**
   * The state is in memory only, as after a gap, and a snapshot is due at once. A member that is
   * still waiting writes nothing yet, because an operator may be bringing back a newer disk.
   */
  onFilesLost(change: string): void {
    const { folder, log, clock, isWaiting, fault } = this.#parts
    log.openGap(change)
    this.#gap.ticks = this.#gap.waitTicks
    const remedy = isWaiting()
      ? 'this member reads a newer state from there, and otherwise writes its own when it continues or closes'
      : 'this member writes it again from memory'
    const text = `the storage folder ${folder.place.folder} has lost the state: ${change}; ${remedy}`
    clock.defer(() => fault(new PairError('ERR_HOTPAIR_STORAGE', text)))
  }

  /**
   * Call at each interval of the log while it has a gap. A snapshot pauses the member, so it is taken
   * only if the disk has room for the last one.
   */
  tryToCloseGap(): void {
    const { folder, log, flags, clock, segmentBytes, cancelCompaction, replaceLog } = this.#parts
    const gap = this.#gap
    gap.ticks += 1
    if (gap.ticks < gap.waitTicks || gap.isProbing || log.isWriting) return
    gap.isProbing = true
    cancelCompaction()
    const done = (failure?: string) =>
      clock.defer(() => {
        const hasRoom = failure === undefined
        if (!hasRoom && log.hasGap) log.openGap(failure)
        if (hasRoom && log.hasGap && !flags.isClosing) replaceLog()
        const isInVain = hasRoom && log.hasGap
        const waitTicks = isInVain ? Math.min(maxGapTicks, 2 * gap.waitTicks) : minGapTicks
        this.#gap = { ticks: 0, waitTicks, isProbing: false }
      })
    folder.probe(Math.min(segmentBytes, folder.snapshot?.bytes ?? 1)).then(
      () => done(),
      (error: unknown) => done(reasonOf(error)),
    )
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
