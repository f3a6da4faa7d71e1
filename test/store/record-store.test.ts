/**
 * The record of a member through every crash: whoever came into it is there for a restarted member
 * before anything rests on it, no reign is used twice, and a disk that fails stops nobody.
 */

import t from 'tap'
import type { PairError } from '#lib/api/errors.js'
import type { PairRecord } from '#lib/core/state.js'
import { VirtualClock } from '#lib/sim/clock.js'
import type { Files } from '#lib/store/atomic-file.js'
import { fileOf, keptIn, RecordStore } from '#lib/store/record-store.js'
import { epochOf, historyId, incarnationOf, type MemberId } from '#lib/util/branded.js'
import { ModelDisk } from './model-disk.js'

const a1 = { member: 'a', incarnation: incarnationOf(1n) } as const
const b1 = { member: 'b', incarnation: incarnationOf(2n) } as const

function recordOf(epoch: number, ...inSync: PairRecord['inSync']): PairRecord {
  const primary: MemberId = 'a'
  return { history: historyId('0'.repeat(32)), epoch: epochOf(epoch), primary, inSync }
}

function worldOf(disk = new ModelDisk(), files: Files = disk) {
  const clock = new VirtualClock()
  const told: PairError[] = []
  const open = () =>
    RecordStore.open({
      files,
      clock,
      folder: '/kept',
      pair: 'line-4',
      member: 'a',
      failed: (error) => told.push(error),
    })
  return { disk, clock, told, open }
}

/** Lets the steps of the disk be done. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 50; turn++) await undefined
}

const cutPower = (disk: ModelDisk) => disk.restart(() => false)

t.test('a first start remembers nothing, and makes no file', async (t) => {
  const { open, disk } = worldOf()
  const store = await open()
  t.strictSame(store.remembered, { record: undefined, highest: 0 })
  t.equal(await disk.read(store.path), undefined)
})

t.test('who comes into the record is kept before anything rests on it', async (t) => {
  const { open, disk } = worldOf()
  const store = await open()
  await store.save(recordOf(1_701, a1))
  const paired = store.save(recordOf(1_701, a1, b1))
  t.ok(paired, 'it is waited for')
  await paired
  cutPower(disk)
  const { record, highest } = (await open()).remembered
  t.strictSame(record, recordOf(1_701, a1, b1))
  t.equal(highest, 2_701, 'reigns are reserved ahead')
})

t.test('who is left out of it, and a reign that is reserved, wait for no disk', async (t) => {
  const { open, disk } = worldOf()
  const store = await open()
  await store.save(recordOf(1, a1, b1))
  t.equal(store.save(recordOf(3, a1)), undefined, 'going solo')
  cutPower(disk)
  const { record, highest } = (await open()).remembered
  t.strictSame(record?.inSync, [a1, b1], 'a restarted member waits for one more')
  t.ok(highest >= 3, 'and takes no reign that was used')
})

t.test('what it has heard is kept soon, and waited for by nobody', async (t) => {
  const { open, disk } = worldOf()
  const store = await open()
  store.note(recordOf(8, b1), epochOf(8))
  await settle()
  cutPower(disk)
  t.strictSame((await open()).remembered.record, recordOf(8, b1))
  store.note(undefined, epochOf(900))
  await settle()
  t.equal((await open()).remembered.highest, 1_900, 'with the reigns that come after')
})

t.test('a reign above all that are reserved is waited for', async (t) => {
  const { open } = worldOf()
  const store = await open()
  await store.save(recordOf(1, a1))
  t.equal(store.save(recordOf(900, a1)), undefined)
  await settle()
  t.ok(store.save(recordOf(5_000, a1)))
})

t.test('through every crash: nobody who was promised is forgotten', async (t) => {
  let crashes = 0
  for (let at = 0; at < 24; at++) {
    for (const how of ['kill', 'power'] as const) {
      const { open, disk } = worldOf()
      const store = await open()
      disk.fault = { at: disk.steps + at, how: 'kill' }
      let promised: PairRecord | undefined
      for (const next of [recordOf(1, a1), recordOf(1, a1, b1), recordOf(3, a1)]) {
        await store.save(next)
        if (disk.isDead) break
        promised = next
      }
      if (!disk.isDead) continue
      crashes += 1
      disk.restart(how === 'power' ? () => false : undefined)
      const { record, highest } = (await open()).remembered
      for (const { incarnation } of promised?.inSync ?? []) {
        const isThere = record?.inSync.some((holder) => holder.incarnation === incarnation)
        // Itself is gone, whatever the record says.
        if (!isThere && incarnation !== a1.incarnation) t.fail(`${how} at ${at}: forgotten`)
      }
      t.ok(highest >= (promised?.epoch ?? 0), `${how} at ${at}: its reigns are not used again`)
    }
  }
  t.ok(crashes > 15, `${crashes} crashes`)
})

t.test('a disk that fails is told once, stops nobody, and is tried again', async (t) => {
  const { open, disk, clock, told } = worldOf()
  const store = await open()
  disk.fault = { at: disk.steps + 2, how: 'fail' }
  await store.save(recordOf(1, a1))
  t.match(told, [{ code: 'ERR_HOTPAIR_FOLDER', message: /cannot be written: EIO/ }])
  t.ok(store.isFailing)
  t.equal(store.save(recordOf(1, a1, b1)), undefined, 'nobody waits for it any more')
  await clock.run(1_100)
  await settle()
  t.notOk(store.isFailing)
  t.strictSame((await open()).remembered.record, recordOf(1, a1, b1))
  t.equal(told.length, 1)
})

t.test('who has left again while the disk was busy is kept for whoever waits', async (t) => {
  const alone = recordOf(1, a1)
  for (const left of [recordOf(1, a1), alone]) {
    const { open, disk, clock, told } = worldOf()
    const store = await open()
    store.note(alone, epochOf(1))
    const paired = store.save(recordOf(1, a1, b1))
    store.note(left, epochOf(1))
    let onDisk: Uint8Array | undefined
    void paired?.then(async () => {
      onDisk = disk.durable(store.path)
    })
    await settle()
    t.strictSame(keptIn('line-4', 'a', onDisk ?? new Uint8Array(0)), {
      reserved: 1_001,
      record: recordOf(1, a1, b1),
    })
    await clock.run(2_000)
    t.strictSame(told, [], 'and no fault is told')
    t.strictSame((await open()).remembered.record, alone, 'what is true follows')
  }
})

/** A disk on which one step stands still until it may go on. */
function standingAt(step: 'create' | 'rename') {
  const disk = new ModelDisk()
  let goOn = () => {}
  const stand = async (at: typeof step) => {
    if (at !== step) return
    await new Promise<void>((resolve) => {
      goOn = resolve
    })
  }
  const files: Files = {
    read: (path) => disk.read(path),
    sync: (path) => disk.sync(path),
    rename: async (from, to) => {
      await stand('rename')
      return disk.rename(from, to)
    },
    create: async (path) => {
      await stand('create')
      return disk.create(path)
    },
  }
  return { ...worldOf(disk, files), goOn: () => goOn() }
}

t.test('a disk that stands still is waited for no longer than a second', async (t) => {
  const { open, clock, told, goOn } = standingAt('create')
  const standing = await open()
  const saving = standing.save(recordOf(1, a1))
  await clock.run(999)
  t.equal(told.length, 0)
  await clock.run(1_001)
  await saving
  t.match(told, [{ message: /has taken more than 1000 ms/ }])
  goOn()
  await settle()
  t.notOk(standing.isFailing, 'it was written after all')
})

t.test('a store that closes waits no longer either, and has no successor meanwhile', async (t) => {
  for (const step of ['create', 'rename'] as const) {
    const { open, disk, clock, told, goOn } = standingAt(step)
    const store = await open()
    store.note(recordOf(1, a1), epochOf(1))
    await settle()
    let isClosed = false
    const closing = store.close().then(() => {
      isClosed = true
    })
    await clock.run(999)
    t.notOk(isClosed)
    await clock.run(1_000)
    await closing
    t.match(told, [{ code: 'ERR_HOTPAIR_FOLDER', message: /not be written before .* closed/ }])
    // The step under way may put an old record in the place of what a successor has written.
    await t.rejects(open(), { code: 'ERR_HOTPAIR_FOLDER', message: /still being written/ })
    goOn()
    await settle()
    const kept = step === 'create' ? undefined : recordOf(1, a1)
    t.strictSame((await open()).remembered.record, kept, 'no further step was begun')
    t.equal(disk.isDead, false)
  }
})

t.test('what cannot be understood is refused and left alone', async (t) => {
  const { open, disk } = worldOf()
  const { path } = await open()
  const good = fileOf('line-4', 'a', { reserved: epochOf(9), record: recordOf(1, a1) })
  const cases: readonly (readonly [RegExp, Uint8Array])[] = [
    [/cut short or damaged/, good.subarray(0, -1)],
    [/not written by a member/, Buffer.from('{"epoch": 7}')],
    [
      /belongs to pair "line-5"/,
      fileOf('line-5', 'a', { reserved: epochOf(9), record: undefined }),
    ],
    [/belongs to member b/, fileOf('line-4', 'b', { reserved: epochOf(9), record: undefined })],
  ]
  for (const [message, bytes] of cases) {
    disk.put(path, bytes)
    await t.rejects(open(), { code: 'ERR_HOTPAIR_FOLDER', message })
    t.strictSame(Buffer.from((await disk.read(path)) ?? []), Buffer.from(bytes))
  }
  t.strictSame(keptIn('line-4', 'a', good), { reserved: 9, record: recordOf(1, a1) })
})

t.test('after it is closed nothing is written', async (t) => {
  const { open, disk } = worldOf()
  const store = await open()
  await store.close()
  t.equal(store.save(recordOf(1, a1)), undefined)
  await settle()
  t.equal(await disk.read(store.path), undefined)
})
