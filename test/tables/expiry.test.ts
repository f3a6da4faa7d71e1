/** `expires`, in virtual time. */

import { table } from 'hotpair/service'
import t from 'tap'
import { codeOf, faultsOf, fill, scripted, simulate, withRows } from './support.js'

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
