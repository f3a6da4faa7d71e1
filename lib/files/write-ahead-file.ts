/**
 * An `AtomicFile` whose saves take one write instead of two syncs and a rename.
 *
 * A save overwrites `FILE.next` in place, and is durable then. FILE itself is replaced a little
 * later, and before the next save. So it keeps its format, and a torn write loses no saved content.
 *
 *     u16 length │ content of FILE │ u16 length │ new content │ zeros │ u32 CRC-32C
 *
 * `FILE.next` counts only while FILE has the content that it names. Whatever else replaces or
 * removes FILE, such as an operator or release 0.2.0, therefore takes precedence.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'
import { BodyReader } from '../wire/body.js'
import { crc32c } from '../wire/crc32c.js'
import { areSameBytes } from '../wire/record.js'
import { AtomicFile, type Files, SaveError } from './atomic-file.js'

/** Room for two record files with the longest pair name. */
const slotBytes = 1_024
/** The takeover that a save has allowed is over by then. */
const replaceAfterMs = millis(20)

export interface OverwritingFiles extends Files {
  /**
   * Durably overwrites the start of an existing file. Resolves with false, and has changed nothing,
   * if the file cannot be opened.
   */
  overwrite(path: string, bytes: Uint8Array): Promise<boolean>
}

/** Calls must not overlap. */
export class WriteAheadFile {
  readonly path: string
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

  constructor(files: OverwritingFiles, clock: ClockPort, folder: string, name: string) {
    this.#files = files
    this.#clock = clock
    this.#folder = folder
    this.#file = new AtomicFile(files, folder, name)
    this.path = this.#file.path
    this.#slotPath = `${this.path}.next`
  }

  /** Reads the content and makes it durable. Resolves with undefined if there is no file. */
  async load(): Promise<Uint8Array | undefined> {
    this.#timer?.clear()
    this.#timer = undefined
    await this.#background
    this.#content = undefined
    this.#isAhead = false
    this.#hasSlot = false
    const stored = await this.#file.load()
    const next = await this.#readSlot(stored)
    // After a failed write, the slot may be in the page cache only, and a sync would not write it.
    if (next !== undefined) await this.#file.save(next)
    this.#content = next ?? stored
    if (this.#content !== undefined) this.#schedule()
    return this.#content
  }

  /** Reads the current content, which may not be durable yet. */
  async peek(): Promise<Uint8Array | undefined> {
    const stored = await this.#file.peek()
    if (stored === undefined) this.#content = undefined
    return (await this.#readSlot(stored)) ?? stored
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

  /** The content that supersedes `stored`, if the slot has any. */
  async #readSlot(stored: Uint8Array | undefined): Promise<Uint8Array | undefined> {
    const slot = stored && (await this.#files.read(this.#slotPath))
    if (stored === undefined || slot?.length !== slotBytes) return undefined
    const reader = new BodyReader().of(slot)
    const [base, next] = [reader.raw(reader.u16()), reader.raw(reader.u16())]
    if (!reader.isValid || !areSameBytes(base, stored) || areSameBytes(next, stored))
      return undefined
    return reader.of(slot.subarray(-4)).u32() === crc32c(slot.subarray(0, -4)) ? next : undefined
  }
}

/** Returns undefined if the contents do not fit. */
function encodeSlot(base: Uint8Array, next: Uint8Array): Uint8Array | undefined {
  if (base.length + next.length + 8 > slotBytes) return undefined
  const slot = Buffer.alloc(slotBytes)
  slot.set(base, slot.writeUInt16LE(base.length))
  slot.set(next, slot.writeUInt16LE(next.length, 2 + base.length))
  slot.writeUInt32LE(crc32c(slot.subarray(0, -4)), slotBytes - 4)
  return slot
}
