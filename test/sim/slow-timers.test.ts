// suite: integration, computing
/** Slow timers and handlers leave time for calls and joins. Timers keep their order, and fire once. */

import t from 'tap'
import { millis, peerOf } from '#lib/util/branded.js'
import { fill, simulate, withRows } from '../tables/support.js'
import { withApp } from './scripted.js'

/** Each tick uses up a turn. The members share one virtual processor. */
async function ticking(options = {}) {
  const app = () => ({
    init: () => ({ ticks: [], inputs: 0 }),
    process(state, { timer, data }, ctx) {
      if (timer === undefined) state.inputs += 1
      else state.ticks.push(Number(Buffer.from(data)))
      if (timer !== undefined) world.clock.spend(millis(12))
      if (timer !== undefined || state.inputs === 1)
        ctx.setTimer('tick', 1, Buffer.from(`${state.ticks.length}`))
    },
  })
  const world = withApp({ app, ...options })
  await world.pairUp()
  const feed = () => world.workload.feed('input')
  const isAnswered = (count) => world.until(() => world.workload.accepted.size === count, 3_000, 1)
  feed()
  await world.until(() => world.stateOf().ticks.length > 5)
  return { world, feed, isAnswered }
}

const faults = {
  'no fault': () => {},
  'a kill': (world, id) => world.kill(id),
  'a lost standby': (world, id) => world.kill(peerOf(id)),
  'a switchover': (world) => world.switchover(5_000),
  'a clean stop': (world, id) => world.beginClose(id),
}

for (const [name, fail] of Object.entries(faults)) {
  t.test(`inputs and timers both go on after ${name}`, async (t) => {
    for (const hasAnswered of [false, true]) {
      const { world, feed, isAnswered } = await ticking()
      feed()
      if (hasAnswered) t.ok(await isAnswered(2))
      fail(world, world.pair.primary.id)
      feed()
      t.ok(await isAnswered(3))
      t.ok(await world.until(() => world.pair.primary, 1_000))
      const before = world.stateOf().ticks.length
      await world.run(1_000)
      const { ticks, inputs } = world.stateOf()
      t.ok(ticks.length > before)
      t.same([inputs, ticks], [3, ticks.map((_, at) => at)])
    }
  })
}

/** No turn counts as a hang. */
const patient = { windowMs: 20_000, hangAfterMs: 20_000, latencyMs: 5 }

t.test('a call does not overtake the timers that were due when it arrived', async (t) => {
  for (const [count, ms] of [
    [400, 3],
    [4, 600],
  ]) {
    const onTimer = ({ rows }, { name }) => {
      rows.set(name, 'closed')
      pair.clock.spend(ms)
    }
    const { pair, write, read } = await simulate({ onTimer }, patient)
    await write((_tables, ctx) => {
      for (let at = 0; at < count; at += 1) ctx.setTimer(`auction ${at}`, 100)
    })
    while ((await read(({ rows }) => rows.size)) === 0) await pair.advance(10)
    t.equal(await write(({ rows }) => rows.size), count)
  }
})

t.test('a chain of very slow timers lets calls through, in order with other timers', async (t) => {
  for (const nameOf of [() => 'job', (run) => `job ${run}`]) {
    let runs = 0
    const onTimer = ({ rows }, { name }, ctx) => {
      if (name === 'close') return void rows.set('auction', 'closed')
      runs += 1
      ctx.setTimer(nameOf(runs), 100)
      pair.clock.spend(4_000)
    }
    const { pair, write } = await simulate({ onTimer }, patient)
    await write((_tables, ctx) => [ctx.setTimer(nameOf(0), 0), ctx.setTimer('close', 6_000)])
    await pair.until(() => runs === 2)
    t.equal(await write(({ rows }) => rows.get('auction')), 'closed')
    const before = runs
    for (let key = 0; key < 5; key += 1) await write(({ rows }) => void rows.set(key, key))
    t.equal(runs - before, 5, 'each call waits for one run')
  }
})

t.test('between very slow commands, a peer joins', async (t) => {
  let runs = 0
  const { pair, on, standby } = await simulate({}, patient)
  const slow = () => {
    runs += 1
    pair.clock.spend(2_000)
  }
  const id = standby()
  pair.kill(id)
  await pair.advance(1_000)
  let answers = 0
  const call = async () => {
    await on(pair.connect()).write(slow)
    answers += 1
  }
  for (let count = 0; count < 6; count += 1) void call()
  await pair.until(() => runs === 2)
  pair.start(id)
  await pair.until(() => pair.isPaired)
  t.equal(runs, 2)
  await pair.until(() => answers === 6)
})

t.test('a primary that closes in a pause answers its queued inputs', async (t) => {
  const app = () => ({
    init: () => ({}),
    process: (_state, { data }) => world.clock.spend(millis(1_000 * data[0])),
  })
  const world = withApp({ app, windowMs: 60_000, hangAfterMs: 60_000 })
  await world.pairUp()
  const { primary } = world.pair
  const replies = []
  for (const seconds of [12, 12, 0]) {
    replies.push(primary.receive(Uint8Array.of(seconds)))
    await world.run(1)
  }
  const settled = Promise.allSettled(replies)
  await world.close(primary.id)
  t.same(new Set((await settled).map(({ status }) => status)), new Set(['fulfilled']))
})

/** An input is a name, the milliseconds that it takes, and timers with a delay and the same two. */
async function recording() {
  const app = () => ({
    init: () => ({ order: [] }),
    process(state, { data }, ctx) {
      const [name, ms = 0, ...timers] = JSON.parse(Buffer.from(data))
      state.order.push(name)
      for (const [delayMs, ...timer] of timers) ctx.setTimer(timer[0], delayMs, encode(timer))
      if (state === world.stateOf(primary)) world.clock.spend(millis(ms))
    },
  })
  const encode = (value) => Buffer.from(JSON.stringify(value))
  const world = withApp({ app, windowMs: 60_000, hangAfterMs: 60_000 })
  await world.pairUp()
  const { primary } = world.pair
  const send = (input, ...position) => primary.receive(encode(input), ...position)
  const order = () => world.stateOf(world.pair.member(peerOf(primary.id))).order
  return { world, primary, send, order }
}

t.test('a close in a pause runs the due timers before the queued inputs', async (t) => {
  const { world, primary, send, order } = await recording()
  for (const input of [
    ['set', 0, [3_000, 'deadline']],
    ['slow', 2_000],
    ['slow', 2_000],
    ['bid'],
  ]) {
    void send(input)
    await world.run(1)
  }
  await world.close(primary.id)
  await world.run(1_000)
  t.same(order(), ['set', 'slow', 'slow', 'deadline', 'bid'])
})

t.test('a duplicate that a timer has passed lets no later input overtake a timer', async (t) => {
  const { world, primary, send, order } = await recording()
  const first = () => send(['set', 30, [100, 'job', 200], [180, 'deadline']], 'source', 1)
  void first()
  await world.run(40)
  world.clock.spend(millis(80))
  void first()
  await world.until(() => world.stateOf(primary).order.includes('job'), 1_000, 0.001)
  void send(['bid'])
  await world.run(1_000)
  t.same(order(), ['set', 'job', 'deadline', 'bid'])
})

t.test('a slow migrate lets calls run between its rows', async (t) => {
  let rows = 0
  const { pair, write, install, switchover, standby } = await simulate({}, patient)
  await write(fill(100, () => ({})))
  const next = standby()
  const migrate = (row) => {
    if (pair.primary === next) rows += 1
    pair.clock.spend(30)
    return row
  }
  await install(withRows({ version: 2, migrate }))
  await switchover()
  await pair.until(() => rows > 0)
  t.ok((await write(() => rows)) < 100)
  await pair.until(() => rows === 100)
})

t.test('the pass of a slow rehearsal advances while many rows change', async (t) => {
  const { pair, write, install } = await simulate({}, patient)
  await write(fill(300, (key) => ({ key })))
  const tried = new Set()
  const migrate = (row) => {
    tried.add(row.key)
    pair.clock.spend(5)
    return row
  }
  await install(withRows({ version: 2, migrate }))
  await pair.until(() => tried.size >= 30)
  for (let round = 0; round < 50; round += 1) await write(fill(30, (key) => ({ key, round })))
  t.equal(tried.size, 300)
})
