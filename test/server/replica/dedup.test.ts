/** Deduplication beyond `limits.sources`, and sequence numbers that are used again. */

import t from 'tap'
import { DedupTable } from '#lib/server/replica/dedup.js'

function table(size) {
  const faults = []
  return { faults, sources: new DedupTable(size, ({ code }) => faults.push(code)) }
}

t.test('sources are forgotten only far beyond the limit, and never silently', async (t) => {
  const { sources, faults } = table(2)
  const names = Array.from({ length: 40_000 }, (_, at) => `client-${at}`)
  const known = (from, seq) =>
    names.filter((name) => from.classify(name, seq).type === 'known').length
  for (const name of names.slice(0, 30_000)) sources.record(name, 5, 1)
  t.strictSame([known(sources, 5), known(sources, 6), faults], [30_000, 0, []])
  for (const name of names.slice(30_000)) sources.record(name, 5, 1)
  t.strictSame(faults, ['ERR_HOTPAIR_SOURCES_FORGOTTEN'])
  const copy = table(2)
  copy.sources.reset(sources.list())
  copy.sources.archive.reset(sources.archive.rows())
  t.strictSame([known(sources, 5), known(copy.sources, 5), copy.faults], [35_904, 35_904, []])
})

t.test('an archived source cannot skip a number, which would then be dropped', async (t) => {
  const { sources } = table(1)
  sources.record('a', 5, 1)
  sources.record('b', 1, 2)
  t.strictSame(sources.classify('a', 7), { type: 'gap', expected: 6 })
  t.strictSame(sources.classify('a', 6), { type: 'next' })
})

t.test('an archived input that was never processed can be sent again', async (t) => {
  const { sources } = table(1)
  sources.record('a', 1, 1)
  sources.record('b', 1, 2)
  sources.markDiscarded([{ kind: 'input', source: 'a', seq: 1 }])
  sources.rollBackDiscarded(0)
  t.equal(sources.classify('a', 1).type, 'next')
})

t.test('other data under the first or last number is a fault; a true retry is none', async (t) => {
  const { sources, faults } = table(1)
  for (const seq of [1, 2, 3]) sources.record('till', seq, seq, Uint8Array.of(seq))
  for (const seq of [1, 2, 3]) sources.checkDuplicate('till', seq, Uint8Array.of(seq))
  t.strictSame(faults, [])
  for (const seq of [1, 3]) sources.checkDuplicate('till', seq, Uint8Array.of(9))
  sources.record('evicts the till', 1, 4)
  sources.checkDuplicate('till', 3, Uint8Array.of(9))
  t.strictSame(faults, Array(3).fill('ERR_HOTPAIR_SEQ_REUSED'))
})

t.test("a rollback forgets a connector's source whose first input is discarded", async (t) => {
  const sources = new DedupTable(10)
  const [former, next] = ['$hotpair/stream/1/1/0/in', '$hotpair/stream/9/2/0/in']
  const frames = [
    [former, 1],
    [former, 2],
    [next, 9],
    ['$hotpair/message/x', 1],
  ].map(([source, seq], at) => ({ source, seq, frameNo: at + 1, data: new Uint8Array() }))
  for (const { source, seq, frameNo } of frames) sources.record(source, seq, frameNo)
  sources.markDiscarded(frames.slice(1))
  sources.rollBackDiscarded(1)
  t.same([sources.streams(), sources.position(former), sources.hasMessages], [[former], 1, false])
})
