// suite: integration, computing
/** A timer that is due again whenever it ends leaves time for inputs, and still fires once for each setting. */

import t from 'tap'
import { millis, peerOf } from '#lib/util/branded.js'
import { simulate } from '../tables/support.js'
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
  t.test(`inputs and timers both go on after ${name}, before or in a pause`, async (t) => {
    for (const isPaused of [false, true]) {
      const { world, feed, isAnswered } = await ticking()
      feed()
      if (isPaused) t.ok(await isAnswered(2))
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

t.test('timers do not pause while no input waits', async (t) => {
  const { world } = await ticking()
  world.kill(peerOf(world.pair.primary.id))
  await world.run(1_000)
  const before = world.stateOf().ticks.length
  await world.run(2_400)
  t.ok(world.stateOf().ticks.length - before >= 199)
})

t.test('between two runs of a very slow timer, calls are answered and a peer joins', async (t) => {
  let runs = 0
  const onTimer = (_tables, _timer, ctx) => {
    ctx.setTimer('slow', 100)
    runs += 1
    pair.clock.spend(4_000)
  }
  const timing = { windowMs: 20_000, hangAfterMs: 20_000, latencyMs: 5 }
  const { pair, write, standby } = await simulate({ onTimer }, timing)
  await write((_tables, ctx) => ctx.setTimer('slow', 0))
  await pair.until(() => runs === 1)
  pair.restart(standby())
  for (let key = 0; key < 5; key += 1) await write(({ rows }) => void rows.set(key, key))
  await pair.until(() => pair.isPaired)
  t.equal(runs, 1)
  await pair.until(() => runs === 3)
})
