/** A primary that needed no claim to run solo tells the arbiter afterwards. */

import t from 'tap'
import { epochOf } from '#lib/util/branded.js'
import { diskEpochOf } from '#lib/util/claim-id.js'
import { Core } from './disks.js'
import {
  a,
  b,
  baseEpoch,
  heard,
  history,
  other,
  presence,
  primary,
  self,
  standby,
  stopped,
} from './states.js'

const closed = heard(presence({ role: 'stopped', epoch: baseEpoch, renounced: baseEpoch }))
const asA = { ...a, hasArbiter: true, hasStorage: true }
const recordOf = (...inSync) => ({ history, epoch: baseEpoch, primary: 'a', inSync, claim: 7n })
const ofA = { member: 'a', incarnation: self }
const both = recordOf(ofA, { member: 'b', incarnation: other })

t.test(
  'after a clean stop of the standby, the primary serves first and records it then',
  async (t) => {
    const core = new Core(asA, primary({ mode: 'paired', kept: both })).apply(closed)
    const { epoch } = core.last('go-solo')
    t.hasStrict(core.last('claim'), { expected: both, next: { epoch, inSync: [ofA] } })
    t.equal(core.last('announce').presence.claimed, 0, 'it starts no epoch')
    const record = core.grant()
    t.hasStrict(core.state, { role: 'primary', epoch, kept: record, claim: undefined })
  },
)

t.test('after a clean stop of the primary, so does the standby', async (t) => {
  const kept = recordOf({ member: 'a', incarnation: other }, { member: 'b', incarnation: self })
  const core = new Core({ ...b, hasArbiter: true }, standby({ kept })).apply(closed)
  const { epoch } = core.last('take-over')
  t.hasStrict(core.grant(), { epoch, primary: 'b', inSync: [{ member: 'b', incarnation: self }] })
})

t.test('the record learns once that the epoch is on the disk', async (t) => {
  const core = new Core(asA, primary({ kept: recordOf(ofA) }))
  t.equal(core.apply({ type: 'stored', epoch: epochOf(99) }).state.claim, undefined)
  const record = core.apply({ type: 'stored', epoch: baseEpoch }).grant()
  t.strictSame([record.epoch, diskEpochOf(record.claim)], [baseEpoch, baseEpoch])
  t.equal(core.state.claim, undefined)
})

t.test('a follower that was recorded but never paired is removed by a new epoch', async (t) => {
  const claimOf = (over, config = asA) =>
    new Core(config, primary(over)).apply({ type: 'kept', kept: both }).state.claim
  t.hasStrict(claimOf({}), { purpose: { type: 'go-solo' }, record: { inSync: [ofA] } })
  t.equal(claimOf({ mirror: other }), undefined, 'not while it is loading again')
  t.equal(claimOf({}, { ...asA, hasStorage: false }), undefined, 'not without storage')
})

t.test('a stopped member ignores its disk', async (t) => {
  const from = stopped()
  t.equal(new Core(asA, from).apply({ type: 'stored', epoch: baseEpoch }).state, from)
})
