/** What a transaction and its drafts know of each other. */

/** Stands between a handler and one object of the state. */
export interface Draft {
  readonly raw: object
  /** What the handler gets in place of `raw`. */
  readonly view: object
}

/** Gives the value that the state may keep in place of one that a handler has held. */
export type Resolve = (value: unknown) => unknown

/** A draft with changes that could not be undone, and that `raw` therefore lacks until the commit. */
export interface DeferringDraft extends Draft {
  commit(resolve: Resolve): void
}

/** In place of a key: any key of an object, their order and its attributes. */
export const allKeys: unique symbol = Symbol('allKeys')

/** Learns which parts of the state a handler uses. */
export interface AccessMonitor {
  onRead?(raw: object, key: unknown): void
  /** The handler reads everything that `raw` leads to. */
  onDeepRead?(raw: object): void
  /** Called before the change, which it may refuse by throwing. */
  onWrite(raw: object, key: unknown): void
  /** The handler gets a date, a RegExp or bytes, whose use is not reported further. */
  onLeaf(raw: object): void
}

/** Reverts one change. It is given its arguments, so that the frequent changes need no closure. */
export type Undo<Raw, Key> = (raw: Raw, key: Key, former: unknown) => void

/**
 * - `guarded`: a library's copy of a view is right, or throws.
 * - `raw-bytes`: the same, but large binary data has no view, and is saved as a whole.
 * - `version-1`: as in release 0.3.0, including its wrong copies and the gaps in its rollback.
 */
export type ViewStyle = 'guarded' | 'raw-bytes' | 'version-1'

export interface Tracker {
  readonly style: ViewStyle
  /** A view has thrown for a copy that would succeed with `raw-bytes`. */
  needsRawBytes: boolean
  readonly monitor: AccessMonitor | undefined
  /** Turns a value of the state into what a handler may hold. */
  read(value: unknown): unknown
  /** Turns a handler's value into what the state may hold until the commit. */
  store(value: unknown): unknown
  /** Throws once the handler has ended, as the next three methods do. */
  checkOpen(): void
  /** Call before each change of an object or collection. */
  onChange<Raw extends object, Key>(
    raw: Raw,
    key: Key,
    undo: Undo<Raw, Key>,
    former?: unknown,
  ): void
  /** Call before each change of a leaf. */
  onRollback(undo: () => void): void
  /** Call before each deferred change. */
  defer(draft: DeferringDraft, key: unknown): void
  /** Call for each place that takes a new object, which the commit may have to replace by a copy. */
  onReplace(update: (resolve: Resolve) => void): void
  /** Call for an object that may change so that it can no longer be transferred. */
  noteUnusual(raw: object): void
  /** Call during the rollback for an object that is beyond repair. The state gets `substitute`. */
  substitute(raw: object, substitute: object): void
  clone(value: unknown): unknown
}

export type Properties = Record<PropertyKey, unknown>

/** A view has its draft under this key. */
export const draftKey: unique symbol = Symbol('draft')

export function isObject(value: unknown): value is Properties {
  return typeof value === 'object' && value !== null
}

export function draftOf(value: unknown): Draft | undefined {
  // Only views, and objects that inherit from one, have this key.
  const draft = isObject(value) ? (value[draftKey] as Draft | undefined) : undefined
  return draft?.view === value ? draft : undefined
}

export function rawOf<Value>(value: Value): Value {
  // A view has the type of its object.
  return (draftOf(value)?.raw as Value | undefined) ?? value
}

/** An index argument as `slice` reads it. */
export function clampIndex(index: unknown, length: number): number {
  const whole = Math.trunc(Number(index)) || 0
  return whole < 0 ? Math.max(0, length + whole) : Math.min(whole, length)
}
