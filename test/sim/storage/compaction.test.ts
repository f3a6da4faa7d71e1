// suite: integration, computing
/** When each member compacts, and how it does so with little memory. */

import t from 'tap'
import { assertNothingLost, started, storageOf, stored, tapLink } from '../scripted.js'
import { ids } from '../world.js'

const MB = 1e6
/** More processing time than a log may hold. */
const longMs = 11_000

/** An idle pair with a small state in a large heap. A replay waits in `replays` until it is called. */
async function idlePair(settings = {}) {
  const room = { freeBytes: 1_000 * MB, freeHeapBytes: 500 * MB, heapBytes: 0, dataBytes: 100 * MB }
  const memory = { room: () => room, collect() {} }
  const base = { kind: 'service', hasArbiter: true, compactsByReplay: true, compactBytes: 50 * MB }
  const world = stored({ ...base, memory: () => memory, ...settings })
  const replays = new Map()
  const { storage } = world.pair.options
  world.pair.options.storage = (id) => ({
    ...storage(id),
    async buildSnapshot(job, signal) {
      await new Promise((resolve, reject) => {
        replays.set(id, resolve)
        signal.onabort = reject
      }).finally(() => replays.delete(id))
      await storage(id).buildSnapshot(job)
    },
  })
  const roles = await started(world, 300)
  world.isFeeding = false
  await world.run(300)
  const each = (read) => world.pair.members.map(({ server }) => read(server.storage))
  return {
    ...{ ...roles, room, memory, replays },
    makeDue: () => each((storage) => storage.addWork(longMs)),
    counts: () => each(({ status }) => status.compactions),
    failure: (id) => storageOf(world, id).problems['compaction-failing'],
    /** Resolves with the members that are replaying after `ms`. */
    after: (ms) => world.run(ms).then(() => [...replays.keys()]),
  }
}

t.test('members that are due together take turns', async (t) => {
  const { world, replays, makeDue, counts, after } = await idlePair()
  makeDue()
  for (const _ of ids) {
    const running = await after(1_000)
    t.equal(running.length, 1)
    replays.get(running[0])()
  }
  t.same([await after(1_000), counts()], [[], [1, 1]])
  await assertNothingLost(t, world)
})

for (const fault of ['hangs', 'kills it']) {
  t.test(`a member waits only so long for a peer whose compaction ${fault}`, async (t) => {
    const { world, makeDue, after } = await idlePair()
    makeDue()
    const [first] = await after(1_000)
    if (fault === 'kills it') world.kill(first)
    t.same([(await after(10_000)).length, (await after(45_000)).length], [1, 2])
  })
}

t.test('a log that keeps growing ends the wait', async (t) => {
  const { makeDue, after } = await idlePair()
  makeDue()
  await after(1_000)
  makeDue()
  t.equal((await after(1_000)).length, 2)
})

t.test('a peer of 0.3.0 is not asked, and gets a head start', async (t) => {
  const { world, after } = await idlePair()
  const { link } = world.pair.member('a').server.peer
  Object.defineProperty(link, 'hello', { value: { ...link.hello, protocol: 3 } })
  tapLink(world, 'b', ({ type }) => {
    if (type === 'turn') t.fail('it was asked')
  })
  storageOf(world, 'a').addWork(longMs)
  t.same([await after(5_000), await after(25_000)], [[], ['a']])
})

t.test('a replay that hangs on an idle pair is given up', async (t) => {
  const { world, primary, standby, makeDue, after, failure } = await idlePair()
  await world.close(standby)
  makeDue()
  t.same([await after(1_000), await after(290_000)], [[primary], []])
  t.match(failure(primary), /hangs/)
})

t.test('a replay is stopped at the memory limit, and a pause follows', async (t) => {
  const { world, room, makeDue, after, failure, counts } = await idlePair()
  makeDue()
  const [first] = await after(1_000)
  room.freeBytes = -1
  t.same(await after(1_000), [])
  t.match(failure(first), /memory limit/)
  room.freeBytes = 1_000 * MB
  storageOf(world, first).addWork(longMs / 4)
  t.same([await after(1_000), counts()], [[], [1, 1]])
})

t.test('a large heap does not keep a small state from being replayed', async (t) => {
  const { room, makeDue, after } = await idlePair()
  room.freeBytes = 80 * MB
  makeDue()
  t.equal((await after(1_000)).length, 1)
})

t.test('without room for a replay, the members pause, also for other code', async (t) => {
  const { world, standby, room, makeDue, after, counts, failure } = await idlePair({
    deploys: true,
    sendsFiles: true,
  })
  room.freeBytes = 50 * MB
  makeDue()
  t.same([await after(1_000), counts(), ids.filter(failure)], [[], [1, 1], []])
  await world.close(standby)
  world.install(standby, 'migrated')
  await assertNothingLost(t, world)
})

t.test('without room for a snapshot, the primary takes none until there is room', async (t) => {
  const { world, primary, standby, room, memory, makeDue, counts, failure } = await idlePair()
  const { server } = world.pair.primary
  await world.close(standby)
  world.disks[standby].wipe()
  server.current.state.ballast = 'x'.repeat(3 * MB)
  server.setStateBytes(3 * MB)
  room.freeBytes = MB
  makeDue()
  await world.run(1_000)
  t.same(counts(), [0])
  t.match(failure(primary), /may not fit/)
  world.start(standby)
  await world.run(1_000)
  t.match(server.causes['transfer-failing'], /may not fit/)
  delete server.current.state.ballast
  memory.collect = () => Object.assign(room, { freeBytes: 10 * MB })
  t.ok(await world.until(() => failure(primary) === undefined, 40_000))
  await assertNothingLost(t, world)
})

t.test('slow handlers make a short log due', async (t) => {
  const world = stored({ kind: 'plain', compactBytes: 50 * MB, paceMs: 60 })
  world.changeApp = (app) => ({
    ...app,
    process(...args) {
      world.clock.spend(2)
      app.process(...args)
    },
  })
  await started(world, 100)
  const storages = ids.map((id) => storageOf(world, id))
  for (const storage of storages) storage.addWork(9_900)
  t.ok(await world.until(() => storages.every(({ status }) => status.compactions === 1), 10_000))
})
