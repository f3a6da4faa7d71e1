/** The messages and log entries by which states are compared by value. */

import t from 'tap'
import { packetLimit } from '#lib/wire/limits.js'
import { writeMessage } from '#lib/wire/message.js'
import { PacketWriter } from '#lib/wire/packet.js'
import { readMessage } from '#lib/wire/read-message.js'
import { decodeResults, encodeResults } from '#lib/wire/storage-entries.js'
import { decodeLoggedSlice, encodeLoggedSlice, maxRepeats } from '#lib/wire/verification.js'

const writer = new PacketWriter(packetLimit(1))
const slice = { slice: { index: 2, work: 3_072 }, digest: 2n ** 63n + 5n, repeats: [4, 1] }
const compare = { type: 'compare', checkNo: 3, epoch: 7, frameNo: 9, scope: 'data', ...slice }

function bodyOf(message) {
  writeMessage(writer, message)
  return Uint8Array.from(writer.take().subarray(4))
}

t.test('messages are read as written, and refused if cut short', async (t) => {
  const others = [{ type: 'verified', checkNo: 3 }, { type: 'diverged' }, { type: 'offer-load' }]
  for (const message of [compare, ...others]) {
    t.strictSame(readMessage(bodyOf(message)), message)
    t.equal(readMessage(bodyOf(message).subarray(0, -1)), undefined)
  }
  t.equal(readMessage(bodyOf(compare).fill(9, 19, 20)), undefined, 'an unknown scope')
  const largest = bodyOf({ ...compare, repeats: Array(maxRepeats).fill(1) })
  t.equal(readMessage(largest).repeats.length, maxRepeats, 'the smallest packet limit suffices')
})

t.test('a logged slice is told from results, and release 0.3.0 ignores it', async (t) => {
  const logged = { position: 12, isLast: true, ...slice }
  const bytes = encodeLoggedSlice(writer, logged)
  t.strictSame(decodeLoggedSlice(bytes), logged)
  t.strictSame(decodeResults(bytes), { first: 0, frames: [[]] })
  t.equal(decodeLoggedSlice(encodeResults(1, [[]])), undefined)
  t.equal(decodeLoggedSlice(bytes.subarray(0, -1)), undefined)
  t.equal(decodeLoggedSlice(bytes.fill(2, 13, 14)), undefined, 'a later version')
})
