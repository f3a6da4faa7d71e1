import { createHash, randomUUID } from 'node:crypto'
import { z } from 'zod'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { codeOf, open } from './support.js'

export const hash = (text) => createHash('sha256').update(text).digest('hex')
export const cents = z.number().transform((euros) => 100 * euros)
export const user = z.object({
  name: z.string(),
  password: z.string().transform(hash),
  credit: cents,
})
export const ann = { name: 'ann', password: hash('secret'), credit: 500 }
export const note = z.string().optional()
export const invalid = codeOf('ROW_INVALID')

export function withRow(row, input, more = {}) {
  const store = new HeapRowStore()
  const primary = open(store, {}, { tables: { rows: { row }, ...more } })
  primary.write(({ rows }) => rows.set(1, input))
  const update = (change, args?) => primary.write(({ rows }) => rows.update(1, change), true, args)
  const deploy = (options) => {
    const next = open(store, options, { code: randomUUID() })
    return { ...next, status: next.rehearse() }
  }
  return { ...primary, update, deploy }
}
export const withAnn = (more?) =>
  withRow(user, { name: 'ann', password: 'secret', credit: 5 }, more)

/** The rows after a write and after a migration, which both pass every value on. */
export function passedOn(former, next, input) {
  const written = withRow(former, structuredClone(input)).deploy({ row: next })
  written.write(({ rows }) => rows.update(1, (old) => ({ ...old })))
  const migrated = withRow(former, structuredClone(input)).deploy({
    row: next,
    version: 2,
    migrate: (old) => old,
  })
  return [written.rows.get(1), migrated.rows.get(1)]
}
