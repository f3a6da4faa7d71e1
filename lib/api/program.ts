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
