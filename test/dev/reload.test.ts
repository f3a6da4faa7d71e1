// suite: integration, alone
/** What `hotpair dev` keeps through kills, edits and restarts. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'hotpair/client'
import { connect as connectWeb } from 'hotpair/web'
import t from 'tap'
import { eventually } from '../support/timing.js'
import { Dev } from './support.js'

const counter = (init = '{ count: 0 }', more = '') => `
import { event } from 'hotpair/service'
export default {
  strict: true,
  init: () => (${init}),
  events: { added: event() },
  commands: { add: (state, _, ctx) => (ctx.publish('added', ++state.count), state.count) },
  queries: { all: (state) => state, count: (state) => state.count },
  ${more}
}`
const loaded = { type: 'loaded' }

t.test('both clients make each call once through a kill, reloads and a switchover', async (t) => {
  const dev = new Dev(t, counter())
  await dev.start()
  const client = await connect({ endpoints: [new URL(dev.url).host] })
  const web = await connectWeb({ endpoints: [dev.url] })
  const [events, results, latest] = [[], [], []]
  const follow = async (values, take) => {
    for await (const value of values) take(value)
  }
  const following = [
    follow(client.subscribe('added'), (value) => events.push(value)),
    ...[client, web].map((each, at) => follow(each.live('count'), (value) => (latest[at] = value))),
  ]
  await eventually(() => latest[0] === 0 && latest[1] === 0)
  let isDone = false
  const calling = [() => client.call('add'), () => web.call('add')].map(async (add) => {
    for (; !isDone; await sleep(20)) results.push(await add())
  })
  await dev.post('dev/kill')
  t.match(await dev.save(counter('{ count: 0, tags: ["new"] }')), loaded)
  t.match(await dev.save(counter('{ count: [] }')), { code: 'ERR_HOTPAIR_MIGRATE' })
  await dev.post('dev/switchover')
  t.same((await dev.status()).pair.roles.a, 'primary')
  isDone = true
  await Promise.all(calling)
  const count = results.length
  const expected = results.map((_, at) => at + 1)
  await eventually(() => [events.length, ...latest].every((each) => each === count))
  t.same([results.sort((a, b) => a - b), events], [expected, expected])
  t.same(await web.query('all'), { count, tags: ['new'] })
  t.equal(dev.errors.length, 1)
  await Promise.all([Promise.allSettled(following), client.close(), web.close()])
})

t.test('a broken edit leaves the last version running, and its repair is noticed', async (t) => {
  const dev = new Dev(t, `import './part.mjs'\n${counter()}`)
  t.match(await dev.start(), { code: 'ERR_HOTPAIR_CONFIG', message: 'part.mjs' })
  t.equal(await dev.post('commands/add'), 'ERR_HOTPAIR_UNREACHABLE')
  t.match(await dev.save('', 'part.mjs'), loaded)
  t.equal(await dev.post('commands/add'), 1)
  t.match(await dev.save('\n\nf(]', 'part.mjs'), { message: /SyntaxError.*part\.mjs:3/s })
  t.match(await dev.save('process.exit(3)', 'part.mjs'), { code: 'ERR_HOTPAIR_DEV' })
  t.match(await dev.save(counter('{ count: 0, f() {} }')), { code: 'ERR_HOTPAIR_STATE' })
  t.equal(await dev.post('commands/add'), 2)
  const migrate = "version: '2', migrate: ({ count }) => ({ count: 10 * count })"
  t.match(await dev.save(counter(undefined, migrate)), loaded)
  t.equal(await dev.post('commands/add'), 21)
  t.equal((await dev.status()).error, undefined)
})

const rows = (options = '') => `
import { table } from 'hotpair/service'
export default {
  tables: { rows: table(${options}) },
  migrate: ({ count }, _, { rows }) => void rows.set(0, { n: count }),
  commands: { add: ({ rows }) => (rows.set(rows.size, { n: Math.random() }), rows.size) },
  queries: { find: ({ rows }, n) => rows.by('n').get(n) },
}`

t.test('the state moves into tables, and outlasts the command until --reset', async (t) => {
  const dev = new Dev(t, counter())
  await dev.start()
  const key = { 'idempotency-key': '"1"' }
  await dev.post('commands/add', undefined, key)
  t.match(await dev.spawn().ended, { code: 1, out: 'ERR_HOTPAIR_STORAGE_IN_USE' })
  t.match(await dev.save(rows()), loaded)
  t.equal(await dev.post('commands/add'), 2)
  await dev.stop('SIGKILL')
  writeFileSync(dev.path('app.mjs'), rows("{ indexes: { n: ['n'] } }"))
  await dev.start()
  await dev.post('dev/kill')
  t.same(await dev.post('queries/find', 1), { n: 1 })
  t.equal(await dev.post('commands/add', undefined, key), 1)
  t.match((await dev.status()).pair.state, 'rows (2)\n  0 => { n: 1 }')
  t.same([await dev.stop('SIGINT'), dev.errors], [0, []])
  await dev.start('--reset')
  t.equal(await dev.post('commands/add'), 1)
  t.ok(existsSync(dev.path('.hotpair/app.mjs.state.before-reset')))
})

const payments = (result: string, init: string) => `
import { appendFileSync } from 'node:fs'
export default {
  init: () => new Map(Object.entries(${init})),
  snapshot: (state) => Object.fromEntries(state),
  restore: (data) => new Map(Object.entries(data)),
  commands: { pay: (_, args, ctx) => (ctx.setTimer('late', 1e7), ctx.start('pay')) },
  onTimer() {},
  effects: {
    pay: {
      run: (_, { key }) => (appendFileSync('keys', key + ' '), ${result}),
      done: (state, _, { value }) => value + state.get('fee'),
    },
  },
}`

t.test('a timer, a running effect and its caller outlast a reload', async (t) => {
  const dev = new Dev(t, payments('new Promise(() => {})', '{}'))
  await dev.start()
  const client = await connect({ endpoints: [new URL(dev.url).host], timeoutMs: 60_000 })
  t.teardown(() => client.close())
  const paid = client.call('pay')
  await eventually(() => existsSync(dev.path('keys')))
  await dev.save(payments('40', '{ fee: 2 }'))
  t.equal(await paid, 42)
  t.match(readFileSync(dev.path('keys'), 'utf8'), /^(\S+) \1 $/)
  t.match((await dev.status()).pair, { timers: 1, effects: 0 })
  t.same(dev.errors, [])
})
