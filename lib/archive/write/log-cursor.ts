/** Cuts the committed part of a member's log into pieces. No piece has entries of two files. */

import { bodyOf } from '../../files/log-file.js'
import type { StoredFile, TermFiles } from '../../ports/archive.js'
import { damageError, readBlocks } from '../../storage/read-blocks.js'
import { blockHeaderBytes, type JournalHead } from '../../wire/journal.js'
import { codeKey, hasTables } from '../../wire/settings.js'
import { type InputEntry, type StorageEntry, storageStart } from '../../wire/storage-entries.js'
import {
  type ArchivePlace,
  bodyOfAll,
  isFraming,
  isResults,
  objectBytes,
  type Piece,
  type Point,
} from '../format.js'
import type { HeldFiles } from './held-files.js'

export interface CursorParts extends Pick<ArchivePlace, 'crc32c'> {
  readonly files: HeldFiles
}

export interface FilledPiece extends Piece {
  readonly bodies: readonly Uint8Array[]
}

export class LogCursor {
  /** The end of the last piece. */
  end: Point
  /** The number of the log that is being read. */
  no: number
  /** The piece with which each log begins, by its number. */
  readonly firstPieces: Map<number, number> = new Map()
  readonly #parts: CursorParts
  /** The next entry: the offset of its block, and its index there. */
  #offset = storageStart.length
  #index = 0
  #epoch: number
  #head: JournalHead | undefined
  #seq = 0
  /** It continues frames that another process has archived. */
  #isContinuing = false
  /** What has been read since the last piece. */
  #next = emptyPiece()

  /** Begins with the log that has the number of `start`. */
  constructor(parts: CursorParts, { no, position }: StoredFile) {
    const { epoch, frameEpoch, frames } = position
    this.#parts = parts
    this.no = no
    this.#epoch = epoch
    this.end = { frameEpoch, frames, at: 0, checksum: 0 }
    this.firstPieces.set(no, 0)
  }

  /** Begins right after the last frame of `point`. Undefined if `logs` do not have that frame. */
  static async after(
    parts: CursorParts,
    logs: readonly StoredFile[],
    point: Point,
  ): Promise<LogCursor | undefined> {
    const log = logs.findLast(({ position }) => position.frames < point.frames)
    if (log === undefined) return undefined
    const cursor = new LogCursor(parts, log)
    const isReached = () => (cursor.#next.last?.position ?? cursor.end.frames) >= point.frames
    while (!isReached() && cursor.#offset < log.bytes) {
      await cursor.#read(log, isReached)
      cursor.#take()
    }
    cursor.#seq = 0
    cursor.#isContinuing = true
    cursor.firstPieces.clear()
    const { frames, checksum } = cursor.end
    return frames === point.frames && checksum === point.checksum ? cursor : undefined
  }

  /**
   * Resolves with `'ended'` if only a snapshot can follow. Rejects if a file cannot be read, and may
   * then be called again.
   */
  async next({ logs, snapshot, term }: TermFiles): Promise<FilledPiece | 'idle' | 'ended'> {
    // A renumbering depends on the deliveries that this member knows of, which the archive may not.
    const endsHere = (entry?: StorageEntry) => this.#isContinuing && entry?.type === 'renumber'
    const stopsAt = (entry: StorageEntry) =>
      endsHere(entry) || (entry.type === 'input' && entry.position > term.committed)
    const oldest = logs[0]?.no ?? snapshot?.no ?? 0
    for (const no of this.firstPieces.keys()) if (no < oldest) this.firstPieces.delete(no)
    for (const log of logs.filter(({ no }) => no >= this.no)) {
      if (log.no !== this.no) break
      const stop = await this.#read(log, stopsAt)
      const isFinished = this.#offset >= log.bytes && log !== logs.at(-1)
      const { isUrgent, bytes } = this.#next
      if (isUrgent || bytes >= (isFinished ? 1 : objectBytes)) return this.#take()
      if (!isFinished) return endsHere(stop) ? 'ended' : 'idle'
      this.no += 1
      this.#offset = storageStart.length
      this.firstPieces.set(this.no, this.#seq)
    }
    return this.no < oldest ? 'ended' : 'idle'
  }

  /** Reads until the log ends, the piece is full or it `stopsAt` an entry, which is returned. */
  async #read(
    log: StoredFile,
    stopsAt: (entry: StorageEntry) => boolean,
  ): Promise<StorageEntry | undefined> {
    if (this.#offset >= log.bytes) return undefined
    const place = { disk: this.#parts.files.diskOf(log), crc32c: this.#parts.crc32c }
    for await (const { entries, body } of readBlocks(place, { ...log, from: this.#offset })) {
      const [first] = entries
      if (first?.type === 'head') this.#head = first
      else if (!isFraming(first)) {
        const stop = this.#addBlock(entries, body, stopsAt)
        if (stop) return stop
      }
      this.#offset += blockHeaderBytes + body.length
      this.#index = 0
      if (this.#next.bytes >= objectBytes) return undefined
    }
    if (this.#offset >= log.bytes) return undefined
    throw damageError(log.path, this.#offset, 'a block is missing or fails its checksum')
  }

  #addBlock(
    entries: readonly StorageEntry[],
    body: Uint8Array,
    stopsAt: (entry: StorageEntry) => boolean,
  ): StorageEntry | undefined {
    const [next, from] = [this.#next, this.#index]
    for (const entry of entries.slice(from)) {
      if (stopsAt(entry)) break
      this.#index += 1
      if (entry.type === 'epoch') this.#epoch = entry.epoch
      next.isUrgent ||= entry.type !== 'part' || isResults(entry)
      if (entry.type !== 'input') continue
      next.first ??= entry
      next.last = entry
      next.frameEpoch = this.#epoch
    }
    const isWhole = this.#index - from === entries.length
    const taken = isWhole ? body : bodyOfAll(entries.slice(from, this.#index))
    if (taken.length > 0) next.bodies.push(taken)
    next.bytes += taken.length
    return entries[this.#index]
  }

  #take(): FilledPiece {
    const { bodies, first, last, frameEpoch } = this.#next
    const after = this.end.frames
    if (last) {
      const checksum = this.#checksumOf(last)
      this.end = { frameEpoch, frames: last.position, at: Math.floor(last.stamp), checksum }
    }
    if (this.#head) bodies.unshift(bodyOf(this.#head))
    this.#next = emptyPiece()
    const firstAt = Math.floor(first?.stamp ?? this.end.at)
    return { ...this.end, seq: this.#seq++, after, firstAt, bodies }
  }

  /** Only the frames of tables apply in the same way under any code. */
  #checksumOf(frame: InputEntry): number {
    const settings = this.#head?.settings ?? {}
    const keys = hasTables(settings) ? ['state'] : ['state', 'appVersion', codeKey]
    const program = Buffer.from(JSON.stringify(keys.map((key) => settings[key])))
    return this.#parts.crc32c(Buffer.concat([bodyOf(frame), program]))
  }
}

function emptyPiece(): {
  readonly bodies: Uint8Array[]
  bytes: number
  /** Digests of an idle state are not worth a request. */
  isUrgent: boolean
  first?: InputEntry
  last?: InputEntry
  frameEpoch: number
} {
  return { bodies: [], bytes: 0, isUrgent: false, frameEpoch: 0 }
}
