/**
 * The store behind a service's tables: ordered maps from bytes to bytes, each in a numbered *space*.
 * It knows nothing of rows or indexes. The addon has one implementation and JavaScript another, and
 * both give the same results, pages and digests.
 *
 * Changes and pages are sequences of records, little-endian:
 *
 *     u16 space │ u16 key length │ u32 value length, or 0xffffffff to delete │ key │ value
 *
 * A key has at most 2,048 bytes and a value 16 MiB. Both may be empty.
 */

/** One character per byte, as in Latin-1, so that `<` compares bytes. */
export type ByteString = string

export interface ScanRange {
  /** Inclusive. A bound may be longer than a key. */
  readonly from: ByteString
  /** Exclusive. */
  readonly to: ByteString
  readonly reverse: boolean
  readonly limit: number
}

export interface RowStore {
  /** The size of all keys and values, and 8 bytes for each entry. Reading it is cheap. */
  readonly bytes: number
  /** The memory in use, with what only open snapshots and forks keep. */
  readonly memoryBytes: number
  get(space: number, key: ByteString): ByteString | undefined
  /** Without a value, deletes the entry if there is one. */
  set(space: number, key: ByteString, value: ByteString | undefined): void
  count(space: number): number
  countRange(space: number, range: Pick<ScanRange, 'from' | 'to'>): number
  /**
   * Keys and values in turn. It ends early once it has 256 KiB of them, so only an empty result shows
   * that the range is empty.
   */
  scan(space: number, range: ScanRange): ByteString[]
  /** Returns false, and changes nothing, if `changes` is malformed. */
  apply(changes: Uint8Array): boolean
  /**
   * Adds a page of a snapshot. Returns false, and changes nothing, if it is malformed, has a deletion,
   * or its entries do not ascend by space and key from the last entry of the store.
   */
  load(page: Uint8Array): boolean
  /** 64 bits that depend only on the entries. It takes constant time. */
  digest(): bigint
  /** The entries as they are now. Its time does not depend on their number. */
  snapshot(): RowSnapshot
  /** A copy that shares memory until either changes, in the time of `snapshot`. */
  fork(): RowStore
  /** Frees the memory. Open snapshots stay valid, and other methods throw `ERR_HOTPAIR_CLOSED`. */
  close(): void
}

/** Keeps alive only what it has yet to read. */
export interface RowSnapshot {
  /**
   * Writes the next page: as many whole records as fit. Returns its length, 0 at the end, or the
   * negated length of the next record if that alone does not fit.
   */
  read(into: Uint8Array): number
  /** Another reader at the same position. */
  clone(): RowSnapshot
  /** Does a short part of the work of `close`, and returns whether more is left. No `read` may follow. */
  discard(): boolean
  /** Idempotent. */
  close(): void
}
