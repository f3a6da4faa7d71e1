/** A start waits only for a peer that may be newer, and a claim promises only what is synced. */

import t from 'tap'
import { pairingRecord } from '#lib/core/claims.js'
import { presenceOf } from '#lib/core/presence.js'
import { mayBeForced } from '#lib/core/roles/force.js'
import { epochOf, incarnationOf } from '#lib/util/branded.js'
import { claimId, diskEpochOf } from '#lib/util/claim-id.js'
import { Core, exchange, force, recovered, soloRecord, windowEnd, withStorage } from './disks.js'
import {
  baseEpoch,
  loading,
  other,
  peer,
  primary,
  primaryPresence,
  self,
  standby,
} from './states.js'

const arbitrated = { hasArbiter: true, permitKind: 'claim' } as const
const former = (member) => ({ member, incarnation: incarnationOf(3n) })
const both = { ...soloRecord('a', baseEpoch), inSync: [former('a'), former('b')] }
const read = (kept) => ({ type: 'kept', kept })
const patienceEnd = { type: 'timer', name: 'recovery' }
const died = { type: 'found', incarnation: other, verdict: 'process-gone' }
const solo = recovered({ isSolo: true, areAccepted: true })
const inSync = recovered({ areAccepted: true })
const sameEnd = { epoch: baseEpoch, frames: 50, isSolo: false, areAccepted: false }
const earlier = epochOf(baseEpoch - 2)

/** Member b, which has read the end of its log unless `end` is undefined. */
function replaying(end, remembered?) {
  const b = new Core(withStorage('b')).apply({ type: 'opened', remembered })
  return b.apply({ type: 'recovering', isStalled: false, end: end && { ...sameEnd, ...end } })
}

function withPermit(stored = inSync) {
  const opened = { type: 'opened', permit: { kind: 'claim', epoch: baseEpoch } }
  const core = new Core(withStorage('a', arbitrated))
  return core.apply(opened, { type: 'recovered', stored }, read(both))
}

function startsBeside(b: Core, over = {}): boolean {
  const a = new Core(withStorage('a', over)).start(solo)
  exchange(a, b)
  return a.state.role === 'primary'
}

t.test('a solo primary starts beside a replay that cannot give a newer state', async (t) => {
  for (const [end, expected, what] of [
    [undefined, false, 'an unknown end'],
    [{ frames: 60 }, true, 'a follower that was not in sync'],
    [{ areAccepted: true }, false, 'a standby of the same epoch'],
    [{ epoch: earlier, frames: 60, areAccepted: true }, true, 'an earlier epoch'],
    [{ epoch: baseEpoch + 1 }, false, 'a later epoch'],
    [{ epoch: earlier, isSolo: true }, true, 'an earlier solo log'],
    [{ epoch: earlier, isSolo: true, frames: 51 }, false, 'a longer solo log'],
  ])
    t.equal(startsBeside(replaying(end)), expected, what)
  t.notOk(startsBeside(replaying({ epoch: earlier, isSolo: true }), { reunion: 'halt' }))
  t.notOk(startsBeside(replaying({}), { isObserver: true }))
})

t.test('an old copy of a disk announces no end', async (t) => {
  const remembered = { record: both, highest: baseEpoch, diskEpoch: baseEpoch }
  t.same(replaying({ epoch: earlier }, remembered).state.stored, { kind: 'recovering' })
  const { state, config } = replaying({}, remembered)
  t.match(presenceOf(state, config), { epoch: baseEpoch, stored: { end: sameEnd } })
})

t.test('a member with a permit gives such a replay five start windows', async (t) => {
  const a = withPermit()
  exchange(a, replaying({ areAccepted: true }))
  t.equal(a.state.claim, undefined)
  t.ok(a.apply(patienceEnd).state.claim)
  t.notOk(
    withPermit()
      .hear(replaying({ frames: 51 }))
      .apply(patienceEnd).state.claim,
  )
})

t.test('a peer that dies in its recovery is absent, unless it has shown more', async (t) => {
  const claims = (end, event = died) => withPermit().hear(replaying(end)).apply(event).state.claim
  t.ok(claims(undefined))
  t.ok(claims({}))
  t.notOk(claims({ frames: 51 }))
  t.notOk(claims({}, { ...died, verdict: 'unreachable' }), 'silence takes a start window')
  const unproven = new Core(withStorage('a')).start(inSync).hear(replaying({}))
  t.equal(unproven.apply(died).state.role, 'starting')
  const reading = new Core(withStorage('a')).apply({ type: 'opened' }).hear(replaying({}))
  t.equal(reading.apply(died).state.role, 'starting')
})

const refused = (stored) => new Core(withStorage('b', { settings: 99n })).start(stored)

t.test('a solo primary starts beside an older peer with other settings', async (t) => {
  t.ok(startsBeside(refused(recovered({ epoch: earlier }))))
  t.notOk(startsBeside(refused(recovered({ epoch: baseEpoch + 1, isSolo: true, frames: 60 }))))
})

t.test('of two members with other settings, the newer can be forced', async (t) => {
  const [a, b] = [new Core(withStorage('a')).start(inSync), refused({ ...inSync, frames: 49 })]
  exchange(a, b)
  t.equal(a.state.role, 'starting')
  t.notOk(mayBeForced(b.state, b.config))
  t.equal(a.apply(force).state.role, 'primary')
})

t.test('a claim names the last epoch that is certainly on the disk', async (t) => {
  const claimed = (syncedEpoch, recorded, ...inputs) => {
    const record = { ...soloRecord('a', baseEpoch), claim: claimId(9n, recorded) }
    const a = new Core(withStorage('a', arbitrated)).start({ ...solo, syncedEpoch })
    a.apply(read(record), ...inputs.flatMap((input) => [input, read(record)]))
    return diskEpochOf(a.apply(windowEnd).state.claim.record.claim)
  }
  t.equal(claimed(undefined, earlier), baseEpoch)
  t.equal(claimed(earlier, earlier), earlier)
  t.equal(claimed(earlier, baseEpoch), baseEpoch, 'the record knows that it was synced')
  t.equal(claimed(earlier, baseEpoch, force), earlier, 'an operator may have chosen an old copy')
  t.equal(claimed(0, undefined), undefined, 'zero would mean a new pair')
})

t.test('a standby notes a lost record, unless it knows that it is superseded', async (t) => {
  const config = withStorage('b', arbitrated)
  const expected = pairingRecord(loading(), standby({ primary: self }), config)
  t.match(expected, { epoch: baseEpoch, inSync: [{ incarnation: self }, { incarnation: other }] })
  t.equal(pairingRecord(standby(), standby(), config), undefined)
  const afterLoss = (kept) =>
    new Core(config, standby({ kept })).apply({ type: 'record-lost', newest: expected }).state.kept
  t.equal(afterLoss('nothing'), 'lost')
  t.equal(afterLoss(soloRecord('a', baseEpoch)), 'lost')
  t.equal(afterLoss(expected), 'lost')
  const later = soloRecord('a', baseEpoch + 2)
  t.equal(afterLoss(later), later)
})

t.test('a standby agrees to a repair only if it has lost the record too', async (t) => {
  const asking = peer(primaryPresence({ mode: 'paired', repairNonce: 7 }))
  const echoOf = (fields) =>
    presenceOf(standby({ peer: asking, ...fields }), withStorage('b', arbitrated)).repairNonce
  t.equal(echoOf({ kept: both }), undefined)
  t.equal(echoOf({ kept: 'lost' }), 7)
  t.equal(echoOf({ kept: both, outage: 'lasting' }), undefined)
})

t.test('a member with storage that is forced over a lost record allows for a fork', async (t) => {
  const gone = peer(primaryPresence(), { condition: 'process-gone' })
  for (const [member, state, effect] of [
    ['b', standby({ peer: gone, kept: 'lost' }), 'take-over'],
    ['a', primary({ mode: 'paired', peer: gone, kept: 'lost' }), 'go-solo'],
  ]) {
    const core = new Core(withStorage(member, arbitrated), state).apply(force, read(undefined))
    core.grant()
    t.equal(core.last(effect).mayFork, true)
  }
})
