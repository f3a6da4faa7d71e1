/** What an operator sees of a service with tables, and which changes of role are allowed. */

import { OperatorClient, serveOperator } from 'hotpair/operator'
import { table } from 'hotpair/service'
import t from 'tap'
import { statusText } from '#lib/cli/commands/status.js'
import { judge } from '#lib/health/verdict.js'
import { printableData } from '#lib/util/printable.js'
import { failureOf, openAlone, openServer, openServers } from '../service/support.js'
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
const verdictOf = (...servers) => judge(servers.map(({ member }) => member.status()))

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
  const migrate = (row, _version, key) => {
    if (key !== 1_000) return negate(row)
    setImmediate(() => seen.push(kindsOf(faulty), tableOf(faulty)))
    throw new Error('not this row')
  }
  const tableOf = ({ member }) => member.status().service.database.tables[0]
  const faulty = await restart(standby, withRows({ version: 2, migrate, indexes }))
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
  // The build stops when the primary's tables are full.
  const { primary, standby, restart } = await openFilled(t, 3_000, { tableBytes: 120_000 })
  const next = await restart(standby, withRows({ indexes: { group: ['group'] } }))
  await untilKinds(next, 'index-pending')
  t.has(next.member.status(), { role: 'standby', canServe: false })
  await on(primary).write(({ rows }) =>
    Array.from(rows.keys({ from: 100 }), (key) => rows.delete(key)),
  )
  await eventually(() => verdictOf(primary, next).state === 'ok')
})
