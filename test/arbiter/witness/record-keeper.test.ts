/**
 * One pair's record through every crash between any two steps of a write, by kill and by power cut:
 * no record that was acknowledged, or read, is ever lost, and none is torn.
 */

import t from 'tap'
import { RecordKeeper } from '#lib/arbiter/witness/record-keeper.js'
import { recordFileName } from '#lib/files/file-name.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { encodeRecord } from '#lib/wire/record.js'
import { encodeRecordFile } from '#lib/wire/record-file.js'
import { ModelDisk } from '../../files/model-disk.js'
import { recordOf } from '../records.js'

const none = new Uint8Array(0)
const same = (one: Uint8Array, other: Uint8Array) => Buffer.from(one).equals(other)

/** Its clock stands still, so background work runs only before the next save or in `idle`. */
const keeperOn = (files: ModelDisk) =>
  new RecordKeeper({ files, clock: new VirtualClock(), folder: '/kept' }, 'line-4')

/** A sequence of yes and no that follows from a seed. */
function chance(seed: number): () => boolean {
  let state = seed * 2_654_435_761 + 1
  return () => {
    state = (Math.imul(state ^ (state >>> 15), 2_246_822_519) + 0x9e3779b9) | 0
    return ((state >>> 13) & 1) === 1
  }
}

t.test('an acknowledged or read record survives every crash', async (t) => {
  const seeds = 400
  let crashes = 0
  let unsure = 0
  for (let seed = 1; seed <= seeds; seed++) {
    const choose = chance(seed)
    const disk = new ModelDisk()
    let keeper = keeperOn(disk)
    // The newest record that was acknowledged or read, and those that may have come after it.
    let confirmed: Uint8Array = none
    let maybe: Uint8Array[] = []
    for (let round = 0; round < 12; round++) {
      if (round % 3 === 0) {
        const how = choose() ? 'kill' : 'fail'
        disk.fault = { at: disk.steps + ((seed * 7 + round) % 19), how }
      }
      const next = encodeRecord(recordOf({ epoch: round + 1 }))
      const asked = choose() ? 'swap' : 'read'
      let isSwapping = false
      try {
        const kept = await keeper.read()
        if (!same(kept, confirmed) && !maybe.some((each) => same(each, kept)))
          t.fail(`seed ${seed}: read what nobody wrote, or what was replaced`)
        confirmed = kept
        maybe = []
        if (asked === 'swap') {
          maybe = [next]
          isSwapping = true
          const found = await keeper.swap(kept, next)
          t.equal(found, undefined)
          confirmed = next
          maybe = []
        }
      } catch (error) {
        unsure += 1
        if (!(error instanceof Error && 'code' in error)) throw error
        if (error.code === 'ERR_HOTPAIR_ARBITER_UNREACHABLE' && isSwapping) maybe = []
        if (error.code === 'ERR_HOTPAIR_ARBITER_RECORD') t.fail(`seed ${seed}: a torn file`)
      }
      if (choose()) await keeper.idle()
      if (disk.isDead || (choose() && choose())) {
        crashes += 1
        disk.restart(choose() ? choose : undefined)
        keeper = keeperOn(disk)
      }
    }
  }
  t.ok(crashes > seeds && unsure > seeds / 2, `${crashes} crashes, ${unsure} failures`)
})

t.test('concurrent swaps are serialized', async (t) => {
  const keeper = keeperOn(new ModelDisk())
  const nexts = [1, 2, 3].map((epoch) => encodeRecord(recordOf({ epoch })))
  const found = await Promise.all(nexts.map((next) => keeper.swap(none, next)))
  t.equal(found[0], undefined, 'the first is done')
  t.ok(found[1] && same(found[1], nexts[0] ?? none))
  t.ok(found[2] && same(found[2], nexts[0] ?? none))
})

const [first = none, second = none, third = none] = [1, 2, 3].map((epoch) =>
  encodeRecord(recordOf({ epoch })),
)
const path = `/kept/${recordFileName('line-4')}`
const fileOf = (record: Uint8Array) => encodeRecordFile('witness', 'line-4', record)

async function keeperWithFirst() {
  const disk = new ModelDisk()
  const keeper = keeperOn(disk)
  await keeper.swap(none, first)
  await keeper.idle()
  return { disk, keeper }
}

t.test(
  'a swap waits for one write, and the record file follows in its released format',
  async (t) => {
    const { disk, keeper } = await keeperWithFirst()
    await keeper.swap(first, second)
    t.same(disk.durable(path), new Uint8Array(fileOf(first)))
    await keeper.idle()
    t.same(disk.durable(path), new Uint8Array(fileOf(second)))
  },
)

t.test('a power cut before the record file follows loses nothing', async (t) => {
  const { disk, keeper } = await keeperWithFirst()
  await keeper.swap(first, second)
  disk.restart(() => false)
  t.same(await keeperOn(disk).read(), second)
})

t.test('a record file that another release has replaced takes precedence', async (t) => {
  const { disk, keeper } = await keeperWithFirst()
  await keeper.swap(first, second)
  disk.put(path, fileOf(third))
  t.same(await keeperOn(disk).read(), third)
})

t.test('a write that fails before the rename leaves the record unchanged', async (t) => {
  const disk = new ModelDisk()
  const keeper = keeperOn(disk)
  await keeper.read()
  disk.fault = { at: disk.steps + 2, how: 'fail' }
  const failed = { code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE', message: /not changed.*EIO/ }
  await t.rejects(keeper.swap(none, first), failed)
  t.same(await keeper.read(), none)
  t.equal(await keeper.swap(none, first), undefined)
})

t.test('after a write with an unknown outcome the file is read again', async (t) => {
  for (const [step, left] of [
    [2, first],
    [3, second],
  ] as const) {
    const { disk, keeper } = await keeperWithFirst()
    disk.fault = { at: disk.steps + step, how: 'fail' }
    await t.rejects(keeper.swap(first, second), { code: 'ERR_HOTPAIR_ARBITER_UNKNOWN' })
    t.same(await keeper.read(), left, 'as the disk has it')
    disk.restart(() => false)
    t.same(await keeperOn(disk).read(), left)
  }
})

t.test('a record written by another witness is not overwritten', async (t) => {
  const disk = new ModelDisk()
  const [here, there] = [keeperOn(disk), keeperOn(disk)]
  const refused = { code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE', message: /somebody else has written/ }
  t.same(await there.read(), none)
  t.equal(await here.swap(none, first), undefined)
  await t.rejects(there.swap(none, second), refused, 'not the first record either')
  t.same(await there.swap(none, second), first, 'what is there counts from now on')
  t.equal(await there.swap(first, second), undefined)
  await t.rejects(here.swap(first, third), refused)
  t.same(await here.read(), second)
})

t.test('an invalid file is reported and not overwritten', async (t) => {
  const bytes = encodeRecord(recordOf({}))
  const file = encodeRecordFile('witness', 'line-4', bytes)
  const files = new Map([
    ['of another pair', encodeRecordFile('witness', 'line-5', bytes)],
    ['foreign', Buffer.from('{ "epoch": 1 }')],
  ])
  for (const [name, content] of files) {
    const disk = new ModelDisk()
    disk.put(path, content)
    const keeper = keeperOn(disk)
    const refused = { code: 'ERR_HOTPAIR_ARBITER_RECORD', message: new RegExp(path) }
    await t.rejects(keeper.read(), refused, name)
    await t.rejects(keeper.swap(none, bytes), refused, name)
    t.same(await disk.read(path), content, 'it is as it was')
    disk.put(path, file)
    t.same(await keeper.read(), bytes, 'mended by an operator, it is taken')
  }
})

t.test('names of files are safe, and different for different pairs', async (t) => {
  t.match(recordFileName('line-4'), /^line-4-[0-9a-f]{16}\.record$/)
  t.match(recordFileName('../../etc/passwd'), /^[A-Za-z0-9_-]+\.record$/)
  t.not(recordFileName('a/b'), recordFileName('a_b'))
  t.ok(Buffer.byteLength(recordFileName('\u{1f600}'.repeat(64))) < 200)
})
