/** A damaged length costs no memory, and a block that is really that long is read. */

import t from 'tap'
import { bodyOf } from '#lib/files/log-file.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { blockHeader, journalStart } from '#lib/wire/journal.js'
import { maxUnverifiedBytes, readJournalEntries } from '#lib/wire/read-journal.js'

function partBlock(bytes: number): Buffer {
  const body = bodyOf({ type: 'part', bytes: Buffer.alloc(bytes, 'abc') })
  return Buffer.concat([blockHeader(body, crc32c(body)), body])
}

/** The sizes of the parts, the bytes read, and the largest buffer that was joined from them. */
function read(file: Buffer) {
  const { concat } = Buffer
  const parts: number[] = []
  const result = { parts, readBytes: 0, joinedBytes: 0 }
  Buffer.concat = (list) => {
    const joined = concat(list)
    result.joinedBytes = Math.max(result.joinedBytes, joined.length)
    return joined
  }
  try {
    const entries = readJournalEntries((at, length) => {
      const bytes = file.subarray(at, at + length)
      result.readBytes += bytes.length
      return bytes
    })
    for (const entry of entries) if (entry.type === 'part') result.parts.push(entry.bytes.length)
  } finally {
    Buffer.concat = concat
  }
  return result
}

const sizes = [10, maxUnverifiedBytes + 1, maxUnverifiedBytes + 2, 20]
const intact = Buffer.concat([journalStart, ...sizes.map(partBlock)])

function withLength(length: number): Buffer {
  const file = Buffer.from(intact)
  file.writeUInt32LE(length, journalStart.length + partBlock(10).length)
  return file
}

t.test('long blocks are read, and verified once', async (t) => {
  const { parts, readBytes } = read(intact)
  t.same(parts, sizes)
  t.ok(readBytes < 2.1 * intact.length)
})

t.test('a damaged length inside the file is found without joining the block', async (t) => {
  const { parts, joinedBytes } = read(withLength(2 * maxUnverifiedBytes))
  t.same(parts, [10])
  t.ok(joinedBytes < maxUnverifiedBytes)
})

t.test('a length beyond the end of the file stops the reading at once', async (t) => {
  const { parts, readBytes } = read(withLength(0xffff_ffff))
  t.same(parts, [10])
  t.ok(readBytes < maxUnverifiedBytes)
})
