/** Some rows before and after their conversion, for the author of a `migrate`. */

import { inspect } from 'node:util'
import { reasonOf } from '../api/errors.js'
import type { ByteString } from '../ports/rows.js'
import { describeKey } from './checks.js'
import type { Contents } from './contents.js'
import { RowConversion } from './conversion.js'
import { afterAll, decodeKey } from './keys.js'
import { decodeRow, versionOfRow } from './rows.js'

/** From each end of a table. */
const sampledRows = 2
const searchedRows = 256
const maxTextLength = 400

/** All of it is text. */
export interface RowSample {
  readonly table: string
  readonly key: string
  readonly before: string
  /** The error, if `migrate` fails. */
  readonly after: string
}

export function samplesOf(database: Contents): readonly RowSample[] {
  const { store, schema, bindings } = database
  return [...schema.values()].flatMap((declared) => {
    const space = bindings.get(declared.name)?.space
    if (space === undefined) return []
    const oldRowsAt = (reverse: boolean) => {
      const found = store.scan(space, { from: '', to: afterAll, reverse, limit: searchedRows })
      const rows = found.flatMap((key, at) =>
        at % 2 === 0 ? [[key, found[at + 1] ?? ''] as const] : [],
      )
      return rows
        .filter(([, value]) => versionOfRow(value) < declared.version)
        .slice(0, sampledRows)
    }
    const conversion = new RowConversion(declared, database)
    return Array.from(
      new Map([...oldRowsAt(false), ...oldRowsAt(true).reverse()]),
      ([key, value]) => ({
        ...{ table: declared.name, key: describeKey(decodeKey(key)), before: textOf(value) },
        after: convertedText(() => conversion.migrate(key, value)),
      }),
    )
  })
}

function convertedText(convert: () => ByteString): string {
  try {
    return textOf(convert())
  } catch (error) {
    return reasonOf(error)
  }
}

function textOf(value: ByteString): string {
  const text = inspect(decodeRow(value), { breakLength: Infinity, compact: true, depth: 4 })
  return text.length > maxTextLength ? `${text.slice(0, maxTextLength)}…` : text
}
