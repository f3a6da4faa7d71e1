/**
 * Tells the core about a member's disk: each epoch that reaches it, and a failure for which a primary
 * with `sync: 'always'` should step down (docs/PROTOCOL.md#26).
 */

import { type Epoch, epochOf, type Instant } from '../util/branded.js'
import type { ServerContext } from './context.js'

/** A write that fails is retried twice within this time. A stall has already lasted a second. */
const firstPatienceMs = 1_000
/** Each step-down doubles the wait, so that two unreliable disks do not make the roles flap. */
const maxPatienceMs = 32_000
/** After so long without a step-down, the wait is short again. */
const forgetMs = 600_000

export class DiskWatch<State> {
  readonly #context: ServerContext<State>
  #storedEpoch: Epoch = epochOf(0)
  #blockedSince: Instant | undefined
  #patienceMs = firstPatienceMs
  #steppedDownAt = Number.NEGATIVE_INFINITY

  constructor(context: ServerContext<State>) {
    this.#context = context
  }

  /** Call after each write. */
  onWritten(): void {
    const { storage, events } = this.#context
    if (!storage?.log.hasWritten || storage.log.durable.epoch === this.#storedEpoch) return
    this.#storedEpoch = epochOf(storage.log.durable.epoch)
    events.stored(this.#storedEpoch)
  }

  /**
   * Call periodically. `isStandbyHealthy`: this member is a paired primary, and its standby has
   * acknowledged every frame and reports no problem with its disk. `isPrimary` is read again after
   * the core has decided.
   */
  check(isStandbyHealthy: boolean, isPrimary: () => boolean): void {
    const { storage, events, options } = this.#context
    const now = options.clock.now()
    const isBlocked = storage?.isAlways === true && storage.log.failure !== undefined
    this.#blockedSince = isBlocked ? (this.#blockedSince ?? now) : undefined
    if (now - this.#steppedDownAt > forgetMs) this.#patienceMs = firstPatienceMs
    if (!isStandbyHealthy || now - (this.#blockedSince ?? now) < this.#patienceMs) return
    events.diskFailed()
    if (isPrimary()) return
    this.#steppedDownAt = now
    this.#patienceMs = Math.min(maxPatienceMs, 2 * this.#patienceMs)
  }
}
