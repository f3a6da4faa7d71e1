// suite: integration, computing
/** A member that is forced after its peer has run alone neither reuses a number nor hides a repeat. */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { roleOf, storedPair, windowMs } from '../scripted.js'
import { ids } from '../world.js'

/** The peer continues alone, and sends the outputs that are pending at `id` and later ones. */
async function missFailover(id, { hasBacklog, ...settings }) {
  const world = await storedPair({ kind: 'plain', hasArbiter: true, paceMs: 2, ...settings }, 300)
  world.workload.isIdle = true
  await world.run(1_500)
  // A standby's backlog is what it receives while it is not heard.
  world.sink.isDown = hasBacklog && id === world.lastPrimary
  world.workload.isIdle = !hasBacklog
  await world.run(300)
  world.arbiter.cut(id, true)
  // A standby would step down after a longer silence.
  world.pair.cutFrom(id)
  await world.run(0.8 * windowMs)
  world.partition()
  world.workload.isIdle = false
  await world.until(() => world.pair.member(peerOf(id)).state.mode === 'solo', 1_000, 1)
  world.sink.isDown = false
  world.judge.maySetBack = true
  await world.run(0.5 * windowMs)
  world.cutPower(peerOf(id))
  world.disks[peerOf(id)].wipe()
  world.onDiskLost(peerOf(id))
  return world
}

async function assertForcedSafely(t, world, id) {
  const before = new Set(world.sink.streams.keys())
  t.equal(roleOf(world, id), id === 'a' ? 'primary' : 'standby')
  world.force(id)
  t.ok(await world.until(() => world.pair.member(id).state.mode === 'solo'))
  await world.run(1_000)
  t.ok(
    [...world.sink.streams.keys()].some((key) => !before.has(key)),
    'a new series',
  )
  world.outputs.checkRepeats()
  t.same(world.findings.violations, [])
}

for (const hasBacklog of [false, true]) {
  for (const id of ids) {
    t.test(`${id} is forced over a lost grant (backlog: ${hasBacklog})`, async (t) => {
      const world = await missFailover(id, { sync: 'always', hasBacklog })
      world.loseRecord()
      world.arbiter.cut(id, false)
      t.ok(await world.until(() => world.pair.member(id).state.kept === 'lost'))
      await assertForcedSafely(t, world, id)
    })
  }

  t.test(`a primary is forced without its arbiter (backlog: ${hasBacklog})`, async (t) => {
    const world = await missFailover('a', { sync: 'interval', hasBacklog })
    world.arbiter.cut('b', true)
    world.reconnect()
    world.start('b')
    await world.run(3_000)
    await assertForcedSafely(t, world, 'a')
  })
}
