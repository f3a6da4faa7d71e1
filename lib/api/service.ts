/** The definition of a service, and the typed interface through which it is called. Types only. */

import type { AppHooks, DeliverBatch, ProcessContext } from './options.js'

/** The third argument of a command. Valid during the call; its functions may be destructured. */
export interface CommandContext extends Pick<ProcessContext, 'now' | 'random' | 'uuid'> {
  /**
   * Sends `value` to the subscribers of `topic`, which has 1 to 256 characters, once both members
   * have this call.
   *
   * @throws PairError `ERR_HOTPAIR_OUTPUT` for an invalid topic, or a value that cannot be encoded
   * or exceeds `limits.resultBytes`.
   */
  publish(topic: string, value: unknown): void
  /** Queues an output for `deliver`, like `ProcessContext.send`. */
  send(data: Uint8Array, options?: { readonly channel?: string }): void
  /** Schedules `onTimer`, like `ProcessContext.setTimer`. `value` encodes to at most 4,096 bytes. */
  setTimer(name: string, delayMs: number, value?: unknown): void
  clearTimer(name: string): void
}

/** The third argument of a query. */
export type QueryContext = Pick<ProcessContext, 'now'>

/**
 * Changes `state` in place and returns the caller's result. It runs on both members, so it must be
 * synchronous and deterministic. If it throws, the caller gets the error, its events and outputs are
 * dropped, and its changes to the state and the timers remain.
 */
export type Command<State> = (state: State, args: never, ctx: CommandContext) => unknown

/** Reads `state`, which reflects every call that was answered before this one was made. */
export type Query<State> = (state: State, args: never, ctx: QueryContext) => unknown

/** A message from a broker, with the properties of the same names in `Frame`. */
export interface BrokerMessage {
  readonly topic: string
  readonly data: Uint8Array
  readonly isRetained: boolean
}

/** A replicated state with the functions that clients may call (docs/SERVICES.md). */
export interface Service<State, Commands, Queries>
  extends Partial<Omit<AppHooks<NoInfer<State>>, 'process'>> {
  /** Returns the initial state of a new history. Changed code also calls it to check a state. */
  readonly init: () => State
  /**
   * The version of the state's format, up to 200 characters, and the default of `appVersion`. Change
   * it together with `migrate`.
   */
  readonly version?: string
  readonly commands: Commands
  /** The present names of renamed commands and queries by their former ones, for older clients. */
  readonly renamed?: Readonly<Record<string, string>>
  readonly queries?: Queries
  /** Takes the place of `deliver` on a member with `batchOutputs`. */
  readonly deliverBatch?: DeliverBatch
  /** Handles a timer of `ctx.setTimer`, under the same rules as a command. */
  onTimer?(
    state: NoInfer<State>,
    timer: { readonly name: string; readonly value: unknown },
    ctx: CommandContext,
  ): void
  /** Handles a message from the member's `connector`, under the same rules as a command. */
  onMessage?(state: NoInfer<State>, message: BrokerMessage, ctx: CommandContext): void
  /** As on `app`. Set both `snapshot` and `restore`, or neither. */
  snapshot?(state: NoInfer<State>): unknown
  restore?(data: never): NoInfer<State>
  /** As on `app`. */
  migrate?(state: unknown, fromVersion: string): NoInfer<State>
  readonly limits?: Partial<ServiceLimits>
}

/** The bounds of a service's replicated tables. They are part of its code. */
export interface ServiceLimits {
  /** Sessions, one per client. The longest-idle one is evicted. Default 10,000. */
  readonly sessions: number
  /** Replies that clients have not confirmed, over all sessions. Default 64 MiB. */
  readonly replyBytes: number
  /** The largest encoded result or event. Default 8 MiB. */
  readonly resultBytes: number
  /** Remembered idempotency keys. The oldest are forgotten. Default 100,000. */
  readonly keys: number
  /** The keys with their results. Default 64 MiB. */
  readonly keyBytes: number
  /** No key is forgotten sooner; calls with new keys are refused instead. Default 60,000. */
  readonly keyRetentionMs: number
  /** Events that are kept for subscribers, over all topics. Default 100,000. */
  readonly events: number
  /** The size of those events. Default 16 MiB. */
  readonly eventBytes: number
}

type UntypedHandlers = Readonly<Record<string, (state: never, args: unknown) => unknown>>

/** What the types of a client need from a service. */
export interface ServiceShape {
  readonly commands: object
  readonly queries?: object
}

/** A service with any names, arguments and results. */
export interface UntypedService {
  readonly commands: UntypedHandlers
  readonly queries: UntypedHandlers
}

/** The options of a query. */
export interface QueryOptions {
  /** The time until the call fails with `ERR_HOTPAIR_TIMEOUT`. Default: that of the client. */
  readonly timeoutMs?: number | undefined
  /** Fails the call with `ERR_HOTPAIR_ABORTED`, whose `cause` is the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

/** The options of a command. */
export interface CallOptions extends QueryOptions {
  /**
   * 1 to 256 characters that identify this call among those of all clients. A call with a known key
   * gets the first one's result or error, and does not run.
   */
  readonly idempotencyKey?: string | undefined
}

export type ArgsOf<Handler> = Handler extends (
  state: never,
  args: infer Args,
  ctx: never,
) => unknown
  ? Args
  : never

export type ResultOf<Handler> = Handler extends (...args: never) => infer Result ? Result : never

type CallParameters<Handler, Options> =
  undefined extends ArgsOf<Handler>
    ? [args?: ArgsOf<Handler>, options?: Options]
    : [args: ArgsOf<Handler>, options?: Options]

type QueriesOf<Of extends ServiceShape> = NonNullable<Of['queries']>

/** Calls a service. The calls of one caller run in the order in which they were made. */
export interface Caller<Of extends ServiceShape = UntypedService> {
  /**
   * Runs a command once, through any takeover, and resolves with its result.
   *
   * @throws CallError, whose `outcome` says whether the command ran.
   */
  call<Name extends keyof Of['commands'] & string>(
    name: Name,
    ...rest: CallParameters<Of['commands'][Name], CallOptions>
  ): Promise<ResultOf<Of['commands'][Name]>>
  /**
   * Runs a linearizable query.
   *
   * @throws CallError
   */
  query<Name extends keyof QueriesOf<Of> & string>(
    name: Name,
    ...rest: CallParameters<QueriesOf<Of>[Name], QueryOptions>
  ): Promise<ResultOf<QueriesOf<Of>[Name]>>
  /**
   * Yields the values published on `topic` after this caller's earlier calls, in order and without a
   * gap or repeat. It ends when `signal` aborts or the caller closes, and throws
   * `ERR_HOTPAIR_EVENTS_LOST` if it falls behind by more than `limits.events`.
   */
  subscribe<Value = unknown>(
    topic: string,
    options?: { readonly signal?: AbortSignal | undefined },
  ): AsyncIterableIterator<Value>
}

/** The part of a Standard Schema (https://standardschema.dev) that `validated` uses. */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>
    readonly types?: { readonly input: Input; readonly output: Output } | undefined
  }
}

type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] }

export interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}
