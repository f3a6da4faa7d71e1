/**
 * The events of one topic, as an async iterator. It asks for more only when its reader has taken
 * what it has, so a slow reader costs the pair nothing and ends by falling off the event log.
 */

import { type ErrorCode, PairError } from '../api/errors.js'
import { probeHistory } from '../calls/access.js'
import { type Response, requestTypes } from '../calls/messages.js'
import type { Timer } from '../ports/clock.js'
import { Deque } from '../util/deque.js'

/** The next position in the event log of a history. */
export interface Cursor {
  readonly history: string
  readonly from: number
}

/** Where a subscription starts, and what it yields. */
export interface Feed<Value> {
  readonly topic: string
  /** `values` come before the events. `signal` aborts when the subscription ends. */
  start(
    signal: AbortSignal,
  ): Promise<{ readonly cursor: Cursor; readonly values: readonly Value[] }>
  /** Takes the place of `ERR_HOTPAIR_EVENTS_LOST`. */
  readonly restart?: Feed<Value>['start'] | undefined
  /** Converts the encoded events between `cursor` and the position `next`. */
  read(events: readonly string[], cursor: Cursor, next: number): readonly Value[]
  /** Asks for events only while a reader waits. */
  readonly isLazy?: boolean
  /** If set, nothing is yielded until a member has allowed the topic. Starts the timeout for that. */
  readonly awaitAccess?: ((onTimeout: () => void) => Timer) | undefined
}

interface SubscriptionOptions<Value> {
  readonly id: number
  readonly feed: Feed<Value>
  /** Sends a request if a member is available. */
  readonly send: (request: readonly unknown[]) => void
  readonly onEnd: () => void
}

export interface Reader<Value> {
  resolve(result: IteratorResult<Value>): void
  reject(error: unknown): void
}

export class Subscription<Value> implements AsyncIterableIterator<Value> {
  readonly #options: SubscriptionOptions<Value>
  readonly #values = new Deque<Value>()
  readonly #readers = new Deque<Reader<Value>>()
  #cursor: Cursor | undefined
  /** Set while the feed starts. */
  #starting: AbortController | undefined
  /** Set until a member has allowed the topic. Until then, the only poll is a probe. */
  #accessTimer: Timer | undefined
  #isPolling = false
  #pollNo = 0
  #isEnded = false
  /** Thrown once, after the values. */
  #error: unknown

  constructor(options: SubscriptionOptions<Value>) {
    this.#options = options
    void this.#start(options.feed.start, options.feed.awaitAccess)
  }

  /** The poll was sent over a connection that is no longer used. */
  rewind(): void {
    this.#isPolling = false
  }

  poll(): void {
    if (this.#isPolling || this.#isEnded || !this.#cursor) return
    if (this.#values.length > 0 && !this.#accessTimer) return
    const { id, feed, send } = this.#options
    if (feed.isLazy && this.#readers.length === 0) return
    this.#isPolling = true
    send([
      requestTypes.poll,
      id,
      feed.topic,
      this.#accessTimer ? probeHistory : this.#cursor.history,
      this.#cursor.from,
      ++this.#pollNo,
    ])
  }

  onResponse(response: Extract<Response, { type: 'events' | 'eventsLost' }>): void {
    if (this.#cursor === undefined) return
    if (response.type === 'eventsLost') return this.#onLost(response)
    if (response.from !== this.#cursor.from) return
    if (response.pollNo !== 0 && response.pollNo !== this.#pollNo) return
    const values = this.#options.feed.read(response.values, this.#cursor, response.next)
    this.#cursor = { history: this.#cursor.history, from: response.next }
    this.#isPolling &&= response.goesOn
    for (const value of values) this.#values.push(value)
    this.#serve()
  }

  /** With an `error`, the values received so far are still yielded. */
  end(error?: unknown): void {
    if (error === undefined || this.#accessTimer) this.#values.clear()
    this.#accessTimer?.clear()
    if (this.#isEnded) return
    this.#isEnded = true
    this.#error = error
    this.#starting?.abort()
    if (this.#cursor) this.#options.send([requestTypes.unsubscribe, this.#options.id])
    this.#options.onEnd()
    this.#serve()
  }

  next(): Promise<IteratorResult<Value>> {
    if (this.#values.length > 1 && !this.#accessTimer) return Promise.resolve(this.#take())
    return new Promise((resolve, reject) => {
      this.#readers.push({ resolve, reject })
      this.#serve()
    })
  }

  return(): Promise<IteratorResult<Value>> {
    this.end()
    this.#error = undefined
    return this.next()
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async #start(
    start: Feed<Value>['start'],
    awaitAccess?: Feed<Value>['awaitAccess'],
  ): Promise<void> {
    this.#cursor = undefined
    this.#isPolling = false
    this.#starting = new AbortController()
    try {
      const { cursor, values } = await start(this.#starting.signal)
      this.#starting = undefined
      if (this.#isEnded) return
      this.#cursor = cursor
      this.#accessTimer = awaitAccess?.(() =>
        this.#fail('ERR_HOTPAIR_TIMEOUT', 'timed out before a member had allowed it'),
      )
      for (const value of values) this.#values.push(value)
      this.#serve()
    } catch (error) {
      this.end(error)
    }
  }

  #onLost({ code, message }: Extract<Response, { type: 'eventsLost' }>): void {
    const { restart } = this.#options.feed
    // Release 0.2.0 gives a refusal the code of a lost position, and `subscribe` keeps to that.
    const isOverLimit = message.startsWith('was refused')
    if (!restart || code !== 'ERR_HOTPAIR_EVENTS_LOST') return this.#fail(code, message)
    if (isOverLimit) return this.#fail('ERR_HOTPAIR_TOO_MANY_CLIENTS', message)
    if (this.#accessTimer === undefined) return void this.#start(restart)
    this.#accessTimer.clear()
    this.#accessTimer = undefined
    this.#isPolling = false
    this.#serve()
  }

  #fail(code: ErrorCode, text: string): void {
    const { topic } = this.#options.feed
    this.end(new PairError(code, `the subscription to ${JSON.stringify(topic)} ${text}`))
  }

  #take(): IteratorResult<Value> {
    // The deque is not empty, and `undefined` is a valid value.
    return { done: false, value: this.#values.shift() as Value }
  }

  #serve(): void {
    while (!this.#accessTimer && this.#readers.length > 0 && this.#values.length > 0)
      this.#readers.shift()?.resolve(this.#take())
    if (!this.#isEnded) return this.poll()
    for (let reader = this.#readers.shift(); reader; reader = this.#readers.shift()) {
      if (this.#error === undefined) reader.resolve({ done: true, value: undefined })
      else reader.reject(this.#error)
      this.#error = undefined
    }
  }
}
