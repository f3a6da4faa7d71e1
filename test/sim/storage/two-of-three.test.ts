// suite: integration, computing
/** A service with storage continues with any two of its members and its arbiter. */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { assertNothingLost, codesOf, roleOf, storedPair } from '../scripted.js'
import { ids } from '../world.js'

const running = () => storedPair({ kind: 'service', sync: 'always', hasArbiter: true }, 600)

for (const id of ids) {
  t.test(`${id} continues after a power cut, and its peer rejoins after another`, async (t) => {
    const world = await running()
    // The peer gets frames that this disk lacks, and that nobody has accepted.
    world.failDisk(id, 'stalled')
    await world.run(50)
    world.cutPower(peerOf(id))
    for (let round = 0; round < 2; round += 1) {
      world.cutPower(id)
      world.failDisk(id, undefined)
      world.start(id)
      t.ok(await world.until(() => roleOf(world, id) === 'primary', 5_000))
      await world.run(300)
    }
    await assertNothingLost(t, world)
    t.notOk(codesOf(world).includes('ERR_HOTPAIR_STORAGE_LOSS'))
  })

  t.test(
    `if an old copy of ${id} starts alone and accepts calls, its peer keeps its own`,
    async (t) => {
      const world = await running()
      const image = world.disks[id].image()
      await world.run(300)
      for (const each of ids) world.cutPower(each)
      world.disks[id].revert(image)
      world.judge.maySetBack = true
      world.start(id)
      t.ok(await world.until(() => roleOf(world, id) === 'primary', 5_000))
      const answered = world.judge.acceptedCount
      t.ok(await world.until(() => world.judge.acceptedCount > answered))
      const files = [...world.disks[peerOf(id)].files.keys()]
      world.start(peerOf(id))
      t.ok(await world.until(() => codesOf(world).includes('ERR_HOTPAIR_STORAGE_NEWER')))
      await world.run(300)
      t.notOk(world.pair.isPaired)
      const isChain = (path: string) => /\.(snapshot|log)$/.test(path)
      t.same([...world.disks[peerOf(id)].files.keys()].filter(isChain), files.filter(isChain))
    },
  )
}

t.test('a closing primary awaits no acknowledgement over a broken link', async (t) => {
  const world = await storedPair({ kind: 'converted', hasArbiter: true, paceMs: 60 }, 600)
  const { server, runtime } = world.pair.member('a')
  const awaitsNotice = ({ pending, unacknowledgedBytes, unacknowledged }) =>
    pending + unacknowledged === 0 && unacknowledgedBytes > 0
  t.ok(await world.until(() => awaitsNotice(server.counts), 2_000, 0.02))
  world.pair.breakLink()
  runtime.post({ type: 'close-asked' })
  t.ok(await world.until(() => roleOf(world, 'b') === 'primary', 500))
})

t.test('a follower catches up from a log in which the series has changed', async (t) => {
  const world = await storedPair({ sync: 'always', hasArbiter: true, deliverMs: 20 }, 1_500)
  for (const id of ids) world.cutPower(id)
  world.start('a')
  await world.until(() => roleOf(world, 'a') === 'primary', 5_000)
  for (let round = 0; round < 2; round += 1) {
    await world.run(200)
    world.start('b')
    t.ok(await world.until(() => world.pair.isPaired))
    await world.run(50)
    await world.close('b')
  }
  t.strictSame(codesOf(world), [])
  await assertNothingLost(t, world)
})

t.test('a member that starts again without a restart shows the end of its log', async (t) => {
  const world = await running()
  const { id, server } = world.pair.primary
  world.pause(id, 1_500)
  await world.run(1_000)
  await world.close(peerOf(id))
  await world.run(1_000)
  world.start(peerOf(id))
  t.ok(await world.until(() => roleOf(world, id) === 'starting', 5_000, 0.05))
  t.equal(server.storage.status.logEnd?.frames, server.counts.whole)
  await assertNothingLost(t, world)
  t.equal(server.storage.status.logEnd, undefined)
})
