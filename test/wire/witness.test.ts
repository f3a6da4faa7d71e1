/**
 * Witness messages round-trip. Decoders never throw, and reject invalid input and unknown error
 * codes.
 */

import { deepStrictEqual, strictEqual } from 'node:assert/strict'
import t from 'tap'
import { encodeRecord, maxHolders } from '#lib/wire/record.js'
import {
  decodeWitnessRequest,
  decodeWitnessResponse,
  encodeWitness,
  maxWitnessPacketBytes,
  type WitnessRequest,
  type WitnessResponse,
} from '#lib/wire/witness.js'
import { recordOf, records } from '../arbiter/records.js'
import { fc } from '../support/fast-check.js'

const settings = { numRuns: 500 }
const number = fc.integer({ min: 0, max: 2 ** 32 - 1 })
const record = fc.oneof(fc.constant(new Uint8Array(0)), records.map(encodeRecord))
const pair = fc.string({ minLength: 1, maxLength: 64, unit: 'binary' })
const reason = {
  code: fc.constantFrom('ERR_HOTPAIR_ARBITER_RECORD' as const, 'ERR_HOTPAIR_PEER_PAIR' as const),
  message: fc.string({ maxLength: 100, unit: 'binary' }),
}
const plain = { noNullPrototype: true } as const

const questions: fc.Arbitrary<WitnessRequest> = fc.oneof(
  fc.record(
    {
      type: fc.constant('ask' as const),
      protocol: fc.integer({ min: 0, max: 65_535 }),
      pair,
      member: fc.constantFrom('a' as const, 'b' as const),
    },
    plain,
  ),
  fc.record({ type: fc.constant('read' as const), number }, plain),
  fc.record({ type: fc.constant('swap' as const), number, expected: record, next: record }, plain),
)
const answers: fc.Arbitrary<WitnessResponse> = fc.oneof(
  fc.constant({ type: 'welcome' } as const),
  fc.record({ type: fc.constant('refuse' as const), ...reason }, plain),
  fc.record({ type: fc.constant('record' as const), number, record }, plain),
  fc.record({ type: fc.constantFrom('swapped', 'pinged'), number }, plain),
  fc.record({ type: fc.constant('failed' as const), number, ...reason }, plain),
)

const bodyOf = (message: WitnessRequest | WitnessResponse) => encodeWitness(message).subarray(4)
// Views of a packet compare as what they hold.
const held = (message: object | undefined) =>
  message &&
  Object.fromEntries(
    Object.entries(message).map(([key, value]) => [
      key,
      value instanceof Uint8Array ? Buffer.from(value).toString('hex') : value,
    ]),
  )

t.test('messages round-trip, and decode only in their own direction', async () => {
  await fc.assert(
    fc.property(questions, (said) => {
      deepStrictEqual(held(decodeWitnessRequest(bodyOf(said))), held(said))
      strictEqual(decodeWitnessResponse(bodyOf(said)), undefined)
    }),
    settings,
  )
  await fc.assert(
    fc.property(answers, (said) => {
      deepStrictEqual(held(decodeWitnessResponse(bodyOf(said))), held(said))
      strictEqual(decodeWitnessRequest(bodyOf(said)), undefined)
    }),
    settings,
  )
})

t.test('cut short, or with a byte too many, it is nothing', async () => {
  await fc.assert(
    fc.property(fc.oneof(questions, answers), (said) => {
      const body = bodyOf(said)
      for (let length = 0; length < body.length; length++) {
        strictEqual(decodeWitnessRequest(body.subarray(0, length)), undefined)
        strictEqual(decodeWitnessResponse(body.subarray(0, length)), undefined)
      }
      const longer = Buffer.concat([body, Buffer.from([0])])
      strictEqual(decodeWitnessRequest(longer), undefined)
      strictEqual(decodeWitnessResponse(longer), undefined)
    }),
    { ...settings, numRuns: 100 },
  )
})

t.test('arbitrary bytes never make the reader throw', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), fc.integer({ min: 0, max: 9 }), (body, type) => {
      body[0] = type
      decodeWitnessRequest(body)
      decodeWitnessResponse(body)
    }),
    settings,
  )
})

t.test('the largest messages fit into a packet, and a long sentence is cut', async (t) => {
  const inSync = Array.from({ length: maxHolders }, (_, index) => {
    return { member: 'a', incarnation: BigInt(index + 1) } as never
  })
  const bytes = encodeRecord({ ...recordOf({}), inSync })
  const swap = encodeWitness({ type: 'swap', number: 1, expected: bytes, next: bytes })
  t.ok(swap.length < maxWitnessPacketBytes)
  encodeWitness({ type: 'ask', protocol: 1, pair: '\u{1f600}'.repeat(64), member: 'b' })
  const message = `x${'\u{1f600}'.repeat(400)}`
  const body = bodyOf({ type: 'failed', number: 1, code: 'ERR_HOTPAIR_ARBITER_RECORD', message })
  const read = decodeWitnessResponse(body)
  t.match(read, { type: 'failed' })
  t.ok(read?.type === 'failed' && message.startsWith(read.message) && read.message.length > 200)
})

t.test('a code that no witness has is none', async (t) => {
  const refuse = bodyOf({ type: 'refuse', code: 'ERR_HOTPAIR_PEER_PAIR', message: '' })
  const forge = (code: string) =>
    decodeWitnessResponse(
      Buffer.from(Buffer.from(refuse).toString('latin1').replace('PEER_PAIR', code)),
    )
  t.ok(forge('PEER_PAIR'))
  t.notOk(forge('PEER_PAIX'))
  const closed = Buffer.from(bodyOf({ type: 'refuse', code: 'ERR_HOTPAIR_CLOSED', message: '' }))
  t.notOk(decodeWitnessResponse(closed), 'one of another part')
})

t.test('a ping and its answer decode in both directions', async (t) => {
  for (const type of ['ping', 'pong'] as const) {
    const body = bodyOf({ type, number: 7 })
    for (const decode of [decodeWitnessRequest, decodeWitnessResponse]) {
      t.strictSame(decode(body), { type, number: 7 })
      t.equal(decode(body.subarray(0, -1)), undefined)
    }
  }
})
