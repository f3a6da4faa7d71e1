/**
 * Who is turned away is told of, and never crowds out what has happened to the pair.
 */

import t from 'tap'
import type { OperatorAct } from '#lib/operator/event-log.js'
import { Refusals } from '#lib/operator/http/auth.js'
import { millis } from '#lib/util/branded.js'
import { HandClock } from '../../peer/hand-clock.js'

const minute = millis(60_000)
const reason = 'a token is needed'

function begun() {
  const clock = new HandClock()
  const acts: OperatorAct[] = []
  const refusals = new Refusals({ recordAction: (act) => acts.push(act) }, clock)
  return { clock, acts, refusals }
}

t.test('the first at once, the others as one, with the last of them', async (t) => {
  const { clock, acts, refusals } = begun()
  for (const by of ['10.0.0.7', '10.0.0.8', '10.0.0.9']) refusals.note({ by, reason })
  t.match(acts, [{ what: 'refused', by: '10.0.0.7', count: 1, reason }])
  clock.move(minute)
  t.match(acts.slice(1), [{ what: 'refused', by: '10.0.0.9', count: 2, reason }])
  refusals.close()
  t.same(clock.delays, [])
})

t.test('who asks in vain for a month leaves room for the rest', async (t) => {
  const { clock, acts, refusals } = begun()
  const minutes = 30 * 24 * 60
  for (let past = 0; past < minutes; past += 1) {
    refusals.note({ by: '10.0.0.7', reason })
    clock.move(minute)
  }
  t.ok(acts.length > 700 && acts.length < 750, `${acts.length} entries`)
  const told = acts.reduce((sum, { count = 0 }) => sum + count, 0)
  t.ok(minutes - told < 60, 'and each is counted')
})

t.test('after a quiet hour it is as at the beginning', async (t) => {
  const { clock, acts, refusals } = begun()
  refusals.note({ by: '10.0.0.7', reason })
  refusals.note({ by: '10.0.0.7', reason })
  clock.move(minute)
  t.same(clock.delays, [2 * minute])
  clock.move(millis(61 * minute))
  t.same(clock.delays, [], 'nothing is waited for')
  refusals.note({ by: '10.0.0.8', reason })
  t.match(acts[2], { by: '10.0.0.8', count: 1 })
  t.same(clock.delays, [minute])
})
