/** Lays out exported rows in columns, for the grid, the terminal and CSV. */

import type { ExportedRow, ExportHead } from '../../api/rows.js'

const tagKey = '$hotpair'

/** A string that the application has stored is text, whatever it looks like. */
export interface Cell {
  readonly text: string
  readonly isNumber: boolean
}

/** The columns that are no fields get an underscore if a field has their name. */
export function columnsOf({ fields, hasValues, hasErrors }: ExportHead): string[] {
  const free = (name: string): string => (fields.includes(name) ? free(`_${name}`) : name)
  return [
    free('key'),
    ...fields,
    ...(hasValues ? [free('value')] : []),
    ...(hasErrors ? [free('error')] : []),
  ]
}

/** A column matches a field with the same result. `_id` is another name than `id`. */
export function looseNameOf(name: string): string {
  return (
    name.slice(0, 1).toLowerCase() +
    name
      .slice(1)
      .replace(/[-_\s]/g, '')
      .toLowerCase()
  )
}

export function cellsOf({ key, row, error }: ExportedRow, head: ExportHead): Cell[] {
  const [type, content] = tagOf(row)
  const isPlain = type === undefined && typeof row === 'object' && !Array.isArray(row)
  const record = type === 'object' ? Object.fromEntries(Object(content)) : isPlain && row
  const values = [key]
  for (const field of head.fields)
    values.push(record && Object.hasOwn(record, field) ? Reflect.get(record, field) : null)
  if (head.hasValues) values.push(record ? null : row)
  if (head.hasErrors) values.push(error)
  return values.map(cellOf)
}

/** `value` is tagged JSON. */
export function cellOf(value: unknown): Cell {
  if (typeof value !== 'object' || value === null)
    return { text: String(value ?? ''), isNumber: typeof value === 'number' }
  const [type, content] = tagOf(value)
  if (typeof content === 'string')
    return {
      text: content,
      isNumber: (type === 'integer' || type === 'number') && /\d$/.test(content),
    }
  return { text: JSON.stringify(value, (_, item) => tagOf(item)[1] ?? item), isNumber: false }
}

function tagOf(value: unknown): readonly [type?: string, content?: unknown] {
  return (typeof value === 'object' && value !== null && Reflect.get(value, tagKey)) || []
}

export function shortened(text: string, maxLength: number): string {
  if (text.length <= maxLength) return text
  return `${text.slice(0, maxLength - 1).replace(/\p{Surrogate}$/u, '')}…`
}
