/**
 * The *end note* says how far the newest log had reached the disk a moment ago. Without it, a log that
 * has lost its end looks like one whose last write was interrupted (docs/PROTOCOL.md#files).
 *
 * The note may outlive its files: an operator moves them away, or a release that ignores the note
 * replaces them. So it names the processes that wrote them, and says nothing about other files.
 */

import { join } from 'node:path'
import type { FileStats, StoragePlace } from '../ports/storage.js'
import type { MarkEntry } from '../wire/storage-entries.js'

const version = 1
const noteName = 'log-end.note'
const maxNoteBytes = 4_096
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
  return read(place).catch(() => undefined)
}

async function read(place: StoragePlace): Promise<EndNote | undefined> {
  const reader = await place.disk.open(join(place.folder, noteName))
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
    const stats = await disk.stat(temporary)
    const [snapshot, log] = [note.snapshot, note.log].map(({ no, bytes, writer }) => ({
      no,
      bytes,
      writer,
    }))
    const fields = { version, inode: stats && inodeOf(stats), snapshot, log, mark: note.mark }
    await file.append([withChecksum(place, Buffer.from(`${JSON.stringify(fields)}\n`))])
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

function withChecksum({ crc32c }: StoragePlace, json: Uint8Array): Buffer {
  const checksum = crc32c(json).toString(16)
  return Buffer.concat([Buffer.from(`${checksum} `.padStart(prefixBytes, '0')), json])
}

/** Without the device's number, which may change with each boot. */
function inodeOf({ id }: FileStats): string {
  return id.slice(id.indexOf(':') + 1)
}
