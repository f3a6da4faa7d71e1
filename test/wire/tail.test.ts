/**
 * The formats of `storage.copies: 2` round-trip and have fixed bytes. Decoders never throw, and accept
 * no damaged block.
 */

import { deepStrictEqual } from 'node:assert/strict'
import t from 'tap'
import { presenceOf } from '#lib/core/presence.js'
import { epochOf, incarnationOf } from '#lib/util/branded.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { checkCompatibility, type Hello } from '#lib/wire/hello.js'
import { decodeLimits, encodeLimits } from '#lib/wire/logged-limits.js'
import { decodePresence, encodePresence } from '#lib/wire/presence.js'
import { twoCopiesSetting } from '#lib/wire/settings.js'
import {
  decodeTailBlocks,
  decodeTailNote,
  encodeTailBlock,
  encodeTailNote,
  hasTailBlock,
  maxPieceBytes,
  maxReadBytes,
  type TailBlock,
  type TailPiece,
  type TailReply,
  tailBlockBytes,
} from '#lib/wire/tail.js'
import {
  decodeWitnessRequest,
  decodeWitnessResponse,
  encodeWitness,
  type WitnessRequest,
  type WitnessResponse,
} from '#lib/wire/witness.js'
import { recovered, recovering } from '../core/disks.js'
import { primary } from '../core/states.js'
import { a, candidate, twoCopies, voter } from '../core/two-copies.js'
import { fc } from '../support/fast-check.js'
import { change, changed, effort } from './changes.js'

const plain = { noNullPrototype: true } as const
const u48 = fc.integer({ min: 0, max: 2 ** 48 - 1 })
const number = fc.integer({ min: 0, max: 2 ** 32 - 1 })
const bytes = fc.uint8Array({ maxLength: 100 })
const point = fc.record({ epoch: u48, frames: u48 }, plain)
const place = fc.record({ file: fc.integer({ min: 1, max: 2 ** 48 - 1 }), offset: u48 }, plain)
const cursor = fc.option(place, { nil: undefined })
const pieceFields = {
  ...{ from: point, end: point, index: fc.integer({ min: 0, max: 65_535 }) },
  ...{ isLast: fc.boolean(), isOpen: fc.boolean(), hasGap: fc.boolean(), bytes },
}
const piece = fc.record(pieceFields, plain)
const request = fc.oneof(
  fc.record({ type: fc.constantFrom('state', 'probe'), epoch: u48 }, plain),
  fc.record({ type: fc.constantFrom('append', 'restart'), epoch: u48, piece }, plain),
  fc.record({ type: fc.constant('read' as const), frames: u48, cursor }, plain),
)
const reply = fc.record(
  {
    ...{ epoch: u48, base: point, end: point, bytes: u48, quotaBytes: u48, silenceMs: u48 },
    ...{ isOpen: fc.boolean(), isWritable: fc.boolean(), isStored: fc.boolean() },
    ...{ hasGap: fc.boolean(), blocks: bytes, cursor },
  },
  plain,
)
const tail = fc.constant('tail' as const)
const requests = fc.oneof(
  fc.record({ type: tail, number, request }, plain),
  fc.record(
    { type: fc.constant('swap' as const), number, expected: bytes, next: bytes, log: point },
    plain,
  ),
)
const responses = fc.record({ type: tail, number, reply }, plain)
const block = fc.record({ no: u48, firstNo: u48, base: point, ...pieceFields }, plain)

const bodyOf = (message: WitnessRequest | WitnessResponse) => encodeWitness(message).subarray(4)
const hex = (data: Uint8Array) => Buffer.from(data).toString('hex')
/** Little-endian u48 numbers below 256. */
const hex48 = (...numbers: number[]) =>
  hex(Uint8Array.from(numbers.flatMap((n) => [n, 0, 0, 0, 0, 0])))
const encoded = (...blocks: TailBlock[]) =>
  Buffer.concat(blocks.map((each) => encodeTailBlock(each, crc32c)))
const decoded = (data: Uint8Array) => [...decodeTailBlocks(data, crc32c)]

/** Views of a packet compare as what they hold. */
function held(value: unknown): unknown {
  if (value instanceof Uint8Array) return hex(value)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, held(part)]))
}

const somePiece: TailPiece = {
  ...{ from: { epoch: 5, frames: 6 }, end: { epoch: 7, frames: 8 }, index: 9 },
  ...{ isLast: true, isOpen: false, hasGap: true, bytes: Uint8Array.of(0xaa, 0xbb) },
}
const pieceHex = `${hex48(5, 6, 7, 8)}090005aabb`
const someBlock: TailBlock = { no: 2, firstNo: 1, base: { epoch: 3, frames: 4 }, ...somePiece }
const someReply: TailReply = {
  ...{ epoch: 1, base: { epoch: 2, frames: 3 }, end: { epoch: 4, frames: 5 } },
  ...{ isOpen: true, isWritable: false, isStored: true, bytes: 6, quotaBytes: 7, silenceMs: 8.9 },
  ...{ hasGap: true, cursor: { file: 9, offset: 10 }, blocks: Uint8Array.of(0xcc) },
}
const append = (given: TailPiece) =>
  bodyOf({ type: 'tail', number: 1, request: { type: 'append', epoch: 2, piece: given } })

t.test('requests, claims and replies round-trip', async (t) => {
  const property = fc.property(requests, responses, (asked, answered) => {
    deepStrictEqual(held(decodeWitnessRequest(bodyOf(asked))), held(asked))
    deepStrictEqual(held(decodeWitnessResponse(bodyOf(answered))), held(answered))
  })
  await t.resolves(fc.assert(property, effort))
})

t.test('a changed message never makes a decoder throw', async (t) => {
  const changes = fc.array(change, { maxLength: 3 })
  const property = fc.property(fc.oneof(requests, responses), changes, (message, made) => {
    decodeWitnessRequest(changed(bodyOf(message), made))
    decodeWitnessResponse(changed(bodyOf(message), made))
  })
  await t.resolves(fc.assert(property, effort))
})

t.test('messages and blocks have fixed bytes', async (t) => {
  t.equal(hex(append(somePiece)), `0d0100000001${hex48(2)}${pieceHex}`)
  t.equal(
    hex(bodyOf({ type: 'tail', number: 1, reply: someReply })),
    `0d01000000${hex48(1, 2, 3, 4, 5)}0d${hex48(6, 7, 8, 9, 10)}cc`,
  )
  const data = encoded(someBlock)
  t.equal(hex(data.subarray(0, 8)), '6870740135000000')
  t.equal(data.readUInt32LE(8), crc32c(data.subarray(12)))
  t.equal(hex(data.subarray(12)), `${hex48(2, 1, 3, 4)}${pieceHex}`)
  t.equal(tailBlockBytes(someBlock), data.length)
  t.equal(hex(encodeTailBlock(someBlock, crc32c, Buffer.alloc(maxReadBytes, 1))), hex(data))
})

t.test('an unknown or truncated request is rejected', async (t) => {
  const body = Buffer.from(append({ ...somePiece, bytes: new Uint8Array(0) }))
  for (let length = 0; length < body.length; length += 1)
    t.equal(decodeWitnessRequest(body.subarray(0, length)), undefined)
  body[5] = 5
  t.equal(decodeWitnessRequest(body), undefined)
})

t.test('the largest piece and reply fit a packet, and a larger piece is rejected', async (t) => {
  const ofSize = (size: number) => ({ ...somePiece, bytes: new Uint8Array(size) })
  t.equal(decodeWitnessRequest(append(ofSize(maxPieceBytes)))?.type, 'tail')
  t.equal(decodeWitnessRequest(append(ofSize(maxPieceBytes + 1))), undefined)
  t.ok(tailBlockBytes(ofSize(maxPieceBytes)) <= maxReadBytes)
  const largest = { ...someReply, blocks: new Uint8Array(maxReadBytes) }
  t.equal(decodeWitnessResponse(bodyOf({ type: 'tail', number: 1, reply: largest }))?.type, 'tail')
})

t.test('blocks round-trip at any offset of a buffer', async (t) => {
  const property = fc.property(fc.array(block, { maxLength: 4 }), bytes, (blocks, before) => {
    const view = Buffer.concat([before, encoded(...blocks)]).subarray(before.length)
    deepStrictEqual(held(decoded(view)), held(blocks))
  })
  await t.resolves(fc.assert(property, effort))
})

t.test('decoding ends before a block that is cut or has a flipped bit', async (t) => {
  const size = tailBlockBytes(someBlock)
  const counts = new Set<number>()
  for (let bit = 8 * size; bit < 16 * size; bit += 1) {
    const data = encoded(someBlock, someBlock, someBlock)
    counts.add(decoded(data.subarray(0, bit >> 3)).length)
    data.writeUInt8(data.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3)
    counts.add(decoded(data).length)
  }
  t.strictSame([...counts], [1])
})

t.test('a block that is shorter than its fields is rejected despite its checksum', async (t) => {
  const data = encoded(someBlock)
  data.writeUInt32LE(50, 4)
  data.writeUInt32LE(crc32c(data.subarray(12, 62)), 8)
  t.strictSame(decoded(data), [])
})

t.test('an intact block is found behind a damaged one', async (t) => {
  const torn = encoded(someBlock).subarray(0, -1)
  t.equal(hasTailBlock(Buffer.concat([torn, encoded(someBlock)]), 1, crc32c), true)
  t.equal(hasTailBlock(Buffer.concat([torn, encoded(someBlock)]), 2, crc32c), false)
  t.equal(hasTailBlock(Buffer.concat([torn, torn]), 1, crc32c), false)
  t.equal(hasTailBlock(new Uint8Array(0), 1, crc32c), false)
})

t.test('the end note has fixed bytes, and a cut or damaged one names no block', async (t) => {
  const note = Buffer.from(encodeTailNote(7, crc32c))
  t.equal(hex(note.subarray(0, 10)), `68706501${hex48(7)}`)
  t.equal(decodeTailNote(note, crc32c), 7)
  for (const [at, byte] of note.entries()) {
    t.equal(decodeTailNote(note.subarray(0, at), crc32c), 0)
    t.equal(decodeTailNote(note.with(at, byte ^ 1), crc32c), 0)
  }
})

t.test('logged limits have fixed bytes, and no other entry is taken for them', async (t) => {
  const limits = { frames: 1, outboxBytes: 2, sources: 3, channels: 4, timers: 5, inFlight: 6 }
  const data = Buffer.from(encodeLimits(limits))
  t.equal(hex(data), `0000000000000100002500000081${hex48(1, 2, 3, 4, 5, 6)}`)
  t.strictSame(decodeLimits(data), limits)
  const large = { ...limits, frames: 2 ** 48 - 1 }
  t.strictSame(decodeLimits(encodeLimits(large)), large)
  t.equal(decodeLimits(data.subarray(0, -1)), undefined)
  t.equal(decodeLimits(Buffer.concat([data, Uint8Array.of(0)])), undefined)
  for (let at = 0; at < 14; at += 1) t.equal(decodeLimits(data.with(at, 0xff)), undefined)
})

t.test('a presence carries the mode in every role, and a ballot', async (t) => {
  const ballot = voter(recovered(), 102, 103)
  const others = [candidate({ stored: recovering }), primary({ twoCopies })]
  for (const said of [ballot, ...others.map((state) => presenceOf(state, a))]) {
    t.equal(said.hasTwoCopies, true)
    t.strictSame(decodePresence(encodePresence(said)), said)
  }
  const data = Buffer.from(encodePresence(ballot))
  t.equal(data.readUInt8(55) & 128, 128)
  t.equal(hex(data.subarray(88, 105)), `${hex48(103)}0000${hex48(102)}000002`)
  t.equal(hex(data.subarray(105, 120)), `${'00'.repeat(7)}${hex48(ballot.ballot.witnessEpoch)}0000`)
  const flagsOf = (own) => encodePresence(presenceOf(primary({ twoCopies: own }), a))[41]
  t.equal(flagsOf({ vote: 0 }), 5)
  t.equal(flagsOf(twoCopies), 5 + 16, 'its history is shared')
})

t.test('a ballot beyond 48 bits is left out', async (t) => {
  const { ballot: _, ...said } = voter(recovered())
  const ballot = { highest: epochOf(2 ** 48), vote: epochOf(1), witnessEpoch: 1 }
  t.strictSame(decodePresence(encodePresence({ ...said, ballot })), said)
})

t.test('a member with two copies pairs only with a version that knows them', async (t) => {
  const helloOf = (member: 'a' | 'b', protocol: number, settings = {}): Hello => ({
    ...{ protocol, oldestProtocol: 1, pair: 'line-4', member, settings },
    incarnation: incarnationOf(7n),
  })
  const own = helloOf('a', 6, twoCopiesSetting)
  const refusal = checkCompatibility(own, helloOf('b', 5))
  t.match(refusal, { code: 'ERR_HOTPAIR_PEER_VERSION', message: /storage\.copies.*"b"/ })
  t.strictSame(checkCompatibility(helloOf('b', 5), own), refusal)
  t.equal(checkCompatibility(own, helloOf('b', 6, twoCopiesSetting)), undefined)
  t.equal(checkCompatibility(own, helloOf('b', 6)), undefined, 'the option changes in a rollout')
  t.equal(checkCompatibility(helloOf('a', 6), helloOf('b', 5)), undefined)
})
