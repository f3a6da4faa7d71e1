/** Which changes repeat a live query on tables. `live-model.test.ts` checks that none is missed. */

import crypto, { randomBytes } from 'node:crypto'
import { mock } from 'node:test'
import timersPromises, { setTimeout as sleep } from 'node:timers/promises'
import zlib, { gzipSync } from 'node:zlib'
import { table } from 'hotpair/service'
import t from 'tap'
import { z } from 'zod'
import { Dependents } from '#lib/tables/dependents.js'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { recordOf } from '#lib/tables/records.js'
import { collect } from '../service/live-support.js'
import { openServers } from '../service/support.js'
import { eventually } from '../support/timing.js'
import { fill, scripted, simulate, withRows } from './support.js'

/** The result makes a change, and returns the names of the queries that have run. */
async function follow(scripts, options = {}) {
  const ran = []
  const queries = { named: (tables, name, ctx) => ran.push(name) && scripts[name](tables, ctx) }
  const tables = withRows({ indexes: { group: ['group'] } }, { others: table() })
  const { pair, write } = await simulate({
    ...tables,
    queries,
    replicateGlobals: false,
    ...options,
  })
  await write(fill(20, (key) => ({ group: key % 2 })))
  for (const name of Object.keys(scripts)) collect(pair.connect().live('named', name))
  await pair.advance(300)
  return async (change) => {
    ran.length = 0
    await write(change)
    await pair.advance(200)
    return ran.sort().join()
  }
}

t.test('a write repeats only the queries that have read its place', async (t) => {
  const after = await follow({
    absent: ({ rows }) => rows.has(50),
    first: ({ rows }) => rows.values().next().value,
    last: ({ rows }) => [...rows.values({ reverse: true, limit: 2 })],
    odd: ({ rows }) => [...rows.by('group').values({ prefix: [1], limit: 3 })],
    size: ({ rows }) => rows.size,
  })
  t.equal(await after(({ others }) => others.set(0, 1)), '')
  t.equal(await after(({ rows }) => rows.set(17, { group: 0 })), '')
  t.equal(await after(({ rows }) => rows.set(0, { group: 2 })), 'first')
  t.equal(await after(({ rows }) => rows.set(2, { group: 1 })), 'odd')
  t.equal(await after(({ rows }) => rows.set(5, { group: 1, isNew: true })), '')
  t.equal(await after(({ rows }) => rows.set(50, { group: 1 })), 'absent,last,size')
})

t.test('time, randomness or no read of a table repeat a query after any change', async (t) => {
  const beside =
    (read) =>
    ({ rows }, ctx) => [rows.has(0), typeof read(ctx)]
  const volatile = {
    bytes: beside(() => randomBytes(1)),
    copy: beside((ctx) => ({ ...ctx })),
    date: beside(() => new Date()),
    dateCall: beside(() => Date()),
    dateNow: beside(() => Date.now()),
    format: beside(() => new Intl.DateTimeFormat().format(new Date())),
    hrtime: beside(() => process.hrtime.bigint()),
    nothing: () => 0,
    now: beside((ctx) => ctx.now),
    performance: beside(() => performance.now()),
    random: beside(() => Math.random()),
  }
  const steady = beside((ctx) => [ctx.caller, new Date(5)])
  for (const replicateGlobals of [false, true]) {
    const after = await follow({ ...volatile, steady }, { replicateGlobals })
    for (const _ of [1, 2]) {
      const ran = new Set((await after(() => {})).split(','))
      t.strictSame([...ran], Object.keys(volatile))
    }
  }
})

t.test('a read of the time is noticed if only a later run makes it', async (t) => {
  const later =
    (read) =>
    ({ rows }) =>
      rows.has(50) && typeof read()
  const after = await follow({
    compared: later(() => new Date() > new Date(5)),
    dateNow: later(() => Date.now()),
    returned: ({ rows }) => rows.has(50) && new Date(),
    steady: later(() => new Date(5).toISOString()),
  })
  t.equal(await after(() => {}), '')
  await after(({ rows }) => rows.set(50, { group: 0 }))
  const ran = new Set((await after(() => {})).split(','))
  t.strictSame([...ran], ['compared', 'dateNow', 'returned'])
})

t.test('live queries leave the globals alone between their runs', async (t) => {
  const holders = [globalThis, Date, Date.prototype, Math, crypto, process, process.hrtime]
  const describe = () => [
    ...[...holders, performance, Object.getPrototypeOf(performance)].flatMap((holder) =>
      Object.values(Object.getOwnPropertyDescriptors(holder))
        .map(({ value }) => value)
        .filter((value) => typeof value === 'function'),
    ),
    randomBytes,
  ]
  const queries = { dated: ({ rows }) => [rows.size, new Date() > new Date(0)] }
  const { pair, write } = await simulate({ ...withRows({}), queries })
  await write(() => {})
  const before = describe()
  const seen = collect(pair.connect().live('dated'))
  await pair.until(() => seen.length > 0)
  t.ok(before.every((each) => describe().includes(each)))

  mock.timers.enable({ apis: ['Date', 'setTimeout'], now: 5 })
  const random = mock.method(Math, 'random', () => 0.5)
  const mocked = describe()
  const more = collect(pair.connect().live('dated', 'new'))
  await write(fill(1, Number))
  await pair.until(() => seen.length > 1 && more.length > 0)
  const during = [Date.now(), mocked.every((each) => describe().includes(each))]
  random.mock.restore()
  mock.timers.reset()
  t.strictSame(during, [5, true])
  t.ok(before.every((each) => describe().includes(each)))
  t.equal(sleep, timersPromises.setTimeout, 'no named import has kept a mock')
})

t.test('a live query gives no named import the mock of another built-in module', async (t) => {
  const { pair } = await simulate({ ...withRows({}), queries: { size: ({ rows }) => rows.size } })
  const mocked = mock.method(zlib, 'gzipSync')
  const seen = collect(pair.connect().live('size'))
  await pair.until(() => seen.length > 0)
  mocked.mock.restore()
  t.equal(gzipSync, zlib.gzipSync)
})

t.test('a recheck finds the queries that read a variable, and only those', async (t) => {
  let variable = 0
  const ran = []
  const queries = {
    mixed: ({ rows }) => [rows.has(0), variable],
    pure: ({ rows }) => ran.push('pure') && rows.has(0),
  }
  const { pair, write } = await simulate({ ...withRows({}), queries })
  const after = async (ms) => {
    ran.length = 0
    await write(() => ++variable)
    await pair.advance(ms)
    return [[...new Set(views.map((seen) => seen.at(-1)[1]))], ran.length]
  }
  await write(() => {})
  const client = pair.connect()
  collect(client.live('pure'))
  const views = Array.from({ length: 100 }, (_, id) => collect(client.live('mixed', id)))
  await pair.advance(300)
  t.strictSame(await after(5_200), [[1], 1], 'one difference updates all of that name')
  t.strictSame(await after(200), [[2], 0])
  t.strictSame(await after(20_000), [[3], 1], 'rechecks end with the changes')
})

t.test('real members track reads, and results come from the real Date', async (t) => {
  const [{ define, on }, savedDate] = [scripted(), Date]
  let runCount = 0
  const queries = {
    quiet: ({ rows }) => ++runCount && [rows.get(0), ...rows.values({ prefix: ['none'] })],
    dated: ({ rows }) => [rows.get(1)?.n, Date === savedDate, new Date(5).constructor === Date],
  }
  const { primary, standby } = await openServers(t, define({ queries }))
  const { write } = on(primary)
  await write(({ rows }) => [rows.set(0, { list: [{}] }), rows.set(['other'], 1)])
  for (const [n, server] of [primary, standby].entries()) {
    const [quiet, dated] = [collect(server.live('quiet')), collect(server.live('dated'))]
    await eventually(() => quiet.length > 0 && dated.length > 0, 'the first results')
    await write(({ rows }) => rows.set(1, { n }))
    await eventually(() => dated.length > 1, 'the update')
    t.strictSame([runCount, dated[1]], [n + 1, [n, true, true]])
  }
})

t.test('the first row of a checked table shows a bound of the wrong type', async (t) => {
  const queries = { wrong: ({ rows }) => [...rows.keys({ prefix: '1' })] }
  const { pair, write } = await simulate({ ...withRows({ row: z.number() }), queries })
  await write(() => {})
  const seen = collect(pair.connect().live('wrong'))
  await pair.until(() => seen.length > 0)
  await write(fill(1, Number))
  await pair.advance(200)
  t.strictSame(seen, [[], 'TABLE_KEY'])
})

t.test('read sets that have no room cover their whole table', async (t) => {
  const dependents = new Dependents(new HeapRowStore())
  const touched = []
  const key = 'k'.repeat(2_000)
  const removals = Array.from({ length: 400 }, (_, at) => {
    const reads = dependents.createReadSet()
    for (let left = at === 0 ? 200 : 100; left > 0; left -= 1) reads.addKey(1, key)
    return dependents.add(reads, () => touched.push(at))
  })
  t.ok(dependents.bytes <= 64 * 2 ** 20)
  dependents.onChanges(recordOf(2, key, '') + recordOf(1, 'other', undefined))
  t.strictSame(
    [0, 1, 399].map((at) => touched.includes(at)),
    [true, false, true],
  )
  for (const remove of removals) remove()
  t.match(dependents, { bytes: 0, count: 0 })
})
