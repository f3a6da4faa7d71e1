/**
 * Shows whether a pair's record and tail are a copy, which may be old (docs/PROTOCOL.md#copied-files).
 * A new file replaces the note after each change, because a copy can also overwrite the files in place.
 */

import { join } from 'node:path'
import { PairError, reasonOf } from '../../api/errors.js'
import { fileStem } from '../../files/file-name.js'
import { type NotePlace, readNote, writeNote } from '../../files/note.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'

interface IdentityOptions extends NotePlace {
  readonly clock: Pick<ClockPort, 'setTimer'>
  readonly pair: string
  /** Is told when the note begins to fail. */
  readonly onDamage: (message: string) => void
}

const version = 1
/** Each note costs the disk two syncs. */
const renewAfterMs = millis(900)

export class IdentityNote {
  readonly #options: IdentityOptions
  readonly #name: string
  readonly #path: string
  #timer: Timer | undefined
  /** Never rejects. */
  #writing: Promise<void> = Promise.resolve()
  #isFailing = false

  constructor(options: IdentityOptions) {
    this.#options = options
    this.#name = `${fileStem(options.pair)}.identity`
    this.#path = join(options.folder, this.#name)
  }

  /** Rejects with `ERR_HOTPAIR_ARBITER_UNREACHABLE` for a copy, and if the note cannot be read. */
  async assertOriginal(): Promise<void> {
    const found = await this.#inspect().catch((cause: unknown) => {
      const message = `the file ${this.#path} cannot be read: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_ARBITER_UNREACHABLE', message, { cause })
    })
    if (found === 'missing') await this.create()
    if (found !== 'copy') return
    const remedy = `If you have moved them from a stopped witness, delete ${this.#path}. Otherwise restart the witness without this pair's files`
    const message = `the pair's files are a copy, which may lack answered calls. ${remedy}`
    throw new PairError('ERR_HOTPAIR_ARBITER_UNREACHABLE', message)
  }

  /** Takes the files for the originals. Never rejects. */
  create(): Promise<void> {
    return this.#enqueue(() => this.#write())
  }

  onChange(): void {
    this.#timer ??= this.#options.clock.setTimer(renewAfterMs, () => void this.#renew())
  }

  async close(): Promise<void> {
    await (this.#timer ? this.#renew() : this.#writing)
    this.#stopTimer()
  }

  /** A copy that has been put here meanwhile must still show as one. */
  #renew(): Promise<void> {
    this.#stopTimer()
    return this.#enqueue(async () => {
      if ((await this.#inspect()) !== 'copy') await this.#write()
    })
  }

  #stopTimer(): void {
    this.#timer?.clear()
    this.#timer = undefined
  }

  async #inspect(): Promise<'original' | 'copy' | 'missing'> {
    if ((await this.#options.disk.stat(this.#path)) === undefined) return 'missing'
    const note = await readNote(this.#options, this.#name)
    if (note?.fields.version !== version) return 'missing'
    return note.isCopy ? 'copy' : 'original'
  }

  async #write(): Promise<void> {
    await writeNote(this.#options, this.#name, (own) => ({ version, ...own }))
    this.#isFailing = false
  }

  #enqueue(work: () => Promise<void>): Promise<void> {
    this.#writing = this.#writing.then(work).catch((error) => {
      const effect = 'an old copy of the folder could go unnoticed. Check the disk'
      if (!this.#isFailing)
        this.#options.onDamage(`${this.#path} fails: ${reasonOf(error)}; ${effect}`)
      this.#isFailing = true
      this.onChange()
    })
    return this.#writing
  }
}
