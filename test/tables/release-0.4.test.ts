/** Programs and data of release 0.4.0 beside those of 0.5.0, and what `compatibility: '0.4'` changes. */

import { defineService, table } from 'hotpair/service'
import t from 'tap'
import { catalogSpace, keyOfTable, limitsKey } from '#lib/tables/catalog.js'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { encodeRow } from '#lib/tables/rows.js'
import { parseSchema } from '#lib/tables/schema.js'
import { findNewerTable, namesOfSchema } from '#lib/tables/versions.js'
import { codeOf, fill, filled, open } from './support.js'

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
