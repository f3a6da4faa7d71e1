/** Turns the calls of `hotpair/web` into questions to the members, and validates their arguments. */

import { CallError, ClosedError, reasonOf } from '../api/errors.js'
import type { CallOptions, QueryOptions, Watched, WatchOptions } from '../api/service.js'
import {
  checkOptions,
  checkTimeout,
  commandKeys,
  isDeclaredError,
  queryKeys,
  refusal,
  subscribeKeys,
  underKey,
  watchKeys,
} from '../client/options.js'
import { checkString, invalidValue } from '../config/check.js'
import { hasType } from './attempt.js'
import { randomKey } from './clock.js'
import { EventStream } from './event-stream.js'
import { ask, type Members, type Question } from './exchange.js'
import { fromTagged, toTaggedBody } from './values.js'

const maxNameLength = 256
const json = { 'content-type': 'application/json' }

interface WebSettings {
  readonly timeoutMs: number
  readonly keyRetentionMs: number
  readonly onStale: ((isStale: boolean) => void) | undefined
}

export class WebClient {
  readonly isError: typeof isDeclaredError = isDeclaredError
  readonly #members: Members
  readonly #settings: WebSettings
  readonly #calls = new Set<Promise<unknown>>()
  readonly #streams = new Set<EventStream<unknown>>()
  readonly #stale = new Set<EventStream<unknown>>()
  /**
   * Commands wait for it, so that an earlier subscription includes their events. They need not wait
   * for a watch, whose state includes them.
   */
  #opened: Promise<unknown> = Promise.resolve()
  #isClosed = false

  constructor(members: Members, settings: WebSettings) {
    this.#members = members
    this.#settings = settings
  }

  call(name: string, args?: unknown, options: CallOptions = {}): Promise<unknown> {
    const call = this.#ask(() => {
      const { idempotencyKey: key = randomKey() } = checkOptions(options, commandKeys)
      if (!/^[ -~]+$/.test(checkString('idempotencyKey', key, 1, maxNameLength))) {
        throw invalidValue('idempotencyKey', 'must be printable ASCII', key)
      }
      return {
        ...this.#questionOf('commands', { name, args }, options),
        headers: { ...json, 'idempotency-key': JSON.stringify(key) },
        repeatableMs: this.#settings.keyRetentionMs,
        after: this.#opened,
      }
    })
    if (options?.idempotencyKey === undefined) return call
    return call.catch((error: CallError) => Promise.reject(underKey(error)))
  }

  query(name: string, args?: unknown, options: QueryOptions = {}): Promise<unknown> {
    return this.#ask(() =>
      this.#questionOf('queries', { name, args }, checkOptions(options, queryKeys)),
    )
  }

  subscribe(topic: string, options: QueryOptions = {}): AsyncIterableIterator<unknown> {
    const { signal } = checkOptions(options, subscribeKeys)
    const stream = this.#stream(topic, { search: '', signal }, ({ event }) => event)
    this.#opened = this.#opened.then(() => stream.opened)
    return stream
  }

  watch(topic: string, options: WatchOptions): AsyncIterableIterator<unknown> {
    const { query, args, signal } = checkOptions(options, watchKeys)
    const search = `?query=${encodeName('query', query)}&args=${encodeURIComponent(encodeArgs(args))}`
    return this.#stream(topic, { search, signal }, (item) => item)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const stream of this.#streams) stream.end()
    await Promise.allSettled(this.#calls)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #questionOf(
    kind: 'commands' | 'queries',
    { name, args }: { readonly name: string; readonly args: unknown },
    { timeoutMs = this.#settings.timeoutMs, signal }: QueryOptions,
  ): Question<unknown> {
    return {
      path: `/${kind}/${encodeName('the name', name)}`,
      subject: `the call of ${JSON.stringify(name)}`,
      headers: json,
      body: encodeArgs(args),
      timeoutMs: checkTimeout(timeoutMs),
      signal,
      read: readResult,
    }
  }

  #ask(prepare: () => Question<unknown>): Promise<unknown> {
    const call: Promise<unknown> = this.#resultOf(prepare).finally(() => this.#calls.delete(call))
    this.#calls.add(call)
    return call
  }

  async #resultOf(prepare: () => Question<unknown>): Promise<unknown> {
    if (this.#isClosed) throw refusal('ERR_HOTPAIR_CLOSED', 'the client is closed')
    try {
      return (await ask(this.#members, prepare())).value
    } catch (error) {
      throw error instanceof CallError
        ? error
        : refusal('ERR_HOTPAIR_CONFIG', reasonOf(error), error)
    }
  }

  #setStale(stream: EventStream<unknown>, isStale: boolean): void {
    const wasStale = this.#stale.size > 0
    if (isStale) this.#stale.add(stream)
    else this.#stale.delete(stream)
    // An error in the callback must not end the stream.
    if (wasStale !== this.#stale.size > 0) queueMicrotask(() => this.#settings.onStale?.(!wasStale))
  }

  #stream(
    topic: string,
    { search, signal }: { readonly search: string; readonly signal: AbortSignal | undefined },
    select: (item: Watched) => unknown,
  ): EventStream<unknown> {
    if (this.#isClosed) throw new ClosedError('the client is closed')
    const stream: EventStream<unknown> = new EventStream(this.#members, {
      path: `/watch/${encodeName('topic', topic)}${search}`,
      subject: `the subscription to ${JSON.stringify(topic)}`,
      timeoutMs: this.#settings.timeoutMs,
      select,
      onStale: (isStale) => this.#setStale(stream, isStale),
      onEnd: () => {
        this.#setStale(stream, false)
        this.#streams.delete(stream)
        signal?.removeEventListener('abort', stream.end)
      },
    })
    this.#streams.add(stream)
    signal?.addEventListener('abort', stream.end)
    if (signal?.aborted) stream.end()
    return stream
  }
}

export async function readResult(response: Response): Promise<{ value: unknown } | undefined> {
  const body = hasType(response, 'application/json') ? Object(await response.json()) : {}
  return 'result' in body ? { value: fromTagged(body.result) } : undefined
}

/** Throws ConfigError. */
function encodeName(key: string, name: unknown): string {
  const text = checkString(key, name, 1, maxNameLength)
  if (!/^\.\.?$|\p{Surrogate}/u.test(text)) return encodeURIComponent(text)
  throw invalidValue(key, 'must be text that the path of a URL can hold', text)
}

function encodeArgs(args: unknown): string {
  try {
    return JSON.stringify(toTaggedBody(args))
  } catch (error) {
    throw refusal(
      'ERR_HOTPAIR_ARGUMENTS',
      `the argument cannot be encoded: ${reasonOf(error)}`,
      error,
    )
  }
}
