/** Finds the read sets that a change of the store touches, without visiting the others. */

import type { ByteString, RowStore } from '../ports/rows.js'
import { IntervalTree } from '../util/interval-tree.js'
import { ReadSet, type SpaceReads } from './read-set.js'
import { forEachKey } from './records.js'

const maxBytesOfOne = 256 * 1_024
const maxBytesOfAll = 64 * 1_048_576

type Listener = () => void

export class Dependents {
  /** Of all read sets. */
  bytes = 0
  count = 0
  readonly #store: RowStore
  readonly #spaces = new Map<number, SpaceDependents>()

  constructor(store: RowStore) {
    this.#store = store
  }

  /** Returns one that fits beside the others. */
  createReadSet(): ReadSet {
    return new ReadSet(Math.min(maxBytesOfOne, maxBytesOfAll - this.bytes))
  }

  /**
   * Calls `listener` for the first change that touches `reads`, and for some later ones. The store must
   * be as it was read. Call the result once, to remove the listener.
   */
  add(reads: ReadSet, listener: Listener): () => void {
    this.bytes += reads.bytes
    this.count += 1
    for (const [space, ofSpace] of reads.spaces) {
      const dependents = this.#spaces.get(space) ?? new SpaceDependents(this.#store, space)
      this.#spaces.set(space, dependents)
      dependents.add(ofSpace, listener)
    }
    return () => {
      this.bytes -= reads.bytes
      this.count -= 1
      for (const [space, ofSpace] of reads.spaces)
        this.#spaces.get(space)?.delete(ofSpace, listener)
    }
  }

  /** Call once the store has these records. */
  onChanges(records: ByteString | Uint8Array): void {
    if (this.count === 0) return
    const text = typeof records === 'string' ? records : Buffer.from(records).toString('latin1')
    forEachKey(text, (space, key) => this.#spaces.get(space)?.onChange(key))
  }
}

/** A change removes the entries that it touches, so a row with many readers is cheap to change again. */
class SpaceDependents {
  readonly #store: RowStore
  readonly #space: number
  /** Most keys have one reader, for which a set would triple the memory. */
  readonly #byKey = new Map<ByteString, Listener | Set<Listener>>()
  readonly #byRange = new IntervalTree<Set<Listener>>()
  /** All of them have read `#size`. */
  readonly #bySize = new Set<Listener>()
  #size = 0

  constructor(store: RowStore, space: number) {
    this.#store = store
    this.#space = space
  }

  add({ keys, ranges, hasSize }: SpaceReads, listener: Listener): void {
    for (const key of keys) {
      const known = this.#byKey.get(key)
      if (typeof known === 'object') known.add(listener)
      else this.#byKey.set(key, known ? new Set([known, listener]) : listener)
    }
    for (const range of ranges) {
      if (!this.#byRange.get(range)?.add(listener)) this.#byRange.add(range, new Set([listener]))
    }
    if (!hasSize) return
    this.#bySize.add(listener)
    this.#size = this.#store.count(this.#space)
  }

  delete({ keys, ranges }: SpaceReads, listener: Listener): void {
    for (const key of keys) {
      const known = this.#byKey.get(key)
      const isLast =
        typeof known === 'object' ? known.delete(listener) && known.size === 0 : known === listener
      if (isLast) this.#byKey.delete(key)
    }
    for (const range of ranges) {
      const known = this.#byRange.get(range)
      if (known?.delete(listener) && known.size === 0) this.#byRange.delete(range)
    }
    this.#bySize.delete(listener)
  }

  onChange(key: ByteString): void {
    const known = this.#byKey.get(key)
    if (known) this.#byKey.delete(key)
    if (typeof known === 'object') notify(known)
    else known?.()
    for (const listeners of this.#byRange.take(key)) notify(listeners)
    if (this.#bySize.size === 0 || this.#store.count(this.#space) === this.#size) return
    notify(this.#bySize)
    this.#bySize.clear()
  }
}

function notify(listeners: Iterable<Listener>): void {
  for (const listener of listeners) listener()
}
