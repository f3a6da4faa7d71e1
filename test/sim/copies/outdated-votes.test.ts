// suite: integration, computing
/** The log stands in for a vote file that a hand-over could not wait for (docs/PROTOCOL.md#former-folders). */

import assert from 'node:assert/strict'
import t from 'tap'
import { ids } from '../world.js'
import { emptyWitness, openMixed } from './pair.js'

/** The primary `a` admits a new folder of `b` while its disk fails. Only its log recovers. */
async function bypassVoteFile(oneCopy) {
  const pair = await openMixed(oneCopy)
  const { world, check, serves, of } = pair
  world.kill('b')
  assert.ok(await serves())
  const mountFormer = world.disks.b.snapshot()
  check.onLoss()
  world.disks.b.wipe()
  world.disks.a.permits.isReadOnly = true
  world.failDisk('a', 'stalled', 2_000)
  world.start('b')
  assert.ok(await world.until(() => of('a').state.bypassedFolders, 6_000, 0.1))
  world.failDisk('a', undefined)
  assert.ok(await world.until(() => world.pair.isPaired, 6_000))
  assert.equal(world.pair.primary.id, 'a')
  return { ...pair, mountFormer }
}

/** It is primary again, so it continues its log. */
async function restart({ world, serves }) {
  await world.close('b')
  await world.run(500)
  world.kill('a')
  world.start('a')
  await world.run(1_000)
  world.start('b')
  assert.ok(await world.until(() => world.pair.isPaired, 6_000), world.describe())
  assert.ok(await serves())
}

const lastSteps = {
  'a pairing'() {},
  'a restart': restart,
  'a close': ({ world }) => world.close('a'),
  async 'a start that cannot read the file'({ world }) {
    world.disks.a.permits.isFailing = true
    world.kill('a')
    assert.ok(await world.pairUp())
  },
  async 'a compaction'({ world, of }) {
    const { storage } = of('a').server
    storage.addWork(3_600_000)
    assert.ok(await world.until(() => storage.status.compactions > 0, 6_000, 0.01))
  },
  async 'the snapshot that replaces its log'({ world, of }) {
    const { log, folder } = of('a').server.storage
    const { no } = folder.snapshot
    log.openGap('a test')
    assert.ok(await world.until(() => folder.snapshot.no > no, 6_000, 0.01))
    assert.equal(folder.chain.length, 0)
  },
}

for (const oneCopy of ids) {
  for (const [name, lastStep] of Object.entries(lastSteps)) {
    t.test(
      `a former folder does not count after ${name}, if ${oneCopy} has one copy`,
      async (t) => {
        const pair = await bypassVoteFile(oneCopy)
        const { world, serves, end, mountFormer } = pair
        await lastStep(pair)
        world.kill('a')
        assert.ok(await serves())
        world.kill('b')
        const mountLater = world.disks.b.snapshot()
        mountFormer()
        Object.assign(world.disks.a.permits, { isReadOnly: false, isFailing: false })
        world.copies.b = 2
        emptyWitness(pair)
        world.start(...ids)
        await world.run(4_000)
        t.equal(world.arbiter.record, undefined)
        world.kill('b')
        mountLater()
        await end()
      },
    )
  }

  t.test(`the repaired file gets the values, if ${oneCopy} has one copy`, async (t) => {
    const pair = await bypassVoteFile(oneCopy)
    const { world, end, of } = pair
    const { b } = of('a').state.folders
    await restart(pair)
    world.disks.a.permits.isReadOnly = false
    await world.run(2_000)
    world.kill('a')
    world.start('a')
    await world.until(() => of('a').state.stored, 1_000, 0.01)
    t.match(of('a').state, { stored: { kind: 'recovering' }, folders: { b } })
    await end()
  })
}
