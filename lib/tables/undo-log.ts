/**
 * What a transaction has overwritten. Deletions free far more than they add to the changes, so the
 * former values move from the heap into a store of their own once they are large.
 */

import type { ByteString, RowStore } from '../ports/rows.js'
import { encodeKey } from './keys.js'

const maxHeapBytes = 4 * 1_048_576

export interface Change {
  readonly space: number
  readonly key: ByteString
  /** Undefined for no entry. */
  readonly before: ByteString | undefined
  readonly after: ByteString | undefined
}

export class UndoLog {
  readonly #changes: Omit<Change, 'after'>[] = []
  readonly #openStore: () => RowStore
  #heapBytes = 0
  /** The former values, by the position of their change. */
  #moved: RowStore | undefined

  constructor(openStore: () => RowStore) {
    this.#openStore = openStore
  }

  add(change: Change): void {
    const { space, key, before } = change
    this.#heapBytes += before?.length ?? 0
    if (!before || this.#heapBytes <= maxHeapBytes) return void this.#changes.push(change)
    this.#moved ??= this.#openStore()
    this.#moved.set(0, encodeKey(this.#changes.length), before)
    this.#changes.push({ space, key, before: undefined })
  }

  rollBack(store: RowStore): void {
    const moved = this.#moved
    for (let change = this.#changes.pop(); change; change = this.#changes.pop()) {
      const place = moved ? encodeKey(this.#changes.length) : ''
      store.set(change.space, change.key, change.before ?? moved?.get(0, place))
      moved?.set(0, place, undefined)
    }
  }

  close(): void {
    this.#moved?.close()
  }
}
