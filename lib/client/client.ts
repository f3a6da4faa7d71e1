/**
 * A client of a service, over any links and any clock. `connect`, a server's own calls and the
 * simulator all use it. This module validates arguments; `Session` and `Endpoints` do the work.
 */

import { CallError, ClosedError, type ErrorCode, PairError, reasonOf } from '../api/errors.js'
import type { LiveClient, LiveOptions } from '../api/live.js'
import type {
  CallerOption,
  CallOptions,
  Client,
  DeclaredCallError,
  QueryOptions,
  ServiceShape,
  Watched,
  WatchOptions,
} from '../api/service.js'
import { Codec } from '../calls/codec.js'
import type { Link } from '../calls/link.js'
import {
  callKinds,
  checkKey,
  maxNameLength,
  type Response,
  requestTypes,
} from '../calls/messages.js'
import { checkString, invalidValue } from '../config/check.js'
import { millis } from '../util/branded.js'
import { type EndpointOptions, Endpoints } from './endpoints.js'
import { type LiveOwner, LiveQuery, type LiveReading } from './live-query.js'
import {
  checkOptions,
  checkTimeout,
  commandKeys,
  isDeclaredError,
  queryKeys,
  refusal,
  subscribeKeys,
  underKey,
  unencodable,
  watchKeys,
} from './options.js'
import { type HttpCall, httpCall, type PendingCall } from './pending-call.js'
import { Session } from './session.js'
import { type Cursor, type Feed, Subscription } from './subscription.js'
import { isThrottled, TokenExpiry } from './token-expiry.js'

const optionKeys = {
  client: { query: queryKeys, command: commandKeys, watch: watchKeys },
  member: {
    query: new Set([...queryKeys, 'caller']),
    command: new Set([...commandKeys, 'caller']),
    watch: new Set([...watchKeys, 'caller']),
  },
}

/** One for each of many clients would not stay in the processor's cache. */
const sharedCodec = new Codec()

interface CallParts {
  readonly name: string
  readonly args?: unknown
  readonly joint?: PendingCall['joint']
}

export interface ClientSettings extends EndpointOptions {
  readonly timeoutMs: number
  readonly createId: () => string
  /** See `SessionOptions`. */
  readonly skipsFrames?: () => boolean
}

type OwnOptions = CallerOption & { readonly [httpCall]?: HttpCall }

export class ServiceClient implements Client {
  readonly #settings: ClientSettings
  readonly #codec = sharedCodec
  readonly #endpoints: Endpoints
  readonly #session: Session
  readonly #subscriptions = new Map<number, Subscription<unknown>>()
  readonly #live: LiveOwner
  readonly #expiry = new TokenExpiry()
  #lastSubscriptionId = 0
  #onChange: (() => void) | undefined
  #closed: Promise<void> | undefined
  #onClosed: (() => void) | undefined

  /** Starts to connect. Calls may be made at once. */
  constructor(settings: ClientSettings) {
    this.#settings = settings
    const endpoints = new Endpoints(settings, this.#codec, {
      onRerouted: (former, isPlanned) => this.#rewind(former, isPlanned),
      onAvailable: () => {
        this.#session.flush()
        for (const subscription of this.#subscriptions.values()) subscription.poll()
        for (const query of this.#live.queries.values()) query.poll()
      },
      onResponse: (response) => this.#onResponse(response),
      onChange: () => (this.#onChange ? this.#onChange() : this.#checkToken()),
    })
    this.#endpoints = endpoints
    this.#session = new Session({ ...settings, codec: this.#codec, endpoints })
    const nextId = () => ++this.#lastSubscriptionId
    this.#live = {
      clock: settings.clock,
      codec: this.#codec,
      endpoints,
      queries: new Map(),
      nextId,
    }
    endpoints.open()
  }

  /** This client with the types of a service. */
  typed<Of extends ServiceShape>(): LiveClient<Of> {
    // The types are the caller's claim about the far end.
    return this as Client as unknown as LiveClient<Of>
  }

  /** Resolves once a member has accepted this client. If it rejects, the client is closed. */
  connected(signal?: AbortSignal): Promise<void> {
    const { clock, timeoutMs } = this.#settings
    return new Promise((resolve, reject) => {
      const settle = (error?: unknown) => {
        this.#onChange = undefined
        timer.clear()
        signal?.removeEventListener('abort', abort)
        if (error === undefined) return resolve()
        this.destroy()
        reject(error)
      }
      const abort = () => settle(signal?.reason)
      const timer = clock.setTimer(millis(timeoutMs), () => {
        const text = `no member answered within ${timeoutMs} ms: ${this.#endpoints.describe()}`
        settle(this.#endpoints.refusal ?? new PairError('ERR_HOTPAIR_UNREACHABLE', text))
      })
      signal?.addEventListener('abort', abort)
      this.#onChange = () => {
        const { isConnected, refusal } = this.#endpoints
        if (isConnected || (refusal && !isThrottled(refusal))) settle(refusal)
      }
    })
  }

  call(name: string, args?: unknown, options?: CallOptions & CallerOption): Promise<unknown> {
    return this.#call(callKinds.command, { name, args }, options)
  }

  query(name: string, args?: unknown, options?: QueryOptions & CallerOption): Promise<unknown> {
    return this.#call(callKinds.query, { name, args }, options)
  }

  /** Frees the reply of an idempotency key, before any later call runs. A failure only leaves it there. */
  releaseKey(idempotencyKey: string, caller: string | undefined): void {
    this.#call(callKinds.cancel, { name: 'release' }, { idempotencyKey, caller }).catch(() => {})
  }

  isError<Name extends string>(
    error: unknown,
    name: Name,
  ): error is DeclaredCallError<Name, never> {
    return isDeclaredError(error, name)
  }

  subscribe<Value>(topic: string, options: QueryOptions = {}): AsyncIterableIterator<Value> {
    checkString('topic', topic, 1, maxNameLength)
    const { signal } = checkOptions(options, subscribeKeys)
    const feed: Feed<Value> = {
      topic,
      // The start is fixed in the order of calls, so the events of the next call are included.
      start: async (signal) => ({
        cursor: (await this.locate(undefined, { signal })).cursor,
        values: [],
      }),
      // The type of the values is the subscriber's claim.
      read: (events) => events.map((event) => this.#codec.decode(event) as Value),
    }
    return this.follow(feed, signal)
  }

  watch<State, Event>(
    topic: string,
    options: WatchOptions & CallerOption,
  ): AsyncIterableIterator<Watched<State, Event>> {
    checkString('topic', topic, 1, maxNameLength)
    const keys = optionKeys[this.#settings.isTrusted ? 'member' : 'client'].watch
    const { query, args, signal, ...callerOption } = checkOptions(options, keys)
    const call = { name: checkString('query', query, 1, maxNameLength), args: this.#copy(args) }
    const start = async (signal: AbortSignal, timeoutMs?: number) => {
      const { cursor, state } = await this.locate(call, { ...callerOption, signal, timeoutMs })
      return { cursor, values: [{ state }] }
    }
    const { clock, timeoutMs, isTrusted } = this.#settings
    const feed: Feed<Watched> = {
      topic,
      start,
      awaitAccess: isTrusted ? undefined : (fire) => clock.setTimer(millis(timeoutMs), fire),
      restart: (signal) => start(signal, Number.POSITIVE_INFINITY),
      read: (events) => events.map((event) => ({ event: this.#codec.decode(event) })),
    }
    // The types are the watcher's claim.
    return this.follow(feed, signal) as AsyncIterableIterator<Watched<State, Event>>
  }

  live(
    name: string,
    args?: unknown,
    options: LiveOptions & CallerOption = {},
  ): AsyncIterableIterator<unknown> {
    return this.followQuery({ name, args }, options, { read: (reply) => this.#codec.decode(reply) })
  }

  /** `live` with the encoded results. */
  followQuery<Value>(
    query: Omit<CallParts, 'joint'>,
    options: LiveOptions & CallerOption,
    reading: LiveReading<Value>,
  ): AsyncIterableIterator<Value> {
    const name = checkString('the name', query.name, 1, maxNameLength)
    checkCallOptions(options, callKinds.query, this.#settings)
    if (this.#closed !== undefined) throw new ClosedError('the client is closed')
    const { caller, signal, timeoutMs = this.#settings.timeoutMs } = options
    let args: string
    try {
      args = this.#codec.encode(query.args)
    } catch (error) {
      throw unencodable(error)
    }
    return new LiveQuery(this.#live, { name, args, caller, signal, timeoutMs, ...reading })
  }

  /**
   * The end of the event log and, from the same frame, the result of `query`. If that needs an index,
   * `awaitIndex` gets a promise of the time to try again.
   */
  async locate(
    query: Omit<CallParts, 'joint'> | undefined,
    options: QueryOptions & OwnOptions,
    awaitIndex = (ready: Promise<unknown>): Promise<unknown> => ready,
  ): Promise<{ readonly cursor: Cursor; readonly state: unknown }> {
    const { clock } = this.#settings
    const deadline = clock.now() + (options.timeoutMs ?? this.#settings.timeoutMs)
    const remaining = () => ({ ...options, timeoutMs: Math.max(1, deadline - clock.now()) })
    for (;;) {
      const rest = remaining()
      try {
        const [state, position] = await Promise.all([
          query && this.#call(callKinds.query, { ...query, joint: 'first' }, rest),
          this.#call(callKinds.position, { name: 'subscribe', joint: query && 'second' }, rest),
        ])
        const [history, from] = Array.isArray(position) ? position : []
        return { cursor: { history, from }, state }
      } catch (error) {
        if (!(query && error instanceof CallError)) throw error
        // Only a query on its own can be parked.
        if (error.code === 'ERR_HOTPAIR_INDEX_PENDING')
          await awaitIndex(this.#call(callKinds.query, query, remaining()).then(() => {}))
        else if (error.code !== 'ERR_HOTPAIR_EVICTED') throw error
      }
    }
  }

  follow<Value>(feed: Feed<Value>, signal: AbortSignal | undefined): AsyncIterableIterator<Value> {
    const id = ++this.#lastSubscriptionId
    const end = () => subscription.end()
    const subscription = new Subscription<Value>({
      id,
      feed,
      send: (request) => {
        const { link } = this.#endpoints
        if (link === undefined) subscription.rewind()
        else link.send(this.#codec.messages.encode(request))
      },
      onEnd: () => {
        this.#subscriptions.delete(id)
        signal?.removeEventListener('abort', end)
      },
    })
    this.#subscriptions.set(id, subscription)
    signal?.addEventListener('abort', end)
    if (signal?.aborted) end()
    return subscription
  }

  close(): Promise<void> {
    this.#closed ??= new Promise((resolve) => {
      this.#onClosed = resolve
      this.#endIterators()
      const destroy = () => this.#settings.clock.defer(() => this.destroy())
      if (this.#session.isIdle) destroy()
      else this.#session.onIdle = destroy
    })
    return this.#closed
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Closes at once. Unsettled calls fail with `ERR_HOTPAIR_CLOSED`. */
  destroy(): void {
    this.#closed ??= Promise.resolve()
    this.#endIterators()
    this.#session.close()
    this.#endpoints.close()
    this.#onClosed?.()
  }

  /** The caller may change `args` later. What cannot be copied is left for the call to refuse. */
  #copy(args: unknown): unknown {
    try {
      return this.#codec.decode(this.#codec.encode(args))
    } catch {
      return args
    }
  }

  #call(
    kind: number,
    { name, args, joint }: CallParts,
    options: (CallOptions & OwnOptions) | undefined,
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      let code: ErrorCode = 'ERR_HOTPAIR_CONFIG'
      try {
        if (options !== undefined) checkCallOptions(options, kind, this.#settings)
        code = 'ERR_HOTPAIR_UNKNOWN_COMMAND'
        checkString('the name', name, 1, maxNameLength)
        if (this.#closed !== undefined) throw refusal('ERR_HOTPAIR_CLOSED', 'the client is closed')
        const signal = options?.[httpCall]?.signal ?? options?.signal
        if (signal?.aborted) throw refusal('ERR_HOTPAIR_ABORTED', 'it was aborted', signal.reason)
        code = 'ERR_HOTPAIR_ARGUMENTS'
        const now = this.#settings.clock.now()
        this.#session.add({
          kind,
          name,
          args: this.#codec.encode(args),
          key: options?.idempotencyKey ?? '',
          caller: options?.caller,
          deadline: now + (options?.timeoutMs ?? this.#settings.timeoutMs),
          signal,
          resolve,
          reject,
          sends: 0,
          isSettled: false,
          isAnswered: false,
          ticket: undefined,
          joint,
          http: options?.[httpCall],
          stage: undefined,
          callNo: 0,
          seq: 0,
          waitsSince: now,
          queuedAt: 0,
          waitedMs: 0,
          batch: 0,
          inFlight: 0,
          isWithdrawn: false,
        })
      } catch (error) {
        const prefix = code === 'ERR_HOTPAIR_ARGUMENTS' ? 'the argument cannot be encoded: ' : ''
        const failure =
          error instanceof CallError ? error : refusal(code, prefix + reasonOf(error), error)
        reject(options?.idempotencyKey === undefined ? failure : underKey(failure))
      }
    })
  }

  /** The client goes on connecting, so later calls work once its token does. */
  #checkToken(): void {
    const error = this.#expiry.check(this.#endpoints.refusal, this.#settings.clock.now())
    if (error === undefined) return
    this.#endIterators(error)
    this.#session.failAll(error.code, `failed: ${error.message}`)
  }

  #endIterators(error?: PairError): void {
    for (const subscription of this.#subscriptions.values()) subscription.end(error)
    for (const query of this.#live.queries.values()) query.end(error)
  }

  #rewind(former: Link | undefined, isPlanned: boolean): void {
    this.#session.rewind(isPlanned)
    for (const query of [...this.#live.queries.values()]) query.rewind()
    for (const [id, subscription] of this.#subscriptions) {
      former?.send(this.#codec.messages.encode([requestTypes.unsubscribe, id]))
      subscription.rewind()
    }
  }

  #onResponse(response: Response): void {
    if (response.type === 'replies') this.#session.onReplies(response)
    else if (response.type === 'opened') this.#session.onOpened(response)
    else if (response.type === 'evicted') this.#session.onEvicted(response)
    else if (response.type === 'blocked') this.#session.onBlocked(response)
    else if (response.type === 'answer') this.#session.onAnswer(response)
    else if (response.type === 'liveResult')
      this.#live.queries.get(response.id)?.onReply(response.reply)
    else if ('id' in response) this.#subscriptions.get(response.id)?.onResponse(response)
  }
}

function checkCallOptions(
  options: CallOptions & CallerOption,
  kind: number,
  { isTrusted }: ClientSettings,
): void {
  const { command, query } = isTrusted ? optionKeys.member : optionKeys.client
  const {
    timeoutMs,
    idempotencyKey: key,
    caller,
  } = checkOptions(
    options,
    kind === callKinds.command || kind === callKinds.cancel ? command : query,
  )
  if (caller !== undefined && typeof caller !== 'string')
    throw invalidValue('caller', 'must be a string', caller)
  if (timeoutMs !== undefined) checkTimeout(timeoutMs)
  if (key !== undefined) checkKey('idempotencyKey', key)
}
