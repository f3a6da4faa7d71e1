// suite: integration, computing
/** A member starts alone from a copy of its disk that is too recent for the arbiter to notice. */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { assertNothingLost, codesOf, roleOf, storedPair } from '../scripted.js'
import { ids } from '../world.js'

/** Returns once `id` is primary, with the clients paused and its peer down. */
async function startFromCopy(id) {
  const world = await storedPair({ kind: 'plain', sync: 'always', hasArbiter: true }, 600)
  // A timer that is pending in the copy would fire at the start, which counts as work.
  world.workload.isIdle = true
  await world.run(1_000)
  const [image, record] = [world.disks[id].image(), world.arbiter.copy()]
  world.workload.isIdle = false
  await world.run(400)
  world.workload.isIdle = true
  await world.run(300)
  for (const each of ids) world.cutPower(each)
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
