/**
 * The *end note* says how far the newest log had reached the disk a moment ago. Without it, a log that
 * has lost its end looks like one whose last write was interrupted (docs/PROTOCOL.md#files).
 *
 * The note may outlive its files: an operator moves them away, or a release that ignores the note
 * replaces them. So it names the processes that wrote them, and says nothing about other files.
 *
 * With two copies, a log may stand alone for what it has acknowledged. A second note of the same format
 * therefore follows each write. It is not synced, so only a power cut falls back on the first.
 * Both also reveal a copy of the folder, which must not stand alone (docs/PROTOCOL.md#copied-files).
 */

import { join } from 'node:path'
import { PairError, reasonOf } from '../api/errors.js'
import {
  encodeNote,
  type FileIdentity,
  type FoundNote,
  findIdentity,
  readNote,
  writeNote,
} from '../files/note.js'
import type { Overwrite, OverwrittenFile, StoragePlace } from '../ports/storage.js'
import type { MarkEntry } from '../wire/storage-entries.js'

const noteName = 'log-end.note'
const lastWriteName = 'last-write.note'
/** The second note is padded to this length. */
const lastWriteBytes = 1_024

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

interface EndNotes {
  /** Those that `readEndNote` would accept, the later first. */
  readonly notes: readonly EndNote[]
  /** The member keeps two copies, and someone has copied its files here. */
  readonly isCopy: boolean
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
export async function readEndNote(place: StoragePlace): Promise<EndNote | undefined> {
  return reliablePartOf(await read(place, noteName))
}

export async function readEndNotes(place: StoragePlace): Promise<EndNotes> {
  const first = await read(place, noteName)
  const second = place.copies === 2 ? await read(place, lastWriteName) : undefined
  const notes = [first, second]
    .map(reliablePartOf)
    .filter((note) => note !== undefined)
    .sort((one, other) => other.log.no - one.log.no || other.log.bytes - one.log.bytes)
  // A process without the option leaves the second note as it is.
  const isSecondCopied = second?.isCopy && second.fields.log.no >= (first?.fields.log.no ?? 0)
  return { notes, isCopy: place.copies === 2 && Boolean(first?.isCopy || isSecondCopied) }
}

async function read(place: StoragePlace, name: string): Promise<FoundNote<EndNote> | undefined> {
  const note = await readNote<EndNote>(place, name).catch(() => undefined)
  return note?.fields.version === 1 || note?.fields.version === 2 ? note : undefined
}

/** A copy of a running member's folder may have a later note than log. */
function reliablePartOf(note: FoundNote<EndNote> | undefined): EndNote | undefined {
  return note && (!note.isCopy || note.fields.mark.isClosed) ? note.fields : undefined
}

/** It counts as damage, because the files may lack their end. */
export function copyError({ folder }: StoragePlace): PairError {
  const remedy = `If you have moved them from a stopped member, you can instead delete ${noteName} and ${lastWriteName} there, and restart it`
  const text = `the files in ${folder} are a copy, which may lack answered calls, so this member waits for its peer's state. ${remedy}`
  return new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', text)
}

/** Call once another state has replaced the copy, before anything relies on that. */
export async function removeCopiedNotes(place: StoragePlace): Promise<void> {
  const { disk, folder, copies } = place
  if (copies !== 2 || !(await readEndNotes(place)).isCopy) return
  for (const name of [noteName, lastWriteName]) await disk.remove(join(folder, name))
  await disk.sync(folder)
}

/**
 * A crash leaves the former note or this one. Calls must not overlap. `verify` rejects if the folder
 * has been replaced. After it, a replacement makes the rename fail.
 */
export function writeEndNote(
  place: StoragePlace,
  note: EndNote,
  verify: () => Promise<void>,
): Promise<void> {
  return writeNote(place, noteName, (own) => fieldsOf(place, note, own), verify)
}

/** Writes the second note. Calls must not overlap. They never reject: the note then only stays older. */
export class LastWriteNote {
  /** Why the last `write` has failed. */
  failure: string | undefined
  readonly #place: StoragePlace
  #isCheckDue = false
  readonly #bytes = Buffer.alloc(lastWriteBytes)
  #open: { readonly file: OverwrittenFile; readonly identity: FileIdentity } | undefined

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
      await open.file.overwrite(this.#bytesOf(note, open.identity))
      this.failure = undefined
    } catch (error) {
      this.failure = reasonOf(error)
      await this.close()
    }
  }

  /** For an append that writes the note itself. Undefined unless `isOpen`. */
  after(note: EndNote | undefined): Overwrite | undefined {
    if (!this.isOpen) return undefined
    const open = this.#open
    return note && open && { file: open.file, bytes: this.#bytesOf(note, open.identity) }
  }

  #bytesOf(note: EndNote, own: FileIdentity): Buffer {
    return encodeNote(this.#place, fieldsOf(this.#place, note, own), this.#bytes)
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
    try {
      return { file, identity: await findIdentity(this.#place, path) }
    } catch (error) {
      await file.close()
      throw error
    }
  }
}

function fieldsOf({ copies }: StoragePlace, note: EndNote, own: FileIdentity): object {
  const [snapshot, log] = [note.snapshot, note.log].map(({ no, bytes, writer }) => ({
    no,
    bytes,
    writer,
  }))
  const [{ inode, birth }, { mark }] = [own, note]
  return copies === 2
    ? { version: 2, inode, birth, snapshot, log, mark }
    : { version: 1, inode, snapshot, log, mark }
}
