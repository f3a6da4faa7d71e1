/** What a service tells its member about its code. It is not public. */

/** An application has a `Program` under this key if it is a service. */
export const program: unique symbol = Symbol('program')

export interface Program {
  /** The fingerprint of the code. */
  readonly code: string
  /** The service has `strict: true`. */
  readonly isStrict?: boolean
  /** What can be called or started, each as `nameOfCall` gives it. */
  readonly names: readonly string[]
  readonly shapes: InitShapes
  readonly classes?: ProgramClasses
  readonly calls: ProgramCalls
  readonly tables?: TableProgram | undefined
}

/** The client protocol, the marks of running calls and the replay note leave room for no more. */
export const maxCallsPerFrame = 64

/** The setting `state` of a service with tables. It has the version of all their formats. */
export const tablesSetting = 'tables 1'

/** What a primary could make its next frame of. */
export type WaitingWork =
  'timer' | { readonly source?: string | undefined; readonly data: Uint8Array }

/** A service with tables, whose handlers run on the primary alone (docs/PROTOCOL.md#tables). */
export interface TableProgram<State = unknown> {
  /** The peer's `Program.names`, whose indexes a primary builds ahead. */
  peerNames: ReadonlySet<string> | undefined
  /** Takes the state of a service with `init`. Throws `ERR_HOTPAIR_MIGRATE`. */
  migrate(data: unknown, fromVersion: string): State
  /** Frees the tables. */
  close(state: State): void
  /** Lets `process` run the handlers of one frame, and returns their outcome. */
  execute(state: State, process: () => void): Uint8Array
  /** Lets `process` apply an outcome instead. Throws if it is missing or malformed, perhaps after changes. */
  replay(state: State, outcome: Uint8Array | undefined, process: () => void): void
  /** The input for the next step of work in the background, if there is any. */
  nextStep(state: State): Uint8Array | undefined
  /** False while this must wait for such work, or for other code. */
  admits(state: State, input: WaitingWork): boolean
  /** Whether an index is being built. */
  isBuilding(state: State): boolean
  /** Whether a table is newer than this code, but not than the peer's. */
  needsPeersCode(state: State): boolean
  /** False while the state is being converted to what the peer's release can maintain. */
  fitsPeer(state: State): boolean
  memoryBytes(state: State): number
  /** A small value that stands for the state in digests. */
  summary(state: State): unknown
  capture(state: State): StatePages
  receive(): IncomingPages<State>
}

/** The tables and the bookkeeping as of one frame. Until it is closed, it keeps replaced rows in memory. */
export interface StatePages {
  /** An estimate. */
  readonly bytes: number
  /** The next page, which may be the start of `into`. */
  read(into: Uint8Array): Uint8Array | undefined
  /** Only before the first `read`. */
  clone(): StatePages
  close(): void
}

/** Builds a state beside the current one. Its methods throw `ERR_HOTPAIR_LOAD`. */
export interface IncomingPages<State = unknown> {
  /** Copies `page`. */
  push(page: Uint8Array): void
  /** `check` may throw to refuse the state. */
  take(check: (state: State) => void): State
  /** Frees the state, unless it was taken. */
  close(): void
}

export interface NamedCall {
  readonly kind: 'command' | 'query'
  readonly name: string
  /** Encoded. */
  readonly args: string
  readonly caller?: string | undefined
}

/** A `postponed` query may only be slow, so its client makes it again. */
export type Removal = 'refused' | 'postponed'

/** Reads and changes the `data` of a frame, which need not be a request. */
export interface ProgramCalls {
  readonly commands: readonly string[]
  readonly queries: readonly string[]
  /** A call that has no handler is undefined. */
  list(data: Uint8Array): readonly (NamedCall | undefined)[]
  /** Whether `data` consists of calls, and `state` has run all of them. */
  haveRun(data: Uint8Array, state: unknown): boolean
  /** Returns undefined if it has removed no call. */
  remove(
    data: Uint8Array,
    state: unknown,
    judge: (call: NamedCall) => Removal | undefined,
  ): Uint8Array | undefined
}

/** One run of the application's code that may change tables. */
export interface HandlerRun {
  readonly kind: 'command' | 'onTimer' | 'onMessage' | 'done' | 'migrate' | 'onExpire'
  /** Of the command, timer, topic, effect or table. */
  readonly name: string
  /** What tells it from other runs with this name, and is the same on the next primary. */
  readonly input: string | Uint8Array
}

export interface HandlerGuard {
  /** Says why `handler` must not run, if it has hung or crashed a member. */
  refusalOf(handler: HandlerRun): string | undefined
  /** A hang or crash in `run` names `handler`. Runs must not be nested. */
  run<Result>(handler: HandlerRun, run: () => Result): Result
  /** Runs work of the library within the running call. For some seconds, its time does not count as a hang. */
  runExempt<Result>(work: () => Result): Result
  /** Begins a series of handlers. Returns a function that says whether other work should come first by now. */
  beginSlice?(): () => boolean
}

export interface ReadGuard {
  /** Only with tables. */
  readonly handlers?: HandlerGuard | undefined
  /** Runs a query that cannot change the state, unless it is in quarantine. */
  read(call: NamedCall, run: () => void): 'done' | 'refused' | 'interrupted'
  /** Names a long query as the running call, or none, unless another call is running. Returns `hangAfterMs`. */
  markRead?(call: NamedCall | undefined): number | undefined
  /** Runs a logged query. One that is known to be slow does not count as a hang. */
  runLogged<Result>(call: NamedCall, run: () => Result): Result
}

/** Work whose callbacks and promise continuations are followed. No method may throw. */
export interface CallbackOwner {
  /** Called before each of its callbacks. */
  enter(): void
  /** Called before the first callback after those that is not its own. */
  leave(): void
  /** Called for each uncaught exception in the process, whatever its source. */
  onUncaught?(): void
}

export interface FollowedTimer {
  readonly delayMs: number
  readonly isInterval: boolean
  readonly hasRef: boolean
  /** Runs its own callback, without following that. */
  call(): unknown
  /** Only while it is firing, and in place of running it. */
  postpone(ms: number): void
  clear(): void
}

/** `run` follows `work` for as many milliseconds as that returns, and at least for this turn. */
export type OnDue = (timer: FollowedTimer, run: (work: () => number) => void) => void

export interface Following {
  /** Covers `work` and everything that it starts, except through `outsideRequests`. */
  run<Result>(work: () => Result): Result
  /** Those that are still due. Empty once it is closed. */
  readonly timers: readonly FollowedTimer[]
  /** Covers its present and future timers, also after `close`. Only the first call counts. */
  interceptTimers(onDue: OnDue): void
  /** Each timer that is covered already is intercepted once more. */
  stopIntercepting(): void
  /** Its uncaught exceptions and rejections do not end the process if `take` returns true, also after `close`. */
  catchErrors(take: (error: unknown) => boolean): void
  /** Idempotent. */
  close(): void
}

/** One step in having the peer answer a long query (docs/PROTOCOL.md#long-queries). */
export interface ClaimMessage {
  readonly type: 'long-claim'
  /** The claiming member numbers its claims. */
  readonly id: number
  readonly action: 'claim' | 'claim-any' | 'release' | 'part' | 'answer' | 'refuse' | 'moved'
  /** The ticket in a claim, and the query's name in an answer. */
  readonly text: string
  /** The call's key in a claim, or a part of the reply. A view of the packet. */
  readonly bytes: Uint8Array
}

export interface ClaimListener {
  onMessage(message: ClaimMessage): void
  /** The link is down, or the peer hangs or is unreachable. */
  onPeerLost(): void
}

/** Keeps a long query that has stopped one member from stopping the other. */
export interface LongGuard {
  /** Undefined unless the peer can answer claims. It is another object after each loss of the peer. */
  readonly peer: { readonly hasOtherCode: boolean } | undefined
  listen(listener: ClaimListener): void
  send(message: ClaimMessage): void
  /** Call before each attempt, with the same object. Returns why it must not run now, if so. */
  begin(call: NamedCall): 'postponed' | 'refused' | undefined
  /** Undefined in a simulation. */
  follow(owner: CallbackOwner): Following | undefined
  /** Whether the peer runs an equal query, or has within the last minute. */
  hasPeerRun(call: NamedCall): boolean
  /** `stalled` while the peer may be hanging in any call, and `blamed` once this one is in quarantine. */
  suspicionOf(call: NamedCall): 'stalled' | 'blamed' | undefined
  afterSlice(): void
  /** Its caller has gone for some time, so that an equal query is no repetition of it. */
  onForgotten(call: NamedCall): void
  /** Whether the process has had an uncaught exception during the query. */
  hasSeenException(call: NamedCall): boolean
  end(call: NamedCall): void
}

/** Names a call in a message. Its arguments may be confidential. */
export function labelOf({ kind, name }: Pick<NamedCall | HandlerRun, 'kind' | 'name'>): string {
  return `${kind} ${JSON.stringify(name)}`
}

export function labelOfHandler({ kind, name }: HandlerRun): string {
  if (kind === 'command') return labelOf({ kind, name })
  const owner = {
    onTimer: 'timer',
    onMessage: 'topic',
    done: 'effect',
    migrate: 'table',
    onExpire: 'table',
  }[kind]
  return `${kind}() of ${owner} ${JSON.stringify(name)}`
}

/** Remembers for each state what `init()` had created. `data` is a state as a snapshot holds it. */
export interface InitShapes {
  /** `data` is the result of `init` or `migrate`. */
  record(data: unknown): void
  /** What a snapshot of `data` must carry to `load`. */
  save(data: unknown): unknown
  load(data: unknown, saved: unknown): void
  /** Describes why `data`, which the code `from` has written, does not fit this code. */
  findMisfit(data: unknown, from: string): string | undefined
}

/** Lets a walk read the instances in a live state, which then need not be converted as a whole. */
export interface InstanceLookup {
  /** Undefined unless `object` is an instance of one of the service's `classes`. */
  nameOf(object: object): string | undefined
  /** New plain data in place of an instance whose class has `encode`. Throws `ERR_HOTPAIR_STATE`. */
  encode(object: object): Readonly<Record<PropertyKey, unknown>> | undefined
}

export type TimerValues = readonly { readonly name: string; readonly data: Uint8Array }[]

/** Each `data` is a state as a snapshot holds it. */
export interface ProgramClasses {
  /** Undefined if the service has no `classes`. */
  readonly instances: InstanceLookup | undefined
  hasInstances(data: unknown, timers: TimerValues): boolean
  /** Throws `ERR_HOTPAIR_MIGRATE` for an unknown class that neither `restore` nor `migrate` will see. */
  checkKnown(data: unknown, timers: TimerValues, isMigrated: boolean): void
}

export interface WithProgram {
  readonly [program]?: Program | undefined
}

export function nameOfCall(kind: 'command' | 'query' | 'effect', name: string): string {
  return `${kind} ${name}`
}

export function programOf(app: object & WithProgram): Program | undefined {
  return app[program]
}

export function tableProgramOf<State>(app: object & WithProgram): TableProgram<State> | undefined {
  // A program describes the state of its own application.
  return app[program]?.tables as TableProgram<State> | undefined
}
