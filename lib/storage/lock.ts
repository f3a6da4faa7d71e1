/**
 * The lock of a storage folder: flock(2) on the folder itself. It needs no file, holds across
 * containers, and ends with the process.
 */

import { type FileHandle, open } from 'node:fs/promises'
import { constants } from 'node:os'
import { getSystemErrorName } from 'node:util'
import { PairError } from '../api/errors.js'
import { systemDisk } from '../files/disk.js'
import { ensureDurableFolder } from '../files/own-folder.js'
import { waitForDisk } from '../files/timeout.js'
import { loadBinding } from '../native/load.js'
import type { StorageLock } from '../ports/storage.js'
import { systemClock } from '../runtime/clock.js'

export class SystemStorageLock implements StorageLock {
  readonly #folder: string
  #held: { readonly handle: FileHandle; readonly id: string } | undefined
  #isClosed = false

  constructor(folder: string) {
    this.#folder = folder
  }

  async isHeld(): Promise<boolean> {
    const stats = await systemDisk.stat(this.#folder)
    return stats !== undefined && stats.id === this.#held?.id
  }

  async acquire(): Promise<void> {
    if (this.#held && (await this.isHeld())) return
    await this.#release()
    this.#throwIfClosed()
    await ensureDurableFolder(this.#folder)
    const handle = await open(this.#folder, 'r')
    try {
      const { dev, ino } = await handle.stat({ bigint: true })
      this.#throwIfClosed()
      this.#lock(handle)
      this.#held = { handle, id: `${dev}:${ino}` }
    } catch (error) {
      await handle.close()
      throw error
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await waitForDisk(this.#release(), systemClock)
  }

  #lock({ fd }: FileHandle): void {
    const errno = loadBinding().tryLock(fd)
    if (errno === constants.errno.EWOULDBLOCK) {
      const text = `the storage folder ${this.#folder} is in use by another member or command; each member needs its own`
      throw new PairError('ERR_HOTPAIR_STORAGE_IN_USE', text)
    }
    if (errno !== 0) throw new Error(`it cannot be locked (${getSystemErrorName(-errno)})`)
  }

  /** A stalled disk may answer after the member has closed. */
  #throwIfClosed(): void {
    if (this.#isClosed) throw new Error('the member is closed')
  }

  async #release(): Promise<void> {
    const held = this.#held
    this.#held = undefined
    await held?.handle.close()
  }
}
