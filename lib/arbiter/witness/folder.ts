/**
 * Locks a witness's folder against a second witness on the same host.
 *
 * Two witnesses sharing a folder would each compare against their own cached record, and could both
 * grant the same epoch. The listening port does not exclude them if they run in containers or use
 * different addresses. The lock is a Unix socket in the folder. The kernel closes it however the
 * process ends, so a socket file that refuses connections is stale. The file is installed with
 * link(2), which succeeds for only one contender.
 */

import { randomBytes } from 'node:crypto'
import { chmod, link, rename, rm } from 'node:fs/promises'
import { connect, createServer, type Server } from 'node:net'
import { join } from 'node:path'
import { NativeError, reasonOf } from '../../api/errors.js'
import { ensureDurableFolder } from '../../files/own-folder.js'

/** The lock on a witness's folder. */
export interface FolderLock {
  release(): Promise<void>
}

/** The 107-byte limit of a Unix socket path, minus the longest name used in the folder. */
const maxPathBytes = 107 - '/lock.1234567.old'.length

/**
 * Creates the folder if it is missing (but not its parents) and locks it.
 *
 * @throws NativeError `ERR_HOTPAIR_ADDRESS_IN_USE` if another witness holds the lock, or
 * `ERR_HOTPAIR_ADDRESS` if the folder cannot be used.
 */
export async function lockFolder(folder: string): Promise<FolderLock> {
  try {
    await ensureDurableFolder(folder)
    if (Buffer.byteLength(folder) > maxPathBytes)
      throw new Error(`its path is longer than ${maxPathBytes} bytes; choose a shorter one`)
  } catch (cause) {
    const message = `the witness folder ${folder} cannot be used: ${reasonOf(cause)}`
    throw new NativeError('ERR_HOTPAIR_ADDRESS', message, { cause })
  }
  const lock = join(folder, 'lock')
  // Random rather than the process ID, which may be 1 in each of two containers.
  const socketPath = `${lock}.${randomBytes(5).toString('base64url')}`
  const server = await listen(socketPath)
  // A witness of another user in the folder's group must be able to connect, or it would take the
  // lock for stale. Some file systems have no modes for sockets.
  await chmod(socketPath, 0o666).catch(() => {})
  try {
    await acquire(socketPath, lock)
  } catch (error) {
    server.close()
    throw error
  }
  return {
    release: async () => {
      await rm(lock, { force: true })
      await new Promise((done) => server.close(done))
    },
  }
}

function listen(path: string): Promise<Server> {
  const server = createServer((socket) => socket.on('error', () => {}).destroy())
  return new Promise((resolve, reject) => {
    server.on('error', reject)
    server.listen(path, () => {
      server.unref()
      resolve(server)
    })
  })
}

/** Moves the socket at `socketPath` to `lock`. Rejects if another witness listens there. */
async function acquire(socketPath: string, lock: string): Promise<void> {
  const aside = `${socketPath}.old`
  for (let attempt = 0; attempt < 3; attempt++) {
    try {
      await link(socketPath, lock)
      await rm(socketPath)
      return
    } catch (error) {
      if (!(error instanceof Error && 'code' in error && error.code === 'EEXIST')) throw error
    }
    if (await isListening(lock)) break
    // Move the stale lock aside. A faster witness may just have replaced it; if so, restore it.
    await rename(lock, aside).catch(() => {})
    if (await isListening(aside)) await link(aside, lock).catch(() => {})
    await rm(aside, { force: true })
  }
  const message = `another witness holds the lock ${lock}; stop it, or use a different folder`
  throw new NativeError('ERR_HOTPAIR_ADDRESS_IN_USE', message)
}

function isListening(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path)
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', () => resolve(false))
  })
}
