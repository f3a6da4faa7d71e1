/**
 * Creates the folders that hotpair stores files in, and checks who else can write to them.
 */

import { constants, fsync, type Stats } from 'node:fs'
import { type FileHandle, mkdir, open, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, isAbsolute, join } from 'node:path'

/**
 * The default folder, shared by this user's processes: under `XDG_RUNTIME_DIR` if that is set,
 * otherwise a per-user folder in the temporary directory.
 */
export function defaultUserFolder(): string {
  const runtimeDir = process.env['XDG_RUNTIME_DIR']
  return runtimeDir !== undefined && isAbsolute(runtimeDir)
    ? join(runtimeDir, 'hotpair')
    : join(tmpdir(), `hotpair-${process.geteuid?.()}`)
}

/**
 * Creates `folder` if it is missing, but not its parents. Rejects if it is not a directory, belongs
 * to another user or is world-writable. The caller must add the path to the error message.
 *
 * A configured folder may be shared through its group, as Kubernetes' `fsGroup` does with volumes.
 * The default folder may not: its name is predictable, so another user could create it first.
 */
export async function ensureFolder(folder: string): Promise<void> {
  await mkdir(folder, { mode: 0o700 }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') throw error
  })
  const stats = await stat(folder)
  if (!stats.isDirectory()) throw new Error('it is not a directory')
  const { uid } = stats
  const self = process.geteuid?.() ?? uid
  const isDefault = folder === defaultUserFolder()
  if (uid !== self && (isDefault || !isWritableThroughGroup(stats))) {
    throw new Error(`it belongs to user ${uid}, but this process runs as ${self}: change its owner`)
  }
  if ((stats.mode & (isDefault ? 0o022 : 0o002)) !== 0) {
    const remedy = isDefault ? 'run chmod go-w on it' : 'run chmod o-w on it, or use a subfolder'
    throw new Error(`other users can write to it: ${remedy}`)
  }
}

/** `ensureFolder` for a folder whose files must survive a power cut, as its own name then must. */
export async function ensureDurableFolder(folder: string): Promise<void> {
  await ensureFolder(folder)
  // Also if it existed, because its creator may have been killed. The parent may not be readable.
  const parent = await open(dirname(folder), 'r').catch(() => undefined)
  if (parent) await syncFile(parent).catch(() => {})
  await parent?.close()
}

function isWritableThroughGroup({ mode, gid }: Stats): boolean {
  return (mode & 0o070) === 0o070 && process.getgroups?.().includes(gid) === true
}

/**
 * Creates or truncates a file. Fails on a symbolic link, by which a member of the folder's group
 * could have a file outside the folder overwritten.
 */
export const createFlags: number =
  constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC | constants.O_NOFOLLOW

/** Opens `path` with `createFlags`. A new file gets mode 0600. */
export function createFile(path: string): Promise<FileHandle> {
  return open(path, createFlags, 0o600)
}

/**
 * Use this instead of `FileHandle.sync`. Yarn's Plug'n'Play replaces that class with one whose `sync`,
 * `datasync`, `readv` and `utimes` throw. The caller must not close `file` before this settles.
 */
export function syncFile(file: FileHandle): Promise<void> {
  return new Promise((resolve, reject) => {
    fsync(file.fd, (error) => (error ? reject(error) : resolve()))
  })
}
