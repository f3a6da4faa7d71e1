/** The data link's messages about `storage`: fixed bytes, round trips and invalid input. */

import { deepStrictEqual } from 'node:assert/strict'
import t from 'tap'
import { epochOf, historyId } from '#lib/util/branded.js'
import { writeMessage } from '#lib/wire/message.js'
import { maxU48, PacketWriter, packetHeaderBytes } from '#lib/wire/packet.js'
import { readMessage } from '#lib/wire/read-message.js'
import type { StorageMessage } from '#lib/wire/storage-messages.js'
import { fc } from '../support/fast-check.js'
import { change, changed, effort } from './changes.js'

const history = historyId('0123456789abcdef0123456789abcdef')
const series = historyId('fedcba9876543210fedcba9876543210')
const epoch = epochOf(101)
const position: StorageMessage = {
  ...{ type: 'position', ask: 1, history, series },
  ...{ epoch, processed: 2, logged: 3 },
}

const held = {
  ...{ type: 'held', ask: 1, frames: 3 },
  ...{ areAccepted: false, isUnread: false, hasArbiter: true, isRestored: false },
} as const

/** Other versions read these bytes, so they never change. Spaces separate the fields. */
const golden: readonly (readonly [StorageMessage, string])[] = [
  [{ type: 'durable', epoch, frameNo: 0x0605_0403_0201 }, '24 650000000000 010203040506'],
  [position, `25 010000000000 ${history} ${series} 650000000000 020000000000 030000000000`],
  [{ type: 'log', ask: 1, bytes: Uint8Array.of(0xaa, 0xbb) }, '26 010000000000 aabb'],
  [{ type: 'log-read', ask: 1 }, '27 010000000000'],
  [
    { type: 'end-log', ask: 1, epoch, frameNo: 2, stamp: 3 },
    '28 010000000000 650000000000 020000000000 030000000000',
  ],
  [{ type: 'begin-files', ask: 1, cut: undefined, epochs: [] }, '2e 010000000000 ffffffffffff 00'],
  [
    {
      type: 'begin-files',
      ask: 1,
      cut: 2,
      epochs: [
        { epoch: 3, at: 4 },
        { epoch: 5, at: 6, cause: 'failover' },
      ],
    },
    '2e 010000000000 020000000000 02 030000000000 040000000000 00 050000000000 060000000000 01',
  ],
  [
    {
      type: 'begin-files',
      ask: 1,
      cut: 2,
      epochs: [{ epoch: 3, at: 4, cause: 'override', isUncompared: true }],
    },
    '2e 010000000000 020000000000 01 030000000000 040000000000 03',
  ],
  [{ type: 'files', ask: 1, step: 'save' }, '2f 010000000000 02'],
  [{ type: 'turn', ask: 1, isGrant: true }, '34 010000000000 01'],
  [
    { ...held, history, committed: 2, areAccepted: true, epochs: [{ epoch: 4, at: 5 }] },
    `38 010000000000 ${history} 030000000000 020000000000 05 01 040000000000 050000000000`,
  ],
  [
    { ...held, history, committed: 2, isRestored: true, epochs: [] },
    `38 010000000000 ${history} 030000000000 020000000000 0c 00`,
  ],
  [
    { ...held, history: undefined, committed: undefined, isUnread: true, epochs: [] },
    `38 010000000000 ${'0'.repeat(32)} 030000000000 ffffffffffff 06 00`,
  ],
]

function bodyOf(message: StorageMessage): Uint8Array {
  const writer = new PacketWriter(1_000)
  writeMessage(writer, message)
  return Uint8Array.from(writer.take().subarray(packetHeaderBytes))
}

for (const [message, hex] of golden) {
  const body = Uint8Array.from(Buffer.from(hex.replaceAll(' ', ''), 'hex'))

  t.test(`${message.type} has fixed bytes`, async (t) => {
    t.strictSame(bodyOf(message), body)
    t.strictSame(readMessage(body), message)
  })

  t.test(`${message.type} is rejected with a wrong length`, async (t) => {
    const fixedBytes = body.length - (message.type === 'log' ? message.bytes.length : 0)
    const cuts = Array.from({ length: fixedBytes }, (_, length) => body.subarray(0, length))
    t.strictSame(cuts.filter(readMessage), [])
    if (message.type !== 'log') t.equal(readMessage(Uint8Array.of(...body, 0)), undefined)
  })
}

t.test('a turn that neither asks nor grants is rejected', async (t) => {
  t.equal(readMessage(bodyOf({ type: 'turn', ask: 1, isGrant: false }).fill(2, 7)), undefined)
})

t.test('a position without a history or a series is rejected', async (t) => {
  t.equal(readMessage(bodyOf(position).fill(0, 7, 23)), undefined)
  t.equal(readMessage(bodyOf(position).fill(0, 23, 39)), undefined)
})

t.test('an unknown cause, step or flag is rejected', async (t) => {
  const epochs = [{ epoch: 1, at: 0 }]
  t.equal(
    readMessage(bodyOf({ type: 'begin-files', ask: 1, cut: 0, epochs }).fill(4, -1)),
    undefined,
  )
  t.equal(readMessage(bodyOf({ type: 'files', ask: 1, step: 'save' }).fill(3, -1)), undefined)
  t.equal(readMessage(bodyOf({ ...held, history, epochs: [] }).fill(16, -2, -1)), undefined)
})

t.test('every message round-trips', async (t) => {
  const u48 = fc.integer({ min: 0, max: maxU48 })
  const fields = fc.tuple(u48, u48.map(epochOf), u48, u48, fc.uint8Array({ maxLength: 50 }))
  const property = fc.property(fields, ([ask, epoch, one, two, bytes]) => {
    const messages: readonly StorageMessage[] = [
      { type: 'durable', epoch, frameNo: one },
      { type: 'position', ask, history, series, epoch, processed: one, logged: two },
      { type: 'log', ask, bytes },
      { type: 'log-read', ask },
      { type: 'end-log', ask, epoch, frameNo: one, stamp: two },
    ]
    deepStrictEqual(messages.map(bodyOf).map(readMessage), messages)
  })
  await t.resolves(fc.assert(property, { numRuns: 200 }))
})

t.test('a damaged message is rejected, or read as exactly its bytes', async (t) => {
  const property = fc.property(fc.constantFrom(...golden), change, ([message], damage) => {
    const body = Uint8Array.from(changed(bodyOf(message), [damage]))
    const read = readMessage(body)
    if (read?.type === message.type) deepStrictEqual(bodyOf(read), body)
  })
  await t.resolves(fc.assert(property, effort))
})
