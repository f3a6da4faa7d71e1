// suite: integration, alone
/** Queries and effects that never end, or that end their process. */

import { join } from 'node:path'
import { connect } from 'hotpair/client'
import t from 'tap'
import { failureOf } from '../service/support.js'
import { ids, ProcessPair, peerOf } from '../support/process-pair.js'
import { eventually, shortTiming, soon, windowOf } from '../support/timing.js'
import { installFormer, skip } from './former.js'

t.jobs = 3

const refused = 'SUSPECT not-executed'
const stored = { storage: { sync: 'always' } }

const moduleOf = (strict: boolean): string => `import { execSync } from 'node:child_process'
import { existsSync } from 'node:fs'
export default {
  ${strict ? 'strict: true,' : ''}
  init: () => ({ count: 0 }),
  commands: { add: (state) => ++state.count, crash: (_, __, ctx) => void ctx.start('crash') },
  effects: { crash: { run: () => new Promise(() => setImmediate(() => missing())) } },
  queries: {
    search(state, how) {
      if (how === 'exit') process.exit(9)
      if (how === 'kill') execSync('sleep 1; kill -KILL ' + process.pid)
      if (how?.gate && existsSync(how.gate)) execSync('sleep ' + how.seconds)
      while (how?.gate && !existsSync(how.gate)) execSync('sleep 0.05')
      if (how === 'regexp') /(a+)+b/.test('a'.repeat(99))
      while (how === 'loop') try { while (state.count >= 0); } catch {}
      return state.count
    },
  },
}`

async function setUp(t, { strict = false, ...settings }) {
  const pair = await ProcessPair.create(t, '', { ...shortTiming, service: {}, ...settings })
  pair.module = pair.write('service.mjs', moduleOf(strict))
  await pair.startWitness()
  await pair.startBoth()
  const open = async (members = ids, release = { connect }) => {
    const endpoints = members.map((id) => pair.listen[id])
    const client = await release.connect({ endpoints, timeoutMs: 60_000 })
    t.teardown(() => void client.close())
    return client
  }
  const client = await open()
  await client.call('add')
  const isNamed = (): boolean =>
    pair.lines('fault').some(({ error }) => /query "search"/.test(error.message))
  const named = () => eventually(isNamed, 'a fault names the query')
  return { pair, client, open, named, ...(await pair.untilPaired()) }
}

t.test('an endless logged query stops only the primary', { skip }, async (t) => {
  const { pair, client, open, named, primary, standby } = await setUp(t, stored)
  const old = installFormer('0.3.0')
  const oldClient = await open([standby], await import(join(old, 'client/index.js')))
  const calls = [
    client.query('search', 'loop'),
    oldClient.query('search', 'loop'),
    client.call('add'),
  ]
  t.same(await Promise.all(calls.map(failureOf)), [refused, refused, { result: 2 }])
  await named()
  await pair.kill(primary)
  pair.start(primary, { program: join(old, 'cli/main.js') })
  await pair.untilPaired()
  t.equal(await failureOf(oldClient.query('search', 'loop')), refused, 'beside release 0.3.0')
  await pair.kill()
  await pair.startBoth()
  t.equal(await client.call('add'), 3, 'both logs replay')
  t.same([...new Set(pair.faultCodes)], ['ERR_HOTPAIR_SUSPECT'])
})

t.test('a logged query that is only slow is answered after one failover', async (t) => {
  const { pair, client } = await setUp(t, stored)
  const gate = join(pair.module, '../gate')
  const answer = client.query('search', { gate, seconds: shortTiming.windowMs / 800 })
  await eventually(() => pair.lines('takeover').length > 0, 'the failover')
  pair.write('gate', '')
  t.equal(await answer, 1)
  t.equal(pair.lines('takeover').length, 1)
})

t.test(
  'without storage, a strict service repeats a fatal effect only with a standby',
  async (t) => {
    const { pair, client, primary, standby } = await setUp(t, { strict: true })
    await client.call('crash')
    for (const [at, id] of [primary, standby].entries()) {
      await soon(pair.running[id].ended, 'the effect ends the primary')
      t.equal(await client.call('add'), 2 + at)
      pair.start(id)
    }
  },
)

t.test('a solo primary names a crashing or endless query, and needs one restart', async (t) => {
  const { pair, client, named, primary, standby } = await setUp(t, stored)
  await pair.stop(standby)
  // After the first restart, the member logs a frame before it runs it.
  for (const how of ['exit', 'loop']) {
    const count = await client.call('add')
    const calls = Promise.all([client.query('search', how), client.call('add')].map(failureOf))
    await eventually(
      () => /query "search" (has not|was running)/.test(pair.running[primary].err),
      'it is named',
    )
    await pair.kill(primary)
    pair.start(primary)
    t.same(await calls, [refused, { result: count + 1 }], how)
  }
  await named()
})

t.test('a replay skips a query that has twice killed it without a trace', async (t) => {
  // Only with this policy is a frame sure to leave the primary before it runs.
  const { pair, client, named, standby } = await setUp(t, { ...stored, onSuspect: 'skip' })
  pair.settings['onSuspect'] = 'retry'
  const calls = Promise.all([client.query('search', 'kill'), client.call('add')].map(failureOf))
  // It dies in the takeover, and in two replays.
  for (let deaths = 0; deaths < 3; deaths++) {
    await soon(pair.running[standby].ended, 'the query kills the member')
    pair.start(standby)
  }
  await named()
  pair.start(peerOf(standby))
  t.same(await calls, [refused, { result: 2 }])
})

t.test(
  'an endless read is interrupted, and a crashing one ends one member',
  { skip },
  async (t) => {
    const settings = { strict: true, ...windowOf(4_000), ackTimeoutMs: 10_000 }
    const { pair, client, open, named, primary, standby } = await setUp(t, settings)
    const oldClient = await open(
      [standby],
      await import(join(installFormer('0.3.0'), 'client/index.js')),
    )
    t.equal(await failureOf(client.query('search', 'loop')), refused)
    t.equal(await failureOf(oldClient.query('search', 'regexp')), refused)
    await named()
    t.same([await client.call('add'), pair.lines('takeover')], [2, []])
    t.equal(await failureOf(client.query('search', 'exit')), refused)
    t.equal((await pair.running[primary].ended).code, 9)
    t.equal(await oldClient.query('search'), 2)
  },
)
