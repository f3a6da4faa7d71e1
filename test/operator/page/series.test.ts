// suite: integration
/** The figures that the page derives from successive polls. */

import t from 'tap'
import { Throughput, TimeSeries } from '#lib/operator/page/series.js'
import type { MemberStatus } from '#lib/operator/status.js'
import { primary } from '../../cli/statuses.js'

t.test('the maximum of each second is kept for ten minutes', async (t) => {
  const series = new TimeSeries(2)
  t.equal(series.add(1, [3, null]), true)
  t.equal(series.add(1, [2, 5]), false)
  t.same(series.table, [[1], [3], [5]])
  for (let second = 2; second <= 700; second++) series.add(second, [second, null])
  t.same(
    series.table.map((list) => [list.length, list[0]]),
    [
      [600, 101],
      [600, 101],
      [600, null],
    ],
  )
})

function statusAt(at: number, frameNo: number, changes: Partial<MemberStatus> = {}): MemberStatus {
  return { ...primary, at, counts: { ...primary.counts, frameNo }, ...changes }
}

t.test('throughput is averaged over the last two seconds', async (t) => {
  const throughput = new Throughput()
  const samples = [
    [0, 100],
    [500, 350],
    [1_000, 600],
    [2_000, 1_100],
    [3_000, 1_100],
    [4_000, 1_100],
  ] as const
  const rates = samples.map(([at, frameNo]) => throughput.update(statusAt(at, frameNo)))
  t.same(rates, [null, null, 500, 500, 250, 0])
})

t.test('a jump of the frame number or of the clock is not throughput', async (t) => {
  const cases: Readonly<Record<string, Partial<MemberStatus>>> = {
    restart: { incarnation: '00000000000000a2' },
    'new history': { history: 'f'.repeat(32) },
    'state transfer': { role: 'loading' },
    'state transfer between two polls': { since: 1_500 },
    'clock set back': { at: 500 },
  }
  for (const [name, changes] of Object.entries(cases)) {
    const throughput = new Throughput()
    throughput.update(statusAt(0, 0))
    t.equal(throughput.update(statusAt(1_000, 10)), 10)
    t.equal(throughput.update(statusAt(2_000, 1e6, changes)), null, name)
  }
})
