/** `page` and `count` on tables and indexes. */

import assert from 'node:assert/strict'
import t from 'tap'
import { fc } from '../support/fast-check.js'
import { codeOf, fill, filled, open, simulate, withRows } from './support.js'

const options = { indexes: { group: ['group'] } }
const openFilled = () =>
  open(
    filled(options, (n) => ({ group: n % 7 })),
    options,
  )
const keysOf = ({ rows }) => rows.map(([key]) => key)

t.test('the pages of a range are that range, and count is its length', async () => {
  const { rows } = openFilled()
  const bound = fc.option(fc.integer({ min: -1, max: 8 }), { nil: undefined })
  const ranges = fc.record({ from: bound, to: bound, reverse: fc.boolean() })
  const property = fc.property(
    ranges,
    fc.boolean(),
    fc.integer({ min: 1, max: 300 }),
    (range, isIndex, limit) => {
      const ordered = isIndex ? rows.by('group') : rows
      const [expected, pages] = [[...ordered.range(range)], [ordered.page({ ...range, limit })]]
      while ('cursor' in pages.at(-1))
        pages.push(ordered.page({ ...range, limit, cursor: pages.at(-1).cursor }))
      assert.deepEqual(
        pages.flatMap((page) => page.rows),
        expected,
      )
      assert.equal(pages.length, Math.ceil(expected.length / limit) || 1)
      assert.equal(ordered.count(range), expected.length)
      assert.equal(ordered.count({ ...range, limit }), Math.min(limit, expected.length))
    },
  )
  await fc.assert(property, { numRuns: 60 })
})

t.test("another range's cursor cannot lead outside this one", async (t) => {
  const index = openFilled().rows.by('group')
  for (const reverse of [false, true]) {
    const groupsAfter = (other) => {
      const { cursor } = index.page({ prefix: [other], reverse, limit: 1 })
      return [
        ...new Set(index.page({ prefix: [3], reverse, cursor }).rows.map(([, row]) => row.group)),
      ]
    }
    t.strictSame([groupsAfter(1), groupsAfter(5)], reverse ? [[], [3]] : [[3], []])
  }
})

t.test('invalid cursors and options are refused', async (t) => {
  const { rows } = openFilled()
  const { cursor } = rows.page()
  const foreign = [rows.by('group').page().cursor, rows.page({ reverse: true }).cursor]
  for (const each of ['x', 7, {}, cursor.slice(0, -2), `${cursor}A`, 'A'.repeat(1e6), ...foreign])
    t.throws(() => rows.page({ cursor: each }), codeOf('TABLE_KEY'))
  for (const each of [{ limit: 0 }, { limit: '5' }, { curser: cursor }, cursor, null])
    t.throws(() => rows.page(each), codeOf('TABLE_KEY'))
  t.equal(rows.page({ cursor: null }).rows.length, 100)
})

t.test('a cursor outlasts its row and a failover, and live pages and counts follow', async (t) => {
  const both = ({ rows }) => [
    rows.by('group').count({ prefix: [1] }),
    'cursor' in rows.page({ limit: 9 }),
  ]
  const page = ({ rows }, cursor) => rows.page({ cursor, limit: 2 })
  const count = ({ rows }) => rows.count({ from: 5 })
  const { pair, write, failover } = await simulate({
    ...withRows(options),
    queries: { both, page, count },
  })
  await write(fill(10, (n) => ({ group: n % 2 })))
  const { cursor } = await pair.query('page')
  await write(({ rows }) => rows.delete(1))
  await failover()
  t.strictSame(keysOf(await pair.query('page', cursor)), [2, 3])
  const lives = ['both', 'count'].map((name) => pair.connect().live(name))
  const next = () =>
    pair.run(Promise.all(lives.map(async (each) => (await each.next()).value)), 1_000)
  t.strictSame(await next(), [[4, false], 5])
  await write(({ rows }) => rows.set(50, { group: 0 }))
  t.strictSame(await next(), [[4, true], 6])
})

t.test('a cursor is refused after a rewrite of its index, and only then', async (t) => {
  const indexes = { group: ['group'], n: ['n'] }
  const store = filled({ indexes }, (n) => ({ n, group: n % 7 }))
  const pageOf = ({ rows }, name, cursor?) => (name ? rows.by(name) : rows).page({ cursor })
  const first = open(store, { indexes })
  const [ofGroup, ofN, ofKeys] = ['group', 'n', ''].map((name) => pageOf(first, name).cursor)
  const next = open(store, { indexes, version: 2, migrate: (row) => ({ ...row, n: `${row.n}` }) })
  next.finish()
  t.throws(() => pageOf(next, 'n', ofN), codeOf('TABLE_KEY'))
  for (const [name, cursor] of [
    ['group', ofGroup],
    ['', ofKeys],
    ['n', pageOf(next, 'n').cursor],
  ])
    t.equal(pageOf(next, name, cursor).rows.length, 100)
})

t.test('count converts no row for an index that a rewrite leaves alone', async (t) => {
  let runs = 0
  const migrate = (row) => {
    runs += 1
    return { ...row, isNew: false }
  }
  const { rows, rehearse } = open(
    filled(options, (n) => ({ group: n % 2 })),
    { ...options, version: 2, migrate },
  )
  rehearse()
  runs = 0
  t.strictSame([rows.by('group').count({ prefix: [1] }), runs], [500, 0])
})
