// suite: integration
/** A simulated service with more calls than it can answer. */

import { defineService } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { Gateway } from '#lib/service/gateway/gateway.js'
import { failureOf } from './support.js'

const workMs = 25

/** A call takes its time only at its first run, because both members share one virtual clock. */
async function start(strict: boolean, ms: number | (() => number) = workMs) {
  const runs: number[] = []
  const work = (id: number) => {
    if (!runs.includes(id)) pair.clock.spend(typeof ms === 'number' ? ms : ms())
    runs.push(id)
  }
  const service = defineService({
    strict,
    init: () => new Set<number>(),
    commands: {
      call(done, id: number) {
        work(id)
        return done.add(id).size
      },
    },
    queries: {
      query(done, id: number) {
        work(id)
        return done.size
      },
    },
  })
  const pair = await simulateService(service, { trap: 'off' })
  return { pair, runs }
}

/** Makes calls at three times the capacity, and returns what has become of each. */
async function overload(pair, durationMs: number, call: (id: number) => Promise<unknown>) {
  const startedAt = pair.nowMs
  const calls = []
  while (pair.nowMs < startedAt + durationMs) {
    while (calls.length < (3 * (pair.nowMs - startedAt)) / workMs) {
      const ending = failureOf(call(calls.length))
      calls.push(
        ending.then((end) => ({
          end: typeof end === 'string' ? end : 'ok',
          at: pair.nowMs - startedAt,
        })),
      )
    }
    await pair.advance(5)
  }
  return await pair.run(Promise.all(calls))
}

for (const [strict, method, clientCount] of [
  [true, 'call', 1],
  [true, 'query', 8],
  [true, 'query', 30],
  [true, 'call', 150],
  [false, 'query', 1],
  [false, 'call', 150],
] as const) {
  t.test(
    `overload ends with its cause: strict ${strict}, ${method}, ${clientCount} clients`,
    async (t) => {
      const { pair, runs } = await start(strict)
      const clients = Array.from({ length: clientCount }, () =>
        pair.connect(strict ? {} : { timeoutMs: 1_000 }),
      )
      await pair.advance(10)
      const { length } = pair.events
      const ends = await overload(pair, 4_000, (id) =>
        clients[id % clientCount][method](method, id),
      )
      const answered = ends.filter(({ end, at }) => end === 'ok' && at > 2_000 && at <= 4_000)
      t.ok(answered.length >= (0.8 * 2_000) / workMs, `${answered.length} answers`)
      const lastAt = Math.max(...ends.map(({ at }) => at))
      t.ok(lastAt < 5_600, `the backlog is gone at ${lastAt}`)
      const codes = new Set(ends.map(({ end }) => end.split(' ')[0]))
      t.same([...codes], ['ok', strict ? 'OVERLOADED' : 'TIMEOUT'])
      t.notOk(ends.some(({ end }, id) => end.endsWith('not-executed') && runs.includes(id)))
      t.same(pair.events.slice(length), [])
    },
  )
}

t.test('outcomes stay true when refusals are lost with connections and the primary', async (t) => {
  const { pair } = await start(true)
  const clients = Array.from({ length: 100 }, () => pair.connect())
  const ends = await overload(pair, 4_000, (id) => {
    if (id === 220) pair.disconnectClients()
    if (id === 440) pair.kill(pair.primary)
    return clients[id % clients.length].call('call', id)
  })
  const done = pair.state(pair.primary)
  t.ok(done.size < ends.length)
  t.same(
    ends.map(({ end }) => end),
    ends.map((_, id) => (done.has(id) ? 'ok' : 'OVERLOADED not-executed')),
  )
})

t.test('a backlog that does not grow is answered whole', async (t) => {
  const { pair } = await start(true)
  const client = pair.connect()
  let id = 0
  const call = () => client.call('call', ++id)
  const all = (length: number, each: () => Promise<unknown>) =>
    Promise.all(Array.from({ length }, each))
  await overload(pair, 1_500, call)
  await t.resolves(pair.run(all(150, call)), 'a batch')
  await t.resolves(pair.run(all(80, () => call().then(call).then(call))), 'a bounded pipeline')
  await t.resolves(pair.run(all(80, () => pair.connect().call('call', ++id))), 'a burst of clients')
  for (const member of ['a', 'b'] as const) pair.stop(member, 5_000)
  const waiting = []
  while (waiting.push(call()) < 140) await pair.advance(2 * workMs)
  await t.resolves(pair.run(Promise.all(waiting)), 'calls during an outage')
})

t.test('a slow moment while the backlog of an outage shrinks causes no refusal', async (t) => {
  const isSlow = () => pair.nowMs > endsAt + 400 && pair.nowMs < endsAt + 900
  const { pair } = await start(true, () => (isSlow() ? 18 : 3))
  const [client, startedAt] = [pair.connect(), pair.nowMs]
  const endsAt = startedAt + 2_500
  const calls = []
  let [pending, due] = [0, startedAt]
  for (const member of ['a', 'b'] as const) pair.stop(member, endsAt - startedAt)
  while (pair.nowMs < endsAt + 1_700) {
    for (; due <= pair.nowMs; due += 6) {
      if (pending === 200) continue
      pending += 1
      calls.push(failureOf(client.call('call', calls.length)).finally(() => pending--))
    }
    await pair.advance(2)
  }
  const ends = await pair.run(Promise.all(calls))
  t.same(
    ends.filter((end) => typeof end === 'string'),
    [],
  )
})

t.test('overload that follows a large burst is refused as soon', async (t) => {
  let isCheap = true
  const { pair } = await start(true, () => (isCheap ? 0 : workMs))
  const client = pair.connect()
  await pair.run(
    Promise.all(Array.from({ length: 2_000 }, (_, id) => client.query('query', -1 - id))),
  )
  isCheap = false
  const ends = await overload(pair, 3_000, (id) => client.call('call', id))
  const firstAt = Math.min(...ends.filter(({ end }) => end !== 'ok').map(({ at }) => at))
  t.ok(firstAt < 2_000, `the first refusal is at ${firstAt}`)
})

t.test('without strict, patient callers are not refused', async (t) => {
  const { pair } = await start(false)
  const client = pair.connect()
  const ends = await overload(pair, 1_500, (id) => client.call('call', id))
  t.ok(ends.every(({ end }) => end === 'ok'))
})

for (const strict of [true, false]) {
  t.test(`calls that nobody waits for do not run: strict ${strict}`, async (t) => {
    const { pair, runs } = await start(strict)
    const client = pair.connect()
    const controller = new AbortController()
    for (let id = 0; id < 100; id += 1) {
      void failureOf(
        client.query('query', id, id % 2 ? { signal: controller.signal } : { timeoutMs: 200 }),
      )
    }
    await pair.until(() => runs.length > 0)
    controller.abort()
    await pair.run(client.query('query', -1))
    t.ok(new Set(runs).size < 20, `ran ${[...new Set(runs)]}`)
  })

  t.test(`a resent query runs once, and its reply serves no other: strict ${strict}`, async (t) => {
    const { pair, runs } = await start(strict)
    pair.close(pair.primary === 'a' ? 'b' : 'a')
    await pair.advance(1_000)
    const client = pair.connect()
    runs.push = (id) => {
      if (runs.length === 0) pair.disconnectClients()
      return Array.prototype.push.call(runs, id)
    }
    t.equal(await pair.run(client.query('query', 1)), 0)
    await pair.call('call', 2)
    t.equal(await pair.run(client.query('query', 1)), 1)
    t.same([...runs], [1, 2, 1])
  })
}

/** `advance` also notes whether a member shows the problem `overloaded`. */
function watchStatus(t, pair) {
  const gateways = new Set<Gateway>()
  const { accept } = Gateway.prototype
  t.capture(Gateway.prototype, 'accept', function (...args) {
    gateways.add(this)
    return accept.apply(this, args)
  })
  const seen = {
    isOverloaded: false,
    dropped: () => [...gateways].reduce((sum, { status }) => sum + status.shed.dropped, 0),
    async advance(ms: number) {
      await pair.advance(ms)
      seen.isOverloaded ||= [...gateways].some(({ problems }) => problems.overloaded)
    },
  }
  return seen
}

/** Makes queries at three times the capacity for 3 s, and aborts each after half a second. */
async function abortLate(pair, seen, clientCount: number) {
  const clients = Array.from({ length: clientCount }, () => pair.connect())
  const [controllers, startedAt, everyMs] = [[], pair.nowMs, workMs / 3]
  for (let abortedCount = 0; pair.nowMs < startedAt + 3_000; await seen.advance(5)) {
    while (controllers.length * everyMs < pair.nowMs - startedAt) {
      const id = controllers.push(new AbortController()) - 1
      const { signal } = controllers[id]
      void failureOf(clients[id % clientCount].query('query', id, { signal }))
    }
    while (abortedCount * everyMs + 500 < pair.nowMs - startedAt)
      controllers[abortedCount++].abort()
  }
}

for (const ms of [workMs, 400]) {
  t.test(`a search box with a query of ${ms} ms is no overload`, async (t) => {
    const { pair, runs } = await start(true, ms)
    const seen = watchStatus(t, pair)
    const client = pair.connect()
    // Each round stands for the keys that are typed while one query runs.
    for (let round = 0; round < 12; round += 1) {
      const [controller, runCount] = [new AbortController(), runs.length]
      const { signal } = controller
      for (let key = 0; key < 8; key += 1)
        void failureOf(client.query('query', 8 * round + key, { signal }))
      await pair.until(() => runs.length > runCount)
      controller.abort()
      await seen.advance(100)
    }
    t.ok(seen.dropped() >= 10, 'its calls count as dropped')
    t.notOk(seen.isOverloaded)
  })
}

t.test('a batch that is aborted after a long wait is no overload', async (t) => {
  const { pair } = await start(true)
  const seen = watchStatus(t, pair)
  const [client, controller] = [pair.connect(), new AbortController()]
  const { signal } = controller
  for (let id = 0; id < 100; id += 1) void failureOf(client.query('query', id, { signal }))
  await seen.advance(800)
  controller.abort()
  for (let step = 0; step < 20; step += 1) await seen.advance(100)
  t.ok(seen.dropped() >= 10)
  t.notOk(seen.isOverloaded)
})

for (const clientCount of [1, 150]) {
  t.test(`${clientCount} clients that time out by their signals are an overload`, async (t) => {
    const { pair } = await start(false)
    const seen = watchStatus(t, pair)
    await abortLate(pair, seen, clientCount)
    t.ok(seen.isOverloaded)
    await pair.advance(10_000)
    seen.isOverloaded = false
    await seen.advance(1)
    t.notOk(seen.isOverloaded, 'it ends')
  })
}
