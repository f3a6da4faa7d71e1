/**
 * The options that docs/OPTIONS.md lists are those that `openMember` takes, in the types and in the
 * checks, with the same defaults and bounds.
 */

import { readFileSync } from 'node:fs'
import t from 'tap'
import type { MemberOptions } from '#lib/api/options.js'
import { limitBounds, numberBounds, parseMemberOptions } from '#lib/config/index.js'
import { serviceLimitBounds } from '#lib/service/definition.js'

const root = new URL('../../../', import.meta.url)
const read = (path: string) => readFileSync(new URL(path, root), 'utf8')

/** The cells of each row below the table's head. */
function rowsBelow(head: string): string[][] {
  const [, after = ''] = read('docs/OPTIONS.md').split(`\n${head}\n`)
  const [table = ''] = after.split('\n\n')
  const rows = table.split('\n').slice(1)
  // A bar inside of a cell has a backslash before it.
  return rows.map((row) =>
    row
      .split(/(?<!\\)\|/)
      .map((cell) => cell.trim())
      .slice(1, -1),
  )
}

const bare = (cell: string | undefined) => (cell ?? '').replaceAll('`', '')
const numberOf = (text: string | undefined) => Number((text ?? '').replaceAll(',', ''))

/** The fields of an interface in lib/api/options.ts. */
function fieldsOf(name: string): string[] {
  const [, body = ''] =
    read('lib/api/options.ts').match(
      new RegExp(`^export interface ${name}\\b.*?{\\n(.*?)^}`, 'ms'),
    ) ?? []
  return [...body.matchAll(/^ {2}readonly (\w+)\??:/gm)].map(([, field = '']) => field)
}

const options = rowsBelow('| option | default | bounds | meaning |')
const limits = rowsBelow('| limit | default | min | max | at the limit |')

t.test('the tables are read', async (t) => {
  t.ok(options.length > 20 && options.every((row) => row.length === 4))
  t.ok(limits.length > 5 && limits.every((row) => row.length === 5))
})

t.test('each option is documented once, and nothing else is', async (t) => {
  t.same(options.map(([name]) => bare(name)).sort(), fieldsOf('MemberOptions').sort())
  t.same(limits.map(([name]) => bare(name)).sort(), fieldsOf('Limits').sort())
})

t.test('the documented options are those that the error for an unknown one lists', async (t) => {
  // Wrong on purpose, so that the error lists the valid options.
  const wrong = { nothing: 1 } as unknown as MemberOptions<unknown>
  try {
    parseMemberOptions(wrong)
    t.fail('an unknown option is refused')
  } catch (error) {
    const [, list = ''] = /valid options are (.*)$/.exec(String(error)) ?? []
    t.same(list.split(', ').sort(), options.map(([name]) => bare(name)).sort())
  }
})

t.test('numbers have the documented default and maximum', async (t) => {
  for (const [name, [defaultValue, , max]] of Object.entries(numberBounds)) {
    const row = options.find(([documented]) => bare(documented) === name)
    if (defaultValue !== undefined) t.equal(numberOf(row?.[1]), defaultValue, `${name}: default`)
    const [, documentedMax] = /to ([\d,]+)$/.exec(row?.[2] ?? '') ?? []
    t.equal(numberOf(documentedMax), max, `${name}: max`)
  }
})

t.test('limits have the documented default and bounds', async (t) => {
  for (const [name, bounds] of Object.entries(limitBounds)) {
    const row = limits.find(([documented]) => bare(documented) === name)
    t.same(row?.slice(1, 4).map(numberOf), [...bounds], name)
  }
})

t.test("a service's limits have the documented default and maximum", async (t) => {
  for (const [name, [defaultValue, , max]] of Object.entries(serviceLimitBounds)) {
    const row = new RegExp(`^\\| \`${name}\` \\| ([\\d,]+) \\| ([\\d,]+)`, 'm')
    t.same(
      row.exec(read('docs/SERVICE-REFERENCE.md'))?.slice(1).map(numberOf),
      [defaultValue, max],
      name,
    )
  }
})
