/** A solo primary that changes to another arbiter replaces whatever record that has. */

import t from 'tap'
import { shouldChangeArbiter } from '#lib/core/roles/new-arbiter.js'
import { Core, otherHistory } from './disks.js'
import {
  a,
  baseEpoch,
  heard,
  history,
  other,
  peer,
  presence,
  primary,
  self,
  standby,
  starting,
} from './states.js'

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

t.test('a new history replaces an unused grant that has the same epoch', async (t) => {
  const unused = { ...former, history: otherHistory, inSync: [{ member: 'a', incarnation: 3n }] }
  const core = new Core(withArbiter, primary()).apply({ type: 'kept', kept: unused })
  t.hasStrict(core.grant(), { history, epoch: baseEpoch + 2, inSync: [ofA] })
  t.hasStrict(core.state, { role: 'primary', epoch: baseEpoch + 2 })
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

t.test('a solo primary adopts the arbiter of a linked peer that holds no state', async (t) => {
  const beside = (role, more = {}) => primary({ peer: peer(presence({ role })), ...more })
  const adopts = (state, more = {}, from = other) =>
    shouldChangeArbiter(state, { used: 'x', configured: 'x', peer: 'y', ...more }, from)
  const solo = beside('starting')
  t.ok(adopts(solo) && adopts(beside('loading')))
  t.ok(adopts(solo, { configured: 'none', peer: 'none' }))
  t.notOk(adopts(solo, { peer: 'none' }) || adopts(solo, { peer: 'x' }) || adopts(solo, {}, self))
  const others = [{ mode: 'paired' }, { mode: 'pairing' }, { link: undefined }, { peer: undefined }]
  for (const more of others) t.notOk(adopts(beside('starting', more)))
  t.notOk(adopts(beside('fenced')) || adopts(standby()))
})

t.test('a starting member with an unused grant begins although it loses the draw', async (t) => {
  const rival = heard(presence({ draw: 9n, drawEcho: 7n }))
  const core = new Core(withArbiter, starting({ kept: former, highest: baseEpoch + 4 })).apply(
    rival,
  )
  t.ok(core.grant().epoch > baseEpoch + 4)
  t.equal(core.state.role, 'primary')
})
