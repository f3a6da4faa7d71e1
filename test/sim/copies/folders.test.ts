// suite: integration, computing
/** The rules of docs/PROTOCOL.md#former-folders, one situation each. */

import assert from 'node:assert/strict'
import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { ids } from '../world.js'
import { takeBackup } from './backup.js'
import { open } from './pair.js'

/** `b` has begun to join with an empty folder, and returns with its former one. `a` is down. */
async function withFormerFolder() {
  const pair = await open()
  const { world, check, serves, of } = pair
  world.kill('b')
  for (let left = 3; left > 0; left -= 1) assert.ok(await serves())
  const mount = world.disks.b.snapshot()
  check.onLoss()
  world.disks.b.wipe()
  world.start('b')
  assert.ok(await world.until(() => of('a').state.mirror !== undefined, 5_000, 0.1))
  for (const id of ids) world.kill(id)
  mount()
  world.start('b')
  assert.ok(await world.until(() => of('b').state.stored?.isFormer))
  return pair
}

t.test('a former folder waits, and a force of it keeps the calls of the tail', async (t) => {
  const { world, serves, end, of } = await withFormerFolder()
  t.notOk(await serves(4_000))
  const { frames } = of('b').server.replica
  world.judge.excuses.isInDoubt = true
  world.force('b')
  assert.ok(await world.until(() => world.pair.primary, 5_000, 0.1))
  t.ok(of('b').server.replica.frames > frames)
  t.ok(await serves())
  await end()
})

t.test('a crash while a force fetches the tail leaves a former folder unusable', async (t) => {
  const { world, serves, end, of } = await withFormerFolder()
  await world.run(1_000)
  const { folders } = world.arbiter.record
  world.force('b')
  const hasFetched = () => of('b').server.storage.log.durable.epoch >= folders.b
  assert.ok(await world.until(hasFetched, 3_000, 0.05))
  assert.equal(of('b').state.claim, undefined)
  world.cutPower('b')
  world.start('b')
  t.notOk(await serves(4_000))
  t.equal(of('b').state.stored.kind, 'unusable')
  await end()
})

/** `id` answers with the tail, and returns with its former folder while the witness is down. */
async function expectWait(t, { world, check, serves, end }, id, mount) {
  assert.ok((await world.pairUp()) && (await serves()))
  world.kill(peerOf(id))
  assert.ok(await serves())
  world.kill(id)
  world.arbiter.setDown(true)
  check.onLoss()
  mount()
  world.start(...ids)
  await world.run(4_000)
  t.notOk(world.pair.primary)
  await end()
}

t.test('a folder that was replaced while the option was off does not count', async (t) => {
  const pair = await open()
  const { world } = pair
  const roll = async (copies) => {
    for (const id of ['b', 'a']) {
      await world.close(id)
      world.copies[id] = copies
      assert.ok(await world.pairUp())
    }
  }
  await roll(1)
  world.switchover(2_000)
  await world.run(1_500)
  assert.equal(world.pair.primary.id, 'a')
  world.kill('b')
  const mount = world.disks.b.snapshot()
  world.disks.b.wipe()
  assert.ok(await world.pairUp())
  await roll(2)
  await expectWait(t, pair, 'b', mount)
})

t.test('a folder that a forced backup has replaced does not count', async (t) => {
  const pair = await open()
  const { world, check } = pair
  world.workload.isIdle = true
  await world.run(2_000)
  const restore = takeBackup(world, 'a')
  for (const id of ids) world.kill(id)
  const mount = world.disks.a.snapshot()
  check.onLoss()
  world.judge.excuses.isInDoubt = true
  for (const id of ids) world.disks[id].wipe()
  await restore()
  world.start(...ids)
  await world.run(3_000)
  world.force('a')
  world.workload.isIdle = false
  await expectWait(t, pair, 'a', mount)
})

t.test('a former folder does not confirm a primary that its member has replaced', async (t) => {
  const { world, check, serves, end, of } = await open()
  world.kill('b')
  const mountFormer = world.disks.b.snapshot()
  check.onLoss()
  world.disks.b.wipe()
  assert.ok(await world.pairUp())
  world.kill('b')
  assert.ok(await serves())
  world.partition()
  world.arbiter.cut('a', true)
  world.start('b')
  assert.ok(await world.until(() => of('b').server.isPrimary))
  assert.ok(await serves())
  world.kill('b')
  world.arbiter.setDown(true)
  const mountLater = world.disks.b.snapshot()
  check.onLoss()
  mountFormer()
  world.tail.disk.wipe()
  world.loseRecord()
  world.arbiter.setDown(false)
  world.reconnect()
  world.start('b')
  await world.run(5_000)
  t.equal(world.arbiter.record, undefined)
  world.kill('b')
  mountLater()
  await end()
})

t.test('a primary that steps down over its disk keeps what its vote file had', async (t) => {
  const { world, serves, end, of } = await open()
  world.failDisk('a', 'broken', 20_000)
  assert.ok(await world.until(() => of('b').server.isPrimary))
  await world.run(500)
  t.equal(of('a').state.twoCopies.vote, 0)
  world.failDisk('a', undefined)
  t.ok(await serves())
  await end()
})

t.test('both members continue without the witness if one vote file is damaged', async (t) => {
  for (const damaged of ids) {
    const { world, serves, end, of } = await open()
    const { folders } = of('a').state
    world.arbiter.setDown(true)
    for (const id of ids) world.kill(id)
    const { permits } = world.disks[damaged]
    permits.flip(
      [...permits.files.keys()].find((path) => path.endsWith('.vote')),
      200,
    )
    for (let left = 2; left > 0; left -= 1) {
      for (const id of ids) if (of(id)) world.kill(id)
      world.start(...ids)
      t.ok(await serves())
    }
    t.equal(of(damaged).state.storedFolders.witness, folders.witness)
    await end()
  }
})

t.test('a vote file that can be neither read nor written delays a new folder', async (t) => {
  const { world, check, serves, end } = await open()
  const { permits } = world.disks.b
  world.kill('b')
  permits.isFailing = true
  t.ok(await world.pairUp(), 'its own member joins')
  world.kill('a')
  assert.ok(await serves())
  check.onLoss()
  world.disks.a.wipe()
  world.start('a')
  t.notOk(await world.until(() => world.pair.isPaired, 4_000))
  t.ok(await serves())
  permits.isFailing = false
  await end()
})

t.test('a member without its vote file does not count a former folder', async (t) => {
  const { world, check, serves, end } = await open()
  world.kill('b')
  const mountFormer = world.disks.b.snapshot()
  check.onLoss()
  world.disks.b.wipe()
  assert.ok(await world.pairUp())
  world.kill('a')
  assert.ok(await serves())
  world.kill('b')
  world.arbiter.setDown(true)
  const mountLater = world.disks.b.snapshot()
  check.onLoss()
  mountFormer()
  world.disks.a.permits.wipe()
  world.start(...ids)
  t.notOk(await serves(4_000))
  world.kill('b')
  mountLater()
  await end()
})

for (const lost of [['a'], ids]) {
  t.test(
    `without the vote file of ${lost.join(' and ')}, a former witness takes no tail`,
    async (t) => {
      const { world, check, serves, end, of } = await open()
      const { arbiter, tail } = world
      const unmount = () => {
        arbiter.setDown(true)
        check.onLoss()
        const steps = [tail.disk.snapshot(), arbiter.copy(), () => arbiter.setDown(false)]
        return () => {
          for (const step of steps) step()
        }
      }
      const mountFormer = unmount()
      tail.disk.wipe()
      world.loseRecord()
      arbiter.setDown(false)
      assert.ok(await world.until(() => arbiter.record, 5_000))
      for (const id of ids) world.kill(id)
      const mountLater = unmount()
      mountFormer()
      for (const id of lost) world.disks[id].permits.wipe()
      world.start(...ids)
      assert.ok(await world.until(() => of('a').state.role === 'primary', 5_000, 0.05))
      world.kill('b')
      t.notOk(await serves(2_000))
      world.kill('a')
      unmount()
      mountLater()
      await end()
    },
  )
}

t.test('a voter that loses an unsynced epoch is no former folder', async (t) => {
  const { world, check, serves, end, of } = await open()
  const { epoch } = of('b').state
  world.kill('a')
  assert.ok(await world.until(() => of('b').state.epoch > epoch, 3_000, 0.02))
  await world.run(1)
  world.kill('b')
  world.start('a')
  assert.ok(await serves())
  world.kill('a')
  check.onLoss()
  world.disks.a.permits.wipe()
  const { folders } = world.arbiter.record
  world.start(...ids)
  assert.ok(await world.until(() => of('a').state.role === 'primary', 5_000, 0.05))
  world.cutPower('b')
  assert.ok(await serves())
  t.equal(world.arbiter.record.folders.b, folders.b)
  await end()
})

t.test('a voter without its vote file confirms its primary beside an empty witness', async (t) => {
  const { world, check, serves, end } = await open()
  for (const id of ids) world.kill(id)
  check.onLoss()
  world.arbiter.setDown(true)
  world.tail.disk.wipe()
  world.loseRecord()
  world.arbiter.setDown(false)
  world.disks.b.permits.wipe()
  world.start(...ids)
  t.ok(await serves())
  await end()
})
