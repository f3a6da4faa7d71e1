/**
 * Filters the primary's log for a follower that has its beginning already. That follower has the primary's
 * history and series, so it is past every renumbering, and past the deliveries that were logged before one.
 */

import type { Replica } from '../server/replica/replica.js'
import type { SentMark, StorageEntry } from '../wire/storage-entries.js'

type Position = Pick<Replica<unknown>, 'epoch' | 'frames'>

export class ContinuedLog {
  readonly #follower: Position
  readonly #apply: (entry: StorageEntry) => void
  /** The last mark of each channel, for as long as a renumbering may follow. */
  #held: Map<number, SentMark> | undefined = new Map()

  constructor(follower: Position, apply: (entry: StorageEntry) => void) {
    this.#follower = follower
    this.#apply = apply
  }

  push(entry: StorageEntry): void {
    const { epoch, frames } = this.#follower
    if (entry.type === 'renumber') return this.#held?.clear()
    if (entry.type === 'sent' && this.#held) {
      if (entry.epoch >= epoch) for (const mark of entry.marks) this.#held.set(mark.channel, mark)
      return
    }
    const isNewFrame = entry.type === 'input' && entry.position > frames
    if (isNewFrame || (entry.type === 'epoch' && entry.epoch > epoch)) this.release()
    this.#apply(entry)
  }

  /** Call at the end of the log, which may have had nothing new. */
  release(): void {
    if (this.#held === undefined) return
    const marks = [...this.#held.values()]
    this.#held = undefined
    if (marks.length > 0) this.#apply({ type: 'sent', epoch: this.#follower.epoch, marks })
  }
}
