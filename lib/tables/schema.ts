/** Validates the `tables` of a service: what its code declares. The catalog says what the state has. */

import { ConfigError } from '../api/errors.js'
import type { TableOptions } from '../api/tables.js'
import {
  checkBoolean,
  checkFunction,
  checkNumber,
  checkObject,
  checkString,
  invalidValue,
} from '../config/check.js'

export interface DeclaredIndex {
  readonly table: string
  readonly name: string
  readonly fields: readonly string[]
  readonly isUnique: boolean
}

export interface DeclaredTable {
  readonly name: string
  readonly version: number
  readonly migrate: TableOptions['migrate']
  /** An index that is to be removed has a name and no declaration. */
  readonly indexes: ReadonlyMap<string, DeclaredIndex | undefined>
}

export type Schema = ReadonlyMap<string, DeclaredTable>

const maxTables = 256
const maxIndexes = 16
const maxFields = 8
const maxNameLength = 64
/** What the peer accepts as one of `Program.names`. */
const maxIndexNameBytes = 800
const indexPrefix = 'index '

/** Throws ConfigError. */
export function parseSchema(option: unknown): Schema {
  const entries = namedEntries('tables', option, maxTables)
  return new Map(entries.map(([name, given]) => [name, parseTable(name, given)]))
}

function parseTable(name: string, given: unknown): DeclaredTable {
  const key = `tables.${name}`
  if (!isRecord(given)) throw invalidValue(key, 'must be the result of table()', given)
  const options = checkObject<TableOptions>(key, given, ['indexes', 'version', 'migrate'])
  const { migrate }: TableOptions = given
  const version = checkNumber(`${key}.version`, options.version ?? 1, 1, 255, true)
  if (version > 1) checkFunction(`${key}.migrate`, migrate)
  else if (migrate) throw new ConfigError(key, `${key} has migrate, so it needs a version above 1`)
  const indexes = new Map<string, DeclaredIndex | undefined>()
  for (const [each, option] of namedEntries(`${key}.indexes`, options.indexes ?? {}, maxIndexes)) {
    const index = option === null ? undefined : parseIndex({ table: name, name: each }, option)
    const twin = [...indexes.values()].find((other) => index && other && hasFields(other, index))
    if (twin) throw new ConfigError(key, `${key}.indexes.${each} has the fields of ${twin.name}`)
    indexes.set(each, index)
  }
  return { name, version, migrate, indexes }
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

function isRecord(value: unknown): value is object {
  return Object.prototype.toString.call(value) === '[object Object]'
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
export function nameOfIndex({ table, name, fields }: DeclaredIndex): string {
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
