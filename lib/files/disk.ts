/** The real file system, for journals and `storage`. */

import { type BigIntStats, constants, writeSync } from 'node:fs'
import { type FileHandle, open, readdir, rename, rm, stat } from 'node:fs/promises'
import type { FileStats, JournalDisk, JournalWriter, StorageDisk } from '../ports/storage.js'
import { systemFiles } from './atomic-file.js'
import { createFile, ensureFolder } from './own-folder.js'

/** NFS answers ESTALE for a file that another host has deleted. */
const missingCodes: readonly unknown[] = ['ENOENT', 'ENOTDIR', 'ESTALE']

export const systemDisk: JournalDisk & StorageDisk = {
  ensureFolder,
  list: readdir,
  remove: (path) => rm(path, { force: true }),
  rename,
  sync: systemFiles.sync,
  // Append mode, so that this process and any other writer cannot overwrite each other.
  create: async (path) => writerOf(await open(path, 'ax', 0o600)),
  // With O_DSYNC, a write and its fdatasync take one trip to the thread pool. With O_APPEND, a
  // file that was truncated stays too short, instead of regaining its size around a hole.
  createSynced: async (path) =>
    writerOf(await createFile(path, constants.O_DSYNC | constants.O_APPEND)),
  stat: (path) =>
    stat(path, { bigint: true }).then(statsOf, (error: NodeJS.ErrnoException) => {
      if (!missingCodes.includes(error.code)) throw error
      return undefined
    }),
  async createNote(path) {
    const file = await createFile(path)
    return {
      write: (bytes) => void writeSync(file.fd, bytes, 0, bytes.length, 0),
      close: () => file.close(),
    }
  },
  async open(path) {
    const file = await open(path, 'r')
    const stats = await file.stat({ bigint: true }).catch(async (error: unknown) => {
      await file.close()
      throw error
    })
    return {
      ...statsOf(stats),
      read: (at, length) => readAt(file, at, length),
      close: () => file.close(),
    }
  },
}

export function statsOf({ dev, ino, size }: BigIntStats): FileStats {
  return { id: `${dev}:${ino}`, size: Number(size) }
}

function writerOf(file: FileHandle): JournalWriter {
  return {
    async append(parts) {
      const length = parts.reduce((sum, part) => sum + part.length, 0)
      const { bytesWritten } = await file.writev(parts)
      // A nearly full disk accepts a partial write, and reports the error only on the next one.
      if (bytesWritten < length) await file.appendFile(Buffer.concat(parts).subarray(bytesWritten))
    },
    truncate: (length) => file.truncate(length),
    close: () => file.close(),
  }
}

async function readAt(file: FileHandle, at: number, length: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(length)
  let read = 0
  while (read < length) {
    const { bytesRead } = await file.read(bytes, read, length - read, at + read)
    if (bytesRead === 0) break
    read += bytesRead
  }
  return bytes.subarray(0, read)
}
