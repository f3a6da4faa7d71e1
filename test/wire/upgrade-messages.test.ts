/** The messages between members whose code or settings differ: fixed bytes and invalid input. */

import t from 'tap'
import { writeMessage } from '#lib/wire/message.js'
import { PacketWriter, packetHeaderBytes } from '#lib/wire/packet.js'
import { readMessage } from '#lib/wire/read-message.js'

const relay = { type: 'relay', isRequest: true, connection: 2, action: 'last-part' }

/** Other versions read these bytes, so they never change. Spaces separate the fields. */
const golden = [
  [
    { type: 'results', epoch: 101, frames: [{ frameNo: 3, digests: [1, 0xffff_ffff] }] },
    '29 650000000000 0100 030000000000 02 01000000 ffffffff',
  ],
  [{ type: 'differs', ask: 1 }, '2a 010000000000'],
  [{ type: 'names', names: ['ab', 'é'], isLast: true }, '2b 01 0200 02006162 0200c3a9'],
  [{ type: 'arbiter', identity: 'none' }, '2c 0400 6e6f6e65'],
  [{ ...relay, bytes: Uint8Array.of(0xaa) }, '2d 01 020000000000 02 aa'],
]

function bodyOf(message): Uint8Array {
  const writer = new PacketWriter(1_000)
  writeMessage(writer, message)
  return Uint8Array.from(writer.take().subarray(packetHeaderBytes))
}

for (const [message, hex] of golden) {
  const body = Uint8Array.from(Buffer.from(hex.replaceAll(' ', ''), 'hex'))

  t.test(`${message.type} has fixed bytes, and is rejected with a wrong length`, async (t) => {
    t.strictSame(bodyOf(message), body)
    t.strictSame(readMessage(body), message)
    const fixedBytes = body.length - (message.bytes?.length ?? 0)
    const cuts = Array.from({ length: fixedBytes }, (_, length) => body.subarray(0, length))
    t.strictSame(cuts.filter(readMessage), [])
    if (!message.bytes) t.equal(readMessage(Uint8Array.of(...body, 0)), undefined)
  })
}

t.test('an unknown action or type is rejected', async (t) => {
  t.equal(readMessage(bodyOf({ ...relay, bytes: new Uint8Array() }).fill(4, 8)), undefined)
  t.equal(readMessage(Uint8Array.of(46)), undefined)
})
