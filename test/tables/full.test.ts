/** Full tables can be emptied, and builds and rewrites give way to writes. */

import { table } from 'hotpair/service'
import t from 'tap'
import { openRowStore } from '#lib/native/row-store.js'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { parseSchema } from '#lib/tables/schema.js'
import { namesOfSchema } from '#lib/tables/versions.js'
import { failureOf } from '../service/support.js'
import { codeOf, faultsOf, fill, filled, open, simulate, withRows } from './support.js'

const indexed = { indexes: { n: ['n'] } }
const large = 'x'.repeat(1_000)

t.test(
  'a handler that frees more than it adds succeeds, with the effects of one run',
  async (t) => {
    const finish = ({ rows, receipts }, ctx) => {
      const [key] = rows.keys({ limit: 1 })
      ctx.start('mail', key)
      ctx.send(Buffer.from(`${key}`))
      for (let part = 0; part < 4; part += 1) receipts.set([key, part], large)
      for (const each of rows.keys({ limit: 5 })) rows.delete(each)
    }
    const parts = {
      ...withRows({}, { receipts: table() }),
      limits: { tableBytes: 12_000 },
      effects: { mail: { run() {}, done() {} } },
      onTimer: (tables, _timer, ctx) => finish(tables, ctx),
      deliver() {},
    }
    const mailed = []
    const { pair, write, read } = await simulate(parts, {
      effects: { mail: (key) => mailed.push(key) },
    })
    await write(fill(11, () => large))
    const growing = write(
      ({ rows, receipts }) => fill(2, () => large)({ rows: receipts }) ?? rows.delete(0),
    )
    t.equal(await failureOf(growing), 'TABLES_FULL not-executed')
    const caught = write(({ receipts }) => {
      t.throws(() => receipts.set(1, large), codeOf('TABLES_FULL'))
      throw new Error('its own error')
    })
    t.equal(await failureOf(caught), 'HANDLER executed')
    await write((_, ctx) => ctx.setTimer('t', 0))
    await pair.advance(10)
    await write(finish)
    await pair.assertWhole()
    t.same([await read(({ rows }) => rows.size), mailed, pair.delivered.length], [1, [0, 5], 2])
    t.same(faultsOf(pair), [])
  },
)

t.test("a standby's index is built only while it leaves room for writes", async (t) => {
  const store = filled()
  const bytes = store.bytes
  const peer = { names: new Set(namesOfSchema(parseSchema({ rows: indexed }))) }
  const { finish, write, stored } = open(store, {}, { peer, tableBytes: 1.5 * bytes })
  finish()
  t.same([stored().indexes, store.bytes], [[], bytes])
  write(({ rows }) => Array.from(rows.keys({ from: 600 }), (key) => rows.delete(key)))
  finish()
  t.equal(store.count(stored().indexes[0].space), 600)
  peer.names = undefined
  for (let n = 600; n < 1_400; n += 1) {
    write(({ rows }) => rows.set(n, { n }))
    finish()
  }
  t.same(stored().indexes, [])
})

t.test('a rewrite that outgrows the tables stops, and goes on after deletions', async (t) => {
  const store = filled(indexed)
  const tableBytes = 1.5 * store.bytes
  const migrate = ({ n }) => ({ n: -n, padding: 'x'.repeat(40) })
  const primary = open(store, { ...indexed, version: 2, migrate }, { tableBytes })
  const { rows, write, finish, maintenance } = primary
  primary.rehearsal.accept('failures')
  finish()
  t.ok(store.bytes <= 0.95 * tableBytes && store.bytes > 0.94 * tableBytes)
  t.has([maintenance.stall, maintenance.hasPendingIndex], [codeOf('TABLES_FULL'), false])
  t.throws(() => rows.by('n').get(0), codeOf('TABLES_FULL'))
  write(() => rows.set(-1, { n: 1 }))
  write(() => Array.from(rows.keys({ from: 500 }), (key) => rows.delete(key)))
  finish()
  t.same([...rows.by('n').keys({ limit: 1 })], [499])
})

t.test('in full tables, an index that a purge needs is built in the reserve', async (t) => {
  const store = filled({}, (n) => ({ n, text: 'x'.repeat(100) }))
  const { rows, finish } = open(store, indexed, { tableBytes: store.bytes })
  finish()
  t.equal(rows.by('n').get(999).n, 999)
})

t.test('the former values of large deletions leave the heap, and can be restored', async (t) => {
  const opened = []
  const openStore = () => opened[opened.push(new HeapRowStore()) - 1]
  const store = new HeapRowStore()
  const { write, rows } = open(store, indexed, { openStore })
  for (let n = 0; n < 100; n += 1) write(() => rows.set(n, { n, text: large.repeat(100) }))
  const digest = store.digest()
  write(() => {
    for (const key of rows.keys()) rows.delete(key)
    rows.set(99, 'new')
    t.ok(opened[0].bytes > 5e6)
  }, false)
  t.equal(store.digest(), digest)
  t.throws(() => opened[0].count(0), codeOf('CLOSED'))
})

t.test("the store's own memory is limited too", async (t) => {
  const store = openRowStore()
  t.teardown(() => store.close())
  const memoryBytes = 4e6
  const { write, rows } = open(store, {}, { tableBytes: memoryBytes, memoryBytes })
  const keyOf = (n) => 'k'.repeat(990) + (Math.imul(n, 2_654_435_761) >>> 0)
  t.throws(() => {
    for (let n = 0; n < 5_000; n += 1) write(() => rows.set(keyOf(n), 1))
  }, codeOf('TABLES_FULL'))
  t.ok(store.memoryBytes < 1.01 * memoryBytes && store.bytes < 0.8 * memoryBytes)
  t.ok(write(() => rows.delete(keyOf(0))))
})

t.test('code that is older than a table builds no index of it in the reserve', async (t) => {
  const store = filled({ version: 2, migrate: (row) => row }, (n) => ({ n, text: 'x'.repeat(100) }))
  const { bytes } = store
  const peer = { names: new Set(namesOfSchema(parseSchema({ rows: indexed }))) }
  const { finish, stored } = open(store, indexed, { peer, tableBytes: bytes })
  finish()
  t.same([stored().indexes, store.bytes], [[], bytes])
})
