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
  readonly calls: ProgramCalls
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
  /** Returns undefined if it has removed no call. */
  remove(
    data: Uint8Array,
    state: unknown,
    judge: (call: NamedCall) => Removal | undefined,
  ): Uint8Array | undefined
}

export interface ReadGuard {
  /** Runs a query that cannot change the state, unless it is in quarantine. */
  read(call: NamedCall, run: () => void): 'done' | 'refused' | 'interrupted'
  /** Runs a logged query. One that is known to be slow does not count as a hang. */
  runLogged<Result>(call: NamedCall, run: () => Result): Result
}

/** Names a call in a message. Its arguments may be confidential. */
export function labelOf({ kind, name }: Pick<NamedCall, 'kind' | 'name'>): string {
  return `${kind} ${JSON.stringify(name)}`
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

export interface WithProgram {
  readonly [program]?: Program | undefined
}

export function nameOfCall(kind: 'command' | 'query' | 'effect', name: string): string {
  return `${kind} ${name}`
}

export function programOf(app: object & WithProgram): Program | undefined {
  return app[program]
}
