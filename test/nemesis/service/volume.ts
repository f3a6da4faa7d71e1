/** A file system in an image file, whose power a test can cut. It needs root and a loop device. */

import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'

const run = (command: string, ...args: string[]) => promisify(execFile)(command, args)

export class Volume {
  /** Where it is mounted. */
  readonly path: string
  readonly #folder = mkdtempSync(join(tmpdir(), 'hp-volume-'))
  #cuts = 0

  private constructor() {
    this.path = join(this.#folder, 'mounted')
    mkdirSync(this.path)
  }

  static async open(): Promise<Volume> {
    const volume = new Volume()
    try {
      await run('mkfs.ext4', '-q', '-E', 'lazy_itable_init=0', volume.#image, '256M')
      await volume.#mount()
      return volume
    } catch (error) {
      await volume.close()
      throw error
    }
  }

  /** Call after its user has died. The image has only what the file system has written to its device. */
  async cutPower(): Promise<void> {
    const former = this.#image
    this.#cuts += 1
    await run('cp', '--sparse=always', former, this.#image)
    await run('umount', '--lazy', this.path)
    rmSync(former)
    await this.#mount()
  }

  async close(): Promise<void> {
    await run('umount', '--lazy', this.path).catch(() => {})
    rmSync(this.#folder, { recursive: true, force: true })
  }

  get #image(): string {
    return join(this.#folder, `${this.#cuts}.img`)
  }

  /** Only a sync commits the journal, so none is committed while the image is copied. */
  async #mount(): Promise<void> {
    await run('mount', '-o', 'loop,commit=3600', this.#image, this.path)
  }
}
