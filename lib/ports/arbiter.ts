/**
 * The port to the arbiter, a third party that stores the pair's record and updates it by
 * compare-and-swap. Types only.
 *
 * The arbiter decides nothing: the core determines who may claim and when. The implementations in
 * `lib/arbiter` all pass the same contract test.
 */

import type { PairError } from '../api/errors.js'
import type { ArbiterRecord } from '../core/state.js'
import type { Instant, Millis } from '../util/branded.js'
import type { LogPoint } from '../util/log-point.js'
import type { TailReply, TailRequest } from '../wire/tail.js'

export type { ArbiterRecord } from '../core/state.js'
export type { TailReply, TailRequest }

/** The reply to a swap. */
export type SwapOutcome =
  | { readonly isSwapped: true }
  /** Nothing changed, because the arbiter holds `found` instead of `expected`. */
  | { readonly isSwapped: false; readonly found: ArbiterRecord | undefined }

/** What `watch` passes to its listener. */
export type ArbiterNotice =
  /** The record differs from the last one reported; undefined if none was ever stored. */
  | { readonly kind: 'record'; readonly record: ArbiterRecord | undefined }
  /** Whether the arbiter is reachable, and since when. */
  | {
      readonly kind: 'reach'
      readonly isReachable: boolean
      readonly since: Instant
      /** The cause, if it is unreachable. */
      readonly error: PairError | undefined
    }

/** `forwarded`: the arbiter has passed the ping on, and a peer that gets it will answer. */
export type PingListener = (progress: 'forwarded' | 'answered') => void

/**
 * The arbiter of one pair.
 *
 * Every failure is a `PairError` with one of these codes:
 *
 * - `ERR_HOTPAIR_ARBITER_UNREACHABLE`: no reply, and the request was certainly not applied.
 * - `ERR_HOTPAIR_ARBITER_UNKNOWN`: a swap was sent and its reply was lost. It may have been
 *   applied, or may still be for as long as the network or the arbiter delays it. Read the record
 *   to find out. If it has this swap's `claim`, the swap succeeded. If it is `expected`, the
 *   outcome is open and the same swap may be repeated. Otherwise the swap was either overwritten or
 *   can never apply, because claim IDs are unique.
 * - `ERR_HOTPAIR_ARBITER_REFUSED`: the arbiter rejects this member's secret, pair, user or version.
 *   A retry helps only after that is corrected.
 * - `ERR_HOTPAIR_ARBITER_RECORD`: the stored record is unreadable or belongs to another pair.
 * - `ERR_HOTPAIR_CLOSED`: called after `close()`.
 *
 * Aborting `signal` rejects the call with the signal's reason. An aborted swap counts as one whose
 * reply was lost. Without a signal, every call still ends within the implementation's timeouts.
 */
export interface ArbiterPort {
  /** A display name, such as `witness 10.0.0.3:7500`. */
  readonly name: string

  /** How often a primary may write its position into the record. Default: every second. */
  readonly positionEveryMs?: Millis

  /**
   * Reads the record; undefined if none was ever stored. Linearizable: the result is never older
   * than a record that any member received before the call.
   */
  read(signal?: AbortSignal): Promise<ArbiterRecord | undefined>

  /**
   * Atomically and durably stores `next` if the whole record equals `expected`, where undefined
   * means that none was ever stored. Of all swaps from the same `expected`, by any member, at most
   * one succeeds. With `log`, it also fails unless the tail is open and ends no later.
   */
  swap(
    expected: ArbiterRecord | undefined,
    next: ArbiterRecord,
    signal?: AbortSignal,
    log?: LogPoint,
  ): Promise<SwapOutcome>

  /** Only a witness stores a log tail. After a failure, the piece may have been stored. */
  tail?(request: TailRequest, signal?: AbortSignal): Promise<TailReply>

  /**
   * Rejects if a swap would fail now, and changes nothing. An arbiter without it is probed by
   * swapping the record with itself.
   */
  probeWrite?(): Promise<unknown>

  /** Pings the other member by way of the arbiter. Failures are not reported. Ends the previous ping. */
  pingPeer?(listener: PingListener): void

  /**
   * Reports the current state and later changes to `listener`, never synchronously. The arbiter is
   * monitored continuously from the first listener on. Intermediate records may be skipped, but the
   * newest is always reported. Returns a function that unsubscribes.
   */
  watch(listener: (notice: ArbiterNotice) => void): () => void

  /** Aborts all pending calls. No listener is called afterwards. Idempotent. */
  close(): Promise<void>
}
