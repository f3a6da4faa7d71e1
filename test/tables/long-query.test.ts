/** `longQuery`, in virtual time and on real members. */

import { defineService, error, longQuery, validated } from 'hotpair/service'
import { connect } from 'hotpair/web'
import t from 'tap'
import { z } from 'zod'
import { Codec } from '#lib/calls/codec.js'
import { callKinds, pendingReply, readRequest, readSession } from '#lib/calls/messages.js'
import { ServiceClient } from '#lib/client/client.js'
import { Session } from '#lib/client/session.js'
import { openRowStore } from '#lib/native/row-store.js'
import { Slices } from '#lib/service/gateway/tables/slices.js'
import { TableSnapshot } from '#lib/tables/snapshot.js'
import { HandClock } from '../peer/hand-clock.js'
import { ask, serve } from '../service/http-support.js'
import { openAlone, openClient, openServer, openServers } from '../service/support.js'
import { eventually, soon } from '../support/timing.js'
import { codeOf, faultsOf, fill, open, scripted, simulate, withRows } from './support.js'

async function sumOf(ordered) {
  let sum = 0
  for await (const { n } of ordered.values()) sum += n
  return sum
}

/** `sum` reads all rows again and again while `isHeld`. */
function held() {
  const state = { isHeld: true, started: 0, running: 0 }
  const sum = longQuery(async ({ rows }) => {
    state.started += 1
    state.running += 1
    try {
      while (state.isHeld) await sumOf(rows)
      return [await sumOf(rows), rows.size, rows.get(0), rows.count({ to: 5 })]
    } finally {
      state.running -= 1
    }
  })
  return { state, queries: { sum, size: ({ rows }) => rows.size } }
}

const ones = fill(500, () => ({ n: 1 }))
const ofOnes = [500, 500, { n: 1 }, 5]

t.test('it reads one snapshot, while the later calls of its client go on', async (t) => {
  const { state, queries } = held()
  const { pair, on } = await simulate({ queries })
  const client = pair.connect()
  void on(client).write(ones)
  const result = client.query('sum')
  await pair.until(() => state.started > 0)
  await pair.run(on(client).write(fill(600, () => ({ n: 2 }))))
  const sizes = await pair.run(
    Promise.all(Array.from({ length: 1_100 }, () => client.query('size'))),
  )
  state.isHeld = false
  t.strictSame([await pair.run(result), new Set(sizes)], [ofOnes, new Set([600])])
})

for (const fault of ['failover', 'switchover', 'disconnect']) {
  t.test(`it runs again after a ${fault}`, async (t) => {
    const { state, queries } = held()
    const { pair, write, ...faults } = await simulate({ queries })
    await write(ones)
    const result = pair.connect().query('sum')
    await pair.until(() => state.started === 1)
    await (faults[fault]?.() ?? pair.disconnectClients())
    await pair.until(() => state.started > 1 && (fault === 'failover' || state.running === 1), 500)
    state.isHeld = false
    t.strictSame(await pair.run(result), ofOnes)
  })
}

t.test(
  'four run at once, a surplus is refused, and each ends when its caller gives up',
  async (t) => {
    const { state, queries } = held()
    const { pair, write } = await simulate({ queries })
    await write(ones)
    const [client, controller, codes] = [pair.connect(), new AbortController(), []]
    for (let count = 0; count < 257; count += 1)
      client
        .query('sum', undefined, { signal: controller.signal })
        .catch(({ code }) => codes.push(code))
    await pair.until(() => codes.length > 0 && state.running >= 4, 500)
    t.strictSame([codes, state.running], [['ERR_HOTPAIR_OVERLOADED'], 4])
    controller.abort()
    await pair.until(() => state.running === 0, 100)
    await t.rejects(pair.query('sum', undefined, { timeoutMs: 30 }), codeOf('TIMEOUT'))
    await pair.advance(20)
    t.strictSame([state.running, faultsOf(pair)], [0, []])
  },
)

t.test('one caller locks no other out', async (t) => {
  const { state, queries } = held()
  const { pair, write } = await simulate({ queries: { ...queries, quick: longQuery(() => 1) } })
  await write(ones)
  const [greedy, codes] = [pair.connect({ caller: 'greedy' }), []]
  for (let count = 0; count < 257; count += 1)
    greedy.query('sum').catch(({ code }) => codes.push(code))
  await pair.until(() => codes.length > 0 && state.running >= 4, 500)
  t.equal(await pair.run(pair.connect({ caller: 'other' }).query('quick'), 500), 1)
  await pair.advance(5)
  t.strictSame([codes, state.started], [Array(2).fill('ERR_HOTPAIR_OVERLOADED'), 4])
})

t.test('a slow row is followed by a pause, also after quick ones', async (t) => {
  const clock = new HandClock()
  const background = { after: (_ms, next) => next() }
  const pace = new Slices({ clock, background, signal: new AbortController().signal })
  const pauses = [0, 0, 0, 0, 0, 200].map((ms) => {
    clock.move(ms)
    return pace.pause() !== undefined
  })
  t.strictSame(pauses, [false, false, false, false, false, true])
})

t.test('a client ends a run whose ticket has no call, however long that takes', async (t) => {
  const [clock, codec, sent] = [new HandClock(), new Codec(), []]
  const link = { send: (message) => sent.push(readRequest(codec, Buffer.from(message))) }
  const endpoints = { link, maxBytes: 1e6, maxQueueMs: Infinity, describe: () => '' }
  const session = new Session({ clock, codec, endpoints, createId: () => 'id' })
  const replies = [pendingReply('query 1'), pendingReply('0effec7')]
  session.onReplies({ session: readSession, first: 0, replies })
  clock.move(1_000)
  session.onOpened({ client: 'id', session: 1 })
  t.match(sent, [{ calls: [{ kind: callKinds.cancel, args: 'query 1' }] }])
  t.equal(sent[0].calls.length, 1)
})

t.test('over HTTP, only a timeoutMs that was given limits it', async (t) => {
  const gate = { started: 0, open() {} }
  const slow = longQuery(() => {
    gate.started += 1
    return new Promise((resolve) => Object.assign(gate, { open: () => resolve('done') }))
  })
  const server = await openAlone(t, scripted().define({ queries: { slow } }))
  // The default of 30 s runs out after 300 ms.
  const { query } = ServiceClient.prototype
  t.capture(ServiceClient.prototype, 'query', function (name, args, options) {
    return query.call(this, name, args, { ...options, timeoutMs: Math.min(options.timeoutMs, 300) })
  })
  const address = await serve(t, server.httpHandler())
  const limited = await serve(t, server.httpHandler({ timeoutMs: 400 }))
  const [web, limitedWeb] = await Promise.all(
    [address, limited].map((each) => connect({ endpoints: [`http://${each}`], timeoutMs: 90_000 })),
  )
  t.teardown(() => Promise.all([web.close(), limitedWeb.close()]))
  for (const call of [() => web.query('slow'), () => ask(address, 'GET /queries/slow')]) {
    const [result, before] = [call(), gate.started]
    await eventually(() => gate.started > before, 'it runs')
    const { open } = gate
    await t.rejects(limitedWeb.query('slow'), codeOf('TIMEOUT'))
    open()
    t.match(JSON.stringify(await result), '"done"')
    t.ok(gate.started <= before + 2, 'neither was repeated')
  }
})

t.test('it ends after ten minutes', async (t) => {
  const queries = { never: longQuery(() => new Promise(() => {})) }
  const { pair } = await simulate({ queries })
  // Simulating that much idle time would take seconds.
  const setTimer = pair.clock.setTimer.bind(pair.clock)
  pair.clock.setTimer = (ms, fire) => setTimer(ms === 600_000 ? 100 : ms, fire)
  await t.rejects(pair.query('never'), codeOf('LONG_QUERY'))
})

t.test('arguments, callers, errors and mistakes work as in any query', async (t) => {
  const echo = async (_, n, ctx) => [n, ctx.caller]
  const queries = {
    outer: validated(z.number(), longQuery(echo)),
    inner: longQuery(validated(z.number(), echo)),
    declared: longQuery(async (_, __, ctx) => Promise.reject(ctx.error('closed'))),
    STATE: longQuery(async ({ rows }) => rows.set(1, 1)),
    HANDLER: longQuery(async ({ rows }) => [...rows.values()]),
    RESULT: longQuery(async ({ rows }) => rows.values()),
  }
  const { pair } = await simulate({ queries, errors: { closed: error() } })
  for (const name of ['outer', 'inner']) {
    t.strictSame(await pair.query(name, 1, { caller: 'ann' }), [1, 'ann'])
    await t.rejects(pair.query(name, '1'), codeOf('ARGUMENTS'))
  }
  await t.rejects(pair.query('declared'), { declared: 'closed' })
  for (const name of ['STATE', 'HANDLER', 'RESULT']) await t.rejects(pair.query(name), codeOf(name))
  const client = pair.connect()
  for (const each of [client.live('outer', 1), client.watch('topic', { query: 'outer', args: 1 })])
    await t.rejects(pair.run(each.next()), codeOf('LIVE_UNSUPPORTED'))
  t.throws(() => defineService({ ...withRows(), commands: queries }), codeOf('CONFIG'))
  t.throws(() => defineService({ init: () => ({}), commands: {}, queries }), codeOf('CONFIG'))
})

t.test('it waits for an index that a rewrite changes', async (t) => {
  const indexes = { n: ['n'] }
  const { pair, write, install, failover } = await simulate(withRows({ indexes }))
  await write(fill(5_000, () => ({ n: 1 })))
  const twos = longQuery(async ({ rows }) => [
    await sumOf(rows),
    rows.by('n').count({ prefix: [2] }),
  ])
  await install({
    ...withRows({ indexes, version: 2, migrate: { 2: () => ({ n: 2 }) } }),
    queries: { twos },
  })
  await failover()
  t.strictSame(await pair.query('twos'), [10_000, 5_000])
})

t.test('a snapshot is too large before it makes a write fail', async (t) => {
  const { database, write } = open(openRowStore(), {}, { memoryBytes: 4e6 })
  const set = (key, text) => write(({ rows }) => rows.set(key, text.repeat(1_000)))
  for (let key = 0; key < 2_500; key += 1) set(key, 'a')
  const snapshot = new TableSnapshot(database)
  let key = 0
  while (!snapshot.isTooLarge) set(key++, 'b')
  t.ok(key > 100 && key < 2_500)
  snapshot.close()
  database.close()
})

t.test(
  'over HTTP it ends with its request, and a standby with other code answers it',
  async (t) => {
    const [{ define, on }, { state, queries }] = [scripted(), held()]
    const { primary, standby, ports } = await openServers(t, define({ queries }), {
      http: '127.0.0.1:0',
    })
    await on(await openClient(t, [primary])).write(ones)
    const [url, controller] = [`http://${standby.httpAddress}/queries/sum`, new AbortController()]
    fetch(url, { signal: controller.signal }).catch(() => {})
    await eventually(() => state.running === 1, 'it runs')
    controller.abort()
    await eventually(() => state.running === 0, 'it has ended')
    state.isHeld = false
    t.strictSame(await (await fetch(url)).json(), { result: ofOnes })
    await standby.close()
    const former = define({ queries: { sum: queries.size } })
    const other = await openServer(t, former, [standby.member.status().member, ports])
    await soon(other.member.until('paired'), 'it is paired')
    t.equal(await other.query('sum'), 500)
  },
)
