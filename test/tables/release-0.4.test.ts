/** Programs and data of release 0.4.0 beside those of 0.5.0, and what `compatibility: '0.4'` changes. */

import { runInThisContext } from 'node:vm'
import { defineService, table } from 'hotpair/service'
import t from 'tap'
import { catalogSpace, keyOfTable, limitsKey } from '#lib/tables/catalog.js'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { encodeRow, freeze } from '#lib/tables/rows.js'
import { parseSchema } from '#lib/tables/schema.js'
import { findNewerTable, namesOfSchema } from '#lib/tables/versions.js'
import { codeOf, faultsOf, fill, filled, open, simulate } from './support.js'

const former = { service: { compatibility: '0.4' } }

t.test('a unique index finds a row that stores null, among rows that lack the field', async (t) => {
  const options = {
    indexes: {
      email: { fields: ['email', 'gone'], unique: true },
      gone: { fields: ['gone'], unique: true },
    },
  }
  const store = new HeapRowStore()
  const { rows, write, warnings } = open(store, options)
  const [lacking, live] = [{ email: 'a' }, { email: 'a', gone: null }]
  write(() => [lacking, live, { email: 'b' }].map((row, key) => rows.set(key, row)))
  const found = [
    ['a', null],
    ['a', null, 1],
    ['a', null, 0],
    ['b', null],
  ].map((each) => rows.by('email').get(each))
  t.strictSame([...found, rows.by('gone').get(null)], [live, live, undefined, undefined, live])
  t.strictSame(open(store, options, former).rows.by('email').get(['a', null]), lacking)
  t.same(warnings, [])
})

t.test('the search for a stored null is bounded, and says so', async (t) => {
  const options = { indexes: { token: { fields: ['token'], unique: true } } }
  const { rows, write, warnings } = open(new HeapRowStore(), options)
  write(fill(10_001, (key) => (key < 10_000 ? {} : { token: null })))
  t.same([rows.by('token').get(null), warnings.length], [undefined, 1])
  write(() => rows.delete(0))
  t.same(rows.by('token').get(null), { token: null })
})

t.test('update() passes and returns its initial row itself', async (t) => {
  const { rows, write } = open(new HeapRowStore(), {})
  for (const [key, initial] of [{ n: 1 }, Object.freeze({ n: 1 }), [], new Map()].entries()) {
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

t.test('a frozen initial row is recognized in the function and in the result', async (t) => {
  const { rows, write } = open(new HeapRowStore(), {})
  const initial = Object.freeze({ n: 0 })
  const update = (change) => write(() => rows.update(rows.size, change, initial))
  t.equal(
    update((row) => row),
    initial,
  )
  const texts = [
    '(initial) => (row$ => initial === row$)',
    '(initial) => (/** @type {Row} */ row) => Object.is(row, initial)',
    '(one) => function (row) { return !(row != one) }',
  ]
  for (const text of texts) t.equal(update(runInThisContext(text)(initial)), true, text)
})

t.test('update() undoes each kind of change to its initial row', async (t) => {
  const create = () => ({
    a: 1,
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
  t.same(
    write(() => rows.update(1, change, initial)),
    expected,
  )
  t.throws(() => write(() => rows.update(2, (row) => change(row).no.such, initial)), TypeError)
  t.throws(
    () => write(() => rows.update(2, (row) => Object.assign(change(row), { change }), initial)),
    codeOf('STATE'),
  )
  t.same(
    [initial, Object.keys(initial), [...rows.values()]],
    [create(), Object.keys(create()), [expected]],
  )
  t.equal(initial.list, list)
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

t.test('what update() passes does not depend on earlier calls', async (t) => {
  const { write } = await simulate({})
  const credit = (isChanging, fresh, row) => {
    if (isChanging) row.n += 1
    return row === fresh ? { n: 500 } : row
  }
  const bound = (isChanging) => (tables) => {
    const fresh = { n: 0 }
    return tables.rows.update(tables.rows.size, credit.bind(null, isChanging, fresh), fresh).n
  }
  const changesIfNew = ({ rows }) => {
    const fresh = { n: 0 }
    const change = (row) => (row === fresh ? Object.assign(row, { n: 500 }) : row)
    return rows.update(rows.size, change, fresh).n
  }
  const results = []
  for (const script of [bound(false), bound(true), bound(false), changesIfNew, changesIfNew])
    results.push(await write(script))
  t.same(results, [500, 1, 500, 500, 500])
})

t.test('a discarded run does not decide what another call of update() gets', async (t) => {
  const frozen = Object.freeze({ n: 0 })
  const add = runInThisContext('(n) => (row) => { if (n && row !== n) row.n += n; return row }')
  let runs = 0
  const scripts = {
    'another function': (rows) => {
      runs += 1
      rows.update('sum', runs === 1 ? (row) => row === frozen : add(1), frozen)
    },
    'another value': (rows) => {
      const held = []
      rows.update('held', (row) => held.push(Object.assign(row, { n: 1 })), { n: 0 })
      rows.update('sum', add(held[0].n), frozen)
    },
  }
  for (const [name, script] of Object.entries(scripts)) {
    const { rows, write } = open(new HeapRowStore(), {})
    write(() => script(rows))
    t.same(rows.get('sum'), { n: 1 }, name)
  }
})

t.test('a handler ends although each of its runs calls update() more often', async (t) => {
  const { rows, write } = open(new HeapRowStore(), {})
  const frozen = Object.freeze({ n: 0 })
  let runs = 0
  write(() => {
    if (++runs > 100) throw new Error('repeated without end')
    for (let key = 0; key < runs; key += 1) rows.update(key, (row) => row === frozen, frozen)
  })
  t.equal(rows.size, runs)
})

t.test('update() shares no initial row in a migration, which cannot be repeated', async (t) => {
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

const renamed = { renamed: { rows: 'queue' }, tables: { queue: {} } }
const withQuery = { ...renamed, service: { handlers: ['queue'] } }

/** Has the tables `rows` and `queue`. */
function withBoth(count, options = {}) {
  const store = filled(options)
  const { write, queue } = open(store, {}, { tables: { rows: options, queue: {} } })
  write(() => fill(count, String)({ rows: queue }))
  return store
}

t.test('a table that has had rows of its own never takes those of its former name', async (t) => {
  for (const given of [renamed, withQuery]) {
    const store = withBoth(1)
    open(store, {}, given).write(({ queue }) => queue.delete(0))
    t.equal(open(store, {}, given).queue.size, 0)
    t.equal(open(store, {}).rows.size, 1_000)
  }
})

t.test('an entry that renames a handler displaces no table, even an empty one', async (t) => {
  t.equal(open(withBoth(0), {}, withQuery).queue.size, 0)
  t.equal(open(filled(), {}, withQuery).queue.size, 1_000)
  const service = { ...withQuery.service, ...former.service }
  t.equal(open(filled(), {}, { ...renamed, service }).queue.size, 0)
  t.equal(open(filled(), {}, { ...renamed, ...former }).queue.size, 1_000)
})

t.test("an abandoned table gets none of the peer's indexes, and does not outdate it", async (t) => {
  const options = { version: 2, migrate: String }
  const schema = parseSchema(
    { queue: { indexes: { n: ['n'] } } },
    renamed.renamed,
    withQuery.service,
  )
  const peer = { names: new Set(namesOfSchema(schema)) }
  const tables = { rows: options, queue: {} }
  const { database, stored } = open(withBoth(1, options), {}, { tables, peer })
  t.same([stored('rows').indexes.length, stored('queue').indexes.length], [0, 1])
  t.equal(findNewerTable(database, peer.names), undefined)
  t.equal(findNewerTable(open(filled(options), options).database, peer.names)?.name, 'rows')
})

/** Leaves the catalog as a primary of 0.4.0 writes it. */
function asWrittenBy04({ database: { store }, stored }) {
  const { rewrite, ...table } = stored()
  const entry = { ...table, rewrite: rewrite && { from: rewrite.from, failures: 0 } }
  store.set(catalogSpace, keyOfTable(table), encodeRow(entry, 1))
  store.set(catalogSpace, limitsKey, encodeRow({}, 1))
  return store
}

const unique = { indexes: { n: { fields: ['n'], unique: true } } }
const grown = { ...unique, version: 2, migrate: (row) => ({ ...row, padding: 'x'.repeat(20) }) }

for (const [work, before, after] of [
  ['rewrite', unique, grown],
  ['rewrite without an index', {}, { ...grown, indexes: {} }],
  ['build', {}, unique],
]) {
  const whole = open(filled(before), after)
  whole.finish()
  for (const share of [0.97, 1.1]) {
    const tableBytes = whole.database.store.bytes / share
    const assertEnds = (t, { finish, maintenance, stored, database }) => {
      finish()
      t.same(
        [maintenance.stall, stored().rewrite, stored().version],
        [undefined, undefined, after.version ?? 1],
      )
      t.equal(database.store.count(stored().indexes[0]?.space ?? stored().space), 1_000)
    }

    t.test(`a ${work} that 0.4.0 has begun may end at ${share} of the limit`, async (t) => {
      const begun = open(filled(before), after)
      const isBegun = () => begun.stored().rewrite?.from || begun.stored().indexes[0]?.buildFrom
      while (!isBegun()) begun.maintenance.step()
      const store = asWrittenBy04(begun)
      // The second primary finds what the first has written.
      open(store, after, { tableBytes })
      assertEnds(t, open(store, after, { tableBytes, code: share > 1 ? 'next' : 'code' }))
    })

    t.test(`with compatibility, so may any ${work}`, async (t) => {
      assertEnds(t, open(filled(before), after, { tableBytes, ...former }))
    })
  }
}

t.test('a migrate without fromVersion may skip versions, with a warning', async (t) => {
  const options = {
    version: 3,
    migrate: (row) => ({ plan: 'free', ...row }),
    indexes: { plan: ['plan'] },
  }
  const { rows, rehearse, finish } = open(filled(), options)
  t.has(rehearse(), {
    state: 'passed',
    findings: [{ kind: 'migrate', isFailure: false, rows: 1_000 }],
  })
  finish()
  t.equal(rows.by('plan').count({ prefix: ['free'] }), 1_000)
})

t.test('with compatibility, a rehearsal of an unchecked table only warns', async (t) => {
  const store = filled()
  const failing = { version: 2, migrate: (row) => (row.n % 3 === 0 ? row : undefined) }
  const second = open(store, failing, former)
  t.has(second.rehearse(), { state: 'passed', findings: [{ kind: 'migrate', rows: 666 }] })
  second.finish()
  t.equal(second.stored().rewrite.failures, 666)
  const third = open(store, { version: 3, migrate: (row) => row }, { ...former, code: 'next' })
  t.same([third.rehearse().state, third.rows.get(1)], ['passed', { n: 1 }])
})

t.test('the indexes return to the former format before a peer of 0.4.0 may join', async (t) => {
  const options = { indexes: { place: ['n', 'unfit'] } }
  const store = filled({}, (n) => ({ n, unfit: {} }))
  const peer = { isOlder: false }
  const { maintenance, finish, rows } = open(store, options, { peer })
  finish()
  t.same([maintenance.isRepairingForPeer, rows.by('place').count({ prefix: [null] })], [false, 0])
  Object.assign(peer, { isOlder: true, names: new Set() })
  while (maintenance.isRepairingForPeer) maintenance.step()
  t.equal(rows.by('place').count({ prefix: [null] }), 1_000)
})

t.test(
  "compatibility '0.4' is accepted by every service, and '0.3' by none with tables",
  async (t) => {
    const withTables = { tables: { rows: table() }, commands: {} }
    for (const service of [withTables, { init: () => ({}), commands: {}, strict: true }])
      t.doesNotThrow(() => defineService({ ...service, compatibility: '0.4' }))
    for (const compatibility of ['0.3', 0.4, '0.5'])
      t.throws(() => defineService({ ...withTables, compatibility }), {
        ...codeOf('CONFIG'),
        key: 'compatibility',
      })
  },
)
