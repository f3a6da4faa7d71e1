// suite: integration, computing
/** The rules of `storage` (docs/STORAGE.md), one scenario each. */

import t from 'tap'
import { assertClean, assertNothingLost, codesOf, started, storageOf, stored } from '../scripted.js'
import { ids } from '../world.js'

const orders = [
  ['a', 'b'],
  ['b', 'a'],
]

const running = (settings) => started(stored(settings))

async function assertWaits(t, world, id) {
  await world.run(3_000)
  t.equal(world.pair.member(id).role, 'starting', `${id} waits`)
}

/** Flips a bit in the first frames of the oldest log. */
function damage(world, id) {
  const [path, bytes] = [...world.disks[id].files].find(([name]) => name.endsWith('.log'))
  bytes[bytes.length >> 1] ^= 1
  return path
}

for (const kind of ['plain', 'shared', 'converted']) {
  t.test(`a clean stop keeps a ${kind} state and its undelivered outputs`, async (t) => {
    const { world } = await running({ kind })
    world.sink.isDown = true
    await world.run(200)
    await world.close(...ids)
    for (const id of ids) world.cutPower(id)
    world.sink.isDown = false
    await assertClean(t, world)
    t.equal(world.judge.newHistories, 0)
  })
}

for (const [first, second] of orders) {
  t.test(`after a power cut of both, ${first} waits for ${second}`, async (t) => {
    const { world } = await running({ sync: 'always' })
    for (const id of ids) world.cutPower(id)
    world.start(first)
    await assertWaits(t, world, first)
    world.start(second)
    await assertClean(t, world)
    t.hasStrict(world.judge, { newHistories: 0, lostInputs: 0 })
  })
}

t.test("with 'interval', a power cut of both is reported and begins a history", async (t) => {
  const { world } = await running({ paceMs: 2 })
  await world.run(50)
  for (const id of ids) world.cutPower(id)
  await assertClean(t, world)
  t.equal(world.judge.newHistories, 1)
  t.ok(world.judge.lostInputs > 0)
  t.ok(codesOf(world).includes('ERR_HOTPAIR_STORAGE_LOSS'))
  t.ok(storageOf(world, world.pair.primary.id).status.loss.frameNo > 0)
})

t.test('the member that ran solo starts alone, and the older one never does', async (t) => {
  const { world, primary, standby } = await running({ sync: 'always' })
  world.cutPower(primary)
  await world.run(1_000)
  world.cutPower(standby)
  world.start(primary)
  await assertWaits(t, world, primary)
  world.kill(primary)
  world.start(standby)
  t.ok(await world.until(() => world.pair.primary?.id === standby))
  world.start(primary)
  await assertClean(t, world)
})

t.test('a forced member continues under a new history', async (t) => {
  const { world, standby } = await running({ sync: 'always' })
  for (const id of ids) world.cutPower(id)
  world.judge.excuses.isInDoubt = true
  world.start(standby)
  await assertWaits(t, world, standby)
  world.force(standby)
  t.ok(await world.until(() => world.pair.primary?.id === standby))
  await assertClean(t, world)
  t.equal(world.judge.newHistories, 1)
})

for (const hasArbiter of [false, true]) {
  t.test(`an empty disk never wins, ${hasArbiter ? 'with' : 'without'} an arbiter`, async (t) => {
    const { world, primary, standby } = await running({ sync: 'always', hasArbiter })
    for (const id of ids) world.cutPower(id)
    world.disks[primary].wipe()
    world.judge.excuses.isInDoubt = true
    world.start(primary)
    await assertWaits(t, world, primary)
    world.start(standby)
    await assertClean(t, world)
    t.equal(world.judge.lostInputs, 0)
  })
}

t.test('a state that the arbiter shows to be outdated waits beside an empty disk', async (t) => {
  const { world, primary, standby } = await running({ sync: 'always', hasArbiter: true })
  world.cutPower(standby)
  await world.run(1_000)
  world.cutPower(primary)
  world.disks[primary].wipe()
  world.judge.excuses.onDiskLost(primary, true)
  world.start(...ids)
  for (const id of ids) await assertWaits(t, world, id)
  world.force(primary)
  await assertWaits(t, world, primary)
  world.force(standby)
  await assertClean(t, world)
  t.equal(world.pair.primary.id, standby)
})

for (const sync of ['interval', 'always']) {
  t.test(`with '${sync}', a restarted member fetches only the log`, async (t) => {
    const { world, primary, standby } = await running({ sync })
    const { snapshotsSent } = world
    for (const id of [standby, primary]) {
      await (id === standby ? world.cutPower(id) : world.close(id))
      await world.run(500)
      world.start(id)
      t.ok(await world.until(() => world.pair.isPaired))
    }
    await assertClean(t, world)
    t.equal(world.snapshotsSent, snapshotsSent)
  })
}

t.test('compaction bounds the folder, and a member that fell behind gets a snapshot', async (t) => {
  const { world, primary, standby } = await running({ compactBytes: 32_768, paceMs: 4 })
  const { snapshotsSent } = world
  world.kill(standby)
  let largest = 0
  for (let step = 0; step < 100; step += 1) {
    await world.run(100)
    const files = [...world.disks[primary].files.values()]
    largest = Math.max(largest, Buffer.concat(files).length)
  }
  t.ok(storageOf(world, primary).status.compactions >= 5)
  t.ok(largest < 8 * 32_768, `${largest} bytes`)
  world.start(standby)
  await assertClean(t, world)
  t.equal(world.snapshotsSent, snapshotsSent + 1)
})

for (const fault of ['full', 'stalled']) {
  t.test(`with 'interval', a ${fault} disk stops nothing and is resumed`, async (t) => {
    const { world, primary } = await running({ maxQueuedBytes: 16_384 })
    for (const id of ids) world.disks[id].fault = fault
    await world.run(2_500)
    const { acceptedCount } = world.judge
    await world.run(500)
    t.ok(world.judge.acceptedCount > acceptedCount)
    t.equal(storageOf(world, primary).status.state, 'failing')
    t.ok(storageOf(world, primary).problems['storage-failing'])
    for (const id of ids) world.disks[id].fault = undefined
    t.ok(await world.until(() => ids.every((id) => storageOf(world, id).status.state === 'ok')))
    await world.run(500)
    for (const id of ids) world.cutPower(id)
    await assertClean(t, world)
  })

  t.test(`with 'always', nothing is accepted while the disks are ${fault}`, async (t) => {
    const { world, primary } = await running({ sync: 'always' })
    for (const id of ids) world.disks[id].fault = fault
    await world.run(50)
    const { acceptedCount } = world.judge
    await world.run(3_000)
    t.equal(world.judge.acceptedCount, acceptedCount)
    t.ok(storageOf(world, primary).problems['storage-blocking'])
    for (const id of ids) world.disks[id].fault = undefined
    t.ok(await world.until(() => world.judge.acceptedCount > acceptedCount))
    await assertClean(t, world)
  })
}

t.test("with 'interval', a pair starts on disks that filled up after a clean stop", async (t) => {
  const { world } = await running()
  await world.close(...ids)
  for (const id of ids) world.disks[id].fault = 'full'
  const { acceptedCount } = world.judge
  world.start(...ids)
  t.ok(await world.until(() => world.pair.isPaired && world.judge.acceptedCount > acceptedCount))
  for (const id of ids) world.judge.excuses.onDiskLost(id)
  for (const id of ids) world.cutPower(id)
  for (const id of ids) world.disks[id].fault = undefined
  await assertClean(t, world)
  t.equal(world.judge.newHistories, 1)
})

t.test(
  "with 'always', the standby takes over from a closed primary whose disk fails",
  async (t) => {
    const { world, primary, standby } = await running({ sync: 'always' })
    world.disks[primary].fault = 'broken'
    await world.run(500)
    const { acceptedCount } = world.judge
    await world.close(primary)
    t.ok(await world.until(() => world.judge.acceptedCount > acceptedCount))
    t.equal(world.pair.primary.id, standby)
    t.same(world.findings.violations, [])
  },
)

t.test('a full disk is relieved of the logs that recovery does not need', async (t) => {
  const { world, primary } = await running({ compactBytes: 32_768, paceMs: 4 })
  const oldest = () => [...world.disks[primary].files.keys()].sort()[0].match(/\d{10}/)[0]
  const base = () => storageOf(world, primary).folder.snapshot.no
  t.ok(await world.until(() => Number(oldest()) < base() - 1))
  world.disks[primary].fault = 'full'
  await world.run(500)
  t.equal(Number(oldest()), base())
})

t.test('damage is reported with file and offset, and repaired from the peer', async (t) => {
  const { world, primary, standby } = await running({ sync: 'always' })
  world.isFeeding = false
  await world.until(() => world.isSettled)
  for (const id of ids) world.cutPower(id)
  const path = damage(world, primary)
  world.judge.excuses.isInDoubt = true
  world.start(primary)
  await assertWaits(t, world, primary)
  const { error } = world.faults.find(({ error }) => error.code === 'ERR_HOTPAIR_STORAGE_DAMAGED')
  t.match(error.message, new RegExp(`${path} is damaged at offset \\d+`))
  world.start(standby)
  await assertClean(t, world)
  t.ok(world.disks[primary].files.has(`${path}.replaced`), 'the damaged file is kept')
})

t.test('with damage on both disks, only an operator starts from the intact part', async (t) => {
  const { world, primary } = await running({ sync: 'always' })
  for (const id of ids) world.cutPower(id)
  for (const id of ids) damage(world, id)
  for (const id of ids) world.judge.excuses.onDiskLost(id)
  world.start(...ids)
  await assertWaits(t, world, primary)
  t.equal(world.pair.primary, undefined)
  world.force(primary)
  t.ok(await world.until(() => world.pair.isPaired))
  t.ok(storageOf(world, primary).status.loss.frameNo > 0)
})

t.test('a log is not replayed through another appVersion', async (t) => {
  const { world } = await running({ sync: 'always' })
  for (const id of ids) world.cutPower(id)
  Object.assign(world.versions, { a: '2', b: '2' })
  world.changeApp = (app) => ({ ...app, migrate: (state) => state })
  world.start(...ids)
  for (const id of ids) await assertWaits(t, world, id)
  t.ok(codesOf(world).includes('ERR_HOTPAIR_STORAGE_VERSION'))
  for (const id of ids) world.kill(id)
  Object.assign(world.versions, { a: '', b: '' })
  await assertClean(t, world)
})

t.test('a standby that closes with a backlog leaves no frame to replay', async (t) => {
  const { world, standby } = await running({ paceMs: 1 })
  const { server } = world.pair.member(standby)
  while (server.counts.lag === 0) await world.run(0.05)
  await world.close(standby)
  world.versions[standby] = '2'
  world.changeApp = (app) => ({ ...app, migrate: (state) => state })
  world.start(standby)
  t.ok(await world.until(() => world.pair.isPaired))
  t.same(codesOf(world), [])
})

t.test('a replay that gives other outputs is reported', async (t) => {
  const { world } = await running({ sync: 'always' })
  for (const id of ids) world.cutPower(id)
  world.changeApp = (app) => ({
    ...app,
    process(state, frame, ctx) {
      state.hash = (state.hash + 1) >>> 0
      app.process(state, frame, ctx)
    },
  })
  world.start(...ids)
  t.ok(await world.until(() => codesOf(world).includes('ERR_HOTPAIR_DIVERGED')))
})

t.test('storage can be turned on one member at a time', async (t) => {
  const world = stored()
  Object.assign(world.hasStorage, { a: false, b: false })
  const { primary, standby } = await started(world)
  for (const id of [standby, primary]) {
    await world.close(id)
    world.hasStorage[id] = true
    world.start(id)
    t.ok(await world.until(() => world.pair.isPaired))
  }
  await world.close(...ids)
  await assertClean(t, world)
  t.equal(world.judge.newHistories, 0)
})

t.test('a closing service passes its pending outputs on before it refuses calls', async (t) => {
  const { world, primary, standby } = await running({ kind: 'service', deliverMs: 100 })
  const member = world.pair.member(primary)
  t.ok(await world.until(() => member.server.counts.pending > 0))
  let atRefusal: unknown
  member.close(() => {
    atRefusal = [world.pair.primary?.id, world.eventsOf('switchover').map(({ outcome }) => outcome)]
    world.network.onClosing(primary)
  })
  await world.until(() => !member.isAlive)
  t.same(atRefusal, [standby, ['done']])
  t.same(world.takeovers, [])
  await assertNothingLost(t, world)
})
