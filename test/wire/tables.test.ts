/** What tables add to the link, the files and the handshake. */

import t from 'tap'
import {
  handlerKindOf,
  handlerKinds,
  isSameHandler,
  markOfHandler,
  partsOf,
} from '#lib/wire/call-mark.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { blockHeader } from '#lib/wire/journal.js'
import { maxPacketBytes, packetLimit } from '#lib/wire/limits.js'
import { writeMessage } from '#lib/wire/message.js'
import { PacketWriter, packetHeaderBytes, slabRing } from '#lib/wire/packet.js'
import { readMessage } from '#lib/wire/read-message.js'
import { describeDifferences, packetLimitOf } from '#lib/wire/settings.js'
import { rowsEntryIn, storageBlocks, writeStorageEntry } from '#lib/wire/storage-entries.js'

const bytesOf = (hex) => Buffer.from(hex.replaceAll(' ', ''), 'hex')
const frame = {
  stamp: 0,
  kind: 'timer',
  source: '',
  seq: 3,
  data: bytesOf('dd'),
  outcome: bytesOf('aabb'),
}
const frameEnd = '0000 030000000000 02000000 aabb dd'

function written(write, value) {
  const writer = new PacketWriter(1_000)
  write(writer, value)
  return writer.take()
}

t.test('messages have fixed bytes', async (t) => {
  for (const [message, hex] of [
    [
      { type: 'frame', epoch: 1, frameNo: 2, ...frame },
      `10 010000000000 020000000000 0000000000000000 81 ${frameEnd}`,
    ],
    [{ type: 'rows', ask: 1, endsPage: true, bytes: bytesOf('aa') }, '37 010000000000 01 aa'],
  ]) {
    t.same(written(writeMessage, message).subarray(packetHeaderBytes), bytesOf(hex))
    t.same(readMessage(bytesOf(hex)), message)
    t.equal(readMessage(bytesOf(hex).subarray(0, -2)), undefined)
  }
  t.equal(readMessage(bytesOf('37 010000000000 02 aa')), undefined)
})

t.test('entries have fixed bytes', async (t) => {
  for (const [entry, hex] of [
    [
      { type: 'input', position: 2, isMixed: false, ...frame },
      `21 020000000000 0000000000000000 81 00 ${frameEnd}`,
    ],
    [{ type: 'rows', bytes: bytesOf('aa') }, '27 aa'],
  ]) {
    const [body, blocks] = [written(writeStorageEntry, entry), storageBlocks(crc32c)]
    t.same(body.subarray(packetHeaderBytes), bytesOf(hex))
    blocks.push(Buffer.concat([blockHeader(body, crc32c(body)), body]))
    t.same(blocks.next().entries, [entry])
  }
  t.same(rowsEntryIn(bytesOf('ffffffffff aa ff'), 1), bytesOf('02000000 27 aa'))
})

t.test('tables pair with any version of tables, and with init only through migrate', async (t) => {
  const pairs = (a, b, protocol = 4) =>
    describeDifferences(
      { member: 'a', protocol, settings: a },
      { member: 'b', protocol, settings: b },
    ).length === 0
  const [tables, init] = [
    { state: 'tables 1', code: 'x' },
    { state: 'plain', code: 'y' },
  ]
  const migrating = { ...tables, migrate: 'yes' }
  t.ok(pairs({ ...tables, appVersion: '1' }, { ...tables, appVersion: '2' }))
  t.ok(pairs(init, migrating) && pairs(migrating, init))
  t.notOk(pairs(init, tables))
  t.notOk(pairs(init, migrating, 3))
  t.notOk(pairs({ state: 'plain' }, migrating))
  t.notOk(pairs({ ...tables, state: 'tables 2' }, migrating))
  t.same([tables, { inputBytes: '5' }, {}].map(packetLimitOf), [maxPacketBytes, packetLimit(5), 0])
})

t.test('a ring reuses a slab only after all others', async (t) => {
  const slabs = Array.from({ length: 5 }, slabRing(3))
  t.same(
    slabs.map((slab) => slabs.indexOf(slab)),
    [0, 1, 2, 0, 1],
  )
})

t.test("a handler's mark tells its kind, name and input, whatever its counter", async (t) => {
  const markOf = ({ kind = 'command', name = 'a', input = '1', count = 0, checksum }) =>
    markOfHandler({ kind, name }, input, count, checksum)
  t.same(
    handlerKinds.map((kind) => handlerKindOf(markOf({ kind, count: 63 }))),
    handlerKinds,
  )
  t.notOk(partsOf(markOf({ count: 64 })).isRead)
  const others = [{ count: 1 }, { kind: 'done' }, { name: 'b' }, { input: '2' }, { checksum: 1 }]
  t.same(
    others.map((other) => isSameHandler(markOf({}), markOf(other))),
    [true, false, false, false, false],
  )
})

t.test('the mark of a long input depends on both ends and the checksum', async (t) => {
  const text = 'x'.repeat(200)
  const inputs = [
    [`a${text}a`, 1],
    [`b${text}a`, 1],
    [`a${text}b`, 1],
    [`a${text}a`, 2],
  ]
  const marks = inputs.map(([input, sum]) =>
    markOfHandler({ kind: 'command', name: 'n' }, input, 0, sum),
  )
  t.equal(new Set(marks.map(({ low }) => low)).size, inputs.length)
})
