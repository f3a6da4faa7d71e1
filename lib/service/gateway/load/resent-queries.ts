/**
 * Lets a query that a client sends again use the reply of its first run. The replicated session keeps
 * only the replies of commands. A client resends each call in a request of its own.
 */

import {
  type CallsRequest,
  callKinds,
  type EncodedCall,
  retryReply,
} from '../../../calls/messages.js'
import type { ClockPort } from '../../../ports/clock.js'
import { KeptReplies } from './kept-replies.js'

/** Running a faster request again costs too little to keep its replies. */
const minKeptMs = 5

/** A request with the caller of its connection. */
interface Asked {
  readonly request: CallsRequest
  readonly caller: string | undefined
  /** From `queryKey`. */
  readonly key: string | undefined
}

/** Undefined unless `request` is a single query. */
export function queryKey(request: CallsRequest): string | undefined {
  const { calls } = request
  return calls.length === 1 && calls[0]?.kind === callKinds.query ? keyAt(request, 0) : undefined
}

function keyAt({ client, session, first }: CallsRequest, at: number): string {
  return `${first + at} ${session} ${client}`
}

export class ResentQueries {
  readonly #clock: ClockPort
  readonly #kept: KeptReplies<EncodedCall & { readonly reply: string }>
  /** The submitted queries, each with the copies that wait for it. */
  readonly #running = new Map<string, Set<() => void> | undefined>()

  constructor(clock: ClockPort) {
    this.#clock = clock
    this.#kept = new KeptReplies(clock)
  }

  /** Returns true, and calls `retry` later, if an earlier copy has no answer yet. */
  waitFor({ key }: Asked, retry: () => void): boolean {
    if (key === undefined || !this.#running.has(key)) return false
    this.#running.set(key, (this.#running.get(key) ?? new Set<() => void>()).add(retry))
    return true
  }

  /** A client chooses its ID, so the key alone must not give it another caller's reply. */
  replyTo({ key, request, caller }: Asked): string | undefined {
    const kept = key === undefined ? undefined : this.#kept.get(key)
    const call = request.calls[0]
    if (kept === undefined || kept.name !== call?.name || kept.args !== call.args) return undefined
    return kept.caller === (call.caller ?? caller) ? kept.reply : undefined
  }

  begin({ key }: Asked): void {
    if (key !== undefined) this.#running.set(key, undefined)
  }

  /** `replies` must be safe to send, and is empty if the request was lost. */
  end({ key, request, caller }: Asked, replies: readonly string[], tookMs: number): void {
    const waiting = key === undefined ? undefined : this.#running.get(key)
    if (key !== undefined) this.#running.delete(key)
    if (waiting === undefined && tookMs < minKeptMs) return
    for (const [at, call] of request.calls.entries()) {
      const reply = replies[at] ?? retryReply
      if (call.kind !== callKinds.query || reply === retryReply) continue
      const kept = { ...call, caller: call.caller ?? caller, reply }
      this.#kept.add(keyAt(request, at), kept, call.args.length + reply.length)
    }
    for (const retry of waiting ?? []) this.#clock.defer(retry)
  }
}
