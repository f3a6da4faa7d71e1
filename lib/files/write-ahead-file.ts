/**
 * An `AtomicFile` whose saves take one write instead of two syncs and a rename.
 *
 * A save overwrites `FILE.next` in place, and is durable then. FILE itself is replaced a little
 * later, and before the next save. So it keeps its format, and a torn write loses no saved content.
 *
 * `FILE.next` counts only while FILE has the content that it names. Whatever else replaces or
 * removes FILE, such as an operator or release 0.2.0, therefore takes precedence.
 *
 * A damaged file is set aside. The content then comes from memory or from what checksums prove, or is
 * lost; `write-ahead-slot.ts` decides that.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'
import { areSameBytes } from '../wire/record.js'
import { AtomicFile, type Files, SaveError } from './atomic-file.js'
import { damagedCopyOf, keepDamagedCopy } from './damaged-copy.js'
import {
  type Classify,
  encodeSlot,
  type Inspection,
  inspect,
  slotBytes,
} from './write-ahead-slot.js'

/** The takeover that a save has allowed is over by then. */
const replaceAfterMs = millis(20)

export interface OverwritingFiles extends Files {
  /**
   * Durably overwrites the start of an existing file. Resolves with false, and has changed nothing,
   * if the file cannot be opened.
   */
  overwrite(path: string, bytes: Uint8Array): Promise<boolean>
}

export interface WriteAheadPlace {
  readonly files: OverwritingFiles
  readonly clock: ClockPort
  readonly folder: string
}

/** Where the content has come from after damage. */
export type RepairSource = 'memory' | 'disk' | 'nowhere'

interface Found extends Inspection {
  readonly file: Uint8Array
  readonly slot: Uint8Array | undefined
}

/** Calls must not overlap. */
export class WriteAheadFile {
  /** Called after a repair, with a description of each damaged file. */
  onDamage: (damaged: readonly string[], source: RepairSource) => void = () => {}
  readonly path: string
  readonly #classify: Classify
  readonly #files: OverwritingFiles
  readonly #clock: ClockPort
  readonly #folder: string
  readonly #file: AtomicFile
  readonly #slotPath: string
  /** The saved content, if it is known. */
  #content: Uint8Array | undefined
  /** Only the slot has `#content`. */
  #isAhead = false
  /** The slot's name and blocks are on the disk. */
  #hasSlot = false
  #timer: Timer | undefined
  #background: Promise<void> = Promise.resolve()

  constructor({ files, clock, folder }: WriteAheadPlace, name: string, classify: Classify) {
    this.#classify = classify
    this.#files = files
    this.#clock = clock
    this.#folder = folder
    this.#file = new AtomicFile(files, folder, name)
    this.path = this.#file.path
    this.#slotPath = `${this.path}.next`
  }

  /** Reads the content and makes it durable. Resolves with undefined if there is none. */
  async load(): Promise<Uint8Array | undefined> {
    this.#timer?.clear()
    this.#timer = undefined
    await this.#background
    this.#content = undefined
    this.#isAhead = false
    this.#hasSlot = false
    const found = await this.#inspect(await this.#file.load())
    if (found) await this.#recover(found)
    const content = found?.content
    if (content === undefined || this.#classify(content) === 'foreign') return content
    this.#content = content
    this.#schedule()
    return content
  }

  /** Reads the current content, which may not be durable yet. Rewrites damage from memory. */
  async peek(): Promise<Uint8Array | undefined> {
    const found = await this.#inspect(await this.#file.peek())
    if (found === undefined) this.#content = undefined
    const known = this.#content
    if (!known || !(found?.isFileDamaged || found?.isSlotDamaged))
      return found && (found.content ?? found.file)
    // While the slot is ahead, FILE differs from memory without another writer.
    const content = this.#isAhead ? known : (found.content ?? known)
    if (areSameBytes(content, known)) await this.#rewrite(found, known)
    return content
  }

  /** Replaces the content. Rejects with a `SaveError`. */
  async save(bytes: Uint8Array): Promise<void> {
    await this.idle()
    const base = this.#isAhead || !this.#hasSlot ? undefined : this.#content
    const slot = base && encodeSlot(base, bytes)
    const isAhead = slot !== undefined && (await this.#overwrite(slot))
    if (!isAhead) {
      this.#hasSlot = false
      await this.#file.save(bytes)
    }
    this.#content = bytes
    this.#isAhead = isAhead
    this.#schedule()
  }

  /** Does the background work now. If that fails, the next save replaces FILE itself. */
  idle(): Promise<void> {
    if (this.#timer === undefined) return this.#background
    this.#timer.clear()
    this.#timer = undefined
    this.#background = (this.#isAhead ? this.#replaceFile() : this.#createSlot()).catch(() => {})
    return this.#background
  }

  #schedule(): void {
    this.#timer = this.#clock.setTimer(replaceAfterMs, () => void this.idle())
  }

  async #overwrite(slot: Uint8Array): Promise<boolean> {
    try {
      return await this.#files.overwrite(this.#slotPath, slot)
    } catch (error) {
      throw new SaveError(false, error)
    }
  }

  async #replaceFile(): Promise<void> {
    if (this.#content) await this.#file.save(this.#content)
    this.#isAhead = false
  }

  async #createSlot(): Promise<void> {
    const file = await this.#files.create(this.#slotPath)
    try {
      await file.write(new Uint8Array(slotBytes))
      await file.sync()
    } finally {
      await file.close()
    }
    await this.#files.sync(this.#folder)
    this.#hasSlot = true
  }

  /** Undefined if there is no FILE. */
  async #inspect(file: Uint8Array | undefined): Promise<Found | undefined> {
    if (file === undefined) return undefined
    // Before the read, during which the background work may finish.
    const mayBeTorn = !this.#hasSlot
    const slot = await this.#files.read(this.#slotPath)
    return { file, slot, ...inspect({ file, slot, mayBeTorn }, this.#classify) }
  }

  /** Resolves with a description of each damaged file. */
  async #keepDamaged({ file, slot, isFileDamaged, isSlotDamaged }: Found): Promise<string[]> {
    const keep = async (path: string, bytes: Uint8Array) =>
      `${path} is damaged (${await keepDamagedCopy(this.#files, path, bytes)})`
    return [
      ...(isFileDamaged ? [await keep(this.path, file)] : []),
      ...(isSlotDamaged && slot ? [await keep(this.#slotPath, slot)] : []),
    ]
  }

  /** Leaves FILE with the current content, or removes it if that is lost. */
  async #recover(found: Found): Promise<void> {
    const { file, content, isFileDamaged } = found
    const damaged = await this.#keepDamaged(found)
    if (content === undefined) {
      const aside = isFileDamaged ? damagedCopyOf(this.path) : `${this.path}.outdated`
      await this.#files.rename(this.path, aside)
      await this.#files.sync(this.#folder)
      // Without FILE, the slot does not count. It would again if the same content were saved.
      await this.#createSlot().catch(() => {})
    } else if (!areSameBytes(content, file)) {
      // After a failed write, the slot may be in the page cache only, and a sync would not write it.
      await this.#file.save(content)
    }
    if (damaged.length > 0) this.onDamage(damaged, content ? 'disk' : 'nowhere')
  }

  async #rewrite(found: Found, content: Uint8Array): Promise<void> {
    const damaged = await this.#keepDamaged(found)
    await this.idle()
    // So that the save replaces FILE, and the slot is created anew.
    this.#hasSlot = false
    await this.save(content)
    this.onDamage(damaged, 'memory')
  }
}
