/** The messages that confirm reads or concern long queries or the archive: fixed bytes, and wrong lengths. */

import t from 'tap'
import { writeMessage } from '#lib/wire/message.js'
import { PacketWriter, packetHeaderBytes } from '#lib/wire/packet.js'
import { readMessage } from '#lib/wire/read-message.js'

for (const [message, hex] of [
  [{ type: 'ask-index', epoch: 3, ask: 258 }, '35 030000000000 020100000000'],
  [{ type: 'index', epoch: 3, ask: 1, frameNo: 9 }, '36 030000000000 010000000000 090000000000'],
  [
    { type: 'long-queries', isAtRisk: true, digests: [1], forgotten: [258] },
    '39 01 01 01000000 01 02010000',
  ],
  [
    { type: 'long-claim', id: 258, action: 'answer', text: 'q', bytes: Buffer.of(7) },
    '3a 020100000000 04 0100 71 01000000 07',
  ],
  [{ type: 'archive', hasArchive: true, id: 'ab' }, '3b 01 0200 6162'],
]) {
  t.test(`${message.type} has fixed bytes and a fixed length`, async (t) => {
    const body = Buffer.from(hex.replaceAll(' ', ''), 'hex')
    const writer = new PacketWriter(100)
    writeMessage(writer, message)
    t.ok(body.equals(writer.take().subarray(packetHeaderBytes)))
    t.strictSame(readMessage(body), message)
    t.equal(readMessage(body.subarray(0, -1)), undefined)
    t.equal(readMessage(Uint8Array.of(...body, 0)), undefined)
  })
}
