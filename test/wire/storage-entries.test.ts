/**
 * The format of a storage folder's files: fixed bytes, round trips, and a torn or damaged file,
 * which is read up to its last intact block and never beyond.
 */

import { deepStrictEqual } from 'node:assert/strict'
import t from 'tap'
import { historyId } from '#lib/util/branded.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { blockHeader, journalStart } from '#lib/wire/journal.js'
import { maxSourceNameBytes } from '#lib/wire/limits.js'
import { frameKinds } from '#lib/wire/message.js'
import { maxU48, PacketWriter, packetHeaderBytes } from '#lib/wire/packet.js'
import {
  decodeResults,
  encodeResults,
  findLastMark,
  type InputEntry,
  type MarkEntry,
  type RenumberEntry,
  type StorageEntry,
  storageBlocks,
  storageStart,
  storageVersionOf,
  writeStorageEntry,
} from '#lib/wire/storage-entries.js'
import { fc } from '../support/fast-check.js'

const id = historyId('0123456789abcdef0123456789abcdef')
const end = { epoch: 103, frameEpoch: 101, frames: 0x0605_0403_0201 }
const endHex = '670000000000 650000000000 010203040506'
const flags = { isSolo: false, isComplete: false, isClosed: false }
const mark: MarkEntry = { type: 'mark', ...end, at: 12, syncedBytes: 7, ...flags }
const markHex = `25 ${endHex} 0c0000000000 070000000000`
const input: InputEntry = {
  ...{ type: 'input', position: 9, stamp: 1.5, kind: 'timer', isMixed: false },
  ...{ source: 'in', seq: 2, data: Uint8Array.of(0xaa, 0xbb) },
}
const renumber: RenumberEntry = { type: 'renumber', kind: 'history', id, channels: [] }

/** Later versions read these bytes, so they never change. Spaces separate the fields. */
const golden: readonly (readonly [StorageEntry, string])[] = [
  [{ type: 'link', ...end, previousBytes: 256 }, `20 ${endHex} 000100000000`],
  [input, '21 090000000000 000000000000f83f 01 00 0200696e 020000000000 aabb'],
  [
    { ...input, kind: 'input', isMixed: true },
    '21 090000000000 000000000000f83f 00 01 0200696e 020000000000 aabb',
  ],
  [{ type: 'epoch', epoch: 101 }, '22 650000000000'],
  [
    { type: 'sent', epoch: 101, marks: [{ channel: 1, number: 2, digest: 0xdead_beef }] },
    '23 650000000000 0100 0100 020000000000 efbeadde',
  ],
  [renumber, `24 00 ${id} 0000`],
  [{ ...renumber, kind: 'series' }, `24 01 ${id} 0000`],
  [
    { ...renumber, kind: 'adopt', channels: [{ name: 'é', sent: 5 }] },
    `24 02 ${id} 0100 0200c3a9 050000000000`,
  ],
  [{ ...mark, isSolo: true }, `${markHex} 01`],
  [{ ...mark, isComplete: true }, `${markHex} 02`],
  [{ ...mark, isClosed: true }, `${markHex} 04`],
  [{ ...mark, areAccepted: true }, `${markHex} 08`],
  [{ ...mark, isProcessed: true }, `${markHex} 10`],
  [{ ...mark, isUnmatched: true }, `${markHex} 20`],
  [{ ...mark, isWithholding: true }, `${markHex} 40`],
  [{ ...mark, hasDiverged: true }, `${markHex} 80`],
  [{ type: 'pages', offset: 4_096, bytes: Uint8Array.of(0xaa, 0xbb) }, '26 001000000000 aabb'],
  [{ type: 'end', reason: 'x' }, '09 010078'],
]

const fromHex = (hex: string) => Uint8Array.from(Buffer.from(hex.replaceAll(' ', ''), 'hex'))
const join = (parts: readonly Uint8Array[]) => Uint8Array.from(Buffer.concat(parts))

function packetsOf(entries: readonly StorageEntry[]): Uint8Array {
  const writer = new PacketWriter(100_000)
  for (const entry of entries) writeStorageEntry(writer, entry)
  return Uint8Array.from(writer.take())
}

const sealed = (packets: Uint8Array) => join([blockHeader(packets, crc32c(packets)), packets])
const blockOf = (...entries: readonly StorageEntry[]) => sealed(packetsOf(entries))
const bodyOf = (entry: StorageEntry) => packetsOf([entry]).slice(packetHeaderBytes)

/** Reads the bytes that follow the start of a file, in chunks of `chunkBytes`. */
function readAll(bytes: Uint8Array, chunkBytes = bytes.length) {
  const blocks = storageBlocks(crc32c)
  const entries: StorageEntry[] = []
  for (let at = 0; at < bytes.length; at += chunkBytes) {
    blocks.push(bytes.subarray(at, at + chunkBytes))
    for (let block = blocks.next(); block; block = blocks.next()) entries.push(...block.entries)
  }
  return { entries, intactBytes: blocks.offset - storageStart.length, isDamaged: blocks.isDamaged }
}

/** Reads one entry from a block whose checksum is right. */
function readBody(body: Uint8Array): StorageEntry | undefined {
  return readAll(sealed(join([Uint8Array.of(body.length, 0, 0, 0), body]))).entries[0]
}

t.test('a file starts with its magic and version', async (t) => {
  t.equal(Buffer.from(storageStart).toString('latin1'), 'hotpairs\x01\0\0\0')
  t.equal(storageVersionOf(join([storageStart, blockOf(mark)])), 1)
  t.equal(storageVersionOf(Buffer.from('hotpairs\x02\x01\0\0')), 258, 'a newer format')
  t.equal(storageVersionOf(journalStart), undefined, 'a journal')
  t.equal(storageVersionOf(storageStart.subarray(0, 11)), undefined, 'a truncated start')
  t.equal(storageVersionOf(Buffer.from('-hotpairs\x01\0\0')), undefined, 'a displaced magic')
})

t.test('every entry has fixed bytes', async (t) => {
  for (const [entry, hex] of golden) {
    t.strictSame(bodyOf(entry), fromHex(hex), `${entry.type} is written`)
    t.strictSame(readBody(fromHex(hex)), entry, `${entry.type} is read`)
  }
})

t.test('an entry of the wrong length is invalid, even under a right checksum', async (t) => {
  for (const [entry, hex] of golden) {
    const body = fromHex(hex)
    const hasRest = entry.type === 'input' || entry.type === 'pages'
    const length = body.length - (hasRest ? 2 : 0)
    const wrong = Array.from({ length }, (_, cut) => body.subarray(0, cut))
    if (!hasRest) wrong.push(Uint8Array.from([...body, 0]))
    t.strictSame(wrong.filter(readBody), [], entry.type)
  }
})

t.test('an entry with an unknown value is invalid', async (t) => {
  t.equal(readBody(fromHex('7f 650000000000')), undefined, 'type')
  t.equal(readBody(bodyOf(input).fill(frameKinds.length, 15, 16)), undefined, 'kind of frame')
  t.equal(readBody(bodyOf(renumber).fill(4, 1, 2)), undefined, 'kind of renumbering')
  t.equal(readBody(bodyOf(renumber).fill(0, 2, 18)), undefined, 'history')
  const source = 'x'.repeat(maxSourceNameBytes + 1)
  t.ok(readAll(blockOf({ ...input, source })).isDamaged, 'source name')
})

const u48 = fc.integer({ min: 0, max: maxU48 })
const plainObject = { noNullPrototype: true } as const
const name = fc.string({ unit: 'binary', maxLength: 8 })
const sentMark = fc.record(
  { channel: fc.nat(0xffff), number: u48, digest: fc.integer({ min: 0, max: 2 ** 32 - 1 }) },
  plainObject,
)
const oneOfEach = fc
  .record({
    place: fc.record({ epoch: u48, frameEpoch: u48, frames: u48 }),
    numbers: fc.tuple(u48, u48),
    claims: fc.record({ isSolo: fc.boolean(), isComplete: fc.boolean(), isClosed: fc.boolean() }),
    frame: fc.record({
      stamp: fc.double({ noNaN: true }),
      kind: fc.constantFrom(...frameKinds),
      isMixed: fc.boolean(),
      source: name,
      data: fc.uint8Array({ maxLength: 50 }),
    }),
    marks: fc.array(sentMark, { maxLength: 3 }),
    channels: fc.array(fc.record({ name, sent: u48 }, plainObject), { maxLength: 3 }),
  })
  .map(({ place, numbers: [one, two], claims, frame, marks, channels }): StorageEntry[] => [
    { type: 'link', ...place, previousBytes: one },
    { type: 'input', position: one, seq: two, ...frame },
    { type: 'epoch', epoch: one },
    { type: 'sent', epoch: one, marks },
    { ...renumber, channels },
    { type: 'mark', ...place, at: one, syncedBytes: two, ...claims },
    { type: 'pages', offset: one, bytes: frame.data },
  ])

t.test('entries round-trip, however the file is split into chunks', async (t) => {
  const property = fc.property(oneOfEach, fc.integer({ min: 1, max: 400 }), (entries, chunk) => {
    const file = join([blockOf(...entries.slice(0, 3)), blockOf(...entries.slice(3))])
    const read = readAll(file, chunk)
    // A block that spans chunks is read from a Buffer, so compare copies.
    deepStrictEqual(read.entries.map(withPlainBytes), entries)
    deepStrictEqual([read.intactBytes, read.isDamaged], [file.length, false])
  })
  await t.resolves(fc.assert(property, { numRuns: 200 }))
})

function withPlainBytes(entry: StorageEntry): StorageEntry {
  if (entry.type === 'input') return { ...entry, data: Uint8Array.from(entry.data) }
  return entry.type === 'pages' ? { ...entry, bytes: Uint8Array.from(entry.bytes) } : entry
}

const first = blockOf(input)
const second = blockOf(renumber, input)

t.test('a block knows its offset in the file', async (t) => {
  const blocks = storageBlocks(crc32c, 1_000)
  blocks.push(join([first, second]))
  t.strictSame([blocks.next()?.offset, blocks.next()?.offset], [1_000, 1_000 + first.length])
})

t.test('a truncated block yields nothing, and is not reported as damage', async (t) => {
  for (let length = 0; length < second.length; length += 1) {
    const read = readAll(join([first, second.subarray(0, length)]))
    deepStrictEqual(read, { entries: [input], intactBytes: first.length, isDamaged: false })
  }
  t.pass(`${second.length} lengths`)
})

t.test('nothing is read from a damaged block on', async (t) => {
  for (const [at, byte] of second.entries()) {
    const { entries, intactBytes, isDamaged } = readAll(
      join([first, second.with(at, byte ^ 1), first]),
    )
    deepStrictEqual([entries, intactBytes], [[input], first.length])
    // A length that reaches past the end of the file looks like a truncation.
    deepStrictEqual(isDamaged, at === 0 || at > 3)
  }
  t.ok(readAll(join([first, new Uint8Array(64)])).isDamaged, 'zeros are no block')
})

t.test('the last intact mark is found behind damage', async (t) => {
  const offset = 500
  const older = { ...mark, at: offset + 20 }
  const newer = { ...mark, frames: 7, at: older.at + blockOf(older).length }
  const bytes = join([new Uint8Array(20).fill(0xff), blockOf(older), blockOf(newer)])
  const find = (tail: Uint8Array) => findLastMark(tail, offset, crc32c)
  t.strictSame(find(bytes), newer)
  t.strictSame(findLastMark(bytes.subarray(30), offset + 30, crc32c), newer, 'in a view')
  t.strictSame(find(bytes.subarray(0, -1)), older, 'the last one is truncated')
  t.strictSame(find(bytes.with(-1, 1)), older, 'the last one is damaged')
  const copy = blockOf({ ...input, data: blockOf(older) })
  t.strictSame(find(join([bytes, copy])), newer, 'a copy inside an input is no mark')
  t.equal(find(first), undefined, 'there is none')
  t.equal(findLastMark(blockOf(mark).subarray(1), mark.at + 1, crc32c), undefined, 'a cut header')
})

t.test('the digests of results have fixed bytes', async (t) => {
  const frames = [[1, 0xffff_ffff], []]
  const bytes = Buffer.from('070000000000 0200 02 01000000 ffffffff 00'.replaceAll(' ', ''), 'hex')
  t.same(encodeResults(7, frames), bytes)
  t.strictSame(decodeResults(bytes), { first: 7, frames })
})
