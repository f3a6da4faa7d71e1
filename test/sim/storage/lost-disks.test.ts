// suite: integration, computing
/** Disks that are missing, outdated or failing, together with clean stops and an arbiter. */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { assertNothingLost, codesOf, heapForOneState, started, stored } from '../scripted.js'
import { ids } from '../world.js'

const records = [{ hasArbiter: true }, { hasFolder: true }]
const setAside = (world, id) =>
  [...world.disks[id].files.keys()].filter((path) => path.endsWith('.replaced'))

const running = (settings) => started(stored({ sync: 'always', ...settings }))

/** `last` runs alone for a while, and is closed too. */
async function closeInTurn(world, last) {
  await world.close(peerOf(last))
  await world.run(500)
  await world.close(last)
}

async function assertWaits(t, world) {
  await world.run(3_000)
  t.same(
    world.pair.members.filter(({ role }) => role !== 'starting').map(({ id }) => id),
    [],
  )
}

t.test('a paused primary does not return after its successor has closed', async (t) => {
  const { world, primary, standby } = await running({ kind: 'service', hasArbiter: true })
  world.pause(primary, 1_500)
  world.arbiter.restart(10)
  await world.run(1_000)
  t.equal(world.pair.member(standby).role, 'primary')
  await world.close(standby)
  await world.run(2_000)
  t.equal(world.pair.member(primary).role, 'fenced')
  world.start(standby)
  await assertNothingLost(t, world)
})

for (const settings of records) {
  const name = Object.keys(settings)[0]

  for (const role of ['primary', 'standby']) {
    t.test(`${name}: both wait for the volume of the ${role}, which ran last`, async (t) => {
      const { world, [role]: last } = await running({ kind: 'service', ...settings })
      await closeInTurn(world, last)
      const volume = world.disks[last].image()
      world.disks[last].wipe()
      world.start(...ids)
      await assertWaits(t, world)
      await world.close(last)
      world.disks[last].revert(volume)
      world.start(last)
      await assertNothingLost(t, world)
    })
  }

  t.test(`${name}: two empty disks wait for force, unless onLoss is 'go'`, async (t) => {
    for (const onLoss of ['wait', 'go']) {
      const { world } = await running({ onLoss, ...settings })
      await world.close(...ids)
      for (const id of ids) world.disks[id].wipe()
      world.findings.makeVoid('S2')
      world.start(...ids)
      if (onLoss === 'wait') await assertWaits(t, world)
      if (onLoss === 'wait') world.force('b')
      t.ok(await world.until(() => world.pair.isPaired), onLoss)
    }
  })

  t.test(`${name}: an old copy neither starts alone nor lets an outdated peer start`, async (t) => {
    const { world } = await running(settings)
    await closeInTurn(world, 'a')
    const image = world.disks.a.image()
    await started(world)
    await closeInTurn(world, 'a')
    world.disks.a.revert(image)
    world.start('a')
    await assertWaits(t, world)
    world.start('b')
    await assertWaits(t, world)
  })
}

/** Without a record, a's old copy starts alone. b was stopped by `stop` with later frames. */
async function afterOldCopy(stop, settings = {}, prepare = (_) => {}) {
  const { world } = await running(settings)
  await closeInTurn(world, 'a')
  const image = world.disks.a.image()
  await started(world)
  const { count } = world.stateOf(world.pair.member('b'))
  await stop(world)
  // The old copy forks the history, as a second primary would.
  world.findings.allowSplitBrain()
  world.disks.a.revert(image)
  world.start('a')
  await world.until(() => world.pair.primary?.id === 'a')
  prepare(world)
  world.start('b')
  await world.run(3_000)
  return { world, count }
}

const stops = {
  'closed as standby': (world) => closeInTurn(world, 'a'),
  'closed as solo primary': (world) => closeInTurn(world, 'b'),
  'lost power with its peer': (world) => ids.map((id) => world.cutPower(id)),
}

for (const [name, stop, settings] of [
  ...Object.entries(stops),
  [
    'has no memory for two states',
    stops['closed as standby'],
    { sendsFiles: true, memory: heapForOneState },
  ],
]) {
  t.test(`a member that ${name} waits beside a primary with an older state`, async (t) => {
    const { world, count } = await afterOldCopy(stop, settings)
    t.equal(world.pair.member('b').role, 'loading')
    t.ok(codesOf(world).includes('ERR_HOTPAIR_STORAGE_NEWER'))
    t.match(world.pair.primary.server.causes['transfer-failing'], /older state/)
    await world.close('a')
    await world.run(100)
    world.force('b')
    await world.until(() => world.pair.primary?.id === 'b')
    t.ok(world.stateOf(world.pair.primary).count >= count, 'the newer state is intact')
    world.start('a')
    t.ok(await world.until(() => world.pair.isPaired && setAside(world, 'a').length > 0))
    t.match(world.orphans, [{ id: 'a' }])
  })
}

t.test('so does one whose log another version wrote', async (t) => {
  const { world } = await afterOldCopy(stops['lost power with its peer'], {}, (each) => {
    each.versions.b = '2'
    each.changeApp = (app) => ({ ...app, migrate: (state) => state })
  })
  t.ok(codesOf(world).includes('ERR_HOTPAIR_STORAGE_VERSION'))
  t.ok(codesOf(world).includes('ERR_HOTPAIR_STORAGE_NEWER'))
  t.equal(world.pair.member('b').role, 'loading')
})

t.test('so does one whose later frames are in the epoch of the old copy', async (t) => {
  const { world, primary, standby } = await running()
  await world.close(standby)
  await world.run(300)
  const image = world.disks[primary].image()
  await started(world)
  for (const id of ids) world.cutPower(id)
  world.findings.allowSplitBrain()
  world.disks[primary].revert(image)
  world.start(primary)
  await world.until(() => world.pair.primary !== undefined)
  world.start(standby)
  t.ok(await world.until(() => codesOf(world).includes('ERR_HOTPAIR_STORAGE_NEWER')))
})

t.test("with onLoss 'go', it keeps its files, reports the frames and joins", async (t) => {
  const { world } = await afterOldCopy(stops['closed as standby'], { onLoss: 'go' })
  t.ok(world.pair.isPaired)
  t.match(world.orphans, [{ id: 'b' }])
  t.ok(setAside(world, 'b').length > 0)
})

t.test('the loser of a split brain joins after a restart, and keeps its files', async (t) => {
  const { world, primary, standby } = await running()
  world.partition()
  await world.run(1_000)
  world.kill(primary)
  world.reconnect()
  world.start(primary)
  t.ok(await world.until(() => world.pair.isPaired && setAside(world, primary).length > 0))
  t.equal(world.pair.primary.id, standby)
  t.match(world.orphans, [{ id: primary }])
})

t.test('frames that a killed primary never had accepted are no orphans', async (t) => {
  const { world, primary } = await running({ paceMs: 1 })
  world.pair.cutFrom(primary)
  await world.run(30)
  world.kill(primary)
  world.pair.heal(primary)
  await world.run(500)
  const { snapshotsSent } = world
  world.start(primary)
  await assertNothingLost(t, world)
  t.equal(world.snapshotsSent, snapshotsSent + 1, 'it had frames that its successor lacks')
  t.same([world.orphans, setAside(world, primary)], [[], []])
})

for (const fault of ['full', 'stalled', 'broken']) {
  t.test(`with 'always', a primary whose disk is ${fault} hands over, once`, async (t) => {
    const { world, primary, standby } = await running({ kind: 'service', hasArbiter: true })
    const { promotions } = world.workload
    world.failDisk(primary, fault)
    t.ok(await world.until(() => world.pair.primary?.id === standby, 2_500))
    const { acceptedCount } = world.judge
    await world.run(5_000)
    t.ok(world.judge.acceptedCount > acceptedCount)
    world.failDisk(primary, undefined)
    await assertNothingLost(t, world)
    t.equal(world.workload.promotions, promotions + 1)
  })
}

for (const settings of [{}, { kind: 'service', hasArbiter: true }]) {
  t.test(`a switchover ends the wait for a failed disk: ${JSON.stringify(settings)}`, async (t) => {
    const { world, primary, standby } = await running(settings)
    const member = world.pair.member(primary)
    world.failDisk(primary, 'full')
    t.ok(await world.until(() => member.server.storage.status.unwrittenFrames > 0))
    member.switchover(500)
    t.ok(await world.until(() => world.pair.primary?.id === standby, 500))
    world.failDisk(primary, undefined)
    await assertNothingLost(t, world)
  })
}

t.test('the roles stay if both disks fail', async (t) => {
  const { world } = await running()
  const { promotions } = world.workload
  for (const id of ids) world.failDisk(id, 'full')
  await world.run(5_000)
  world.pair.primary.switchover(500)
  await world.run(5_000)
  for (const id of ids) world.failDisk(id, undefined)
  await assertNothingLost(t, world)
  t.equal(world.workload.promotions, promotions)
})

t.test(
  'disks that fail whenever their member is primary change the roles ever more rarely',
  async (t) => {
    const { world } = await running({ paceMs: 200 })
    const { promotions } = world.workload
    for (const end = world.clock.now() + 120_000; world.clock.now() < end; await world.run(100)) {
      const { primary, isPaired } = world.pair
      for (const id of ids) {
        if (id !== primary?.id) world.disks[id].fault = undefined
        else if (isPaired) world.disks[id].fault = 'full'
      }
    }
    const count = world.workload.promotions - promotions
    t.ok(count >= 4 && count <= 12, `${count} hand-overs`)
  },
)

t.test('a standby that has stepped down keeps the frames that it had not processed', async (t) => {
  const { world, primary, standby } = await running({ paceMs: 2, hasArbiter: true })
  const member = world.pair.member(standby)
  while (member.server.counts.lag === 0) await world.run(0.05)
  const { frames } = member.server.storage.log
  world.kill(primary)
  world.disks[primary].wipe()
  world.judge.excuses.onDiskLost(primary)
  member.runtime.post({ type: 'out-of-step', reason: 'lag' })
  world.start(primary)
  await world.until(() => member.role === 'primary')
  t.ok(member.server.storage.status.loss.frameNo >= frames)
  await assertNothingLost(t, world)
})

/** Both wait, because a has an old copy of its disk or an empty one. */
async function waitingForVolume(settings, isEmpty = false) {
  const { world } = await running(settings)
  await closeInTurn(world, 'a')
  const images = ids.map((id) => world.disks[id].image())
  await started(world)
  await closeInTurn(world, 'a')
  const volume = world.disks.a.image()
  world.disks.a.revert(isEmpty ? new Map() : images[0])
  world.start(...ids)
  await world.run(1_500)
  return { world, volume, images }
}

for (const kind of ['service', 'shared']) {
  for (const isEmpty of [false, true]) {
    t.test(
      `a waiting member reads a ${kind} state that is mounted over ${isEmpty ? 'nothing' : 'an old copy'}`,
      async (t) => {
        const { world, volume } = await waitingForVolume({ kind, hasArbiter: true }, isEmpty)
        t.equal(world.pair.primary, undefined)
        world.disks.a.revert(volume)
        await assertNothingLost(t, world)
        t.same(setAside(world, 'a'), [])
      },
    )
  }
}

t.test('a waiting member that closes leaves a newer state untouched', async (t) => {
  const { world, volume } = await waitingForVolume({ hasFolder: true })
  world.disks.a.revert(volume)
  await world.close('a')
  t.same(world.disks.a.image(), volume)
})

t.test('a waiting member saves deleted files when it closes, and they stay outdated', async (t) => {
  const { world } = await waitingForVolume({ hasFolder: true })
  for (const id of ids) world.disks[id].wipe()
  await world.run(2_000)
  await world.close(...ids)
  world.start(...ids)
  await assertWaits(t, world)
  for (const member of world.pair.members) t.ok(world.stateOf(member).count > 0)
})

t.test('a standby beats an old copy from before it joined, if both start', async (t) => {
  const { world, primary, standby } = await running({ hasArbiter: true })
  await world.close(standby)
  await world.run(300)
  const image = world.disks[primary].image()
  await started(world)
  for (const id of ids) world.cutPower(id)
  world.disks[primary].revert(image)
  world.judge.excuses.onDiskLost(primary, true)
  await assertNothingLost(t, world)
})
