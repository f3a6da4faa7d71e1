// suite: integration, computing
/**
 * Limits reached on purpose: a full outbox, more notices than fit in a packet, full queues, and an
 * application that closes its member from `process`. The pair slows down but keeps its guarantees.
 */

import t from 'tap'
import { outboxCapacity } from '#lib/server/input/flow-control.js'
import { assertClean, paired, solo, windowMs } from './scripted.js'
import { ids, type World } from './world.js'

/** Small outputs come first, so that the primary learns to take many inputs in one turn. */
const withBurst = (inputs: number, bytes: number) =>
  // `burstBytes` lets S8 allow three times the outbox.
  solo({
    inputs,
    rate: 1_000,
    burstBytes: 16_384,
    changeOrder: ({ seq }) => seq > 40 && { sizes: [bytes, 0] },
  })

/** More than the outbox has room for: some of it waits beside. */
const isOverfull = ({ pair, settings }: World) =>
  (pair.primary?.server.counts.outboxBytes ?? 0) > outboxCapacity(settings.outboxBytes)

t.test(
  'outputs of one turn that exceed the outbox are sent when the receivers recover',
  async (t) => {
    const world = await withBurst(140, 100_000)
    world.sink.down.add('default')
    await world.run(200)
    t.ok(isOverfull(world))
    world.sink.down.clear()
    await world.run(3_000)
    t.ok(world.workload.feeder.isDone, 'all is accepted')
    await assertClean(t, world, 'and sent')
  },
)

t.test(
  'a snapshot taken while the outbox is full includes the outputs waiting for room',
  async (t) => {
    const world = await withBurst(100, 100_000)
    world.sink.down.add('default')
    await world.run(100)
    t.ok(isOverfull(world))
    world.pair.start('b')
    await world.run(100)
    world.sink.down.clear()
    await assertClean(t, world)
    world.kill('a', windowMs)
    await world.run(3_000)
    await assertClean(t, world, 'nothing is missing at the successor')
  },
)

t.test(
  'a burst that exceeds the outbox while a receiver is down does not drop the standby',
  async (t) => {
    const world = await withBurst(0, 50_000)
    const { pair, settings, sink, workload } = world
    await world.pairUp()
    sink.down.add('default')
    workload.feeder.allow(90)
    await world.until(() => workload.feeder.isDone, 5_000)
    const [bytes = 0, ...others] = pair.members.map(({ server }) => server.counts.outboxBytes)
    t.ok(Math.min(bytes, ...others) > settings.outboxBytes, 'both keep more than the limit')
    t.notOk(await world.until(() => !pair.isPaired, 1_000, 1), 'they stay in sync')
    world.kill('a', windowMs)
    await world.run(1_000)
    t.equal(pair.primary?.id, 'b')
    sink.down.clear()
    await assertClean(t, world, 'the new primary sends all of it')
  },
)

t.test('notices that exceed one packet are split into several', async (t) => {
  const slow = { synchronous: 1, linkDelayMs: 5, highWaterPieces: 1, chunks: 50 }
  const world = await solo({ ...slow, inputs: 3, changeOrder: () => ({ copies: 12_000 }) })
  world.workload.feeder.deafen('a', 45)
  world.workload.feeder.deafen('b', Number.POSITIVE_INFINITY)
  world.pair.start('b')
  await world.run(60)
  t.equal(world.pair.member('b')?.role, 'loading', 'a state transfer is in progress')
  await world.run(1_000)
  await assertClean(t, world, 'the follower keeps up')
})

for (const closes of ['a', 'b'] as const) {
  for (const throws of [false, true]) {
    const how = throws ? 'and throws' : 'and goes on'
    t.test(`a program that closes ${closes} from inside process() ${how}`, async (t) => {
      const changeOrder = ({ seq }) => seq === 150 && { closes, throws }
      const world = await paired({ inputs: 200, pace: 0.2, throws: Number(throws), changeOrder })
      t.ok(await world.until(() => !world.pair.member(closes), 5_000, 1))
      await assertClean(t, world, 'the peer continues')
    })
  }
}

t.test('queues with room for a few inputs refuse the rest, and lose none', async (t) => {
  const changes = { queueBytes: 4_096, unacknowledgedBytes: 65_536, rate: 100, linkDelayMs: 5 }
  const world = await solo({ ...changes, inputs: 300, changeOrder: () => ({ padding: 1_100 }) })
  world.start('b')
  await world.run(60)
  for (let round = 0; round < 6; round += 1) {
    if (world.pair.isPaired) world.kill(world.pair.primary.id, 50)
    await world.run(150)
  }
  await assertClean(t, world, 'once each, in order')
})

t.test(
  'with many sources, the oldest are forgotten and none is confused with another',
  async (t) => {
    const world = await paired({ sources: 12, inputs: 0 })
    const { pair, workload } = world
    for (const [index, source] of workload.feeder.sources.entries()) {
      source.allow(20)
      while (!source.isDone) {
        await world.run(1)
        for (const member of pair.members) source.feed(member, 3, world.clock.now())
        world.start(...ids)
        if (world.random() < 0.05 && pair.isPaired && pair.primary) pair.kill(pair.primary.id)
      }
      t.ok(world.clock.now() < 20_000, `run ${index} is accepted`)
    }
    await assertClean(t, world, 'each input once')
  },
)
