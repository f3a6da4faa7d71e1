/**
 * Gives waiting clients the answers of their effects. An answer in this member's state may still be
 * lost, so it leaves only after a barrier that was submitted later.
 */

import type { Codec } from '../../../calls/codec.js'
import { failureReply } from '../../../calls/messages.js'
import type { ClockPort } from '../../../ports/clock.js'
import { bookkeepingOf } from '../../replicated/bookkeeping.js'
import type { PendingEffects, StoredAnswer, WaitingCall } from '../../replicated/effects/pending.js'
import type { ServiceMember, Submissions } from '../submissions.js'

export type AnsweredCall = Pick<WaitingCall, 'name' | 'at'> & {
  readonly kind?: 'command' | 'query'
}

export interface Waiter {
  /** A congested waiter is passed over, and calls `check` once it has drained. */
  readonly isCongested: boolean
  /** `call` is undefined if the answer was evicted. */
  onTicketAnswer(ticket: string, reply: string, call: AnsweredCall | undefined): void
  /** Closes the connection, which makes the client wait anew. */
  drop(): void
}

interface AnswerWaitsOptions {
  readonly member: ServiceMember
  readonly submissions: Submissions
  readonly clock: ClockPort
  readonly codec: Codec
}

export class AnswerWaits {
  readonly #options: AnswerWaitsOptions
  readonly #waiters = new Map<string, Set<Waiter>>()
  /** The tickets whose answers may have come. */
  readonly #due = new Set<string>()
  #isBusy = false

  constructor(options: AnswerWaitsOptions) {
    this.#options = options
  }

  add(waiter: Waiter, ticket: string): void {
    this.#waiters.set(ticket, (this.#waiters.get(ticket) ?? new Set<Waiter>()).add(waiter))
    this.check([ticket])
  }

  remove(waiter: Waiter, ticket: string): void {
    const waiters = this.#waiters.get(ticket)
    if (!waiters?.delete(waiter) || waiters.size > 0) return
    this.#waiters.delete(ticket)
    this.#due.delete(ticket)
  }

  /** May be called inside a frame. */
  check(tickets: Iterable<string>): void {
    for (const ticket of tickets) if (this.#waiters.has(ticket)) this.#due.add(ticket)
    if (this.#isBusy || this.#due.size === 0) return
    this.#isBusy = true
    this.#options.clock.defer(() => this.#confirm())
  }

  /** Call when the state may have been replaced. */
  checkAll(): void {
    this.check(this.#waiters.keys())
  }

  get #effects(): PendingEffects | undefined {
    return bookkeepingOf(this.#options.member.current?.state)?.effects
  }

  #confirm(): void {
    const effects = this.#effects
    const tickets = [...this.#due].filter((ticket) => !effects?.waiting.has(ticket))
    const seen = tickets.map((ticket) => effects?.answers.get(ticket))
    this.#due.clear()
    this.#isBusy = tickets.length > 0
    if (!this.#isBusy) return
    const finish = (unserved: readonly string[]) => {
      this.#isBusy = false
      this.check(unserved)
    }
    this.#options.submissions.barrier({
      onAnswer: () => finish(tickets.filter((ticket, at) => !this.#serve(ticket, seen[at]))),
      onLost: () => {
        for (const ticket of tickets)
          for (const each of this.#waiters.get(ticket) ?? []) each.drop()
        finish([])
      },
    })
  }

  /** Returns false unless the tables still have what was `seen` before the barrier. */
  #serve(ticket: string, seen: StoredAnswer | undefined): boolean {
    const effects = this.#effects
    if (effects?.waiting.has(ticket) || effects?.answers.get(ticket) !== seen) return false
    const message = "the pair no longer has the answer of the call's effect"
    const reply =
      seen?.reply ??
      failureReply(this.#options.codec, {
        code: 'ERR_HOTPAIR_EVICTED',
        outcome: 'unknown',
        message,
      })
    for (const waiter of this.#waiters.get(ticket) ?? []) {
      if (waiter.isCongested) continue
      this.remove(waiter, ticket)
      waiter.onTicketAnswer(ticket, reply, seen)
    }
    return true
  }
}
