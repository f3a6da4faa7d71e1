// suite: integration, computing
/** Files that vanish under a member, writes that only seem stored, and deaths during recovery. */

import t from 'tap'
import { CompletedFrames } from '#lib/storage/completed-frames.js'
import { assertNothingLost, codesOf, started, storageOf, stored } from '../scripted.js'
import { ids } from '../world.js'

const notePath = '/data/recovery.note'

const running = (settings) => started(stored(settings))
const lastOf = (disk, kind) => [...disk.files.keys()].sort().findLast((path) => path.endsWith(kind))

async function idle(world) {
  world.isFeeding = false
  await world.until(() => world.isSettled)
  await world.run(300)
}

const changes = {
  'all files are deleted': (disk) => disk.wipe(),
  'the snapshot is deleted': (disk) => disk.delete(lastOf(disk, '.snapshot')),
  'a log is deleted': (disk) => disk.delete(lastOf(disk, '.log')),
  'an older copy is restored': (disk, older) => disk.revert(older),
}

for (const sync of ['interval', 'always']) {
  for (const [name, change] of Object.entries(changes)) {
    t.test(`with '${sync}', the state is written again when ${name}`, async (t) => {
      const { world } = await running({ sync })
      const older = { a: world.disks.a.image(), b: world.disks.b.image() }
      await world.run(300)
      if (sync === 'interval') await idle(world)
      for (const id of ids) change(world.disks[id], older[id])
      await world.run(1_000)
      t.same(codesOf(world), ['ERR_HOTPAIR_STORAGE'])
      for (const id of ids) world.cutPower(id)
      await assertNothingLost(t, world)
    })
  }

  t.test(`with '${sync}', files that are deleted just before a close are written`, async (t) => {
    const { world, primary, standby } = await running({ sync })
    await world.close(standby)
    const { server } = world.pair.member(primary)
    world.disks[primary].wipe()
    await world.close(primary)
    t.equal(await server.closeStorage(true), true)
    t.same(codesOf(world), ['ERR_HOTPAIR_STORAGE'])
    await assertNothingLost(t, world)
  })
}

t.test('a member that waits for its peer writes its deleted files again', async (t) => {
  const { world } = await running({ sync: 'always' })
  for (const id of ids) world.cutPower(id)
  world.start('a')
  await world.until(() => storageOf(world, 'a').status.state === 'ok')
  for (const id of ids) world.disks[id].wipe()
  world.judge.excuses.isInDoubt = true
  await world.close('a')
  await assertNothingLost(t, world)
})

t.test("with 'always', a log that rolls over after a deletion stops nothing", async (t) => {
  const { world, primary } = await running({ sync: 'always', compactBytes: 8_192, paceMs: 2 })
  world.disks[primary].wipe()
  await world.run(1_000)
  const { acceptedCount } = world.judge
  await world.run(200)
  t.ok(world.judge.acceptedCount > acceptedCount)
  t.equal(storageOf(world, primary).status.state, 'ok')
})

t.test("with 'always', nothing is accepted until the files are written again", async (t) => {
  const { world, primary } = await running({ sync: 'always' })
  world.disks[primary].wipe()
  while (world.faults.length === 0 && world.clock.now() < 5_000) await world.run(0.1)
  world.disks[primary].fault = 'full'
  await world.run(10)
  const { acceptedCount } = world.judge
  // Later, the standby would take over.
  await world.run(800)
  t.equal(world.judge.acceptedCount, acceptedCount)
  world.disks[primary].fault = undefined
  await assertNothingLost(t, world)
})

t.test('unknown files of this member are set aside, and none is overwritten', async (t) => {
  const { world, primary } = await running()
  const disk = world.disks[primary]
  const [path, bytes] = [...disk.image()].find(([name]) => name.endsWith('.snapshot'))
  const later = '/data/0000000077.snapshot'
  const earlier = Uint8Array.of(1)
  const found = { [path]: bytes, [later]: bytes, [`${path}.replaced`]: earlier }
  disk.revert(new Map(Object.entries(found)))
  await world.run(1_000)
  t.equal(storageOf(world, primary).folder.snapshot.no, 78)
  t.hasStrict(Object.fromEntries(disk.image()), {
    [`${path}.replaced`]: earlier,
    [`${path}.78.replaced`]: bytes,
    [`${later}.replaced`]: bytes,
  })
})

t.test('a close on a full disk succeeds if the log has every frame', async (t) => {
  const { world, primary, standby } = await running()
  await idle(world)
  const { server } = world.pair.member(primary)
  await world.close(standby)
  world.disks[primary].fault = 'full'
  await world.close(primary)
  t.equal(await server.closeStorage(true), true)
})

for (const stop of ['kill', 'close']) {
  t.test(`a write that failed before a ${stop} is not trusted after the restart`, async (t) => {
    const { world, primary, standby } = await running({ sync: 'always' })
    await world.close(standby)
    await world.run(300)
    world.disks[primary].fault = 'writeback'
    await world.run(50)
    await world[stop](primary)
    world.disks[primary].fault = undefined
    world.start(primary)
    t.ok(await world.until(() => world.pair.primary !== undefined))
    await world.run(300)
    world.cutPower(primary)
    await assertNothingLost(t, world)
    t.same(codesOf(world), [])
  })
}

/** Puts a note into the folder, as earlier recoveries would have left it. */
function leaveNote(disk, numbers) {
  const note = new Uint8Array(Float64Array.from(numbers).buffer)
  disk.revert(new Map([...disk.image(), [notePath, note]]))
}

/** Resolves with whether the member skips a frame when it recovers. */
async function skipsAtStart(world, id) {
  world.start(id)
  if (!(await world.until(() => storageOf(world, id).status.state === 'ok'))) {
    throw new Error(world.describe())
  }
  const { continuableFrames } = storageOf(world, id)
  world.kill(id)
  return continuableFrames === undefined
}

for (const role of ['primary', 'standby']) {
  t.test(`a ${role} that is killed right after an answer never skips that frame`, async (t) => {
    const { world, ...members } = await running({ sync: 'always', onSuspect: 'skip' })
    const { server } = world.pair.primary
    const isAnswered = () => server.counts.committed === server.counts.frameNo
    while (isAnswered()) await world.run(0.01)
    while (!isAnswered()) await world.run(0.01)
    const frame = server.counts.committed
    for (const id of ids) world.cutPower(id)
    const id = members[role]
    leaveNote(world.disks[id], [frame, frame, 1])
    t.equal(await skipsAtStart(world, id), false, 'after two deaths in it')
    leaveNote(world.disks[id], [0, 0, 0, 5, frame])
    t.equal(await skipsAtStart(world, id), false, 'after an earlier attempt has skipped it')
  })
}

/** Kills both members when the standby's disk has a frame that nothing proves to have completed. */
async function withUnprovenFrame(onSuspect = 'skip') {
  const { world, standby } = await running({ sync: 'always', onSuspect })
  const { log } = storageOf(world, standby)
  while (log.isWriting) await world.run(0.01)
  while (log.durable.frames <= log.completedFrames) await world.run(0.01)
  for (const id of ids) world.kill(id)
  return { world, standby, frame: log.durable.frames }
}

t.test('a frame that is not known to have completed is subject to onSuspect', async (t) => {
  const { world, standby, frame } = await withUnprovenFrame()
  leaveNote(world.disks[standby], [frame, frame, 1])
  t.equal(await skipsAtStart(world, standby), true)
})

for (const stop of ['kill', 'close']) {
  t.test(
    `after a ${stop} of a halted recovery, the next start tries the frame again`,
    async (t) => {
      const { world, standby, frame } = await withUnprovenFrame('halt')
      leaveNote(world.disks[standby], [frame, frame, 1])
      world.start(standby)
      t.ok(await world.until(() => codesOf(world).includes('ERR_HOTPAIR_SUSPECT')))
      await world[stop](standby)
      t.equal(await skipsAtStart(world, standby), false)
    },
  )
}

t.test('a frame that an earlier recovery has completed is not skipped', async (t) => {
  const { world, standby, frame } = await withUnprovenFrame()
  await skipsAtStart(world, standby)
  const [, , , ...rest] = new Float64Array(world.disks[standby].image().get(notePath).buffer)
  leaveNote(world.disks[standby], [frame, frame, 1, ...rest.slice(0, 4)])
  t.equal(await skipsAtStart(world, standby), false)
})

t.test('a log of release 0.2.0 is checked as far as its contents allow', async (t) => {
  const head = (incarnation) => ({ type: 'head', incarnation })
  const input = (position, stamp) => ({ type: 'input', position, stamp })
  const mark = (flags = {}) => ({ type: 'mark', frames: 2, ...flags })
  const solo = { isSolo: true }
  for (const [name, rest, frames] of [
    ['the write itself', [mark(solo)], 0],
    ['a later write of a solo primary', [mark(solo), mark(solo)], 2],
    ['a later write of what may be a standby', [mark(), mark()], 0],
    ['a clean close of a solo primary', [mark({ ...solo, isClosed: true, isComplete: true })], 2],
    ['a close with a backlog', [mark({ isClosed: true, isComplete: true })], 0],
    ['a frame of a later turn', [input(3, 8)], 2],
    ['a new epoch', [{ type: 'epoch' }], 2],
    ['another log of the same process', [mark(), head(1n)], 0],
    ['a log of a later process', [mark(), head(2n)], 2],
  ]) {
    const proof = new CompletedFrames()
    for (const entry of [head(1n), input(1, 7), input(2, 7), ...rest]) proof.add(entry)
    t.equal(proof.frames, frames, name)
  }
})
