// suite: integration, computing
/**
 * A pair at its limits in virtual time: a primary that may have been replaced, a standby that is
 * slow, stuck or keeps losing sync, and receivers that never answer.
 */

import t from 'tap'
import { assertClean, paired, solo, windowMs } from './scripted.js'

t.test(
  'a solo primary accepts nothing while it may have been replaced, and catches up later',
  async (t) => {
    for (const ms of [windowMs / 2, windowMs - 10, windowMs + 10, 3 * windowMs, 20 * windowMs]) {
      const world = await solo({ seed: Math.ceil(ms), pace: 0.3 })
      await world.run(20)
      const a = world.pair.member('a')
      world.pair.stall('a', ms)
      await world.run(ms - 0.1)
      const { inputs, feeder } = world.workload
      const order = inputs.order(0, feeder.sources[0].accepted + 1)
      const isOpenAt: boolean[] = []
      void a.receive(inputs.bytesOf(order), 'source 0', order.seq).then(() => {
        isOpenAt.push(a.heartbeat.isGateOpen())
      })
      await world.until(() => isOpenAt.length > 0)
      t.strictSame(isOpenAt, [true], `stopped for ${ms} ms: accepted behind an open gate`)
      await assertClean(t, world)
    }
  },
)

t.test('outputs continue without inputs when the standby acknowledges no notices', async (t) => {
  const world = await paired({ inputs: 0, inFlight: 1, changeOrder: () => ({ copies: 50 }) })
  const { server } = world.pair.member('a')
  world.workload.feeder.allow(1)
  await world.until(() => world.workload.feeder.isDone, 100, 0.05)
  t.ok(server.counts.pending > 0)
  world.pair.block('b', 20 * windowMs)
  // The acknowledgement times out after a window, and b is dropped within another.
  t.ok(await world.until(() => server.counts.pending === 0, 4 * windowMs - 1, 1))
})

t.test('a standby that keeps losing sync backs off, and both members report why', async (t) => {
  const changeOrder = ({ seq }) => ({ diverges: seq < 3_000 })
  const world = await solo({ inputs: 4_000, rate: 1, diverges: 1, changeOrder })
  world.start('b')
  await world.until(() => world.workload.feeder.sources[0].accepted >= 3_000)
  const resyncs = world.eventsOf('resync', 'b')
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
  const heard = world.eventsOf('resync', 'a').map(({ inARow }) => inARow)
  t.strictSame(heard, counts, 'the primary reported the same')
  for (const id of ['a', 'b'] as const) {
    const alarms = world.eventsOf('fault', id).filter(({ error }) => /_RESYNC$/.test(error.code))
    t.equal(alarms.length, counts.length - 2, `${id} has raised the alarm`)
    t.match(
      alarms[0].error.message,
      /^member b has lost sync 3 times in a row .* an output differed/,
    )
  }
  while (!world.pair.isPaired) await world.run(10)
  await world.run(11 * windowMs)
  t.match(world.pair.member('b')?.state, { resyncs: 0 }, 'the count resets after a while in sync')
  await assertClean(t, world)
})

t.test('a primary with stuck deliveries steps down, but only once', async (t) => {
  const timeoutMs = 200
  const world = await paired({
    inputs: 1_500,
    rate: 1,
    pace: 0.5,
    deliverTimeoutMs: timeoutMs,
    onStuckDeliver: 'switch',
  })
  const { pair, sink } = world
  const primaryState = () => pair.primary?.id
  await world.run(50)
  sink.cutOff.add('a')
  await world.run(1.5 * timeoutMs)
  t.equal(primaryState(), 'b', 'from b the receivers can be reached')
  t.ok(world.eventsOf('role', 'a').some(({ cause }) => cause === 'deliver-stuck'))
  await world.run(100)
  t.ok(pair.isPaired, 'a has resynchronized')
  sink.cutOff.add('b')
  await world.run(2 * timeoutMs)
  t.equal(primaryState(), 'a', 'b has delivered, so it may step down')
  await world.run(6 * timeoutMs)
  t.equal(primaryState(), 'a', 'a has not, so it stays primary while the receivers are down')
  t.ok(pair.isPaired)
  sink.cutOff.clear()
  await world.run(2 * timeoutMs)
  sink.cutOff.add('a')
  await world.run(2 * timeoutMs)
  t.equal(primaryState(), 'b', 'once it has, it may')
  sink.cutOff.clear()
  await assertClean(t, world)
})

t.test("with inDoubt 'ask', outputs that the receiver has are not resent", async (t) => {
  let asked = 0
  for (let seed = 1; seed <= 10; seed += 1) {
    const world = await paired({
      seed,
      pace: 0.5,
      deliverMs: 3,
      inFlight: 64,
      inDoubt: { default: 'ask' },
    })
    await world.run(20)
    for (let round = 0; round < 3; round += 1) {
      const { primary } = world.pair
      if (primary === undefined || !world.pair.isPaired) break
      world.kill(primary.id, 1)
      await world.run(60)
    }
    await assertClean(t, world)
    asked += world.sink.reported.size
    const policies = world.takeovers.flatMap(({ inDoubt }) => inDoubt)
    t.ok(policies.every(({ channel, policy }) => (channel === 'default') === (policy === 'ask')))
  }
  t.ok(asked > 10, `${asked} outputs were there`)
})
