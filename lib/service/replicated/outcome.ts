/**
 * What the handlers of a service with tables have done in one frame (docs/PROTOCOL.md#tables). The primary
 * records it, and every other copy of the state applies it and runs no handler.
 *
 *     u8 version │ u32 length │ the changes of the store │ the notes, as JSON
 *
 * A *note* is the result of a step that depends on the application's code. All members keep the
 * bookkeeping by the same steps in the same order, so the notes need no names.
 */

import { PairError } from '../../api/errors.js'
import type { ByteString } from '../../ports/rows.js'
import type { Database } from '../../tables/database.js'
import { attempt } from '../../util/attempt.js'

const outcomeVersion = 1
const headBytes = 5
const notAscii = /[\u0080-\uffff]/
/** Beyond this, a frame takes no further call. With the largest one, it still fits into a packet. */
const fullBytes = 1_048_576

/** A use of `ctx`, with its values encoded. */
export type Action =
  | readonly ['publish', topic: string, value: string]
  | readonly ['send', channel: string, base64: string]
  | readonly ['setTimer', name: string, value: string, delayMs: number]
  | readonly ['clearTimer', name: string]
  | readonly ['start', name: string, args: string, key: string | null]
  /** The handler has returned the effect with this key. */
  | readonly ['await', key: string]

/**
 * A `refused` command has left no trace, so its idempotency key stays unused. A `kept` timer fires again
 * as the same firing; that needs format 2 of the tables.
 */
export type Ending = 'succeeded' | 'failed' | 'refused' | 'kept'

/** The reply alone stands for a success without actions. */
export type HandlerNote = string | readonly [reply: string, Ending, actions: readonly Action[]]

export class Outcome {
  /** The notes are read, and not written. */
  readonly isReplayed: boolean
  /** The records that a replay has applied. */
  readonly applied: Uint8Array | undefined
  readonly #notes: unknown[]
  #changes: ByteString = ''
  #bytes = 0
  #readCount = 0

  constructor(notes?: unknown[], applied?: Uint8Array) {
    this.applied = applied
    this.isReplayed = notes !== undefined
    this.#notes = notes ?? []
  }

  get bytes(): number {
    return this.#bytes
  }

  get isFull(): boolean {
    return this.#bytes > fullBytes
  }

  /** A replay has read exactly the notes that the primary has written. */
  get isUsedUp(): boolean {
    return this.#readCount === this.#notes.length
  }

  add(note: HandlerNote, bytes: number): void {
    this.#notes.push(note)
    this.#bytes += bytes
  }

  addChanges(changes: ByteString): void {
    this.#changes += changes
    this.#bytes += changes.length
  }

  nextText(): string {
    return `${this.#next()}`
  }

  nextHandler(): HandlerNote {
    const note = this.#next()
    return Array.isArray(note) ? [note[0], note[1], note[2]] : `${note}`
  }

  #next(): unknown {
    this.#readCount += 1
    if (this.#readCount <= this.#notes.length) return this.#notes[this.#readCount - 1]
    throw malformedOutcome()
  }

  encode(): Uint8Array {
    const json = JSON.stringify(this.#notes)
    const notes = notAscii.test(json) ? Buffer.from(json).toString('latin1') : json
    const { length } = this.#changes
    // One conversion, because each is a call into Node.js that the frame waits for.
    const head = String.fromCharCode(
      outcomeVersion,
      length & 0xff,
      (length >>> 8) & 0xff,
      (length >>> 16) & 0xff,
      length >>> 24,
    )
    return Buffer.from(head + this.#changes + notes, 'latin1')
  }
}

/** Applies the changes in `encoded`, and returns its notes. If it throws, nothing has changed. */
export function applyOutcome(database: Database, encoded: Uint8Array): Outcome {
  const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.length)
  if (bytes.length < headBytes || bytes[0] !== outcomeVersion) throw malformedOutcome()
  const notesAt = headBytes + bytes.readUInt32LE(1)
  const records = bytes.subarray(headBytes, notesAt)
  const notes: unknown = attempt(() => JSON.parse(bytes.toString('utf8', notesAt)))
  if (Array.isArray(notes) && notes.every(isNote) && database.apply(records))
    return new Outcome(notes, records)
  throw malformedOutcome()
}

function isNote(note: unknown): boolean {
  if (typeof note === 'string') return true
  const [reply, , actions] = Array.isArray(note) ? note : []
  return typeof reply === 'string' && Array.isArray(actions) && actions.every(Array.isArray)
}

export function malformedOutcome(): PairError {
  return new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', "a frame's outcome is missing or malformed")
}

/** Counts characters. Their JSON takes at most three bytes for each. */
export function bytesOfActions(actions: readonly Action[]): number {
  if (actions.length === 0) return 0
  let bytes = 0
  for (const [, name, value = '', more = ''] of actions) {
    bytes += 16 + 2 * (name.length + String(more).length) + value.length
  }
  return bytes
}
