// suite: integration, computing
/** The end note tells a log that has lost its end from a torn write, and causes no other damage. */

import t from 'tap'
import { assertNothingLost, codesOf, started, storageOf, stored, storedPair } from '../scripted.js'
import { ids } from '../world.js'

const notePath = '/data/log-end.note'

const running = (settings) => started(stored({ sync: 'always', paceMs: 30, ...settings }), 1_500)
const lastLog = (disk) => [...disk.files.keys()].sort().findLast((path) => path.endsWith('.log'))

async function idle(world) {
  world.isFeeding = false
  await world.until(() => world.isSettled)
  await world.run(1_600)
}

async function recover(world, id) {
  world.start(id)
  const found = () => world.pair.member(id).state.stored
  await world.until(() => found() && found().kind !== 'recovering')
  return found()
}

const losses = {
  'the second half of its last log': (disk) => {
    const bytes = disk.files.get(lastLog(disk))
    bytes.fill(0, bytes.length >> 1)
  },
  'its last log': (disk) => disk.delete(lastLog(disk)),
  'all its logs': (disk) => {
    while (lastLog(disk)) disk.delete(lastLog(disk))
  },
}

for (const [name, lose] of Object.entries(losses)) {
  t.test(`a disk that has lost ${name} is unusable, and names the true end`, async (t) => {
    const { world, standby } = await running()
    await idle(world)
    const { frames } = storageOf(world, standby).log
    for (const id of ids) world.cutPower(id)
    lose(world.disks[standby])
    world.onDiskLost(standby)
    t.hasStrict(await recover(world, standby), { kind: 'unusable', frames, isSalvageable: true })
    t.same(codesOf(world), ['ERR_HOTPAIR_STORAGE_DAMAGED'])
    world.isFeeding = true
    await assertNothingLost(t, world)
  })
}

t.test('a close writes the note, which then also holds for a copy of the folder', async (t) => {
  const { world, primary } = await running({ sync: 'interval' })
  await world.close(...ids)
  const disk = world.disks[primary]
  const path = lastLog(disk)
  disk.revert(new Map([...disk.image(), [path, disk.files.get(path).slice(0, -1)]]))
  t.hasStrict(await recover(world, primary), { kind: 'unusable', isComplete: false })
})

t.test('a copy of a running folder is intact, although its note is the later', async (t) => {
  const { world, standby } = await running()
  const disk = world.disks[standby]
  const older = disk.image()
  await world.run(1_500)
  for (const id of ids) world.cutPower(id)
  disk.revert(new Map([...older, [notePath, disk.files.get(notePath)]]))
  t.hasStrict(await recover(world, standby), { kind: 'recovered' })
})

for (const isEmptied of [false, true]) {
  const files = isEmptied ? 'the files that replace its own' : 'the logs that follow it'
  t.test(`a note that is no longer written says nothing about ${files}`, async (t) => {
    const { world, primary, standby } = await running()
    const disk = world.disks[standby]
    // Several logs, so that the numbers of the new files stay below that of the note.
    for (let count = 0; count < 3; count += 1) {
      void storageOf(world, standby).log.checkpoint(true)
    }
    await world.run(1_500)
    world.kill(standby)
    for (const path of isEmptied ? disk.files.keys() : []) if (path !== notePath) disk.delete(path)
    world.start(standby)
    // As a release that does not know the note.
    const { disk: port } = storageOf(world, standby).place
    const { createSynced } = port
    port.createSynced = (path) =>
      path.startsWith(notePath) ? Promise.reject(new Error('EIO')) : createSynced(path)
    t.ok(await world.until(() => world.pair.isPaired))
    for (const id of [primary, standby]) world.cutPower(id)
    t.hasStrict(await recover(world, standby), { kind: 'recovered' })
    await assertNothingLost(t, world)
  })
}

t.test('an idle member writes its note again only if that is damaged', async (t) => {
  const { world, primary } = await running()
  await idle(world)
  const disk = world.disks[primary]
  const text = () => Buffer.from(disk.files.get(notePath)).toString()
  const before = text()
  await world.run(6_000)
  t.equal(text(), before)
  disk.files.get(notePath)[20] ^= 1
  const damaged = text()
  t.ok(await world.until(() => text() !== damaged, 6_500))
  t.same(codesOf(world), [])
})

t.test('no note is written into a folder that has just been replaced', async (t) => {
  const world = await storedPair({ kind: 'plain' }, 1_500)
  const { disk } = storageOf(world, 'a').place
  const createSynced = disk.createSynced.bind(disk)
  const noteOf = () => Buffer.from(world.disks.a.files.get(notePath))
  let foreign: Buffer | undefined
  disk.createSynced = (path) => {
    if (path.endsWith('log-end.note.tmp') && !foreign) {
      world.disks.a.revert(world.disks.b.image())
      foreign = noteOf()
    }
    return createSynced(path)
  }
  t.ok(await world.until(() => foreign, 2_000))
  await world.run(100)
  t.same(noteOf(), foreign)
})

t.test('a log that was cut between two writes and then continued is damaged', async (t) => {
  const { world, standby } = await running({ segmentBytes: 1e6, compactBytes: 1e7 })
  const disk = world.disks[standby]
  const { log } = storageOf(world, standby)
  await world.until(() => !log.isWriting, 1_000, 0.1)
  const path = lastLog(disk)
  const { length } = disk.files.get(path)
  await world.run(100)
  world.isFeeding = false
  await world.until(() => world.isSettled && !log.isWriting)
  disk.truncate(path, length)
  void log.checkpoint()
  await world.until(() => !log.isWriting, 1_000, 0.1)
  for (const id of ids) world.cutPower(id)
  disk.delete(notePath)
  world.onDiskLost(standby)
  t.hasStrict(await recover(world, standby), { kind: 'unusable' })
  t.same(codesOf(world), ['ERR_HOTPAIR_STORAGE_DAMAGED'])
  world.isFeeding = true
  await assertNothingLost(t, world)
})
