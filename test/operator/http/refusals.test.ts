// suite: integration
/** Refused requests are recorded without pushing the pair's events out of the event log. */

import t from 'tap'
import type { OperatorAct } from '#lib/operator/event-log.js'
import { RefusalLog } from '#lib/operator/http/auth.js'
import { millis } from '#lib/util/branded.js'
import { HandClock } from '../../peer/hand-clock.js'

const minute = millis(60_000)
const reason = 'a token is needed'

function begun() {
  const clock = new HandClock()
  const acts: OperatorAct[] = []
  const refusals = new RefusalLog({ recordAction: (act) => acts.push(act) }, clock)
  return { clock, acts, refusals }
}

t.test('the first is recorded at once, later ones as a summary', async (t) => {
  const { clock, acts, refusals } = begun()
  for (const by of ['10.0.0.7', '10.0.0.8', '10.0.0.9']) refusals.add({ by, reason })
  t.match(acts, [{ what: 'refused', by: '10.0.0.7', count: 1, reason }])
  clock.move(minute)
  t.match(acts.slice(1), [{ what: 'refused', by: '10.0.0.9', count: 2, reason }])
  refusals.close()
  t.same(clock.delays, [])
})

t.test('a month of retries leaves room for other events', async (t) => {
  const { clock, acts, refusals } = begun()
  const minutes = 30 * 24 * 60
  for (let past = 0; past < minutes; past += 1) {
    refusals.add({ by: '10.0.0.7', reason })
    clock.move(minute)
  }
  t.ok(acts.length > 700 && acts.length < 750, `${acts.length} entries`)
  const recorded = acts.reduce((sum, { count = 0 }) => sum + count, 0)
  t.ok(minutes - recorded < 60, 'and each is counted')
})

t.test('a quiet hour resets the interval', async (t) => {
  const { clock, acts, refusals } = begun()
  refusals.add({ by: '10.0.0.7', reason })
  refusals.add({ by: '10.0.0.7', reason })
  clock.move(minute)
  t.same(clock.delays, [2 * minute])
  clock.move(millis(61 * minute))
  t.same(clock.delays, [], 'nothing is waited for')
  refusals.add({ by: '10.0.0.8', reason })
  t.match(acts[2], { by: '10.0.0.8', count: 1 })
  t.same(clock.delays, [minute])
})
