/** A checksum tells which single bit has changed. */

import t from 'tap'
import { crc32c, findFlippedBit } from '#lib/wire/crc32c.js'

t.test('each flipped bit is found, and two are not taken for one', async (t) => {
  const intact = Buffer.from('a short record....')
  intact.writeUInt32LE(crc32c(intact.subarray(0, -4)), intact.length - 4)
  const flipped = (...bits: number[]) => {
    const bytes = Buffer.from(intact)
    for (const bit of bits) bytes[bit >> 3] ^= 1 << (bit & 7)
    return bytes
  }
  const bits = Array.from({ length: 8 * intact.length }, (_, bit) => bit)
  t.same(
    bits.map((bit) => findFlippedBit(flipped(bit))),
    bits,
  )
  t.equal(findFlippedBit(flipped(3, 70)), undefined)
  t.equal(findFlippedBit(intact), undefined)
})
