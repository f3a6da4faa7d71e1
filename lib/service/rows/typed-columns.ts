/**
 * Converts the cells whose field is known to refuse all text, such as `z.number()`. `Fitting` finds the same
 * values, but takes several times as long, because it lets the schema refuse the text first.
 */

import { types } from 'node:util'
import type { DecimalMark } from '../../api/rows.js'
import type { StandardSchema } from '../../api/service.js'
import { strictTypeOf } from './definitions.js'
import { doubtOf, meaningsOf } from './spellings.js'

export interface TypedCells {
  readonly input: Record<string, unknown>
  /** The fields of `input` that are converted. */
  readonly kept: ReadonlySet<string>
}

export class TypedColumns {
  readonly #schema: StandardSchema
  readonly #mark: DecimalMark | undefined
  /** The records of a batch have the same fields. */
  #types: readonly (readonly [field: string, type: string])[] | undefined

  constructor(schema: StandardSchema, mark: DecimalMark | undefined) {
    this.#schema = schema
    this.#mark = mark
  }

  /** Undefined if it converts no cell. It leaves those that need a message. */
  convert(cells: Readonly<Record<string, unknown>>): TypedCells | undefined {
    this.#types ??= Object.keys(cells).flatMap((field) => {
      const type = strictTypeOf(this.#schema, field)
      return type ? [[field, type] as const] : []
    })
    if (this.#types.length === 0) return undefined
    const [input, kept] = [{ ...cells }, new Set<string>()]
    for (const [field, type] of this.#types) {
      const cell = cells[field]
      if (typeof cell !== 'string') continue
      const value = meaningsOf(cell, this.#mark).find(
        (each) => (types.isDate(each) ? 'date' : typeof each) === type,
      )
      if (value === undefined || doubtOf(cell, value, this.#mark)) continue
      input[field] = value
      kept.add(field)
    }
    return kept.size > 0 ? { input, kept } : undefined
  }
}
