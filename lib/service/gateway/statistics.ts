/** Counts what a gateway answers and refuses, and measures the fill of the replicated tables. */

import type { ServiceLimits } from '../../api/service.js'
import type { CallStatus, RefusalReason, ServiceStatus } from '../../api/service-status.js'
import {
  callKinds,
  type EncodedCall,
  isFailure,
  isPending,
  placeholderName,
  retryReply,
} from '../../calls/messages.js'
import type { Bookkeeping } from '../replicated/bookkeeping.js'
import { usageOfKeys } from '../replicated/keys.js'
import type { ServiceNames } from './command-names.js'

const latencyBoundsMs = [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 10_000]

class CallCounts {
  count = 0
  errors = 0
  totalMs = 0
  /** Not cumulative. The last is for calls above all bounds. */
  readonly buckets = new Float64Array(latencyBoundsMs.length + 1)
}

export class Statistics {
  readonly refused: Record<RefusalReason, number> = {
    unauthorized: 0,
    throttled: 0,
    overloaded: 0,
    invalid: 0,
  }
  readonly #commands: ReadonlyMap<string, CallCounts>
  readonly #queries: ReadonlyMap<string, CallCounts>

  constructor({ commands, queries }: ServiceNames) {
    const countsOf = (names: Iterable<string>) =>
      new Map([...names, ''].map((name) => [name, new CallCounts()]))
    this.#commands = countsOf(commands.keys())
    this.#queries = countsOf(queries.keys())
  }

  get status(): Pick<ServiceStatus, 'calls' | 'latencyBoundsMs' | 'refused'> {
    const calls = [...listCalls('command', this.#commands), ...listCalls('query', this.#queries)]
    return { calls, latencyBoundsMs: [...latencyBoundsMs], refused: { ...this.refused } }
  }

  /** A call that must be repeated or waits for an effect counts later, with its answer. */
  add(
    calls: readonly Pick<EncodedCall, 'kind' | 'name'>[],
    replies: readonly string[],
    tookMs: number,
  ): void {
    let bucket = 0
    while (tookMs > (latencyBoundsMs[bucket] ?? tookMs)) bucket += 1
    let at = 0
    for (const { kind, name } of calls) {
      const reply = replies[at++] ?? retryReply
      if (kind > callKinds.query || reply === retryReply || isPending(reply)) continue
      const byName = kind === callKinds.query ? this.#queries : this.#commands
      const counts = byName.get(name) ?? (name === placeholderName ? undefined : byName.get(''))
      if (counts === undefined) continue
      counts.count += 1
      if (isFailure(reply)) counts.errors += 1
      counts.totalMs += tookMs
      counts.buckets[bucket] = (counts.buckets[bucket] ?? 0) + 1
    }
  }
}

function listCalls(
  kind: CallStatus['kind'],
  byName: ReadonlyMap<string, CallCounts>,
): CallStatus[] {
  return Array.from(byName, ([name, { buckets, ...counts }]) => {
    let sum = 0
    const latencyCounts = latencyBoundsMs.map((_, at) => {
      sum += buckets[at] ?? 0
      return sum
    })
    return { kind, name, ...counts, latencyCounts }
  })
}

export function usageOfBookkeeping(
  bookkeeping: Bookkeeping | undefined,
  limits: ServiceLimits,
): ServiceStatus['tables'] {
  const usage = (name: keyof ServiceLimits, used = 0) => ({ used, limit: limits[name] })
  const held = bookkeeping && usageOfKeys(bookkeeping, limits)
  return {
    sessions: usage('sessions', bookkeeping?.sessions.size),
    replyBytes: usage('replyBytes', bookkeeping?.replyBytes),
    keys: usage('keys', held?.keys),
    keyBytes: usage('keyBytes', held?.bytes),
    events: usage('events', bookkeeping?.events.values.length),
    eventBytes: usage('eventBytes', bookkeeping?.events.bytes),
    effects: usage('effects', bookkeeping?.effects?.pending.size),
    effectBytes: usage('effectBytes', bookkeeping?.effects?.bytes),
    answerBytes: usage('replyBytes', bookkeeping?.effects?.answerBytes),
  }
}
