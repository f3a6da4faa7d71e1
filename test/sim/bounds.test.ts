/**
 * Limits reached on purpose: a full outbox, more notices than fit in a packet, full queues, and an
 * application that closes its member from `process`. The pair slows down but keeps its guarantees.
 */

import t from 'tap'
import { outboxCapacity } from '#lib/server/input/flow-control.js'
import { calm, type Plan, plainOrders } from './plan.js'
import { Stage, windowMs } from './stage.js'
import { channelName, type Order } from './world.js'

async function aloneWith(orders: readonly Order[], changes: Partial<Plan> = {}): Promise<Stage> {
  const stage = new Stage(calm({ ...changes, sources: [orders] }))
  stage.pair.start('a')
  stage.downUntil.set('b', Number.POSITIVE_INFINITY)
  while (stage.pair.primary === undefined) await stage.clock.run(stage.clock.now() + 1)
  return stage
}

t.setTimeout(300_000)

/** Small ones first, by which the primary learns to take many at once. */
const burstOrders = (count: number, bytes: number) =>
  plainOrders(count).map((order) => (order.seq > 40 ? { ...order, sizes: [bytes, 0] } : order))

/** More than the outbox has room for: some of it waits beside. */
const isOverfull = ({ pair, plan }: Stage) =>
  (pair.primary?.server.counts.outboxBytes ?? 0) > outboxCapacity(plan.outboxBytes)

t.test(
  'outputs of one turn that exceed the outbox are sent when the receivers recover',
  async (t) => {
    const stage = await aloneWith(burstOrders(140, 100_000), { rate: 1_000, pace: 1 })
    stage.sink.down.add(channelName(0))
    await stage.play(stage.clock.now() + 200)
    t.ok(isOverfull(stage))
    stage.sink.down.clear()
    await stage.play(stage.clock.now() + 3_000)
    t.ok(stage.isDone, `all is accepted: ${stage.describe()}`)
    stage.pair.start('b')
    await stage.heal()
    stage.check()
    t.same(stage.problems, [], 'and sent')
  },
)

t.test(
  'a snapshot taken while the outbox is full includes the outputs waiting for room',
  async (t) => {
    const stage = await aloneWith(burstOrders(100, 100_000), { rate: 1_000, pace: 1 })
    stage.sink.down.add(channelName(0))
    await stage.play(stage.clock.now() + 100)
    t.ok(isOverfull(stage))
    stage.pair.start('b')
    await stage.play(stage.clock.now() + 100)
    stage.sink.down.clear()
    await stage.heal()
    stage.downUntil.set('a', stage.clock.now() + windowMs)
    stage.pair.kill('a')
    await stage.play(stage.clock.now() + 3_000)
    await stage.heal()
    stage.check()
    t.same(stage.problems, [], 'nothing is missing at the successor')
  },
)

t.test(
  'a burst that exceeds the outbox while a receiver is down does not drop the standby',
  async (t) => {
    const stage = await aloneWith(burstOrders(90, 50_000), { rate: 1_000, pace: 1 })
    const { pair, plan, sink } = stage
    stage.downUntil.delete('b')
    pair.start('b')
    while (!pair.isPaired) await stage.clock.run(stage.clock.now() + 1)
    sink.down.add(channelName(0))
    while (!stage.isDone && stage.clock.now() < 5_000) await stage.play(stage.clock.now() + 1)
    const [bytes = 0, ...others] = pair.members.map(({ server }) => server.counts.outboxBytes)
    t.ok(Math.min(bytes, ...others) > plan.outboxBytes, 'both keep more than the limit')
    let lost = 0
    for (let look = 0; look < 1_000; look += 1) {
      await stage.play(stage.clock.now() + 1)
      if (!pair.isPaired) lost += 1
    }
    t.equal(lost, 0, 'they stay in sync')
    stage.downUntil.set('a', stage.clock.now() + windowMs)
    pair.kill('a')
    await stage.play(stage.clock.now() + 1_000)
    t.equal(pair.primary?.id, 'b')
    sink.down.clear()
    await stage.heal()
    stage.check()
    t.same(stage.problems, [], 'the new primary sends all of it')
  },
)

t.test('notices that exceed one packet are split into several', async (t) => {
  const orders = plainOrders(3).map((order) => ({ ...order, copies: 12_000 }))
  const slow = { synchronous: 1, linkDelayMs: 5, highWaterPieces: 1, chunks: 50 }
  const stage = await aloneWith(orders, slow)
  stage.deafUntil.set('a', stage.clock.now() + 50)
  stage.deafUntil.set('b', Number.POSITIVE_INFINITY)
  stage.pair.start('b')
  await stage.play(stage.clock.now() + 60)
  t.equal(stage.pair.member('b')?.role, 'loading', 'a state transfer is in progress')
  await stage.play(stage.clock.now() + 1_000)
  await stage.heal()
  stage.check()
  t.same(stage.problems, [], 'the follower keeps up')
})

for (const closes of ['a', 'b'] as const) {
  for (const throws of [false, true]) {
    const how = throws ? 'and throws' : 'and goes on'
    t.test(`a program that closes ${closes} from inside process() ${how}`, async (t) => {
      const orders = plainOrders(200).map((order) =>
        order.seq === 150 ? { ...order, closes, throws } : order,
      )
      const stage = await aloneWith(orders, { pace: 0.2 })
      stage.downUntil.delete('b')
      await stage.play(stage.clock.now() + 1_000)
      while (!stage.isDone) await stage.play(stage.clock.now() + 10)
      await stage.heal()
      stage.check()
      t.same(stage.problems, [], 'the peer continues')
    })
  }
}

t.test('queues with room for a few inputs refuse the rest, and lose none', async (t) => {
  const orders = plainOrders(300).map((order) => ({ ...order, padding: 'x'.repeat(1_000) }))
  const changes = { queueBytes: 4_096, unacknowledgedBytes: 65_536, rate: 100, linkDelayMs: 5 }
  const stage = await aloneWith(orders, changes)
  stage.downUntil.delete('b')
  await stage.play(stage.clock.now() + 60)
  for (let round = 0; round < 6; round += 1) {
    const victim = stage.pair.primary?.id
    if (victim && stage.pair.isPaired) {
      stage.downUntil.set(victim, stage.clock.now() + 50)
      stage.pair.kill(victim)
    }
    await stage.play(stage.clock.now() + 150)
  }
  while (!stage.isDone && stage.clock.now() < 20_000) await stage.play(stage.clock.now() + 10)
  t.ok(stage.isDone, 'all is accepted in the end')
  await stage.heal()
  stage.check()
  t.same(stage.problems, [], 'once each, in order')
})

t.test(
  'with many sources, the oldest are forgotten and none is confused with another',
  async (t) => {
    const sources = Array.from({ length: 12 }, (_, source) =>
      plainOrders(20).map((order) => ({ ...order, source })),
    )
    const stage = new Stage(calm({ sources, pace: 0.5 }))
    const { pair } = stage
    pair.start('a')
    pair.start('b')
    while (!pair.isPaired) await stage.clock.run(stage.clock.now() + 1)
    for (const [index, source] of stage.sources.entries()) {
      while (!source.isDone) {
        await stage.clock.run(stage.clock.now() + 1)
        for (const member of pair.members) source.feed(member, 3, stage.clock.now())
        stage.raise(stage.clock.now())
        if (stage.random() < 0.05 && pair.isPaired && pair.primary) pair.kill(pair.primary.id)
      }
      t.ok(stage.clock.now() < 20_000, `run ${index} is accepted`)
    }
    await stage.heal()
    stage.check()
    t.same(stage.problems, [], 'each input once')
  },
)
