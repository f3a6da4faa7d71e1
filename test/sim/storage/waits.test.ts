// suite: integration, computing
/** A slow or failed party does not keep the others waiting (docs/PROTOCOL.md#waits-and-deadlines). */

import t from 'tap'
import { assertNothingLost, roleOf, storageOf, stored, storedPair } from '../scripted.js'

/** Starts two members with a round trip of about 300 ms. */
function farApart(ackTimeoutMs: number) {
  const world = stored({ linkDelayMs: 150, windowMs: 500, inFlight: 256, paceMs: 30, ackTimeoutMs })
  world.start('a', 'b')
  return world
}

t.test('a distant member pairs under load', async (t) => {
  const world = farApart(1_000)
  t.ok(await world.until(() => world.pair.isPaired, 6_000))
  await assertNothingLost(t, world)
})

t.test('a member that is too distant for ackTimeoutMs is reported', async (t) => {
  const world = farApart(150)
  t.ok(await world.until(() => world.pair.primary?.server.causes['transfer-failing'], 6_000))
  t.equal(world.pair.primary.state.mode, 'solo')
})

async function idlePair(settings) {
  const world = await storedPair(settings, 300)
  world.isFeeding = false
  await world.until(() => world.isSettled)
  await world.run(2_000)
  return world
}

for (const fault of ['writeback', 'stalled']) {
  for (const id of ['a', 'b']) {
    t.test(`an idle pair notices the disk of ${id} (${fault})`, async (t) => {
      const world = await idlePair({ sync: 'always', hasArbiter: true })
      world.failDisk(id, fault)
      t.ok(await world.until(() => storageOf(world, id).problems['storage-blocking'], 6_500))
      await world.run(2_000)
      t.equal(world.pair.primary.id, id === 'a' ? 'b' : 'a')
      world.failDisk(id, undefined)
      t.ok(await world.until(() => storageOf(world, id).status.state === 'ok'))
      await assertNothingLost(t, world)
    })
  }
}

const never = () => new Promise(() => {})

for (const call of ['open', 'read']) {
  t.test(`a member joins although the primary's disk hangs in ${call}`, async (t) => {
    const world = await storedPair({ paceMs: 60 }, 300)
    await world.close('b')
    const { disk } = storageOf(world, 'a').place
    disk.open = call === 'open' ? never : async () => ({ read: never, close: never })
    world.start('b')
    t.ok(await world.until(() => world.pair.isPaired, 7_000))
    await assertNothingLost(t, world)
  })
}

t.test('a member closes although its log file does not', async (t) => {
  const world = stored()
  const diskOf = world.disks.a.diskOf.bind(world.disks.a)
  let isStalled = false
  const close = async () => isStalled && (await never())
  world.disks.a.diskOf = (clock) => {
    const disk = diskOf(clock)
    return {
      ...disk,
      createSynced: async (path) => ({ ...(await disk.createSynced(path)), close }),
    }
  }
  world.isFeeding = false
  await world.pairUp()
  await world.run(6_000)
  isStalled = true
  await world.close('a')
  t.equal(roleOf(world, 'a'), undefined)
})

const sicknesses = {
  hangs: (world) => world.pause('b', 5_000, 'block'),
  'has a stalled disk': (world) => {
    world.failDisk('b', 'stalled')
    const { server } = world.pair.member('b')
    world.clock.setTimer(1_250, () => server.shareProblems(server.causes))
  },
}

for (const [what, inject] of Object.entries(sicknesses)) {
  t.test(`a switchover stops holding calls for a member that ${what}`, async (t) => {
    const service = { kind: 'service', sync: 'always', hasArbiter: true, deploys: true }
    const world = await storedPair({ ...service, paceMs: 30 }, 300)
    await world.close('b')
    world.install('b', 'fee-always')
    world.start('b')
    t.ok(await world.until(() => world.pair.primary.server.awaitsHandover))
    inject(world)
    world.switchover(60_000)
    await world.run(4_000)
    t.equal(world.eventsOf('switchover', 'a').at(-1)?.outcome, 'standby-lost')
    const { acceptedCount } = world.judge
    t.ok(await world.until(() => world.judge.acceptedCount > acceptedCount, 500))
  })
}
