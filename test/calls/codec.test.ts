/** Values survive the codec, and no input makes a decoder do worse than throw. */

import { deepStrictEqual } from 'node:assert'
import t from 'tap'
import { encodeCalls, encodeReplies } from '#lib/calls/call-writer.js'
import { Codec } from '#lib/calls/codec.js'
import {
  fieldsOfCalls,
  packTexts,
  readFailure,
  readRequest,
  readResponse,
} from '#lib/calls/messages.js'
import { checkStructure } from '#lib/calls/structure.js'
import { attempt } from '#lib/util/attempt.js'
import { fc } from '../support/fast-check.js'

t.setTimeout(900_000)
const codec = new Codec()
const runs = { numRuns: Number(process.env.RUNS ?? 1_000) }

const text = fc.string({ unit: 'grapheme' })
const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.oneof(
      text,
      fc.boolean(),
      fc.constant(null),
      fc.double().filter((n) => !Object.is(n, -0)),
    ),
    fc.oneof(fc.bigInt(), fc.maxSafeInteger(), fc.date({ noInvalidDate: true })),
    fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    fc.array(tie('value')),
    fc.dictionary(
      text.filter((key) => key !== '__proto__'),
      tie('value'),
      { noNullPrototype: true },
    ),
    fc.array(fc.tuple(tie('value'), tie('value'))).map((entries) => new Map(entries)),
    fc.array(tie('value')).map((items) => new Set(items)),
  ),
}))

/** `bytes` with a few of them changed, and perhaps cut short. */
const damaged = (valid) =>
  fc
    .tuple(valid, fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 }), fc.nat(3))
    .map(([bytes, changes, cut]) => {
      const copy = Buffer.from(bytes)
      for (const [at, byte] of changes) copy[at % copy.length] = byte
      return copy.subarray(0, Math.max(0, copy.length - (cut === 3 ? 1 : 0)))
    })
const packed = (each) => Buffer.from(codec.messages.encode(each))

t.test('every supported value comes back equal, and encodes the same again', async (t) => {
  const { deepStrictEqual, equal } = await import('node:assert')
  const property = fc.property(value, (original) => {
    const encoded = codec.encode(original)
    deepStrictEqual(codec.decode(encoded), original)
    equal(codec.encode(codec.decode(encoded)), encoded)
  })
  await t.resolves(fc.assert(property, runs))
})

t.test('the formats are fixed, because snapshots and journals hold them', async (t) => {
  t.same(
    [undefined, { a: [1] }, 255n, new Map([[1, new Set([new Date(0)])]])].map((each) =>
      codec.encode(each),
    ),
    [
      '',
      '{"a":[1]}',
      '#1QFmZg==',
      `#${Buffer.from('d803' + '9201' + 'c70b04' + '91' + 'd702' + '0000000000000000', 'hex').toString('base64')}`,
    ],
  )
})

t.test('depth is limited alike when encoding and decoding', async (t) => {
  for (const wrap of [(x) => [x], (x) => ({ x }), (x) => new Set([x]), (x) => new Map([[x, 1n]])]) {
    const nested = (depth) => (depth === 0 ? 0 : wrap(nested(depth - 1)))
    t.same(codec.decode(codec.encode(nested(64))), nested(64))
    t.throws(() => codec.encode(nested(65)), RangeError)
  }
  const circular = new Map()
  t.throws(() => codec.encode(circular.set(1, [circular])), RangeError)
  t.throws(() => checkStructure(Buffer.from(`${'d403'.repeat(50_000)}00`, 'hex')), /malformed/)
})

t.test('the decoder reads every input that passes the structure check', async (t) => {
  const inputs = fc.oneof(fc.uint8Array(), damaged(value.map(packed)))
  const property = fc.property(inputs, (bytes) => {
    try {
      checkStructure(bytes)
    } catch (error) {
      return /malformed|nested/.test(error.message)
    }
    try {
      codec.messages.decode(bytes)
      return true
    } catch (error) {
      // Only contents may still be wrong: a key, or the payload of an extension.
      return /key|malformed/.test(error.message)
    }
  })
  await t.resolves(fc.assert(property, runs))
})

t.test('a damaged message is refused, or has the declared types', async (t) => {
  const isText = (each) => typeof each === 'string'
  const messages = [
    packed([2, 'client', 7, 0, 1, [0, 'add', 'key', 1, 'get', ''], ...packTexts(['1', '"é"'])]),
    packed([5, 1, 'topic', 'history', 3]),
    packed([3, 7, 0, 1, ...packTexts(['1', '!{"code":"x","message":"y"}'])]),
    packed([5, 1, 2, 3, ...packTexts(['1'])]),
  ]
  const isTyped = (field) =>
    isText(field) ||
    typeof field === 'boolean' ||
    (Number.isSafeInteger(field) && field >= 0) ||
    (field?.constructor === Object && Object.values(field).every(isTyped)) ||
    (Array.isArray(field) && field.every(isTyped))
  const property = fc.property(damaged(fc.constantFrom(...messages)), (bytes) =>
    [readRequest, readResponse].every((read) => {
      try {
        return isTyped(read(codec, bytes))
      } catch (error) {
        return !(error instanceof TypeError)
      }
    }),
  )
  await t.resolves(fc.assert(property, { numRuns: 5 * runs.numRuns }))
  t.match(readFailure(codec, '!{"code":"NEW","message":"m"}'), {
    code: 'ERR_HOTPAIR_CLIENT_PROTOCOL',
    outcome: 'unknown',
  })
})

const count = fc.oneof(fc.nat(300), fc.nat(70_000), fc.nat(), fc.maxSafeNat())
const name = fc.oneof(fc.string({ maxLength: 64, size: 'max' }), fc.string({ unit: 'binary' }))
/** Around the sizes at which a header grows, or a message leaves the writer's buffer. */
const payload = fc.oneof(
  text,
  fc
    .tuple(fc.constantFrom('x', '€'), fc.constantFrom(48, 86, 255, 256, 65_535, 65_536, 86_000))
    .map(([character, length]) => character.repeat(length)),
)
const listOf = (item) =>
  fc.oneof(
    fc.array(item(payload), { maxLength: 2 }),
    fc.array(item(name), { maxLength: 20, size: 'max' }),
  )
const callWith = (args) =>
  fc.record(
    { kind: fc.nat(3), name, key: name, args, caller: name },
    { requiredKeys: ['kind', 'name', 'key', 'args'], noNullPrototype: true },
  )

t.test('calls and replies have the bytes of the library, and are read back', async (t) => {
  const parts = [name, count, count, listOf(callWith), listOf((each) => each)]
  const property = fc.property(...parts, (client, session, first, calls, replies) => {
    const request = { type: 'calls', client, session, unanswered: 0, first, calls }
    const sent = Buffer.from(encodeCalls(codec, request))
    deepStrictEqual(sent, packed(fieldsOfCalls(request)))
    deepStrictEqual(readRequest(codec, sent), request)
    const response = { type: 'replies', session, first, isCheap: true, replies, waitedMs: first }
    const answered = encodeReplies(codec, response).slice()
    deepStrictEqual(
      Buffer.from(answered),
      packed([3, session, first, 1, ...packTexts(replies), first]),
    )
    deepStrictEqual(readResponse(codec, answered), response)
  })
  await t.resolves(fc.assert(property, { numRuns: runs.numRuns / 10 }))
})

t.test('a request that is accepted means the same to the library', async (t) => {
  const fields = [2, 'client', 2 ** 40, 0, 300, [0, 'add', 'é'], ...packTexts(['1'])]
  const valid = fc.constantFrom(packed(fields), packed([...fields, '"me"', { later: [1] }]))
  const property = fc.property(damaged(valid), (bytes) => {
    const request = attempt(() => readRequest(codec, bytes))
    if (request?.type !== 'calls') return
    deepStrictEqual(fieldsOfCalls(request).slice(0, 7), codec.messages.decode(bytes).slice(0, 7))
  })
  await t.resolves(fc.assert(property, { numRuns: 2 * runs.numRuns }))
  for (const five of ['cc05', 'd10005', 'ca40a00000'])
    t.equal(readRequest(codec, Buffer.from(`9206${five}`, 'hex')).id, 5)
})

t.test('short values are exactly JSON', async (t) => {
  const short = fc.string({
    unit: fc.constantFrom(...'"""0019\\ -a\né'),
    minLength: 1,
    maxLength: 4,
  })
  const property = fc.property(short, (each) => {
    deepStrictEqual(codec.encode(each), JSON.stringify(each))
    deepStrictEqual(
      attempt(() => codec.decode(each)),
      attempt(() => JSON.parse(each)),
    )
  })
  await t.resolves(fc.assert(property, runs))
  t.equal(codec.encode(-0), '0')
})
