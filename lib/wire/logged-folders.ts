/**
 * The entry by which a log stands in for an outdated vote file (docs/PROTOCOL.md#former-folders). Like a
 * committed position, it is a `part`.
 *
 *     9 bytes prefix │ u32 length │ u8 version (130) │ u8 member │ 3 × u48 folder epochs │ 16 bytes history or zeros
 */

import type { MemberId } from '../util/branded.js'
import { folderParties, type LoggedFolders, readFolderEpochs } from '../util/folder-epochs.js'
import { historyFromBytes, historyToBytes } from './fields.js'

const start = Uint8Array.of(0, 0, 0, 0, 0, 0, 1, 0, 0, 36, 0, 0, 0, 130)
const foldersAt = start.length + 1
const historyAt = foldersAt + 6 * folderParties.length
const entryBytes = historyAt + 16

export function encodeFolders(member: MemberId, { folders, history }: LoggedFolders): Uint8Array {
  const bytes = Buffer.alloc(entryBytes)
  bytes.set([...start, folderParties.indexOf(member)])
  for (const [index, party] of folderParties.entries())
    bytes.writeUIntLE(folders[party], foldersAt + 6 * index, 6)
  if (history) bytes.set(historyToBytes(history), historyAt)
  return bytes
}

/** Returns undefined if the `part` entry holds anything else, or was copied from the peer's log. */
export function decodeFolders(member: MemberId, bytes: Uint8Array): LoggedFolders | undefined {
  if (bytes.length !== entryBytes || start.some((byte, at) => bytes[at] !== byte)) return undefined
  if (bytes[start.length] !== folderParties.indexOf(member)) return undefined
  const [fields, history] = [Buffer.from(bytes), bytes.subarray(historyAt)]
  return {
    folders: readFolderEpochs((index) => fields.readUIntLE(foldersAt + 6 * index, 6)),
    history: history.some(Boolean) ? historyFromBytes(history) : undefined,
  }
}
