/** The report of a drill: its percentiles, and the primary at the end. */

import t from 'tap'
import {
  type DrillReport,
  type DrillStep,
  drillText,
  percentilesOf,
  timingsOf,
} from '#lib/cli/commands/drill.js'

const steps = Array.from(
  { length: 200 },
  (_, index): DrillStep => ({
    to: index % 2 === 0 ? 'b' : 'a',
    tookMs: 3 + index,
    silentMs: 1,
  }),
)
const done: DrillReport = {
  pair: 'line-4',
  isDone: true,
  because: undefined,
  rounds: 100,
  primary: 'a',
  ...timingsOf(steps),
  repeated: 0,
}

t.test('percentiles are values that were seen', async (t) => {
  t.same(percentilesOf([4, 1, 3, 2]), { p50: 2, p90: 4, p99: 4, max: 4 })
  t.same(percentilesOf([5]), { p50: 5, p90: 5, p99: 5, max: 5 })
  t.same(percentilesOf([]), { p50: 0, p90: 0, p99: 0, max: 0 })
})

t.test('the full report', async (t) => {
  t.equal(
    drillText(done),
    `OK  line-4: 100 rounds completed; a is primary

                        p50        p90        p99        max
draining outputs     101 ms     181 ms     199 ms     201 ms
no primary             1 ms       1 ms       1 ms       1 ms
total                102 ms     182 ms     200 ms     202 ms

possible duplicates: 0 outputs`,
  )
})

t.test('a single round shows both switchovers', async (t) => {
  const lines = drillText({ ...done, rounds: 1, ...timingsOf(steps.slice(0, 2)) }).split('\n')
  t.same(lines.slice(2, 6), [
    '                       to b       to a',
    'draining outputs       2 ms       3 ms',
    'no primary             1 ms       1 ms',
    'total                  3 ms       4 ms',
  ])
})

t.test('a refused drill, and one that stopped early', async (t) => {
  const because = 'member b is receiving the state'
  const refused = drillText({ ...done, isDone: false, rounds: 0, because })
  t.equal(refused, `REFUSED  line-4: no round completed; a is primary: ${because}`)
  const stopped = { ...done, isDone: false, rounds: 1, because, primary: undefined }
  const [first] = drillText(stopped).split('\n')
  const line = 'STOPPED  line-4: 1 round completed; no known primary'
  t.equal(first, `${line}: ${because}`)
  t.match(drillText({ ...stopped, repeated: undefined }), /possible duplicates: unknown$/)
})
