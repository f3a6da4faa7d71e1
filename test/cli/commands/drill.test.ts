/**
 * The report of a drill: percentiles that were really seen, and who rules in the end.
 */

import t from 'tap'
import type { DrillStep } from '#lib/cli/commands/drill.js'
import { type DrillReport, drillText, spreadOf, timesOf } from '#lib/cli/commands/drill.js'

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
  ruler: 'a',
  ...timesOf(steps),
  repeated: 0,
}

t.test('percentiles are values that were seen', async (t) => {
  t.same(spreadOf([4, 1, 3, 2]), { p50: 2, p90: 4, p99: 4, max: 4 })
  t.same(spreadOf([5]), { p50: 5, p90: 5, p99: 5, max: 5 })
  t.same(spreadOf([]), { p50: 0, p90: 0, p99: 0, max: 0 })
})

t.test('all of it as text', async (t) => {
  t.equal(
    drillText(done),
    `OK  line-4: the rule went there and back 100 times; a is primary

                             p50        p90        p99       most
waited for deliveries     101 ms     181 ms     199 ms     201 ms
nobody ruled                1 ms       1 ms       1 ms       1 ms
in all                    102 ms     182 ms     200 ms     202 ms

sent again: 0 outputs`,
  )
})

t.test('of one round each change is shown', async (t) => {
  const lines = drillText({ ...done, rounds: 1, ...timesOf(steps.slice(0, 2)) }).split('\n')
  t.same(lines.slice(2, 6), [
    '                            to b       to a',
    'waited for deliveries       2 ms       3 ms',
    'nobody ruled                1 ms       1 ms',
    'in all                      3 ms       4 ms',
  ])
})

t.test('one that was refused, and one that has stopped on the way', async (t) => {
  const because = 'member b loads the state of member a'
  const refused = drillText({ ...done, isDone: false, rounds: 0, because })
  t.equal(refused, `REFUSED  line-4: no drill; a is primary: ${because}`)
  const stopped = { ...done, isDone: false, rounds: 1, because, ruler: undefined }
  const [first] = drillText(stopped).split('\n')
  const says = 'STOPPED  line-4: the rule went there and back 1 time; nobody is known to rule'
  t.equal(first, `${says}: ${because}`)
  t.match(drillText({ ...stopped, repeated: undefined }), /sent again: not known$/)
})
