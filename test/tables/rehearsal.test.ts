/** What a member finds in changed tables, and what a primary does with them meanwhile. */

import { table } from 'hotpair/service'
import t from 'tap'
import { z } from 'zod'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { encodeKey } from '#lib/tables/keys.js'
import { TableTrial } from '#lib/tables/table-trial.js'
import { failureOf } from '../service/support.js'
import { codeOf, faultsOf, fill, filled, open, simulate, withRows } from './support.js'

const next = { code: 'next' }
const failingFor = (isBad) => ({
  version: 2,
  migrate: ({ n }) => (isBad(n) ? n.missing.field : { n: n + 0.5 }),
})
const number = z.object({ n: z.number() })

t.test('each kind of finding names its rows, and fails as its table requires', async (t) => {
  const unique = { indexes: { n: { fields: ['n'], unique: true } } }
  const odd = (value) => (n) => ({ n: n === 300 || n === 900 ? value : n })
  const merging = { version: 2, migrate: ({ n }) => odd(5)(n), ...unique }
  const toNaN = { version: 2, migrate: (row) => (row.n % 600 === 300 ? { n: 100 * row.m } : row) }
  for (const [kind, isFailure, store, options] of [
    ['migrate', true, filled(), failingFor((n) => n % 600 === 300)],
    ['migrate', true, filled(), toNaN],
    ['migrate', true, filled(), { row: number, version: 2, migrate: ({ n }) => odd('x')(n) }],
    ['schema', true, filled({}, odd('x')), { row: number }],
    ['schema', true, filled(), { row: number, key: z.number().refine((n) => n % 600 !== 300) }],
    ['schema', false, filled({}, odd(undefined)), { row: z.object({ n: z.number().default(0) }) }],
    ['duplicate', false, filled({}, odd(5)), unique],
    ['duplicate', true, filled({}, odd(5)), { ...unique, row: number }],
    ['duplicate', true, filled(unique), { ...merging, row: number }],
    ['index', false, filled({}, odd({})), unique],
    ['index', true, filled({}, odd({})), { ...unique, row: z.any() }],
  ]) {
    const findings = [{ table: 'rows', kind, isFailure, rows: 2, keys: ['300', '900'] }]
    const expected = { state: isFailure ? 'failed' : 'passed', rows: 1_000, findings }
    const status = open(store, options, next).rehearse()
    t.has(status, expected, `${kind}: ${status.findings[0]?.message}`)
    t.equal(status.findings.length, 1)
  }
})

t.test('the size after a change is known before it', async (t) => {
  const store = filled({ indexes: { n: ['n'] } })
  const migrate = ({ n }) => ({ n: `number ${n}`, more: n })
  const options = { indexes: { n: ['n'], more: ['more'] }, version: 2, migrate }
  const tight = open(store, options, { tableBytes: 1.5 * store.bytes })
  const { state, findings, bytes } = tight.rehearse()
  tight.finish()
  t.same([state, findings[0].kind, tight.stored().version], ['failed', 'size', 1])
  open(store, options).finish()
  t.ok(Math.abs(bytes.used - store.bytes) < 200, `${bytes.used} is about ${store.bytes}`)
})

t.test('after a failure, no table is rewritten and the former code works', async (t) => {
  const store = new HeapRowStore()
  const former = { tables: { rows: { indexes: { n: ['n'] } }, good: {}, empty: {} } }
  open(store, {}, former).write(({ rows, good }) => {
    for (const each of [rows, good]) fill(1_000, (n) => ({ n }))({ rows: each })
  })
  const fine = failingFor(() => false)
  const tables = {
    rows: { ...former.tables.rows, ...failingFor((n) => n > 10) },
    good: fine,
    empty: fine,
  }
  const faulty = open(store, {}, { tables, ...next })
  faulty.finish()
  t.same([faulty.rows.get(1), faulty.good.get(1)], [{ n: 1.5 }, { n: 1.5 }])
  t.throws(() => faulty.rows.by('n').get(1.5), codeOf('MIGRATE'))
  for (const name of Object.keys(tables))
    t.throws(() => faulty.write((all) => all[name].set(-1, { n: 0 })), codeOf('MIGRATE'))
  faulty.write(({ rows }) => rows.delete(0))
  faulty.finish()
  const { rows, good, write } = open(store, {}, former)
  write(({ empty }) => empty.set(1, 1))
  t.same([rows.by('n').get(999), rows.size, good.get(1)], [{ n: 999 }, 999, { n: 1 }])
})

t.test('if most rows convert, a write raises the version but begins no rewrite', async (t) => {
  const { pair, write, read, install, failover } = await simulate()
  await write(fill(1_000, (n) => ({ n })))
  await install(withRows(failingFor((n) => n === 999)))
  await failover()
  await write(({ rows }) => rows.update(1, ({ n }) => ({ n: n + 1 })))
  const options = { idempotencyKey: 'k' }
  const last = write(({ rows }) => rows.update(999, (row) => row), options)
  t.equal(await failureOf(last), 'MIGRATE not-executed')
  await install(withRows({ version: 2, migrate: ({ n }) => ({ n: -n }) }))
  await failover()
  t.same(await pair.call('run', 2, options), { n: -999 })
  t.same(await read(({ rows }) => [rows.get(1), rows.get(2)]), [{ n: 2.5 }, { n: -2 }])
})

t.test('a standby also tries the rows that change later, and notices a repair', async (t) => {
  const { pair, write, read, install, switchover } = await simulate()
  await write(fill(1_000, (n) => ({ n })))
  await install(withRows(failingFor((n) => n < 0)))
  await pair.advance(200)
  t.same(faultsOf(pair), [])
  await write(({ rows }) => rows.set(5, { n: -1 }))
  await pair.advance(200)
  t.match(pair.faults, { length: 1, 0: { error: { ...codeOf('MIGRATE'), message: /first 5:/ } } })
  await write(({ rows }) => rows.delete(5))
  await pair.advance(1_000)
  await switchover()
  await pair.advance(100)
  await switchover()
  t.equal(await failureOf(read(({ rows }) => rows.get(1))), 'TABLE_VERSION executed')
})

t.test('a failed row counts once, however often it changes', async (t) => {
  const store = new HeapRowStore()
  open(store, {}).write(fill(2_500, (n) => ({ n })))
  const { database, stored } = open(
    store,
    failingFor((n) => n < 1_200),
    next,
  )
  const trial = new TableTrial(database, database.schema.get('rows'), stored())
  // Row 1,100 is beyond the failed rows whose keys are kept.
  for (const key of [0, 1_100]) {
    for (let count = 0; count < 40; count += 1) {
      trial.onChange(encodeKey(key), false)
      if (count === 20) trial.repeatIfDue()
      trial.advance(256)
    }
    t.has(trial.findings, [{ rows: 1_200, keys: ['0', '1', '2', '3', '4'] }], `row ${key}`)
    t.ok(trial.repeatIfDue(), 'another pass makes the count exact')
    while (trial.hasWork) trial.advance(256)
  }
})

t.test("a standby leaves the rehearsal of its primary's code to the primary", async (t) => {
  const { pair, write, read, install, failover } = await simulate()
  let runs = 0
  const migrate = (row, _from, key) => {
    if (key === 999 && ++runs) throw new Error('not this row')
    return row
  }
  await write(fill(1_000, (n) => ({ n })))
  await install(withRows({ version: 2, migrate }))
  await pair.advance(200)
  await failover()
  await write(({ rows }) => rows.delete(0))
  runs = 0
  await install(withRows({ version: 2, migrate }))
  await pair.advance(200)
  t.equal(runs, 0)
  await failover()
  await pair.advance(200)
  t.same([runs > 0, await read(({ rows }) => rows.get(1))], [true, { n: 1 }])
})

t.test('a row that changes after the pass can make an index pending', async (t) => {
  const indexes = { n: ['n'] }
  const { pair, write, read, install, failover } = await simulate(withRows({ indexes }))
  await write(fill(3_000, (n) => ({ n })))
  await install(withRows({ indexes, version: 2, migrate: ({ n }) => ({ n: Math.abs(n) }) }))
  await pair.advance(200)
  await write(({ rows }) => rows.set(2_999, { n: -5_000 }))
  await failover()
  t.same(await read(({ rows }) => [...rows.by('n').keys({ from: 4_000 })]), [2_999])
})

t.test('a migrate without fromVersion gets no row that an earlier rewrite has left', async (t) => {
  const back = { version: 3, migrate: ({ n }) => ({ n: n - 0.5 }) }
  const withLeftRow = () => {
    const store = filled()
    const second = open(
      store,
      failingFor((n) => n === 7),
    )
    second.rehearsal.accept('failures')
    second.finish()
    return store
  }
  for (const options of [back, { ...back, row: number }]) {
    const { rows, rehearse, stored } = open(withLeftRow(), options, next)
    t.has(rehearse(), { state: 'failed', findings: [{ kind: 'migrate', keys: ['7'] }] })
    t.throws(() => rows.get(7), codeOf('MIGRATE'))
    t.same([rows.get(8), stored().version], [{ n: 8 }, 2])
  }
  const migrate = (row, from) => (from === 1 ? row : back.migrate(row))
  const { rows, finish, stored } = open(withLeftRow(), { version: 3, migrate }, next)
  finish()
  t.same([rows.get(7), rows.get(8), stored().rewrite], [{ n: 7 }, { n: 8 }, undefined])
})

t.test('rows that are unreadable already do not hold a later deployment', async (t) => {
  const [store, options] = [filled(), failingFor((n) => n === 7)]
  const first = open(store, options)
  first.rehearsal.accept('failures')
  first.finish()
  t.has(open(store, options, next).rehearse(), { state: 'passed', findings: [{ keys: ['7'] }] })
})

t.test('older code takes a table back that has no rows', async (t) => {
  const store = new HeapRowStore()
  open(store, {})
  t.equal(
    open(
      store,
      failingFor(() => true),
    ).stored().version,
    2,
  )
  const { write, rows, stored } = open(store, {})
  write(() => rows.set(1, 1))
  t.equal(stored().version, 1)
})

t.test('a renamed table keeps its rows and indexes, for the former code too', async (t) => {
  const indexes = { n: ['n'] }
  const renamed = { tables: { clients: table({ indexes }) }, renamed: { rows: 'clients' } }
  const { pair, write, read, install, switchover } = await simulate(withRows({ indexes }))
  await write(fill(600, (n) => ({ n })))
  await install(renamed)
  await switchover()
  await write(({ clients }) => clients.set(600, { n: -1 }))
  await switchover()
  t.same(await write(({ rows }) => [rows.size, rows.by('n').get(-1)]), [601, { n: -1 }])
  await install({ tables: { clients: table({ indexes }), rows: table() } })
  await switchover()
  await write(({ rows }) => rows.set(1, 'the name is free again'))
  t.same(await read(({ clients, rows }) => [clients.size, rows.size]), [601, 1])
  await pair.assertWhole()
  t.same(faultsOf(pair), [])
})

t.test(
  'renamed can be added after a deployment without it, until the new table has rows',
  async (t) => {
    const [tables, renamed] = [{ clients: {} }, { rows: 'clients' }]
    for (const [isWritten, expected] of [
      [false, [1_000, 1]],
      [true, [1, 2]],
    ]) {
      const store = filled()
      open(store, {}, { tables }).write(({ clients }) => clients.set(1, 1), isWritten)
      const { clients, database } = open(store, {}, { tables, renamed })
      t.same([clients.size, database.catalog.tables.size], expected)
    }
  },
)

t.test("a service's migrate is reported if it has changed with the version", async (t) => {
  const first = { version: '1', migrate() {} }
  const { pair, write, install } = await simulate(first)
  await write(fill(1, String))
  await install({ ...first, version: '2' })
  await pair.advance(600)
  t.same(faultsOf(pair), [])
  await install({ version: '2', migrate: (_state, _version, { rows }) => void rows.delete(0) })
  await pair.advance(1_200)
  t.same(faultsOf(pair), ['MIGRATE'])
})

t.test('a table can get a third name after the rollback of a rename', async (t) => {
  const store = filled()
  const named = (name) => open(store, {}, { tables: { [name]: {} }, renamed: { rows: name } })
  t.same([named('second').second.size, open(store, {}).rows.size], [1_000, 1_000])
  t.same([named('third').third.size, open(store, {}).rows.size], [1_000, 1_000])
})
