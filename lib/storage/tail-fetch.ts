/**
 * Continues a starting member's log from the witness's tail (docs/PROTOCOL.md#two-copies). It follows the
 * tail for as long as the log has the same entries. If the log goes on differently from there, the
 * fetch ends with that point, where the log must be cut first.
 */

import type { ClockPort } from '../ports/clock.js'
import { hasPoint } from '../server/replica/epoch-history.js'
import type { Replica } from '../server/replica/replica.js'
import { comparePoints, type LogPoint } from '../util/log-point.js'
import { type StorageEntry, storageBlocks } from '../wire/storage-entries.js'
import {
  decodeTailBlocks,
  type TailBlock,
  type TailCursor,
  type TailReply,
  type TailRequest,
} from '../wire/tail.js'
import type { LogReceiver } from './log-transfer.js'

export interface FetchParts<State> {
  readonly clock: ClockPort
  readonly replica: Replica<State>
  readonly crc32c: (data: Uint8Array) => number
  ask(request: TailRequest): Promise<TailReply>
  isClosing(): boolean
  /** Called before the first entry that the log lacks. */
  openReceiver(): LogReceiver<State>
  /** Resolves once the disk has what was applied so far. Rejects if it fails. */
  store(): Promise<void>
}

export class TailFetch<State> {
  readonly #parts: FetchParts<State>
  /** Where the entries so far end. */
  #point: LogPoint | undefined
  /** The pieces of the current write. */
  #pieces: Uint8Array[] = []
  /** What lies between the last common frame or epoch and the next one. */
  #between: StorageEntry[] = []
  #receiver: LogReceiver<State> | undefined
  #fork: LogPoint | undefined

  constructor(parts: FetchParts<State>) {
    this.#parts = parts
  }

  /** The log has `frames` frames in common with any later one. Resolves with the point for a cut. */
  async run(frames: number): Promise<LogPoint | undefined> {
    const { ask, clock, store } = this.#parts
    const read = (cursor: TailCursor | undefined) => ask({ type: 'read', frames, cursor })
    let storing: Promise<void> | undefined
    for (let reading: Promise<TailReply> | undefined = read(undefined); reading && !this.#fork;) {
      const { blocks, cursor }: TailReply = await reading
      reading = cursor && read(cursor)
      // The loop may end before these are awaited.
      reading?.catch(() => {})
      await storing
      await new Promise<void>((resolve, reject) =>
        clock.defer(() => {
          try {
            if (this.#parts.isClosing()) throw new Error('the member has closed')
            this.#push(blocks)
            storing = this.#receiver && store()
            storing?.catch(() => {})
            resolve()
          } catch (error) {
            reject(error)
          }
        }),
      )
    }
    await storing
    return this.#fork
  }

  #push(bytes: Uint8Array): void {
    const { replica, crc32c } = this.#parts
    replica.runBlocking(() => {
      for (const block of decodeTailBlocks(bytes, crc32c)) if (!this.#fork) this.#addPiece(block)
    })
    this.#receiver?.check()
  }

  #addPiece({ index, isLast, from, bytes }: TailBlock): void {
    // An earlier write may have been left incomplete.
    if (index === 0) this.#pieces = []
    this.#pieces.push(bytes)
    if (!isLast || this.#pieces.length !== index + 1) return
    if (this.#point === undefined && !this.#has(from))
      throw new Error(
        `it begins after ${from.frames} frames, and this member's log does not lead there`,
      )
    if (comparePoints(from, this.#point ?? from) !== 0) throw new Error('it has changed meanwhile')
    this.#point = from
    const blocks = storageBlocks(this.#parts.crc32c, 0)
    blocks.push(Buffer.concat(this.#pieces))
    for (let block = blocks.next(); block; block = blocks.next()) {
      for (const entry of block.entries) if (!this.#fork) this.#addEntry(entry, this.#point ?? from)
    }
    if (blocks.isDamaged) throw new Error('it is damaged')
  }

  /** Writes may overlap, so an entry that does not advance the tail is a repetition. */
  #addEntry(entry: StorageEntry, before: LogPoint): void {
    if (entry.type !== 'input' && entry.type !== 'epoch')
      return void (this.#receiver ? this.#receiver.apply(entry) : this.#between.push(entry))
    const point =
      entry.type === 'input'
        ? { ...before, frames: entry.position }
        : { ...before, epoch: entry.epoch }
    if (comparePoints(point, before) <= 0) return
    this.#point = point
    if (this.#receiver === undefined && this.#has(point)) return void this.#between.splice(0)
    const { replica, openReceiver } = this.#parts
    if (comparePoints(before, replica) !== 0) {
      this.#fork = before
      return
    }
    this.#receiver ??= openReceiver()
    for (const held of this.#between.splice(0)) this.#receiver.apply(held)
    this.#receiver.apply(entry)
  }

  /** A point before every epoch that the log remembers is judged by the points that follow it. */
  #has(point: LogPoint): boolean {
    const history = this.#parts.replica.epochHistory
    const [oldest] = history.epochs
    const isForgotten = oldest && point.epoch < oldest.epoch && point.frames <= oldest.at
    return isForgotten || hasPoint(history, point)
  }
}
