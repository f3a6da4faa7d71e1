// suite: integration, computing
/** A host that returns, or keeps failing, neither harms nor holds up the member that can serve. */

import t from 'tap'
import { maxEpochs } from '#lib/server/replica/epoch-history.js'
import { peerOf } from '#lib/util/branded.js'
import { diskEpochOf } from '#lib/util/claim-id.js'
import { ReferenceArbiter } from '../arbiter.js'
import {
  assertNothingLost,
  faultsOf,
  roleOf,
  storageOf,
  storedPair,
  windowMs,
} from '../scripted.js'
import { ids } from '../world.js'

const durable = { kind: 'plain', sync: 'always', hasArbiter: true }
const serves = (world, id, ms = 5_000) => world.until(() => roleOf(world, id) === 'primary', ms)
const setAside = (world, id) =>
  [...world.disks[id].files.keys()].filter((path) => path.endsWith('.replaced'))

async function rest(world) {
  world.workload.isIdle = true
  await world.run(1_500)
}

/** Cuts the power when the peer has stored a frame that `id` has not, and starts `id` again. */
async function restartWithoutFrame(world, id) {
  await rest(world)
  const { frames } = storageOf(world, id).log.durable
  world.disks[id].fault = 'stalled'
  world.workload.isIdle = false
  await world.until(() => storageOf(world, peerOf(id)).log.durable.frames > frames, 1_000, 0.1)
  world.workload.isIdle = true
  for (const each of ids) world.cutPower(each)
  world.disks[id].fault = undefined
  world.start(id)
}

for (const id of ids) {
  const peer = peerOf(id)

  t.test(`${id} keeps serving when its peer returns with an unanswered frame`, async (t) => {
    const world = await storedPair(durable, 300)
    await restartWithoutFrame(world, id)
    t.ok(await serves(world, id))
    const { epoch } = world.pair.member(id).state
    t.ok(await world.pairUp())
    t.match(world.pair.member(id).state, { role: 'primary', epoch })
    t.equal(world.orphans.length, 1, 'the frame is reported')
    await world.run(500)
    t.not(setAside(world, peer).length, 0)
    world.workload.isIdle = false
    await assertNothingLost(t, world)
  })
}

for (const [kind, reports] of Object.entries({ plain: 1, service: 0 })) {
  t.test(`a repeated frame is reported unless it is a client's call: ${kind}`, async (t) => {
    const world = await storedPair({ ...durable, kind }, 300)
    await restartWithoutFrame(world, 'a')
    t.ok(await serves(world, 'a'))
    world.workload.isIdle = false
    await world.run(2_000)
    t.ok(await world.pairUp())
    await world.run(500)
    t.same([world.orphans.length, setAside(world, 'b').length > 0], [reports, reports > 0])
    await assertNothingLost(t, world)
  })
}

const departures = {
  'a clean stop': async (world) => {
    await rest(world)
    await world.close('b')
  },
  'a power cut with an unanswered frame': async (world) => {
    await restartWithoutFrame(world, 'a')
    await serves(world, 'a')
  },
}

for (const [departure, leave] of Object.entries(departures)) {
  t.test(`a member with forgotten epochs joins and keeps its files: ${departure}`, async (t) => {
    const world = await storedPair(durable, 300)
    await leave(world)
    for (let count = 0; count <= maxEpochs; count += 1) {
      await world.close('a')
      world.start('a')
      await serves(world, 'a')
    }
    t.ok(await world.pairUp())
    await world.run(500)
    t.ok(faultsOf(world).includes('b ERR_HOTPAIR_STORAGE_SET_ASIDE'))
    t.not(setAside(world, 'b').length, 0)
  })
}

/** The replay of `id` takes a minute, after it has read the end of its log. */
async function startSlowly(world, id) {
  world.start(id)
  await world.until(() => world.pair.member(id).state.stored?.end, 1_000, 0.05)
  Object.assign(world.disks[id], { fault: 'slow', slowMs: 2 * windowMs })
}

function repair(world, id) {
  Object.assign(world.disks[id], { fault: undefined, slowMs: 0 })
}

for (const hasArbiter of [true, false]) {
  const where = hasArbiter ? 'with an arbiter' : 'without an arbiter'

  t.test(`a solo primary does not wait for the replay of an older peer, ${where}`, async (t) => {
    const world = await storedPair({ ...durable, hasArbiter }, 300)
    await world.close('b')
    await world.run(300)
    world.kill('a')
    await startSlowly(world, 'b')
    world.start('a')
    t.ok(await serves(world, 'a'))
    t.equal(world.pair.member('b').state.stored.kind, 'recovering')
    repair(world, 'b')
    await assertNothingLost(t, world)
  })

  t.test(`a solo primary does not wait for a peer in a crash loop, ${where}`, async (t) => {
    const world = await storedPair({ ...durable, hasArbiter }, 300)
    await world.close('b')
    await world.run(300)
    world.kill('a')
    world.start('a')
    for (let lives = 0; lives < 60 && roleOf(world, 'a') !== 'primary'; lives += 1) {
      world.start('b')
      await world.until(() => world.pair.member('b')?.isBegun, 1_000, 0.05)
      // It is heard, and dies before it has read anything.
      world.failDisk('b', 'stalled')
      await world.run(windowMs / 2)
      world.kill('b')
      world.failDisk('b', undefined)
    }
    t.match(world.pair.member('a').state, {
      role: 'primary',
      peer: { presence: { stored: { kind: 'recovering' } } },
    })
    await assertNothingLost(t, world)
  })
}

t.test('an old copy of a solo primary waits for the replay of a newer peer', async (t) => {
  const world = await storedPair({ ...durable, hasArbiter: false }, 300)
  await world.close('b')
  await world.run(300)
  const image = world.disks.a.image()
  t.ok(await world.pairUp())
  await world.run(300)
  for (const id of ids) world.kill(id)
  world.disks.a.revert(image)
  world.onDiskLost('a')
  await startSlowly(world, 'b')
  world.start('a')
  await world.until(() => world.pair.primary)
  t.equal(world.pair.primary.id, 'b')
  repair(world, 'b')
  await assertNothingLost(t, world)
})

t.test('a member claims no epoch as stored that a power cut can undo', async (t) => {
  const world = await storedPair(durable, 300)
  const { epoch } = world.pair.member('b').state
  world.kill('a')
  await world.until(() => roleOf(world, 'b') === 'primary', 1_000, 0.05)
  world.disks.b.fault = 'writeback'
  await world.run(20)
  world.kill('b')
  world.disks.b.fault = 'full'
  world.start('b')
  await world.until(() => world.pair.member('b').state.stored?.kind === 'recovered', 1_000, 0.05)
  t.ok(world.pair.member('b').state.stored.epoch > epoch, 'it reads the new epoch from the cache')
  const { swaps } = world.arbiter
  t.ok(await world.until(() => world.arbiter.swaps > swaps, 5_000, 0.05))
  t.equal(diskEpochOf(world.arbiter.record.claim), epoch)
  world.cutPower('b')
  repair(world, 'b')
  await assertNothingLost(t, world)
})

/** The standby `b` reaches another arbiter, which is empty. */
async function withTwoArbiters() {
  const world = await storedPair(durable, 300)
  await world.close('b')
  const [client, other] = [world.arbiter.client.bind(world.arbiter), new ReferenceArbiter()]
  world.arbiter.client = (id) => (id === 'b' ? other.client(world.clock) : client(id))
  await world.pairUp()
  return { world, other }
}

t.test("a primary restores no record while its standby's arbiter has one", async (t) => {
  const { world, other } = await withTwoArbiters()
  world.switchover(1_000)
  t.ok(await serves(world, 'b'))
  await world.run(5_000)
  t.equal(other.read(), undefined)
  world.partition()
  await world.run(2_000)
  t.same(
    ids.filter((id) => world.pair.member(id).mode === 'solo'),
    ['a'],
  )
})

t.test('a standby whose own arbiter has no record knows it, and can be forced', async (t) => {
  const { world } = await withTwoArbiters()
  t.ok(await world.until(() => world.pair.member('b').state.kept === 'lost', 500))
  world.kill('a')
  await world.run(2 * windowMs)
  world.force('b')
  t.ok(await serves(world, 'b'))
})

t.test('a loading member keeps the calls that the crash of a solo primary has lost', async (t) => {
  const world = await storedPair({ ...durable, sync: 'interval' }, 300)
  await world.close('b')
  await world.run(500)
  // It cannot withdraw its solo flag, so its peer keeps loading.
  world.failDisk('a', 'stalled')
  world.start('b')
  await world.until(() => roleOf(world, 'b') === 'loading')
  const framesOf = (id) => storageOf(world, id).log.durable.frames
  t.ok(await world.until(() => framesOf('b') > framesOf('a'), 1_000))
  t.equal(roleOf(world, 'b'), 'loading')
  for (const id of ids) world.cutPower(id)
  world.failDisk('a', undefined)
  t.ok(await world.pairUp())
  await world.run(500)
  t.ok(faultsOf(world).includes('a ERR_HOTPAIR_STORAGE_LOSS'))
  t.match(world.orphans, [{ id: 'b' }])
  t.not(setAside(world, 'b').length, 0)
})
