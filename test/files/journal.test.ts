/**
 * A journal is complete and in order, or ends with a reason, whatever the disk does. Old files are
 * removed.
 */

import { basename } from 'node:path'
import t from 'tap'
import type { PlainApp } from '#lib/api/options.js'
import type { JournalEntry } from '#lib/wire/journal.js'
import { entriesIn, history, journaled, otherHistory } from '../replay/journaled.js'

const counting: Omit<PlainApp<{ count: number }>, 'migrate'> = {
  init: () => ({ count: 0 }),
  process(state, { data }, ctx) {
    state.count += 1
    if (data.length < 100) ctx.send(data, { channel: state.count % 2 === 0 ? 'even' : 'odd' })
  },
  deliver: () => {},
}

const texts = (count: number) => Array.from({ length: count }, (_, index) => `input ${index}`)

function framesIn(file: Uint8Array): number[] {
  return entriesIn(file).flatMap((entry) => (entry.type === 'frame' ? [entry.frameNo] : []))
}

function endOf(file: Uint8Array): string | undefined {
  const last = entriesIn(file).at(-1)
  return last?.type === 'end' ? last.reason : undefined
}

t.test('a frame and its results reach the disk within milliseconds', async (t) => {
  const { replica, journal, feed, written, disk } = journaled(counting)
  t.same(journal.status, { path: undefined, hasEnded: false }, 'no file before there is a state')
  replica.init(history)
  feed('one', 'two', 'three')
  const [file = new Uint8Array(0)] = await written()
  const entries = entriesIn(file)
  const ofType = (type: JournalEntry['type']) => entries.filter((entry) => entry.type === type)
  t.match(ofType('head'), [{ pair: 'line-4', member: 'a', settings: { appVersion: '7' } }])
  t.match(ofType('begin'), [{ state: 'image', history, frameNo: 0 }])
  t.match(ofType('frame'), [
    { frameNo: 1, source: 's', seq: 1, outputCount: 1, fault: '' },
    { frameNo: 2 },
    { frameNo: 3 },
  ])
  t.match(ofType('channel'), [
    { index: 0, name: 'odd' },
    { index: 1, name: 'even' },
  ])
  t.match(ofType('outputs'), [
    {
      outputs: [
        { frameNo: 1, channel: 0, number: 1, bytes: 3 },
        { frameNo: 2, channel: 1, number: 1, bytes: 3 },
        { frameNo: 3, channel: 0, number: 2, bytes: 5 },
      ],
    },
  ])
  replica.digests.whole()
  await journal.close()
  await journal.close()
  const [closed = new Uint8Array(0)] = disk.files.values()
  t.match(entriesIn(closed).slice(-2), [
    { type: 'digest', frameNo: 3 },
    { type: 'end', reason: '' },
  ])
  t.match(journal.status, { path: /^\/journals\/line-4-[0-9a-f]{16}-a-.*Z\.journal$/ })
  t.equal(journal.status.hasEnded, false, 'it was closed')
})

t.test('a full file is rotated, starting from a snapshot, and the oldest is removed', async (t) => {
  const { replica, journal, feed, written, disk, errors } = journaled(counting, {
    maxBytes: 20_000,
    files: 3,
  })
  replica.init(history)
  await written()
  const packed = `${journal.status.path}.gz`
  await disk.create(packed)
  for (let round = 0; round < 100; round += 1) {
    feed(...texts(10))
    await written()
  }
  t.same(errors, [])
  t.ok(disk.files.has(basename(packed)), 'a compressed copy is left alone')
  await disk.remove(packed)
  t.equal(disk.files.size, 3)
  const names = [...disk.files.keys()]
  t.same(names, [...names].sort(), 'their names are in the order of their times')
  t.equal(basename(journal.status.path ?? ''), names.at(-1))
  let next = framesIn([...disk.files.values()][0] ?? new Uint8Array(0))[0] ?? 0
  t.ok(next > 1)
  for (const [index, file] of [...disk.files.values()].entries()) {
    t.ok(file.length < 25_000, `${file.length} bytes`)
    t.match(entriesIn(file)[1], { type: 'begin', state: 'image', frameNo: next - 1 })
    for (const frameNo of framesIn(file)) if (frameNo !== next++) t.fail(`${frameNo} has no place`)
    const after = names[index + 1]
    t.equal(endOf(file), after && `it goes on in ${after}`)
  }
  t.equal(next - 1, replica.frameNo, 'no frame is missing between the files')
})

t.test('a full disk stops the journal with a reason, and the pair keeps running', async (t) => {
  const { replica, journal, feed, written, disk, errors } = journaled(counting)
  replica.init(history)
  disk.room = 5_000
  for (let round = 0; round < 20; round += 1) {
    feed(...texts(10))
    await written()
  }
  t.match(errors, [
    { code: 'ERR_HOTPAIR_JOURNAL', message: /has stopped: ENOSPC.*pair keeps running/ },
  ])
  t.equal(errors.length, 1)
  t.equal(journal.status.hasEnded, true)
  const [file = new Uint8Array(0)] = disk.files.values()
  t.match(endOf(file), /ENOSPC/)
  const frames = framesIn(file)
  t.ok(frames.length > 10 && frames.length < 200)
  t.same(
    frames,
    frames.map((_, index) => index + 1),
  )
  t.equal(replica.frameNo, 200)
  await journal.close()
})

t.test('without room for the reason, the file stays valid', async (t) => {
  const { replica, feed, written, disk, errors } = journaled(counting)
  replica.init(history)
  const [before = new Uint8Array(0)] = await written()
  disk.room = before.length
  feed('one')
  const [file = new Uint8Array(0)] = await written()
  t.equal(errors.length, 1)
  t.equal(entriesIn(file).length, entriesIn(before).length, 'all that was whole still is')
})

t.test('a slow disk stops the journal, and queued frames are written in order', async (t) => {
  const { replica, journal, written, disk, errors, feed } = journaled(counting, {
    maxBytes: 2 ** 30,
  })
  replica.init(history)
  await written()
  disk.stop()
  const large = 'x'.repeat(1_000_000)
  for (let frame = 0; frame < 100; frame += 1) feed(large)
  t.match(errors, [
    { message: /the disk is slower than the frames come: 6\d{7} bytes wait for it/ },
  ])
  t.equal(journal.status.hasEnded, true)
  disk.goOn()
  const [file = new Uint8Array(0)] = await written()
  t.match(endOf(file), /slower than the frames/)
  const frames = framesIn(file)
  t.ok(frames.length > 60 && frames.length < 100)
  t.same(
    frames,
    frames.map((_, index) => index + 1),
  )
})

t.test('queued snapshots are bounded, and a stopped journal starts no new file', async (t) => {
  const big: PlainApp<Buffer> = { ...counting, init: () => Buffer.alloc(40_000_000), process() {} }
  const { replica, written, errors, disk } = journaled(big, { maxBytes: 100_000_000 })
  disk.stop()
  for (let begun = 0; begun < 5; begun += 1) replica.init(history)
  t.match(errors, [{ message: /slower than the frames come: 1[26]\d{7} bytes wait for it/ }])
  disk.goOn()
  await written()
  t.equal(disk.files.size, 2, 'the third snapshot was one too many')
})

t.test('close does not wait forever for a stalled disk', async (t) => {
  const { replica, journal, clock, disk } = journaled(counting)
  replica.init(history)
  disk.stop()
  let isClosed = false
  const closing = journal.close().then(() => {
    isClosed = true
  })
  await clock.run(999)
  t.notOk(isClosed)
  await clock.run(1_000)
  await closing
  t.ok(isClosed)
})

t.test('a state larger than half of maxBytes stops the journal', async (t) => {
  const big: PlainApp<string> = { ...counting, init: () => 'x'.repeat(40_000), process: () => {} }
  const { replica, written, errors, feed, disk } = journaled(big, { maxBytes: 65_536 })
  replica.init(history)
  feed('one')
  await written()
  t.match(errors, [{ message: /the state takes 40\d{3} bytes, more than half of .* = 65536/ }])
  t.equal(disk.files.size, 0)
})

t.test('a state that cannot be snapshotted is recorded as unknown', async (t) => {
  const odd: PlainApp<unknown> = { ...counting, init: () => ({ run: () => {} }), process: () => {} }
  const { replica, written, feed } = journaled(odd)
  replica.init(history)
  feed('one')
  const [file = new Uint8Array(0)] = await written()
  t.match(entriesIn(file)[1], { type: 'begin', state: 'unknown', snapshotBytes: 0 })
  t.same(framesIn(file), [1], 'its frames can be compared all the same')
})

t.test('a new history continues in the same file', async (t) => {
  const { replica, written, feed } = journaled(counting)
  replica.init(history)
  feed('one', 'two', 'three')
  replica.switchHistory(otherHistory)
  feed('four')
  const [file = new Uint8Array(0)] = await written()
  const renames = entriesIn(file).filter(({ type }) => type === 'rename')
  t.match(renames, [{ history }, { history: otherHistory, channels: { length: 0 } }])
  t.same(framesIn(file), [1, 2, 3, 1])
})

t.test('an unusable folder is reported with its path', async (t) => {
  const { journal, disk } = journaled(counting)
  await journal.open()
  disk.refusal = 'it is not a directory'
  await t.rejects(journal.open(), {
    code: 'ERR_HOTPAIR_JOURNAL',
    message: 'the journal folder /journals cannot be used: it is not a directory',
  })
})
