// suite: integration, computing
/** A standby that joins from the primary's files, so that the primary takes no snapshot. */

import t from 'tap'
import { replayKilled } from '#lib/storage/compaction.js'
import { storageBlocks } from '#lib/wire/storage-entries.js'
import {
  assertNothingLost,
  codesOf,
  started,
  storageOf,
  stored,
  storedPair,
  tapLink,
} from '../scripted.js'
import { over } from '../swarm/over.js'
import { ids } from '../world.js'

const deployed = {
  ...{ kind: 'service', hasArbiter: true, hasFolder: true, deploys: true },
  ...{ sendsFiles: true, compactsByReplay: true },
}

/** A pair under load, in which `a` is the primary. */
async function running(settings = {}) {
  const world = await storedPair({ ...deployed, ...settings }, 600)
  world.snapshotsSent = 0
  return world
}

/** Lists the storage messages that `id` receives from now on, and calls `onStep` before each. */
function watch(world, id, onStep = (_step) => {}) {
  const steps = []
  tapLink(world, id, (message) => {
    if (!['begin-files', 'log', 'save', 'end-log'].includes(message.step ?? message.type)) return
    steps.push(message)
    onStep(message.step ?? message.type)
  })
  return steps
}

async function emptyDisk(world, id) {
  await world.close(id)
  world.disks[id].wipe()
  await world.run(300)
  world.start(id)
}

for (const kind of ['service', 'plain', 'converted']) {
  for (const sync of ['interval', 'always']) {
    t.test(
      `an empty disk joins a ${kind} state with '${sync}', and then holds it alone`,
      async (t) => {
        const world = await running({ kind, sync })
        await emptyDisk(world, 'b')
        t.ok(await world.until(() => world.pair.isPaired))
        t.same([world.snapshotsSent, codesOf(world)], [0, []])
        await world.close('a')
        world.disks.a.wipe()
        await world.run(300)
        await world.close('b')
        await assertNothingLost(t, world)
      },
    )
  }
}

t.test('a compaction during the transfer keeps the logs that it still needs', async (t) => {
  const world = await running({ compactBytes: 16_384, paceMs: 3 })
  await emptyDisk(world, 'b')
  let compactions: number | undefined
  watch(world, 'b', (step) => {
    if (step !== 'log') return
    const count = storageOf(world, 'a').status.compactions
    compactions ??= count
    if (count === compactions) world.pause('b', 400, 'block')
  })
  t.ok(await world.until(() => world.pair.isPaired))
  t.ok(storageOf(world, 'a').status.compactions > compactions)
  t.equal(world.snapshotsSent, 0)
  await assertNothingLost(t, world)
})

for (const kind of ['.snapshot', '.log']) {
  t.test(`damage in the primary's ${kind} file is noticed, and a snapshot follows`, async (t) => {
    const world = await running()
    const [, bytes] = [...world.disks.a.files].find(([name]) => name.endsWith(kind))
    bytes[bytes.length >> 1] ^= 1
    await emptyDisk(world, 'b')
    t.ok(await world.until(() => world.pair.isPaired))
    t.same([world.snapshotsSent, codesOf(world)], [1, ['ERR_HOTPAIR_LOAD']])
    await assertNothingLost(t, world)
  })
}

for (const step of ['begin-files', 'log', 'save', 'end-log']) {
  for (const victim of ids) {
    t.test(`a power cut of ${victim} at ${step} loses nothing`, async (t) => {
      const world = await running({ sync: 'always' })
      await emptyDisk(world, 'b')
      let isDue = false
      watch(world, 'b', (each) => {
        if (each !== step || isDue) return
        isDue = true
        world.clock.setTimer(0, () => world.cutPower(victim))
      })
      t.ok(await world.until(() => world.pair.member(victim) === undefined))
      await assertNothingLost(t, world)
    })
  }
}

t.test(
  "a joining member keeps its newer state until the primary's files have caught up",
  async (t) => {
    const world = await running()
    await world.close('b')
    world.install('b', 'migrated')
    await world.run(300)
    world.start('b')
    const counts = []
    watch(world, 'b', () => counts.push(world.stateOf(world.pair.member('b')).count))
    t.ok(await world.until(() => world.pair.isPaired))
    t.ok(counts.length > 3 && counts[0] > 0)
    t.equal(new Set(counts).size, 1)
    await assertNothingLost(t, world)
  },
)

/** Leaves `a` with frames on its disk that `b` has never received. */
async function divergedTail(world) {
  const { pair } = world
  pair.cutFrom('a')
  await world.until(
    () => storageOf(world, 'a').log.durable.frames > storageOf(world, 'b').log.frames,
  )
  world.kill('a')
  await world.until(() => pair.primary?.id === 'b')
  await world.run(300)
  pair.heal('a')
}

t.test("a diverged tail is cut, and the primary's snapshot is not sent", async (t) => {
  const world = await running({ sync: 'always' })
  await divergedTail(world)
  const opened = []
  const { disk } = storageOf(world, 'b').place
  const { open } = disk
  disk.open = (path) => opened.push(path) && open(path)
  world.start('a')
  const steps = watch(world, 'a')
  t.ok(await world.until(() => world.pair.isPaired))
  t.ok(steps[0].cut > 0)
  t.same([opened.length > 0, opened.filter((path) => path.endsWith('.snapshot'))], [true, []])
  t.same([world.snapshotsSent, codesOf(world), world.orphans], [0, [], []])
  await world.close('b')
  world.disks.b.wipe()
  await world.run(300)
  await world.close('a')
  await assertNothingLost(t, world)
})

t.test(
  'a tail that cannot be cut is replaced from the snapshot file, without a fault',
  async (t) => {
    const world = await running({ sync: 'always' })
    await divergedTail(world)
    world.start('a')
    watch(world, 'a', (step) => {
      if (step !== 'begin-files') return
      const [, bytes] = [...world.disks.a.files].find(([name]) => name.endsWith('.snapshot'))
      bytes[bytes.length >> 1] ^= 1
    })
    t.ok(await world.until(() => world.pair.isPaired))
    t.same([world.snapshotsSent, codesOf(world)], [0, []])
    await assertNothingLost(t, world)
  },
)

for (const release of ['refactored', 'renamed', 'migrated']) {
  t.test(`a rolling upgrade to a ${release} service takes no snapshot`, async (t) => {
    const world = await running()
    for (const id of ['b', 'a']) {
      await world.close(id)
      world.install(id, release)
      world.start(id)
      t.ok(await world.until(() => world.pair.isPaired))
      await world.run(300)
    }
    t.same([world.snapshotsSent, codesOf(world)], [0, []])
    await assertNothingLost(t, world)
  })
}

t.test(
  'a version that answers a frame of the files differently waits for a switchover',
  async (t) => {
    const world = await running({ paceMs: 1, diskMs: 3 })
    await world.close('b')
    world.install('b', 'fee-always')
    world.start('b')
    const steps = watch(world, 'b')
    await world.run(2_000)
    t.notOk(steps.some(({ type }) => type === 'end-log'))
    t.match(world.faults, [{ error: { code: 'ERR_HOTPAIR_RESULTS_DIFFER', message: /"append"/ } }])
    t.same([world.faults.length, world.snapshotsSent], [1, 0])
    t.ok(world.pair.members.every(({ server }) => server.awaitsHandover))
    world.pair.primary.switchover(2_000)
    t.ok(await world.until(() => world.pair.primary?.id === 'b'))
    await world.close('a')
    world.install('a', 'fee-always')
    await assertNothingLost(t, world)
  },
)

t.test('a state that has grown since it was measured is sent from the files', async (t) => {
  const world = stored(deployed)
  const { storage } = world.pair.options
  world.pair.options.storage = (id) => ({ ...storage(id), inlineStateBytes: 100 })
  const { standby } = await started(world, 600)
  world.snapshotsSent = 0
  world.pair.primary.server.setStateBytes(100)
  await emptyDisk(world, standby)
  t.ok(await world.until(() => world.pair.isPaired))
  t.same([world.snapshotsSent, codesOf(world)], [0, []])
})

t.test('the second replica drops the state of its own files before it loads another', async (t) => {
  const world = await running({ sync: 'always' })
  await divergedTail(world)
  world.start('a')
  const { server } = world.pair.member('a')
  const hadState = []
  const { createSpare } = server
  server.createSpare = () => {
    const spare = createSpare.call(server)
    const { restore } = spare.replica
    spare.replica.restore = (...args) => {
      hadState.push(spare.replica.hasState)
      restore.apply(spare.replica, args)
    }
    return spare
  }
  // The own files end before this frame.
  tapLink(world, 'a', (each) => (each.type === 'begin-files' ? { ...each, cut: 1e6 } : undefined))
  t.ok(await world.until(() => world.pair.isPaired))
  t.same([hadState, world.snapshotsSent], [[false, false], 0])
  await assertNothingLost(t, world)
})

/** An idle pair whose standby is down, and whose compaction processes end with `error`. */
async function withFailingReplays(error, settings = {}) {
  const world = stored({ ...deployed, compactBytes: 50e6, ...settings })
  const { storage } = world.pair.options
  const buildSnapshot = () => Promise.reject(error)
  world.pair.options.storage = (id) => ({ ...storage(id), buildSnapshot })
  const { standby } = await started(world, 600)
  world.isFeeding = false
  await world.until(() => world.isSettled)
  await world.close(standby)
  world.snapshotsSent = 0
  const join = async (release) => {
    world.install(standby, release)
    world.start(standby)
    await world.until(() => world.pair.isPaired)
    return [world.pair.isPaired, world.snapshotsSent]
  }
  const stateOf = (id) => world.stateOf(world.pair.member(id))
  return { world, standby, join, stateOf }
}

const killed = replayKilled('its process ended with SIGKILL')

t.test('after its compaction process was killed, the primary sends its old files', async (t) => {
  const { world, standby, join } = await withFailingReplays(killed)
  t.same(await join('refactored'), [true, 0])
  await world.close(standby)
  t.same(await join('renamed'), [true, 0], 'also to the next joiner')
  await assertNothingLost(t, world)
})

t.test('so does a primary whose compaction fails, if it has no room for a snapshot', async (t) => {
  const room = { freeBytes: 1e9, freeHeapBytes: 1e9, heapBytes: 0, dataBytes: 1e8 }
  const memory = () => ({ room: () => room, collect() {} })
  const { world, standby, join } = await withFailingReplays(new Error('it hangs'), { memory })
  t.same(await join('refactored'), [true, 1])
  await world.close(standby)
  room.freeBytes = 1e6
  world.pair.primary.server.setStateBytes(5e7)
  t.same(await join('renamed'), [true, 1])
})

for (const [what, release] of [
  ['answers an old frame differently', 'fee-always'],
  ['has another version', 'migrated'],
]) {
  t.test(`code that ${what} gets a snapshot in place of old files`, async (t) => {
    const { world, join } = await withFailingReplays(killed)
    t.same(await join(release), [true, 1])
    await assertNothingLost(t, world)
  })
}

t.test('code that builds another state from old files gets a snapshot', async (t) => {
  const { world, standby, join, stateOf } = await withFailingReplays(killed)
  world.pair.primary.server.current.state.state.price = 1
  t.same([await join('refactored'), stateOf(standby).price], [[true, 1], 1])
})

t.test(
  'a standby that has diverged gets a snapshot, which a replay could not give it',
  async (t) => {
    // A standby that hears of the new epoch before its transfer begins asks a second time.
    const world = await running({ kind: 'plain', heartbeatDelayMs: 3 })
    world.findings.makeVoid('S5')
    world.stateOf(world.pair.member('b')).hash ^= 1
    t.ok(await world.until(() => world.snapshotsSent === 1 && world.pair.isPaired))
  },
)

t.test('other code must match every output that is delivered during the transfer', async (t) => {
  const world = await running({ paceMs: 1, diskMs: 3 })
  await world.close('b')
  world.install('b', 'refactored')
  const [channel] = world.pair.member('a').server.replica.ledger.channels
  const sentAt = {}
  world.start('b')
  const steps = watch(world, 'b', (step) => {
    sentAt[step] = channel.sent
  })
  t.ok(await world.until(() => world.pair.isPaired))
  const blocks = storageBlocks(storageOf(world, 'a').place.crc32c, 0)
  const numbers = new Set<number>()
  for (const { bytes } of steps.filter(({ type }) => type === 'log')) {
    blocks.push(bytes)
    for (let block = blocks.next(); block; block = blocks.next()) {
      for (const mark of block.entries.flatMap(({ marks = [] }) => marks))
        if (mark.channel === channel.index) numbers.add(mark.number)
    }
  }
  // After `save`, the primary logs deliveries as usual: only the last of each write.
  const { 'begin-files': first, save: last } = sentAt
  t.ok(last - first > 5)
  t.equal([...numbers].filter((number) => number > first && number <= last).length, last - first)
})

for (const broker of ['stream', undefined]) {
  t.test(
    `release 0.2.0 gets ${broker ? 'no log with' : 'a log without'} stream metadata`,
    async (t) => {
      const world = await running({ kind: 'plain', broker })
      await world.close('b')
      await world.run(300)
      world.pair.options.wraps = {
        link: (link) => over(link, { hello: { ...link.hello, protocol: 2 } }),
      }
      world.start('b')
      t.ok(await world.until(() => world.pair.isPaired))
      t.equal(world.snapshotsSent, broker ? 1 : 0)
    },
  )
}
