/**
 * The *end note* says how far the newest log had reached the disk a moment ago. Without it, a log that
 * has lost its end looks like one whose last write was interrupted (docs/PROTOCOL.md#files).
 *
 * The note may outlive its files: an operator moves them away, or a release that ignores the note
 * replaces them. So it names the processes that wrote them, and says nothing about other files.
 *
 * With two copies, a log may stand alone for what it has acknowledged. A second note of the same format
 * therefore follows each write. It is not synced, so only a power cut falls back on the first.
 */

import { join } from 'node:path'
import { reasonOf } from '../api/errors.js'
import type { FileStats, Overwrite, OverwrittenFile, StoragePlace } from '../ports/storage.js'
import type { MarkEntry } from '../wire/storage-entries.js'

const version = 1
const noteName = 'log-end.note'
const lastWriteName = 'last-write.note'
const maxNoteBytes = 4_096
/** The second note is padded to this length. */
const lastWriteBytes = 1_024
/** The checksum in hex, and a space. */
const prefixBytes = 9

export interface NotedFile {
  readonly no: number
  readonly bytes: number
  /** The incarnation in the file's head, in hex. Undefined if that is damaged. */
  readonly writer: string | undefined
}

export interface EndNote {
  readonly snapshot: NotedFile
  /** Its `bytes` were on the disk, and ended with `mark`. */
  readonly log: NotedFile
  readonly mark: MarkEntry
}

/** What a folder has now. */
interface FoundEnd {
  readonly snapshot: NotedFile | undefined
  /** The last log of the chain, and the last intact mark. */
  readonly log: NotedFile | undefined
  readonly mark: MarkEntry | undefined
}

/** Whether `note` describes these files, and a later end than they have. */
export function isAheadOf(note: EndNote, { snapshot, log, mark }: FoundEnd): boolean {
  if (Math.max(snapshot?.no ?? 0, log?.no ?? 0) > note.log.no) return false
  if (mark && (mark.epoch - note.mark.epoch || mark.frames - note.mark.frames) > 0) return false
  const isSameWriter = log?.writer === note.log.writer
  if (log?.no === note.log.no && log.writer !== undefined) {
    return isSameWriter && (mark?.at ?? 0) < note.mark.at
  }
  const { no, bytes, writer } = note.snapshot
  return (
    isSameWriter || (snapshot?.no === no && snapshot.bytes === bytes && snapshot.writer === writer)
  )
}

/** Undefined if the note is missing, unreadable, damaged, of another version, or a copy. */
export function readEndNote(place: StoragePlace): Promise<EndNote | undefined> {
  return read(place, noteName).catch(() => undefined)
}

/** The notes that `readEndNote` would accept, the later first. */
export async function readEndNotes(place: StoragePlace): Promise<EndNote[]> {
  const notes = [await readEndNote(place)]
  if (place.copies === 2) notes.push(await read(place, lastWriteName).catch(() => undefined))
  return notes
    .filter((note) => note !== undefined)
    .sort((one, other) => other.log.no - one.log.no || other.log.bytes - one.log.bytes)
}

async function read(place: StoragePlace, name: string): Promise<EndNote | undefined> {
  const reader = await place.disk.open(join(place.folder, name))
  const bytes = Buffer.from(await reader.read(0, maxNoteBytes).finally(() => reader.close()))
  const json = bytes.subarray(prefixBytes)
  if (!bytes.equals(withChecksum(place, json))) return undefined
  const note: EndNote & { version: number; inode: string } = JSON.parse(json.toString())
  // A copy of a running member's folder may have a later note than log.
  const isReliable = note.inode === inodeOf(reader) || note.mark.isClosed
  return note.version === version && isReliable ? note : undefined
}

/**
 * A crash leaves the former note or this one. Calls must not overlap. `verify` rejects if the folder
 * has been replaced. After it, a replacement makes the rename fail.
 */
export async function writeEndNote(
  place: StoragePlace,
  note: EndNote,
  verify: () => Promise<void>,
): Promise<void> {
  const { disk, folder } = place
  const path = join(folder, noteName)
  const temporary = `${path}.tmp`
  const file = await disk.createSynced(temporary)
  try {
    const json = jsonOf(note, await disk.stat(temporary))
    await file.append([withChecksum(place, Buffer.from(`${json}\n`))])
    await verify()
    await disk.rename(temporary, path)
    await disk.sync(folder)
  } catch (error) {
    await disk.remove(temporary).catch(() => {})
    throw error
  } finally {
    // Nothing depends on it, and a closing member must not wait for a stalled disk.
    file.close().catch(() => {})
  }
}

/** Writes the second note. Calls must not overlap. They never reject: the note then only stays older. */
export class LastWriteNote {
  /** Why the last `write` has failed. */
  failure: string | undefined
  readonly #place: StoragePlace
  #isCheckDue = false
  readonly #bytes = Buffer.alloc(lastWriteBytes)
  #open: { readonly file: OverwrittenFile; readonly stats: FileStats | undefined } | undefined

  constructor(place: StoragePlace) {
    this.#place = place
  }

  /** Whether `after` may stand in for `write`. */
  get isOpen(): boolean {
    return this.#open !== undefined && !this.#isCheckDue
  }

  /** Makes the next write open the file again, which shows an error and replaces a deleted file. */
  check(): void {
    this.#isCheckDue = true
  }

  async write(note: EndNote | undefined): Promise<void> {
    if (note === undefined) return
    this.#isCheckDue = false
    void this.close()
    try {
      const open = await this.#openFile()
      this.#open = open
      await open.file.overwrite(this.#bytesOf(note))
      this.failure = undefined
    } catch (error) {
      this.failure = reasonOf(error)
      await this.close()
    }
  }

  /** For an append that writes the note itself. Undefined unless `isOpen`. */
  after(note: EndNote | undefined): Overwrite | undefined {
    if (!this.isOpen) return undefined
    return note && this.#open && { file: this.#open.file, bytes: this.#bytesOf(note) }
  }

  #bytesOf(note: EndNote): Buffer {
    const bytes = this.#bytes.fill(' ')
    bytes.write(`${jsonOf(note, this.#open?.stats)}\n`, prefixBytes, 'latin1')
    bytes.write(prefixOf(this.#place, bytes.subarray(prefixBytes)), 'latin1')
    return bytes
  }

  /** The next write opens the file again, in the folder that is at the path then. */
  async close(): Promise<void> {
    const open = this.#open
    this.#open = undefined
    await open?.file.close().catch(() => {})
  }

  async #openFile() {
    const { disk, folder } = this.#place
    const path = join(folder, lastWriteName)
    const file = await disk.openToOverwrite(path)
    return { file, stats: await disk.stat(path).catch(() => undefined) }
  }
}

function jsonOf(note: EndNote, own: FileStats | undefined): string {
  const [snapshot, log] = [note.snapshot, note.log].map(({ no, bytes, writer }) => ({
    no,
    bytes,
    writer,
  }))
  return JSON.stringify({ version, inode: own && inodeOf(own), snapshot, log, mark: note.mark })
}

function withChecksum(place: StoragePlace, json: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from(prefixOf(place, json)), json])
}

function prefixOf({ crc32c }: StoragePlace, json: Uint8Array): string {
  return `${crc32c(json).toString(16)} `.padStart(prefixBytes, '0')
}

/** Without the device's number, which may change with each boot. */
function inodeOf({ id }: FileStats): string {
  return id.slice(id.indexOf(':') + 1)
}
