/**
 * What the frames that still wait for a disk have changed. A query that reads none of it would give the
 * same result without them, so its answer need not wait (docs/PROTOCOL.md#reads).
 *
 * Commands only append to a list. It is indexed when a query needs it.
 */

import { Deque } from '../../../util/deque.js'
import { type AccessMonitor, allKeys, isObject } from '../../replicated/atomic/draft.js'
import { childrenOf } from '../../replicated/atomic/kinds.js'
import { readOnly } from '../../replicated/queries.js'

/** Beyond this, every query depends on the frames so far. */
const maxChanges = 16_384
/** A result with more objects and properties is taken to depend on every change. */
const maxDeepRead = 4_096

/** In the index: the last change of an object, whatever its key. */
const anyKey = Symbol('anyKey')

interface Change {
  readonly raw: object
  readonly key: unknown
  readonly frameNo: number
}

export class RecentChanges implements AccessMonitor {
  /** All changes after the frame `#floor`, of which the first `#indexedCount` are in `#index`. */
  readonly #changes = new Deque<Change>()
  /** The frame of the last change, by object and key. */
  readonly #index = new Map<object, Map<unknown, number>>()
  #indexedCount = 0
  #floor: number
  #frameNo: number

  /** Every frame after `frameNo` must be reported. */
  constructor(frameNo: number) {
    this.#floor = frameNo
    this.#frameNo = frameNo
  }

  /** The last frame that was reported. */
  get frameNo(): number {
    return this.#frameNo
  }

  beginFrame(frameNo: number): void {
    this.#frameNo = frameNo
  }

  onWrite(raw: object, key: unknown): void {
    const frameNo = this.#frameNo
    if (this.#changes.length >= maxChanges) this.forget(frameNo)
    if (frameNo > this.#floor) this.#changes.push({ raw, key, frameNo })
  }

  onLeaf(raw: object): void {
    this.onWrite(memoryOf(raw), allKeys)
  }

  /** Drops the changes up to `frameNo`. Every later query depends on those. */
  forget(frameNo: number): void {
    for (
      let { first } = this.#changes;
      first && first.frameNo <= frameNo;
      { first } = this.#changes
    ) {
      this.#changes.shift()
      this.#floor = first.frameNo
      if (this.#indexedCount === 0) continue
      this.#indexedCount -= 1
      const keys = this.#index.get(first.raw)
      if (keys?.get(anyKey) === first.frameNo) this.#index.delete(first.raw)
      else if (keys?.get(first.key) === first.frameNo) keys.delete(first.key)
    }
  }

  /** Calls `query` with a monitor for its reads, and returns the last frame that they depend on. */
  trace(query: (monitor: AccessMonitor) => void): number {
    this.#updateIndex()
    const last = this.#changes.last?.frameNo ?? this.#floor
    let needed = this.#floor
    const onRead = (raw: object, key: unknown) => {
      const keys = needed === last ? undefined : this.#index.get(raw)
      if (keys === undefined) return
      needed = Math.max(
        needed,
        keys.get(key === allKeys ? anyKey : key) ?? 0,
        keys.get(allKeys) ?? 0,
      )
    }
    const onLeaf = (raw: object) => onRead(memoryOf(raw), allKeys)
    const onDeepRead = (raw: object) => {
      if (needed < last && !visitAll(raw, onLeaf)) needed = last
    }
    query(needed === last ? readOnly : { onWrite: readOnly.onWrite, onRead, onLeaf, onDeepRead })
    return needed
  }

  #updateIndex(): void {
    for (; this.#indexedCount < this.#changes.length; this.#indexedCount += 1) {
      const change = this.#changes.at(this.#indexedCount)
      if (change === undefined) return
      const { raw, key, frameNo } = change
      const keys = this.#index.get(raw) ?? new Map<unknown, number>()
      this.#index.set(raw, keys.set(key, frameNo).set(anyKey, frameNo))
    }
  }
}

/** Typed arrays may share their bytes. */
function memoryOf(raw: object): object {
  return ArrayBuffer.isView(raw) ? raw.buffer : raw
}

/** Visits `root` and the objects that it leads to. Returns false if there are too many. */
function visitAll(root: object, visit: (raw: object) => void): boolean {
  const found = new Set([root])
  let count = 0
  for (const raw of found) {
    visit(raw)
    for (const [, child] of childrenOf(raw)) {
      if (++count > maxDeepRead) return false
      if (isObject(child)) found.add(child)
    }
  }
  return true
}
