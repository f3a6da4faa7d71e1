/** An archive in a folder, which is usually on a file server. */

import { randomBytes } from 'node:crypto'
import {
  link,
  mkdir,
  open,
  readdir,
  readFile,
  rename,
  rm,
  rmdir,
  stat,
  statfs,
} from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { syncFile } from '../../files/own-folder.js'
import type { ListedObject, ObjectStore } from '../../ports/archive.js'

/** With twice the member's files, what an archive leaves free on the member's own file system. */
const reservedBytes = 268_435_456
/** Likewise, but at most half of all inodes. */
const reservedInodes = 4_096

export function folderStore(url: string, storageFolder?: string): ObjectStore {
  const root = fileURLToPath(url)
  return {
    url,
    async put(key, bytes) {
      const path = join(root, key)
      if (storageFolder !== undefined) await checkRoom(root, { storageFolder, bytes: bytes.length })
      await createFolders(dirname(path))
      await createFile(path, bytes)
    },
    get: (key) => readFile(join(root, key)).catch(ignoreMissing),
    list: (folder) => list(join(root, folder)),
    async remove(key) {
      await rm(join(root, key), { force: true })
      try {
        for (let at = dirname(key); at !== '.'; at = dirname(at)) await rmdir(join(root, at))
      } catch {
        // That folder has other objects.
      }
    },
  }
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error
}

async function list(folder: string): Promise<ListedObject[]> {
  const names = (await readdir(folder).catch(ignoreMissing)) ?? []
  const objects = names.map(async (name) => {
    const stats = await stat(join(folder, name)).catch(ignoreMissing)
    if (stats?.isFile()) return [{ name, bytes: stats.size, modifiedAt: stats.mtimeMs }]
    return stats ? [{ name, bytes: 0, modifiedAt: 0 }] : []
  })
  return (await Promise.all(objects)).flat()
}

/** A mount point without its volume is on the member's disk too. */
async function checkRoom(
  root: string,
  { storageFolder, bytes }: { readonly storageFolder: string; readonly bytes: number },
): Promise<void> {
  await createFolders(root)
  const [archive, storage] = [await stat(root), await stat(storageFolder).catch(() => undefined)]
  if (archive.dev !== storage?.dev) return
  const { bavail, bsize, files, ffree } = await statfs(root)
  const stored = await list(storageFolder)
  const storedBytes = stored.reduce((sum, file) => sum + file.bytes, 0)
  const refusal = 'it shares a file system with storage.folder, which needs the remaining'
  if (bavail * bsize - bytes < reservedBytes + 2 * storedBytes) throw new Error(`${refusal} space`)
  // A file system without a limit, such as Btrfs, reports 0. If none is really left, the write fails.
  if (ffree > 0 && ffree <= Math.min(files / 2, reservedInodes + 2 * stored.length))
    throw new Error(`${refusal} inodes`)
}

async function createFolders(folder: string): Promise<void> {
  const first = await mkdir(folder, { recursive: true, mode: 0o700 })
  for (let at = folder; first && at.length >= first.length; at = dirname(at))
    await sync(dirname(at))
}

async function createFile(path: string, bytes: Uint8Array): Promise<void> {
  const temporary = `${path}.${randomBytes(4).toString('hex')}.tmp`
  try {
    const file = await open(temporary, 'wx', 0o600)
    await file
      .writeFile(bytes)
      .then(() => syncFile(file))
      .finally(() => file.close())
    // Unlike a rename, a link never replaces a file. But some file systems have no links.
    await link(temporary, path).catch(async () => {
      if (!(await stat(path).catch(ignoreMissing))) await rename(temporary, path)
    })
  } finally {
    await rm(temporary, { force: true })
  }
  await sync(dirname(path))
}

async function sync(folder: string): Promise<void> {
  const handle = await open(folder)
  await syncFile(handle)
    .catch((error: NodeJS.ErrnoException) => {
      // Some network file systems cannot sync a folder.
      if (error.code !== 'EINVAL' && error.code !== 'ENOTSUP') throw error
    })
    .finally(() => handle.close())
}
