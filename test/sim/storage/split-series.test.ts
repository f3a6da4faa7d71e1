// suite: integration, computing
/** A member starts alone with outputs in doubt, and their receiver is away while others get new ones. */

import t from 'tap'
import { assertNothingLost, codesOf, roleOf, storedPair, tapLink } from '../scripted.js'
import { over } from '../swarm/over.js'
import { ids } from '../world.js'

const [away, present] = ['channel 0', 'channel 1']

/** The frames whose outputs the receiver of `channel` has applied, in that order. */
const applied = ({ sink }, channel) =>
  [...sink.streams]
    .filter(([key]) => key.endsWith(channel))
    .flatMap(([, outputs]) => outputs.map((data) => Number.parseInt(`${Buffer.from(data)}`, 10)))

/** Returns once `a` has sent new outputs on the other channel. */
async function startAlone(t, options = {}) {
  const world = await storedPair(
    { kind: 'plain', sync: 'always', hasArbiter: true, ...options },
    600,
  )
  world.sink.unconfirmed.add(away)
  await world.run(300)
  for (const id of ids) world.cutPower(id)
  world.sink.unconfirmed.clear()
  world.sink.down.add(away)
  await restart(t, world)
  return world
}

async function restart(t, world) {
  const series = world.sink.streams.size
  world.start('a')
  t.ok(
    await world.until(() => world.sink.streams.size > series, 5_000),
    'the other channel goes on',
  )
  await world.run(200)
}

async function assertAppliedOnce(t, world) {
  world.sink.down.clear()
  await assertNothingLost(t, world)
  for (const [parity, channel] of [away, present].entries()) {
    const frames = applied(world, channel)
    const expected = Array.from(frames, (_, at) => 2 * at + 2 - parity)
    t.same(frames, expected, channel)
  }
}

const sequels = {
  'nothing else': async () => {},
  'a restart from the log': async (t, world) => {
    await world.close('a')
    world.start('a')
    t.ok(await world.until(() => roleOf(world, 'a') === 'primary', 5_000))
  },
  'another power cut': async (_, world) => {
    world.cutPower('a')
    world.start('a')
    await world.run(2_000)
  },
  'a takeover': async (t, world) => {
    t.ok(await world.pairUp())
    await world.run(200)
    world.kill('a')
    t.ok(await world.until(() => roleOf(world, 'b') === 'primary'))
  },
  'a switchover': async (t, world) => {
    t.ok(await world.pairUp())
    world.sink.down.clear()
    await world.run(2_000)
    world.switchover(1_000)
    t.ok(await world.until(() => roleOf(world, 'b') === 'primary'))
  },
  'a second start alone': async (t, world) => {
    t.ok(await world.pairUp())
    await world.run(500)
    for (const id of ids) world.cutPower(id)
    await restart(t, world)
  },
}

for (const [name, sequel] of Object.entries(sequels)) {
  t.test(`each output is applied once and in order after ${name}`, async (t) => {
    const world = await startAlone(t)
    await sequel(t, world)
    await world.run(200)
    await assertAppliedOnce(t, world)
  })
}

t.test('a peer that has further frames joins at once, and no output is renumbered', async (t) => {
  const world = await storedPair({ kind: 'plain', sync: 'always', hasArbiter: true }, 600)
  world.sink.unconfirmed.add(away)
  await world.run(300)
  world.failDisk('a', 'stalled')
  await world.run(50)
  for (const id of ids) world.cutPower(id)
  world.failDisk('a', undefined)
  world.sink.unconfirmed.clear()
  world.sink.down.add(away)
  world.workload.isIdle = true
  world.start('a')
  t.ok(await world.until(() => roleOf(world, 'a') === 'primary', 5_000))
  t.ok(await world.pairUp())
  world.workload.isIdle = false
  await world.run(200)
  await assertAppliedOnce(t, world)
})

t.test('outputs keep the numbers that a failed join has confirmed', async (t) => {
  const world = await storedPair({ kind: 'plain', sync: 'always', hasArbiter: true }, 600)
  const { sink, workload } = world
  sink.isDown = true
  await world.run(300)
  workload.isIdle = true
  await world.run(1_000)
  for (const id of ids) world.cutPower(id)
  world.start('a')
  t.ok(await world.until(() => roleOf(world, 'a') === 'primary', 5_000))
  workload.isIdle = false
  await world.run(300)
  const messages = tapLink(world, 'a')
  world.start('b')
  t.ok(await world.until(() => messages.some(({ type }) => type === 'ask-load'), 5_000, 0.1))
  world.kill('b')
  sink.isDown = false
  for (const channel of [away, present]) sink.unconfirmed.add(channel)
  await world.run(3_000)
  t.equal(sink.streams.size, 2, 'the series has stayed')
  world.cutPower('a')
  sink.unconfirmed.clear()
  world.start('a')
  await world.run(3_000)
  await assertAppliedOnce(t, world)
})

t.test('an older release joins once the inherited outputs are sent', async (t) => {
  const world = await startAlone(t)
  world.pair.options.wraps = {
    link: (link) => over(link, { hello: { ...link.hello, protocol: 5 } }),
  }
  world.start('b')
  await world.run(1_000)
  t.notOk(world.pair.isPaired)
  t.ok(codesOf(world).includes('ERR_HOTPAIR_LOAD'))
  // Outputs of the new series are in doubt when it joins.
  world.sink.unconfirmed.add(present)
  await world.run(300)
  world.workload.isIdle = true
  world.sink.down.clear()
  t.ok(await world.until(() => world.pair.isPaired, 30_000))
  world.sink.unconfirmed.clear()
  world.kill('a')
  t.ok(await world.until(() => roleOf(world, 'b') === 'primary'))
  world.workload.isIdle = false
  await world.run(200)
  await assertAppliedOnce(t, world)
})
