/** The real file system, for journals, `storage` and a member's record. It runs on the addon's threads. */

import { constants, writeSync } from 'node:fs'
import { dirname } from 'node:path'
import { pathCalls, ThreadFile } from '../native/disk-threads.js'
import type { JournalDisk, StorageDisk } from '../ports/storage.js'
import type { Files } from './atomic-file.js'
import { createFlags, ensureDurableFolder, ensureFolder } from './own-folder.js'

const { O_APPEND, O_CREAT, O_DSYNC, O_EXCL, O_RDONLY, O_TRUNC, O_WRONLY } = constants

/** NFS answers ESTALE for a file that another host has deleted. */
const missingCodes: readonly unknown[] = ['ENOENT', 'ENOTDIR', 'ESTALE']

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (!missingCodes.includes(error.code)) throw error
}

async function withFile<Result>(path: string, use: (file: ThreadFile) => Promise<Result>) {
  const file = await ThreadFile.open(path, O_RDONLY)
  try {
    return await use(file)
  } finally {
    await file.close()
  }
}

export const systemDisk: JournalDisk & StorageDisk = {
  ensureFolder,
  list: pathCalls.list,
  remove: (path) => pathCalls.unlink(path).catch(ignoreMissing),
  rename: pathCalls.rename,
  sync: (path) => withFile(path, (file) => file.sync()),
  // Append mode, so that this process and any other writer cannot overwrite each other.
  create: (path) => ThreadFile.open(path, O_WRONLY | O_CREAT | O_EXCL | O_APPEND),
  // With O_DSYNC, a write and its fdatasync are one call. With O_APPEND, a file that was truncated
  // stays too short, instead of regaining its size around a hole.
  createSynced: (path) => ThreadFile.open(path, createFlags | O_DSYNC | O_APPEND),
  stat: (path) => pathCalls.stat(path).catch(ignoreMissing),
  async createNote(path) {
    const file = await ThreadFile.open(path, createFlags)
    return {
      write: (bytes) => void writeSync(file.fd, bytes, 0, bytes.length, 0),
      close: () => file.close(),
    }
  },
  openToOverwrite: (path) => ThreadFile.open(path, createFlags & ~O_TRUNC),
  async open(path) {
    const file = await ThreadFile.open(path, O_RDONLY)
    return {
      id: file.id,
      birth: file.birth,
      size: file.size,
      read: (...range) => file.read(...range),
      dropCache: () => file.dropCache(),
      close: () => file.close(),
    }
  },
}

export const memberFiles: Files = {
  read: (path) =>
    withFile(path, (file) => file.read(0, file.size)).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error
      return undefined
    }),
  async create(path) {
    const create = () => ThreadFile.open(path, createFlags)
    // Someone may have deleted the folder along with the file.
    const file = await create().catch(async (error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error
      await ensureDurableFolder(dirname(path))
      return create()
    })
    return {
      write: (bytes) => file.append([bytes]),
      sync: () => file.sync(),
      close: () => file.close(),
    }
  },
  rename: systemDisk.rename,
  sync: systemDisk.sync,
}
