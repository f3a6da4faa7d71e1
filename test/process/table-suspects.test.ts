// suite: integration, alone
/** Handlers on tables that never end, end their process, or misuse it. */

import { rmSync } from 'node:fs'
import { connect } from 'hotpair/client'
import t from 'tap'
import { judge } from '#lib/health/verdict.js'
import { failureOf } from '../service/support.js'
import { ids, ProcessPair } from '../support/process-pair.js'
import { eventually, shortTiming, soon } from '../support/timing.js'

t.jobs = 2

const refused = 'SUSPECT not-executed'
const smallHeap = {
  env: { NODE_OPTIONS: '--max-old-space-size=96' },
  launcher: ['sh', '-c', 'ulimit -c 0; exec "$@"', 'sh'],
}

const source = `import { longQuery, table } from '${import.meta.resolve('hotpair/service')}'
import { AsyncResource } from 'node:async_hooks'
import { existsSync } from 'node:fs'
const pause = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300)
let runMs = 0
let held = { runs: 0 }
const validate = ({ cents, note }) => {
  if (held.file && ++held.runs > 1) while (existsSync(held.file)) pause()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, runMs)
  return { value: { cents: 100 * cents, note } }
}
function annotate({ prices }, ms) {
  prices.set(1, { cents: 5 })
  runMs = ms
  return prices.update(1, (row) => ({ ...row, note: 'slow' }))
}
function annotateAfter(tables, { file, pid }) {
  tables.prices.set(1, { cents: 5 })
  if (pid === process.pid) held = { file, runs: 0 }
  tables.prices.update(1, (row) => ({ ...row, note: 'held' }))
  held = { runs: 0 }
  return add(tables)
}
function grow() {
  pause()
  ;(globalThis.buffers ??= []).push(Buffer.alloc(160e6, 1))
  pause()
}
function add({ rows }, how) {
  const count = rows.update('count', (count) => count + 1, 0)
  const recurse = (depth) => rows.set(depth, 0) + recurse(depth + 1)
  if (how === 'exit') process.exit(9)
  if (how === 'abort') process.abort()
  if (how === 'stack') recurse(0)
  if (how === 'late') setImmediate(() => rows.update('missing', () => 0))
  if (how?.pid === process.pid) process.kill(process.pid, how.signal)
  for (const kept = []; how === 'heap'; ) kept.push(new Array(1e6).fill(0.5))
  if (how === 'pause') pause()
  if (how === 'oom' || how === 'large') grow()
  if (how === 'oom') process.kill(process.pid, 'SIGKILL')
  while (how === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
  return count
}
export default {
  tables: {
    rows: table(),
    holds: table({ expires: { field: 'at', onExpire: () => process.exit(9) } }),
    prices: table({ row: { '~standard': { version: 1, vendor: 'test', validate } } }),
  },
  commands: { add, annotate, annotateAfter, hold: ({ holds }, key) => holds.set(key, { at: 0 }), later: (_, how, ctx) => ctx.setTimer(how, 50) },
  onTimer: (tables, { name }) => void add(tables, name),
  queries: {
    long: longQuery(async ({ rows }, how) => {
      while (how === 'gets') await rows.get(1)
      if (how === 'stray') Promise.reject(new Error('nobody awaits this'))
      for (let count = 0; ; count += 1)
        for await (const _ of rows) while (how === 'endless' && count > 10_000);
    }),
    scoped(_, isCaptured) {
      if (isCaptured) process.setUncaughtExceptionCaptureCallback(() => {})
      new AsyncResource('test').runInAsyncScope(() => { for (;;); })
    },
    all({ rows }, isEndless) {
      while (isEndless) for (const _ of rows);
      return [...rows]
    },
  },
}`

async function setUp(t, settings = {}) {
  const pair = await ProcessPair.create(t, '', { ...shortTiming, service: {}, ...settings })
  pair.module = pair.write('service.mjs', source)
  await pair.startBoth(smallHeap)
  const client = await connect({ endpoints: ids.map((id) => pair.listen[id]), timeoutMs: 60_000 })
  t.teardown(() => void client.close())
  /** Makes the fatal call between two innocent ones. */
  const refuses = async (how: string, meanwhile = async () => {}) => {
    const count = await client.call('add')
    const calls = ['', how, ''].map((each) => failureOf(client.call('add', each)))
    await meanwhile()
    t.same(await Promise.all(calls), [{ result: count + 1 }, refused, { result: count + 2 }], how)
  }
  return { pair, client, refuses }
}

t.test('a fatal command stops only the primary, and a signal refuses nothing', async (t) => {
  const { pair, client, refuses } = await setUp(t)
  const overHttp = async () => {
    const { standby } = await pair.untilPaired()
    const url = `http://${pair.http[standby]}/commands/add`
    const response = await fetch(url, { method: 'POST', body: '"abort"' })
    t.match(await response.text(), 'ERR_HOTPAIR_SUSPECT')
  }
  for (const fail of [() => refuses('heap'), () => refuses('block'), overHttp]) {
    const { primary } = await pair.untilPaired()
    await fail()
    await pair.kill(primary)
    pair.start(primary, smallHeap)
  }
  for (const [at, signal] of ['SIGSTOP', 'SIGKILL'].entries()) {
    const { child } = pair.running[(await pair.untilPaired()).primary]
    t.equal(await client.call('add', { pid: child.pid, signal }), 7 + at, signal)
    child.kill('SIGCONT')
  }
})

t.test('the further runs of a schema that converts values are no hang', async (t) => {
  const { pair, client } = await setUp(t)
  const { primary } = await pair.untilPaired()
  const row = await client.call('annotate', shortTiming.windowMs / 4)
  t.same([row, pair.roleOf(primary)], [{ cents: 500, note: 'slow' }, 'primary'])
  t.notMatch(pair.running[primary].err, 'has not returned')
})

t.test('the pair is down during long further runs, and loses no call to a stop', async (t) => {
  const { pair, client } = await setUp(t, { operator: {}, storage: { sync: 'always' } })
  const ends = {
    'their end': (_id, file) => rmSync(file),
    'a clean stop': (id, file) => Promise.all([pair.stop(id), rmSync(file)]),
    'a kill': (id) => pair.kill(id),
  }
  for (const [at, [name, end]] of Object.entries(ends).entries()) {
    const { primary, standby } = await pair.untilPaired()
    const outlook = async () => judge([await pair.client(standby).memberStatus()])
    await eventually(async () => (await outlook()).state === 'ok')
    const file = pair.write('held', '')
    const reply = client.call('annotateAfter', { file, pid: pair.running[primary].child.pid })
    const blocked = await eventually(outlook, name, { accept: ({ state }) => state === 'down' })
    t.has(blocked, { primary, failover: 'yes' })
    t.equal(await pair.probe(standby, '/readyz'), 200, 'the standby could serve')
    await end(primary, file)
    t.equal(await reply, at + 1, name)
    if (name === 'a clean stop') pair.start(primary)
  }
})

t.test('a solo primary with storage needs one restart, or none', async (t) => {
  const { pair, client, refuses } = await setUp(t, { storage: { sync: 'always' } })
  const { primary, standby } = await pair.untilPaired()
  await pair.stop(standby)
  const restart = async () => {
    await soon(pair.running[primary].ended, 'the handler ends the process')
    pair.start(primary)
  }
  await refuses('exit', restart)
  await Promise.all([client.call('later', 'exit'), restart()])
  const isTimer = ({ error }) => error.message.includes('onTimer() of timer "exit"')
  await eventually(() => pair.lines('fault').some(isTimer), 'the timer is refused')
  t.match(await failureOf(client.call('add', 'stack')), /^(HANDLER|STATE) executed/)
  t.equal(await client.call('add', 'late'), 4)
  t.equal(await failureOf(client.query('all', true)), refused)
  t.same(await client.query('all'), [['count', 4]])
})

t.test('a command that is killed for its memory stops one process', async (t) => {
  const settings = { storage: { sync: 'always' }, hangAfterMs: 60_000 }
  const { pair, client, refuses } = await setUp(t, settings)
  t.equal(await client.call('add', 'large'), 1)
  const { primary } = await pair.untilPaired()
  await client.call('add', 'pause')
  await pair.kill(primary)
  pair.start(primary)
  t.equal(await client.call('add', 'large'), 3, 'a later kill says nothing against it')
  const { standby: survivor } = await pair.untilPaired()
  await refuses('oom')

  // A new process has no peer to learn it from.
  await pair.stop(survivor)
  const { ended } = pair.start(survivor)
  await refuses('oom', () => soon(ended, 'the kill').then(() => void pair.start(survivor)))
})

t.test('after an interrupt, a member is repaired or ends with the query marked', async (t) => {
  const { pair, client } = await setUp(t, { hangAfterMs: 3_000 })
  const { primary, standby } = await pair.untilPaired()
  t.equal(await failureOf(client.query('scoped', false)), refused)
  t.same([await client.call('add'), pair.roleOf(primary)], [1, 'primary'])
  t.equal(await failureOf(client.query('scoped', true)), refused)
  t.match(await pair.running[primary].ended, { code: 1 })
  t.same([await client.call('add'), pair.roleOf(standby)], [2, 'primary'])
})

t.test('a faulty long query or onExpire stops at most one process', async (t) => {
  const { pair, client } = await setUp(t)
  const { primary, standby } = await pair.untilPaired()
  await client.call('add')
  t.equal(await failureOf(client.query('long', 'gets')), 'LONG_QUERY executed')
  t.equal(await failureOf(client.query('long', 'stray')), 'HANDLER executed')
  t.equal(await failureOf(client.query('long', 'endless')), refused)
  await pair.kill(primary)
  pair.start(primary)
  await pair.untilPaired()
  await Promise.all([client.call('hold', 1), client.call('hold', 2)])
  await soon(pair.running[standby].ended, 'onExpire ends the process')
  const isRefusal = ({ error }) => error.message.includes('onExpire() of table "holds"')
  await eventually(() => pair.lines('fault').some(isRefusal), 'the expiry is refused')
  t.equal(await client.call('add'), 2)
})
