/** The entry that stands in for a vote file, which earlier releases must ignore. */

import t from 'tap'
import { historyFromBytes } from '#lib/wire/fields.js'
import { decodeFolders, encodeFolders } from '#lib/wire/logged-folders.js'
import { decodeResults, encodeResults } from '#lib/wire/storage-entries.js'
import { decodeLoggedSlice } from '#lib/wire/verification.js'

const history = historyFromBytes(Buffer.alloc(16, 0xab))
const values = { folders: { a: 1, b: 0x0605_0403_0201, witness: 3 }, history }
const entry = encodeFolders('b', values)

t.test('it has fixed bytes, and round-trips', async (t) => {
  const [head, epochs] = ['000000000000010000240000008201', '010000000000010203040506030000000000']
  t.equal(Buffer.from(entry).toString('hex'), head + epochs + 'ab'.repeat(16))
  for (const each of [values, { ...values, history: undefined }])
    t.strictSame(decodeFolders('a', encodeFolders('a', each)), each)
})

t.test("a member ignores its peer's entry", async (t) => {
  t.equal(decodeFolders('a', entry), undefined)
})

t.test('it is not mistaken for the other contents of a part, nor they for it', async (t) => {
  t.same(decodeResults(entry), { first: 0, frames: [[]] })
  t.equal(decodeLoggedSlice(entry), undefined)
  t.equal(decodeFolders('b', encodeResults(1, [])), undefined)
  t.equal(decodeFolders('b', encodeResults(1, [Array(10).fill(1)])), undefined, 'of equal length')
})
