/** Passes on the polls of one connection that are allowed, and refuses the others. */

import { probeHistory } from '../../../calls/access.js'
import { type PollRequest, responseTypes } from '../../../calls/messages.js'
import type { ClockPort, Timer } from '../../../ports/clock.js'
import { millis } from '../../../util/branded.js'
import type { EventPolls, Subscriber } from './polls.js'
import { judgeTopic, type TopicRules, type TopicVerdict, topicRefusals } from './topic-access.js'

const maxPollsPerClient = 1_024
/** The pause before an undecided `canWatch` is asked again. */
const minRetryMs = 200
const maxRetryMs = 5_000

interface FilterOptions extends TopicRules {
  readonly polls: EventPolls
  readonly clock: ClockPort
  readonly random: () => number
}

interface Check {
  readonly request: PollRequest
  retryMs?: number
  retry?: Timer
}

export class PollFilter {
  readonly #options: FilterOptions
  readonly #subscriber: Subscriber
  readonly #caller: string | undefined
  /** By the ID of the subscription: the allowed topics, and the polls that wait for `canWatch`. */
  readonly #allowed = new Map<number, string>()
  readonly #waiting = new Map<number, Check>()
  /** Includes the calls of `canWatch` whose subscription has ended. */
  #runningCount = 0

  constructor(options: FilterOptions, subscriber: Subscriber, caller: string | undefined) {
    this.#options = options
    this.#subscriber = subscriber
    this.#caller = caller
  }

  add(request: PollRequest): void {
    const { id, topic } = request
    this.#stopWaiting(id)
    const checkCount = Math.max(this.#runningCount, this.#waiting.size)
    if (this.#options.polls.countOthers(this.#subscriber, id) + checkCount >= maxPollsPerClient) {
      // Clients recognize the first two words.
      const text = `was refused, because a client may have ${maxPollsPerClient} at most`
      this.#subscriber.send([responseTypes.eventsLost, id, text])
    } else if (this.#allowed.get(id) === topic) this.#pass(request)
    else this.#check({ request })
  }

  remove(id: number): void {
    this.#allowed.delete(id)
    this.#stopWaiting(id)
  }

  close(): void {
    for (const id of this.#waiting.keys()) this.#stopWaiting(id)
  }

  #stopWaiting(id: number): void {
    this.#waiting.get(id)?.retry?.clear()
    this.#waiting.delete(id)
  }

  #check(check: Check): void {
    const { id, topic } = check.request
    const found = judgeTopic({ topic, caller: this.#caller, request: undefined }, this.#options)
    if (typeof found === 'string') return this.#conclude(check, found)
    this.#waiting.set(id, check)
    this.#runningCount += 1
    void found.then((verdict) => {
      this.#runningCount -= 1
      if (this.#waiting.get(id) === check) this.#conclude(check, verdict)
    })
  }

  #conclude(check: Check, verdict: TopicVerdict): void {
    const { id, topic } = check.request
    if (verdict === 'undecided') return this.#retry(check)
    this.#waiting.delete(id)
    if (verdict !== 'allowed') {
      const text = `was refused, because the topic ${topicRefusals[verdict]}`
      return this.#subscriber.send([responseTypes.eventsLost, id, text, 'ERR_HOTPAIR_UNAUTHORIZED'])
    }
    // A client need not unsubscribe.
    if (this.#allowed.size > 2 * maxPollsPerClient) this.#allowed.clear()
    this.#allowed.set(id, topic)
    this.#pass(check.request)
  }

  /** The member tries again, because any answer would end a released client's subscription. */
  #retry(check: Check): void {
    const { clock, random } = this.#options
    check.retryMs = check.retryMs ? Math.min(maxRetryMs, 2 * check.retryMs) : minRetryMs
    const delay = millis((check.retryMs * (1 + random())) / 2)
    check.retry = clock.setTimer(delay, () => this.#check(check))
  }

  #pass(request: PollRequest): void {
    if (request.history !== probeHistory) this.#options.polls.add(this.#subscriber, request)
    else this.#subscriber.send([responseTypes.eventsLost, request.id, 'has no position'])
  }
}
