/** `expires`, in virtual time. */

import { defineService, table } from 'hotpair/service'
import t from 'tap'
import { z } from 'zod'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import {
  codeOf,
  faultsOf,
  fill,
  filled,
  importTo,
  open,
  scripted,
  simulate,
  withRows,
} from './support.js'

const note = ({ log }, [key, row], ctx) =>
  void log.update(key, (all) => [...all, ctx.now - row.until], [])
const expiring = (onExpire?, more = {}) =>
  withRows({ expires: { field: 'until', onExpire }, ...more }, { log: table() })
const keys = ({ rows }) => [...rows.keys()]
const fillDue =
  (count, inMs = 0) =>
  (tables, ctx) =>
    fill(count, () => ({ until: ctx.now + inMs }))(tables)
const sizeOf = (pair) => pair.state(pair.primary)?.rows.size

t.test('dates and milliseconds expire on time, unless they are renewed', async (t) => {
  const { pair, write, read } = await simulate(expiring(note))
  await write(({ rows }, { now }) => {
    const times = [now + 2_000, new Date(now + 700), now + 700, null, undefined, Infinity]
    for (const [key, until] of times.entries()) rows.set(key, { until })
  })
  await pair.advance(650)
  await write(({ rows }, { now }) => rows.set(2, { until: now + 60_000 }))
  await pair.advance(1_500)
  t.strictSame(await read(keys), [2, 3, 4, 5])
  t.strictSame(await read(({ log }) => [...log.values()].map(([late]) => late >= 0 && late < 20)), [
    true,
    true,
  ])
  await t.rejects(
    write(({ rows }) => rows.set(9, { until: '2027-01-01' })),
    codeOf('TABLE_KEY'),
  )
})

t.test("the service's onExpire handles the rows of the table that it names", async (t) => {
  const { pair, write, read } = await simulate({ ...expiring(), onExpire: { rows: note } })
  await write(({ rows }, { now }) => rows.set(1, { until: now + 100 }))
  await pair.advance(200)
  t.strictSame(await read(({ rows, log }) => [rows.size, [...log.keys()]]), [0, [1]])
  for (const [service, onExpire, key] of [
    [expiring(), note, 'onExpire'],
    [expiring(), { log: note }, 'onExpire.log'],
    [expiring(), { absent: note }, 'onExpire.absent'],
    [expiring(), { rows: 1 }, 'onExpire.rows'],
    [expiring(), { rows: async () => {} }, 'onExpire.rows'],
    [expiring(note), { rows: note }, 'onExpire.rows'],
    [{ init: () => ({}), commands: {} }, {}, 'onExpire'],
  ])
    t.throws(() => defineService({ commands: {}, ...service, onExpire }), {
      code: 'ERR_HOTPAIR_CONFIG',
      key,
    })
})

t.test('each row expires once through failovers and a switchover', async (t) => {
  const { pair, write, read, failover, switchover } = await simulate(expiring(note))
  await write((tables, { now }) => fill(3_000, (key) => ({ until: now + 500 * (key % 3) }))(tables))
  for (const [at, change] of [failover, switchover, failover].entries()) {
    await pair.until(() => sizeOf(pair) < 3_000 - 1_000 * at)
    await change()
  }
  await pair.until(() => sizeOf(pair) === 0)
  t.strictSame(await read(({ log }) => [log.size, [...log.values()].flat().length]), [3_000, 3_000])
  t.strictSame(faultsOf(pair), [])
  await pair.assertWhole()
})

t.test('a failed row stays and is tried again, while the others expire', async (t) => {
  let isBroken = true
  const onExpire = (tables, [key, row], ctx) => {
    note(tables, [key, row], ctx)
    if (isBroken && key === 0) throw new Error('not yet')
    if (isBroken && key === 5) tables.rows.set(key, row)
  }
  const { pair, write, read } = await simulate(expiring(onExpire))
  await write(fillDue(10))
  await pair.advance(2_000)
  t.strictSame(
    [await read(keys), await read(({ log }) => log.size), faultsOf(pair)],
    [[0, 5], 8, ['HANDLER']],
  )
  isBroken = false
  await pair.until(() => sizeOf(pair) === 0)
})

t.test('many failing rows hold up no other row', async (t) => {
  const onExpire = (_tables, [key]) => {
    if (typeof key === 'number') throw new Error('its show is gone')
  }
  const { pair, write, read } = await simulate(expiring(onExpire))
  await write(fillDue(3_000))
  for (const waitMs of [0, 1_100]) {
    await pair.advance(waitMs)
    await write(({ rows }, { now }) => [
      rows.set('later', { until: now + 1 }),
      rows.set('now', { until: 0 }),
    ])
    await pair.advance(300)
    t.strictSame(await read(({ rows }) => [rows.size, rows.has('later'), rows.has('now')]), [
      3_000,
      false,
      false,
    ])
  }
})

t.test('a row stays until both pair time and the wall clock have passed its time', async (t) => {
  for (const stepMs of [-2_000, 2_000]) {
    const { pair, write } = await simulate(expiring())
    await write(fillDue(1, 1_000))
    pair.clock.wallAtStart += stepMs
    await pair.advance(Math.max(0, -stepMs) + 900)
    t.equal(sizeOf(pair), 1)
    await pair.advance(400)
    t.equal(sizeOf(pair), 0)
  }
})

t.test('a time in seconds, and 1970 made from nothing, are refused', async (t) => {
  const expires = { field: 'until' }
  const row = z.object({ until: z.coerce.date().optional() })
  const checked = open(new HeapRowStore(), { row, expires })
  const set = ({ write }, until) => write(({ rows }) => rows.set(1, { until }))
  for (const until of [1_800_000_000, new Date(1_800_000_000), null, false])
    t.throws(() => set(checked, until), codeOf('TABLE_KEY'), String(until))
  t.throws(() => set(open(new HeapRowStore(), { expires }), 1_800_000_000), codeOf('TABLE_KEY'))
  t.throws(() => importTo(checked, ['{"key":1,"row":{"until":1800000000}}']), codeOf('TABLE_KEY'))
  importTo(checked, ['{"key":"never","row":{"until":null}}'])
  t.strictSame(checked.rows.get('never'), {}, 'an import leaves the null out')
  for (const until of [0, 1, new Date(0), '2000-01-01', undefined])
    t.doesNotThrow(() => set(checked, until), String(until))
  const migrated = { row, expires, version: 2, migrate: (old) => old }
  t.equal(
    open(
      filled({}, () => ({ until: null })),
      migrated,
    ).rehearse().state,
    'failed',
  )
})

t.test('the rehearsal tries a new expires on the stored times', async (t) => {
  const indexes = { until: ['until'] }
  const expires = { field: 'until' }
  for (const until of ['2027-01-01', 1_800_000_000]) {
    const findingOf = (store, options, code) =>
      open(store, options, { code }).rehearse().findings[0]
    const storeWith = (options) => filled(options, () => ({ until }))
    const checked = { row: z.any(), indexes, expires }
    t.match(findingOf(storeWith({}), { expires }, 'next'), { isFailure: false, rows: 1_000 })
    t.match(findingOf(storeWith({}), checked, 'next'), { isFailure: true })
    const store = storeWith({ indexes })
    t.match(findingOf(store, checked, 'next'), { isFailure: true }, 'with an index of its own')
    t.match(findingOf(store, checked, 'later'), { isFailure: false }, 'once it has served')
  }
})

t.test('stored times in seconds do not expire', async (t) => {
  const { pair, write, read, install, switchover } = await simulate(withRows())
  await write(fill(3, (key) => ({ until: [1_800_000_000, 0, new Date(1_800_000_000)][key] })))
  await install(expiring())
  await switchover()
  await pair.advance(1_000)
  t.strictSame(await read(keys), [0, 2])
})

t.test('its effects run once, and leave room for those of commands', async (t) => {
  const mailed = []
  const { pair, write } = await simulate(
    {
      ...expiring((_, [key], ctx) => ctx.start('mail', key)),
      effects: { mail: { run() {}, concurrency: 1 } },
      limits: { effects: 40 },
    },
    { effects: { mail: (key) => void mailed.push(key) } },
  )
  await write(fillDue(200))
  await pair.until(() => sizeOf(pair) === 0)
  await pair.assertWhole()
  t.strictSame([mailed.length, new Set(mailed).size, faultsOf(pair)], [200, 200, []])
})

t.test('full tables expire, also if onExpire adds more than it frees', async (t) => {
  const archive = ({ log }, [key]) => log.set(key, 'x'.repeat(60))
  const { pair, write } = await simulate({ ...expiring(archive), limits: { tableBytes: 20_000 } })
  await write(
    (tables, ctx) => void t.throws(() => fillDue(1_000)(tables, ctx), codeOf('TABLES_FULL')),
  )
  await pair.until(() => sizeOf(pair) === 0)
})

t.test('it begins and ends with the code of the primary', async (t) => {
  const { pair, write, install, switchover } = await simulate(withRows())
  await write(fillDue(600))
  await install(expiring())
  await pair.advance(1_000)
  t.equal(sizeOf(pair), 600)
  await switchover()
  await pair.until(() => sizeOf(pair) === 0)
  await switchover()
  await write(fillDue(5))
  await install(withRows())
  await pair.advance(1_000)
  t.equal(sizeOf(pair), 5)
  t.strictSame(pair.wholeState(pair.primary).rows.database.catalog.tables.get('rows').indexes, [])
})

t.test('a migrate that moves the time is applied first', async (t) => {
  const { pair, write, read, install, failover } = await simulate(withRows())
  await write((tables, { now }) =>
    fill(600, (key) => ({ until: now / 1_000 + 3_600 * key }))(tables),
  )
  await install(
    expiring(undefined, { version: 2, migrate: { 2: ({ until }) => ({ until: 1_000 * until }) } }),
  )
  await failover()
  await pair.advance(2_000)
  t.strictSame(await read(({ rows }) => [rows.size, rows.has(0)]), [599, false])
})

t.test('mistakes in the option are refused, and no caller can run an expiry', async (t) => {
  const mistakes = [
    'until',
    {},
    { field: 'a.b' },
    { field: 'a', onExpired() {} },
    { field: 'a', async onExpire() {} },
  ]
  for (const expires of mistakes)
    t.throws(() => scripted().define(withRows({ expires })), codeOf('CONFIG'))
  const { pair } = await simulate(expiring())
  for (const name of ['(expiry)', '(import)'])
    await t.rejects(pair.call(name), codeOf('UNKNOWN_COMMAND'))
})
