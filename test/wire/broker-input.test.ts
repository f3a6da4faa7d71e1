/** Inputs from connectors: their stored format, their sources, and output totals. */

import t from 'tap'
import { createMachine } from '#lib/server/machine/create.js'
import { DedupTable } from '#lib/server/replica/dedup.js'
import { Replica } from '#lib/server/replica/replica.js'
import { openReferenceOutbox } from '#lib/sim/outbox.js'
import {
  brokerTimeOf,
  firstSeqOf,
  isForwardable,
  packMessage,
  packSkipped,
  previousTimeOf,
  sourceKindOf,
  unpackMessage,
  withoutMetadata,
} from '#lib/wire/broker-input.js'

const stream = '$hotpair/stream/7/1/0/IN'
const messageSource = (id) => `$hotpair/message/${id}`
const hex = (data) => Buffer.from(data).toString('hex')
const packed = (text, changes = {}) =>
  packMessage({ topic: 't', payload: Buffer.from(text), ...changes }, 100)
const historyOf = (number) => String(number).padStart(32, '0')

t.test('the stored format is fixed', async (t) => {
  const message = { topic: 'é/x', payload: Buffer.from([0, 255]), isRetained: true }
  const bytes = '01' + '01020304' + '0004' + 'c3a92f78' + '00ff'
  t.equal(hex(packMessage({ ...message, tag: 0x01020304 }, 13)), bytes)
  t.strictSame(unpackMessage(new Uint8Array(Buffer.from(`ee${bytes}`, 'hex')).subarray(1)), message)
  t.equal(hex(packMessage({ topic: '', payload: new Uint8Array() }, 7)), '00000000000000')
  t.equal(hex(packSkipped('no')), '020000000000006e6f')
  t.equal(unpackMessage(Buffer.from('020000000000006e6f', 'hex')), 'no')
})

t.test('metadata has a fixed format, and precedes an unchanged message', async (t) => {
  const message = { topic: 't', payload: Buffer.from('x'), isRetained: false }
  const metadata = { time: 2, previousTime: 1, headers: { a: 'é' } }
  const data = packMessage(message, 40, metadata)
  const times = '4000000000000000' + '3ff0000000000000'
  t.equal(hex(data), `06${times}0000000a${hex('{"a":"é"}')}${hex(packed('x'))}`)
  t.equal(packMessage(message, 39, metadata), undefined)
  t.strictSame(unpackMessage(data), { ...message, headers: metadata.headers })
  t.strictSame(unpackMessage(packMessage(message, 30, { time: 2 })), message)
  t.equal(unpackMessage(packSkipped('no', { time: 2 })), 'no')
  t.strictSame([data, packed('x')].map(brokerTimeOf), [2, undefined])
  const all = [data, packed('x'), packSkipped('no', { time: 2 })]
  t.strictSame(all.map(previousTimeOf), [1, undefined, undefined])
  t.equal(hex(withoutMetadata(stream, data)), hex(packed('x')))
  t.equal(withoutMetadata('sender', data), data)
  for (const damaged of [data.subarray(0, 5), data.subarray(0, 28), data.with(21, 0)]) {
    t.type(unpackMessage(damaged), 'string')
  }
})

t.test('a message that does not fit is not packed', async (t) => {
  t.equal(packed('x'.repeat(92))?.length, 100)
  t.equal(packed('x'.repeat(93)), undefined)
  t.equal(packMessage({ topic: 'x'.repeat(65_536), payload: Buffer.alloc(0) }, 1e6), undefined)
  t.ok(packSkipped('€'.repeat(10_000)).length <= 4_096, 'a placeholder fits the smallest limit')
})

t.test('malformed data gives a reason', async (t) => {
  for (const bytes of ['', '00', '000000000000', '0000000000000261', '0200000000ffff']) {
    t.type(unpackMessage(Buffer.from(bytes, 'hex')), 'string', bytes || 'empty')
  }
})

t.test('the name of a source gives its kind', async (t) => {
  const names = ['', 's', '$hotpair/other', stream, messageSource('x')]
  t.strictSame(names.map(sourceKindOf), ['sender', 'sender', 'sender', 'stream', 'message'])
  t.strictSame([stream, '$hotpair/stream/x'].map(firstSeqOf), [7, 1])
  t.strictSame(
    names.map((name) => isForwardable(name, 7)),
    [true, true, true, false, false],
  )
  t.equal(isForwardable(stream, 8), true)
})

t.test('a stream begins with the number in its name', async (t) => {
  const sources = new DedupTable(2)
  for (const seq of [6, 8])
    t.strictSame(sources.classify(stream, seq), { type: 'gap', expected: 7 })
  t.strictSame(sources.classify(stream, 7), { type: 'next' })
})

t.test("a stream's message must follow the accepted one, also after a rollback", async (t) => {
  const sources = new DedupTable(2)
  const stored = (time, previousTime) => packSkipped('', { time, previousTime })
  const verdicts = (seq, ...all) => all.map((data) => sources.classify(stream, seq, data).type)
  sources.record(stream, 7, 1, stored(70))
  t.strictSame(verdicts(8, stored(80, 70), stored(81, 71)), ['next', 'gap'])
  t.strictSame(verdicts(8, stored(80), packed('x')), ['next', 'next'], 'no time to compare')
  const frame = { source: stream, seq: 8, frameNo: 2, data: stored(80, 70) }
  sources.record(stream, 8, 2, frame.data)
  t.strictSame(verdicts(9, stored(90, 80), stored(91, 70)), ['next', 'gap'])
  sources.markDiscarded([frame])
  sources.rollBackDiscarded(1)
  t.strictSame(verdicts(8, stored(81, 70), stored(81, 80)), ['next', 'gap'])
  sources.record(stream, 8, 2, packed('x'))
  t.strictSame(verdicts(9, stored(91, 81)), ['next'], 'the accepted one has no time')
})

t.test(
  "a stream's reused number is a fault, unless the duplicate is the older message",
  async (t) => {
    const stored = (text, time) =>
      packMessage({ topic: 't', payload: Buffer.from(text) }, 100, time && { time })
    for (const [accepted, duplicate, count] of [
      [1, 2, 1],
      [2, 1, 0],
      [undefined, 1, 1],
      [1, undefined, 1],
    ]) {
      const faults = []
      const sources = new DedupTable(2, ({ code }) => faults.push(code))
      sources.record(stream, 7, 1, stored('x', accepted))
      sources.checkDuplicate(stream, 7, stored('y', duplicate))
      t.strictSame(faults, Array(count).fill('ERR_HOTPAIR_SEQ_REUSED'), `${accepted}, ${duplicate}`)
    }
  },
)

t.test('streams are never evicted, and evict no sender', async (t) => {
  const sources = new DedupTable(1)
  const streams = ['A', 'B', 'C'].map((name) => `$hotpair/stream/1/1/0/${name}`)
  sources.record('s', 1, 1)
  for (const name of streams) sources.record(name, 1, 2)
  t.equal(sources.archive.rows().length, 0)
  for (let at = 0; at < 40_000; at += 1) sources.record(`s${at}`, 1, 3 + at)
  t.equal(sources.position('s'), undefined, 'the archive has forgotten the sender')
  t.strictSame(sources.streams(), streams)
  t.strictSame(sources.classify(streams[0], 1), { type: 'known', frameNo: 2, isNewest: true })
})

t.test('old message IDs are forgotten without touching the senders', async (t) => {
  const sources = new DedupTable(2)
  sources.record('s', 5, 1)
  t.equal(sources.hasMessages, false)
  for (const id of [1, 2, 3]) sources.record(messageSource(id), 1, 1 + id, packed('x'))
  t.strictSame(
    [1, 2, 3].map((id) => sources.classify(messageSource(id), 1).type),
    ['next', 'known', 'known'],
  )
  t.strictSame([sources.hasMessages, sources.size, sources.position('s')], [true, 3, 5])
  t.equal(sources.archive.rows().length, 0)
})

t.test('a checksum covers the tag, but not the retained flag', async (t) => {
  const sources = new DedupTable(2)
  sources.record(messageSource(1), 1, 1, packed('x'))
  t.equal(sources.differs(messageSource(1), 1, packed('x', { isRetained: true })), false)
  t.equal(sources.differs(messageSource(1), 1, packed('y')), true)
  for (const seq of [7, 8]) sources.record(stream, seq, seq, packed('x', { tag: seq }))
  t.equal(sources.differs(stream, 8, packed('x', { tag: 8 })), false)
  t.equal(sources.differs(stream, 8, packed('x', { tag: 9 })), true)
})

/** Sends each input's topic and data to the channel `c`. */
function createReplica(faults = []) {
  const app = {
    init: () => ({}),
    process: (_, { topic, data }, ctx) =>
      ctx.send(Buffer.from(`${topic}${data}`), { channel: 'c' }),
  }
  const limits = { outboxBytes: 20_000, sources: 1, channels: 4, timers: 4 }
  const loop = { markFrame: () => {}, announceBlock: () => () => {} }
  const events = { fault: ({ code }) => faults.push(code), skipped: () => {} }
  const replica = new Replica(createMachine(app), openReferenceOutbox(20_000), limits, loop, events)
  replica.init(historyOf(1))
  return replica
}

function feed(replica, data) {
  const [frameNo, seq] = [replica.frameNo + 1, (replica.sources.position(stream) ?? 6) + 1]
  replica.sources.record(stream, seq, frameNo, data)
  replica.apply({ frameNo, stamp: 1_000, kind: 'input', source: stream, seq, data })
  replica.ledger.flush()
}

function copyOf(replica) {
  const copy = createReplica()
  const snapshot = replica.snapshot(1, (channel) => replica.ledger.pending(channel))
  copy.restore(snapshot, replica, 0)
  return copy
}

const markSent = ({ ledger }, number) => ledger.markSent(ledger.channels.at(0), number)

t.test('a skipped or malformed message is a fault and reaches no application', async (t) => {
  const faults = []
  const replica = createReplica(faults)
  for (const data of [packSkipped('too large'), Buffer.from('x'), packed('y')]) feed(replica, data)
  t.strictSame(faults, ['ERR_HOTPAIR_MESSAGE', 'ERR_HOTPAIR_MESSAGE'])
  t.equal(replica.ledger.channels.pendingCount, 1)
})

t.test('a stream survives a snapshot and a new history', async (t) => {
  const replica = createReplica()
  for (const text of 'xy') feed(replica, packed(text))
  const copy = copyOf(replica)
  copy.switchHistory(historyOf(2))
  for (const name of ['s', 't', 'u']) copy.sources.record(name, 1, 1)
  t.strictSame([copy.sources.streams(), copy.sources.position(stream)], [[stream], 8])
  t.equal(copy.sources.differs(stream, 8, packed('z')), true)
})

t.test("the broker's time survives a snapshot, and is no part of the checksum", async (t) => {
  const replica = createReplica()
  for (const time of [1.8e15, 1.9e15]) {
    feed(replica, packMessage({ topic: 't', payload: Buffer.from('x') }, 100, { time }))
    const { sources } = copyOf(replica)
    t.equal(sources.brokerTime(stream), time)
    t.equal(sources.differs(stream, sources.position(stream), packed('x')), false)
  }
  feed(replica, packed('x'))
  t.equal(copyOf(replica).sources.brokerTime(stream), undefined, 'an older time would mislead')
})

t.test('formerOutputs counts the outputs that earlier histories have sent', async (t) => {
  const replica = createReplica()
  for (const text of 'xyz') feed(replica, packed(text))
  markSent(replica, 2)
  t.equal(replica.formerOutputs('c'), 0)
  replica.switchHistory(historyOf(2))
  replica.ledger.flush()
  t.equal(replica.formerOutputs('c'), 2, 'the pending output is number 1 now')
  const copy = copyOf(replica)
  t.strictSame([copy.formerOutputs('c'), copy.origin], [2, historyOf(1)])
  markSent(copy, 1)
  copy.renumber({ kind: 'series', id: historyOf(3), channels: [] })
  t.strictSame([copy.formerOutputs('c'), copy.formerOutputs('other')], [3, 0])
  copy.init(historyOf(4))
  t.strictSame([copy.formerOutputs('c'), copy.origin], [0, historyOf(4)])
})
