// suite: integration, computing
/** A member starts alone from a copy of its disk that is too recent for the arbiter to notice. */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { assertNothingLost, codesOf, roleOf, storedPair } from '../scripted.js'
import { ids } from '../world.js'

async function leaveOutputsPending(world) {
  world.sink.isDown = true
  await world.run(200)
}

/** Returns once `id` is primary, with the clients paused and its peer down. */
async function startFromCopy(id, { isReceiverAway = false } = {}) {
  const world = await storedPair({ kind: 'plain', sync: 'always', hasArbiter: true }, 600)
  if (isReceiverAway) await leaveOutputsPending(world)
  // A timer that is pending in the copy would fire at the start, which counts as work.
  world.workload.isIdle = true
  await world.run(1_000)
  const [image, record] = [world.disks[id].image(), world.arbiter.copy()]
  world.workload.isIdle = false
  world.sink.isDown = false
  await world.run(400)
  world.workload.isIdle = true
  await world.run(isReceiverAway ? 3_000 : 300)
  for (const each of ids) world.cutPower(each)
  world.sink.isDown = isReceiverAway
  world.disks[id].revert(image)
  record()
  world.judge.maySetBack = true
  world.judge.excuses.isInDoubt = true
  world.start(id)
  await world.until(() => roleOf(world, id) === 'primary', 5_000)
  return world
}

for (const id of ids) {
  t.test(`an old copy of ${id} that has accepted nothing gives way`, async (t) => {
    const world = await startFromCopy(id)
    t.equal(roleOf(world, id), 'primary')
    t.ok(await world.pairUp())
    t.equal(roleOf(world, peerOf(id)), 'primary')
    t.notOk(codesOf(world).includes('ERR_HOTPAIR_STORAGE_NEWER'))
    t.same(world.orphans, [])
    world.workload.isIdle = false
    await assertNothingLost(t, world)
  })

  t.test(`an old copy of ${id} uses no output number again`, async (t) => {
    const world = await startFromCopy(id)
    const { streams } = world.sink
    const before = new Map([...streams].map(([key, outputs]) => [key, outputs.length]))
    world.workload.isIdle = false
    await world.run(1_000)
    t.ok(before.size > 0 && streams.size > before.size, 'new outputs have another history')
    t.same(
      [...before.keys()].map((key) => streams.get(key).length),
      [...before.values()],
    )
    t.same(world.findings.violations, [])
  })
}

t.test('an empty peer does not confirm the output numbers of an old copy', async (t) => {
  const world = await startFromCopy('a')
  const { size } = world.sink.streams
  world.disks.b.wipe()
  world.pair.diskOf('b')?.wipe()
  t.ok(await world.pairUp())
  world.workload.isIdle = false
  await world.run(1_000)
  t.ok(world.sink.streams.size > size, 'new outputs have another history')
})

for (const stop of ['cutPower', 'close']) {
  t.test(`outputs that wait at the ${stop} of an old copy use no number again`, async (t) => {
    const world = await startFromCopy('a', { isReceiverAway: true })
    const { judge, sink, workload } = world
    const sent = new Set([...sink.streams.values()].flat().map((data) => `${Buffer.from(data)}`))
    const inherited = judge.framesOf(world.stateOf(world.pair.primary))
    for (const each of [stop, 'cutPower']) {
      workload.isIdle = false
      await world.run(300)
      await world[each]('a')
      world.start('a')
      t.ok(await world.until(() => roleOf(world, 'a') === 'primary', 5_000))
    }
    workload.isIdle = true
    sink.isDown = false
    await world.run(5_000)
    const applied = [...sink.streams.values()].flat().map((data) => `${Buffer.from(data)}`)
    const added = [...judge.framesOf(world.stateOf(world.pair.primary)).keys()].filter(
      (frame) => !inherited.has(frame),
    )
    t.ok(added.length > 0)
    t.same(applied.filter((frame) => !sent.has(frame)).sort(), added.sort())
  })
}

t.test('an old copy that has stored a call does not give way after a restart', async (t) => {
  const world = await startFromCopy('a')
  const stored = () => world.pair.member('a').server.storage.log.durable.frames
  await world.run(300)
  const frames = stored()
  world.workload.isIdle = false
  t.ok(await world.until(() => stored() > frames, 5_000, 0.1))
  world.workload.isIdle = true
  world.cutPower('a')
  world.start('a')
  await world.until(() => roleOf(world, 'a') === 'primary', 5_000)
  world.start('b')
  t.ok(await world.until(() => codesOf(world).includes('ERR_HOTPAIR_STORAGE_NEWER'), 5_000))
  t.equal(roleOf(world, 'a'), 'primary')
})
