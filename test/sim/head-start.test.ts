/** The standby waits for a primary that reaches the witness, and for no other. */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { withApp } from './scripted.js'

const heartbeatMs = 20

async function setUp(seed: number, arbiterPushes = true) {
  const world = withApp({
    ...{ seed, hasArbiter: true, arbiterPushes, heartbeatMs, windowMs: 5 * heartbeatMs },
    app: () => ({ init: () => ({}), process() {} }),
  })
  await world.pairUp()
  await world.run(300 + 3 * seed)
  const primary = world.pair.primary?.id ?? 'a'
  return { world, primary, standby: peerOf(primary) }
}

for (const isWitness of [true, false]) {
  const title = isWitness
    ? 'no head start at a witness'
    : 'a head start at an arbiter without pings'
  t.test(`a lost host gets ${title}`, async (t) => {
    const { world, primary, standby } = await setUp(1, isWitness)
    world.partition()
    world.arbiter.cut(primary, true)
    await world.until(() => world.eventsOf('verdict', standby).length > 0, 1_000, 1)
    await world.run(heartbeatMs / 2)
    t.equal(world.pair.member(standby)?.role, isWitness ? 'primary' : 'standby')
    await world.run(heartbeatMs)
    t.equal(world.pair.member(standby)?.role, 'primary')
  })
}

t.test('a primary that answers keeps its head start, also after an unanswered ping', async (t) => {
  for (let seed = 1; seed <= 6; seed++) {
    const { world, primary } = await setUp(seed)
    world.pause(primary, 2.5 * heartbeatMs)
    await world.run(10 * heartbeatMs)
    // Its claim is slower than the standby's, but by less than the head start.
    world.arbiter.hold(primary, heartbeatMs / 4)
    world.partition()
    await world.run(10 * heartbeatMs)
    t.match(world.arbiter.record, { primary, inSync: { length: 1 } })
  }
})
