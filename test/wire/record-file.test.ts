/**
 * Any content round-trips. A truncated, damaged, foreign or newer file is rejected with a reason.
 */

import { deepStrictEqual } from 'node:assert/strict'
import t from 'tap'
import { crc32c } from '#lib/wire/crc32c.js'
import { decodeRecordFile, encodeRecordFile, isDamagedRecordFile } from '#lib/wire/record-file.js'
import { fc } from '../support/fast-check.js'
import { everyFlip } from '../support/flips.js'

const settings = { numRuns: 500 }
const by = fc.constantFrom('witness' as const, 'member' as const)
const pair = fc.string({ minLength: 1, maxLength: 64, unit: 'binary' })

/** `bytes` with the checksum that they should have. */
function sealed(bytes: Buffer): Buffer {
  bytes.writeUInt32LE(crc32c(bytes.subarray(0, -4)), bytes.length - 4)
  return bytes
}

t.test('a record file survives a round trip', async () => {
  await fc.assert(
    fc.property(by, pair, fc.uint8Array({ maxLength: 300 }), (who, name, content) => {
      deepStrictEqual(
        Uint8Array.from(decodeRecordFile(who, name, encodeRecordFile(who, name, content)) as never),
        content,
      )
    }),
    settings,
  )
})

t.test('arbitrary bytes never make the reader throw', async () => {
  await fc.assert(
    fc.property(by, fc.uint8Array({ maxLength: 300 }), (who, bytes) => {
      decodeRecordFile(who, 'line-4', bytes)
    }),
    settings,
  )
})

t.test('a torn, foreign, newer or empty file is refused in words', async (t) => {
  const file = encodeRecordFile('witness', 'line-4', Buffer.alloc(60, 7))
  for (let length = 0; length < file.length; length++) {
    const read = decodeRecordFile('witness', 'line-4', file.subarray(0, length))
    if (typeof read !== 'string') t.fail(`${length} bytes were taken`)
  }
  for (let bit = 0; bit < file.length * 8; bit++) {
    const broken = Buffer.from(file)
    broken[bit >> 3] = (broken[bit >> 3] ?? 0) ^ (1 << (bit & 7))
    if (typeof decodeRecordFile('witness', 'line-4', broken) !== 'string')
      t.fail(`bit ${bit} was not noticed`)
  }
  t.match(
    decodeRecordFile('witness', 'line-4', new Uint8Array(0)),
    /not written by a hotpair witness/,
  )
  t.match(decodeRecordFile('member', 'line-4', file), /not written by a hotpair member/)
  t.match(decodeRecordFile('witness', 'line-4', file.subarray(0, 40)), /truncated or damaged/)
  t.match(decodeRecordFile('witness', 'line-5', file), /belongs to pair "line-4"/)
  const newer = Buffer.from(file)
  newer[8] = 2
  t.match(
    decodeRecordFile('witness', 'line-4', sealed(newer)),
    /format version 2, but only version 1 is supported/,
  )
  t.equal(
    (
      decodeRecordFile(
        'witness',
        'line-4',
        encodeRecordFile('witness', 'line-4', new Uint8Array(0)),
      ) as Uint8Array
    ).length,
    0,
  )
})

t.test('damage differs from a foreign file and from a later version', async (t) => {
  const file = Buffer.from(encodeRecordFile('witness', 'line-4', Buffer.alloc(60, 7)))
  const damaged = [
    ...everyFlip(file),
    ...Array.from(file, (_, length) => file.subarray(0, length)),
    Buffer.alloc(file.length),
    Buffer.from(file).fill(0xa5, 10),
  ]
  t.same(
    damaged.filter((bytes) => !isDamagedRecordFile('witness', bytes)),
    [],
  )
  const newer = () => Buffer.from(file).fill(2, 8, 9)
  const others = [
    file,
    sealed(newer()),
    Buffer.concat([sealed(newer()), Buffer.from('another trailer')]),
    encodeRecordFile('witness', 'line-5', new Uint8Array(0)),
    encodeRecordFile('member', 'line-4', new Uint8Array(0)),
    Buffer.from('{ "epoch": 1 }'),
  ]
  t.same(
    others.filter((bytes) => isDamagedRecordFile('witness', bytes)),
    [],
  )
})
