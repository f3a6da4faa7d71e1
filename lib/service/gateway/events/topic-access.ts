/** Decides which topics a client from outside may read, on either transport (docs/ACCESS.md#topics). */

import { type TopicCheck, undecided } from '../access-hooks.js'
import type { Exposed } from '../callers.js'

export interface TopicRules {
  readonly service: {
    readonly events: { has(topic: string): boolean }
    readonly isStrict?: boolean
  }
  readonly exposed?: Exposed
  readonly canWatch?: TopicCheck | undefined
}

export type TopicVerdict = 'allowed' | 'undecided' | keyof typeof topicRefusals

/** Each continues "the topic". */
export const topicRefusals = {
  hidden: 'is not exposed',
  refused: 'is refused by canWatch',
  undeclared: 'must be declared in events, or allowed by canWatch',
} as const

type Reading = Parameters<TopicCheck>[1] & { readonly topic: string; readonly timeoutMs?: number }

/** Never rejects. */
export function judgeTopic(
  { topic, caller, request, timeoutMs }: Reading,
  { service, exposed, canWatch }: TopicRules,
): TopicVerdict | Promise<TopicVerdict> {
  const isDeclared = service.events.has(topic)
  // `expose` can list only declared topics, so it leaves the others to `canWatch`.
  if (exposed?.has(topic) === false && (isDeclared || !canWatch)) return 'hidden'
  if (canWatch) {
    return canWatch(topic, { caller, request }, timeoutMs).then((verdict) => {
      if (verdict === undecided) return 'undecided'
      return verdict ? 'allowed' : 'refused'
    })
  }
  // Release 0.3.0 closed undeclared topics only to named callers over HTTP.
  const isClosed = service.isStrict || (caller !== undefined && request !== undefined)
  return isDeclared || !isClosed ? 'allowed' : 'undeclared'
}

/** A warning if nothing closes the undeclared topics to `readers`. */
export function describeOpenTopics(
  readers: readonly string[],
  { service, exposed, canWatch }: TopicRules,
): string | undefined {
  if (readers.length === 0 || service.isStrict || exposed || canWatch) return undefined
  return (
    `every topic, declared or not, is open to the clients of ${readers.join(' and ')}; ` +
    'set strict: true in the service, or the option canWatch or expose'
  )
}
