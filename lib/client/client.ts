/**
 * A client of a service, over any links and any clock. `connect`, a server's own calls and the
 * simulator all use it. This module validates arguments; `Session` and `Endpoints` do the work.
 */

import { CallError, type ErrorCode, isPairError, PairError, reasonOf } from '../api/errors.js'
import type {
  Caller,
  CallerOption,
  CallOptions,
  DeclaredCallError,
  QueryOptions,
  ServiceShape,
  UntypedService,
} from '../api/service.js'
import { Codec } from '../calls/codec.js'
import { callKinds, maxNameLength, type Response } from '../calls/messages.js'
import { checkNumber, checkString, invalidValue, rejectUnknownKeys } from '../config/check.js'
import { millis } from '../util/branded.js'
import { type EndpointOptions, Endpoints } from './endpoints.js'
import { Session } from './session.js'
import { Subscription } from './subscription.js'

export const defaultTimeoutMs = 30_000

const queryKeys: ReadonlySet<string> = new Set(['timeoutMs', 'signal'])
const commandKeys: ReadonlySet<string> = new Set([...queryKeys, 'idempotencyKey'])
const optionKeys = {
  client: { query: queryKeys, command: commandKeys },
  member: {
    query: new Set([...queryKeys, 'caller']),
    command: new Set([...commandKeys, 'caller']),
  },
}
const subscribeKeys: ReadonlySet<string> = new Set(['signal'])

/** A connection to both members of a service. It keeps the process alive until it is closed. */
export interface Client<Of extends ServiceShape = UntypedService> extends Caller<Of> {
  /** Ends the subscriptions, waits until all calls are settled, and disconnects. Idempotent. */
  close(): Promise<void>
  /** The same as `close()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

export interface ClientSettings extends EndpointOptions {
  readonly timeoutMs: number
  readonly createId: () => string
  /** The client is a member's own, whose calls may name their `caller`. */
  readonly isTrusted?: boolean
}

export class ServiceClient implements Client {
  readonly #settings: ClientSettings
  readonly #codec = new Codec()
  readonly #endpoints: Endpoints
  readonly #session: Session
  readonly #subscriptions = new Map<number, Subscription<unknown>>()
  #lastSubscriptionId = 0
  #onChange: (() => void) | undefined
  #closed: Promise<void> | undefined
  #onClosed: (() => void) | undefined

  /** Starts to connect. Calls may be made at once. */
  constructor(settings: ClientSettings) {
    this.#settings = settings
    const endpoints = new Endpoints(settings, this.#codec, {
      onRerouted: () => this.#rewind(),
      onAvailable: () => {
        this.#session.flush()
        for (const subscription of this.#subscriptions.values()) subscription.poll()
      },
      onResponse: (response) => this.#onResponse(response),
      onChange: () => this.#onChange?.(),
    })
    this.#endpoints = endpoints
    this.#session = new Session({ ...settings, codec: this.#codec, endpoints })
    endpoints.open()
  }

  /** This client with the types of a service. */
  typed<Of extends ServiceShape>(): Client<Of> {
    // The types are the caller's claim about the far end.
    return this as Client as unknown as Client<Of>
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
        settle(new PairError('ERR_HOTPAIR_UNREACHABLE', text))
      })
      signal?.addEventListener('abort', abort)
      this.#onChange = () => {
        const { isConnected, refusal } = this.#endpoints
        if (isConnected || refusal) settle(refusal)
      }
    })
  }

  call(name: string, args?: unknown, options?: CallOptions & CallerOption): Promise<unknown> {
    return this.#call(callKinds.command, { name, args }, options)
  }

  query(name: string, args?: unknown, options?: QueryOptions & CallerOption): Promise<unknown> {
    return this.#call(callKinds.query, { name, args }, options)
  }

  isError<Name extends string>(
    error: unknown,
    name: Name,
  ): error is DeclaredCallError<Name, never> {
    return isPairError(error) && 'declared' in error && error.declared === name
  }

  subscribe<Value>(topic: string, options: QueryOptions = {}): AsyncIterableIterator<Value> {
    checkString('topic', topic, 1, maxNameLength)
    const { signal } = checkOptions(options, subscribeKeys)
    const id = ++this.#lastSubscriptionId
    const end = () => subscription.end()
    const subscription = new Subscription<Value>({
      id,
      topic,
      codec: this.#codec,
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
    // The start is fixed in the order of calls, so the events of the next call are included.
    this.#call(callKinds.position, { name: 'subscribe', args: undefined }, { signal }).then(
      (position) => subscription.start(position),
      (error) => subscription.end(error),
    )
    return subscription
  }

  close(): Promise<void> {
    this.#closed ??= new Promise((resolve) => {
      this.#onClosed = resolve
      for (const subscription of this.#subscriptions.values()) subscription.end()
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
    for (const subscription of this.#subscriptions.values()) subscription.end()
    this.#session.close()
    this.#endpoints.close()
    this.#onClosed?.()
  }

  #call(
    kind: number,
    { name, args }: { readonly name: string; readonly args: unknown },
    options: (CallOptions & CallerOption) | undefined,
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      let code: ErrorCode = 'ERR_HOTPAIR_CONFIG'
      try {
        if (options !== undefined) checkCallOptions(options, kind, this.#settings)
        code = 'ERR_HOTPAIR_UNKNOWN_COMMAND'
        checkString('the name', name, 1, maxNameLength)
        if (this.#closed !== undefined) throw refusal('ERR_HOTPAIR_CLOSED', 'the client is closed')
        const signal = options?.signal
        if (signal?.aborted) throw refusal('ERR_HOTPAIR_ABORTED', 'it was aborted', signal.reason)
        code = 'ERR_HOTPAIR_ARGUMENTS'
        this.#session.add({
          kind,
          name,
          args: this.#codec.encode(args),
          key: options?.idempotencyKey ?? '',
          caller: options?.caller,
          deadline: this.#settings.clock.now() + (options?.timeoutMs ?? this.#settings.timeoutMs),
          signal,
          resolve,
          reject,
          sends: 0,
          isSettled: false,
          isAnswered: false,
          ticket: undefined,
        })
      } catch (error) {
        const prefix = code === 'ERR_HOTPAIR_ARGUMENTS' ? 'the argument cannot be encoded: ' : ''
        reject(error instanceof CallError ? error : refusal(code, prefix + reasonOf(error), error))
      }
    })
  }

  #rewind(): void {
    this.#session.rewind()
    for (const subscription of this.#subscriptions.values()) subscription.rewind()
  }

  #onResponse(response: Response): void {
    if (response.type === 'replies') this.#session.onReplies(response)
    else if (response.type === 'opened') this.#session.onOpened(response)
    else if (response.type === 'evicted') this.#session.onEvicted(response)
    else if (response.type === 'answer') this.#session.onAnswer(response)
    else if ('id' in response) this.#subscriptions.get(response.id)?.onResponse(response)
  }
}

function refusal(code: ErrorCode, reason: string, cause?: unknown): CallError {
  const options = cause === undefined ? {} : { cause }
  return new CallError(code, 'not-executed', `the call was refused: ${reason}`, options)
}

/** `Infinity` means no timeout. Throws ConfigError. */
export function checkTimeout(timeoutMs: unknown): number {
  return checkNumber('timeoutMs', timeoutMs, 1, Number.POSITIVE_INFINITY, false)
}

/** Validates the keys and the signal. Throws ConfigError. */
export function checkOptions<Options extends object>(
  options: Options,
  keys: ReadonlySet<string>,
): Options {
  if (typeof options !== 'object' || options === null) {
    throw invalidValue('options', 'must be an object', options)
  }
  rejectUnknownKeys(options, keys, '')
  const signal = 'signal' in options ? options.signal : undefined
  if (signal === undefined || signal instanceof AbortSignal) return options
  throw invalidValue('signal', 'must be an AbortSignal', signal)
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
  } = checkOptions(options, kind === callKinds.command ? command : query)
  if (caller !== undefined && typeof caller !== 'string')
    throw invalidValue('caller', 'must be a string', caller)
  if (timeoutMs !== undefined) checkTimeout(timeoutMs)
  if (key === undefined) return
  // UTF-8 would turn different keys with lone surrogates into the same one.
  if (!/\p{Surrogate}/u.test(checkString('idempotencyKey', key, 1, maxNameLength))) return
  throw invalidValue('idempotencyKey', 'must be well-formed text', key)
}
