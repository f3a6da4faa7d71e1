/** Probes of checked tables, pages, long queries, expiry and kept work, in simulated pairs. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { longQuery, table, validated } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { peerOf } from '../../support/process-pair.js'
import { outcomeOf, recordValue } from '../0.3.0/support.js'
import { anything, recorderOf, reinstall } from '../0.4.0/support.js'
import { schemas } from './support.js'

const { date, integer, lowerCase, object, optional, text } = schemas
const fields = { city: optional(text), at: date, cents: integer, email: optional(text) }
const email = { fields: ['email'], unique: true }
const indexes = { place: ['city', 'at'], email }
const tables = {
  users: table({ key: lowerCase, row: object({ ...fields, note: optional(text) }), indexes }),
  loose: table({ indexes: { city: ['city'], email } }),
}
const rowOf = (n: number) => ({
  city: n % 2 ? 'Oslo' : 'Bergen',
  at: new Date(n),
  cents: BigInt(n),
})
const brief = ({ rows, cursor }) => [rows.length, rows[0], typeof cursor]

/** Gives both members this code, the standby first. */
async function deploy(pair, service): Promise<void> {
  for (const member of [peerOf(pair.primary), pair.primary]) {
    await reinstall(pair, member, { service })
    pair.switchover()
    await pair.until(() => pair.primary === member && pair.isPaired)
  }
}

export async function checkedTables(): Promise<void> {
  const queries = { ...anything.queries, long: longQuery(anything.queries.run) }
  const pair = await simulateService({ ...anything, queries, tables })
  const run = recorderOf(pair)
  await writes(run)
  await bounds(run)
  await pages((label, handler) => run(label, handler, 'query'))
  await longQueries(recorderOf({ call: () => pair.query('long') }))
  await changedCode(pair, run)
}

async function writes(run): Promise<void> {
  await run("checked: set stores the schemas' output", ({ users }) => {
    users.set('A', { at: '1970-01-01', cents: '5', note: 'own', other: 1 })
    return [[...users], users.has('A')]
  })
  await run('checked: update returns the output', ({ users }) =>
    users.update('A', (row) => ({ ...row, cents: '6' })),
  )
  await run('checked: update with initial', ({ users }) => [
    users.update('b', (row) => ({ ...row, cents: row.cents + 1n }), rowOf(1)),
    users.delete('b'),
  ])
  await run('checked: a row that does not fit', ({ users }) =>
    users.set('b', { ...rowOf(1), cents: 'many' }),
  )
  await run('checked: a key that does not fit', ({ users }) => users.set(1, rowOf(1)))
  await run('checked: more rows', ({ users, loose }) => {
    for (let n = 0; n < 120; n++)
      for (const each of [users, loose]) each.set(`k${100 + n}`, rowOf(n))
  })
}

/** A checked table refuses the bounds that another only warns of. */
async function bounds(run): Promise<void> {
  for (const name of ['users', 'loose']) {
    const warnings = new Set()
    const onWarning = ({ code }) => warnings.add(code)
    process.on('warning', onWarning)
    for (const [label, read] of Object.entries({
      'prefix undefined': (rows) => rows.count({ prefix: undefined }),
      'an undefined from and to': (rows) => rows.count({ from: undefined, to: undefined }),
      'a bound of another type': (rows) => rows.count({ from: 1 }),
      'get(null) on a unique index, where no row has the field': (rows) =>
        rows.by('email').get(null),
    }))
      await run(`${name}: ${label}`, (all) => read(all[name]), 'query')
    await nextTurn()
    process.off('warning', onWarning)
    recordValue(`${name}: process warnings`, [...warnings])
  }
}

async function pages(query): Promise<void> {
  await query('page: the default limit, and the last page', ({ users }) => [
    brief(users.page()),
    brief(users.page({ cursor: users.page().cursor })),
  ])
  await query('page: of an index', ({ users }) => {
    const options = { prefix: ['Oslo'], reverse: true, limit: 2 }
    const { cursor } = users.by('place').page(options)
    const next = users.by('place').page({ ...options, cursor })
    return [brief(next), cursor === encodeURIComponent(cursor)]
  })
  await query('page: no cursor', ({ loose }) =>
    [null, undefined, ''].map((cursor) => loose.page({ cursor, limit: 1 }).rows[0][0]),
  )
  await query('page: a cursor stays in the range', ({ users }) => {
    const { cursor } = users.page({ limit: 1 })
    return users.page({ from: 'k200', limit: 1, cursor }).rows[0][0]
  })
  await query('page: a damaged cursor', ({ users }) => users.page({ cursor: 'other' }))
  await query('page: the cursor of another table', ({ users, loose }) =>
    users.page({ cursor: loose.page().cursor }),
  )
  await query('count', ({ users }) => [
    users.count(),
    users.count({ prefix: 'k1' }),
    users.count({ limit: 7 }),
    users.by('place').count({ from: ['Oslo', new Date(100)] }),
  ])
}

async function longQueries(query): Promise<void> {
  await query('longQuery: its methods', async ({ users }, _, { now }) => {
    const found = []
    for await (const entry of users.range({ limit: 1 })) found.push(entry)
    for await (const key of users.keys({ reverse: true, limit: 1 })) found.push(key)
    for await (const row of users.by('place').values({ prefix: ['Oslo'], limit: 1 }))
      found.push(row)
    for await (const [key] of users) if (key === 'k219') found.push(key)
    return [
      found,
      users.size,
      users.has('a'),
      users.get('a').cents,
      users.count(),
      brief(users.page({ limit: 1 })),
      users.by('place').get('Oslo').cents,
      typeof now,
    ]
  })
  await query('longQuery: it throws', () => Promise.reject(new Error('no')))

  const long = validated(
    lowerCase,
    longQuery(async (_, given) => given),
  )
  const pair = await simulateService({ tables, commands: {}, queries: { long } })
  recordValue('longQuery in validated', [
    await outcomeOf(pair.query('long', 'A')),
    await outcomeOf(pair.query('long', 1)),
  ])
}

async function changedCode(pair, run): Promise<void> {
  const people = table({ key: lowerCase, row: object(fields), indexes })
  await deploy(pair, { ...anything, renamed: { users: 'people' }, tables: { people } })
  const sizes = ({ people }) => [people.size, people.by('place').count()]
  await run('renamed: the rows and indexes follow', sizes, 'query')
  await run('checked: a stored field that the schema lacks is kept', ({ people }) => {
    people.update('a', (row) => ({ ...row, cents: 7n }))
    return people.get('a')
  })
  await deploy(pair, { ...anything, tables })
  await run('renamed: the former code finds the rows', ({ users }) => users.size, 'query')
  const migrate = { 2: (row, key) => [row.cents, key], 3: (row) => [row] }
  await deploy(pair, { ...anything, tables: { loose: table({ version: 3, migrate }) } })
  await run('migrate as steps', ({ loose }) => loose.get('k100'), 'query')
}

export async function expiry(): Promise<void> {
  const onExpire = ({ log }, [key, { until }], { now }) =>
    log.set(key, [now - until >= 0, now - until < 1_000])
  const row = object({ until: optional(schemas.anything) })
  const holds = table({ row, expires: { field: 'until', onExpire } })
  const pair = await simulateService({ ...anything, tables: { holds, log: table() } })
  const run = recorderOf(pair)
  await run('expires: rows', ({ holds }, _, { now }) => {
    const soon = { date: new Date(now + 500), number: now + 500, renewed: now + 500 }
    const later = { day: now + 80e6, none: undefined, null: null }
    for (const [key, until] of Object.entries({ ...soon, ...later })) holds.set(key, { until })
  })
  await run('expires: a time as text', ({ holds }) => holds.set('text', { until: '2000-01-01' }))
  await run('expires: a renewal', ({ holds }, _, { now }) =>
    holds.set('renewed', { until: now + 90e6 }),
  )
  for (const ms of [2_000, 86_400_000]) {
    await pair.advance(ms)
    await run(`expires: after ${ms} ms`, ({ holds, log }) => [[...holds.keys()], [...log]], 'query')
  }
}

export async function keptWork(): Promise<void> {
  const note = ({ rows, log }, name: string, key: string) =>
    void log.update(name, (all) => [...all, rows.get(key)], [])
  const edition = (step?) => ({
    ...anything,
    tables: { rows: table(step && { version: 2, migrate: { 2: step } }), log: table() },
    effects: { work: { run() {}, done: (all) => note(all, 'done', 'bad') } },
    onTimer: (all) => note(all, 'timer', 'bad'),
    onMessage: (all, { topic }) => note(all, 'message', topic),
  })
  const pair = await simulateService(edition(), { effects: { work() {} } })
  const run = recorderOf(pair)
  await run('kept: rows', ({ rows }) => {
    for (const key of ['bad', 'good', 'more']) rows.set(key, key)
  })
  const failing = (row) => (row === 'bad' ? JSON.parse(row) : row)
  await deploy(pair, edition(failing))
  await run('kept: a command that reads the row', ({ rows }) => rows.get('bad'))
  await run('kept: work', (_, __, ctx) => {
    ctx.start('work')
    ctx.setTimer('t', 1)
  })
  for (const topic of ['bad', 'good']) pair.publish(topic, 'data')
  await pair.advance(2_000)
  const fixed = (row) => row
  await deploy(pair, edition(fixed))
  await pair.advance(10_000)
  const logged = ({ log }) => [log.get('done'), log.get('timer'), log.get('message').toSorted()]
  await run('kept: each handler runs once after the fix', logged, 'query')
}

export async function compatibility(): Promise<void> {
  let rings = 0
  const service = {
    compatibility: '0.3',
    atomic: true,
    init: () => ({}),
    commands: anything.commands,
    effects: { work: { run() {} } },
    onTimer(_, { name }, ctx) {
      rings += 1
      ctx.setTimer(name, 1)
      throw new Error('no')
    },
  }
  const pair = await simulateService(service, { effects: { work() {} } })
  await recorderOf(pair)('compatibility: a stray third argument of start', (_, __, ctx) => {
    ctx.start('work', 1, 'stray')
    ctx.setTimer('t', 1)
  })
  await pair.advance(5_000)
  recordValue('compatibility: a failed timer runs once on each member', rings)
}
