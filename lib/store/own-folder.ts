/**
 * Creates the folders that hotpair stores files in, and checks who else can write to them.
 */

import { constants, type Stats } from 'node:fs'
import { type FileHandle, mkdir, open, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { isAbsolute, join } from 'node:path'

/**
 * Where this user's processes find each other's files: in `XDG_RUNTIME_DIR`, where a login session
 * has one, else in the folder for temporary files, by user.
 */
export function folderOfUser(): string {
  const session = process.env['XDG_RUNTIME_DIR']
  return session !== undefined && isAbsolute(session)
    ? join(session, 'hotpair')
    : join(tmpdir(), `hotpair-${process.geteuid?.()}`)
}

/**
 * Makes `folder` where it is missing, none above it. Rejects with the reason, as the end of a
 * sentence, where it is no folder, another user's, or world-writable.
 *
 * A configured folder may be shared through its group, as Kubernetes' `fsGroup` does with volumes.
 * The default folder may not: its name is predictable, so another user could create it first.
 */
export async function ownFolder(folder: string): Promise<void> {
  await mkdir(folder, { mode: 0o700 }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') throw error
  })
  const found = await stat(folder)
  if (!found.isDirectory()) throw new Error('it is no folder')
  const { uid } = found
  const self = process.geteuid?.() ?? uid
  const isDefault = folder === folderOfUser()
  if (uid !== self && (isDefault || !isWritableThroughGroup(found))) {
    throw new Error(`it belongs to user ${uid}, and this is user ${self}`)
  }
  if ((found.mode & (isDefault ? 0o022 : 0o002)) !== 0) {
    const remedy = isDefault ? 'run chmod go-w on it' : 'run chmod o-w on it, or use a subfolder'
    throw new Error(`others may write in it: ${remedy}`)
  }
}

function isWritableThroughGroup({ mode, gid }: Stats): boolean {
  return (mode & 0o070) === 0o070 && process.getgroups?.().includes(gid) === true
}

/**
 * Creates or truncates a file with mode 0600. Rejects on a symbolic link, by which a member of the
 * folder's group could have a file outside the folder overwritten.
 */
export function createFile(path: string): Promise<FileHandle> {
  const { O_CREAT, O_NOFOLLOW, O_TRUNC, O_WRONLY } = constants
  return open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW, 0o600)
}
