/** Finds the time of the data in a snapshot and its logs, without loading the state. */

import { DefaultDeserializer } from 'node:v8'
import type { StorageEntry } from '../wire/storage-entries.js'

/** The metadata is at the start of a snapshot. Only many pending outputs or sources exceed this. */
const maxMetaBytes = 8_388_608

/** In V8's serialization format, which stays readable: the header, `[` of length 2, and `{}`. */
const headerBytes = 2
const pairStart = Buffer.from('A\x02')
const emptyObject = Buffer.from('o{\x00')

export class DataTime {
  #frameAt: number | undefined
  #startedAt = 0
  readonly #parts: Uint8Array[] = []
  #partBytes = 0

  /** Call with every entry, in order. */
  note(entry: StorageEntry): void {
    if (entry.type === 'input') this.#frameAt = entry.stamp
    else if (entry.type === 'head') this.#startedAt = entry.begunAt
    else if (entry.type === 'part' && this.#partBytes < maxMetaBytes) {
      this.#parts.push(entry.bytes)
      this.#partBytes += entry.bytes.length
    }
  }

  /**
   * In Unix milliseconds: the pair time of the last frame, or of the snapshot if no frame follows it.
   * If neither has a time, it is when the member that wrote last was started.
   */
  get at(): number {
    return Math.floor(this.#frameAt || stampOf(Buffer.concat(this.#parts)) || this.#startedAt)
  }
}

/** `meta.stamp` from the start of a serialized `[meta, state]` or `meta`; 0 if it is not there. */
function stampOf(start: Buffer): number {
  const bodyAt = headerBytes + pairStart.length
  const isPair = pairStart.equals(start.subarray(headerBytes, bodyAt))
  // The array cannot be read without the state. References count objects, so one stands in for it.
  const bytes = isPair
    ? Buffer.concat([start.subarray(0, headerBytes), emptyObject, start.subarray(bodyAt)])
    : start
  try {
    const reader = new DefaultDeserializer(bytes)
    reader.readHeader()
    if (isPair) reader.readValue()
    const { stamp } = reader.readValue()
    return typeof stamp === 'number' ? stamp : 0
  } catch {
    return 0
  }
}
