// suite: integration
/** What an operator sees of a service with tables, and which changes of role are allowed. */

import { OperatorClient, serveOperator } from 'hotpair/operator'
import { table } from 'hotpair/service'
import t from 'tap'
import { z } from 'zod'
import { statusText } from '#lib/cli/commands/status.js'
import { judge } from '#lib/health/verdict.js'
import { printableData } from '#lib/util/printable.js'
import { failureOf, openAlone, openServer, openServers } from '../service/support.js'
import { hotpair } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'
import { fill, scripted } from '../tables/support.js'

const { define, on } = scripted()
const withRows = (options) => define({ tables: { rows: table(options) } })

/** The host's load may cause other problems. */
function kindsOf({ member }): string[] {
  const status = member.status()
  const own = status.problems.filter((each) => each.member === status.member)
  return own.map(({ kind }) => kind).filter((kind) => !/^(loop|memory|overl)/.test(kind))
}

const untilKinds = (server, kinds: string) =>
  eventually(() => kindsOf(server).join() === kinds, `the problems are '${kinds}'`)
const untilRehearsed = ({ member }) =>
  eventually(() => member.status().service.database.rehearsal?.isComplete, 'all rows are tried')
const verdictOf = (...servers) => judge(servers.map(({ member }) => member.status()))

async function operatorOf(t, { member }) {
  const operator = await serveOperator(member, { listen: '127.0.0.1:0' })
  t.teardown(() => operator.close())
  return Object.assign(new OperatorClient(new URL(operator.url), undefined), { href: operator.url })
}

async function openFilled(t, count: number, limits = {}) {
  const { primary, standby, ports } = await openServers(t, define({ limits }))
  await on(primary).write(fill(count, (key) => ({ group: Math.max(1, key) })))
  const restart = async (server, service) => {
    await server.close()
    const next = await openServer(t, service, [server.member.status().member, ports])
    await soon(next.member.until('paired'), 'it is paired')
    return next
  }
  return { primary, standby, restart }
}

t.test('tables appear in the status and the metrics, whatever their names', async (t) => {
  const name = 'a"\\\n\x1b'
  const tables = { [name]: table({ indexes: { [name]: { fields: ['id'], unique: true } } }) }
  const server = await openAlone(t, define({ tables, limits: { tableBytes: 2 ** 20 } }))
  const operator = await serveOperator(server.member, { listen: '127.0.0.1:0' })
  t.teardown(() => operator.close())
  const { write } = on(server)
  const put = (id) => write((all) => all[name].set(id, { id, text: 'x'.repeat(300_000) }))
  for (const id of [1, 2, 3]) await put(id)
  t.same(kindsOf(server), ['tables-high'])
  t.equal(await failureOf(put(4)), 'TABLES_FULL not-executed')
  t.same(kindsOf(server), ['tables-full'])
  t.ok(server.member.status().canServe)

  const pair = await new OperatorClient(new URL(operator.url), undefined).status()
  const text = statusText(printableData(pair), { failures: [], hasColour: false })
  t.match(text, /^a"\\\\n\\u001b +3 +1 +a\S+ \(unique\)$/m)
  const metrics = await (await fetch(`${operator.url}/metrics`)).text()
  t.match(metrics, 'hotpair_table_rows{table="a\\"\\\\\\n\x1b",pair="test",member="a"} 3\n')
  t.match(metrics, /^hotpair_table_index_ready\{.*\} 1$/m)
  t.match(metrics, /^hotpair_service_limit\{resource="tableBytes".*\} 1048576$/m)

  await write((all) => all[name].delete(1))
  t.same(kindsOf(server), [])
  const size = () => server.member.read((all) => all[name].size)
  t.equal(size(), 2)
  await server.close()
  t.same([size(), server.member.status().service.database], [undefined, undefined])
})

t.test('the warnings of a new expires and a new default outlast the handover', async (t) => {
  for (const [options, message] of [
    [{ expires: { field: 'group' } }, /3 rows of table "rows": the new expires has deleted/],
    [{ row: z.looseObject({ isNew: z.boolean().default(false) }) }, /3 rows .* raise the version/],
  ]) {
    const { primary, standby, restart } = await openFilled(t, 3)
    const next = await restart(standby, withRows(options))
    await untilRehearsed(next)
    await restart(primary, withRows(options))
    await on(next).write(() => {})
    await untilKinds(next, 'rehearsal-warning')
    t.match(
      next.member.status().problems.find(({ kind }) => kind === 'rehearsal-warning'),
      { message },
    )
  }
})

t.test('older code gets the primary role only if nothing better is left', async (t) => {
  const { primary: older, standby, restart } = await openFilled(t, 3)
  const second = withRows({ version: 2, migrate: (row) => row })
  const newer = await restart(standby, second)
  await eventually(() => verdictOf(older, newer).state === 'ok')
  t.equal(newer.member.status().mixed.compared, undefined)
  await older.member.switchover()
  await on(newer).write(({ rows }) => rows.delete(0))
  await t.rejects(newer.member.switchover(), { code: 'ERR_HOTPAIR_SWITCHOVER_STATE' })
  t.has(verdictOf(newer), { state: 'at-risk', failover: 'no', canSwitchOver: false })
  await untilKinds(older, 'standby-unusable')
  t.same(
    [older, newer].map(({ member }) => member.status().canServe),
    [false, true],
  )

  const alsoOlder = await restart(newer, withRows({}))
  await untilKinds(alsoOlder, 'code-outdated')
  await eventually(() => verdictOf(older, alsoOlder).canSwitchOver)
  t.has(verdictOf(older, alsoOlder), { state: 'at-risk', remedy: undefined })
  t.same(
    [older, alsoOlder].map(({ member }) => member.status().canServe),
    [true, true],
  )

  const fixed = await restart(alsoOlder, second)
  await eventually(() => verdictOf(older, fixed).remedy === 'switchover')
  await older.member.switchover()
  const last = await restart(older, second)
  await eventually(() => verdictOf(fixed, last).state === 'ok')
})

t.test('a pending index, duplicates and failed rows are reported while they last', async (t) => {
  const { primary, standby, restart } = await openFilled(t, 3_000)
  const indexes = { group: { fields: ['group'], unique: true } }
  const negate = ({ group }) => ({ group: -group })
  const seen = []
  let isAccepted = false
  const migrate = (row, _version, key) => {
    if (key !== 1_000) return negate(row)
    if (isAccepted) setImmediate(() => seen.push(kindsOf(faulty), tableOf(faulty)))
    throw new Error('not this row')
  }
  const tableOf = ({ member }) => member.status().service.database.tables[0]
  const faulty = await restart(standby, withRows({ version: 2, migrate, indexes }))
  await untilRehearsed(faulty)
  await (await operatorOf(t, faulty)).acceptRehearsal({})
  isAccepted = true
  await primary.member.switchover()
  await eventually(() => seen.length > 0)
  await primary.close()
  await untilKinds(faulty, 'index-duplicates,migrate-failed')
  t.has(seen, [
    ['standby-unusable', 'index-pending', 'migrate-failed'],
    { isRewriting: true, indexes: [{ isReady: false }] },
  ])
  t.has(tableOf(faulty), { version: 2, failedRows: 1, indexes: [{ hasDuplicates: true }] })
  await on(faulty).write(({ rows }) => rows.delete(0))
  await untilKinds(faulty, 'migrate-failed')
  const fixed = await restart(primary, withRows({ version: 2, migrate: negate, indexes }))
  await eventually(() => verdictOf(faulty, fixed).canSwitchOver)
  t.equal(verdictOf(faulty, fixed).state, 'at-risk')
  await faulty.member.switchover()
  await eventually(() => !tableOf(fixed).isRewriting && verdictOf(faulty, fixed).state === 'ok')
  t.equal(tableOf(fixed).failedRows, 0)
})

t.test('a standby is in sync but not ready until its index is built', async (t) => {
  // The index does not fit the primary's tables.
  const [limits, tables] = [{ tableBytes: 120_000 }, { rows: table({ indexes: { g: ['group'] } }) }]
  const { primary, standby, restart } = await openFilled(t, 3_000, limits)
  const next = await restart(standby, define({ tables, limits }))
  await untilKinds(next, 'rehearsal-failed')
  t.has(next.member.status(), { role: 'standby', canServe: false })
  await on(primary).write(({ rows }) =>
    Array.from(rows.keys({ from: 100 }), (key) => rows.delete(key)),
  )
  await eventually(() => verdictOf(primary, next).state === 'ok')
})

t.test('a failed rehearsal holds a switchover until an operator accepts it', async (t) => {
  const { primary, standby, restart } = await openFilled(t, 600)
  const migrate = (row, _version, key) => (key % 100 === 7 ? row.x.y : row)
  const next = await restart(standby, withRows({ version: 2, migrate }))
  const { href } = await operatorOf(t, next)
  const id = next.member.status().member
  const run = (...flags) => hotpair(t, ['rehearsal', href, ...flags])
  await untilRehearsed(next)
  await untilKinds(next, 'rehearsal-failed')
  await eventually(() => !verdictOf(primary, next).canSwitchOver)
  t.equal((await fetch(`${href}/readyz`)).status, 503)
  await t.rejects(primary.member.switchover(), { code: 'ERR_HOTPAIR_SWITCHOVER_STATE' })
  t.match(await run(), { code: 1, out: /in 6 rows of table "rows".*\n +keys: 7, 107, 207/ })
  t.match(await run('--accept', '--reason', 'test data'), { code: 0, out: `member ${id}` })
  t.match(await run('--accept'), { code: 1 })
  t.equal(JSON.parse((await run('--json')).out)[id].state, 'accepted')
  t.match(await (await fetch(`${href}/events`)).text(), /accept-rehearsal.*test data/)
  await eventually(() => verdictOf(primary, next).canSwitchOver)
  await primary.member.switchover()
  await eventually(() => kindsOf(next).includes('migrate-failed'))
})

t.test('an undeclared table with rows and an undeclared unique index are warnings', async (t) => {
  const indexes = { group: { fields: ['group'], unique: true } }
  const both = define({ tables: { rows: table({ indexes }), old: table() } })
  const { primary, standby, ports } = await openServers(t, both)
  await on(primary).write(({ old }) => old.set(1, 1))
  await standby.close()
  const next = await openServer(t, withRows({}), [standby.member.status().member, ports])
  await soon(next.member.until('paired'), 'it is paired')
  await primary.member.switchover()
  await untilKinds(next, 'table-undeclared,index-undeclared')
  await eventually(() => verdictOf(primary, next).state === 'ok')
  await next.member.switchover()
  await on(primary).write(({ old }) => old.delete(1))
  await eventually(() => !kindsOf(next).includes('table-undeclared'))
  t.same(kindsOf(primary), [])
})

t.test('kept work is a problem until it has run', async (t) => {
  const server = await openAlone(
    t,
    define({
      limits: { tableBytes: 100_000 },
      onTimer: ({ rows }) => rows.set('timer', 'x'.repeat(60_000)),
    }),
  )
  const { write, read } = on(server)
  await write(({ rows }, ctx) => {
    rows.set('first', 'x'.repeat(70_000))
    ctx.setTimer('later', 1)
  })
  await eventually(() => kindsOf(server).includes('work-kept'))
  await write(({ rows }) => rows.delete('first'))
  await eventually(() => !kindsOf(server).includes('work-kept'))
  t.same(await read(({ rows }) => [...rows.keys()]), ['timer'])
})
