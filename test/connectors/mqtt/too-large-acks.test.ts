/** The rewriting of mosquitto's answer to a message above its `message_size_limit`. */

import t from 'tap'
import { TooLargeAcks } from '#lib/connectors/mqtt/too-large-acks.js'

const streamWith = (reason) =>
  Buffer.concat([
    // A packet with a two-byte length, whose body looks like such answers.
    Buffer.of(0x20, 0x82, 1),
    Buffer.alloc(130, Buffer.of(0x40, 3, 0x95, 0x95, 0x95)),
    Buffer.of(0xd0, 0),
    Buffer.of(0x40, 2, 0, 0x95),
    Buffer.of(0x40, 3, 0, 2, 0x87),
    Buffer.of(0x40, 3, 1, 3, reason),
    Buffer.of(0x40, 4, 0, 4, reason, 0),
    Buffer.of(0xe0, 1, 0x95),
  ])

t.test('only that reason changes, wherever the chunks end', async (t) => {
  for (const size of [1, 2, 3, 7, 1_000]) {
    const [acks, stream] = [new TooLargeAcks(), streamWith(0x95)]
    for (let at = 0; at < stream.length; at += size) acks.rewrite(stream.subarray(at, at + size))
    t.same(stream, streamWith(0x80))
    t.same(
      [0x95, 2, 259, 4, 4, undefined].map((packetId) => acks.take(packetId)),
      [false, false, true, true, false, false],
    )
  }
})
