/** Probes of tables, in simulated pairs. */

import { isPairError } from 'hotpair'
import { defineService, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { peerOf } from '../../support/process-pair.js'
import { plain } from '../0.2.0/support.js'
import { outcomeOf, recordValue } from '../0.3.0/support.js'
import { recordErrorCode, recordOptions, recordProperties } from '../facts.js'
import { anything, recorderOf, reinstall } from './support.js'

export async function tableOptions(_, released: readonly string[]): Promise<void> {
  const define = (options, more?) =>
    defineService({ tables: { rows: table(options) }, commands: {}, ...more })
  await recordOptions(released, 'with tables,', (more) => define(undefined, more))
  await recordOptions(released, 'service limit', (limits) => define(undefined, { limits }))
  await recordOptions(released, 'table', (options) =>
    define({ ...options, ...(options.version > 1 && { migrate: (row) => row }) }),
  )
  const indexes = Object.fromEntries([...'abcdefghijklmnop'].map((name) => [name, [name]]))
  await recordErrorCode('a table with 16 indexes', () => define({ indexes }))
}

export async function tableCalls(): Promise<void> {
  const indexes = { place: ['city', 'age'], email: { fields: ['email'], unique: true } }
  const tables = { rows: table(), users: table({ indexes }) }
  const run = recorderOf(
    await simulateService({ ...anything, tables, limits: { tableBytes: 2 ** 24 } }),
  )
  await run('Table', ({ rows, users }) => {
    recordProperties('Table', rows)
    recordProperties('TableIndex', users.by('place'))
  })
  await keysAndRows(run)
  await indexEntries(run)
  await run('tables: a key of 1,000 characters and a row of 1,000,000', ({ rows }) => {
    rows.set('k'.repeat(1_000), 'x'.repeat(1e6))
    return rows.delete('k'.repeat(1_000))
  })
  await run('tables: a transaction of 8,000,000', ({ rows }) => {
    for (let n = 0; n < 8; n++) rows.set([n], 'x'.repeat(1e6))
  })
  await run('tables: a caught error', ({ rows }) => {
    try {
      return rows.update('none', (row) => row)
    } catch (thrown) {
      return [thrown.code, isPairError(thrown)]
    }
  })
  await run('tables: a write in a query', ({ rows }) => rows.set(1, 1), 'query')
  await run('tables: virtual time', (_, __, { now }) => Date.now() === now)
}

async function keysAndRows(run): Promise<void> {
  await run('tables: the order of keys', ({ rows }) => {
    const texts = ['🙂', '\uffff', 'ab', 'a', 'B', '1']
    for (const key of [['a', 1], ['a'], ...texts, new Date(1), 1n, -1n, 10, 9, -0]) rows.set(key, 1)
    return [...rows.keys()]
  })
  for (const options of [
    { from: 9, to: 1n },
    { prefix: 'a' },
    { prefix: ['a'] },
    { prefix: 'a', reverse: true },
    { from: 'a', limit: 2 },
    { to: 10, reverse: true, limit: 1 },
    { limit: 0 },
  ]) {
    const label = `tables: keys(${JSON.stringify(plain(options))})`
    await run(label, ({ rows }) => [...rows.keys(options)], 'query')
  }
  await run('tables: methods', ({ rows }) => [
    rows.set(0, 2),
    rows.get(0),
    rows.has(1),
    rows.update(1, (n) => n + 1, 5),
    rows.delete(1),
    rows.delete(1),
    rows.size,
    [...rows.range({ limit: 1 })],
    [...rows.values({ limit: 1 })],
    [...rows][0],
  ])
  await run('tables: a row of every type', ({ rows }) => {
    const by = new Map([[1, new Set([Number.NaN])]])
    rows.set('r', { n: 1n, at: new Date(0), by, scan: Buffer.of(1), none: undefined })
    return [rows.get('r'), Object.isFrozen(rows.get('r'))]
  })
  await run('tables: an iteration sees the changes ahead', ({ rows }) =>
    Array.from(rows.keys({ to: 11 }), (key) => {
      if (key === 0) {
        rows.delete(9)
        rows.set(5, 1)
      }
      return key
    }),
  )
}

async function indexEntries(run): Promise<void> {
  await run('tables: the order of an index', ({ users }) => {
    const cities = ['Oslo', 'Oslofjord', 'Oslo', 'Oslo', 'Oslo', true, false, null, 1]
    const ages = [30, 1, 18, 18]
    for (const [key, city] of cities.entries())
      users.set(key, { city, age: ages[key], email: key === 0 ? 'ann' : undefined })
    return [...users.by('place').keys()]
  })
  for (const options of [
    { prefix: ['Oslo'] },
    { prefix: 'Oslo' },
    { from: ['Oslo', 18], to: ['Oslo', 30] },
    { prefix: ['Oslo'], from: ['Oslo', 18, 3], limit: 2 },
    { prefix: ['Oslo'], reverse: true },
  ]) {
    const label = `tables: an index's keys(${JSON.stringify(options)})`
    await run(label, ({ users }) => [...users.by('place').keys(options)], 'query')
  }
  const read = ({ users }) => [
    users.by('email').get('ann'),
    users.by('place').get(['Oslo', 18]),
    [...users.by('email').range({ prefix: ['ann'] })],
  ]
  await run("tables: an index's get and range", read, 'query')
}

export async function tableMigrations(): Promise<void> {
  const pair = await simulateService({ init: () => ({ total: 7 }), commands: {} })
  const [first, second] = [peerOf(pair.primary), pair.primary]
  const all = ({ rows }) => [...rows]
  const deploy = async (member, options, migrate?) => {
    const code = { commands: { all }, queries: { all }, tables: { rows: table(options) } }
    await reinstall(pair, member, {
      service: { ...code, version: '2', ...(migrate && { migrate }) },
    })
    if (pair.primary !== member) await pair.switchover()
    await pair.until(() => pair.primary === member)
  }
  const recordRows = async (label) => recordValue(label, await outcomeOf(pair.query('all')))

  const fromInit = ({ total }, from, { rows }) => rows.set('total', [total, from])
  for (const member of [first, second]) await deploy(member, undefined, fromInit)
  await recordRows('tables: from init')
  await deploy(first, { version: 2, migrate: (...args) => args })
  await recordRows("tables: a table's migrate")
  await deploy(second, {
    version: 3,
    migrate() {
      throw new Error('no')
    },
  })
  await recordRows("tables: a table's migrate throws")
  pair.kill(second)
  await recordRows('tables: older code')
}
