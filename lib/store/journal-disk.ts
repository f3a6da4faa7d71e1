/**
 * What journals need of a file system, and that of this host. Each call is one step that may fail.
 */

import { open, readdir, rm } from 'node:fs/promises'
import { ownFolder } from './own-folder.js'

/** A journal that is being written. Calls must not overlap. */
export interface JournalOut {
  /** Behind all that is there. What was written of it when it rejects is anybody's guess. */
  append(parts: readonly Uint8Array[]): Promise<void>
  /** Takes away all behind the first `length` bytes. */
  truncate(length: number): Promise<void>
  close(): Promise<void>
}

export interface JournalDisk {
  /** Makes `folder` where it is missing; rejects where `ownFolder` does. */
  own(folder: string): Promise<void>
  /** The names in a folder. */
  list(folder: string): Promise<readonly string[]>
  /** Makes a new file that only this user may read; rejects where there is one. */
  create(path: string): Promise<JournalOut>
  remove(path: string): Promise<void>
}

/** The file system of this host. */
export const systemDisk: JournalDisk = {
  own: ownFolder,
  list: readdir,
  // An operator may have taken it away meanwhile.
  remove: (path) => rm(path, { force: true }),
  async create(path) {
    // Appended to: whoever writes here too, for whatever reason, puts nothing of ours asunder.
    const file = await open(path, 'ax', 0o600)
    return {
      async append(parts) {
        const length = parts.reduce((sum, part) => sum + part.length, 0)
        const { bytesWritten } = await file.writev(parts)
        // A disk that is nearly full takes a part and says so at the next try.
        if (bytesWritten < length)
          await file.appendFile(Buffer.concat(parts).subarray(bytesWritten))
      },
      truncate: (length) => file.truncate(length),
      close: () => file.close(),
    }
  },
}
