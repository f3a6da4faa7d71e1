/** A cold start with an arbiter: a member claims before it begins, and the record limits who may. */

import t from 'tap'
import type { CoreInput } from '#lib/core/event.js'
import type { ArbiterRecord, StoredState } from '#lib/core/state.js'
import { epochOf, type MemberId } from '#lib/util/branded.js'
import { claimId } from '#lib/util/claim-id.js'
import {
  Core,
  empty,
  exchange,
  force,
  meet,
  recovered,
  reporting,
  soloRecord,
  unusable,
  windowEnd,
  withStorage,
} from './disks.js'
import { baseEpoch, fenced, history, other, peer, starting } from './states.js'

const hasArbiter = true
const solo = recovered({ isSolo: true })
const ofA = soloRecord('a', 101)
const paired: ArbiterRecord = { ...ofA, inSync: [...ofA.inSync, ...soloRecord('b', 101).inSync] }
const read = (kept: ArbiterRecord | undefined): CoreInput => ({ type: 'kept', kept })

function started(member: MemberId, stored: StoredState, kept: ArbiterRecord | undefined): Core {
  return new Core(withStorage(member, { hasArbiter, onLoss: 'go' })).start(stored).apply(read(kept))
}

t.test('the winner reads the record, claims, and begins only after the grant', async (t) => {
  const { a, b } = meet([recovered({ frames: 51 }), recovered()], { hasArbiter })
  t.equal(a.last('claim'), undefined)
  for (const core of [a, b]) core.apply(read(paired))
  t.equal(a.last('claim'), undefined, 'the record may name a later process than the one heard')
  exchange(a, b)
  t.match(a.last('claim'), { expected: paired, next: { history, primary: 'a' } })
  t.strictSame([a.last('begin-history'), b.last('claim')], [undefined, undefined])
  const { epoch } = a.grant()
  t.match(a.last('begin-history'), { history, epoch, over: 'stored' })
  t.equal(a.last('emit-role')?.cause, 'recovered')
})

t.test("without its peer, a member claims only with proof, even with onLoss 'go'", async (t) => {
  const claims = (stored: StoredState, kept: ArbiterRecord | undefined) =>
    started('a', stored, kept).apply(windowEnd).state.claim !== undefined
  t.ok(claims(solo, ofA), 'the log and the record agree')
  t.notOk(claims(solo, soloRecord('b', 102)), 'the peer was primary later')
  t.notOk(claims(solo, paired), 'the peer was in sync')
  t.notOk(claims(solo, undefined), 'the lost record may have named the peer')
  t.ok(claims({ ...solo, isComplete: false }, undefined), 'it reports a possible loss anyway')
  t.notOk(claims(recovered(), paired), 'it was paired')
  t.ok(claims(empty, undefined), 'the pair has never run')
  t.notOk(claims(empty, ofA), 'its disk was replaced')
})

t.test('a solo flag that the record outdates is no split brain', async (t) => {
  const claimOfB = (frames: number, kept: ArbiterRecord | undefined) => {
    const later = recovered({ isSolo: true, epoch: epochOf(104), frames })
    const { a, b } = meet([solo, later], { hasArbiter, reunion: 'halt' })
    exchange(a.apply(read(kept)), b.apply(read(kept)))
    t.equal(a.state.claim, undefined)
    return b.state.claim?.record
  }
  t.equal(claimOfB(50, paired)?.history, history)
  t.equal(claimOfB(49, paired), undefined, 'the earlier log has more frames')
  t.equal(claimOfB(50, undefined), undefined, 'the record is lost')
})

t.test(
  "a follower keeps the history unless its primary's solo log may be an old copy",
  async (t) => {
    const epoch = epochOf(103)
    const record = { ...paired, epoch }
    const keepsHistory = (kept: ArbiterRecord, own = {}, ofPrimary = {}) => {
      const { a, b } = meet([{ ...solo, ...ofPrimary }, recovered({ epoch, ...own })], {
        hasArbiter,
      })
      exchange(a.apply(read(kept)), b.apply(read(kept)))
      return b.grant().history === history
    }
    t.ok(keepsHistory(record), "the primary's disk never had this epoch")
    t.ok(keepsHistory(soloRecord('b', 104)), 'the follower was taking over')
    t.notOk(keepsHistory({ ...record, claim: claimId(9n, epoch) }), 'the disk once had this epoch')
    t.notOk(keepsHistory(soloRecord('a', 105)), 'the primary went solo again')
    t.notOk(keepsHistory(ofA), 'the arbiter has missed this epoch')
    t.notOk(keepsHistory(record, { isClosed: true }), 'the primary needed no claim to go solo')
    t.notOk(keepsHistory(record, {}, { isComplete: false }), 'its log may lack inputs')
  },
)

t.test('an empty disk waits if the folder has a record that the arbiter lacks', async (t) => {
  const a = new Core(withStorage('a', { hasArbiter }), starting({ record: ofA }))
  a.start(empty).apply(read(undefined), windowEnd)
  t.strictSame([a.state.role, a.state.claim], ['starting', undefined])
})

t.test('the winner does not replace a record that was just granted to its peer', async (t) => {
  const b = started('b', recovered(), paired).apply(force, read(paired))
  const claimed = b.state.claim?.record
  const a = started('a', recovered({ frames: 51 }), claimed)
  exchange(a, b)
  t.equal(claimed?.primary, 'b')
  t.match(a.state, { role: 'starting', phase: 'waiting' })
  t.equal(a.last('claim'), undefined)
})

t.test('the winner claims once its peer has discarded a grant', async (t) => {
  const b = started('b', recovered(), paired).apply(force, read(paired))
  const a = started('a', recovered({ frames: 51 }), b.state.claim?.record)
  exchange(a, b)
  const discarded = b.grant()
  t.equal(b.state.role, 'starting', 'the newer peer has appeared, so the force lapses')
  exchange(a, b)
  t.ok(a.grant().epoch > discarded.epoch)
  exchange(a, b)
  t.strictSame([a.state.role, b.state.role], ['primary', 'loading'])
})

t.test('the winner replaces a record from which its peer has stepped down', async (t) => {
  const record = { ...soloRecord('b', 102), inSync: [{ member: 'b', incarnation: other }] } as const
  const steppedDown = { ...reporting(recovered()), renounced: epochOf(102) }
  const from = starting({ stored: recovered({ frames: 51 }), peer: peer(steppedDown) })
  const a = new Core(withStorage('a', { hasArbiter }), from).apply(read(record))
  t.match(a.last('claim'), { expected: record, next: { primary: 'a' } })
})

t.test('a fenced member waits for its pending claim before it compares', async (t) => {
  const record = soloRecord('a', 103)
  const claim = { purpose: { type: 'take-back' }, record, expected: paired } as const
  const a = new Core(withStorage('a', { hasArbiter }), fenced({ kept: paired, claim }))
  a.hear(started('b', recovered(), paired))
  t.equal(a.state.role, 'fenced')
  a.apply({ type: 'withdrawn', claim: record.claim })
  t.match(a.state, { role: 'starting', stored: { kind: 'recovering' }, renounced: baseEpoch })
})

t.test('a forced member claims only after it has salvaged its log', async (t) => {
  const a = started('a', unusable(), paired).apply(force, read(paired))
  t.equal(a.last('claim'), undefined)
  a.apply({ type: 'recovered', stored: recovered({ isComplete: false }) }, read(paired))
  t.not(a.grant().history, history)
  t.match(a.last('emit-role'), { role: 'primary', cause: 'forced' })
  t.equal(a.last('begin-history')?.over, 'stored')
})

t.test('a state that the record shows to be outdated waits beside an empty disk', async (t) => {
  const metWith = (record: ArbiterRecord) => {
    const b = started('b', recovered(), record)
    exchange(started('a', empty, record), b)
    return b
  }
  t.ok(metWith(paired).state.claim, 'it was in sync at the end')
  t.ok(metWith({ ...paired, epoch: epochOf(103) }).state.claim, 'only its log lacks the epoch')
  const later = soloRecord('a', 103)
  const b = metWith(later)
  t.match(b.state, { role: 'starting', phase: 'waiting' })
  t.equal(b.last('claim'), undefined)
  b.apply(force, read(later)).grant()
  t.match(b.last('emit-role'), { role: 'primary', cause: 'forced' })
})

t.test('a fenced member whose record was lost reads it again, and claims', async (t) => {
  const a = new Core(withStorage('a', { hasArbiter }), fenced({ kept: 'lost' }))
  const b = started('b', recovered(), undefined)
  t.ok(a.hear(b).last('read-arbiter'))
  exchange(a.apply({ type: 'recovered', stored: recovered({ frames: 51 }) }, read(undefined)), b)
  t.ok(a.state.claim)
  exchange(a, b)
  t.equal(b.state.peer?.presence.renounced, baseEpoch, 'the claim does not read as given up')
  a.grant()
  t.equal(a.state.role, 'primary')
})
