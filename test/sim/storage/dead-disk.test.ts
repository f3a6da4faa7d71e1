// suite: integration, computing
/** A solo primary whose disk fails, and the solo flag that stays on it (docs/PROTOCOL.md#storage). */

import t from 'tap'
import { assertNothingLost, roleOf, storageOf, storedPair } from '../scripted.js'
import { ids } from '../world.js'

async function soloPrimary(settings = {}) {
  const world = await storedPair({ sync: 'always', hasArbiter: true, paceMs: 60, ...settings }, 200)
  await world.close('b')
  await world.run(300)
  return world
}

async function assertHandsOver(t, world) {
  world.start(...ids)
  t.ok(await world.until(() => world.pair.primary?.id === 'b', 4_000), 'b takes over')
  const { acceptedCount } = world.judge
  t.ok(await world.until(() => world.judge.acceptedCount > acceptedCount, 1_000))
}

/** Both members are down after the handover, and the disk of `a` works again. */
async function withStaleFlag(t, settings = {}) {
  const world = await soloPrimary(settings)
  world.failDisk('a', 'broken')
  await assertHandsOver(t, world)
  for (const id of ids) world.cutPower(id)
  world.failDisk('a', undefined)
  return world
}

async function assertOneHistory(t, world) {
  await assertNothingLost(t, world)
  t.equal(world.judge.newHistories, 0)
}

for (const [fault, kind] of [
  ['broken', 'service'],
  ['stalled', 'plain'],
  ['stalled', 'shared'],
]) {
  t.test(`a solo primary with a ${fault} disk hands over (${kind})`, async (t) => {
    const world = await soloPrimary({ kind })
    world.failDisk('a', fault)
    await assertHandsOver(t, world)
    world.failDisk('a', undefined)
    await assertOneHistory(t, world)
  })
}

t.test('the winner of a cold start hands over if it cannot write', async (t) => {
  const world = await soloPrimary()
  world.kill('a')
  world.start('a')
  await world.until(() => storageOf(world, 'a')?.status.state === 'ok', 1_000, 1)
  world.failDisk('a', 'broken')
  await assertHandsOver(t, world)
  world.failDisk('a', undefined)
  await assertOneHistory(t, world)
})

t.test('while paired, the failed disk is given no frame that the standby could lack', async (t) => {
  const world = await soloPrimary()
  world.failDisk('a', 'broken')
  t.ok(await world.pairUp())
  const { log } = storageOf(world, 'a')
  const { frames } = log
  await world.run(300)
  t.same([roleOf(world, 'a'), log.frames], ['primary', frames])
  for (const id of ids) world.cutPower(id)
  world.failDisk('a', undefined)
  await assertOneHistory(t, world)
})

t.test('a joiner with a failed disk does not keep the primary from restarting alone', async (t) => {
  const world = await withStaleFlag(t)
  world.start('b')
  t.ok(await world.until(() => world.pair.primary, 2_000))
  await assertOneHistory(t, world)
})

for (const reunion of ['more-work', 'halt']) {
  t.test(`the stale flag is no split brain at a cold start (${reunion})`, async (t) => {
    await assertOneHistory(t, await withStaleFlag(t, { reunion }))
  })
}

for (const isRecordLost of [false, true]) {
  t.test(`the stale flag starts no member alone (record lost: ${isRecordLost})`, async (t) => {
    const world = await withStaleFlag(t)
    if (isRecordLost) world.arbiter.forget()
    world.judge.excuses.isInDoubt = isRecordLost
    world.start('a')
    await world.run(2_000)
    t.equal(roleOf(world, 'a'), 'starting')
    await assertNothingLost(t, world)
  })
}

// A flag that stays cannot be told from an old copy of a disk that has accepted more since.
for (const [fault, newHistories] of [
  ['writeback', 0],
  ['full', 0],
  ['broken', 1],
]) {
  t.test(
    `the primary outlives its standby before a failed write is retried (${fault})`,
    async (t) => {
      const world = await soloPrimary()
      world.failDisk('a', fault)
      t.ok(await world.until(() => storageOf(world, 'a').isBlocked, 1_000, 1))
      world.start('b')
      t.ok(await world.until(() => world.pair.isPaired, 400, 1))
      await world.close('b')
      await world.run(20)
      world.cutPower('a')
      world.failDisk('a', undefined)
      world.judge.excuses.isInDoubt = newHistories > 0
      await assertNothingLost(t, world)
      t.equal(world.judge.newHistories, newHistories)
    },
  )
}

for (const settings of [{ hasArbiter: false }, { sync: 'interval' }]) {
  t.test(`with ${JSON.stringify(settings)}, pairing waits for the disk`, async (t) => {
    const world = await soloPrimary(settings)
    world.failDisk('a', 'broken')
    world.start('b')
    await world.run(3_000)
    t.same(
      ids.map((id) => roleOf(world, id)),
      ['primary', 'loading'],
    )
    world.failDisk('a', undefined)
    await assertOneHistory(t, world)
  })
}

t.test('a closing primary does not wait for frames that its disk has refused', async (t) => {
  const world = await storedPair({ sync: 'always', hasArbiter: true, paceMs: 5 }, 200)
  world.failDisk('a', 'broken')
  t.ok(await world.until(() => storageOf(world, 'a').isBlocked, 1_000, 1))
  world.beginClose('a')
  t.ok(await world.until(() => world.pair.primary?.id === 'b', 500), 'b takes over')
  t.ok(await world.until(() => !world.pair.member('a')?.isAlive, 10_000), 'a has closed')
  world.failDisk('a', undefined)
  await assertOneHistory(t, world)
})
