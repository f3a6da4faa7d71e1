/**
 * A pair at its limits in virtual time: a primary that may have been replaced, a standby that is
 * slow, stuck or keeps losing sync, and receivers that never answer.
 */

import t, { type Test } from 'tap'
import type { MemberId } from '#lib/util/branded.js'
import { calm, type Plan, plainOrders } from './plan.js'
import { Stage, windowMs } from './stage.js'
import { encode } from './world.js'

async function soloStage(changes: Partial<Plan> = {}): Promise<Stage> {
  const stage = new Stage(calm(changes))
  stage.pair.start('a')
  stage.downUntil.set('b', Number.POSITIVE_INFINITY)
  while (stage.pair.primary === undefined) await stage.clock.run(stage.clock.now() + 1)
  return stage
}

async function finish(t: Test, stage: Stage): Promise<void> {
  while (!stage.isDone && stage.clock.now() < 20_000) await stage.play(stage.clock.now() + 10)
  t.ok(stage.isDone, `all is accepted: ${stage.isDone ? '' : stage.describe()}`)
  stage.downUntil.clear()
  await stage.heal()
  stage.check()
  t.same(stage.problems, [], 'the stream is that of one process')
}

async function pairedStage(changes: Partial<Plan> = {}): Promise<Stage> {
  const stage = await soloStage(changes)
  stage.pair.start('b')
  stage.downUntil.clear()
  while (!stage.pair.isPaired) await stage.play(stage.clock.now() + 1)
  return stage
}

/** What `member` has told of resyncs: reason, count and wait of each. */
function resyncsOf(stage: Stage, member: MemberId) {
  return stage.events.flatMap(({ at, member: emitter, event }) =>
    emitter === member && event.type === 'resync' ? [{ at, ...event }] : [],
  )
}

function alarmsOf(stage: Stage, member: MemberId): readonly string[] {
  return stage.events.flatMap(({ member: emitter, event }) => {
    const isAlarm = event.type === 'fault' && event.error.code === 'ERR_HOTPAIR_RESYNC'
    return emitter === member && isAlarm ? [event.error.message] : []
  })
}

t.setTimeout(300_000)

t.test(
  'a solo primary accepts nothing while it may have been replaced, and catches up later',
  async (t) => {
    for (const ms of [windowMs / 2, windowMs - 10, windowMs + 10, 3 * windowMs, 20 * windowMs]) {
      const stage = await soloStage({ seed: Math.ceil(ms), pace: 0.3 })
      await stage.play(stage.clock.now() + 20)
      const a = stage.pair.member('a')
      stage.pair.stall('a', ms)
      await stage.clock.run(stage.clock.now() + ms - 0.1)
      const [order] = stage.plan.sources[0]?.slice(stage.sources[0]?.accepted.size) ?? []
      if (a === undefined || order === undefined) throw new Error('there is nothing to accept')
      const isOpenAt: boolean[] = []
      void a.receive(encode(order), 'source 0', order.seq).then(() => {
        isOpenAt.push(a.heartbeat.isGateOpen())
      })
      while (isOpenAt.length === 0 && stage.clock.now() < 20_000) {
        await stage.clock.run(stage.clock.now() + 0.1)
      }
      t.strictSame(isOpenAt, [true], `stopped for ${ms} ms: accepted behind an open gate`)
      await finish(t, stage)
    }
  },
)

t.test('outputs continue without inputs when the standby acknowledges no notices', async (t) => {
  const orders = plainOrders(1).map((order) => ({ ...order, copies: 50 }))
  const stage = await pairedStage({ sources: [orders], inFlight: 1, pace: 0 })
  const [order] = orders
  const a = stage.pair.member('a')
  if (a === undefined || order === undefined) throw new Error('no pair')
  let isAccepted = false
  void a.receive(encode(order), 'source 0', order.seq).then(() => {
    isAccepted = true
  })
  while (!isAccepted) await stage.clock.run(stage.clock.now() + 0.05)
  stage.pair.block('b', 20 * windowMs)
  const begun = stage.clock.now()
  while (a.server.counts.pending > 0 && stage.clock.now() < begun + 19 * windowMs) {
    await stage.clock.run(stage.clock.now() + 1)
  }
  t.equal(a.server.counts.pending, 0, 'everything is sent while b is still blocked')
  const tookMs = stage.clock.now() - begun
  // ackTimeout is a window, looked at four times; then b is found hung, or asked, within another.
  t.ok(tookMs < 4 * windowMs, `after ${tookMs.toFixed(0)} ms`)
})

t.test('a standby that keeps losing sync backs off, and both members report why', async (t) => {
  const orders = plainOrders(4_000).map((order) => ({ ...order, diverges: order.seq < 3_000 }))
  const stage = await pairedStage({ sources: [orders], rate: 1, pace: 1 })
  const source = stage.sources[0]
  while (source && source.accepted.size < 3_000) await stage.play(stage.clock.now() + 10)
  const resyncs = resyncsOf(stage, 'b')
  t.ok(resyncs.length >= 5, `${resyncs.length} resyncs in 3 s`)
  t.strictSame(
    resyncs.slice(0, 5).map(({ reason, inARow, member }) => [reason, inARow, member]),
    [1, 2, 3, 4, 5].map((count) => ['divergence', count, 'b']),
  )
  for (const [index, { at, waitMs, inARow }] of resyncs.entries()) {
    const bound = inARow < 3 ? 0 : windowMs * Math.min(60, 2 ** (inARow - 3))
    t.ok(waitMs >= bound / 2 && waitMs <= bound, `${waitMs} ms, at most ${bound}`)
    const next = resyncs[index + 1]
    if (next) t.ok(next.at - at >= waitMs, 'and it did wait')
  }
  const counts = resyncs.map(({ inARow }) => inARow)
  const heard = resyncsOf(stage, 'a').map(({ inARow }) => inARow)
  t.strictSame(heard, counts, 'the primary reported the same')
  for (const id of ['a', 'b'] as const) {
    const alarms = alarmsOf(stage, id)
    t.equal(alarms.length, counts.length - 2, `${id} has raised the alarm`)
    t.match(alarms[0], /^member b has lost sync 3 times in a row .* an output differed/)
  }
  while (!stage.pair.isPaired) await stage.play(stage.clock.now() + 10)
  await stage.play(stage.clock.now() + 11 * windowMs)
  t.match(stage.pair.member('b')?.state, { resyncs: 0 }, 'the count resets after a while in sync')
  await finish(t, stage)
})

t.test('a primary with stuck deliveries steps down, but only once', async (t) => {
  const timeoutMs = 200
  const stage = await pairedStage({
    sources: [plainOrders(1_500)],
    rate: 1,
    pace: 0.5,
    deliverTimeoutMs: timeoutMs,
    onStuckDeliver: 'switch',
  })
  const { pair, sink, clock } = stage
  const primaryState = () => pair.primary?.id
  await stage.play(clock.now() + 50)
  sink.hanging.add('a')
  await stage.play(clock.now() + 1.5 * timeoutMs)
  t.equal(primaryState(), 'b', 'from b the receivers can be reached')
  const causes = stage.events.flatMap(({ member, event }) =>
    event.type === 'role' ? [`${member} ${event.cause}`] : [],
  )
  t.ok(causes.includes('a deliver-stuck'), causes.join(', '))
  await stage.play(clock.now() + 100)
  t.ok(pair.isPaired, 'a has resynchronized')
  sink.hanging.add('b')
  await stage.play(clock.now() + 2 * timeoutMs)
  t.equal(primaryState(), 'a', 'b has delivered, so it may step down')
  await stage.play(clock.now() + 6 * timeoutMs)
  t.equal(primaryState(), 'a', 'a has not, so it stays primary while the receivers are down')
  t.ok(pair.isPaired)
  sink.hanging.clear()
  await stage.play(clock.now() + 2 * timeoutMs)
  sink.hanging.add('a')
  await stage.play(clock.now() + 2 * timeoutMs)
  t.equal(primaryState(), 'b', 'once it has, it may')
  sink.hanging.clear()
  await finish(t, stage)
})

t.test("with inDoubt 'ask', outputs that the receiver has are not resent", async (t) => {
  let asked = 0
  for (let seed = 1; seed <= 10; seed += 1) {
    const stage = await pairedStage({
      seed,
      pace: 0.5,
      deliverMs: 3,
      inFlight: 64,
      inDoubt: { default: 'ask' },
    })
    await stage.play(stage.clock.now() + 20)
    for (let round = 0; round < 3; round += 1) {
      const { primary } = stage.pair
      if (primary === undefined || !stage.pair.isPaired) break
      stage.pair.kill(primary.id)
      await stage.play(stage.clock.now() + 60)
    }
    await finish(t, stage)
    asked += stage.sink.confessed.size
    const policies = stage.takeovers.flatMap(({ inDoubt }) => inDoubt)
    t.ok(policies.every(({ channel, policy }) => (channel === 'default') === (policy === 'ask')))
  }
  t.ok(asked > 10, `${asked} outputs were there`)
})
