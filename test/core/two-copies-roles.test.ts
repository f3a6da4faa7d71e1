/** What `storage.copies: 2` changes in the roles, apart from the election (docs/PROTOCOL.md#two-copies). */

import t from 'tap'
import { positionSwap, recordedEpoch } from '#lib/core/claims.js'
import { lacksRecordedState } from '#lib/core/cold-start.js'
import type { CoreInput } from '#lib/core/event.js'
import { presenceOf } from '#lib/core/presence.js'
import { awaitsSecondDisk } from '#lib/core/roles/force.js'
import type { LoadingState, Presence, PrimaryState, State } from '#lib/core/state.js'
import { primaryPeer } from '#lib/core/transition.js'
import { epochOf, millis } from '#lib/util/branded.js'
import { claimId, hasTail, positionId } from '#lib/util/claim-id.js'
import { Core, empty, force, recovered, recovering, soloRecord } from './disks.js'
import {
  baseEpoch,
  decide,
  entropy,
  fenced,
  followingPresence,
  heard,
  history,
  ignored,
  loading,
  newborn,
  other,
  peer,
  presence,
  primary,
  primaryPresence,
  recordOf,
  roleEmitted,
  standby,
  starting,
  transition,
} from './states.js'
import {
  a,
  actions,
  b,
  bothRecord,
  candidate,
  claimed,
  claimOf,
  folders,
  formerRecord,
  idle,
  ownRecord,
  tailClaim,
  timer,
  twoCopies,
  voter,
  withTwoCopies,
} from './two-copies.js'

const waived = { ...twoCopies, isWaived: true } as const
const hasTwoCopies = true
const follower = (over: Partial<Presence> = {}) =>
  followingPresence({ role: 'loading', hasTwoCopies, ...over })
const leader = (over: Partial<Presence> = {}) =>
  primaryPresence({ mode: 'solo', inSync: undefined, hasTwoCopies, ...over })
const onDisk = { ...withTwoCopies, diskEpoch: baseEpoch }
const solo = (over: Partial<PrimaryState> = {}) =>
  primary({ ...onDisk, kept: ownRecord, peer: peer(follower()), ...over })
const paired = (over: Partial<PrimaryState> = {}) =>
  solo({ mode: 'paired', kept: bothRecord, peer: peer(follower({ role: 'standby' })), ...over })
const joining = (over: Partial<LoadingState> = {}) =>
  loading({ ...withTwoCopies, peer: peer(leader()), ...over })
const lostPeer = peer(follower({ role: 'standby' }), { condition: 'unreachable' })
const withoutTail = claimId(entropy, baseEpoch)
const waive = (isWaived: boolean) => ({ type: 'waive-copy', isWaived })

const goingSolo = (over: object = {}) => [
  { type: 'store-record', record: recordOf('a', epochOf(103)) },
  { type: 'drop-stream' },
  { type: 'go-solo', epoch: 103, ...over },
  { type: 'emit-mode', mode: 'solo', epoch: 103 },
]
const recoveringAgain = [
  { type: 'set-timer', name: 'start', delay: a.startWindow },
  { type: 'recover' },
]
const steppingDown = (cause) => [
  { type: 'close-gate' },
  { type: 'clear-timer', name: 'reopen' },
  { type: 'demote' },
  { type: 'drop-stream' },
  roleEmitted(solo(), fenced(), cause),
  roleEmitted(fenced(), starting(), 'peer-lost'),
  ...recoveringAgain,
]

t.test('force() chooses one copy only if no second disk can be had', async (t) => {
  const outage = 'new'
  const claim = { purpose: { type: 'go-solo' }, record: claimed(103), expected: ownRecord } as const
  const cases: readonly (readonly [string, State, boolean])[] = [
    ['a solo primary', solo(), true],
    ['that is claiming', solo({ claim }), false],
    ['that is claiming in an outage', solo({ claim, outage }), true],
    ['that has one copy already', solo({ twoCopies: waived }), false],
    ['a paired primary without the witness', paired({ outage }), false],
    ['without its peer', paired({ peer: lostPeer }), false],
    ['without both', paired({ outage, peer: lostPeer }), true],
    ['without its peer and record', paired({ kept: 'lost', peer: lostPeer }), true],
    ['with a stopped peer', paired({ outage, peer: peer(presence({ role: 'stopped' })) }), true],
    ['a starting member', candidate(), false],
    ['in an outage', candidate({ outage }), true],
    ['with an empty disk', candidate({ outage, stored: empty }), false],
    ['beside a primary', candidate({ outage, peer: peer(leader()) }), false],
    ['a loading member', joining({ outage }), false],
  ]
  for (const [name, state, expected] of cases) t.equal(awaitsSecondDisk(state, a), expected, name)
})

t.test('a primary reclaims the record of a cancelled switchover, and stays paired', async (t) => {
  const kept = { ...bothRecord, epoch: epochOf(102), primary: 'b' } as const
  const next = { ...kept, primary: 'a', claim: claimed(103).claim } as const
  t.strictSame(actions(paired(), { type: 'kept', kept }), [claimOf(kept, next)])
  const { state: claiming } = decide(paired(), { type: 'kept', kept }, a)
  t.equal(recordedEpoch(claiming, baseEpoch, a), baseEpoch)
  const { state } = decide(claiming, { type: 'granted', claim: next.claim }, a)
  t.match(state, { mode: 'paired', epoch: baseEpoch, claim: undefined })
  t.strictSame([recordedEpoch(state, baseEpoch, a), recordedEpoch(state, 0, a)], [102, 0])
  t.strictSame(positionSwap(state, 7, a)?.next, { ...next, claim: positionId(baseEpoch, 7, true) })
  t.strictSame(actions(paired(), { type: 'kept', kept: bothRecord }), [])
})

t.test('a primary leaves a later record that a process of its own could use', async (t) => {
  const kept = { ...bothRecord, epoch: epochOf(103) }
  t.strictSame(actions(paired(), { type: 'kept', kept }), [claimOf(kept, claimed(105))])
})

t.test('a forced primary commits on one disk only once the record has no tail', async (t) => {
  t.strictSame(actions(solo(), force), [claimOf(ownRecord, claimed(103, withoutTail))])
  const { state } = decide(solo(), force, a)
  t.strictSame(state.twoCopies, twoCopies)
  t.strictSame(actions(state, { type: 'granted', claim: withoutTail }), [
    waive(true),
    ...goingSolo(),
  ])
})

t.test('without the witness it does so at once, and allows for a fork', async (t) => {
  const forked = [waive(true), ...goingSolo({ mayFork: true })]
  t.strictSame(actions(paired({ kept: 'lost', peer: lostPeer }), force), forked)
  t.strictSame(actions(solo({ outage: 'new' }), force), [
    ...forked,
    claimOf(ownRecord, claimed(103, withoutTail)),
  ])
})

t.test('a forced starting member begins a new history on one disk', async (t) => {
  const core = new Core(a, candidate({ outage: 'new' })).apply(force)
  t.strictSame(core.effects[0], waive(true))
  t.match(core.state, { role: 'primary', epoch: 1_001, twoCopies: { isWaived: true } })
  t.match(core.last('begin-history'), { over: 'stored', isOverriding: true })
  t.not(core.last('begin-history')?.history, history)
})

const oneCopy = { twoCopies: waived, kept: { ...ownRecord, claim: withoutTail } }

t.test('the choice of one copy ends after a step-down', async (t) => {
  t.strictSame(actions(solo(oneCopy), { type: 'fenced', epoch: baseEpoch }), [
    ...steppingDown('renounced'),
    waive(false),
  ])
})

t.test('it also ends with the pairing, whose record has a tail', async (t) => {
  const core = new Core(a, solo({ ...oneCopy, mode: 'pairing' }))
  core.apply({ type: 'covered', incarnation: other })
  t.strictSame(core.state.twoCopies, waived)
  t.equal(hasTail(core.grant()), true)
  t.strictSame([core.state.twoCopies, core.effects.at(-1)], [twoCopies, waive(false)])
})

t.test('a solo primary corrects a record that misstates its copies', async (t) => {
  t.strictSame(actions(solo({ kept: oneCopy.kept }), idle), [claimOf(oneCopy.kept, claimed(101))])
  t.strictSame(actions(solo({ twoCopies: waived }), idle), [
    claimOf(ownRecord, claimed(101, withoutTail)),
  ])
})

t.test('a recorded position keeps the tail', async (t) => {
  t.strictSame(positionSwap(solo(), 9, a), {
    expected: ownRecord,
    next: { ...ownRecord, claim: positionId(baseEpoch, 9, true) },
  })
})

t.test('the record of a hand-over has a tail if the successor has two copies', async (t) => {
  const handsOverTail = (said: Presence) => {
    const core = new Core(a, paired({ peer: peer(said) }))
    core.apply({ type: 'switchover-asked', deadline: millis(1_000) }, { type: 'drained' })
    return hasTail(core.grant())
  }
  t.equal(handsOverTail(followingPresence({ hasTwoCopies })), true)
  t.equal(handsOverTail(followingPresence()), false)
})

t.test('a solo primary steps down at a later record or log of its peer', async (t) => {
  const kept = { ...soloRecord('b', 102), claim: tailClaim }
  const laterLog = heard(voter(recovered({ epoch: epochOf(102) })))
  t.strictSame(actions(solo(), { type: 'kept', kept }), steppingDown('higher-epoch'))
  t.strictSame(actions(solo(), laterLog), steppingDown('higher-epoch'))
  t.strictSame(actions(solo(oneCopy), laterLog), [], 'with one copy, the log does not count')
})

t.test('an unpaired primary that cannot commit yields to a peer that could', async (t) => {
  const failed: CoreInput = { type: 'disk-failed' }
  t.strictSame(actions(solo(), failed), steppingDown('disk-failed'))
  t.strictSame(decide(solo(), failed, a).state.twoCopies, { ...twoCopies, isYielding: true })
  t.strictSame(decide(paired(), failed, a).state.twoCopies, twoCopies)
  t.strictSame(actions(solo(), { type: 'broker-lost' }), [])
  for (const over of [oneCopy, { peer: lostPeer }, { peer: peer(presence({ role: 'loading' })) }])
    t.strictSame(actions(solo(over), failed), [])
})

t.test('a primary enters no epoch without a claim', async (t) => {
  const claiming = (kept) => [claimOf(kept, claimed(103))]
  t.strictSame(actions(paired(), heard(follower({ renounced: baseEpoch }))), claiming(bothRecord))
  const offer = follower({ role: 'standby', epoch: epochOf(103) })
  t.strictSame(actions(solo(), heard(offer)), [claimOf(ownRecord, claimed(105))])
  const asking: CoreInput = { type: 'load-asked', incarnation: other }
  t.strictSame(actions(paired({ peer: peer(follower()) }), asking), [{ type: 'postpone-transfer' }])
})

t.test("a peer's consent does not replace the claim", async (t) => {
  const consent = { epoch: baseEpoch, highest: baseEpoch }
  const { ballot: _, hasTwoCopies: __, ...said } = { ...voter(recovered({ frames: 9 })), consent }
  const blocked = paired({ outage: 'lasting', peer: peer(said) })
  t.strictSame(actions(blocked, idle), [])
  t.strictSame(actions(blocked, force), [])
  t.strictSame(actions(candidate({ outage: 'lasting', kept: bothRecord }), heard(said)), [])
})

const nonce = 9
const repair = { nonce, found: undefined, epoch: baseEpoch }
const restoring = (id = undefined) =>
  claimOf(undefined, { ...claimed(103, id), folders: { ...folders, witness: 103 } })
const recordLost = { type: 'record-lost', found: undefined, newest: ownRecord } as const

t.test("a solo primary restores a lost record only after its follower's echo", async (t) => {
  for (const [kept, event] of [
    [ownRecord, recordLost],
    ['nothing', idle],
  ] as const) {
    const { state } = decide(solo({ kept }), event, a)
    t.strictSame(state, solo({ kept, repair }))
    t.equal(presenceOf(state, a).repairNonce, nonce)
    t.strictSame(actions(state, heard(follower({ repairNonce: nonce + 2 }))), [])
    t.strictSame(actions(state, heard(follower({ role: 'fenced', repairNonce: nonce }))), [])
    const next = { ...folders, witness: 102 }
    const echo = heard(follower({ repairNonce: nonce, folders: next }))
    const { state: storing } = new Core(a, state).apply(
      heard(follower({ repairNonce: nonce })),
      echo,
    )
    t.strictSame(actions(storing, { type: 'folders-stored', folders: next }), [restoring()])
  }
  t.strictSame(actions(solo(oneCopy), recordLost), [restoring(withoutTail)])
})

transition('a loading member notes that the record is lost', {
  from: joining({ kept: ownRecord }),
  event: recordLost,
  as: b,
  to: joining({ kept: 'lost' }),
  effects: [],
})

t.test("a follower echoes its primary's nonce only if it lacks the record too", async (t) => {
  const said = leader({ repairNonce: nonce })
  const echo = (over: Partial<LoadingState>) =>
    presenceOf(joining({ peer: peer(said), kept: 'lost', ...over }), b).repairNonce
  for (const kept of ['lost', 'nothing', soloRecord('a', 99)] as const)
    t.equal(echo({ kept }), nonce)
  const claim = { purpose: { type: 'elect' }, record: claimed(103), expected: ownRecord } as const
  const silent: readonly Partial<LoadingState>[] = [
    { kept: undefined },
    { kept: ownRecord },
    { claim },
    { peer: peer(said, { incarnation: newborn }) },
    { peer: peer({ ...said, epoch: epochOf(103) }) },
  ]
  for (const over of silent) t.equal(echo(over), undefined)
})

const besideOneCopy = {
  folders: undefined,
  twoCopies: { vote: twoCopies.vote },
  peer: peer(primaryPresence()),
}
const hung: CoreInput = { type: 'hung', incarnation: other, frameNo: 0 }

t.test('a loading member leaves a primary that stays hung', async (t) => {
  t.strictSame(actions(joining(), hung, b), [
    { type: 'set-timer', name: 'hang', delay: b.ackTimeout },
  ])
  const { state } = decide(joining(), hung, b)
  t.strictSame(actions(state, heard(leader()), b), [])
  t.strictSame(actions(state, timer('hang'), b), [
    { type: 'abandon-transfer' },
    { type: 'clear-timer', name: 'ask' },
    roleEmitted(joining(), starting(), 'peer-lost'),
    ...recoveringAgain,
  ])
  t.strictSame(actions(joining(besideOneCopy), hung, b), [], 'one copy')
})

ignored('it stays with a primary that has recovered', joining(), timer('hang'), b)

t.test('a starting member follows a hung primary once that recovers', async (t) => {
  const core = new Core(b, candidate({ peer: peer(leader(), { hungIn: 7 }) }))
  t.equal(core.apply(heard(leader())).state.role, 'starting')
  t.equal(core.apply({ type: 'vouched', incarnation: other }).state.role, 'loading')
})

t.test('a member does not follow a primary that it may have replaced', async (t) => {
  const later = epochOf(102)
  const blank = (kept) => starting({ ...withTwoCopies, stored: empty, kept })
  const backup = recovered({ isRestored: true })
  const cases: readonly (readonly [string, State, boolean])[] = [
    ['a log of the same epoch', candidate(), true],
    ['a later log', candidate({ stored: recovered({ epoch: later }) }), false],
    ['a state of the same epoch', fenced(withTwoCopies), true],
    ['a later state', fenced({ ...withTwoCopies, epoch: later }), false],
    ['an empty disk, before the record is read', blank(undefined), false],
    ['with no record', blank('nothing'), false],
    ['with a lost record', blank('lost'), false],
    ['with a record of the same epoch', blank(formerRecord), true],
    ['with a later record', blank(soloRecord('b', later)), false],
    ['a backup', candidate({ stored: backup }), true],
    ['a backup with no record', candidate({ stored: backup, kept: 'nothing' }), false],
    [
      'a backup with a later one',
      candidate({ stored: backup, kept: soloRecord('b', later) }),
      false,
    ],
  ]
  const view = peer(leader())
  for (const [name, state, follows] of cases)
    t.equal(primaryPeer({ ...state, peer: view }, b), follows ? view : undefined, name)
})

t.test('a log that is behind the records is kept, because the tail may continue it', async (t) => {
  const diskEpoch = epochOf(103)
  const kept = { ...formerRecord, epoch: diskEpoch, claim: claimId(1n, diskEpoch, true) }
  const from = starting({ ...withTwoCopies, stored: recovering, record: kept, kept, diskEpoch })
  const { state } = decide(from, { type: 'recovered', stored: recovered() }, a)
  t.strictSame(presenceOf(state, a).stored, recovered())
  t.equal(lacksRecordedState(state, a), false)
  const plain = { ...kept, claim: claimId(1n, diskEpoch) }
  t.equal(lacksRecordedState({ ...state, kept: plain }, a), true, 'not without a tail')
})

t.test('a standby claims even after its primary has stepped down', async (t) => {
  const from = standby({ ...onDisk, kept: bothRecord })
  const { state } = decide(from, heard(primaryPresence({ renounced: baseEpoch })), b)
  t.match(state, { role: 'standby', claim: { purpose: { type: 'take-over' } } })
  t.equal(hasTail(state.claim?.record), true)
})
