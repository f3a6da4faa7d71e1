/** With two copies, epochs do not order two histories (docs/PROTOCOL.md#order-of-histories). */

import t from 'tap'
import { isGrantForLog } from '#lib/core/cold-start.js'
import { presenceOf } from '#lib/core/presence.js'
import { mayBeForced } from '#lib/core/roles/force.js'
import { coldStartReason } from '#lib/health/readiness.js'
import { epochOf } from '#lib/util/branded.js'
import { decodePresence, encodePresence } from '#lib/wire/presence.js'
import { Core, otherHistory, recovered } from './disks.js'
import {
  baseEpoch,
  decide,
  heard,
  history,
  loading,
  other,
  peer,
  primary,
  primaryPresence,
  standby,
} from './states.js'
import {
  a,
  actions,
  b,
  candidate,
  formerRecord,
  idle,
  twoCopies,
  voter,
  withTwoCopies,
} from './two-copies.js'

const sharing = (sharedHistory) => ({ ...twoCopies, sharedHistory })
const rival = (epoch: number, over = {}) => ({
  ...voter(recovered({ history: otherHistory, epoch: epochOf(epoch), ...over })),
  drawEcho: candidate().draw,
})
const otherRecord = { ...formerRecord, history: otherHistory, epoch: epochOf(99) }
const typesOf = (state, input) => actions(state, input).map(({ type }) => type)

t.test('a member stores the history that its peer may have', async (t) => {
  const noted = (state, config = a) => decide(state, idle, config).state.twoCopies.sharedHistory
  const [unknown, earlier] = [undefined, otherHistory].map((each) => ({ twoCopies: sharing(each) }))
  t.strictSame(actions(candidate(unknown), idle).at(-1), { type: 'store-history', history })
  t.equal(noted(candidate(earlier)), otherHistory)
  t.equal(noted(primary({ ...earlier, mode: 'solo' })), otherHistory, 'until the peer joins')
  t.equal(noted(primary({ ...earlier, mode: 'solo', admitted: other })), history)
  t.equal(noted(primary({ ...earlier, mode: 'paired' })), history)
  t.equal(noted(loading(earlier), b), undefined)
  t.equal(noted(standby(earlier), b), history)
  t.match(new Core(a).apply({ type: 'opened', sharedHistory: history }).state, {
    twoCopies: { sharedHistory: history },
  })
})

t.test('a later epoch wins only over the history that its force has replaced', async (t) => {
  const ways = {
    'store-vote': { kept: undefined, outage: 'new' },
    claim: { kept: otherRecord },
  }
  for (const [effect, over] of Object.entries(ways)) {
    const said = rival(99)
    const from = (shared) => candidate({ ...over, twoCopies: sharing(shared), peer: peer(said) })
    t.ok(typesOf(from(otherHistory), heard(said)).includes(effect))
    t.notOk(typesOf(from(history), heard(said)).includes(effect))
    t.notOk(mayBeForced(from(history), a), 'the operator stops the peer first')
  }
})

t.test('the status says whose history the witness has', async (t) => {
  const reason = (over) => coldStartReason(candidate({ peer: peer(rival(103)), ...over }), 'a')
  t.match(reason({}), /member b has another history, and the witness has that of member a;/)
  t.match(reason({ kept: otherRecord }), /the witness has that of member b;/)
  t.match(reason({ kept: 'nothing' }), /the witness has neither;/)
  t.match(reason({ kept: undefined, outage: 'new' }), /the witness is away;/)
})

t.test('the tail continues a history only if the peer has no later epoch of another', async (t) => {
  const beside = (said) => typesOf(candidate({ peer: peer(said), election: { windows: 99 } }), idle)
  t.strictSame(beside(rival(99)), ['check-tail'])
  t.strictSame(beside(rival(103)), [])
  t.strictSame(beside(rival(103, { isRestored: true })), ['check-tail'])
})

t.test('a log with one copy replaces only a record that it knows to be earlier', async (t) => {
  const stored = recovered({ isSolo: true })
  const start = { type: 'timer', name: 'start' } as const
  const from = (over) => candidate({ stored, kept: otherRecord, peer: undefined, ...over })
  const claims = (over) => typesOf(from(over), start).includes('claim')
  t.notOk(claims({}))
  t.match(coldStartReason(from({}), 'a'), /the witness has another history/)
  t.ok(claims({ twoCopies: sharing(otherHistory) }))
  const { folders: _, ...ofOneCopy } = otherRecord
  t.ok(claims({ kept: ofOneCopy }))
  const said = rival(99)
  const waived = from({ kept: { ...formerRecord, claim: 1n }, peer: peer(said) })
  t.ok(typesOf(waived, heard(said)).includes('claim'), 'the record has its history')
})

t.test("a force is no grant for the member's former log", async (t) => {
  const grant = { ...otherRecord, epoch: epochOf(103) }
  t.ok(isGrantForLog(grant, recovered(), 'a'))
  t.notOk(isGrantForLog({ ...grant, folders: { ...grant.folders, a: 103 } }, recovered(), 'a'))
  t.notOk(isGrantForLog(otherRecord, recovered(), 'a'))
})

t.test('a log of another history joins as a new folder once the peer has joined', async (t) => {
  const said = presenceOf(primary({ ...withTwoCopies, mode: 'solo' }), a)
  t.equal(decodePresence(encodePresence(said)).isHistoryShared, true)
  t.notOk(presenceOf(primary({ twoCopies: sharing(otherHistory) }), a).isHistoryShared)
  const stored = recovered({ history: otherHistory })
  const leader = (over) =>
    primaryPresence({ mode: 'solo', inSync: undefined, hasTwoCopies: true, ...over })
  const reported = (over) => decide(candidate({ stored }), heard(leader(over)), b).state.logEpoch
  t.equal(reported({}), baseEpoch)
  t.equal(reported({ isHistoryShared: true }), 0)
  const ahead = candidate({ stored, peer: peer(leader({ epoch: epochOf(99) })) })
  t.match(coldStartReason(ahead, 'b'), /member a serves another history/)
})
