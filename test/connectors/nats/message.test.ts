/** Where and when the broker stored a message, from a delivery and from a direct read. */

import t from 'tap'
import { placementIn, placementOf } from '#lib/connectors/nats/message.js'

t.test('every form of the reply subject agrees with the stored message', async (t) => {
  const expected = { seq: 9_007_199_254, time: 1_798_506_604_000_120, tag: 120_300 }
  const numbers = '1.9007199254.3.1798506604000120300.0'
  for (const reply of [
    `$JS.ACK.7.8.${numbers}`,
    `$JS.ACK._.5.7.8.${numbers}`,
    `$JS.ACK.hub.hash.IN.consumer.${numbers}.token`,
  ]) {
    t.strictSame(placementIn(reply), expected, reply)
  }
  const stored = { seq: expected.seq, timestamp: '2026-12-29T01:10:04.0001203Z' }
  t.strictSame(placementOf(stored), expected)
})
