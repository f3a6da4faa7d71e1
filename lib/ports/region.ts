/**
 * The port to a region: the memory that holds a shared state, and its transfer to the peer while
 * the application keeps writing (docs/PROTOCOL.md#shared-state-transfer). Types only.
 *
 * `lib/native` implements it with its own threads. `lib/sim` has a TypeScript version for the
 * simulator and as a test oracle. Pages travel over a side connection, never the data link.
 */

import type { PairError } from '../api/errors.js'
import type { RegionProgress } from '../api/status.js'

/** A side stream's callbacks. They run on the event loop, never inside a call to the stream. */
export interface SideHandlers {
  /** `bytes` is valid only during the call. */
  data(bytes: Uint8Array): void
  /** The write buffer is empty. Called only after `write` has returned false. */
  drained(): void
  /** Called once, after the last data, unless this side closed the stream. */
  ended(reason: string): void
}

/**
 * A separate connection to the peer, authenticated like the data link. The receiver of the transfer
 * writes first: the sender must not write until data has arrived.
 */
export interface SideStream {
  /**
   * The descriptor of a plain TCP connection, open until `close`. This process no longer reads from
   * it, so a duplicate receives the whole stream. Undefined with TLS and in the simulator, where
   * data passes through `open` and `write`.
   */
  readonly descriptor: number | undefined
  /** Starts reading. Call it once, and not if `descriptor` is used. */
  open(handlers: SideHandlers): void
  /** Takes ownership of `bytes`. Returns false above the high-water mark: wait for `drained`. */
  write(bytes: Uint8Array): boolean
  /** Suspends `data` calls until `resume`. */
  pause(): void
  resume(): void
  /** Closes the stream at once, but not any duplicate of the descriptor. Idempotent. */
  close(): void
}

/** A transfer's callbacks. They run on the event loop, never inside a call to the region. */
export interface RegionHandlers {
  /** Few enough pages remain to copy in one pause: call `finish` between two frames. May repeat. */
  nearly?(): void
  /** Both members agree that the receiver holds the region with this digest. The final callback. */
  done(digest: bigint): void
  /** The transfer failed. The final callback; not called after `cancel`. */
  failed(error: PairError): void
}

/** An outgoing transfer. */
export interface OutgoingTransfer {
  /**
   * Copies the last modified pages, during which nobody may write to the region. `taken` means that
   * the snapshot is of this moment and writing may resume. Otherwise the transfer continues and
   * calls `nearly` again.
   */
  finish(): 'taken' | 'not-yet' | 'too-much'
  /** Aborts the transfer; no callback follows. Idempotent, and does nothing after `done`. */
  cancel(): void
  progress(): RegionProgress
}

/** An incoming transfer, staged next to the live region. */
export interface IncomingTransfer {
  /**
   * The digest of the staged pages, once all have arrived. It may be set before `done` is called
   * here, and is always set once the sender's `done` has been called.
   */
  readonly arrived: bigint | undefined
  /**
   * Replaces the live region with the staged pages in one step. Requires that `arrived` is set and
   * that neither `install` nor `cancel` has been called.
   */
  install(): void
  /** Aborts the transfer; no callback follows. Complete pages are kept for the next transfer. */
  cancel(): void
  progress(): RegionProgress
}

/**
 * What the receiver of a transfer already holds.
 *
 * - `nothing`: pages of earlier transfers are discarded.
 * - `digests`: pages of an interrupted transfer and, if `withLive`, those of the live region.
 * - `changed`: the state at a `mark` that the sender shares, except pages that either has modified
 *   since.
 */
export type RegionBasis =
  | { readonly type: 'nothing' }
  | { readonly type: 'digests'; readonly withLive: boolean }
  | { readonly type: 'changed'; readonly mark: number }

/**
 * Methods throw `ERR_HOTPAIR_CLOSED` after `close()`. At most one transfer runs at a time, in
 * either direction.
 */
export interface RegionPort {
  /** The live region, a whole number of pages. Always the same object; `close` detaches it. */
  readonly buffer: ArrayBuffer
  /** How modified pages are detected. */
  readonly way: 'write-protection' | 'shadow'
  /** Why write protection is not used. */
  readonly refusal: string | undefined
  /** Hashes the current bytes. Blocks the event loop without announcing it. */
  digest(): bigint
  /**
   * Marks a moment, which both members call `n`, at which their regions are equal. Changes are
   * tracked from then on. Replaces any earlier mark.
   */
  mark(n: number): void
  /** The latest mark; undefined if there is none or the changes since are unknown. */
  readonly marked: number | undefined
  /** Sends the region for transfer number `request`. Takes ownership of `side`. */
  send(request: number, side: SideStream, handlers: RegionHandlers): OutgoingTransfer
  /**
   * Receives transfer number `request`. Takes ownership of `side`. Nobody may write to the region
   * until the transfer has ended.
   */
  receive(
    request: number,
    side: SideStream,
    basis: RegionBasis,
    handlers: RegionHandlers,
  ): IncomingTransfer
  /** Cancels any transfer, frees the memory and detaches `buffer`. Idempotent. */
  close(): void
}
