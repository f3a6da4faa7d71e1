/** `hotpair/web`: calls and watches a service through `fetch` (docs/WEB.md). It imports nothing of Node.js. */

/// <reference lib="esnext.disposable" preserve="true" />

import { CallError, PairError } from '../api/errors.js'
import type { LiveClient } from '../api/live.js'
import type { ServiceShape, UntypedService } from '../api/service.js'
import { bareMessage, checkOptions, checkTimeout, defaultTimeoutMs } from '../client/options.js'
import {
  checkFunction,
  checkOneOf,
  checkSecretString,
  checkString,
  checkTokenCharacters,
  invalidValue,
} from '../config/check.js'
import { readResult } from './attempt.js'
import { WebClient } from './client.js'
import { ask, type Members } from './exchange.js'
import { type Greeting, greetingPath, pairHeader, valuesHeader } from './protocol.js'

export { CallError, type CallOutcome, ConfigError, isPairError, PairError } from '../api/errors.js'
export type { LiveCaller, LiveClient, LiveOptions } from '../api/live.js'
export type {
  Caller,
  CallOptions,
  Client,
  DeclaredCallError,
  FullCaller,
  QueryOptions,
  Watched,
  WatchOptions,
} from '../api/service.js'

/** The options of `connect`. */
export interface WebClientOptions {
  /** The URL of each member's HTTP handler, or of a load balancer; 1 to 8. A page may use a path. */
  readonly endpoints: readonly string[]
  /** A bearer token. A function is called for each request, and may be async. Default: none. */
  readonly token?: string | (() => string | Promise<string>) | undefined
  /** As in `fetch`: `'include'` sends cookies to other origins too. Default `'same-origin'`. */
  readonly credentials?: 'omit' | 'same-origin' | 'include' | undefined
  /** The pair's name. Members of other pairs are not used. Default: that of the first to answer. */
  readonly pair?: string | undefined
  /** The timeout of `connect`, and the default for calls. Default 30,000; `Infinity` is none. */
  readonly timeoutMs?: number | undefined
  /** Cancels connecting. */
  readonly signal?: AbortSignal | undefined
  /** Called with `true` when a live query, watch or subscription is reconnecting, and with `false` once none is. */
  readonly onStale?: ((isStale: boolean) => void) | undefined
  /** Default: the global `fetch`. */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined
}

const optionKeys: ReadonlySet<string> = new Set([
  'endpoints',
  'token',
  'credentials',
  'pair',
  'timeoutMs',
  'signal',
  'fetch',
  'onStale',
])

/**
 * Connects to a service over HTTP: `connect<typeof auction>(…)`. Resolves once one member has
 * answered. Unlike those of `hotpair/client`, calls that are pending together run in any order.
 *
 * @example
 * import { connect } from 'hotpair/web'
 * import type { seats } from './seats.js'
 *
 * const client = await connect<typeof seats>({ endpoints: ['https://a.example', 'https://b.example'] })
 * for await (const count of client.live('count')) console.log(count)
 *
 * @throws ConfigError if an option is invalid.
 * @throws PairError with the code of a member's refusal, or `ERR_HOTPAIR_UNREACHABLE` after `timeoutMs`.
 */
export async function connect<Of extends ServiceShape = UntypedService>(
  options: WebClientOptions,
): Promise<LiveClient<Of>> {
  const {
    token,
    credentials,
    signal,
    onStale,
    fetch: send = fetch,
  } = checkOptions(options, optionKeys)
  const timeoutMs = checkTimeout(options.timeoutMs ?? defaultTimeoutMs)
  let pair = options.pair === undefined ? undefined : checkString('pair', options.pair, 1, 64)
  if (token !== undefined && typeof token !== 'function') bearer(token)
  checkOneOf('credentials', credentials ?? 'omit', ['omit', 'same-origin', 'include'])
  checkFunction('fetch', send)
  if (onStale !== undefined) checkFunction('onStale', onStale)
  const members: Members = {
    endpoints: parseEndpoints(options.endpoints),
    preferred: 0,
    headers: async () => ({
      [valuesHeader]: 'tagged',
      ...(pair && { [pairHeader]: encodeURIComponent(pair) }),
      ...(token && { authorization: bearer(typeof token === 'function' ? await token() : token) }),
    }),
    fetch: async (url, init) =>
      await send(url, { ...init, ...cacheModeOf(init), ...(credentials && { credentials }) }),
  }
  try {
    const question = {
      subject: 'connecting',
      path: greetingPath,
      timeoutMs,
      signal,
      read: readGreeting,
    }
    const { value: greeting } = await ask(members, question)
    pair = greeting.pair
    // The types are the caller's claim about the far end.
    return new WebClient(members, { ...greeting, timeoutMs, onStale }) as unknown as LiveClient<Of>
  } catch (error) {
    signal?.throwIfAborted()
    if (!(error instanceof CallError)) throw error
    throw new PairError(
      error.code === 'ERR_HOTPAIR_TIMEOUT' ? 'ERR_HOTPAIR_UNREACHABLE' : error.code,
      bareMessage(error),
    )
  }
}

/** A browser's cache would hold a GET back while another of that URL, such as a stream, is open. */
function cacheModeOf({ body }: RequestInit): object {
  return !body && 'location' in globalThis ? { cache: 'no-store' } : {}
}

async function readGreeting(response: Response): Promise<{ value: Greeting } | undefined> {
  const { pair, keyRetentionMs, releasesKeys, hasLive, refusesCopies } = Object(
    (await readResult(response))?.value,
  )
  const isValid = typeof pair === 'string' && typeof keyRetentionMs === 'number'
  return isValid
    ? { value: { pair, keyRetentionMs, releasesKeys, hasLive, refusesCopies } }
    : undefined
}

function bearer(token: unknown): string {
  const text = checkSecretString('token', token, 1, 4_000).trim()
  checkTokenCharacters('token', text)
  return `Bearer ${text}`
}

function parseEndpoints(endpoints: unknown): string[] {
  const invalid = (value: unknown) =>
    invalidValue(
      'endpoints',
      "must be 1 to 8 URLs such as 'https://a.example/seats', without a query or password",
      value,
    )
  if (!Array.isArray(endpoints) || endpoints.length < 1 || endpoints.length > 8)
    throw invalid(endpoints)
  return endpoints.map((endpoint) => {
    try {
      const { href, origin, pathname } = new URL(
        endpoint,
        Reflect.get(globalThis, 'location')?.href,
      )
      if (/^(https?:|\.*\/)/i.test(endpoint) && href === origin + pathname)
        return href.replace(/\/+$/, '')
    } catch {
      // It is no URL.
    }
    throw invalid(endpoint)
  })
}
