/** Decides which topics a client from outside may read (docs/SERVICES.md#callers). */

import { type PollRequest, responseTypes } from '../../../calls/messages.js'
import type { CanWatch, Exposed } from '../callers.js'
import type { EventPolls, Subscriber } from './polls.js'

const maxPollsPerClient = 1_024

export interface TopicRules {
  readonly service: { readonly events: { has(topic: string): boolean } }
  readonly exposed?: Exposed
  /** Must not throw or reject. */
  readonly canWatch?: CanWatch | undefined
}

/** `expose` can list only declared topics, so it leaves the others to `canWatch`. */
export function isTopicExposed(topic: string, { service, exposed, canWatch }: TopicRules): boolean {
  return exposed?.has(topic) !== false || (canWatch !== undefined && !service.events.has(topic))
}

/** Passes on the polls of one connection that are allowed, and refuses the others. */
export class PollFilter {
  readonly #rules: TopicRules & { readonly polls: EventPolls }
  readonly #subscriber: Subscriber
  readonly #caller: string | undefined
  /** By the ID of the subscription: the topics that `canWatch` has allowed, and the waiting polls. */
  readonly #allowed = new Map<number, string>()
  readonly #waiting = new Map<number, PollRequest>()
  #checkCount = 0

  constructor(
    rules: TopicRules & { readonly polls: EventPolls },
    subscriber: Subscriber,
    caller: string | undefined,
  ) {
    this.#rules = rules
    this.#subscriber = subscriber
    this.#caller = caller
  }

  add(request: PollRequest): void {
    const { polls, canWatch } = this.#rules
    const { id, topic } = request
    if (polls.countOthers(this.#subscriber, id) + this.#checkCount >= maxPollsPerClient) {
      // Clients recognize the first two words.
      const text = `was refused, because a client may have ${maxPollsPerClient} at most`
      this.#subscriber.send([responseTypes.eventsLost, id, text])
    } else if (!isTopicExposed(topic, this.#rules)) this.#refuse(id, 'the topic is not exposed')
    else if (canWatch && this.#allowed.get(id) !== topic) void this.#check(request, canWatch)
    else polls.add(this.#subscriber, request)
  }

  remove(id: number): void {
    this.#allowed.delete(id)
    this.#waiting.delete(id)
  }

  close(): void {
    this.#waiting.clear()
  }

  async #check(request: PollRequest, canWatch: CanWatch): Promise<void> {
    const { id, topic } = request
    this.#waiting.set(id, request)
    this.#checkCount += 1
    const isAllowed = await canWatch(topic, { caller: this.#caller, request: undefined })
    this.#checkCount -= 1
    if (this.#waiting.get(id) !== request) return
    this.#waiting.delete(id)
    if (!isAllowed) return this.#refuse(id, 'canWatch does not allow it')
    // A client need not unsubscribe.
    if (this.#allowed.size > 2 * maxPollsPerClient) this.#allowed.clear()
    this.#allowed.set(id, topic)
    this.#rules.polls.add(this.#subscriber, request)
  }

  #refuse(id: number, reason: string): void {
    const text = `was refused, because ${reason}`
    this.#subscriber.send([responseTypes.eventsLost, id, text, 'ERR_HOTPAIR_UNAUTHORIZED'])
  }
}
