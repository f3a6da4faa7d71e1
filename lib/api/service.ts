/** The definition of a service, and the typed interface through which it is called. Types only. */

import type { ClassDeclarations, HasClasses, Received } from './classes.js'
import type { CallError } from './errors.js'
import type { Omissible, Unchecked } from './omissible.js'
import type { AppHooks, DeliverBatch, MessageHeaders, ProcessContext } from './options.js'
import type { ExpiryHandlers, ReadonlyTablesOf, TableLimits, TablesOf } from './tables.js'

/** What `error<Data>()` returns. */
export interface ErrorDeclaration<Data = unknown> {
  /** The HTTP status, from 400 to 599. Default 400. */
  readonly status?: number
  /** Only a type. */
  readonly types?: { readonly value: Data }
}

/** What `event<Value>()` returns. */
export interface EventDeclaration<Value = unknown> {
  /** Only a type. */
  readonly types?: { readonly value: Value }
}

/** Keeps `any`, so that a `Client<any>` can stand for a client of every service. */
type AnyOr<Type, Else> = 0 extends 1 & Type ? Type : Else

type DeclaredType<Declaration> = Declaration extends EventDeclaration<infer Value> ? Value : unknown
/** The same for a caller. */
type ReceivedType<Declaration> =
  Declaration extends EventDeclaration<infer Value> ? Value : AnyOr<Declaration, unknown>

/** The types of a service's `errors`, `events` and `effects`. The defaults allow any name. */
export interface Declarations<
  Errors = Readonly<Record<string, ErrorDeclaration>>,
  Events = Readonly<Record<string, EventDeclaration>>,
  // biome-ignore lint/suspicious/noExplicitAny: `defineService` must accept a spread service.
  Effects = Readonly<Record<string, any>>,
> {
  readonly errors: Errors
  readonly events: Events
  readonly effects: Effects
}

export type AnyDeclarations = Declarations<unknown, unknown, unknown>

/** Return it from a command or from `done`, and the caller gets what the effect's `done` returns. */
export interface StartedEffect<Name extends string = string> {
  readonly [Symbol.toStringTag]: 'StartedEffect'
  readonly name: Name
  /** The `key` that `run` will get. */
  readonly key: string
}

/** The options of `ctx.start`. */
export interface StartOptions {
  /** The `key` that `run` gets, in place of a generated one (docs/EFFECTS.md). */
  readonly key?: string | undefined
}

/**
 * What a bound `ctx.start` gets as the callback of `map` or `forEach`. It describes a number as an
 * object, so that a wrapper can spread its options.
 */
type IgnoredIndex = { readonly key?: never; toFixed(): string }

type ErrorParameters<Data> = undefined extends Data
  ? [data?: Data, message?: string]
  : [data: Data, message?: string]

/** The third argument of a query. */
export interface QueryContext<Of extends AnyDeclarations = Declarations>
  extends Pick<ProcessContext, 'now'> {
  /** Who has made the call, as a member has established it (docs/ACCESS.md#callers). */
  readonly caller: string | undefined
  /** Returns one of the service's `errors`, to be thrown. */
  error<Name extends keyof Of['errors'] & string>(
    name: Name,
    ...rest: ErrorParameters<DeclaredType<Of['errors'][Name]>>
  ): Error
  /** A deep copy, which the query may change. Always present; only a unit test may leave it out. */
  clone?<Value>(value: Value): Value
}

/** The third argument of a command. Valid during the call; its functions may be destructured. */
export interface CommandContext<Of extends AnyDeclarations = Declarations>
  extends QueryContext<Of>,
    Pick<ProcessContext, 'random' | 'uuid'> {
  /**
   * Sends `value` to the subscribers of `topic`, which has 1 to 256 characters, once both members
   * have this call.
   *
   * @throws PairError `ERR_HOTPAIR_OUTPUT` for an invalid topic, or a value that cannot be encoded
   * or exceeds `limits.resultBytes`.
   */
  publish<Topic extends keyof Of['events'] & string>(
    topic: Topic,
    value: DeclaredType<Of['events'][Topic]>,
  ): void
  /**
   * Starts one of the service's `effects` with a copy of `args`, if this handler succeeds.
   *
   * @throws PairError `ERR_HOTPAIR_UNKNOWN_EFFECT`, `ERR_HOTPAIR_EFFECTS_FULL`, or
   * `ERR_HOTPAIR_ARGUMENTS` if `args` cannot be encoded or exceeds `limits.resultBytes`, or the key is
   * invalid; `ERR_HOTPAIR_KEY_REUSED` if an effect with that key is pending.
   */
  start<Name extends keyof Of['effects'] & string>(
    name: Name,
    args?: unknown,
    options?: StartOptions | IgnoredIndex,
  ): StartedEffect<Name>
  /** A deep copy. With `atomic`, `structuredClone` does not accept the objects of the state. */
  clone<Value>(value: Value): Value
  /** Queues an output for `deliver`, like `ProcessContext.send`. */
  send(data: Uint8Array, options?: { readonly channel?: string }): void
  /** Schedules `onTimer`, like `ProcessContext.setTimer`. `value` encodes to at most 4,096 bytes. */
  setTimer(name: string, delayMs: number, value?: unknown): void
  clearTimer(name: string): void
}

/**
 * Changes `state` in place and returns the caller's result. It must be synchronous. With `init`, it
 * runs on both members, so it must also be deterministic. If it throws, the caller gets the error, and
 * its events, outputs and effects are dropped. With `atomic` or `tables`, so are its changes to the
 * state and the timers.
 */
export type Command<State, Context = CommandContext> = (
  state: State,
  args: never,
  ctx: Context,
) => unknown

/** Reads `state`, which reflects every call that was answered before this one was made. */
export type Query<State, Context = QueryContext> = (
  state: State,
  args: never,
  ctx: Context,
) => unknown

type WithOptional<Type, Key> = Omit<Type, Key & keyof Type> & Partial<Pick<Type, Key & keyof Type>>

/** The `ctx` that a unit test passes to a handler. It needs these four only if the handler does. */
export type TestContext<Context = CommandContext> = WithOptional<
  Context,
  'caller' | 'error' | 'start' | 'clone'
>

type LaterMethod = 'error' | 'start' | 'clone'

/** Takes any `TestContext`, but lets a handler in a variant of the service call all its methods. */
export type DefinedContext<Context = CommandContext> =
  | TestContext<Context>
  | (Omit<TestContext<Context>, LaterMethod> & {
      [Name in LaterMethod & keyof Context]?: Unchecked
    })

/** Gives each handler that takes a `ctx` a signature with a `TestContext`. */
export type Testable<Handlers> = {
  [Name in keyof Handlers]: Handlers[Name] extends (
    state: infer State,
    args: infer Args,
    ctx: infer Context,
  ) => infer Result
    ? unknown extends Context
      ? unknown
      : // As a method, it also admits a function that takes the whole context.
        { run(state: State, args: Args, ctx: DefinedContext<Context>): Result }['run']
    : unknown
}

/** The second argument of an effect's `run`. */
export interface EffectContext {
  /** The idempotency key: a UUID, or the key given to `ctx.start`. The same in every attempt. */
  readonly key: string
  /** Aborts after `timeoutMs`, and when this member stops being primary. */
  readonly signal: AbortSignal
  /** Counts from 1, and anew on each primary. */
  readonly attempt: number
}

/** `error` is plain data: the name, message and primitive properties of the last failure. */
export type EffectResult<Value = unknown> =
  | { readonly ok: true; readonly value: Value }
  | {
      readonly ok: false
      readonly error: Error & {
        readonly code?: string | number
        readonly [property: string]: unknown
      }
    }

/** An external call whose result changes the state (docs/EFFECTS.md). */
export interface Effect<
  State,
  Args = unknown,
  Value = unknown,
  Result = unknown,
  Context = CommandContext,
> {
  /** Runs on the primary, at least once. */
  run(args: Args, context: EffectContext): Value | PromiseLike<Value>
  /**
   * Takes effect exactly once, under the same rules as a command. Default: returns the value
   * or throws the error.
   */
  done?(state: State, args: Args, result: EffectResult<Value>, ctx: Context): Result
  readonly retry?: {
    /** Including the first. Default 5; `Infinity` never gives up. */
    readonly attempts?: number
    /** The first delay, which then doubles. Default 200. */
    readonly delayMs?: number
    /** Default 30,000. */
    readonly maxDelayMs?: number
    /** Whether to try again after `error`. Default: always. */
    when?(error: unknown): boolean
  }
  /** For each attempt. Default 10,000. */
  readonly timeoutMs?: number
  /** Attempts of this effect that run at once. Default 64. */
  readonly concurrency?: number
  /** The age at which a pending one shows in the status. Default: `timeoutMs`. */
  readonly overdueMs?: number
}

/** A message from a broker, with the properties of the same names in `Frame`. */
export interface BrokerMessage {
  readonly topic: string
  readonly data: Uint8Array
  readonly isRetained: boolean
  readonly headers?: MessageHeaders
}

/** As a method, it leaves the variance of `State` as it is for the other hooks. */
type Transact<State> = { atomic(state: State, run: () => void): unknown }['atomic']

/** Its parameters restrict nothing. */
type Types<_Of, _Context> = { readonly isOnlyType?: true }

/**
 * Lets the compiler infer these from an intersection with a `Service`. A spread copies no method of a
 * class, so a variant of a service may have other declarations.
 */
declare class WithTypes<Of, Context> {
  /** Only a type. */
  types?(): Types<Of, Context>
}

/** A replicated state with the functions that clients may call (docs/SERVICES.md). */
export interface Service<
  State,
  Commands,
  Queries,
  Of extends AnyDeclarations = Declarations,
  Context = CommandContext,
  Atomic = boolean,
  // A program may read `compatibility` as one of the values that its release had. So only the functions
  // that take a service give it a type.
  Release = Unchecked,
> extends Partial<Omit<AppHooks<NoInfer<State>>, 'process'>>,
    WithTypes<Of, Context> {
  /** Returns the initial state of a new history. Changed code also calls it to check a state. */
  readonly init: () => State
  /**
   * The version of the state's format, up to 200 characters, and the default of `appVersion`. Change
   * it together with `migrate`.
   */
  readonly version?: string
  /**
   * Turns on the safe defaults (docs/OBJECTS.md#strict-mode): `atomic` and read-only queries unless
   * there is a `snapshot`, `replicateGlobals`, `trap: 'report'`, and `ERR_HOTPAIR_STATE` for an atomic
   * handler that stores what cannot be transferred. An explicit option overrides it. Default `false`.
   */
  readonly strict?: boolean
  /**
   * - `'0.3'` behaves like release 0.3.0 where 0.4.0 contradicts it
   *   (docs/WITHOUT-TABLES.md#programs-written-for-030): a failed atomic `onTimer` ends its timer, and no
   *   effect is held or parked. Not with `strict` or tables.
   * - `'0.4'` selects the behaviour of release 0.4.0 in tables where 0.5.0 contradicts it
   *   (docs/UPGRADING.md#programs-written-for-040).
   */
  readonly compatibility?: Release
  /**
   * Undoes what a handler has changed if it fails. Default `true` with `classes`; otherwise see `strict`.
   * With `snapshot` it must be a function, which calls `run` once inside a library's own transaction.
   */
  readonly atomic?: boolean | Transact<NoInfer<State>> | Atomic
  /**
   * The classes whose instances the state may hold (docs/OBJECTS.md#classes), each as itself or as
   * `{ type, encode, decode }`. Not with `snapshot`.
   */
  readonly classes?: ClassDeclarations
  /**
   * How queries run (docs/SERVICES.md#queries). Default `'read-only'` with `strict` and without
   * `snapshot`, and otherwise `'logged'`.
   *
   * - `'read-only'`: on one member and outside the log. Changing the state fails with `ERR_HOTPAIR_STATE`.
   * - `'unchecked'`: the same without the check and its proxies. A change makes the members diverge.
   * - `'logged'`: like a command, on both members and in every replay.
   */
  readonly queryMode?: 'read-only' | 'unchecked' | 'logged'
  /**
   * With `false`, a long query that is cut short fails with `ERR_HOTPAIR_LONG_QUERY` instead of starting
   * again, so that one call never runs on both members (docs/HANGS.md#long-queries). Default `true`.
   */
  readonly repeatLongQueries?: boolean
  readonly commands: Commands
  /** What `ctx.start` can start: each an `Effect`, or the result of `effect()`. */
  readonly effects?: Of['effects']
  /** What `ctx.error` can make: each the result of `error()`. */
  readonly errors?: Of['errors']
  /** The topics of `ctx.publish`: each the result of `event()`. */
  readonly events?: Of['events']
  /** The present names of renamed commands, queries, effects and tables by their former ones. */
  readonly renamed?: Readonly<Record<string, string>>
  readonly queries?: Queries
  /** Takes the place of `deliver` on a member with `batchOutputs`. */
  readonly deliverBatch?: DeliverBatch
  /** Handles a timer of `ctx.setTimer`, under the same rules as a command. */
  onTimer?(
    state: NoInfer<State>,
    timer: { readonly name: string; readonly value: unknown },
    ctx: Context,
  ): void
  /** Handles a message from the member's `connector`, under the same rules as a command. */
  onMessage?(state: NoInfer<State>, message: BrokerMessage, ctx: Context): void
  /** As on `app`. Set both `snapshot` and `restore`, or neither. */
  snapshot?(state: NoInfer<State>): unknown
  restore?(data: never): NoInfer<State>
  /** As on `app`. */
  migrate?(state: unknown, fromVersion: string): NoInfer<State>
  readonly limits?: Partial<DeclaredLimits>
}

/** Like `NoInfer`, which would stay in the type and keep a union from being distributed. */
export type NotFromContext<Type> = [Type][Type extends unknown ? 0 : never]

/** The options that a service with tables cannot choose. */
export interface FixedByTables {
  readonly init?: never
  readonly snapshot?: never
  readonly restore?: never
  readonly atomic?: never
  readonly classes?: never
  readonly queryMode?: never
  readonly strict?: true
}

/** A service whose state is rows. Its handlers run on the primary alone (docs/TABLES.md). */
export interface TableService<
  Tables,
  Commands,
  Queries,
  Of extends AnyDeclarations = Declarations,
  Context = CommandContext,
  Release = Unchecked,
> extends FixedByTables,
    Omit<
      Service<TablesOf<Tables>, Commands, Queries, Of, Context, boolean, Release>,
      keyof FixedByTables | 'migrate' | 'types'
    > {
  /** Each the result of `table()`. */
  readonly tables: Tables
  /** Fills the tables from the state of a former version that had `init`. */
  migrate?(state: unknown, fromVersion: string, tables: NoInfer<TablesOf<Tables>>): void
  /** By table: runs after a row has expired, in the transaction that deletes it. */
  readonly onExpire?: ExpiryHandlers<NoInfer<Tables>, Context>
  readonly limits?: Partial<DeclaredLimits & TableLimits>
}

/**
 * Lets one signature take both kinds of service; overloads would report a mistake at the wrong line.
 * Without tables, `Tables` is `unknown`, or `never` while a nested call such as `validated` is inferred.
 */
export type IfTables<Tables, Then, Else> = unknown extends Tables
  ? Else
  : [Tables] extends [never]
    ? Else
    : Then

/** Equal to `State`. As a bare branch, what a handler's annotation says of it would rank below `init`. */
type Inferable<State, Tables> = State | IfTables<Tables, never, never>

export type CommandState<State, Tables> = IfTables<
  Tables,
  TablesOf<NotFromContext<Tables>>,
  Inferable<State, Tables>
>
export type QueryState<State, Tables> = IfTables<
  Tables,
  ReadonlyTablesOf<NotFromContext<Tables>>,
  Inferable<State, Tables>
>

/**
 * Adds nothing to a parameter, but infers as `Shape` does, so that the type of a whole handler counts
 * as much as `init`. It is distributive, so that a nested `defineService` infers nothing from it.
 */
export type AlsoInferring<Tables, Shape> = Tables extends unknown ? unknown : Shape

/** A service of either kind as a parameter. */
export type EitherService<State, Tables, Commands, Queries, Of extends AnyDeclarations> =
  | Service<State, Commands, Queries, Of, CommandContext, boolean, '0.3' | '0.4'>
  | IfTables<Tables, TableService<Tables, Commands, Queries, Of, CommandContext, '0.4'>, never>

/** The bounds of a service's replicated bookkeeping. They are part of its code. */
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
  /** Pending effects. A command that starts a further one fails. Default 10,000. */
  readonly effects: number
  /** The size of their arguments. Default 64 MiB. */
  readonly effectBytes: number
}

/** The `limits` of a definition. */
export interface DeclaredLimits extends ServiceLimits {
  /** Timers that are set at once. Default 10,000, up to 1,000,000. A higher limit of the member wins. */
  readonly timers: number
  /** Names that `ctx.send` has ever used. Default 256, up to 65,535. A higher limit of the member wins. */
  readonly channels?: number
}

/** Exported as `ServiceLimits`. A service without effects need not list their limits. */
export interface ListedLimits
  extends Omit<ServiceLimits, 'effects' | 'effectBytes'>,
    Omissible<Pick<ServiceLimits, 'effects' | 'effectBytes'>> {}

type UntypedHandlers = Readonly<Record<string, (state: never, args: unknown) => unknown>>

/** What the types of a client need from a service. */
export interface ServiceShape {
  readonly commands: object
  readonly queries?: object
}

/** The shape of a service with these parts. */
export type ShapeOf<Commands, Queries, Of> = {
  readonly commands: Commands
  readonly queries: Queries
} & Of

/** Distributive, so that a generic `Of` is judged by its constraint. */
type Part<Of, Key extends keyof Declarations> = Of extends unknown
  ? Key extends keyof Of
    ? NonNullable<Of[Key]>
    : Declarations[Key]
  : never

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

/** The further option of a member's own calls. */
export interface CallerOption {
  /** Becomes `ctx.caller`. Each caller has its own idempotency keys. */
  readonly caller?: string | undefined
}

/** The failure of a call whose handler has thrown `ctx.error(declared, data)`. */
export type DeclaredCallError<Name extends string = string, Data = unknown> = CallError & {
  readonly declared: Name
  readonly data: Data
}

export type ArgsOf<Handler> = Handler extends (
  state: never,
  args: infer Args,
  ctx: never,
) => unknown
  ? Args
  : never

export type ResultOf<Handler> = Handler extends (...args: never) => infer Result
  ? Result
  : AnyOr<Handler, never>

type DoneOf<Definition> = Definition extends () => { done?(...args: never): infer Result }
  ? Result
  : Definition extends { done(...args: never): infer Result }
    ? Result
    : Definition extends { run(...args: never): infer Value }
      ? Awaited<Value>
      : unknown

/** Follows started effects to the result of the last `done`. An effect may start itself. */
type AnswerOf<Result, Effects, Seen = never> = unknown extends Result
  ? Result
  : Result extends StartedEffect<infer Name>
    ? Name extends Seen
      ? never
      : AnswerOf<DoneOf<Effects[Name & keyof Effects]>, Effects, Seen | Name>
    : Result

/** Without effects a result is left alone, because `AnswerOf` cannot resolve a generic one. */
type CallResult<Result, Of> = Of extends unknown
  ? string extends keyof Part<Of, 'effects'>
    ? unknown extends Part<Of, 'effects'>[keyof Part<Of, 'effects'>]
      ? Result
      : AnswerOf<Result, Part<Of, 'effects'>>
    : AnswerOf<Result, Part<Of, 'effects'>>
  : never

/**
 * Gives each handler of a service with `classes` a last signature with the result as a client gets it.
 * Clients infer from that one, and a unit test calls the first.
 */
export type AsReceived<Handlers, Effects, Classes> =
  HasClasses<Classes> extends false
    ? unknown
    : {
        [Name in keyof Handlers]: (
          state: Handlers[Name] extends (state: infer State, ...rest: never) => unknown
            ? State
            : never,
          args: ArgsOf<Handlers[Name]>,
          ctx: unknown,
        ) => Received<AnswerOf<ResultOf<Handlers[Name]>, Effects>, Classes>
      }

/** The same for `errors` and `events`. */
export type DeclaredAsReceived<Declared, Classes> =
  HasClasses<Classes> extends false
    ? Declared
    : {
        [Name in keyof Declared]: EventDeclaration<Received<DeclaredType<Declared[Name]>, Classes>>
      }

export type CallParameters<Handler, Options> =
  undefined extends ArgsOf<Handler>
    ? [args?: ArgsOf<Handler>, options?: Options]
    : [args: ArgsOf<Handler>, options?: Options]

export type QueriesOf<Of extends ServiceShape> = NonNullable<Of['queries']>

/** The options of `watch`. */
export type WatchOptions<Name = string, Args = unknown> = {
  /** The query whose result is the state. */
  readonly query: Name
  /** Ends the watch. */
  readonly signal?: AbortSignal | undefined
} & (undefined extends Args ? { readonly args?: Args } : { readonly args: Args })

/** What `watch` yields. `'state' in item` tells the two apart, even if a value is undefined. */
export type Watched<State = unknown, Event = unknown> =
  | { readonly state: State; readonly event?: never }
  | { readonly event: Event; readonly state?: never }

/**
 * Its parameter restricts nothing, and lets the compiler infer the service from any kind of caller.
 * A user's declaration file spells out a private alias, but could not name an interface.
 */
type SubscribeOptions<_Of> = { readonly signal?: AbortSignal | undefined }

interface BasicCalls<Of extends ServiceShape, MoreOptions> {
  /**
   * Runs a command once, through any takeover, and resolves with its result.
   *
   * @throws CallError, whose `outcome` says whether the command ran.
   */
  call<Name extends keyof Of['commands'] & string>(
    name: Name,
    ...rest: CallParameters<Of['commands'][Name], CallOptions & MoreOptions>
  ): Promise<CallResult<ResultOf<Of['commands'][Name]>, Of>>
  /**
   * Runs a linearizable query.
   *
   * @throws CallError
   */
  query<Name extends keyof QueriesOf<Of> & string>(
    name: Name,
    ...rest: CallParameters<QueriesOf<Of>[Name], QueryOptions & MoreOptions>
  ): Promise<ResultOf<QueriesOf<Of>[Name]>>
  /**
   * Yields the values published on `topic` after this caller's earlier calls, in order and without a
   * gap or repeat. It ends when `signal` aborts or the caller closes, and throws
   * `ERR_HOTPAIR_EVENTS_LOST` if it falls behind by more than `limits.events`.
   */
  subscribe<
    Value = unknown,
    Topic extends keyof Part<Of, 'events'> & string = keyof Part<Of, 'events'> & string,
  >(
    topic: Topic,
    options?: SubscribeOptions<Of>,
  ): AsyncIterableIterator<Value & ReceivedType<Part<Of, 'events'>[Topic]>>
}

/** Calls a service. The calls of one caller run in the order in which they were made. */
export interface FullCaller<Of extends ServiceShape = UntypedService, MoreOptions = unknown>
  extends BasicCalls<Of, MoreOptions> {
  /**
   * Yields the result of a query as `{ state }`, and then exactly the later values of `topic` as
   * `{ event }`, through any failover. If it falls behind the event log, or the pair starts a new
   * history, it goes on with a fresh `{ state }`. It ends when `signal` aborts or the caller closes.
   *
   * @throws CallError if the query fails, or PairError if the topic is refused.
   */
  watch<Topic extends keyof Part<Of, 'events'> & string, Name extends keyof QueriesOf<Of> & string>(
    topic: Topic,
    options: WatchOptions<Name, ArgsOf<QueriesOf<Of>[Name]>> & MoreOptions,
  ): AsyncIterableIterator<
    Watched<ResultOf<QueriesOf<Of>[Name]>, ReceivedType<Part<Of, 'events'>[Topic]>>
  >
  /** Whether a call has failed with the declared error `name`. */
  isError<Name extends keyof Part<Of, 'errors'> & string>(
    error: unknown,
    name: Name,
  ): error is DeclaredCallError<Name, ReceivedType<Part<Of, 'errors'>[Name]>>
}

/** What a wrapper or a test double must have: a `FullCaller` that may leave out `watch` and `isError`. */
export interface Caller<Of extends ServiceShape = UntypedService, MoreOptions = unknown>
  extends BasicCalls<Of, MoreOptions>,
    Omissible<Pick<FullCaller<Of, MoreOptions>, 'watch' | 'isError'>> {}

/**
 * A connection to both members of a service. It keeps the process alive until it is closed.
 * `connect` returns a `LiveClient`, which also has `live`.
 */
export interface Client<Of extends ServiceShape = UntypedService> extends FullCaller<Of> {
  /** Ends the subscriptions, waits until all calls are settled, and disconnects. Idempotent. */
  close(): Promise<void>
  /** The same as `close()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

export type { SchemaIssue, StandardSchema } from './standard-schema.js'
