/**
 * Makes a primary step down when its disk blocks all input and its standby's disk works
 * (docs/PROTOCOL.md#26).
 */

import type { ProblemMessages } from '../api/problems.js'
import type { Instant } from '../util/branded.js'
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
  readonly #isBlocked: () => boolean
  #blockedSince: Instant | undefined
  #patienceMs = firstPatienceMs
  #steppedDownAt = Number.NEGATIVE_INFINITY

  constructor(context: ServerContext<State>, primary: Primary<State>, isBlocked: () => boolean) {
    this.#isBlocked = isBlocked
    this.#context = context
    this.#primary = primary
  }

  /** Call periodically, with the problems that the peer has reported. */
  check(peerProblems: ProblemMessages): void {
    const now = this.#context.options.clock.now()
    const since = this.#noteBlock()
    if (now - this.#steppedDownAt > forgetMs) this.#patienceMs = firstPatienceMs
    // Blocked frames cannot drain, so a switchover would only wait for its deadline.
    if (this.#primary.isHandingOver && this.stepDown(peerProblems)) return
    if (now - (since ?? now) < this.#patienceMs || !this.stepDown(peerProblems)) return
    this.#steppedDownAt = now
    this.#patienceMs = Math.min(maxPatienceMs, 2 * this.#patienceMs)
  }

  /** Returns whether this primary has stepped down, because only its standby's disk works. */
  stepDown(peerProblems: ProblemMessages): boolean {
    const since = this.#noteBlock()
    const { isSolo, outbound } = this.#primary
    if (since === undefined || isSolo || outbound === undefined) return false
    // The standby must have acknowledged the frames that this disk has refused.
    if ((outbound.waitingSince ?? Number.POSITIVE_INFINITY) <= since) return false
    if (peerProblems['storage-blocking'] ?? peerProblems['storage-failing']) return false
    this.#context.events.diskFailed()
    return !this.#primary.isActive
  }

  /** Since when the disk has blocked all input, as far as this class has seen. */
  #noteBlock(): Instant | undefined {
    const { options } = this.#context
    this.#blockedSince = this.#isBlocked() ? (this.#blockedSince ?? options.clock.now()) : undefined
    return this.#blockedSince
  }
}
