/**
 * How a follower is verified against its primary (docs/PROTOCOL.md#verifying-a-service). `VersionComparison` chooses the
 * policy at the handshake, and a stream keeps the mode with which it began. `primary.ts` and
 * `follower.ts` are its two halves.
 */

/**
 * - `state-only`: the programs are equal, and their states and outputs are compared.
 * - `results-after-ack`: equal services, or any two with tables, compare their results too. No commit
 *   waits for that.
 * - `results-before-ack`: the states may differ, and a frame is acknowledged once its results have matched.
 * - `outputs-may-differ`: differences are only counted.
 * - `transfer-only`: the kinds of state differ. It is `results-before-ack` in which no frame can match.
 */
export type VerificationMode =
  'state-only' | 'results-after-ack' | 'results-before-ack' | 'outputs-may-differ' | 'transfer-only'

export interface VerificationPolicy {
  readonly mode: VerificationMode
  /**
   * - `drained`: the primary delivers all of its outputs first.
   * - `unverified`: between services, it passes on those that have not started.
   * - `verified`: it does so once the follower has confirmed its results and its state.
   */
  readonly handover: 'drained' | 'unverified' | 'verified'
}

export function expectsEqualState(mode: VerificationMode): boolean {
  return mode === 'state-only' || mode === 'results-after-ack'
}

export function comparesBeforeAck(mode: VerificationMode): boolean {
  return mode === 'results-before-ack' || mode === 'transfer-only'
}
