// suite: integration, computing
/** A hand-over leaves the vote file or the solo flag of a failed disk outdated (docs/PROTOCOL.md#former-folders). */

import assert from 'node:assert/strict'
import t from 'tap'
import { coldStartReason } from '#lib/health/readiness.js'
import { ids } from '../world.js'
import { takeBackup } from './backup.js'
import { emptyWitness, openMixed } from './pair.js'

/** `a` continues alone, and `b` gets an empty folder. Returns a function that mounts the former one. */
async function unmountStandby({ world, check, serves }) {
  world.kill('b')
  assert.ok(await serves())
  const mountFormer = world.disks.b.snapshot()
  check.onLoss()
  world.disks.b.wipe()
  return mountFormer
}

/** The primary `a` admits a new folder of `b` while its disk fails. Only its log recovers. */
async function bypassVoteFile(oneCopy) {
  const pair = await openMixed(oneCopy)
  const { world, of } = pair
  const mountFormer = await unmountStandby(pair)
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

/** `a` is down, and `b` has answered calls alone. Both start beside an empty witness, after `replaceFolder`. `b` ends stopped, with its later folder. */
async function expectWait(t, pair, replaceFolder) {
  const { world } = pair
  world.kill('b')
  const mountLater = world.disks.b.snapshot()
  replaceFolder()
  emptyWitness(pair)
  world.start('a')
  await world.run(300)
  world.disks.a.permits.isFailing = false
  world.start('b')
  await world.run(3_000)
  t.equal(world.arbiter.record, undefined)
  t.match(coldStartReason(pair.of('a').state, 'a'), /folders? that (it|they) last had.*force/)
  world.kill('b')
  mountLater()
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
        const { world, serves, mountFormer } = pair
        await lastStep(pair)
        world.kill('a')
        assert.ok(await serves())
        await expectWait(t, pair, () => {
          mountFormer()
          Object.assign(world.disks.a.permits, { isReadOnly: false, isFailing: false })
          world.copies.b = 2
        })
        await pair.end()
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

t.test('the log also stands in for a file that is unreadable at the start', async (t) => {
  const pair = await openMixed('b')
  const { world, check, serves, of } = pair
  const { permits } = world.disks.a
  world.failDisk('a', 'broken', 30_000)
  permits.isReadOnly = true
  world.kill('b')
  const mountFormer = world.disks.b.snapshot()
  await world.run(1_500)
  check.onLoss()
  world.disks.b.wipe()
  world.start('b')
  assert.ok(await world.until(() => of('b').server.isPrimary, 6_000))
  // The first write repeats the failed one, so the log still ends in the former folder's epoch.
  const { log } = of('a').server.storage
  const { writes } = log
  world.failDisk('a', undefined)
  assert.ok(await world.until(() => log.writes > writes, 3_000, 0.005))
  world.kill('a')
  assert.ok(await serves())
  await expectWait(t, pair, () => {
    mountFormer()
    Object.assign(permits, { isReadOnly: false, isFailing: true })
  })
  await pair.end()
})

const returns = {
  'a former folder': (_, mountFormer) => mountFormer(),
  'an empty folder': (world) => world.disks.b.wipe(),
  'a former folder, without its vote file'({ disks }, mountFormer) {
    mountFormer()
    for (const path of disks.a.permits.files.keys())
      if (path.endsWith('.vote')) disks.a.permits.flip(path, 200)
  },
}

for (const [name, replaceFolder] of Object.entries(returns)) {
  t.test(`a failed disk that still says solo waits beside ${name}`, async (t) => {
    const pair = await openMixed('a')
    const { world, serves, of } = pair
    const mountFormer = await unmountStandby(pair)
    world.start('b')
    const isAdmitted = ({ storedFolders, epoch, admitted }) => admitted && storedFolders.b === epoch
    assert.ok(await world.until(() => isAdmitted(of('a').state), 3_000, 0.005))
    world.failDisk('a', 'broken', 30_000)
    assert.ok(await world.until(() => of('b').server.isPrimary, 6_000))
    world.kill('a')
    assert.ok(await serves())
    world.failDisk('a', undefined)
    await expectWait(t, pair, () => replaceFolder(world, mountFormer))
  })
}

t.test('a restored backup brings back no entry', async (t) => {
  const { world, of } = await bypassVoteFile('a')
  const restore = takeBackup(world, 'a')
  for (const id of ids) world.kill(id)
  await restore()
  world.start('a')
  assert.ok(await world.until(() => of('a').state.stored?.isRestored, 1_000))
  t.equal(of('a').state.loggedFolders, undefined)
})
