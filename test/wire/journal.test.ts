/**
 * The entries of a journal: every one comes back as it was written, and a file that ends or is
 * damaged anywhere is read up to its last whole block, never beyond.
 */

import { deepStrictEqual, strictEqual } from 'node:assert/strict'
import t from 'tap'
import { historyId, incarnationOf } from '#lib/util/branded.js'
import { crc32c } from '#lib/wire/crc32c.js'
import {
  blockHeader,
  blockHeaderBytes,
  type JournalEntry,
  journalStart,
  segmentCauses,
  writeEntry,
  writeJournalFrame,
} from '#lib/wire/journal.js'
import { frameKinds } from '#lib/wire/message.js'
import { PacketWriter } from '#lib/wire/packet.js'
import { checkJournalStart, readJournalEntries } from '#lib/wire/read-journal.js'
import { fc } from '../support/fast-check.js'

const settings = { numRuns: 500 }
const plainObject = { noNullPrototype: true } as const
const u48 = fc.integer({ min: 0, max: 2 ** 48 - 1 })
const u32 = fc.integer({ min: 0, max: 2 ** 32 - 1 })
const u16 = fc.integer({ min: 0, max: 0xffff })
const name = fc.string({ unit: 'grapheme', maxLength: 30 })
const data = fc.uint8Array({ maxLength: 50 })
const history = fc
  .bigInt({ min: 1n, max: 2n ** 128n - 1n })
  .map((bits) => historyId(bits.toString(16).padStart(32, '0')))

function only<Type extends JournalEntry['type']>(type: Type): fc.Arbitrary<Type> {
  return fc.constant(type)
}

const output = fc.record(
  { frameNo: u48, channel: u16, number: u48, bytes: u32, digest: u32 },
  plainObject,
)

const entry: fc.Arbitrary<JournalEntry> = fc.oneof(
  fc.record(
    {
      type: only('head'),
      pair: name,
      member: fc.constantFrom('a' as const, 'b' as const),
      incarnation: fc.bigInt({ min: 1n, max: 2n ** 64n - 1n }).map(incarnationOf),
      begunAt: u48,
      settings: fc.dictionary(fc.string({ minLength: 1 }), name, { maxKeys: 4, ...plainObject }),
    },
    plainObject,
  ),
  fc.record(
    {
      type: only('begin'),
      state: fc.constantFrom(...segmentCauses),
      history,
      frameNo: u48,
      snapshotBytes: u48,
    },
    plainObject,
  ),
  fc.record({ type: only('part'), bytes: data }, plainObject),
  fc.record(
    {
      type: only('rename'),
      history,
      channels: fc.array(fc.record({ name, number: u48 }, plainObject), { maxLength: 4 }),
    },
    plainObject,
  ),
  fc.record(
    {
      type: only('frame'),
      frameNo: u48,
      stamp: fc.double({ noNaN: true }),
      kind: fc.constantFrom(...frameKinds),
      isSkipped: fc.boolean(),
      outputCount: u32,
      fault: name,
      source: name,
      seq: u48,
      data,
    },
    plainObject,
  ),
  fc.record({ type: only('channel'), index: u16, name }, plainObject),
  fc.record({ type: only('outputs'), outputs: fc.array(output, { maxLength: 5 }) }, plainObject),
  fc.record(
    { type: only('digest'), frameNo: u48, digest: fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }) },
    plainObject,
  ),
  fc.record({ type: only('end'), reason: name }, plainObject),
)

function bodyOf(entries: readonly JournalEntry[]): Uint8Array {
  const writer = new PacketWriter(2 ** 32 - 1)
  for (const each of entries) writeEntry(writer, each)
  return Buffer.from(writer.take())
}

function blockOf(body: Uint8Array): Uint8Array {
  return Buffer.concat([blockHeader(body, crc32c(body)), body])
}

function fileOf(...blocks: readonly Uint8Array[]): Buffer {
  return Buffer.concat([journalStart, ...blocks])
}

/** The entries of a file, and where the last whole block ends. */
function read(file: Uint8Array): { entries: JournalEntry[]; end: number } {
  const entries: JournalEntry[] = []
  const found = readJournalEntries((at, length) => Uint8Array.from(file.subarray(at, at + length)))
  for (let next = found.next(); ; next = found.next()) {
    if (next.done) return { entries, end: next.value }
    entries.push(next.value)
  }
}

/** Without the classes of byte arrays, which are no matter here. */
function plain(entries: readonly JournalEntry[]): unknown {
  return entries.map((each) => {
    if (each.type === 'part') return { ...each, bytes: [...each.bytes] }
    return each.type === 'frame' ? { ...each, data: [...each.data] } : each
  })
}

t.test('a journal survives a round trip, block by block', async () => {
  const blocks = fc.array(fc.array(entry, { minLength: 1, maxLength: 5 }), { maxLength: 4 })
  await fc.assert(
    fc.property(blocks, (written) => {
      const file = fileOf(...written.map((entries) => blockOf(bodyOf(entries))))
      const { entries, end } = read(file)
      deepStrictEqual(plain(entries), plain(written.flat()))
      strictEqual(end, file.length)
    }),
    settings,
  )
})

t.test('every entry lies in the file as readers of this version know it', async (t) => {
  const someHistory = historyId('0123456789abcdef'.repeat(2))
  const who = { pair: 'p', member: 'b', incarnation: incarnationOf(5n) } as const
  const frame = { frameNo: 3, stamp: 1.5, kind: 'timer', source: 't', seq: 4 } as const
  const outcome = { isSkipped: true, outputCount: 1, fault: 'E', data: Buffer.of(7) } as const
  const entries: readonly (readonly [JournalEntry, string])[] = [
    [
      { type: 'head', ...who, begunAt: 0, settings: { k: 'v' } },
      '1d000000010100700105000000000000000000000000000000010001006b010076',
    ],
    [
      { type: 'begin', state: 'unknown', history: someHistory, frameNo: 2, snapshotBytes: 1 },
      '1e00000002020123456789abcdef0123456789abcdef020000000000010000000000',
    ],
    [{ type: 'part', bytes: Buffer.of(9) }, '020000000309'],
    [
      { type: 'rename', history: someHistory, channels: [{ name: 'c', number: 6 }] },
      '1c000000040123456789abcdef0123456789abcdef0100010063060000000000',
    ],
    [
      { type: 'frame', ...frame, ...outcome },
      '2200000005030000000000000000000000f83f01010100000001004501007404000000000007',
    ],
    [{ type: 'channel', index: 1, name: 'c' }, '06000000060100010063'],
    [
      { type: 'outputs', outputs: [{ frameNo: 3, channel: 1, number: 7, bytes: 8, digest: 9 }] },
      '1b000000070100000003000000000001000700000000000800000009000000',
    ],
    [{ type: 'digest', frameNo: 3, digest: 10n }, '0f000000080300000000000a00000000000000'],
    [
      { type: 'digest', frameNo: 3, digest: 10n, slice: { index: 1, work: 2 } },
      '170000000a0300000000000a000000000000000100000002000000',
    ],
    [{ type: 'end', reason: 'r' }, '0400000009010072'],
  ]
  for (const [entry, bytes] of entries) {
    const body = bodyOf([entry])
    t.equal(Buffer.from(body).toString('hex'), bytes, `${entry.type}: else raise the version`)
    t.same(plain(read(fileOf(blockOf(body))).entries), plain([entry]))
  }
})

t.test('a frame is the same entry, however it is written', async (t) => {
  const frame = { frameNo: 7, stamp: 1.5, kind: 'timer', source: 't', seq: 3 } as const
  const outcome = { isSkipped: true, outputCount: 2, fault: 'ERR' }
  const writer = new PacketWriter(1_000)
  writeJournalFrame(writer, { ...frame, data: Buffer.from('x') }, outcome)
  const whole = { type: 'frame', ...frame, ...outcome, data: Buffer.from('x') } as const
  t.same(Buffer.from(writer.take()), bodyOf([whole]))
})

const end = { type: 'end', reason: 'enough' } as const
const digest = { type: 'digest', frameNo: 9, digest: 10n } as const

t.test('a file that is cut anywhere is read up to its last whole block', async (t) => {
  const first = fileOf(blockOf(bodyOf([digest, end])))
  const file = Buffer.concat([first, blockOf(bodyOf([end])), blockOf(bodyOf([digest]))])
  const second = file.length - blockOf(bodyOf([digest])).length
  for (let length = journalStart.length; length < file.length; length += 1) {
    const { entries, end: whole } = read(file.subarray(0, length))
    const expected = length < first.length ? 0 : length < second ? 2 : 3
    t.equal(entries.length, expected, `${length} bytes`)
    t.equal(whole, [journalStart.length, 0, first.length, second][expected])
  }
})

t.test('nothing is read from a damaged block on, whichever bit it is', async (t) => {
  const first = fileOf(blockOf(bodyOf([digest])))
  const file = Buffer.concat([first, blockOf(bodyOf([end])), blockOf(bodyOf([digest]))])
  const last = file.length - blockOf(bodyOf([digest])).length
  for (let bit = first.length * 8; bit < last * 8; bit += 1) {
    const broken = Buffer.from(file)
    broken[bit >> 3] = (broken[bit >> 3] ?? 0) ^ (1 << (bit & 7))
    const { entries, end: whole } = read(broken)
    if (entries.length !== 1 || whole !== first.length) t.fail(`bit ${bit} was not noticed`)
  }
  const zeros = Buffer.concat([first, Buffer.alloc(4 * blockHeaderBytes)])
  t.equal(read(zeros).end, first.length, 'zeros are no blocks, though their checksum is right')
})

t.test('a block with something that is not understood is none', async (t) => {
  const head: JournalEntry = {
    type: 'head',
    pair: 'p',
    member: 'b',
    incarnation: incarnationOf(5n),
    begunAt: 0,
    settings: {},
  }
  const begin = { type: 'begin', state: 'init', frameNo: 0, snapshotBytes: 0 } as const
  const frame = { type: 'frame', frameNo: 1, stamp: 0, kind: 'input', source: '', seq: 0 } as const
  const outcome = { isSkipped: false, outputCount: 0, fault: '', data: new Uint8Array(0) }
  const someHistory = historyId('1'.padStart(32, '0'))
  /** `bytes` written over an entry, from the byte `at` of its packet on, the type being 0. */
  const refused = (each: JournalEntry, at: number, bytes: readonly number[], what: string) => {
    const body = Buffer.from(bodyOf([each]))
    t.equal(read(fileOf(blockOf(body))).entries.length, 1, `${what}: as it was written`)
    body.set(bytes, 4 + at)
    t.equal(read(fileOf(blockOf(body))).entries.length, 0, what)
  }
  refused(end, 0, [99], 'an unknown type')
  refused(head, 4, [2], 'a member that is neither a nor b')
  refused(head, 5, [0], 'an incarnation of 0')
  refused({ ...begin, history: someHistory }, 1, [3], 'an unknown beginning')
  refused({ ...begin, history: someHistory }, 17, [0], 'a beginning without a history')
  refused({ type: 'rename', history: someHistory, channels: [] }, 16, [0], 'no history either')
  refused({ ...frame, ...outcome }, 15, [3], 'an unknown kind of frame')
  refused({ ...frame, ...outcome }, 16, [2], 'neither skipped nor not')
  const short = Buffer.from(bodyOf([{ ...begin, history: someHistory }]).subarray(0, 12))
  short.writeUInt32LE(short.length - 4, 0)
  t.equal(read(fileOf(blockOf(short))).entries.length, 0, 'it ends amid its history')
  const whole = bodyOf([end])
  t.equal(read(fileOf(blockOf(whole.subarray(0, -1)))).entries.length, 0, 'a packet that is cut')
  t.equal(read(fileOf(blockOf(Buffer.alloc(4)))).entries.length, 0, 'a packet without a type')
  const more = Buffer.concat([whole, Buffer.of(1)])
  more.writeUInt32LE(whole.length - 3, 0)
  t.equal(read(fileOf(blockOf(more))).entries.length, 0, 'more than the entry')
})

t.test('arbitrary bytes never make the reader throw', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      read(fileOf(blockOf(bytes)))
      read(fileOf(bytes))
      checkJournalStart(bytes)
    }),
    settings,
  )
})

t.test('another file type or journal version is rejected with the reason', async (t) => {
  t.equal(checkJournalStart(journalStart), undefined)
  t.match(checkJournalStart(Buffer.from('hotpair\n    ')), /not a hotpair journal/)
  t.match(checkJournalStart(new Uint8Array(0)), /not a hotpair journal/)
  const newer = Buffer.from(journalStart)
  newer[8] = 2
  t.equal(checkJournalStart(newer), 'it has format version 2, but only version 1 is supported')
  t.match(checkJournalStart(journalStart.subarray(0, 9)), /version 0/, 'cut in the middle of it')
})
