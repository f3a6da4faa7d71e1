/**
 * A member's record under crashes: an added member is durable before anything depends on it, no
 * epoch is used twice, and a failing disk does not stop the pair.
 */

import assert from 'node:assert/strict'
import t from 'tap'
import type { PairError } from '#lib/api/errors.js'
import type { PairRecord } from '#lib/core/state.js'
import type { Files } from '#lib/files/atomic-file.js'
import { decodeMemberFile, encodeMemberFile, RecordStore } from '#lib/files/record-store.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { epochOf, historyId, incarnationOf, type MemberId } from '#lib/util/branded.js'
import { everyFlip, flipped } from '../support/flips.js'
import { ModelDisk } from './model-disk.js'

const a1 = { member: 'a', incarnation: incarnationOf(1n) } as const
const b1 = { member: 'b', incarnation: incarnationOf(2n) } as const

function recordOf(epoch: number, ...inSync: PairRecord['inSync']): PairRecord {
  const primary: MemberId = 'a'
  return { history: historyId('0'.repeat(32)), epoch: epochOf(epoch), primary, inSync }
}

function worldOf(disk = new ModelDisk(), files: Files = disk) {
  const clock = new VirtualClock()
  const faults: PairError[] = []
  const open = () =>
    RecordStore.open({
      files,
      clock,
      folder: '/kept',
      pair: 'line-4',
      member: 'a',
      onError: (error) => faults.push(error),
    })
  return { disk, clock, faults, open }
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

t.test('adding a member waits for the disk', async (t) => {
  const { open, disk } = worldOf()
  const store = await open()
  await store.save(recordOf(1_701, a1))
  const paired = store.save(recordOf(1_701, a1, b1))
  t.ok(paired, 'it is waited for')
  await paired
  cutPower(disk)
  const { record, highest } = (await open()).remembered
  t.strictSame(record, recordOf(1_701, a1, b1))
  t.equal(highest, 2_701, 'epochs are reserved ahead')
})

t.test('removing a member, or using a reserved epoch, does not wait for the disk', async (t) => {
  const { open, disk } = worldOf()
  const store = await open()
  await store.save(recordOf(1, a1, b1))
  t.equal(store.save(recordOf(3, a1)), undefined, 'going solo')
  cutPower(disk)
  const { record, highest } = (await open()).remembered
  t.strictSame(record?.inSync, [a1, b1], 'a restarted member waits for one more')
  t.ok(highest >= 3, 'and takes no epoch that was used')
})

t.test('a noted record is written in the background', async (t) => {
  const { open, disk } = worldOf()
  const store = await open()
  store.note(recordOf(8, b1), epochOf(8))
  await settle()
  cutPower(disk)
  t.strictSame((await open()).remembered.record, recordOf(8, b1))
  store.note(undefined, epochOf(900))
  await settle()
  t.equal((await open()).remembered.highest, 1_900, 'with the epochs that come after')
})

t.test('a takeover that the file covers is written a little later, or at a close', async (t) => {
  for (const isClosed of [false, true]) {
    const { open, disk, clock } = worldOf()
    const store = await open()
    await store.save(recordOf(8, a1, b1))
    await settle()
    const { steps } = disk
    t.equal(store.save(recordOf(9, a1)), undefined)
    await settle()
    t.equal(disk.steps, steps)
    await (isClosed ? store.close() : clock.run(clock.now() + 20))
    await settle()
    t.strictSame((await open()).remembered.record, recordOf(9, a1))
  }
})

t.test('an unreserved epoch waits for the disk', async (t) => {
  const { open } = worldOf()
  const store = await open()
  await store.save(recordOf(1, a1))
  t.equal(store.save(recordOf(900, a1)), undefined)
  await settle()
  t.ok(store.save(recordOf(5_000, a1)))
})

t.test('no crash loses a saved member', async (t) => {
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
      t.ok(highest >= (promised?.epoch ?? 0), `${how} at ${at}: its epochs are not used again`)
    }
  }
  t.ok(crashes > 15, `${crashes} crashes`)
})

t.test('a failed write is reported once, blocks nobody and is retried', async (t) => {
  const { open, disk, clock, faults } = worldOf()
  const store = await open()
  disk.fault = { at: disk.steps + 2, how: 'fail' }
  await store.save(recordOf(1, a1))
  t.match(faults, [{ code: 'ERR_HOTPAIR_FOLDER', message: /cannot be written: EIO/ }])
  t.ok(store.isFailing)
  t.equal(store.save(recordOf(1, a1, b1)), undefined, 'nobody waits for it any more')
  await clock.run(1_100)
  await settle()
  t.notOk(store.isFailing)
  t.strictSame((await open()).remembered.record, recordOf(1, a1, b1))
  t.equal(faults.length, 1)
})

t.test('a member removed during a write is still stored for the caller that waits', async (t) => {
  const alone = recordOf(1, a1)
  for (const left of [recordOf(1, a1), alone]) {
    const { open, disk, clock, faults } = worldOf()
    const store = await open()
    store.note(alone, epochOf(1))
    const paired = store.save(recordOf(1, a1, b1))
    store.note(left, epochOf(1))
    let onDisk: Uint8Array | undefined
    void paired?.then(async () => {
      onDisk = disk.durable(store.path)
    })
    await settle()
    t.strictSame(decodeMemberFile('line-4', 'a', onDisk ?? new Uint8Array(0)), {
      reserved: 1_001,
      record: recordOf(1, a1, b1),
    })
    await clock.run(2_000)
    t.strictSame(faults, [], 'and no fault is reported')
    t.strictSame((await open()).remembered.record, alone, 'what is true follows')
  }
})

/** A disk on which one step stalls until `resume`. */
function stallingAt(step: 'create' | 'rename') {
  const disk = new ModelDisk()
  let resume = () => {}
  const stall = async (at: typeof step) => {
    if (at !== step) return
    await new Promise<void>((resolve) => {
      resume = resolve
    })
  }
  const files: Files = {
    read: (path) => disk.read(path),
    sync: (path) => disk.sync(path),
    rename: async (from, to) => {
      await stall('rename')
      return disk.rename(from, to)
    },
    create: async (path) => {
      await stall('create')
      return disk.create(path)
    },
  }
  return { ...worldOf(disk, files), resume: () => resume() }
}

t.test('save waits at most a second for a stalled disk', async (t) => {
  const { open, clock, faults, resume } = stallingAt('create')
  const store = await open()
  const saving = store.save(recordOf(1, a1))
  await clock.run(999)
  t.equal(faults.length, 0)
  await clock.run(1_001)
  await saving
  t.match(faults, [{ message: /has taken more than 1000 ms/ }])
  resume()
  await settle()
  t.notOk(store.isFailing, 'it was written after all')
})

t.test('close waits at most a second, and the file cannot be reopened meanwhile', async (t) => {
  for (const step of ['create', 'rename'] as const) {
    const { open, disk, clock, faults, resume } = stallingAt(step)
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
    t.match(faults, [{ code: 'ERR_HOTPAIR_FOLDER', message: /not be written before .* closed/ }])
    // The step under way may put an old record in the place of what a successor has written.
    await t.rejects(open(), { code: 'ERR_HOTPAIR_FOLDER', message: /still being written/ })
    resume()
    await settle()
    const kept = step === 'create' ? undefined : recordOf(1, a1)
    t.strictSame((await open()).remembered.record, kept, 'no further step was begun')
    t.equal(disk.isDead, false)
  }
})

t.test('an invalid file is refused and left unchanged', async (t) => {
  const { open, disk } = worldOf()
  const { path } = await open()
  const good = encodeMemberFile('line-4', 'a', { reserved: epochOf(9), record: recordOf(1, a1) })
  const cases: readonly (readonly [RegExp, Uint8Array])[] = [
    [/not written by a hotpair member/, Buffer.from('{"epoch": 7}')],
    [
      /belongs to pair "line-5"/,
      encodeMemberFile('line-5', 'a', { reserved: epochOf(9), record: undefined }),
    ],
    [
      /belongs to member b/,
      encodeMemberFile('line-4', 'b', { reserved: epochOf(9), record: undefined }),
    ],
  ]
  for (const [message, bytes] of cases) {
    disk.put(path, bytes)
    await t.rejects(open(), { code: 'ERR_HOTPAIR_FOLDER', message })
    t.strictSame(Buffer.from((await disk.read(path)) ?? []), Buffer.from(bytes))
  }
  t.strictSame(decodeMemberFile('line-4', 'a', good), { reserved: 9, record: recordOf(1, a1) })
})

t.test('after it is closed nothing is written', async (t) => {
  const { open, disk } = worldOf()
  const store = await open()
  await store.close()
  t.equal(store.save(recordOf(1, a1)), undefined)
  await settle()
  t.equal(await disk.read(store.path), undefined)
})

const intact = encodeMemberFile('line-4', 'a', { reserved: epochOf(9), record: recordOf(1, a1) })
const forgotten = { record: undefined, highest: 0, isDamaged: true }

t.test('a member opens with any flipped bit or lost end, and reports it once', async (t) => {
  const { path } = await worldOf().open()
  for (const bytes of [...everyFlip(intact), intact.subarray(0, -1), new Uint8Array(0)]) {
    const { open, disk, faults } = worldOf()
    disk.put(path, bytes)
    const store = await open()
    store.reportDamage()
    await store.verify()
    assert.deepEqual(store.remembered, forgotten)
    assert.deepEqual(
      faults.map(({ code }) => code),
      ['ERR_HOTPAIR_FOLDER'],
    )
  }
  t.pass()
})

t.test('a damaged file stays until a record replaces it, whenever the power fails', async (t) => {
  const { path } = await worldOf().open()
  const damaged = flipped(intact, 300)
  for (let step = 0; step < 10; step += 1) {
    const { open, disk } = worldOf()
    disk.put(path, damaged)
    const waiting = await open()
    waiting.note(undefined, epochOf(5_000))
    await waiting.close()
    const store = await open()
    t.strictSame(store.remembered, forgotten)
    disk.fault = { at: disk.steps + step, how: 'kill' }
    await store.save(recordOf(7, b1))
    cutPower(disk)
    const { record, isDamaged } = (await open()).remembered
    t.ok(step < 8 ? isDamaged : record?.epoch === 7, `step ${step}`)
    if (record) t.same(disk.durable(`${path}.damaged`), damaged)
  }
})

t.test('a running member rewrites every flipped bit', async (t) => {
  for (const record of [recordOf(1, a1), undefined]) {
    const { open, disk, faults } = worldOf()
    const store = await open()
    store.note(record, epochOf(1))
    await settle()
    const written = disk.durable(store.path) ?? assert.fail()
    for (const bytes of everyFlip(written)) {
      disk.put(store.path, bytes)
      await store.verify()
      assert.deepEqual(disk.durable(store.path), written)
      assert.deepEqual(await disk.read(`${store.path}.damaged`), bytes)
    }
    t.equal(faults.length, 8 * written.length)
  }
})
