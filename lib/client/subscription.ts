/**
 * The events of one topic, as an async iterator. It asks for more only when its reader has taken
 * what it has, so a slow reader costs the pair nothing and ends by falling off the event log.
 */

import { PairError } from '../api/errors.js'
import type { Codec } from '../calls/codec.js'
import { type Response, requestTypes } from '../calls/messages.js'
import { Deque } from '../util/deque.js'

interface SubscriptionOptions {
  readonly id: number
  readonly topic: string
  readonly codec: Codec
  /** Sends a request if a member is available. */
  readonly send: (request: readonly unknown[]) => void
  readonly onEnd: () => void
}

interface Reader<Value> {
  resolve(result: IteratorResult<Value>): void
  reject(error: unknown): void
}

export class Subscription<Value> implements AsyncIterableIterator<Value> {
  readonly #options: SubscriptionOptions
  readonly #values = new Deque<Value>()
  readonly #readers = new Deque<Reader<Value>>()
  /** The next position in the event log of a history. */
  #cursor: { readonly history: string; readonly from: number } | undefined
  #isPolling = false
  #isEnded = false
  /** Thrown once, after the values. */
  #error: unknown

  constructor(options: SubscriptionOptions) {
    this.#options = options
  }

  /** `position` is the result of a `position` call. */
  start(position: unknown): void {
    const [history, from] = Array.isArray(position) ? position : []
    this.#cursor = { history, from }
    this.poll()
  }

  /** The poll was sent over a connection that is no longer used. */
  rewind(): void {
    this.#isPolling = false
  }

  poll(): void {
    if (this.#isPolling || this.#isEnded || !this.#cursor || this.#values.length > 0) return
    const { id, topic, send } = this.#options
    this.#isPolling = true
    send([requestTypes.poll, id, topic, this.#cursor.history, this.#cursor.from])
  }

  onResponse(response: Extract<Response, { type: 'events' | 'eventsLost' }>): void {
    if (response.type === 'eventsLost') {
      const text = `the subscription to ${JSON.stringify(this.#options.topic)} ${response.message}`
      return this.end(new PairError(response.code, text))
    }
    if (response.from !== this.#cursor?.from) return
    // The type of the values is the subscriber's claim.
    const values = response.values.map((value) => this.#options.codec.decode(value) as Value)
    this.#cursor = { history: this.#cursor.history, from: response.next }
    this.#isPolling = false
    for (const value of values) this.#values.push(value)
    this.#serve()
  }

  /** With an `error`, the values received so far are still yielded. */
  end(error?: unknown): void {
    if (error === undefined) this.#values.clear()
    if (this.#isEnded) return
    this.#isEnded = true
    this.#error = error
    if (this.#isPolling) this.#options.send([requestTypes.unsubscribe, this.#options.id])
    this.#options.onEnd()
    this.#serve()
  }

  next(): Promise<IteratorResult<Value>> {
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

  #serve(): void {
    while (this.#readers.length > 0 && this.#values.length > 0) {
      // The deque is not empty, and `undefined` is a valid value.
      this.#readers.shift()?.resolve({ done: false, value: this.#values.shift() as Value })
    }
    if (!this.#isEnded) return this.poll()
    for (let reader = this.#readers.shift(); reader; reader = this.#readers.shift()) {
      if (this.#error === undefined) reader.resolve({ done: true, value: undefined })
      else reader.reject(this.#error)
      this.#error = undefined
    }
  }
}
