/**
 * The ports to the outbox, which compares both members' outputs, and to snapshot chunking. Types
 * only.
 *
 * `lib/native` implements them in C++. `lib/sim` has TypeScript versions for the simulator and as a
 * test oracle. Outputs always cross the port in batches.
 */

/** An output, identified by channel index and number. */
export interface OutboxRecord {
  readonly channel: number
  readonly number: number
  readonly data: Uint8Array
}

/** One output that the peer reports as sent. */
export interface OutboxSent {
  readonly channel: number
  readonly number: number
  readonly bytes: number
  /** CRC-32C. */
  readonly digest: number
}

/**
 * The result of adding a batch.
 *
 * - `full`: it would exceed the limit. Nothing was added.
 * - `gap`: the numbers of a channel are not consecutive. Nothing was added.
 * - `diverged`: all was added, but an output differs from the peer's. See `divergence`.
 */
export type OutboxStatus = 'ok' | 'full' | 'gap' | 'diverged'

/** Methods throw `ERR_HOTPAIR_CLOSED` after `close()`, and a RangeError for an invalid argument. */
export interface OutboxPort {
  readonly limitBytes: number
  /** Bytes in use, including bookkeeping. Never above `limitBytes`. */
  readonly bytes: number
  /**
   * Copies outputs into the outbox, in order per channel. `digests[i]` is the CRC-32C of
   * `records[i]`, valid until the next call. A batch that by itself exceeds the limit is `full`,
   * regardless of what it would free.
   */
  produce(records: readonly OutboxRecord[]): {
    readonly status: OutboxStatus
    readonly digests: Uint32Array
  }
  /** Records that the peer has sent these outputs. Those already known as sent are ignored. */
  peerSent(records: readonly OutboxSent[]): { readonly status: OutboxStatus }
  /** Records that this member has sent `channel` up to `number`, which must have been produced. */
  sent(channel: number, number: number): void
  /** The first output that differed, until its channel is reset. */
  divergence(): { readonly channel: number; readonly number: number } | undefined
  /**
   * Copies pending outputs of `channel` in order, starting at number `from`. Returns about
   * `maxBytes`, and at least one output if any is pending.
   */
  pending(channel: number, from: number, maxBytes: number): readonly OutboxRecord[]
  /**
   * Empties `channel` and sets its counters. `produced` must not exceed `sent`, because pending
   * outputs have to be produced again. Outputs between the two are accepted without comparison.
   */
  reset(channel: number, produced: number, sent: number): void
  /** Empties all channels. */
  clear(): void
  /** Frees the memory. Idempotent. */
  close(): void
}

/** The result of adding a chunk: `complete` if it was the last one missing. */
export type ChunkVerdict = 'ok' | 'complete' | 'corrupt' | 'overlap' | 'outside'

export interface ChunkWriter {
  /** The next chunk, or undefined at the end. Valid until the next call. */
  next(): Uint8Array | undefined
  close(): void
}

export interface ChunkReader {
  put(chunk: Uint8Array): ChunkVerdict
  /** Returns the snapshot. Call it once, after `complete`. */
  take(): Uint8Array
  close(): void
}

export interface SnapshotPort {
  /** Splits `snapshot` into chunks. It must not be modified until the writer is closed. */
  cut(snapshot: Uint8Array, chunkBytes: number): ChunkWriter
  /** Allocates room to reassemble a snapshot. Throws `ERR_HOTPAIR_NO_MEMORY`. */
  stage(snapshotBytes: number): ChunkReader
}
