/**
 * The calls of `hotpair/web` that this member holds. A client asks for their numbers to learn that the
 * member is only busy, and all requests for one query share a single run.
 */

import { CallError } from '../../api/errors.js'
import { systemClock } from '../../runtime/clock.js'
import type { CallTag } from '../../web/call-tag.js'
import { KeptReplies } from '../gateway/load/kept-replies.js'

/** A client repeats only a query that it has waited for much longer. */
const minKeptMs = 250

/** A client chooses its ID, so that counts only together with its caller. */
export interface WebCall {
  readonly tag: CallTag
  readonly caller: string | undefined
}

export class WebCalls {
  /** By client. */
  readonly #held = new Map<string, Set<CallTag>>()
  readonly #running = new Map<string, Promise<string>>()
  readonly #kept = new KeptReplies<Promise<string>>(systemClock)

  heldFor(probe: WebCall): number[] {
    return Array.from(this.#held.get(clientOf(probe)) ?? [], ({ callNo }) => callNo)
  }

  /** Lists the call until the returned function is called. */
  hold(call: WebCall): () => void {
    const client = clientOf(call)
    const tags = this.#held.get(client) ?? new Set<CallTag>()
    this.#held.set(client, tags.add(call.tag))
    return () => {
      if (tags.delete(call.tag) && tags.size === 0) this.#held.delete(client)
    }
  }

  /** Resolves with the body of the answer. Calls `run` unless an earlier request has run the query. */
  query(call: WebCall, name: string, run: () => Promise<string>): Promise<string> {
    const key = `${call.tag.callNo} ${name.length} ${name}${clientOf(call)}`
    const earlier = this.#running.get(key) ?? this.#kept.get(key)
    if (earlier)
      return earlier.catch((error) => (hasRun(error) ? earlier : this.query(call, name, run)))
    const startedAt = systemClock.now()
    const running = run()
    const end = (text: string | undefined) => {
      this.#running.delete(key)
      const isSlow = systemClock.now() - startedAt >= minKeptMs
      if (isSlow && text !== undefined) this.#kept.add(key, running, text.length)
    }
    this.#running.set(key, running)
    // The data of a declared error has no known size.
    running.then(end, (error) =>
      end(hasRun(error) && error.data === undefined ? error.message : undefined),
    )
    return running
  }
}

function clientOf({ tag, caller }: WebCall): string {
  return caller === undefined ? tag.client : `${tag.client} ${caller}`
}

function hasRun(error: unknown): error is CallError {
  return error instanceof CallError && error.outcome === 'executed'
}
