/** What `update` does with its `initial`, for programs of 0.4.0 and 0.5.0. */

import { runInThisContext } from 'node:vm'
import { defineService, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { freeze } from '#lib/tables/rows.js'
import { scanSource } from '#lib/tables/source-scan.js'
import { codeOf, faultsOf, open, simulate } from './support.js'

const former = { service: { compatibility: '0.4' } }

t.test('update() passes and returns its initial row itself', async (t) => {
  const { rows, write } = open(new HeapRowStore(), {})
  for (const [key, initial] of [{ n: 1 }, [], new Map()].entries()) {
    const pass = (row) => (row === initial ? row : 'a copy')
    t.equal(
      write(() => rows.update(key, pass, initial)),
      initial,
    )
  }
})

t.test('update() stores what non-strict code assigns to a frozen initial row', async (t) => {
  const { rows, write } = open(new HeapRowStore(), {})
  const initials = [
    Object.freeze({ inner: Object.freeze({ n: 0 }) }),
    { inner: Object.freeze({ n: 0 }) },
    { inner: Object.defineProperty({ n: 0 }, 'n', { writable: false }) },
  ]
  const bump = '{ row.inner.n += 1; return row }'
  const texts = [
    `row => ${bump}`,
    `function (row) ${bump}`,
    `(row) => { if (row.inner.n === 0 && row !== null && typeof row === 'object') ${bump} }`,
    `(row) => { if (![1].some((row) => row === 2)) ${bump} }`,
    `(row) => { if (row === globalThis) row.isNew = true; ${bump} }`,
    `(row) => { if (row === globalThis) return row; ${bump} }`,
    ...[
      'const { inner } = row; add(inner)',
      'add(row.inner)',
      ';[row.inner].forEach(add)',
      ';({ n: row.inner.n } = { n: 1 })',
      'add?.(row.inner)',
      'add({ ...row }.inner)',
      'let other\n other = row === add ? 0 : row\n add(other.inner)',
      'for (const part of [row.inner]) add(part)',
      'row.inner.valueOf().n++',
    ].map(
      (code) => `(add => (row) => { if (row !== add) { ${code} } return row })((part) => part.n++)`,
    ),
    `(row) => { if (row !== 'closed' && 'row === other') ${bump} }`,
    `(row) => { if (undefined !== row && 0 === row['inner'].n) ${bump} }`,
  ]
  for (const initial of initials) {
    for (const text of texts) {
      const [key, change] = [rows.size, runInThisContext(`(${text})`)]
      write(() => rows.update(key, change, initial))
      t.same([rows.get(key), initial], [{ inner: { n: 1 } }, { inner: { n: 0 } }], text)
    }
  }
})

t.test('only with compatibility is a frozen initial row passed itself', async (t) => {
  const initial = Object.freeze({ n: 0 })
  const mine = { n: 1 }
  const results = [{}, former].map((options) => {
    const { rows, write } = open(new HeapRowStore(), {}, options)
    return write(() => [
      rows.update(1, (row) => row === initial, initial),
      rows.update(2, (row) => (row === initial || row.n === 0 ? mine : row), initial) === mine,
    ])
  })
  t.same(results, [
    [false, true],
    [true, true],
  ])
})

t.test('update() undoes each kind of change to its initial row', async (t) => {
  const create = () => ({
    a: 1,
    zero: -0,
    list: [1],
    map: new Map([[1, { n: 1 }]]),
    set: new Set([1]),
    at: new Date(1),
    bytes: Uint8Array.of(1),
  })
  const change = (row) => {
    const { a, ...rest } = row
    row.list.push(2)
    row.map.get(1).n = 2
    row.map.set(2, 2)
    row.set.clear()
    row.at.setTime(2)
    row.bytes[0] = 2
    Reflect.deleteProperty(row, 'a')
    return Object.assign(row, { added: a, ...rest })
  }
  const { rows, write } = open(new HeapRowStore(), {})
  const initial = create()
  const { list } = initial
  const expected = change(create())
  const update = (key, own) => rows.update(key, (row) => row === initial && own(row), initial)
  write(() => t.same(update(1, change), expected))
  t.throws(() => write(() => update(2, (row) => change(row).no.such)), TypeError)
  t.throws(
    () => write(() => update(2, (row) => Object.assign(change(row), { change }))),
    codeOf('STATE'),
  )
  t.same(
    [initial, Object.keys(initial), [...rows.values()]],
    [create(), Object.keys(create()), [expected]],
  )
  t.ok(initial.list === list && Object.is(initial.zero, -0))
  const other = [5]
  write(() => update(3, (row) => Object.assign(row, { list: other })))
  t.same([other, initial], [[5], create()], 'an object that was put into it stays as it is')
  const old = open(new HeapRowStore(), {}, former)
  t.equal(
    old.write(() => old.rows.update(1, change, initial)),
    initial,
  )
  t.same(initial, expected)
})

t.test('a function that changes its initial row sees what it would with a copy', async (t) => {
  const { pair, write, read } = await simulate({
    deliver() {},
    onTimer: ({ rows }) => void rows.update('timer', (row) => ++row.n && row, zero),
  })
  const [zero, frozen, sealed] = [{ n: 0 }, freeze({ n: 0 }), Object.seal({ n: 0 })]
  const scripts = {
    held({ rows }) {
      const held = []
      rows.update(rows.size, (row) => held.push(Object.assign(row, { n: 1 })), { n: 0 })
      return held[0].n
    },
    nested({ rows }) {
      const inner = () => rows.update(`inner ${rows.size}`, (row) => (row.n += 1), zero)
      return rows.update(rows.size, (row) => --row.n && inner(), zero)
    },
    frozen({ rows }, ctx) {
      const queue = [1, 2]
      ctx.send(Uint8Array.of(1))
      return rows.update(rows.size, (row) => (row.n += queue.shift()), frozen)
    },
    sealed: ({ rows }) => rows.update(rows.size, (row) => (row.more = 1), sealed),
    freezing: ({ rows }) =>
      rows.update(rows.size, (row) => ++row.n && Object.freeze(row), shared).n,
  }
  const shared = { n: 0 }
  for (const [name, script] of Object.entries(scripts))
    t.same([await write(script), await write(script)], [1, 1], name)
  await write((_, ctx) => ctx.setTimer('t', 0))
  await pair.assertWhole()
  t.same([await read(({ rows }) => rows.get('timer')), zero], [{ n: 1 }, { n: 0 }])
  t.same([pair.delivered.length, faultsOf(pair)], [2, []])
})

t.test('a nested update() does not see what a helper has done to the initial row', async (t) => {
  const { rows, database } = open(new HeapRowStore(), {})
  const zero = { n: 0 }
  const add = (row, n) => Object.assign(row, { n: row.n + n })
  const transfer = (from) => {
    add(from, -50)
    rows.update('to', (to) => add(to, 50), zero)
    return from
  }
  database.begin('migration')
  rows.update('from', transfer, zero)
  rows.update('new', (row) => row === zero, zero)
  database.end(true)
  t.same(Object.fromEntries(rows), { from: { n: -50 }, to: { n: 50 }, new: true })
})

t.test('the source of a function tells whether it compares or modifies its row', async (t) => {
  const cases = {
    comparesParameter: [
      [
        'row => row === fresh ? create() : bump(row)',
        'function (row) { if (this.fresh !== row) row.n++; return row }',
        'Object({ change(row) { switch (row) { case fresh: return 1 } } }).change',
        'row => Object.is(fresh, row)',
        'row => created.has(row)',
        'row => { for (const [, n] of row.list) if (row === fresh) return n }',
        `row => text.replace(/'/g, '') && row === fresh && 'new'`,
        'row => /^https?:\\/\\//.test(text) || row !== fresh',
        'row => `§{row === fresh}`'.replace('§', '$'),
      ],
      [
        '({ n }) => n === limit',
        'row => row.n === limit || other.row === limit || row?.n === limit',
        'row => row == null || row === -1 || row === `closed` || typeof row === type',
        'row => { /* row === fresh */ return "row === fresh" } ',
        'row => list.some((row, at) => row === at)',
        'row => list.some(function (row) { return row === id })',
        'row => { for (const [, row] of list) if (row === id) return 1 }',
        'row => has(row, "n")',
        '(row => row === fresh).bind(null)',
      ],
    ],
    modifies: [
      [
        ...['r => r.größe += 1', 'r => --r.n', 'r => r.n++', 'r => r[0] ??= 1', 'r => delete r.n'],
        ...['r => r.list.push(1)', 'r => Object.assign(r, more)', 'r => at.setUTCDate(1)'],
      ],
      ['r => (seen = r)', 'r => ({ ...r, n: r.n + 1 })', 'r => r.n <= 1', 'r => rows.delete(r.id)'],
    ],
    modifiesParameter: [
      [
        ...['r => r.a.n += 1', 'r => --r.n', 'r => r[key]++', 'r => delete r.n'],
        ...['r => r.list.push(1)', 'r => Object.assign(r, more)'],
      ],
      [
        'r => (next.n = r.n)',
        'r => seen.push(r)',
        'r => Object.assign({}, r)',
        'r => (r = { ...r })',
      ],
    ],
    comparesInitial: [
      [
        '({ t }) => t.update([a, b], (row) => row, fresh) === fresh',
        '({ t }) => { t.update(1, (row) => (seen = row), rows.$new); return rows.$new !== seen }',
        '({ t }) => Object.is(t.update(1, keep, fresh), fresh)',
        '({ t }) => t.update(`a§{{ a }.a}`, keep, fresh) === fresh && `§{a}`'.replaceAll('§', '$'),
      ],
      [
        '({ t }) => from === to || t.update(from, keep, fresh)',
        '({ t }) => fresh !== undefined && n === fresh.n && t.update(1, keep, fresh)',
        '({ t }) => t.update(1, keep, fresh) && `§{a} === fresh`'.replace('§', '$'),
      ],
    ],
  }
  for (const [name, [matching, others]] of Object.entries(cases)) {
    const holds = (text) => scanSource(runInThisContext(`(${text})`))[name]
    t.same([matching.filter((text) => !holds(text)), others.filter(holds)], [[], []], name)
  }
})

t.test('a helper recognizes an initial row that is not frozen', async (t) => {
  const { rows, write } = open(new HeapRowStore(), {})
  const fresh = { n: 0 }
  const isFresh = (row) => row === fresh
  const ensure = (key) => isFresh(rows.update(key, (row) => row, fresh))
  const results = write(() => [
    rows.update(1, (row) => isFresh(row), fresh),
    rows.update(2, isFresh.bind(null), fresh),
  ])
  t.same(
    [results, write(() => [ensure(3), ensure(3)])],
    [
      [true, true],
      [true, false],
    ],
  )
})

t.test('a handler runs once, whatever its function does with the initial row', async (t) => {
  const { write } = await simulate({})
  const texts = [
    '(row) => { if (won && ![2].some((row) => row === won)) row.n = 100; return row }',
    '(row) => won ? Object.assign(row, { n: 100 }) : row',
    '(row) => (row === initial || row.n === 0) && won ? { n: 100 } : row',
  ]
  for (const initial of [{ n: 0 }, Object.freeze({ n: 0 })]) {
    for (const text of texts) {
      const create = runInThisContext(`(won, initial) => ${text}`)
      let runs = 0
      const draw = ({ rows }) => rows.update(rows.size, create(++runs % 2, initial), initial).n
      t.same([await write(draw), await write(draw), runs, initial], [100, 0, 2, { n: 0 }], text)
    }
  }
})

t.test('update() takes the current contents of an object that the handler changes', async (t) => {
  const { rows, write } = open(new HeapRowStore(), {})
  const total = { n: 0 }
  const isNew = (key) => rows.update(key, (row) => row, total) === total
  const add = (key) => {
    total.n += key
    rows.set('total', total)
    return isNew(key)
  }
  write(() => [1, 2].map(add))
  write(() => add(4))
  t.same([[...rows.values()].map(({ n }) => n), total], [[1, 3, 7, 7], { n: 7 }])
})

t.test('a handler of any kind that modifies the new rows gets a copy for each', async (t) => {
  const zero = { n: 0 }
  const transfer = ({ rows }) => {
    const [from, to] = [rows.size, rows.size + 1]
    const [one, other] = [from, to].map((key) => rows.update(key, (row) => row, zero))
    one.n -= 5
    other.n += 3
    rows.set(from, one)
    rows.set(to, { ...other })
  }
  const service = defineService({
    tables: { rows: table() },
    commands: { transfer, later: (_tables, _args, ctx) => ctx.setTimer('t', 0) },
    queries: { all: ({ rows }) => [...rows.values()].map(({ n }) => n) },
    onTimer: transfer,
  })
  const pair = await simulateService(service)
  await pair.call('transfer')
  await pair.call('later')
  await pair.assertWhole()
  t.same([await pair.query('all'), zero], [[-5, 3, -5, 3], { n: 0 }])
})

t.test('update() stores what a non-strict handler assigns to a frozen new row', async (t) => {
  const source = `(empty, bump) => ({
    assigns({ rows }, key) {
      const row = rows.update(key, (row) => row, empty)
      const isNew = row === empty
      row.n += 1
      rows.set(key, row)
    },
    delegates({ rows }, key) {
      const row = rows.update(key, (row) => row, empty)
      const isNew = row === empty
      rows.set(key, bump(row))
    },
    comparesInFunction({ rows }, key) {
      rows.set(key, bump(rows.update(key, (row) => (row === empty || row.n === 0 ? row : null), empty)))
    },
  })`
  const bump = runInThisContext('(row) => (row.n++, row)')
  const commands = runInThisContext(source)(Object.freeze({ n: 0 }), bump)
  const queries = { count: ({ rows }, key) => rows.get(key).n }
  const pair = await simulateService(
    defineService({ tables: { rows: table() }, commands, queries }),
  )
  for (const name of Object.keys(commands)) {
    await pair.call(name, name)
    t.equal(await pair.query('count', name), 1, name)
  }
})

t.test(
  'a function that is not seen to compare its row gets it as it would be stored',
  async (t) => {
    const { rows, write } = open(new HeapRowStore(), {})
    const withNote = (row) => ({ note: 'none', ...row })
    const stamp = (row) => Object.assign(row, { isStamped: true })
    let saved: unknown
    const save = (row) => (saved = stamp(row))
    write(() => rows.update(1, (row) => withNote(row), { note: undefined }))
    write(() => rows.update(2, save, {}))
    t.same([rows.get(1), saved], [{ note: 'none' }, { isStamped: true }])
  },
)

t.test(
  'update() warns once if an initial row that it has returned comes back changed',
  async (t) => {
    const { rows, write, warnings } = open(new HeapRowStore(), {})
    const zero = { n: 0 }
    const count = (initial) => (rows.update(rows.size, (row) => row, initial).n += 1)
    write(() => [1, 2].map(() => count(structuredClone(zero))))
    t.same(warnings, [])
    write(() => [1, 2, 3].map(() => count(zero)))
    t.match([warnings.length, warnings[0]], [1, /table "rows".*structuredClone/])
  },
)
