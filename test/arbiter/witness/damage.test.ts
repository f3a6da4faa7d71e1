/** A witness sets a damaged file aside, and answers with the current record or with none. */

import assert from 'node:assert/strict'
import t from 'tap'
import { RecordKeeper } from '#lib/arbiter/witness/record-keeper.js'
import { recordFileName } from '#lib/files/file-name.js'
import { encodeSlot, slotBytes } from '#lib/files/write-ahead-slot.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { crc32c, findFlippedBit } from '#lib/wire/crc32c.js'
import { areSameBytes, encodeRecord } from '#lib/wire/record.js'
import { encodeRecordFile } from '#lib/wire/record-file.js'
import { ModelDisk } from '../../files/model-disk.js'
import { everyFlip, flipped } from '../../support/flips.js'
import { recordOf } from '../records.js'

const none = new Uint8Array(0)
const [first = none, second = none, third = none] = [1, 2, 3].map((epoch) =>
  encodeRecord(recordOf({ epoch })),
)
const path = `/kept/${recordFileName('line-4')}`
const paths = { file: path, slot: `${path}.next` }
const fileOf = (record: Uint8Array) => encodeRecordFile('witness', 'line-4', record)
const slotOf = (base: Uint8Array, next: Uint8Array) =>
  encodeSlot(fileOf(base), fileOf(next)) ?? none

/** In each, the current record is `second`. */
const layouts = {
  ahead: { file: fileOf(first), slot: slotOf(first, second) },
  settled: { file: fileOf(second), slot: slotOf(first, second) },
  probed: { file: fileOf(second), slot: slotOf(second, second) },
  unused: { file: fileOf(second), slot: new Uint8Array(slotBytes) },
  replaced: { file: fileOf(second), slot: slotOf(third, first) },
}

function diskWith({ file, slot }: { file: Uint8Array; slot: Uint8Array }): ModelDisk {
  const disk = new ModelDisk()
  disk.put(paths.file, file)
  disk.put(paths.slot, slot)
  return disk
}

function start(files: ModelDisk) {
  const keeper = new RecordKeeper({ files, clock: new VirtualClock(), folder: '/kept' }, 'line-4')
  const reports: string[] = []
  keeper.onDamage = (message) => reports.push(message)
  return { keeper, reports }
}

function nameOf(record: Uint8Array): string {
  const names = Object.entries({ none, first, second, third })
  return names.find(([, each]) => areSameBytes(each, record))?.[0] ?? 'garbage'
}

for (const [layout, which, expected] of [
  ['ahead', 'file', ['second']],
  ['ahead', 'slot', ['second']],
  ['settled', 'file', ['second']],
  ['settled', 'slot', ['second']],
  ['probed', 'file', ['second']],
  ['unused', 'file', ['none']],
  ['unused', 'slot', ['second']],
  ['replaced', 'file', ['none']],
] as const) {
  t.test(`every flipped bit in the ${which} is repaired at a start: ${layout}`, async (t) => {
    const answers = new Set<string>()
    for (const [bit, bytes] of everyFlip(layouts[layout][which]).entries()) {
      // A slot that does not count is mostly padding.
      if (which === 'slot' && layout !== 'ahead' && bit > 2_000 && bit % 7 !== 0) continue
      const disk = diskWith({ ...layouts[layout], [which]: bytes })
      const { keeper, reports } = start(disk)
      const record = await keeper.read()
      answers.add(nameOf(record))
      assert.equal(reports.length, 1)
      assert.ok(areSameBytes((await disk.read(`${paths[which]}.damaged`)) ?? none, bytes))
      if (bit % 61 !== 0) continue
      await keeper.idle()
      disk.restart(() => false)
      const again = start(disk)
      assert.equal(await again.keeper.swap(record, third), undefined)
      assert.deepEqual(again.reports, [])
    }
    t.same([...answers].sort(), expected)
  })
}

t.test('a slot that has lost its end never yields the older record', async (t) => {
  const answers = new Set<string>()
  const { file, slot } = layouts.ahead
  for (let length = 1; length < slotBytes; length += 1) {
    const { keeper } = start(diskWith({ file, slot: slot.subarray(0, length) }))
    answers.add(nameOf(await keeper.read()))
  }
  t.same([...answers].sort(), ['none', 'second'])
})

t.test('a torn write of the slot loses no record', async (t) => {
  const [file, written] = [fileOf(second), slotOf(second, third)]
  const answers = new Set<string>()
  for (const { slot: before } of [layouts.settled, layouts.probed, layouts.unused]) {
    for (let at = 1; at < slotBytes; at += at < 2 * file.length + 8 ? 1 : 32) {
      for (const [head, tail] of [
        [written, before],
        [before, written],
      ] as const) {
        const slot = Buffer.concat([head.subarray(0, at), tail.subarray(at)])
        const { keeper, reports } = start(diskWith({ file, slot }))
        answers.add(nameOf(await keeper.read()))
        // A tear can happen to leave a slot one bit from a complete one.
        if (reports.length > 0) assert.notEqual(findFlippedBit(slot), undefined)
      }
    }
  }
  t.same([...answers].sort(), ['second', 'third'])
})

t.test('a crash during a repair does not bring the older record back', async (t) => {
  const { file, slot } = layouts.ahead
  const answers = new Set<string>()
  for (const damaged of [
    { file: flipped(file, 200), slot },
    { file, slot: flipped(slot, 8 * (file.length + 30)) },
    { file, slot: slot.subarray(0, file.length + 30) },
  ]) {
    for (let step = 0; step < 20; step += 1) {
      for (const isCached of [false, true]) {
        const disk = diskWith(damaged)
        disk.fault = { at: step, how: 'kill' }
        const { keeper } = start(disk)
        await keeper.read().catch(() => {})
        await keeper.idle()
        disk.restart(() => isCached)
        answers.add(nameOf(await start(disk).keeper.read()))
      }
    }
  }
  t.same([...answers].sort(), ['none', 'second'])
})

t.test('a running witness rewrites either file from memory', async (t) => {
  for (const layout of ['ahead', 'settled'] as const) {
    for (const which of ['file', 'slot'] as const) {
      const intact = layouts[layout][which]
      const flips = everyFlip(intact).filter((_, bit) => bit % (which === 'file' ? 7 : 61) === 0)
      for (const bytes of [...flips, Buffer.from(intact).fill(0xa5, 10)]) {
        const disk = new ModelDisk()
        const { keeper, reports } = start(disk)
        await keeper.swap(none, first)
        await keeper.swap(first, second)
        if (layout === 'settled') await keeper.idle()
        disk.put(paths[which], bytes)
        assert.equal(await keeper.swap(second, third), undefined)
        assert.equal(reports.length, 1)
        disk.restart(() => false)
        assert.equal(nameOf(await start(disk).keeper.read()), 'third')
      }
      t.pass(`${layout}: ${which}`)
    }
  }
})

t.test('neither file of a later version is touched', async (t) => {
  const file = Buffer.from(fileOf(first)).fill(2, 8, 9)
  file.writeUInt32LE(crc32c(file.subarray(0, -4)), file.length - 4)
  const slot = Buffer.from('another layout')
  const disk = diskWith({ file, slot })
  const { keeper, reports } = start(disk)
  await t.rejects(keeper.swap(none, first), { code: 'ERR_HOTPAIR_ARBITER_RECORD' })
  await keeper.idle()
  t.same([disk.durable(paths.file), disk.durable(paths.slot), reports], [file, slot, []])
})
