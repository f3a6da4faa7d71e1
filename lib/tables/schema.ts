/** Validates the `tables` of a service: what its code declares. The catalog says what the state has. */

import { ConfigError } from '../api/errors.js'
import type { HandlerRun } from '../api/program.js'
import type { StandardSchema } from '../api/service.js'
import type { TableOptions } from '../api/tables.js'
import {
  checkBoolean,
  checkFunction,
  checkNumber,
  checkObject,
  checkString,
  invalidValue,
} from '../config/check.js'
import { isThenable } from '../util/thenable.js'
import { isRecord } from './checks.js'

export interface DeclaredIndex {
  readonly table: string
  readonly name: string
  readonly fields: readonly string[]
  readonly isUnique: boolean
}

export interface DeclaredExpiry {
  readonly field: string
  /** One of the table's, with only that field. */
  readonly index: DeclaredIndex
  readonly onExpire:
    | ((tables: unknown, entry: readonly unknown[], ctx: unknown) => unknown)
    | undefined
}

export interface DeclaredTable {
  readonly name: string
  /** From the service's `renamed`. */
  readonly formerNames: readonly string[]
  /** Those entries also rename a handler, and may be meant for that alone. */
  readonly sharesName: boolean
  /** The service has `compatibility: '0.4'`, and the table is not checked. */
  readonly behavesAs04: boolean
  readonly version: number
  readonly migrate: TableOptions['migrate']
  /** `migrate` takes a row, but not its version. */
  readonly ignoresVersion: boolean
  readonly key: StandardSchema | undefined
  /** Undefined is like `false`, but reports a lookup that the conversion would have helped. */
  readonly convertLookups: boolean | undefined
  /** With it, the table is *checked*. */
  readonly row: StandardSchema | undefined
  /** An index that is to be removed has a name and no declaration. */
  readonly indexes: ReadonlyMap<string, DeclaredIndex | undefined>
  readonly expires: DeclaredExpiry | undefined
}

export type Schema = ReadonlyMap<string, DeclaredTable>

const optionKeys = [
  'key',
  'convertLookups',
  'row',
  'indexes',
  'version',
  'migrate',
  'expires',
] as const
const maxTables = 256
const maxIndexes = 16
const maxFields = 8
const maxNameLength = 64
/** What the peer accepts as one of `Program.names`. */
const maxIndexNameBytes = 800
const indexPrefix = 'index '
const expiryIndexName = '(expires)'

interface ServiceParts {
  /** The present names of the renamed commands, queries and effects. */
  readonly handlers?: readonly string[]
  readonly compatibility?: string | undefined
  /** The handlers by table. */
  readonly onExpire?: unknown
}

/** `renamed` has the present name by the former one. Throws ConfigError. */
export function parseSchema(
  option: unknown,
  renamed: Readonly<Record<string, string>> = {},
  { handlers = [], compatibility, onExpire = {} }: ServiceParts = {},
): Schema {
  const entries = namedEntries('tables', option, maxTables)
  const formerNamesOf = (name: string) =>
    Object.keys(renamed).filter(
      (former) => renamed[former] === name && !entries.some(([each]) => each === former),
    )
  const schema = new Map<string, DeclaredTable>(
    entries.map(([name, given]) => {
      const table = parseTable(name, given)
      const sharesName = handlers.includes(name)
      const formerNames = sharesName && compatibility === '0.4' ? [] : formerNamesOf(name)
      const behavesAs04 = compatibility === '0.4' && table.row === undefined
      return [name, { ...table, formerNames, sharesName, behavesAs04 }]
    }),
  )
  addExpiryHandlers(schema, onExpire)
  return schema
}

function addExpiryHandlers(schema: Map<string, DeclaredTable>, given: unknown): void {
  if (!isRecord(given))
    throw invalidValue('onExpire', "must be an object with a handler by each table's name", given)
  for (const [name, handler] of Object.entries(given)) {
    if (handler === undefined) continue
    const [key, table] = [`onExpire.${name}`, schema.get(name)]
    checkFunction(key, handler)
    if (!table?.expires) throw new ConfigError(key, `${key} must name a table with expires`)
    if (table.expires.onExpire)
      throw new ConfigError(
        key,
        `${key} repeats tables.${name}.expires.onExpire; remove one of them`,
      )
    schema.set(name, { ...table, expires: { ...table.expires, onExpire: Object(handler) } })
  }
}

export function labelOfTable({ name }: Pick<DeclaredTable, 'name'>): string {
  return `table ${JSON.stringify(name)}`
}

export function labelOfIndex(
  table: Pick<DeclaredTable, 'name'>,
  { name }: Pick<DeclaredIndex, 'name'>,
): string {
  return `index ${JSON.stringify(name)} of ${labelOfTable(table)}`
}

function parseTable(
  name: string,
  given: unknown,
): Omit<DeclaredTable, 'formerNames' | 'sharesName' | 'behavesAs04'> {
  const key = `tables.${name}`
  if (isRecord(given) && '~standard' in given)
    throw new ConfigError(key, `${key} is a schema; write table({ row: schema })`)
  if (!isRecord(given)) throw invalidValue(key, 'must be the result of table()', given)
  const options = checkObject<Record<(typeof optionKeys)[number], unknown>>(key, given, optionKeys)
  const version = checkNumber(`${key}.version`, options.version ?? 1, 1, 255, true)
  if (version === 1 && options.migrate)
    throw new ConfigError(key, `${key} has migrate, so it needs a version above 1`)
  const indexes = new Map<string, DeclaredIndex | undefined>()
  for (const [each, option] of namedEntries(`${key}.indexes`, options.indexes ?? {}, maxIndexes)) {
    const index = option === null ? undefined : parseIndex({ table: name, name: each }, option)
    const twin = [...indexes.values()].find((other) => index && other && hasFields(other, index))
    if (twin) throw new ConfigError(key, `${key}.indexes.${each} has the fields of ${twin.name}`)
    indexes.set(each, index)
  }
  const expires =
    options.expires === undefined ? undefined : parseExpiry({ name, indexes }, options.expires)
  // Code that does not need this index removes it.
  if (!indexes.has(expiryIndexName)) indexes.set(expiryIndexName, undefined)
  if (expires) indexes.set(expires.index.name, expires.index)
  return {
    ...{ name, version, indexes, expires },
    migrate: version > 1 ? parseMigrate(`${key}.migrate`, options.migrate, version) : undefined,
    ignoresVersion: typeof options.migrate === 'function' && options.migrate.length === 1,
    key: parseStandardSchema(`${key}.key`, options.key),
    convertLookups: parseConvertLookups(`${key}.convertLookups`, options),
    row: parseStandardSchema(`${key}.row`, options.row),
  }
}

function parseConvertLookups(
  key: string,
  options: Partial<Record<'key' | 'convertLookups', unknown>>,
): boolean | undefined {
  if (options.convertLookups === undefined) return undefined
  if (options.key === undefined) throw new ConfigError(key, `${key} needs a key schema`)
  return checkBoolean(key, options.convertLookups)
}

function parseExpiry(
  { name, indexes }: Pick<DeclaredTable, 'name' | 'indexes'>,
  given: unknown,
): DeclaredExpiry {
  const key = `tables.${name}.expires`
  if (!isRecord(given))
    throw invalidValue(key, "must be an object such as { field: 'until' }", given)
  const { onExpire, ...options } = checkObject<DeclaredExpiry>(key, given, ['field', 'onExpire'])
  const field = checkString(`${key}.field`, options.field, 1, maxNameLength)
  if (field.includes('.'))
    throw invalidValue(`${key}.field`, 'must be a field of the row itself, without a dot', field)
  if (onExpire !== undefined) checkFunction(`${key}.onExpire`, onExpire)
  const own = parseIndex({ table: name, name: expiryIndexName }, [field])
  const index = [...indexes.values()].find((each) => each && hasFields(each, own)) ?? own
  return { field, index, onExpire: onExpire && Object(onExpire) }
}

function parseStandardSchema(key: string, given: unknown): StandardSchema | undefined {
  if (given === undefined) return undefined
  if (typeof Object(given)['~standard']?.validate === 'function') return Object(given)
  throw invalidValue(key, 'must implement Standard Schema, as z.object({ … }) does', given)
}

function parseMigrate(key: string, given: unknown, version: number): TableOptions['migrate'] {
  if (!isRecord(given)) {
    checkFunction(key, given)
    return Object(given)
  }
  const names = Array.from({ length: version - 1 }, (_, at) => String(at + 2))
  const extra = Object.keys(given).find((name) => !names.includes(name))
  if (extra !== undefined) {
    const text = `${key} has the step ${JSON.stringify(extra)}, but each step must be named by the version that it gives, from 2 to the table's version (${version})`
    throw new ConfigError(key, text)
  }
  const steps = names.map((name) => {
    const step: unknown = Reflect.get(given, name)
    if (typeof step === 'function') return step
    const text = `must be a function that converts a row of version ${Number(name) - 1}`
    throw invalidValue(`${key}.${name}`, text, step)
  })
  return (stored, fromVersion, rowKey) => {
    let row = stored
    for (let to = fromVersion + 1; to <= version; to += 1) {
      row = steps[to - 2]?.(row, rowKey)
      if (isThenable(row)) row.then(undefined, () => {})
      // The next step could turn either into a row that looks valid.
      if (row === undefined || isThenable(row)) throw new Error(`step ${to} has returned no row`)
    }
    return row
  }
}

function parseIndex(place: Pick<DeclaredIndex, 'table' | 'name'>, given: unknown): DeclaredIndex {
  const key = `tables.${place.table}.indexes.${place.name}`
  const { fields, unique = false } = isRecord(given)
    ? checkObject<{ fields: unknown; unique: unknown }>(key, given, ['fields', 'unique'])
    : { fields: given }
  if (!Array.isArray(fields) || fields.length < 1 || fields.length > maxFields) {
    throw invalidValue(key, `must list 1 to ${maxFields} fields, such as ['owner']`, fields)
  }
  const index = {
    ...place,
    fields: Array.from(fields, (each) => checkString(`a field of ${key}`, each, 1, maxNameLength)),
    isUnique: checkBoolean(`${key}.unique`, unique),
  }
  // Such an index would silently find nothing.
  const path = index.fields.find((field) => field.includes('.'))
  if (path) throw invalidValue(key, 'must list fields of the row itself, without a dot', path)
  if (Buffer.byteLength(nameOfIndex(index)) <= maxIndexNameBytes) return index
  throw new ConfigError(key, `the names in ${key} are too long`)
}

function namedEntries(key: string, option: unknown, maxCount: number): [string, unknown][] {
  const entries = isRecord(option) ? Object.entries(option) : undefined
  if (entries === undefined || entries.length > maxCount) {
    throw invalidValue(key, `must be an object with up to ${maxCount} names`, option)
  }
  for (const [name] of entries) checkString(`a name in ${key}`, name, 1, maxNameLength)
  return entries
}

type WithFields = Pick<DeclaredIndex, 'fields'>

/** The fields identify an index, so that it can be renamed. */
export function hasFields({ fields }: WithFields, other: WithFields): boolean {
  return (
    fields.length === other.fields.length && fields.every((each, at) => each === other.fields[at])
  )
}

export function indexesOf(table: DeclaredTable | undefined): readonly DeclaredIndex[] {
  return [...(table?.indexes.values() ?? [])].filter((index) => index !== undefined)
}

/** As one of `Program.names`, from which a primary learns what its standby will need. */
export function nameOfIndex({ table, name, fields }: Omit<DeclaredIndex, 'isUnique'>): string {
  return indexPrefix + JSON.stringify([table, name, ...fields])
}

/** Uniqueness is not part of a name, because a standby must not make the primary's calls fail. */
export function indexesInNames(names: Iterable<string>): readonly DeclaredIndex[] {
  return [...names].flatMap((text) => {
    if (!text.startsWith(indexPrefix)) return []
    try {
      const [table, name, ...fields] = JSON.parse(text.slice(indexPrefix.length))
      return parseIndex({ table: String(table), name: String(name) }, fields)
    } catch {
      // A later release may have other indexes, and builds them itself.
      return []
    }
  })
}

/** The same for all rows, because a `migrate` that is fatal for one is likely to be for many. */
export function migrationOf({ name, version }: DeclaredTable): HandlerRun {
  return { kind: 'migrate', name, input: String(version) }
}
