/** The deduplication table: sequence numbers and the eviction of sources. */

import t from 'tap'
import { DedupTable } from '#lib/server/replica/dedup.js'

t.test('a source counts without gaps from its first number (D3)', (t) => {
  const sources = new DedupTable(10)
  t.strictSame(sources.classify('s', 40), { type: 'next' }, 'a new source may start anywhere')
  sources.record('s', 40, 1)
  t.strictSame(sources.classify('s', 41), { type: 'next' })
  t.strictSame(sources.classify('s', 42), { type: 'gap', expected: 41 })
  t.strictSame(sources.classify('s', 40), { type: 'known', frameNo: 1, isNewest: true })
  t.strictSame(sources.classify('s', 39), { type: 'known', frameNo: 1, isNewest: false })
  sources.record('s', 41, 9)
  t.strictSame(sources.list(), [{ source: 's', seq: 41, frameNo: 9 }])
  t.end()
})

t.test('at the limit, both members evict the source that was silent longest', (t) => {
  const one = new DedupTable(2)
  one.record('x', 1, 1)
  one.record('y', 1, 2)
  one.record('x', 2, 3)
  const other = new DedupTable(2)
  other.reset(one.list().reverse())
  for (const sources of [one, other]) sources.record('z', 1, 4)
  const names = (sources: DedupTable) =>
    sources
      .list()
      .map(({ source }) => source)
      .sort()
  t.strictSame(names(one), ['x', 'z'])
  t.strictSame(names(other), names(one))
  t.equal(one.size, 2)
  t.end()
})

t.test('the eviction order survives state transfers and new histories', (t) => {
  const one = new DedupTable(4)
  for (const [index, source] of ['w', 'x', 'y', 'z', 'x', 'w', 'w'].entries()) {
    one.record(source, index + 1, index + 1)
  }
  const names = (sources: DedupTable) => sources.list().map(({ source }) => source)
  t.strictSame(names(one), ['y', 'z', 'x', 'w'])
  const frame = { frameNo: 7, stamp: 0, kind: 'input', data: new Uint8Array(0) } as const
  one.markDiscarded([{ ...frame, source: 'w', seq: 7 }])
  one.rollBackDiscarded(6)
  one.reset(one.list().map((entry) => ({ ...entry, frameNo: 0 })))
  const other = new DedupTable(4)
  other.reset(one.list())
  for (const sources of [one, other]) {
    sources.record('new', 1, 1)
    t.strictSame(names(sources), ['z', 'x', 'w', 'new'])
    sources.record('z', 9, 2)
    sources.record('newer', 1, 3)
    t.strictSame(names(sources), ['w', 'new', 'z', 'newer'])
    t.equal(sources.size, 4)
  }
  t.end()
})

t.test('adding a source to a full table does not scan it', (t) => {
  const maxSources = 100_000
  const sources = new DedupTable(maxSources)
  for (let index = 1; index <= maxSources; index += 1) sources.record(`s${index}`, 1, index)
  const before = process.cpuUsage()
  for (let index = 1; index <= 4_000; index += 1) sources.record(`n${index}`, 1, maxSources + index)
  // Microseconds; a scan for each takes seconds.
  t.ok(process.cpuUsage(before).user < 500_000)
  t.equal(sources.size, maxSources)
  t.end()
})
