/** Implements `RowStore` with the addon's B+tree, outside the JavaScript heap. */

import { ClosedError } from '../api/errors.js'
import type { ByteString, RowSnapshot, RowStore, ScanRange } from '../ports/rows.js'
import type { RowSnapshotHandle, RowStoreHandle } from './binding.js'
import { callNative } from './failure.js'
import { loadBinding } from './load.js'

/** Close the store and its snapshots: the garbage collector does not know how large they are. */
export function openRowStore(): RowStore {
  return new NativeRowStore(loadBinding().openRowStore(), 0)
}

class NativeRowStore implements RowStore {
  #handle: RowStoreHandle | undefined
  #bytes: number

  constructor(handle: RowStoreHandle, bytes: number) {
    this.#handle = handle
    this.#bytes = bytes
  }

  get bytes(): number {
    return this.#bytes
  }

  get memoryBytes(): number {
    return this.#handle?.memoryBytes() ?? 0
  }

  get(space: number, key: ByteString): ByteString | undefined {
    return this.#openHandle().get(space, key)
  }

  set(space: number, key: ByteString, value: ByteString | undefined): void {
    this.#bytes = this.#openHandle().set(space, key, value)
  }

  count(space: number): number {
    return this.#openHandle().count(space)
  }

  countRange(space: number, { from, to }: Pick<ScanRange, 'from' | 'to'>): number {
    return this.#openHandle().countRange(space, from, to)
  }

  scan(space: number, { from, to, reverse, limit }: ScanRange): ByteString[] {
    return keysAndValuesOf(this.#openHandle().scan(space, from, to, reverse, limit))
  }

  apply(changes: Uint8Array): boolean {
    return this.#update(this.#openHandle().apply(changes))
  }

  load(page: Uint8Array): boolean {
    return this.#update(this.#openHandle().load(page))
  }

  digest(): bigint {
    return this.#openHandle().digest()
  }

  snapshot(): RowSnapshot {
    return snapshotOf(this.#openHandle().snapshot())
  }

  fork(): RowStore {
    return new NativeRowStore(this.#openHandle().fork(), this.#bytes)
  }

  close(): void {
    this.#handle?.close()
    this.#handle = undefined
    this.#bytes = 0
  }

  #openHandle(): RowStoreHandle {
    if (this.#handle === undefined) throw new ClosedError('the row store is closed')
    return this.#handle
  }

  #update(bytes: number | undefined): boolean {
    this.#bytes = bytes ?? this.#bytes
    return bytes !== undefined
  }
}

function snapshotOf(handle: RowSnapshotHandle): RowSnapshot {
  return {
    read: (into) => callNative(() => handle.read(into)),
    clone: () => snapshotOf(callNative(() => handle.clone())),
    discard: () => callNative(() => handle.discard()),
    close: () => handle.close(),
  }
}

/** Slicing one string saves four Node-API calls per entry. A slice keeps the whole string alive. */
function keysAndValuesOf(records: ByteString): ByteString[] {
  const found: ByteString[] = []
  for (let at = 0; at < records.length;) {
    const keyAt = at + 8
    const valueAt = keyAt + uint16At(records, at + 2)
    at = valueAt + uint16At(records, at + 4) + (uint16At(records, at + 6) << 16)
    found.push(records.slice(keyAt, valueAt), records.slice(valueAt, at))
  }
  return found
}

function uint16At(bytes: ByteString, at: number): number {
  return bytes.charCodeAt(at) | (bytes.charCodeAt(at + 1) << 8)
}
