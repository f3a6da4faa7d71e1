/**
 * The files of a member's `storage` (docs/PROTOCOL.md#storage-format). `N.snapshot` is the state at the start
 * of `N.log`, and each log continues the previous one. The newest snapshot and the logs from its
 * number on are the *chain*, which recovery reads. Earlier logs serve a returning peer.
 *
 * A file gets its name only once its first write is on the disk. So the only thing that a crash can
 * leave behind is a torn tail in the last log, and anything else is damage.
 *
 * Someone else may delete or replace the files at any time. So each change by name begins with a
 * `check`, and after a *loss* nothing is changed until the folder has been locked and inspected again.
 */

import { basename, join } from 'node:path'
import { PairError } from '../api/errors.js'
import { bodyOf, LogFile } from '../files/log-file.js'
import type { FileReader, FileStats, StoragePlace } from '../ports/storage.js'
import type { JournalHead } from '../wire/journal.js'
import {
  findLastMark,
  type LinkEntry,
  type LogFlags,
  type MarkEntry,
  storageBlocks,
  storageStart,
} from '../wire/storage-entries.js'
import {
  copyError,
  type EndNote,
  isAheadOf,
  type NotedFile,
  readEndNotes,
  removeCopiedNotes,
} from './end-note.js'
import type { RevocableFlag } from './flags.js'
import { type CheckScope, FolderWatch } from './folder-watch.js'
import { LogTail } from './log-tail.js'
import {
  checkVersion,
  damageError,
  edgeBytes,
  type FileBlock,
  readBlocks,
  readError,
  readSnapshotFile,
} from './read-blocks.js'

const namePattern = /^(\d{10})\.(snapshot|log)$/
const leftoverPattern = /^\d{10}\.\w+(\.\w+)?\.tmp$/
const noteName = 'recovery.note'
/** An empty file of such a name overrides that flag of the last mark. */
const revocations = { isSolo: 'not-solo', isComplete: 'not-complete' } as const

/** An empty file of this name says that the state is a restored backup, until the next write. */
export const restoredName = 'restored'
/** An empty file of this name says that the files before the newest snapshot must be set aside. */
const setAsideName = 'set-aside'
/** An empty file of this name says that the files continue a salvaged log, which has begun no epoch. */
const salvagedName = 'salvaged'

export interface StorageFile extends NotedFile {
  readonly path: string
  /** See `FileStats`. */
  readonly id: string
  /** For a log, up to the end of its last intact block once that is known. */
  bytes: number
  /** The scrubber has found damage in it. */
  isDamaged?: boolean
}

export interface Segment extends StorageFile {
  /** Undefined if the start of the file is damaged. */
  readonly link: LinkEntry | undefined
}

export class StorageFolder {
  readonly place: StoragePlace
  snapshot: StorageFile | undefined
  /** All logs, oldest first. */
  segments: Segment[] = []
  /** What `read` has cut off the last log. */
  tornBytes = 0
  /** The names of the empty files that qualify the last mark, until the next. */
  readonly #revoked = new Set<string>()
  /** The highest number that a file has or may have. */
  #lastNo = 0
  readonly #watch: FolderWatch
  readonly #onLoss: (change: string) => void
  /** What recovery found at the end of the last log, until the next log has repeated it. */
  #tail: LogTail | undefined
  /** The change that was found, until the folder is reclaimed. */
  #loss: string | undefined
  /** Work that began before a loss must not end after it. */
  #losses = 0
  #reclaiming: Promise<void> | undefined
  /** The snapshots and logs that `prune` renames instead of removing them. */
  readonly #precious = new Set<string>()
  #hasSetAsideFile = false
  /** The count of losses at which the folder was known to have no copied notes. */
  #ownedAt: number | undefined
  /** With two copies. `unmarked`: nothing has been written since, so the files still show the damage. */
  #salvage: 'unmarked' | 'marked' | undefined
  #pruning: Promise<unknown> | undefined
  /** See `beforeNextLog`. */
  #rewriting: Promise<unknown> | undefined

  /** `onLoss` is called when the files no longer hold the state. Only a new snapshot helps then. */
  constructor(place: StoragePlace, onLoss: (change: string) => void = () => {}) {
    this.place = place
    this.#onLoss = onLoss
    this.#watch = new FolderWatch(place, {
      needed: () => (this.snapshot ? [this.snapshot, ...this.chain] : []),
      isUnexpected: (name) => Number(namePattern.exec(name)?.[1]) > this.#lastNo,
    })
  }

  /** Someone has changed the files, and the folder has not been reclaimed or reopened since. */
  get hasLoss(): boolean {
    return this.#loss !== undefined
  }

  /** Whether recovered entries have yet to be written again; see `LogTail`. */
  get hasUnprovenEntries(): boolean {
    return (this.#tail?.bodies.length ?? 0) > 0
  }

  /** The last epoch that is certainly on the disk, while there are such entries. */
  get provenEpoch(): number | undefined {
    return this.hasUnprovenEntries ? this.#tail?.proven?.mark.epoch : undefined
  }

  /** What the recovered log would say if its last write turned out not to be on the disk. */
  get provenFlags(): LogFlags | undefined {
    const mark = this.#tail?.proven?.mark
    return mark && this.validFlags(mark)
  }

  get isEmpty(): boolean {
    return this.snapshot === undefined && this.segments.length === 0
  }

  get isSalvaged(): boolean {
    return this.#salvage !== undefined && this.place.copies === 2 && !this.isRestored
  }

  get isRestored(): boolean {
    return this.#revoked.has(restoredName) && this.chain.length === 0
  }

  /** The logs that follow the snapshot. */
  get chain(): readonly Segment[] {
    return this.segments.filter(({ no }) => no >= (this.snapshot?.no ?? 0))
  }

  get bytes(): number {
    return sizeOf(this.segments) + (this.snapshot?.bytes ?? 0)
  }

  get notePath(): string {
    return join(this.place.folder, noteName)
  }

  pathOf(no: number, kind: 'snapshot' | 'log'): string {
    return join(this.place.folder, `${String(no).padStart(10, '0')}.${kind}`)
  }

  // Reading

  /** Lists the files and checks whose they are. Writes nothing. */
  async open(): Promise<void> {
    const { disk, folder } = this.place
    const names = [...(await disk.list(folder))].sort()
    this.#noteEmptyFiles(names)
    for (const name of names) {
      const [, digits, kind] = namePattern.exec(name) ?? []
      if (digits === undefined) continue
      const [no, path] = [Number(digits), join(folder, name)]
      const reader = await disk.open(path)
      const { link, writer } = await this.#readStart(path, reader).finally(() => reader.close())
      const previous = this.segments.at(-1)
      if (link && previous?.no === no - 1 && link.previousBytes > 0) {
        previous.bytes = link.previousBytes
      }
      const file = { no, path, id: reader.id, bytes: reader.size, writer }
      if (kind === 'log') this.segments.push({ ...file, link })
      else this.snapshot = file
      this.#lastNo = Math.max(this.#lastNo, no)
    }
    for (const name of this.#hasSetAsideFile ? names : []) {
      if (Number(namePattern.exec(name)?.[1]) < (this.snapshot?.no ?? 0)) this.#precious.add(name)
    }
  }

  /** After a loss, takes the files that are there now for this member's own. */
  async reopen(): Promise<void> {
    await this.place.lock?.acquire()
    this.snapshot = undefined
    this.segments = []
    this.#revoked.clear()
    await this.open()
    await this.place.disk.sync(this.place.folder)
    this.#loss = undefined
  }

  #noteEmptyFiles(names: readonly string[]): void {
    for (const name of [...Object.values(revocations), restoredName]) {
      if (names.includes(name)) this.#revoked.add(name)
    }
    this.#hasSetAsideFile = names.includes(setAsideName)
    this.#salvage = names.includes(salvagedName) ? 'marked' : undefined
  }

  async #readStart(path: string, reader: FileReader): Promise<Pick<Segment, 'link' | 'writer'>> {
    const start = await reader.read(0, edgeBytes)
    checkVersion(path, start, this.place.crc32c)
    const blocks = storageBlocks(this.place.crc32c)
    blocks.push(start.subarray(storageStart.length))
    const [head, link] = [blocks.next()?.entries[0], blocks.next()?.entries[0]]
    if (head?.type !== 'head') return { link: undefined, writer: undefined }
    checkOwner(path, head, this.place.head)
    return { link: link?.type === 'link' ? link : undefined, writer: writerOf(head) }
  }

  /**
   * Yields the blocks of the chain, without the logs from `before` on. Throws
   * `ERR_HOTPAIR_STORAGE_DAMAGED` once it reaches damage.
   */
  async *read(
    before: number = Number.POSITIVE_INFINITY,
    reusesPages = false,
  ): AsyncGenerator<FileBlock> {
    const { snapshot, chain } = this
    const missing = (path: string) => damageError(path, 0, 'the file is missing')
    if (snapshot === undefined) throw missing(this.pathOf(chain[0]?.no ?? 1, 'snapshot'))
    const hasMark = yield* readSnapshotFile(this.place, { ...snapshot, reusesPages })
    // Only a snapshot that replaced the state exists before its log does.
    if (!hasMark && chain.length === 0) throw missing(this.pathOf(snapshot.no, 'log'))
    for (const [index, segment] of chain.entries()) {
      if (snapshot.no + index >= before) return
      if (segment.no !== snapshot.no + index) throw missing(this.pathOf(snapshot.no + index, 'log'))
      yield* this.#readLog(segment, index === chain.length - 1)
    }
  }

  /** The blocks of the last `count` logs, as far as they are intact. */
  async *readLastLogs(count: number): AsyncGenerator<FileBlock> {
    for (const segment of this.chain.slice(-count)) yield* readBlocks(this.place, segment)
  }

  async *#readLog(segment: Segment, isLast: boolean): AsyncGenerator<FileBlock> {
    const { end, hasMark } = yield* readBlocks(this.place, { ...segment, checksOffsets: true })
    if (end === segment.bytes && hasMark) return
    // Writes do not overlap, so a later one proves that this part had reached the disk.
    const laterMark = () => this.#lastMark(segment, end).catch(unreadable(segment.path, end))
    const isTorn = isLast && hasMark && ((await laterMark())?.syncedBytes ?? 0) <= end
    if (!isTorn) throw damageError(segment.path, end, 'a block is missing or fails its checksum')
    this.tornBytes = segment.bytes - end
    segment.bytes = end
  }

  /** Forgets what an earlier recovery has found. */
  beginRecovery(): void {
    this.#tail = undefined
  }

  /** Call with each block that a recovery takes from `read`, so that the next log can continue it. */
  onRecovered(block: FileBlock): void {
    const last = this.segments.at(-1)
    if (block.path !== last?.path) return
    this.#tail ??= new LogTail(last.no)
    this.#tail.add(block)
  }

  /** Removes the revoked flags from those of a mark. */
  validFlags(mark: LogFlags): LogFlags {
    const { isSolo, isComplete, isClosed, areAccepted, isUnmatched, isWithholding } = mark
    const isWhole = !this.#revoked.has(revocations.isComplete)
    return {
      isSolo: isSolo && !this.#revoked.has(revocations.isSolo),
      isComplete: isComplete && isWhole,
      isClosed: isClosed && isWhole,
      ...(areAccepted && { areAccepted }),
      ...(isUnmatched && { isUnmatched }),
      ...(isWithholding && { isWithholding }),
      ...(mark.hasDiverged && { hasDiverged: true }),
    }
  }

  /**
   * The last mark of the last file, however damaged the files are before it. If they have lost their
   * end, it is the mark of the end note, which may be a second older than the last one written,
   * and so is not complete. Nor is that of the file before a log whose only mark is damaged.
   */
  async lastMark(): Promise<MarkEntry | undefined> {
    const mark = await this.#lastFoundMark()
    const note = (await readEndNotes(this.place)).notes.find((each) =>
      this.#fallsShortOf(each, mark),
    )
    if (note) return { ...note.mark, isComplete: false }
    const before = [this.snapshot, ...this.chain].at(-2)
    if (mark !== undefined || before === undefined) return mark
    const earlier = await this.markAtEnd(before)
    return earlier && { ...earlier, isComplete: false }
  }

  /** Call after `read`. Throws `ERR_HOTPAIR_STORAGE_DAMAGED` if the files have lost their end, or may have. */
  async checkEnd(): Promise<void> {
    const { notes, isCopy } = await readEndNotes(this.place)
    if (isCopy && !this.isRestored) throw copyError(this.place)
    if (this.#salvage === 'marked' && this.isSalvaged)
      throw damageError(join(this.place.folder, salvagedName), 0, 'a force has not finished')
    for (const note of notes) {
      const { no, bytes } = note.log
      const log = this.chain.find((each) => each.no === no)
      if (log && log.bytes >= bytes) continue
      const mark = await this.#lastFoundMark().catch(unreadable(this.place.folder, 0))
      if (!this.#fallsShortOf(note, mark)) continue
      const what = log ? 'its intact part ends there' : 'the file is missing'
      throw damageError(
        this.pathOf(no, 'log'),
        log?.bytes ?? 0,
        `${what}, but it had ${bytes} bytes`,
      )
    }
  }

  #fallsShortOf(note: EndNote, mark: MarkEntry | undefined): boolean {
    const { snapshot, chain } = this
    return !this.isRestored && isAheadOf(note, { snapshot, log: chain.at(-1), mark })
  }

  async #lastFoundMark(): Promise<MarkEntry | undefined> {
    const log = this.chain.at(-1)
    // A torn write can leave more than the edge after the last mark.
    if (log !== undefined) return (await this.markAtEnd(log)) ?? this.#lastMark(log, 0)
    return this.snapshot && this.markAtEnd(this.snapshot)
  }

  markAtEnd(file: StorageFile): Promise<MarkEntry | undefined> {
    return this.#lastMark(file, file.bytes - edgeBytes)
  }

  async #lastMark({ path, bytes }: StorageFile, from: number): Promise<MarkEntry | undefined> {
    const at = Math.max(0, from)
    const reader = await this.place.disk.open(path)
    const tail = await reader.read(at, bytes - at).finally(() => reader.close())
    return findLastMark(tail, at, this.place.crc32c)
  }

  // Damage that is found while the state is in memory

  /** Nothing may be sent from the files. */
  get hasDamage(): boolean {
    return this.snapshot?.isDamaged === true || this.segments.some(({ isDamaged }) => isDamaged)
  }

  /** A recovery would fail, until a new snapshot has made the damaged file obsolete. */
  get needsSnapshot(): boolean {
    return this.snapshot?.isDamaged === true || this.chain.some(({ isDamaged }) => isDamaged)
  }

  /** How much of `file` must consist of intact blocks. 0 if it is not in use, or known to be damaged. */
  verifiableBytes(file: StorageFile): number {
    if (file.isDamaged) return 0
    if (file === this.snapshot) return file.bytes
    const index = this.segments.findIndex(({ no }) => no === file.no)
    if (this.segments[index] !== file) return 0
    if (file.no === this.#tail?.no) return this.#tail.proven?.bytes ?? 0
    if (file.no >= (this.snapshot?.no ?? 0)) return file.bytes
    // No recovery has read an earlier log, so only the next one's link excludes a torn tail.
    const next = this.segments[index + 1]
    return next?.no === file.no + 1 ? (next.link?.previousBytes ?? 0) : 0
  }

  /** `prune` sets the file aside once it is obsolete. */
  onDamage(file: StorageFile): void {
    file.isDamaged = true
    this.#precious.add(basename(file.path))
  }

  /** Holds back `createLog` until `work` has ended, which may add the snapshot that it must follow. */
  beforeNextLog(work: Promise<void>): Promise<void> {
    this.#rewriting = work.catch(() => {})
    return work
  }

  // Changes by others

  /** Looks for a loss. Rejects if the disk fails. */
  async check(scope: CheckScope): Promise<void> {
    const losses = this.#losses
    if (this.#loss !== undefined) return
    const change = await this.#watch.findChange(scope)
    if (change === undefined || losses !== this.#losses) return
    this.#loss = change
    this.#losses += 1
    this.#tail = undefined
    this.#onLoss(change)
  }

  /** Rejects if there is a loss, or if there was one since `#losses` was `losses`. */
  async verify(losses: number = this.#losses): Promise<void> {
    await this.check('ends')
    this.#throwIfLost(losses)
  }

  #throwIfLost(losses: number): void {
    if (this.#loss === undefined && losses === this.#losses) return
    throw new Error(this.#loss ?? 'its files were deleted or replaced')
  }

  /** After a loss, makes the folder usable for a new snapshot. Rejects if it is someone else's. */
  async reclaim(): Promise<void> {
    if (this.#loss === undefined) return
    this.#reclaiming ??= this.#reclaim().finally(() => {
      this.#reclaiming = undefined
    })
    await this.#reclaiming
  }

  async #reclaim(): Promise<void> {
    const { disk, folder, lock } = this.place
    await lock?.acquire()
    const known = new Map([this.snapshot, ...this.segments].map((file) => [file?.path, file]))
    const names = await disk.list(folder)
    for (const name of names) {
      const digits = namePattern.exec(name)?.[1]
      if (digits === undefined) continue
      const path = join(folder, name)
      const reader = await disk.open(path)
      await this.#readStart(path, reader).finally(() => reader.close())
      const file = known.get(path)
      if (file?.id !== reader.id || reader.size < file.bytes) this.#precious.add(name)
      this.#lastNo = Math.max(this.#lastNo, Number(digits))
    }
    this.#noteEmptyFiles(names)
    this.snapshot = undefined
    this.segments = []
    this.#loss = undefined
  }

  // Writing

  /** Starts the next log with `bodies` and a mark. The caller closes the file. */
  async createLog(
    start: Omit<LinkEntry, 'type' | 'previousBytes'>,
    bodies: readonly Uint8Array[],
    mark: (at: number) => Uint8Array,
  ): Promise<LogFile> {
    const losses = this.#losses
    await this.#rewriting
    await this.verify()
    if (this.#salvage === 'unmarked') await this.#markSalvage()
    await this.#removeCopiedNotes(losses)
    const previous = this.chain.at(-1)
    const no = previous === undefined ? (this.snapshot?.no ?? 0) : previous.no + 1
    const path = this.pathOf(no, 'log')
    const tail = this.#tail?.no === previous?.no ? this.#tail : undefined
    const { epoch, frameEpoch, frames } = tail?.proven?.mark ?? start
    const previousBytes = tail?.proven?.bytes ?? previous?.bytes ?? 0
    const link: LinkEntry = { type: 'link', epoch, frameEpoch, frames, previousBytes }
    this.#lastNo = Math.max(this.#lastNo, no)
    // The recovered log may be a copy that nobody has synced.
    if (previous && tail) await this.place.disk.sync(previous.path)
    const file = await createStorageFile(this.place, `${path}.tmp`)
    try {
      await file.append(
        [headOf(this.place), bodyOf(link), ...(tail?.bodies ?? []), ...bodies],
        mark,
      )
      const { id } = await this.#publish(`${path}.tmp`, path, losses)
      if (previous) previous.bytes = previousBytes
      this.#tail = undefined
      this.segments.push({
        no,
        path,
        id,
        bytes: file.bytes,
        link,
        writer: writerOf(this.place.head),
      })
      return file
    } catch (error) {
      await file.close().catch(() => {})
      await this.place.disk.remove(`${path}.tmp`).catch(() => {})
      throw error
    }
  }

  /** A number for a snapshot that no existing log continues. */
  reserveNo(): number {
    this.#lastNo += 1
    return this.#lastNo
  }

  /** Has `write` create a temporary file, which then becomes snapshot `no`. */
  async addSnapshot(no: number, write: (path: string) => Promise<void>): Promise<void> {
    const { disk, head } = this.place
    const path = this.pathOf(no, 'snapshot')
    // A compaction process of a killed member may still be writing its own file.
    const temporary = `${path}.${head.incarnation.toString(36)}.tmp`
    const losses = this.#losses
    await this.verify()
    if (this.#salvage === 'unmarked') await this.#markSalvage()
    try {
      await write(temporary)
      await this.verify(losses)
      const { id, size } = await this.#publish(temporary, path, losses)
      if (no > (this.snapshot?.no ?? 0))
        this.snapshot = { no, path, id, bytes: size, writer: writerOf(head) }
      if (no > (this.#tail?.no ?? 0)) this.#tail = undefined
    } catch (error) {
      await disk.remove(temporary).catch(() => {})
      throw error
    }
    await this.#removeCopiedNotes(losses)
  }

  async #removeCopiedNotes(losses: number): Promise<void> {
    if (this.#ownedAt !== losses) await removeCopiedNotes(this.place)
    this.#ownedAt = losses
  }

  /** Call before a snapshot replaces files that must be kept. That also holds after a crash. */
  async setAside(): Promise<void> {
    for (const file of [this.snapshot, ...this.chain])
      if (file) this.#precious.add(basename(file.path))
    await this.#createEmptyFile(setAsideName)
    this.#hasSetAsideFile = true
  }

  /**
   * Removes what the newest snapshot has made obsolete, except the last `keptBytes` of logs. Files
   * that were set aside, or that someone else has put here, are renamed and never removed.
   */
  prune(keptBytes: number): Promise<void> {
    // Two at a time would both rename the same file.
    const done = Promise.resolve(this.#pruning).then(() => this.#prune(keptBytes))
    this.#pruning = done.catch(() => {})
    return done
  }

  async #prune(keptBytes: number): Promise<void> {
    const { disk, folder } = this.place
    await this.verify()
    const base = this.snapshot?.no ?? 0
    const earlier = this.segments.filter(({ no, isDamaged }) => no < base && !isDamaged)
    while (earlier.length > 0 && sizeOf(earlier) > keptBytes) earlier.shift()
    this.segments = [...earlier, ...this.chain]
    const names = await disk.list(folder)
    for (const name of [...names].sort()) {
      const [, digits = base, kind] = namePattern.exec(name) ?? []
      const path = join(folder, name)
      const isKept = kind === 'log' && earlier.some(({ no }) => no === Number(digits))
      if (Number(digits) >= base || isKept) continue
      const isTaken = names.includes(`${name}.replaced`)
      const aside = isTaken ? `${path}.${base}.replaced` : `${path}.replaced`
      await (this.#precious.has(name) ? disk.rename(path, aside) : disk.remove(path))
      this.#precious.delete(name)
    }
    if (!this.#hasSetAsideFile || this.#precious.size > 0) return
    await disk.remove(join(folder, setAsideName))
    this.#hasSetAsideFile = false
  }

  /** Removes the temporary files of an earlier run. Nothing may be being written. */
  async removeLeftovers(): Promise<void> {
    const { disk, folder } = this.place
    const leftovers = (await disk.list(folder)).filter((name) => leftoverPattern.test(name))
    for (const name of leftovers) await disk.remove(join(folder, name))
  }

  /** Call once a snapshot has replaced the frames that the note of a recovery refers to. */
  async removeNote(): Promise<void> {
    if (this.#loss === undefined) await this.place.disk.remove(this.notePath).catch(() => {})
  }

  /** Works on a full disk, which takes no new mark. */
  async revoke(flag: RevocableFlag): Promise<void> {
    await this.reclaim()
    this.#revoked.add(revocations[flag])
    await this.#createEmptyFile(revocations[flag])
  }

  /** Call when a force has salvaged the log. A start still finds it damaged, until `endSalvage`. */
  beginSalvage(): void {
    if (this.place.copies === 2) this.#salvage ??= 'unmarked'
  }

  /** Call when the member begins an epoch, or has its primary's state. */
  endSalvage(): void {
    if (this.#salvage === 'marked') this.#revoked.add(salvagedName)
    this.#salvage = undefined
  }

  async #markSalvage(): Promise<void> {
    await this.#createEmptyFile(salvagedName)
    if (this.#salvage === undefined) this.#revoked.add(salvagedName)
    else this.#salvage = 'marked'
  }

  async #createEmptyFile(name: string): Promise<void> {
    const { disk, folder } = this.place
    await this.verify()
    await (await disk.createSynced(join(folder, name))).close()
    await disk.sync(folder)
  }

  /** Call once a new mark is on the disk. A file that remains only makes the next start cautious. */
  async trustMarks(): Promise<void> {
    for (const name of this.#revoked) {
      this.#revoked.delete(name)
      await this.place.disk.remove(join(this.place.folder, name)).catch(() => {})
      // Or a power cut could bring it back, and keep the member from starting alone.
      await this.place.disk.sync(this.place.folder).catch(() => {})
    }
  }

  /** Resolves if the disk takes `bytes` more. */
  async probe(bytes: number): Promise<void> {
    await this.reclaim()
    await this.verify()
    const path = `${this.pathOf(0, 'log')}.tmp`
    const file = await this.place.disk.createSynced(path)
    try {
      await file.append([new Uint8Array(bytes)])
    } finally {
      await file.close()
      await this.place.disk.remove(path)
    }
  }

  /** Gives a complete file its name. */
  async #publish(from: string, to: string, losses: number): Promise<FileStats> {
    const { disk, folder } = this.place
    const stats = await disk.stat(from)
    if (stats === undefined) throw new Error(`${basename(from)} was deleted`)
    await disk.rename(from, to)
    await disk.sync(folder)
    this.#throwIfLost(losses)
    return stats
  }
}

function unreadable(path: string, offset: number): (cause: unknown) => never {
  return (cause) => {
    throw readError(path, offset, cause)
  }
}

function writerOf({ incarnation }: Pick<JournalHead, 'incarnation'>): string {
  return incarnation.toString(16)
}

export function sizeOf(files: readonly StorageFile[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0)
}

export async function createStorageFile(place: StoragePlace, path: string): Promise<LogFile> {
  return new LogFile(await place.disk.createSynced(path), storageStart, place.crc32c)
}

export function headOf({ head }: StoragePlace): Uint8Array {
  return bodyOf({ type: 'head', ...head })
}

/** Throws `ERR_HOTPAIR_STORAGE_FOREIGN` unless `found` names the expected pair and member. */
export function checkOwner(
  path: string,
  found: Pick<JournalHead, 'pair' | 'member'>,
  expected: Pick<JournalHead, 'pair' | 'member'>,
): void {
  if (found.pair === expected.pair && found.member === expected.member) return
  const owner = `member ${found.member} of the pair ${JSON.stringify(found.pair)}`
  const text = `${path} belongs to ${owner}; each member of each pair needs a storage folder of its own`
  throw new PairError('ERR_HOTPAIR_STORAGE_FOREIGN', text)
}
