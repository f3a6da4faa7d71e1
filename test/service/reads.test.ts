/** Queries of a strict service: on one member, outside the log, and without a change to the state. */

import { defineService, event } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { Codec } from '#lib/calls/codec.js'
import { callKinds } from '#lib/calls/messages.js'
import { systemClock } from '#lib/runtime/clock.js'
import { QueryReads } from '#lib/service/gateway/reads/query-reads.js'
import { createBookkeeping } from '#lib/service/replicated/bookkeeping.js'
import { peerOf } from '#lib/util/branded.js'
import { failureOf, openClient, openServers, take } from './support.js'

let runs = 0
const init = () => ({ list: [2, 1], map: new Map(), date: new Date(0) })
const serviceOf = (options = {}) =>
  defineService({
    strict: true,
    init,
    events: { added: event() },
    commands: {
      add({ list }, value, ctx) {
        ctx.publish('added', value)
        return list.push(value)
      },
    },
    queries: {
      length({ list }) {
        runs += 1
        return list.length
      },
      sort: ({ list }) => list.sort(),
      cache: ({ map }) => map.set(1, 1).size,
      copy: ({ list }, _, ctx) => ctx.clone(list).sort(),
      date: ({ date }) => date.setTime(5),
      context: (_, __, { now, caller }) => ({
        now,
        caller,
        date: Date.now(),
        random: Math.random(),
      }),
    },
    ...options,
  })

for (const [queryMode, expected] of [
  [undefined, 1],
  ['unchecked', 1],
  ['logged', 2],
]) {
  t.test(`a query runs on ${expected} of the members with queryMode ${queryMode}`, async (t) => {
    const pair = await simulateService(serviceOf({ queryMode }))
    await pair.query('length')
    runs = 0
    t.equal(await pair.query('length'), 2)
    await pair.advance(100)
    t.equal(runs, expected)
    t.equal(pair.frameNo('a') > 0, queryMode === 'logged')
  })
}

t.test('an invalid queryMode is refused', async (t) => {
  const refused = { code: 'ERR_HOTPAIR_CONFIG', key: 'queryMode' }
  t.throws(() => serviceOf({ queryMode: 'readonly' }), refused)
  t.throws(() => serviceOf({ queryMode: 'read-only', snapshot: Object, restore: Object }), refused)
})

t.test('a query cannot change the state', async (t) => {
  const pair = await simulateService(serviceOf())
  for (const name of ['sort', 'cache']) {
    t.equal(await failureOf(pair.query(name)), 'STATE executed')
    t.match(pair.faults.at(-1).error.message, name)
  }
  t.strictSame(await pair.query('copy'), [1, 2])
  t.equal(await pair.query('date'), 5)
  t.strictSame(pair.state(pair.primary), init())
})

t.test('a query has its caller, the pair time and fresh randomness', async (t) => {
  const pair = await simulateService(serviceOf())
  const first = await pair.query('context', undefined, { caller: 'ann' })
  await pair.advance(3_000)
  const second = await pair.query('context')
  t.hasStrict(first, { caller: 'ann', date: first.now })
  t.equal(Math.round((second.now - first.now) / 100), 30)
  t.not(first.random, second.random)
})

t.test('a query that is not exposed does not run', async (t) => {
  const pair = await simulateService(serviceOf(), { expose: ['add'] })
  t.equal(await pair.run(failureOf(pair.connect().query('length'))), 'UNKNOWN_COMMAND not-executed')
})

t.test('a query sees the commands before it, also after its session was evicted', async (t) => {
  const pair = await simulateService(serviceOf({ limits: { sessions: 1 } }))
  const clients = [pair.connect(), pair.connect()]
  for (const client of [...clients, ...clients]) {
    const [added, length] = await pair.run(
      Promise.all([client.call('add', 0), client.query('length')]),
    )
    t.equal(length, added)
  }
})

t.test('queries go through the log only while the members run different code', async (t) => {
  const pair = await simulateService(serviceOf())
  const isLogged = async () => {
    const before = pair.frameNo(pair.primary)
    t.equal(await pair.query('length'), 2)
    t.equal(await failureOf(pair.query('sort')), 'STATE executed')
    return pair.frameNo(pair.primary) > before
  }
  t.equal(await isLogged(), false)
  for (const [index, id] of [peerOf(pair.primary), pair.primary].entries()) {
    pair.install(id, { service: serviceOf({ onTimer() {} }) })
    pair.restart(id)
    await pair.until(() => pair.isPaired)
    await pair.advance(index * 600)
    t.equal(await isLogged(), index === 0)
  }
})

t.test('a member that has stopped refuses the position of a watch', async (t) => {
  const add = (read) => read.onAnswer(read.run(0))
  const current = { state: { tables: createBookkeeping() }, frameNo: 0 }
  const parts = { service: {}, submissions: {}, clock: systemClock, codec: new Codec() }
  const seen = []
  for (const history of ['first', undefined]) {
    const member = { history, current, server: { reads: { add } } }
    new QueryReads({ ...parts, member }).submit({ calls: [{ kind: callKinds.position }] }, 0, {
      onAnswer: ({ type }) => seen.push(type),
    })
  }
  t.same(seen, ['replies', 'evicted'])
})

t.test('both members of a real pair read, in order with commands and watches', async (t) => {
  const { primary, standby, servers } = await openServers(t, serviceOf(), { http: '127.0.0.1:0' })
  const callers = [standby, primary, await openClient(t, servers), await openClient(t, [standby])]
  for (const [index, caller] of callers.entries()) {
    const watched = take(caller.watch('added', { query: 'length' }), 2)
    const results = await Promise.all([watched, caller.call('add', index), caller.query('length')])
    t.strictSame(results, [[{ state: index + 2 }, { event: index }], index + 3, index + 3])
  }
  await primary.call('add', 0)
  const frameNo = () => primary.member.status().counts.frameNo
  const before = frameNo()
  for (const { httpAddress } of servers) {
    t.strictSame(await (await fetch(`http://${httpAddress}/queries/length`)).json(), { result: 7 })
  }
  const many = callers.flatMap((each) => Array.from({ length: 300 }, () => each.query('length')))
  t.strictSame([...new Set(await Promise.all(many))], [7])
  t.equal(frameNo(), before)
})
