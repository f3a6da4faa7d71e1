/**
 * Notices that the files of a storage folder were deleted, truncated or replaced. Writes do not show
 * that, because an open file accepts them whatever has become of its name.
 */

import { basename } from 'node:path'
import type { StoragePlace } from '../ports/storage.js'

/**
 * A check looks for all names. It examines the snapshot and the last log (`ends`), also
 * `filesPerCheck` others in rotation (`some`), or `all` files.
 */
export type CheckScope = 'ends' | 'some' | 'all'

/** More than the logs of a folder with the default `compactBytes`. */
const filesPerCheck = 32

export interface WatchedFile {
  readonly path: string
  /** See `FileStats`. */
  readonly id: string
  readonly bytes: number
}

interface Watched {
  /** The files that a recovery would need now, oldest first. */
  needed(): readonly WatchedFile[]
  /** Whether a recovery would read this file, although this process does not know it. */
  isUnexpected(name: string): boolean
}

export class FolderWatch {
  readonly #place: StoragePlace
  readonly #watched: Watched
  #next = 0

  constructor(place: StoragePlace, watched: Watched) {
    this.#place = place
    this.#watched = watched
  }

  /** Describes the first change that it finds. Rejects if the disk fails. */
  async findChange(scope: CheckScope): Promise<string | undefined> {
    const { disk, folder, lock } = this.#place
    if (lock && !(await lock.isHeld())) return 'the folder was deleted or replaced'
    const needed = this.#watched.needed()
    const names = new Set(await disk.list(folder))
    const examined = new Set([needed[0], needed.at(-1), ...this.#select(needed, scope)])
    // One call at a time, so that a stalled disk holds only one thread.
    for (const file of needed) {
      const name = basename(file.path)
      let change = names.has(name) ? undefined : 'deleted'
      if (examined.has(file)) change ??= await this.#changeOf(file)
      // A compaction may have removed the file meanwhile.
      if (change && this.#watched.needed().includes(file)) return `${name} was ${change}`
    }
    const added = [...names].find((name) => this.#watched.isUnexpected(name))
    return added && `${added} was added`
  }

  #select(files: readonly WatchedFile[], scope: CheckScope): readonly WatchedFile[] {
    if (scope !== 'some') return scope === 'all' ? files : []
    const from = this.#next < files.length ? this.#next : 0
    this.#next = from + filesPerCheck
    return files.slice(from, this.#next)
  }

  /** `bytes` is read first, because the file may grow meanwhile. */
  async #changeOf({ path, id, bytes }: WatchedFile): Promise<string | undefined> {
    const stats = await this.#place.disk.stat(path)
    if (stats === undefined) return 'deleted'
    if (stats.id !== id) return 'replaced'
    return stats.size < bytes ? 'truncated' : undefined
  }
}
