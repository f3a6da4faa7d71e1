/** A solo primary that changes to another arbiter replaces whatever record that has. */

import t from 'tap'
import { Core, otherHistory } from './disks.js'
import { a, baseEpoch, history, other, primary, self, standby } from './states.js'

const changed = { type: 'arbiter-changed' }
const withArbiter = { ...a, hasArbiter: true }
const ofA = { member: 'a', incarnation: self }
const former = { history, epoch: baseEpoch, primary: 'a', inSync: [ofA], claim: 7n }
const foreign = (epoch) => ({
  ...{ history: otherHistory, epoch, primary: 'b', claim: 8n },
  inSync: [{ member: 'b', incarnation: other }],
})

function afterReading(kept) {
  const core = new Core(withArbiter, primary({ kept: former })).apply(changed)
  t.ok(core.last('read-arbiter'))
  return core.apply({ type: 'kept', kept })
}

t.test('an empty arbiter learns of the present epoch', async (t) => {
  const core = afterReading(undefined)
  t.hasStrict(core.grant(), { history, epoch: baseEpoch, inSync: [ofA] })
  t.hasStrict(core.state, { role: 'primary', epoch: baseEpoch, hasNewArbiter: undefined })
})

t.test('the record of another history does not depose the primary', async (t) => {
  const core = afterReading(foreign(baseEpoch + 10))
  const record = core.grant()
  t.hasStrict(record, { history, inSync: [ofA] })
  t.ok(record.epoch > baseEpoch + 10, 'and its epoch does not decrease')
  t.hasStrict(core.state, { role: 'primary', epoch: record.epoch, hasNewArbiter: undefined })
})

t.test('without an arbiter, the former record is forgotten', async (t) => {
  const core = new Core(a, primary({ kept: former })).apply(changed)
  t.hasStrict(core.state, { role: 'primary', kept: undefined, hasNewArbiter: undefined })
  t.same(core.effects, [])
})

t.test('only a solo primary changes its arbiter', async (t) => {
  for (const from of [standby({ kept: former }), primary({ mode: 'paired', kept: former })]) {
    t.equal(new Core(withArbiter, from).apply(changed).state.kept, former)
  }
})
