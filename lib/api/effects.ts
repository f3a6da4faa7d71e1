/** What an operator sees of a service's pending effects, and can do to them (docs/EFFECTS.md). */

export const effectStates = [
  'parked',
  'held',
  'unknown',
  'retrying',
  'running',
  'queued',
  'finishing',
] as const

/** docs/EFFECTS.md#operating describes each state. */
export type EffectState = (typeof effectStates)[number]

/** Selects the pending effects that have all of the given properties. */
export interface EffectFilter {
  readonly name?: string | undefined
  readonly key?: string | undefined
  readonly caller?: string | undefined
  readonly state?: EffectState | undefined
}

/** One pending effect. Its arguments are left out, because they are the application's data. */
export interface EffectStatus {
  readonly name: string
  readonly key: string
  readonly caller: string | undefined
  readonly state: EffectState
  /** When it was started, in Unix milliseconds. */
  readonly at: number
  /** On the present primary. */
  readonly attempts: number
  /** Why the last attempt failed, or why the effect is parked. */
  readonly error: string | undefined
}

/** The answer of `GET /effects`. */
export interface EffectList {
  /** How many match, which may be more than are listed. */
  readonly count: number
  /** Parked ones first, then the oldest. */
  readonly effects: readonly EffectStatus[]
}

/** The body of `POST /effects/retry` and `POST /effects/cancel`. It needs a filter or `all`. */
export interface EffectChange extends EffectFilter {
  readonly all?: boolean | undefined
  /** For the event log and the error of a cancelled effect. At most 200 characters. */
  readonly reason?: string | undefined
}

/** The answer to an `EffectChange`. */
export interface EffectChangeAnswer {
  readonly matched: number
  /** Those whose state allowed the change. */
  readonly changed: number
}

export type EffectAction = 'retry' | 'cancel'

/** Both methods fail with `ERR_HOTPAIR_DEMOTED` unless the member is and stays primary. */
export interface EffectControl {
  list(filter: EffectFilter, limit: number): EffectList
  change(action: EffectAction, change: EffectChange): Promise<EffectChangeAnswer>
}

/** The member of a service has its `EffectControl` under this key, which is not public. */
export const effectControl: unique symbol = Symbol.for('hotpair.effectControl')
