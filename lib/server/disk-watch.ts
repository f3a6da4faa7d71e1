/**
 * Tells the core about a member's disk: each epoch that reaches it, and a failure for which a primary
 * with `sync: 'always'` should step down (docs/PROTOCOL.md#26).
 */

import type { ProblemMessages } from '../api/problems.js'
import { type Epoch, epochOf, type Instant } from '../util/branded.js'
import type { ServerContext } from './context.js'
import type { Primary } from './primary.js'

/** A write that fails is retried twice within this time. A stall has already lasted a second. */
const firstPatienceMs = 1_000
/** Each step-down doubles the wait, so that two unreliable disks do not make the roles flap. */
const maxPatienceMs = 32_000
/** After so long without a step-down, the wait is short again. */
const forgetMs = 600_000

export class DiskWatch<State> {
  readonly #context: ServerContext<State>
  readonly #primary: Primary<State>
  #storedEpoch: Epoch = epochOf(0)
  #blockedSince: Instant | undefined
  #patienceMs = firstPatienceMs
  #steppedDownAt = Number.NEGATIVE_INFINITY

  constructor(context: ServerContext<State>, primary: Primary<State>) {
    this.#context = context
    this.#primary = primary
  }

  /** Call after each write. */
  onWritten(): void {
    const { storage, events } = this.#context
    if (!storage?.log.hasWritten || storage.log.durable.epoch === this.#storedEpoch) return
    this.#storedEpoch = epochOf(storage.log.durable.epoch)
    events.stored(this.#storedEpoch)
  }

  /** Call periodically, with the problems that the peer has reported. */
  check(peerProblems: ProblemMessages): void {
    const { storage, events, options } = this.#context
    const now = options.clock.now()
    const isBlocked = storage?.isAlways === true && storage.log.failure !== undefined
    this.#blockedSince = isBlocked ? (this.#blockedSince ?? now) : undefined
    if (now - this.#steppedDownAt > forgetMs) this.#patienceMs = firstPatienceMs
    const since = this.#blockedSince
    if (since === undefined || now - since < this.#patienceMs) return
    const { isSolo, outbound } = this.#primary
    // The standby must have acknowledged the frames that this disk has refused.
    if (isSolo || outbound === undefined || (outbound.waitingSince ?? now) <= since) return
    if (peerProblems['storage-blocking'] ?? peerProblems['storage-failing']) return
    events.diskFailed()
    if (this.#primary.isActive) return
    this.#steppedDownAt = now
    this.#patienceMs = Math.min(maxPatienceMs, 2 * this.#patienceMs)
  }
}
