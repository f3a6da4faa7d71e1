// suite: integration, computing
/** A restarted member knows which of its frames were committed, also if a snapshot holds them. */

import t from 'tap'
import { assertNothingLost, codesOf, storedPair } from '../scripted.js'

const running = () => storedPair({ kind: 'plain', sync: 'always', hasArbiter: true }, 600)

t.test('a closed standby gives up the frames that its primary never stored', async (t) => {
  const world = await running()
  world.disks.a.fault = 'stalled'
  await world.run(60)
  const closed = world.close('b')
  await world.run(1)
  world.cutPower('a')
  await closed
  world.disks.a.fault = undefined
  world.start('a')
  t.ok(await world.until(() => world.pair.primary?.id === 'a', 5_000))
  await world.run(300)
  t.ok(await world.pairUp())
  t.notOk(codesOf(world).includes('ERR_HOTPAIR_STORAGE_NEWER'))
  await assertNothingLost(t, world)
})

for (const [id, peer] of ['ab', 'ba']) {
  t.test(`${id} remembers a commit just before its clean stop`, async (t) => {
    const world = await running()
    const { log } = world.pair.member(id).server.storage
    const before = log.frames
    while (log.frames === before) await world.run(0.1)
    world.workload.isIdle = true
    await world.run(15)
    const { frames } = log
    await world.close(id)
    world.kill(peer)
    world.start(id)
    const member = world.pair.member(id)
    while (member.state.stored?.frames === undefined) await world.run(1)
    t.equal(member.server.storage.held.committed, frames)
  })
}
