// suite: integration, computing
/** Damage that appears in the files of a running member is found, and repaired from its memory. */

import t from 'tap'
import { assertNothingLost, started, storageOf, stored } from '../scripted.js'
import { ids } from '../world.js'

/** Longer than the rest between two passes. */
const passMs = 6_500

const running = (settings) => started(stored({ sync: 'always', paceMs: 60, ...settings }))
const lastOf = (disk, kind) => [...disk.files.keys()].sort().findLast((path) => path.endsWith(kind))
const isSetAside = (disk, path) => disk.files.has(`${path}.replaced`) && !disk.files.has(path)

/** The files that were reported as damaged, by a running member or by a recovery. */
const reported = ({ faults }) =>
  faults.flatMap(({ error }) => /^(\S+) is damaged at offset \d+/.exec(error.message)?.[1] ?? [])

function flip(disk, path) {
  const bytes = disk.files.get(path)
  bytes[bytes.length >> 1] ^= 1
  return path
}

/** Starts `id` alone after a power cut, and resolves with the state of its storage. */
async function recoverAlone(world, id) {
  for (const each of ids) if (world.pair.member(each)) world.cutPower(each)
  world.start(id)
  await world.until(() => /ok|unusable/.test(storageOf(world, id).status.state))
  return storageOf(world, id).status.state
}

for (const role of ['primary', 'standby']) {
  for (const kind of ['.snapshot', '.log']) {
    t.test(`a ${role} replaces its damaged ${kind} file without a gap in its log`, async (t) => {
      const { world, ...members } = await running({ kind: 'service', compactsByReplay: true })
      const id = members[role]
      const disk = world.disks[id]
      const path = flip(disk, lastOf(disk, kind))
      let isSteady = true
      const isRepaired = () => {
        isSteady &&= world.pair.isPaired && storageOf(world, id).status.state === 'ok'
        return isSetAside(disk, path)
      }
      t.ok(await world.until(isRepaired, passMs, 1))
      t.ok(isSteady)
      t.match(world.faults, [
        { id, error: { code: 'ERR_HOTPAIR_STORAGE', cause: { code: /STORAGE_DAMAGED/ } } },
      ])
      t.equal(await recoverAlone(world, id), 'ok')
      await assertNothingLost(t, world)
      t.same(reported(world), [path])
    })
  }
}

for (const sync of ['interval', 'always']) {
  t.test(`with '${sync}', a waiting member repairs its files and keeps their claims`, async (t) => {
    const { world } = await running({ sync })
    await world.close(...ids)
    const id = ids.find((each) => each !== world.lastPrimary)
    await recoverAlone(world, id)
    const { stored: before } = world.pair.member(id).state
    const disk = world.disks[id]
    const path = flip(disk, lastOf(disk, '.snapshot'))
    t.ok(await world.until(() => isSetAside(disk, path), passMs))
    t.equal(world.pair.member(id).role, 'starting')
    t.equal(await recoverAlone(world, id), 'ok')
    t.same(world.pair.member(id).state.stored, before)
    await assertNothingLost(t, world)
    t.equal(world.judge.newHistories, 0)
  })
}

t.test('a member may begin to log at any step of the repair of its waiting state', async (t) => {
  for (const ms of [0, 30, 60, 90, 120, 150, 180, 210]) {
    const { world } = await running({ diskMs: 5 })
    await recoverAlone(world, 'a')
    flip(world.disks.a, lastOf(world.disks.a, '.snapshot'))
    await world.until(() => reported(world).length > 0, 2 * passMs, 1)
    await world.run(300 + ms)
    world.start('b')
    await world.until(() => world.pair.isPaired && !storageOf(world, 'a').folder.hasDamage)
    t.equal(await recoverAlone(world, 'a'), 'ok')
    await assertNothingLost(t, world)
  }
})

t.test('a primary verifies its files as soon as it runs solo', async (t) => {
  const { world, primary, standby } = await running()
  await world.run(1_000)
  const path = flip(world.disks[primary], lastOf(world.disks[primary], '.snapshot'))
  world.kill(standby)
  t.ok(await world.until(() => isSetAside(world.disks[primary], path), 2_000))
  await assertNothingLost(t, world)
})

t.test('a primary verifies the log that its peer has rejected', async (t) => {
  const { world, primary, standby } = await running()
  world.kill(standby)
  await world.run(1_200)
  const path = flip(world.disks[primary], lastOf(world.disks[primary], '.log'))
  world.start(standby)
  t.ok(await world.until(() => isSetAside(world.disks[primary], path), 2_000))
  await assertNothingLost(t, world)
})

t.test('damage that a compaction finds is repaired', async (t) => {
  const { world, primary } = await running({ kind: 'service', compactsByReplay: true })
  await world.run(1_000)
  const path = flip(world.disks[primary], lastOf(world.disks[primary], '.snapshot'))
  storageOf(world, primary).addWork(11_000)
  t.ok(await world.until(() => isSetAside(world.disks[primary], path), 2_000))
  t.equal(storageOf(world, primary).problems['compaction-failing'], undefined)
})

t.test('a damaged log that is kept for a returning peer is only set aside', async (t) => {
  const { world, primary } = await running()
  const [disk, storage] = [world.disks[primary], storageOf(world, primary)]
  const path = lastOf(disk, '.log')
  storage.addWork(11_000)
  await world.until(() => storage.status.compactions === 1)
  flip(disk, path)
  t.ok(await world.until(() => isSetAside(disk, path), passMs))
  t.same([reported(world), storage.status.compactions], [[path], 1])
  await assertNothingLost(t, world)
})

t.test('until the repair, nothing is sent from the files, and a close repairs them', async (t) => {
  const { world, primary, standby } = await running()
  const storage = storageOf(world, primary)
  const { history, epoch, frames, ledger } = world.pair.primary.server.replica
  const { series } = ledger.channels
  const position = { history, epoch, series, processed: frames, logged: frames }
  t.ok(storage.sendLog(position))
  world.isFeeding = false
  await world.close(standby)
  const path = flip(world.disks[primary], lastOf(world.disks[primary], '.snapshot'))
  await world.until(() => reported(world).length > 0, passMs, 0.5)
  t.equal(storage.sendLog(position), undefined)
  t.throws(() => storage.prepareRelease(), { code: 'ERR_HOTPAIR_NO_MEMORY' })
  await world.close(primary)
  t.ok(isSetAside(world.disks[primary], path))
  world.isFeeding = true
  await assertNothingLost(t, world)
})

for (const [name, code, failures, isDamage] of [
  ['a read error that persists is damage', 'EIO', Infinity, true],
  ['a brief read error is no damage', 'EIO', 3, false],
  ['a lack of file descriptors is no damage', 'EMFILE', Infinity, false],
]) {
  t.test(name, async (t) => {
    const { world, primary } = await running()
    const { disk } = storageOf(world, primary).place
    const [{ open }, path] = [disk, lastOf(world.disks[primary], '.snapshot')]
    let left = failures
    disk.open = (each) =>
      each === path && left-- > 0
        ? Promise.reject(Object.assign(new Error(code), { code }))
        : open(each)
    await world.run(passMs + 3_000)
    t.same(reported(world), isDamage ? [path] : [])
    t.equal(isSetAside(world.disks[primary], path), isDamage)
  })
}

t.test('compactions, torn tails and failing disks raise no alarm', async (t) => {
  const { world, primary, standby } = await running({ compactBytes: 8_192, paceMs: 20 })
  for (const fault of ['full', 'writeback', 'broken']) {
    world.cutPower(standby)
    await world.run(450)
    world.failDisk(primary, fault, 3_000)
    await world.run(3_000)
    world.failDisk(primary, undefined)
    world.start(standby)
    await world.run(3_000)
  }
  t.same(reported(world), [])
  await assertNothingLost(t, world)
})
