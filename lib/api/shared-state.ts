/**
 * `sharedState`: application state with a fixed layout in shared memory, as an alternative to a
 * plain value returned by `init`.
 *
 * Native threads transfer a shared state page by page while the application keeps running, whereas
 * serializing a plain state blocks the event loop. This module only defines the layout and creates
 * the views. It neither allocates nor transfers the memory.
 */

import { createHash } from 'node:crypto'
import {
  type BytesField,
  type Layout,
  type ListField,
  layoutOf,
  type NumberKind,
  rawLayout,
  type Schema,
} from './state-schema.js'
import { viewsOf } from './state-views.js'

interface ArrayOf {
  readonly i8: Int8Array<ArrayBuffer>
  readonly u8: Uint8Array<ArrayBuffer>
  readonly i16: Int16Array<ArrayBuffer>
  readonly u16: Uint16Array<ArrayBuffer>
  readonly i32: Int32Array<ArrayBuffer>
  readonly u32: Uint32Array<ArrayBuffer>
  readonly i64: BigInt64Array<ArrayBuffer>
  readonly u64: BigUint64Array<ArrayBuffer>
  readonly f32: Float32Array<ArrayBuffer>
  readonly f64: Float64Array<ArrayBuffer>
}

type NumberOf<Kind> = Kind extends 'i64' | 'u64' ? bigint : number

type ListOf<Definition> = {
  [Kind in NumberKind]: Definition extends { readonly [Key in Kind]: number }
    ? ArrayOf[Kind]
    : never
}[NumberKind]

type ViewOf<Definition> = Definition extends BytesField
  ? ArrayOf['u8']
  : Definition extends ListField
    ? ListOf<Definition>
    : never

type NumberName<Definition extends Schema> = {
  [Name in keyof Definition]: Definition[Name] extends NumberKind ? Name : never
}[keyof Definition]

/**
 * The state that `process` receives for a schema. Numbers are writable properties. Arrays and byte
 * strings are typed arrays, which can be modified but not replaced.
 */
export type StateOf<Definition extends Schema> = {
  -readonly [Name in NumberName<Definition>]: NumberOf<Definition[Name]>
} & {
  readonly [Name in Exclude<keyof Definition, NumberName<Definition>>]: ViewOf<Definition[Name]>
}

interface SharedViews<State> {
  readonly state: State
  /** Normalizes NaNs, so that equal states have equal bytes. Call it before a digest. */
  readonly canonicalise: () => void
}

const digestLength = 16

/** Describes a shared state. Create it with `sharedState` and pass it as `app.state`. */
export class SharedState<State> {
  /** The size of the state in bytes, rounded up to whole pages of 4,096 bytes. */
  readonly bytes: number
  /** Identifies the layout. Members with different digests refuse to pair. */
  readonly digest: string
  readonly #open: (buffer: ArrayBuffer) => SharedViews<State>

  constructor(layout: Layout, open: (buffer: ArrayBuffer) => SharedViews<State>) {
    this.bytes = layout.bytes
    const hash = createHash('sha256').update(layout.text).digest('hex')
    this.digest = hash.slice(0, digestLength)
    this.#open = open
  }

  /**
   * Creates the state as views of `buffer`, which must be at least `bytes` long. The views become
   * unusable when the buffer is detached.
   */
  open(buffer: ArrayBuffer): SharedViews<State> {
    return this.#open(buffer)
  }
}

/**
 * Defines a state in shared memory, either as named fields or, with `{ bytes: n }` alone, as a
 * single `Uint8Array`. The memory is initially zero.
 *
 * @example
 * import { sharedState } from 'hotpair'
 *
 * const state = sharedState({ count: 'u32', prices: { f64: 1000 }, name: { bytes: 64 } })
 *
 * @throws ConfigError `ERR_HOTPAIR_CONFIG` if a field has an invalid name or type, a length is not
 * a whole number of at least 1, there are no fields or more than 1,000, or the state exceeds 4 GiB.
 */
export function sharedState(schema: { readonly bytes: number }): SharedState<ArrayOf['u8']>
export function sharedState<const Definition extends Schema>(
  schema: Definition,
): SharedState<StateOf<Definition>>
export function sharedState(schema: Schema | { readonly bytes: number }): SharedState<unknown> {
  if (isRaw(schema)) {
    const { bytes } = schema
    return new SharedState(rawLayout(bytes), (buffer) => ({
      state: new Uint8Array(buffer, 0, bytes),
      canonicalise: () => {},
    }))
  }
  const layout = layoutOf(schema)
  return new SharedState(layout, (buffer) => {
    const { properties, canonicalise } = viewsOf(layout, buffer)
    const state: unknown = Object.freeze(Object.create(Object.prototype, properties))
    return { state, canonicalise }
  })
}

function isRaw(schema: Schema | { readonly bytes: number }): schema is { readonly bytes: number } {
  // A JavaScript caller may pass null or undefined, which `layoutOf` then rejects.
  return typeof schema?.['bytes'] === 'number' && Object.keys(schema).length === 1
}
