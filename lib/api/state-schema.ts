/**
 * Computes the memory layout of a shared state: fields in schema order, each aligned to its element
 * size, little-endian, padded to whole pages.
 *
 * The state is transferred as raw bytes, so both members must compute exactly the same layout. This
 * module alone defines it, and the handshake compares its digest.
 */

import { ConfigError } from './errors.js'

/** Increment this whenever an unchanged schema gets a different layout. */
const layoutVersion = 1

/** The unit in which a shared state is transferred. */
export const pageBytes = 4_096

/** The element size of each number type. */
const kindBytes = {
  i8: 1,
  u8: 1,
  i16: 2,
  u16: 2,
  i32: 4,
  u32: 4,
  i64: 8,
  u64: 8,
  f32: 4,
  f64: 8,
} as const

/**
 * A number type and its width in bits: `i` is a signed integer, `u` unsigned and `f`
 * floating-point. `i64` and `u64` are read and written as `bigint`.
 */
export type NumberKind = keyof typeof kindBytes

/** A fixed-length array of one number type, exposed as a typed array: `{ f64: 1000 }`. */
export type ListField = {
  [Kind in NumberKind]: { readonly [Key in Kind]: number } & {
    readonly [Other in Exclude<NumberKind, Kind> | 'bytes']?: never
  }
}[NumberKind]

/** A fixed-length byte string, exposed as a `Uint8Array`: `{ bytes: 64 }`. */
export type BytesField = { readonly bytes: number } & { readonly [Other in NumberKind]?: never }

/** A field of a shared state: a number, an array of numbers or a byte string. */
export type Field = NumberKind | ListField | BytesField

/**
 * The fields of a shared state by name: 1 to 1,000 fields, with names of 1 to 64 characters that
 * are not properties of `Object.prototype`. Both members must list them in the same order.
 */
export type Schema = { readonly [Name in string]: Field }

interface FieldLayout {
  readonly name: string
  readonly kind: NumberKind
  readonly isList: boolean
  /** In bytes from the start of the state. */
  readonly offset: number
  /** The number of elements; 1 for a single number. */
  readonly count: number
}

export interface Layout {
  readonly fields: readonly FieldLayout[]
  /** A multiple of `pageBytes`. */
  readonly bytes: number
  /** A canonical description that identifies the layout. Its hash is compared with the peer's. */
  readonly text: string
}

const maxFields = 1_000
const maxNameLength = 64
/** 4 GiB, the limit of an `ArrayBuffer` and of a state transfer. */
export const maxStateBytes: number = 4_096 * 1_048_576

/** Throws `ConfigError` if the schema is invalid. */
export function layoutOf(schema: Schema): Layout {
  if (typeof schema !== 'object' || schema === null) {
    throw schemaError(`must be an object of fields, not ${String(schema)}`)
  }
  const names = Object.keys(schema)
  if (names.length === 0 || names.length > maxFields) {
    throw schemaError(`must have 1 to ${maxFields} fields, not ${names.length}`)
  }
  const fields: FieldLayout[] = []
  let end = 0
  for (const name of names) {
    const field = layOutField(name, schema[name], end)
    fields.push(field)
    end = field.offset + field.count * kindBytes[field.kind]
    if (end > maxStateBytes)
      throw schemaError(`must take at most ${maxStateBytes} bytes; field ${name} exceeds that`)
  }
  const text = fields.map(({ name, kind, isList, count }) =>
    [JSON.stringify(name), kind, isList ? count : ''].join(':'),
  )
  return { fields, bytes: wholePages(end), text: [layoutVersion, ...text].join(' ') }
}

/** The layout of a state without fields. Throws `ConfigError` if the size is invalid. */
export function rawLayout(bytes: number): Layout {
  if (!Number.isSafeInteger(bytes) || bytes < 1 || bytes > maxStateBytes) {
    throw schemaError(`bytes must be a whole number from 1 to ${maxStateBytes}, not ${bytes}`)
  }
  return { fields: [], bytes: wholePages(bytes), text: `${layoutVersion} raw:${bytes}` }
}

function layOutField(name: string, field: unknown, after: number): FieldLayout {
  const where = `field ${JSON.stringify(name.slice(0, maxNameLength))}`
  // A field must not shadow a property of `Object.prototype`.
  if (name.length === 0 || name.length > maxNameLength || name in {}) {
    throw schemaError(
      `${where} must have a name of 1 to ${maxNameLength} characters that is not a property of Object.prototype`,
    )
  }
  const { kind, count } = shapeOf(field, where)
  const element = kindBytes[kind]
  const offset = Math.ceil(after / element) * element
  return { name, kind, isList: count !== undefined, offset, count: count ?? 1 }
}

function shapeOf(
  field: unknown,
  where: string,
): { readonly kind: NumberKind; readonly count: number | undefined } {
  const kinds = Object.keys(kindBytes).join(', ')
  if (isKind(field)) return { kind: field, count: undefined }
  const entries = typeof field === 'object' && field !== null ? Object.entries(field) : []
  const [entry] = entries
  const count: unknown = entry?.[1]
  const kind = entry?.[0] === 'bytes' ? 'u8' : entry?.[0]
  if (entries.length !== 1 || !isKind(kind)) {
    throw schemaError(
      `${where} must be one of ${kinds}, a list such as { f64: 10 } or { bytes: 10 }`,
    )
  }
  if (typeof count !== 'number' || !Number.isSafeInteger(count) || count < 1) {
    throw schemaError(
      `${where} must have a length that is a whole number of at least 1, not ${count}`,
    )
  }
  return { kind, count }
}

function isKind(value: unknown): value is NumberKind {
  return typeof value === 'string' && Object.hasOwn(kindBytes, value)
}

function wholePages(bytes: number): number {
  return Math.ceil(bytes / pageBytes) * pageBytes
}

function schemaError(problem: string): ConfigError {
  return new ConfigError('app.state', `invalid shared state schema: ${problem}`)
}
