/**
 * A *note* is one line of JSON with a checksum (docs/PROTOCOL.md#files). It names the identity of its own
 * file, which no copy shares. So it also shows whether someone has copied the folder.
 */

import { join } from 'node:path'
import type { FileStats, StoragePlace } from '../ports/storage.js'

export type NotePlace = Pick<StoragePlace, 'disk' | 'folder' | 'crc32c'>

export interface FileIdentity {
  /** Without the device's number, which may change with each boot. */
  readonly inode: string
  readonly birth?: string | undefined
}

export interface FoundNote<Fields> {
  readonly fields: Fields & { readonly version: number }
  readonly isCopy: boolean
}

const maxNoteBytes = 4_096
/** The checksum in hex, and a space. */
const prefixBytes = 9

/** Resolves with undefined if the note is damaged. Rejects if it is missing or cannot be read. */
export async function readNote<Fields>(
  place: NotePlace,
  name: string,
): Promise<FoundNote<Fields> | undefined> {
  const reader = await place.disk.open(join(place.folder, name))
  const bytes = Buffer.from(await reader.read(0, maxNoteBytes).finally(() => reader.close()))
  const json = bytes.subarray(prefixBytes)
  if (bytes.toString('latin1', 0, prefixBytes) !== prefixOf(place, json)) return undefined
  const fields: FoundNote<Fields>['fields'] & FileIdentity = JSON.parse(json.toString())
  const { inode, birth } = identityOf(reader)
  // A copy may reuse the inode's number, and some file systems change it with each mount.
  const isCopy = birth && fields.birth ? birth !== fields.birth : inode !== fields.inode
  return { fields, isCopy }
}

/**
 * Replaces the note by a new file. A crash leaves the former note or this one. Calls must not overlap.
 * `verify` is called just before the rename.
 */
export async function writeNote(
  place: NotePlace,
  name: string,
  fieldsOf: (own: FileIdentity) => object,
  verify?: () => Promise<void>,
): Promise<void> {
  const { disk, folder } = place
  const path = join(folder, name)
  const temporary = `${path}.tmp`
  const file = await disk.createSynced(temporary)
  try {
    await file.append([encodeNote(place, fieldsOf(await findIdentity(place, temporary)))])
    await verify?.()
    await disk.rename(temporary, path)
    await disk.sync(folder)
  } catch (error) {
    await disk.remove(temporary).catch(() => {})
    throw error
  } finally {
    // Nothing depends on it, and a closing process must not wait for a stalled disk.
    file.close().catch(() => {})
  }
}

/** `fields` must be ASCII. With `padded`, the line is written into that, and spaces fill the rest. */
export function encodeNote(place: NotePlace, fields: object, padded?: Buffer): Buffer {
  const line = `${JSON.stringify(fields)}\n`
  const bytes = padded?.fill(' ') ?? Buffer.alloc(prefixBytes + line.length)
  bytes.write(line, prefixBytes, 'latin1')
  bytes.write(prefixOf(place, bytes.subarray(prefixBytes)), 'latin1')
  return bytes
}

export async function findIdentity({ disk }: NotePlace, path: string): Promise<FileIdentity> {
  const stats = await disk.stat(path)
  if (stats === undefined) throw new Error(`${path} was deleted`)
  return identityOf(stats)
}

function identityOf({ id, birth }: FileStats): FileIdentity {
  return { inode: id.slice(id.indexOf(':') + 1), birth }
}

function prefixOf({ crc32c }: NotePlace, json: Uint8Array): string {
  return `${crc32c(json).toString(16)} `.padStart(prefixBytes, '0')
}
