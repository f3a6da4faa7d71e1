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
import type { ListedObject, ObjectStore } from '../../ports/archive.js'

/** With twice the member's files, what an archive leaves free on the member's own file system. */
const reservedBytes = 268_435_456

export function folderStore(url: string, storageFolder?: string): ObjectStore {
  const root = fileURLToPath(url)
  return {
    url,
    async put(key, bytes) {
      const path = join(root, key)
      await createFolders(dirname(path))
      if (storageFolder !== undefined) await checkRoom(root, { storageFolder, bytes: bytes.length })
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
  const [archive, storage] = [await stat(root), await stat(storageFolder).catch(() => undefined)]
  if (archive.dev !== storage?.dev) return
  const { bavail, bsize } = await statfs(root)
  const storedBytes = (await list(storageFolder)).reduce((sum, file) => sum + file.bytes, 0)
  if (bavail * bsize - bytes >= reservedBytes + 2 * storedBytes) return
  throw new Error('it shares a file system with storage.folder, which needs the remaining space')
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
      .then(() => file.sync())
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
  await handle
    .sync()
    .catch((error: NodeJS.ErrnoException) => {
      // Some network file systems cannot sync a folder.
      if (error.code !== 'EINVAL' && error.code !== 'ENOTSUP') throw error
    })
    .finally(() => handle.close())
}
