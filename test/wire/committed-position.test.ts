/** The entry with a log's committed position, which earlier releases must ignore. */

import t from 'tap'
import { decodeCommitted, encodeCommitted } from '#lib/wire/committed-position.js'
import { decodeResults, encodeResults } from '#lib/wire/storage-entries.js'
import { decodeLoggedSlice } from '#lib/wire/verification.js'

const entry = encodeCommitted(0x0605_0403_0201)

t.test('it has fixed bytes, and round-trips', async (t) => {
  t.equal(Buffer.from(entry).toString('hex'), '000000000000010000' + '0700000080' + '010203040506')
  t.equal(decodeCommitted(entry), 0x0605_0403_0201)
})

t.test('it is not mistaken for the other contents of a part, nor they for it', async (t) => {
  t.same(decodeResults(entry), { first: 0, frames: [[]] })
  t.equal(decodeLoggedSlice(entry), undefined)
  t.equal(decodeCommitted(encodeResults(1, [])), undefined)
  t.equal(decodeCommitted(encodeResults(1, [[1], [2], [], []])), undefined, 'of the same length')
})
