/**
 * Paces calls that are slow or large. A member processes a batch of frames without yielding, so a
 * burst of them, as when many viewers join, would look like a hang. A call is expected to cost what
 * the last ones of its name did, in the bytes of `TurnBudget`.
 */

import {
  callKinds,
  isFailure,
  maxSharedMessageBytes,
  type Request,
  retryReply,
} from '../../calls/messages.js'
import type { Answer } from '../replicated/machine.js'
import type { ServiceNames } from './command-names.js'
import type { Submitter } from './submissions.js'
import { smallBytes, type TurnBudget } from './turn-budget.js'

export const costPerMs = 100_000
/** The bound on calls per turn is enough for faster ones. */
const minSlowMs = 0.5
/** Of the submitted requests. The primary may get all that a standby has submitted in one batch. */
const maxPendingCost = 50 * costPerMs
const untriedCost = 8 * costPerMs

export class CallCosts {
  readonly #budget: TurnBudget
  /** By name. A cheap call has the cost 0. */
  readonly #costs: Map<string, number>
  readonly #waiting = new Set<() => void>()
  #pendingCost = 0
  /** The last name that was found to have no cost. Most calls have the name of the one before. */
  #cheapName = ''

  constructor({ commands, queries }: ServiceNames, budget: TurnBudget) {
    this.#budget = budget
    this.#costs = new Map(
      [...commands.keys(), ...queries.keys()].map((name) => [name, untriedCost]),
    )
  }

  /** No further slow or large call is submitted until one is answered. */
  get isFull(): boolean {
    return this.#pendingCost >= maxPendingCost
  }

  /**
   * Returns the submitter for a request that may be submitted now. Otherwise it returns undefined,
   * and calls `retry` later.
   */
  admit(
    { request, data }: { readonly request: Request; readonly data: Uint8Array },
    submitter: Submitter,
    retry: () => void,
  ): Submitter | undefined {
    let cost = data.length > maxSharedMessageBytes ? data.length : 0
    if (request.type === 'calls') for (const { name } of request.calls) cost += this.#costOf(name)
    if (cost === 0) return submitter
    if (this.isFull) return void this.#waiting.add(retry)
    if (this.#budget.isSpent) return void this.#budget.run(retry)
    this.#budget.spend(cost)
    this.#pendingCost += cost
    return {
      isLocal: submitter.isLocal,
      onAnswer: (...answered) => {
        submitter.onAnswer(...answered)
        this.#release(cost)
      },
      onLost: () => {
        submitter.onLost()
        this.#release(cost)
      },
    }
  }

  learn(request: Request, answer: Answer, tookMs: number): void {
    if (request.type !== 'calls' || answer.type !== 'replies') return
    const eachMs = tookMs / request.calls.length
    const ofTime = eachMs < minSlowMs ? 0 : Math.ceil(eachMs * costPerMs)
    let at = 0
    for (const { kind, name } of request.calls) {
      const reply = answer.replies[at++] ?? retryReply
      const cost = Math.max(ofTime, reply.length > smallBytes ? reply.length : 0)
      if (cost === 0 && name === this.#cheapName) continue
      const known = this.#costs.get(name) ?? cost
      if (known === cost || kind > callKinds.query || reply === retryReply) continue
      // A quick answer may be a refusal or a kept reply, and says little about the next call.
      const isFirst = known === untriedCost && !isFailure(reply)
      const remembered = isFirst || known < minSlowMs * costPerMs ? 0 : Math.floor(known / 2)
      this.#costs.set(name, Math.max(cost, remembered))
      this.#cheapName = ''
    }
  }

  /** A client that parks its calls tries only a few at a time, and they end at the missing index. */
  onParked(name: string): void {
    if (this.#costs.get(name) === untriedCost) this.#costs.set(name, minSlowMs * costPerMs)
  }

  #costOf(name: string): number {
    if (name === this.#cheapName) return 0
    const cost = this.#costs.get(name) ?? 0
    if (cost === 0) this.#cheapName = name
    return cost
  }

  #release(cost: number): void {
    this.#pendingCost -= cost
    for (const retry of this.#waiting) {
      if (this.isFull) break
      this.#waiting.delete(retry)
      retry()
    }
  }
}
