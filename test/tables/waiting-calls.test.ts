// suite: integration
/** A call of a member's own client that waits for an index delays no other caller. */

import { defineService, event, table } from 'hotpair/service'
import t from 'tap'
import { Jobs } from '#lib/tables/jobs.js'
import { SimulatedService } from '#lib/testing/simulate-service.js'
import { portsOfPair, startAlone } from '../member/support.js'
import { failureOf, openServer } from '../service/support.js'
import { eventually, soon } from '../support/timing.js'
import { openWeb } from '../web/support.js'

/** With `onRow`, it is version 2, which changes the indexed field of every row. */
function serviceOf(onRow?: () => void, onFind = () => {}) {
  const migrate = ({ size }) => {
    onRow?.()
    return { size: -size }
  }
  const find = ({ rows }) => {
    onFind()
    return rows.by('size').get(-1)
  }
  // It returns `undefined`, whose reply is as empty as that of a cancelled call.
  const note = (tables, { id, needsIndex = false }, { caller = '' }) => {
    tables.log.set([caller, tables.log.size], id)
    if (needsIndex) find(tables)
  }
  return defineService({
    strict: true,
    tables: {
      rows: table({ indexes: { size: ['size'] }, ...(onRow && { version: 2, migrate }) }),
      log: table(),
    },
    events: { noted: event() },
    commands: {
      load({ rows }, count) {
        for (let left = count; left > 0; left -= 1) rows.set(rows.size, { size: rows.size + 1 })
      },
      note,
      other: note,
    },
    queries: {
      find,
      log: ({ log }, _args, { caller = '' }) => [...log.values({ prefix: [caller] })],
    },
  })
}

const rangeOf = (length) => Array.from({ length }, (_, at) => at)

/** Counts the calls that are settled. */
function track(calls) {
  const progress = { count: 0, all: Promise.all(calls) }
  for (const call of calls) call.finally(() => ++progress.count).catch(() => {})
  return progress
}

/** A call usually advances time, which concurrent calls must leave to the test. */
class ConcurrentService extends SimulatedService {
  run(promise) {
    return promise
  }

  settle(promise) {
    return super.run(promise)
  }
}

/** Both members will run version 2. Once `next` is primary, its rewrite takes `rowMs` for each row. */
async function beforeRewrite(rowCount, { seed = 1, rowMs = 0.02 } = {}) {
  const pair = new ConcurrentService(serviceOf(), { seed })
  for (const id of ['a', 'b']) pair.start(id)
  await pair.until(() => pair.isPaired)
  const run = (promise) => pair.settle(promise)
  for (let count = 0; count < rowCount; count += 2_000) await run(pair.call('load', 2_000))
  const [former, next] = pair.primary === 'a' ? ['a', 'b'] : ['b', 'a']
  const service = serviceOf(() => pair.primary === former || pair.clock.spend(rowMs))
  for (const id of [former, next]) pair.install(id, { service })
  pair.restart(next)
  await pair.until(() => pair.isPaired)
  const switchover = async () => {
    pair.switchover()
    await pair.until(() => pair.primary === next)
    await pair.advance(20)
  }
  return { pair, run, former, switchover }
}

t.test('hundreds of waiting calls hold up only the later calls of their callers', async (t) => {
  const { pair, run, switchover } = await beforeRewrite(14_000)
  await switchover()
  const callers = [undefined, ...rangeOf(50).map((at) => `user ${at}`)]
  const waiting = track(
    callers.flatMap((caller) => [
      pair.call('note', { id: 1, needsIndex: true }, { caller }),
      pair.call('other', { id: 2 }, { caller }),
      pair.query('log', null, { caller }),
      pair.query('find', null, { caller: `reader of ${caller}` }),
    ]),
  )
  const caller = 'bystander'
  for (const [id, name] of ['other', 'note', 'other'].entries())
    await run(pair.call(name, { id }, { caller }))
  t.same(await run(pair.query('log', null, { caller })), [0, 1, 2])
  t.equal(waiting.count, 0)
  t.strictSame(
    await run(waiting.all),
    callers.flatMap(() => [undefined, undefined, [1, 2], { size: -1 }]),
  )
  t.same(pair.faults, [])
})

t.test('a parked call that is given up has not run, and frees its caller', async (t) => {
  const { pair, run, switchover } = await beforeRewrite(8_000, { rowMs: 0.1 })
  await switchover()
  const controller = new AbortController()
  const blocked = (id, options) => pair.call('note', { id, needsIndex: true }, options)
  const keyed = track(rangeOf(3).map(() => blocked(1, { caller: 'ann', idempotencyKey: 'k' })))
  const failures = [
    blocked(2, { timeoutMs: 400 }),
    pair.query('find', null, { timeoutMs: 400 }),
    pair.call('other', { id: 3 }, { signal: controller.signal }),
  ].map(failureOf)
  const later = pair.call('other', { id: 4 })
  await pair.advance(300)
  controller.abort()
  await run(later)
  t.same(await run(Promise.all(failures)), [
    'TIMEOUT not-executed',
    'TIMEOUT not-executed',
    'ABORTED not-executed',
  ])
  t.equal(keyed.count, 0)
  await run(keyed.all)
  t.same(await run(pair.query('log')), [4])
  t.same(await run(pair.query('log', null, { caller: 'ann' })), [1])
})

t.test('commands run once and in order, and queries see them, whatever fails', async (t) => {
  for (let seed = 1; seed <= 8; seed += 1) {
    const { pair, run, former, switchover } = await beforeRewrite(2_000, { seed, rowMs: 0.05 })
    let state = seed
    const below = (limit) => {
      state = (state * 48_271) % 2_147_483_647
      return state % limit
    }
    const made = new Map([undefined, 'ann', 'bob', 'cy'].map((caller) => [caller, [] as number[]]))
    const calls: Promise<unknown>[] = []
    const wrong: unknown[] = []
    const burst = () => {
      for (let left = below(10) === 0 ? 100 : below(8); left > 0; left -= 1) {
        const [caller, ids] = [...made][below(made.size)]
        const args = { id: calls.length, needsIndex: below(12) === 0 }
        const before = [...ids]
        const check = (log) => before.every((id, at) => log[at] === id) || wrong.push([before, log])
        if (below(4) === 0) calls.push(pair.query('log', null, { caller }).then(check))
        else if (below(12) === 0) calls.push(pair.query('find', null, { caller }))
        else {
          ids.push(args.id)
          calls.push(pair.call(below(2) ? 'note' : 'other', args, { caller }))
        }
      }
    }
    burst()
    if (seed % 2) await switchover()
    else pair.restart(former)
    for (let round = 0; round < 30; round += 1) {
      burst()
      await pair.advance(below(8))
      if (below(8) === 0) pair.disconnectClients(['a', 'b', undefined][below(3)])
      // The former primary gets version 2, and continues the rewrite after a failover.
      if (round === 2 && seed % 4 === 1) pair.restart(former)
      if (round > 5 && seed % 4 !== 3 && pair.isPaired && below(10) === 0) {
        if (below(2)) pair.restart(pair.primary)
        else pair.switchover()
      }
    }
    await run(Promise.all(calls))
    const logs = [...made.keys()].map((caller) => pair.query('log', null, { caller }))
    t.same([await run(Promise.all(logs)), wrong], [[...made.values()], []], `seed ${seed}`)
  }
})

t.test('HTTP requests pass waiting commands, queries and watches on either member', async (t) => {
  let finds = 0
  // The rewrite takes its steps, but passes no row until it is released.
  const { restore: releaseRewrite } = t.capture(Jobs.prototype, 'rewrite', (stored) => stored)
  const ports = await portsOfPair()
  const options = { http: '127.0.0.1:0', canWatch: () => true, maxQueueMs: 60_000 }
  const a = await openServer(t, serviceOf(), ['a', ports], options)
  await startAlone(a.member)
  const newer = serviceOf(
    () => {},
    () => ++finds,
  )
  const b = await openServer(t, newer, ['b', ports], options)
  const servers = [a, b]
  const paired = () =>
    soon(Promise.all(servers.map(({ member }) => member.until('paired'))), 'both are paired')
  await paired()
  await a.call('load', 5_000)
  const webs = await Promise.all(servers.map((each) => openWeb(t, [`http://${each.httpAddress}`])))
  // Opens the connections. A busy machine refuses part of this burst, which counts as errors.
  await Promise.all(webs.flatMap(({ client }) => rangeOf(60).map(() => client.query('log'))))
  const errorCount = () =>
    b.member.status().service.calls.reduce((sum, each) => sum + each.errors, 0)
  const errorsBefore = errorCount()
  await a.member.switchover()
  await paired()
  const first = (values) => {
    const iterator = values[Symbol.asyncIterator]()
    return iterator.next().then(async ({ value }) => (await iterator.return()) && value)
  }
  const waiting = track(
    servers.flatMap((server, at) => [
      server.call('note', { id: 1, needsIndex: true }),
      first(webs[at].client.live('find')),
      ...rangeOf(20).flatMap(() => [
        webs[at].client.call('note', { id: 1, needsIndex: true }),
        webs[at].client.query('find'),
        first(webs[at].client.watch('noted', { query: 'find' })),
      ]),
    ]),
  )
  await eventually(() => finds >= 120, 'the calls have been tried')
  const pass = async (server, id) => {
    const { client } = await openWeb(t, [`http://${server.httpAddress}`])
    await Promise.all([
      client.call('note', { id: 2 }),
      server.call('other', { id }, { caller: 'ann' }),
      first(client.watch('noted', { query: 'log' })),
      first(client.live('log')),
    ])
  }
  await Promise.all(servers.map(pass))
  t.equal(waiting.count, 0)
  releaseRewrite()
  const result = { size: -1 }
  const each = [undefined, result, { state: result }]
  t.strictSame(
    await waiting.all,
    servers.flatMap(() => [undefined, result, ...rangeOf(20).flatMap(() => each)]),
  )
  t.same(await b.query('log'), [2, 2, ...rangeOf(42).fill(1)])
  t.equal(errorCount(), errorsBefore)
})
