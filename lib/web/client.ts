/** Turns the calls of `hotpair/web` into questions to the members, and validates their arguments. */

import { CallError, ClosedError, reasonOf } from '../api/errors.js'
import type { LiveOptions } from '../api/live.js'
import type { CallOptions, QueryOptions, WatchOptions } from '../api/service.js'
import {
  checkOptions,
  checkTimeout,
  commandKeys,
  isDeclaredError,
  noLiveText,
  queryKeys,
  refusal,
  subscribeKeys,
  underKey,
  unencodable,
  watchKeys,
} from '../client/options.js'
import { checkString, invalidValue } from '../config/check.js'
import { AnsweredKeys } from './answered-keys.js'
import { readResult } from './attempt.js'
import { CallMonitor } from './call-monitor.js'
import { randomKey } from './clock.js'
import { ask, type Members, type Question } from './exchange.js'
import { Streams } from './streams.js'
import { toTaggedBody } from './values.js'
import { Watch, type WatchSettings } from './watch.js'

const maxNameLength = 256
const json = { 'content-type': 'application/json' }

interface WebSettings {
  readonly timeoutMs: number
  readonly keyRetentionMs: number
  readonly releasesKeys?: boolean
  readonly hasLive?: boolean
  readonly refusesCopies?: boolean
  readonly onStale: ((isStale: boolean) => void) | undefined
}

type Source = Pick<WatchSettings, 'path' | 'subject' | 'select'> & Partial<WatchSettings>

export class WebClient {
  readonly isError: typeof isDeclaredError = isDeclaredError
  readonly #members: Members
  readonly #settings: WebSettings
  readonly #calls = new Set<Promise<unknown>>()
  readonly #answered = new AnsweredKeys()
  readonly #streams: Streams
  readonly #monitor: CallMonitor
  readonly #watches = new Set<Watch>()
  readonly #stale = new Set<Watch>()
  /**
   * Commands wait for it, so that an earlier subscription includes their events. They need not wait
   * for a watch, whose state includes them.
   */
  #opened: Promise<unknown> = Promise.resolve()
  #isClosed = false

  constructor(members: Members, settings: WebSettings) {
    this.#members = members
    this.#settings = settings
    this.#monitor = new CallMonitor(members)
    this.#streams = new Streams(members)
  }

  call(name: string, args?: unknown, options: CallOptions = {}): Promise<unknown> {
    const generated = randomKey()
    const call = this.#ask(() => {
      const { idempotencyKey: key = generated } = checkOptions(options, commandKeys)
      if (!/^[ -~]+$/.test(checkString('idempotencyKey', key, 1, maxNameLength))) {
        throw invalidValue('idempotencyKey', 'must be printable ASCII', key)
      }
      return {
        ...this.#questionOf('commands', { name, args }, options),
        headers: {
          ...json,
          'idempotency-key': JSON.stringify(key),
          ...this.#answered.takeHeaders(),
        },
        repeatableMs: this.#settings.keyRetentionMs,
        after: this.#opened,
      }
    })
    if (options?.idempotencyKey !== undefined)
      return call.catch((error: CallError) => Promise.reject(underKey(error)))
    return this.#settings.releasesKeys ? this.#answered.track(generated, call) : call
  }

  query(name: string, args?: unknown, options: QueryOptions = {}): Promise<unknown> {
    return this.#ask(() => ({
      ...this.#questionOf('queries', { name, args }, checkOptions(options, queryKeys)),
      keepsOriginal: this.#settings.refusesCopies === true,
    }))
  }

  subscribe(topic: string, options: QueryOptions = {}): AsyncIterableIterator<unknown> {
    const { signal } = checkOptions(options, subscribeKeys)
    const watch = this.#watch({ ...topicOf(topic, ''), select: ({ event }) => event }, signal)
    this.#opened = this.#opened.then(() => watch.opened)
    return watch.items
  }

  watch(topic: string, options: WatchOptions): AsyncIterableIterator<unknown> {
    const { query, args, signal } = checkOptions(options, watchKeys)
    const search = `?query=${encodeName('query', query)}&args=${encodeURIComponent(encodeArgs(args))}`
    return this.#watch({ ...topicOf(topic, search), select: (item) => item }, signal).items
  }

  live(name: string, args?: unknown, options: LiveOptions = {}): AsyncIterableIterator<unknown> {
    const { signal, timeoutMs = this.#settings.timeoutMs } = checkOptions(options, queryKeys)
    const source: Source = {
      path: `/queries/${encodeName('the name', name)}/live?args=${encodeURIComponent(encodeArgs(args))}`,
      subject: `the live query ${JSON.stringify(name)}`,
      timeoutMs: checkTimeout(timeoutMs),
      select: ({ result }) => result,
      keepsLatest: true,
      // The greeting alone does not decide, because the service may have been deployed since.
      explain: this.#settings.hasLive ? undefined : explainMissingRoute,
    }
    return this.#watch(source, signal).items
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const watch of this.#watches) watch.end()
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
      monitor: this.#monitor,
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

  #setStale(watch: Watch, isStale: boolean): void {
    const wasStale = this.#stale.size > 0
    if (isStale) this.#stale.add(watch)
    else this.#stale.delete(watch)
    // An error in the callback must not end the watch.
    if (wasStale !== this.#stale.size > 0) queueMicrotask(() => this.#settings.onStale?.(!wasStale))
  }

  #watch(source: Source, signal: AbortSignal | undefined): Watch {
    if (this.#isClosed) throw new ClosedError('the client is closed')
    const watch: Watch = new Watch({
      timeoutMs: this.#settings.timeoutMs,
      ...source,
      attach: this.#streams.attach,
      onStale: (isStale) => this.#setStale(watch, isStale),
      onEnd: () => {
        this.#setStale(watch, false)
        this.#watches.delete(watch)
        signal?.removeEventListener('abort', watch.end)
      },
    })
    this.#watches.add(watch)
    signal?.addEventListener('abort', watch.end)
    if (signal?.aborted) watch.end()
    return watch
  }
}

function topicOf(topic: string, search: string): Pick<Source, 'path' | 'subject'> {
  return {
    path: `/watch/${encodeName('topic', topic)}${search}`,
    subject: `the subscription to ${JSON.stringify(topic)}`,
  }
}

/** A released member answers 404, and a mounted handler leaves the path to its application. */
function explainMissingRoute(cause: unknown): unknown {
  const codes = ['ERR_HOTPAIR_HTTP_REQUEST', 'ERR_HOTPAIR_CLIENT_PROTOCOL']
  const isMissing = cause instanceof CallError && codes.includes(cause.code)
  return isMissing ? refusal('ERR_HOTPAIR_LIVE_UNSUPPORTED', noLiveText, cause) : cause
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
    throw unencodable(error)
  }
}
