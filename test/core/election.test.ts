/** With two copies, any two of the three parties elect a primary (docs/PROTOCOL.md#two-copies). */

import t from 'tap'
import { isPeerWithoutLog } from '#lib/core/cold-start.js'
import type { CoreInput } from '#lib/core/event.js'
import { presenceOf } from '#lib/core/presence.js'
import { awaitsTail } from '#lib/core/roles/election.js'
import type { PeerView, StartingState, State } from '#lib/core/state.js'
import { epochOf } from '#lib/util/branded.js'
import { claimId, positionId } from '#lib/util/claim-id.js'
import {
  Core,
  empty,
  exchange,
  force,
  otherHistory,
  recovered,
  recovering,
  reporting,
  soloRecord,
  unusable,
  windowEnd,
} from './disks.js'
import {
  announce,
  baseEpoch,
  decide,
  entropy,
  fenced,
  followingPresence,
  heard,
  history,
  ignored,
  noEpoch,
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
  tailChecked,
  tailClaim,
  timer,
  twoCopies,
  voter,
  withTwoCopies,
} from './two-copies.js'

const log = { epoch: baseEpoch, frames: 50 }
const shorter = recovered({ frames: 49 })
const longer = recovered({ frames: 51 })
/** The first epochs of a and b above the wall clock. */
const [epochOfA, epochOfB] = [epochOf(1_001), epochOf(1_002)]
const nextWindow = { type: 'set-timer', name: 'election', delay: a.window } as const
const checkTail = { type: 'check-tail' } as const
const storeVote = (vote: number) => ({ type: 'store-vote', vote })
const voteStored = (vote: number): CoreInput => ({ type: 'vote-stored', vote: epochOf(vote) })
const peersRecord = { ...soloRecord('b', 102), claim: tailClaim, folders }

/** The effects by which a becomes primary of the recovered history, without its heartbeat. */
function beginning(wasLastPrimary: boolean) {
  const epoch = epochOfA
  return [
    { type: 'clear-timer', name: 'start' },
    { type: 'store-record', record: recordOf('a', epoch) },
    { type: 'begin-history', history, epoch, over: 'stored', wasLastPrimary },
    { type: 'open-gate' },
    roleEmitted(starting(), primary({ epoch }), 'recovered'),
    { type: 'emit-mode', mode: 'solo', epoch },
  ]
}

t.test('a restarted member remembers its vote, and announces it once it has its log', async (t) => {
  const core = new Core(a).apply({ type: 'opened', vote: epochOfB })
  t.strictSame([core.state.twoCopies, core.state.highest], [{ vote: epochOfB }, epochOfB])
  t.equal(presenceOf(core.state, a).ballot, undefined)
  core.apply({ type: 'recovered', stored: recovered() })
  t.strictSame(core.last('announce')?.presence.ballot, {
    highest: epochOfB,
    vote: epochOfB,
    witnessEpoch: 0,
  })
  t.strictSame(core.last('set-timer'), nextWindow)
})

t.test('an empty, incomplete or restored log neither votes nor gets a vote', async (t) => {
  const unfit = [empty, recovered({ isComplete: false }), recovered({ isRestored: true })]
  for (const stored of unfit) {
    const own = candidate({ stored, outage: 'new', peer: peer(voter(longer, epochOfB)) })
    t.equal(presenceOf(own, a).ballot, undefined)
    t.strictSame(actions(own, idle), [])
    t.strictSame(actions(candidate({ outage: 'new', peer: peer(voter(stored, 1_002)) }), idle), [])
  }
})

transition('a member does not ask for the tail before the start window has passed', {
  from: candidate({ election: { windows: 0 } }),
  event: timer('election'),
  as: a,
  to: candidate({ election: { windows: 1, checked: undefined } }),
  effects: [nextWindow],
})

transition('it then asks in every window', {
  from: candidate({ election: { windows: 2, checked: log } }),
  event: timer('election'),
  as: a,
  to: candidate({ election: { windows: 3, checked: log } }),
  effects: [nextWindow, checkTail],
})

const asked = candidate({ election: { windows: 2, checked: log } })
ignored('it asks only once for the same log', asked, idle, a)
ignored('a primary has no election windows', primary(withTwoCopies), timer('election'), a)
ignored('nor has a member without a log', starting(withTwoCopies), timer('election'), a)
ignored('a member with one copy ignores a stored vote', starting(), voteStored(5), a)
ignored('a forced member does not campaign', candidate({ isForced: true }), timer('ask'), a)

t.test('the end of the start window leaves the claim to the election', async (t) => {
  t.strictSame(actions(asked, windowEnd), [{ type: 'clear-timer', name: 'start' }])
  t.strictSame(actions({ ...asked, stored: recovered({ isSolo: true }) }, windowEnd), [])
})

t.test('a peer that may become primary gets time to do so', async (t) => {
  const waits: readonly (readonly [string, PeerView, number | undefined])[] = [
    ['unreachable', peer(primaryPresence(), { condition: 'unreachable' }), 0],
    ['hung', peer(primaryPresence(), { hungIn: 7 }), 0],
    ['stopped', peer(presence({ role: 'stopped' })), 0],
    ['empty', peer(reporting(empty)), 0],
    ['without storage', peer(presence()), 0],
    ['a shorter log', peer(voter(shorter)), 0],
    ['the same log, of an epoch of this member', peer(voter(recovered())), 0],
    ['a longer log', peer(voter(longer)), 2],
    ['recovering', peer(reporting(recovering)), 2],
    ['fenced', peer(presence({ role: 'fenced' })), 2],
    ['primary', peer(primaryPresence()), undefined],
    ['standby', peer(followingPresence()), undefined],
  ]
  for (const [name, view, expected] of waits) {
    const first = [0, 1, 2, 1_000].find(
      (windows) => actions(candidate({ peer: view, election: { windows } }), idle).length > 0,
    )
    t.equal(first, expected, name)
  }
})

t.test('the tail is not used unless it can continue this log', async (t) => {
  const cases: Record<string, Partial<StartingState>> = {
    'an outage': { outage: 'new' },
    'an unread record': { kept: undefined },
    'a record without a tail': { kept: soloRecord('a', 101) },
    'another history': { kept: { ...formerRecord, history: otherHistory } },
    'a restored log': { stored: recovered({ isRestored: true }) },
    'an empty disk': { stored: empty },
  }
  for (const [name, over] of Object.entries(cases)) {
    t.strictSame(actions(candidate(over), idle), [], name)
    t.strictSame(actions(candidate(over), tailChecked()), [], name)
  }
})

t.test('a later backup leaves the start to the peer and the tail', async (t) => {
  const start = (kept, onB = recovered()) => {
    const [restored, other] = [new Core(a), new Core(b)]
    restored.start(recovered({ frames: 55, isRestored: true })).apply({ type: 'kept', kept })
    other.start(onB).apply({ type: 'kept', kept })
    exchange(restored, other)
    return { restored, other }
  }
  const { restored, other } = start(formerRecord)
  t.equal(restored.last('claim'), undefined)
  t.notOk(isPeerWithoutLog(restored.state))
  t.ok(other.last('check-tail'), 'at once')
  other.apply(tailChecked({ end: { epoch: baseEpoch, frames: 60 } }))
  t.ok(other.last('fetch-tail'))
  for (const damaged of [recovered({ isComplete: false }), unusable()]) {
    const { restored: waiting } = start(formerRecord, damaged)
    t.equal(waiting.last('claim'), undefined, 'also beside a damaged log')
    t.ok(waiting.apply(force, { type: 'kept', kept: formerRecord }).last('claim'))
  }
  for (const kept of [soloRecord('a', 101), undefined])
    t.equal(start(kept).restored.last('claim'), undefined, 'another witness may have the tail')
})

t.test('a backup needs a force beside an empty or restored peer', async (t) => {
  for (const onB of [empty, recovered({ isRestored: true })])
    for (const kept of [formerRecord, soloRecord('a', 101), undefined]) {
      const read = { type: 'kept', kept }
      const restored = new Core(a).start(recovered({ frames: 55, isRestored: true })).apply(read)
      const other = new Core(b).start(onB).apply(read)
      t.notOk(isPeerWithoutLog(restored.state), 'its peer is not known yet')
      exchange(restored, other)
      t.equal(restored.last('claim'), undefined, 'a volume may not be mounted')
      t.ok(isPeerWithoutLog(restored.state))
      t.equal(other.apply(force, read).last('claim') === undefined, onB === empty)
      t.ok(restored.apply(force, read).last('claim'))
    }
})

t.test('a backup waits for the tail unless neither member has two copies', async (t) => {
  for (const [own, peers, onB] of [recovered(), empty].flatMap((disk) => [
    [true, false, disk],
    [false, true, disk],
    [false, false, disk],
  ])) {
    const restored = new Core({ ...a, hasTwoCopies: own })
    const other = new Core({ ...b, hasTwoCopies: peers }).start(onB)
    restored.start(recovered({ frames: 55, isRestored: true }))
    exchange(restored.apply({ type: 'kept', kept: formerRecord }), other)
    t.equal(restored.last('claim') === undefined, own || peers)
  }
})

const electing: StartingState = {
  ...asked,
  highest: epochOfA,
  election: { windows: 2, checked: log, tail: undefined },
  claim: { purpose: { type: 'elect', log }, record: claimed(epochOfA), expected: formerRecord },
}
const granted: CoreInput = { type: 'granted', claim: claimed(epochOfA).claim }

transition('a log that reaches the end of the tail is claimed with that log', {
  from: asked,
  event: tailChecked(),
  as: a,
  to: electing,
  effects: [announce(electing, a), { ...claimOf(formerRecord, claimed(epochOfA)), log }],
})

ignored('a second answer makes no second claim', electing, tailChecked(), a)
ignored('a primary ignores a late answer', primary(withTwoCopies), tailChecked(), a)

t.test('a later tail is fetched first, and the new log is checked again', async (t) => {
  for (const end of [
    { epoch: 101, frames: 51 },
    { epoch: 102, frames: 45 },
  ]) {
    t.strictSame(actions(asked, tailChecked({ end })), [{ type: 'fetch-tail' }])
    const core = new Core(a, asked).apply(tailChecked({ end }))
    t.match(core.state, { stored: recovering })
    const stored = recovered({ ...end, epoch: epochOf(end.epoch) })
    core.apply({ type: 'recovered', stored })
    t.strictSame(core.last('check-tail'), checkTail)
    t.strictSame(core.apply(tailChecked({ end })).last('claim')?.log, end)
  }
})

t.test('a forced member uses the tail first, unless that has failed', async (t) => {
  const forced = (from) => new Core(a, from).apply(force, { type: 'kept', kept: formerRecord })
  const isForced = (from) => forced(from).state.claim?.purpose.cause === 'forced'
  const early = candidate({ election: { windows: 0 } })
  t.notOk(isForced(early))
  t.strictSame(forced(early).last('check-tail'), checkTail, 'it waits no longer for its peer')
  const after = (...events) => new Core(a, asked).apply(...events).state
  const later = tailChecked({ end: { epoch: 101, frames: 52 } })
  t.notOk(isForced(after(later, { type: 'recovered', stored: longer })))
  t.ok(isForced(after(later, { type: 'recovered', stored: recovered() })), 'a failed fetch')
  t.ok(isForced(after({ type: 'tail-checked', tail: undefined })), 'an unreadable tail')
})

const read = { type: 'kept', kept: formerRecord }
const partial = (frames) => ({
  type: 'recovered',
  stored: recovered({ frames, isComplete: false, isSalvaged: true }),
})
const laterTail = tailChecked({ end: { epoch: 101, frames: 52 } })
const salvaging = (over = {}) =>
  new Core(
    a,
    starting({ stored: unusable(), ...withTwoCopies, kept: formerRecord, ...over }),
  ).apply(...[force, partial(50), read])

t.test('a salvaged log fetches the tail, and then continues by the same force', async (t) => {
  for (const over of [{}, { peer: peer(voter(shorter)) }]) {
    const core = salvaging(over).apply(laterTail)
    t.ok(core.last('fetch-tail'))
    core.apply(partial(52), laterTail, read)
    const { purpose, record } = core.state.claim
    t.strictSame([purpose.cause, record.history === history], ['forced', false])
    core.apply({ type: 'granted', claim: record.claim })
    const { state } = core
    t.strictSame(
      [state.role, state.twoCopies, state.folders],
      ['primary', twoCopies, record.folders],
    )
  }
})

const cancel = { type: 'force-cancelled' }
const witnessDown = { type: 'arbiter-reach', isReachable: false }
for (const [name, lapse, ...events] of [
  ['is cancelled', undefined, cancel],
  ['is cancelled during the fetch', undefined, laterTail, cancel, partial(52)],
  ['loses the witness', undefined, witnessDown],
  ['finds a primary at the witness', 'primary', tailChecked({ silenceMs: 0 })],
  ['cannot fetch the tail', 'tail', laterTail, partial(50)],
  ['cannot read the tail', 'tail', { type: 'tail-checked', tail: undefined }],
]) {
  t.test(`a salvaged log is unusable again after a force that ${name}`, async (t) => {
    const core = salvaging().apply(...events, { ...witnessDown, isReachable: true })
    core.apply(timer('election'), tailChecked(), read)
    t.strictSame([core.last('claim'), core.state.election.lapse], [undefined, lapse])
    t.strictSame(core.last('announce').presence.stored, unusable())
    core.apply(force, partial(50), read, laterTail)
    t.equal(core.state.stored.kind, 'recovering', 'the next force tries the tail again')
    core.apply(partial(50), read)
    t.equal(
      core.last('claim') !== undefined,
      lapse === 'tail',
      'only a repeated failure gives it up',
    )
  })
}

t.test('files that an operator brings after a failed force count', async (t) => {
  const core = salvaging().apply(cancel, { type: 'disk-changed' })
  t.ok(core.apply({ type: 'recovered', stored: recovered() }, tailChecked()).last('claim'))
})

t.test('a force that its peer overtakes leaves the log unusable', async (t) => {
  const core = new Core(a, starting({ stored: unusable(), ...withTwoCopies, kept: formerRecord }))
  core.apply(force, heard(voter(longer)), partial(50))
  t.strictSame([core.state.stored, core.last('claim')], [unusable(), undefined])
})

t.test('a salvaged log follows no primary that the record has replaced', async (t) => {
  const core = salvaging().apply({ type: 'kept', kept: peersRecord })
  const primaryIn = (epoch) => heard(primaryPresence({ epoch, mode: 'solo', hasTwoCopies: true }))
  t.equal(core.apply(primaryIn(baseEpoch)).state.role, 'starting')
  t.equal(core.apply(primaryIn(peersRecord.epoch)).state.role, 'loading')
})

t.test('the tail does not elect a member that has given way to its peer', async (t) => {
  const gaveWay = recovered({ epoch: epochOf(102), hasGivenWay: true })
  const solo = recovered({ frames: 60, isSolo: true })
  const checks = (over) => actions(candidate(over), idle).some(({ type }) => type === 'check-tail')
  t.notOk(checks({ stored: gaveWay, peer: peer(voter(solo)) }))
  t.notOk(checks({ stored: solo, peer: peer(voter(gaveWay)) }))
  t.ok(checks({ stored: gaveWay }), 'unless the peer is gone')
})

t.test('a primary that the witness has heard within a window is left alone', async (t) => {
  const recent = tailChecked({ silenceMs: 499 })
  t.strictSame(actions(asked, recent), [])
  t.strictSame(actions({ ...asked, peer: peer(presence({ role: 'stopped' })) }, recent), [])
  t.strictSame(
    actions({ ...asked, peer: peer(voter(shorter)) }, recent),
    [{ ...claimOf(formerRecord, claimed(epochOfA)), log }],
    'unless its member is starting',
  )
  const gone = peer(primaryPresence(), { condition: 'process-gone' })
  t.match(actions({ ...asked, peer: gone }, recent), [{ type: 'claim' }], 'or has ended')
})

t.test('what is known of an earlier process or epoch of the peer ends no wait', async (t) => {
  const recent = tailChecked({ silenceMs: 499 })
  const claims = (kept, view) => actions({ ...asked, kept, peer: view }, recent).length > 0
  const gone = peer(primaryPresence(), { condition: 'process-gone' })
  const ofPeer = (epoch, incarnation) => ({
    ...{ ...formerRecord, epoch, primary: 'b' },
    inSync: [{ member: 'b', incarnation }],
  })
  t.ok(claims(ofPeer(baseEpoch, gone.incarnation), gone))
  t.notOk(claims(ofPeer(baseEpoch, gone.incarnation + 1n), gone), 'it has started again')
  const idle = peer(voter(shorter))
  t.ok(claims(ofPeer(baseEpoch, idle.incarnation), idle))
  t.notOk(claims(ofPeer(baseEpoch + 1, idle.incarnation), idle), 'it has just got a grant')
})

t.test('a member awaits the tail only while it has a log and the record has a tail', async (t) => {
  t.equal(awaitsTail(candidate()), true)
  t.equal(awaitsTail(candidate({ stored: { kind: 'empty' } })), false)
  t.equal(awaitsTail(candidate({ kept: 'nothing' })), false)
})

t.test('an answer is not used if the peer has become primary since', async (t) => {
  t.strictSame(actions({ ...asked, peer: peer(primaryPresence()) }, tailChecked()), [])
})

t.test('a log below the recorded position is not claimed', async (t) => {
  const at = (position) => ({ ...formerRecord, claim: positionId(baseEpoch, position, true) })
  t.strictSame(actions({ ...asked, kept: at(51) }, tailChecked()), [])
  t.strictSame(actions({ ...asked, kept: at(50) }, tailChecked()), [
    { ...claimOf(at(50), claimed(epochOfA)), log },
  ])
})

t.test("with a closed tail, only the record's sole member claims, from its own disk", async (t) => {
  const closed = tailChecked({ isOpen: false })
  const unstored = { ...formerRecord, claim: claimId(1n, undefined, true) }
  for (const kept of [formerRecord, unstored])
    t.strictSame(actions({ ...asked, kept }, closed), [claimOf(kept, claimed(epochOfA))])
  const newerDisk = { ...formerRecord, claim: claimId(1n, epochOf(103), true) }
  for (const kept of [peersRecord, bothRecord, newerDisk]) {
    const election = { ...asked.election, tail: 'closed' }
    t.strictSame(decide({ ...asked, kept }, closed, a), {
      state: { ...asked, kept, election },
      effects: [],
    })
  }
})

t.test('with a closed tail, both members compare their disks', async (t) => {
  const election = { windows: 2, checked: log, tail: 'closed' } as const
  const from = candidate({ kept: bothRecord, election })
  t.strictSame(actions(from, heard(voter(shorter))), [claimOf(bothRecord, claimed(epochOfA))])
  t.strictSame(actions({ ...asked, kept: bothRecord }, heard(voter(shorter))), [])
  const { state } = decide({ ...asked, kept: bothRecord }, heard(voter(shorter)), a)
  t.strictSame(
    actions(state, tailChecked({ isOpen: false })),
    [claimOf(bothRecord, claimed(epochOfA))],
    'also if the last heartbeat came first',
  )
})

t.test('a grant continues the history in the claimed epoch', async (t) => {
  t.strictSame(actions(electing, granted), beginning(true))
  const replacing = new Core(a, { ...asked, kept: peersRecord }).apply(tailChecked())
  t.strictSame(actions(replacing.state, granted), beginning(false), 'the peer was primary since')
})

t.test('a grant is given up if the member follows its peer by then', async (t) => {
  const elected = primaryPresence({ mode: 'solo', epoch: epochOf(102), hasTwoCopies: true })
  const core = new Core(a, electing).apply(heard(elected), granted)
  t.match(core.state, { role: 'loading', epoch: 102, renounced: epochOfA })
  t.equal(core.last('begin-history'), undefined)
})

t.test('a member that has stepped down does not announce its claim', async (t) => {
  t.equal(presenceOf(electing, a).claimed, epochOfA)
  t.equal(presenceOf({ ...electing, renounced: baseEpoch }, a).claimed, noEpoch)
})

t.test('the later log is proposed only if the witness cannot decide', async (t) => {
  const from = { ...asked, peer: peer(voter(shorter)) }
  const proposal = [storeVote(epochOfA)]
  t.strictSame(actions(from, idle), [])
  t.strictSame(actions({ ...from, outage: 'new' }, idle), proposal)
  t.strictSame(actions({ ...from, kept: 'lost' }, idle), proposal)
  t.strictSame(actions(from, { type: 'tail-checked', tail: undefined }), proposal)
  const down = (view: PeerView) => actions({ ...from, outage: 'new', peer: view }, idle)
  t.strictSame(down(peer(voter(shorter, 0, 2_001))), [storeVote(2_003)], 'above both members')
  t.strictSame(down(peer(voter(longer))), [])
  t.strictSame(down(peer({ ...voter(shorter), settings: 1n })), [])
  t.strictSame(down(peer(voter(shorter), { condition: 'unreachable' })), [])
})

t.test('a member votes for a new epoch of its peer, whose log is as late', async (t) => {
  const votes = (said, over: Partial<StartingState> = {}) =>
    actions({ ...asked, peer: peer(said), ...over }, idle)
  const vote = [storeVote(epochOfB)]
  t.strictSame(votes(voter(longer, epochOfB)), vote)
  t.strictSame(votes(voter(recovered(), epochOfB)), vote)
  t.strictSame(votes(voter(recovered({ epoch: epochOf(102), frames: 1 }), epochOfB)), vote)
  t.strictSame(votes(voter(shorter, epochOfB)), [], 'a shorter log')
  t.strictSame(votes(voter(recovered({ epoch: epochOf(99), frames: 99 }), epochOfB)), [])
  t.strictSame(votes(voter(longer, epochOfA)), [], 'an epoch of this member')
  t.strictSame(votes(voter(longer, epochOfB), { highest: epochOf(1_003) }), [], 'an old epoch')
  t.strictSame(votes(voter(recovered({ epoch: epochOfB }), epochOfB)), [], 'a used epoch')
})

t.test('no vote drops calls that a member has answered from one disk', async (t) => {
  const solo = (over) => recovered({ ...over, isSolo: true })
  const later = { epoch: epochOf(102), frames: 1 }
  const down = (stored, said) =>
    actions({ ...asked, stored, outage: 'new', peer: peer(said) }, idle)
  t.strictSame(down(solo({}), voter(solo(later), epochOfB)), [])
  t.strictSame(down(solo(later), voter(solo({}))), [])
  t.strictSame(down(solo(later), voter(recovered())), [storeVote(epochOfA)])
  t.strictSame(down(recovered(), voter(solo({}))), [storeVote(epochOfA)], 'the same log')
})

t.test('a vote withdraws a pending claim, whose grant is then not used', async (t) => {
  const from = { ...electing, peer: peer(voter(longer, epochOfB)) }
  t.strictSame(actions(from, idle), [storeVote(epochOfB), { type: 'withdraw-claim' }])
  t.match(new Core(a, from).apply(idle, granted).state, { role: 'starting', renounced: epochOfA })
})

const proposing = candidate({
  outage: 'new',
  highest: epochOfA,
  election: { windows: 2, vote: epochOfA },
  peer: peer(voter(shorter, epochOfA)),
})

t.test('a proposal wins only when both votes are on their disks', async (t) => {
  t.strictSame(actions(proposing, idle), [])
  t.strictSame(actions({ ...proposing, peer: peer(voter(shorter)) }, voteStored(epochOfA)), [])
  t.strictSame(actions(proposing, voteStored(epochOfA)), [
    ...beginning(true),
    // Nothing waits for this claim. It tells the witness when that is back.
    claimOf(formerRecord, claimed(epochOfA, claimId(entropy, undefined, true))),
  ])
})

t.test('a proposal is replaced if it can no longer win', async (t) => {
  const stored = { ...proposing, twoCopies: { ...twoCopies, vote: epochOfA } }
  const overtaken = { ...stored, peer: peer(voter(shorter, epochOfA, 1_004)) }
  t.strictSame(actions(overtaken, idle), [storeVote(1_005)])
  const restarted = { ...stored, election: { windows: 2 } }
  t.strictSame(actions(restarted, idle), [storeVote(1_003)], 'that of a former process')
  const election = { windows: 2, vote: epochOfB }
  const voted = {
    ...stored,
    highest: epochOfB,
    twoCopies: { ...twoCopies, vote: epochOfB },
    election,
  }
  const same = peer(voter(recovered(), epochOfB))
  t.strictSame(actions({ ...voted, peer: same }, idle), [storeVote(1_003)], 'a vote for the peer')
})

for (const [onA, onB, winner] of [
  [longer, recovered(), 'a'],
  [recovered(), longer, 'b'],
  [recovered(), recovered(), 'a'],
  [recovered({ epoch: epochOf(102) }), recovered({ epoch: epochOf(102) }), 'b'],
] as const) {
  const name = [onA, onB].map(({ epoch, frames }) => `${epoch}/${frames}`).join(' and ')
  t.test(`without the witness, the logs ${name} elect ${winner}`, async (t) => {
    const cores = { a: new Core(a).start(onA), b: new Core(b).start(onB) }
    const [first, second] = winner === 'a' ? [cores.a, cores.b] : [cores.b, cores.a]
    const epoch = winner === 'a' ? epochOfA : epochOfB
    for (const core of [first, second]) core.apply({ type: 'arbiter-reach', isReachable: false })
    for (const core of [first, second]) {
      exchange(first, second)
      t.equal(first.state.role, 'starting')
      const votes = core.effects.filter(({ type }) => type === 'store-vote')
      t.strictSame(votes, [storeVote(epoch)])
      core.apply(voteStored(epoch))
    }
    exchange(first, second)
    t.match(first.state, { role: 'primary', mode: 'solo', epoch, history })
    t.match(second.state, { role: 'loading', epoch, history })
  })
}

const inSync = { ...withTwoCopies, kept: bothRecord, outage: 'new' } as const
const restartedPeer = peer(voter(recovered()))
const recoveringAgain = [
  roleEmitted(fenced(), starting(), 'peer-lost'),
  { type: 'set-timer', name: 'start', delay: a.startWindow },
  { type: 'recover' },
]

t.test('without the witness, a member leaves an epoch that its peer has left', async (t) => {
  const steppedDown = peer(followingPresence({ role: 'fenced', renounced: baseEpoch }))
  const left = peer({ ...steppedDown.presence, hasTwoCopies: true })
  for (const view of [restartedPeer, left]) {
    t.strictSame(actions(primary({ ...inSync, mode: 'paired', peer: view }), idle), [
      { type: 'close-gate' },
      { type: 'clear-timer', name: 'reopen' },
      { type: 'demote' },
      { type: 'drop-stream' },
      roleEmitted(primary(), fenced(), 'peer-lost'),
      ...recoveringAgain,
    ])
    t.strictSame(actions(standby({ ...inSync, peer: view }), idle, b), [
      { type: 'stop-acknowledging' },
      roleEmitted(standby(), fenced(), 'peer-lost'),
      ...recoveringAgain,
    ])
  }
})

t.test('it stays while the witness can decide, or the peer cannot vote', async (t) => {
  const paired = (view: PeerView) => primary({ ...inSync, mode: 'paired', peer: view })
  const gone = { renounced: baseEpoch, hasTwoCopies: true } as const
  const cases: Record<string, State> = {
    'a witness': primary({
      ...withTwoCopies,
      kept: bothRecord,
      mode: 'paired',
      peer: restartedPeer,
    }),
    unreachable: paired({ ...restartedPeer, condition: 'unreachable' }),
    hung: paired({ ...restartedPeer, hungIn: 7 }),
    'one copy': paired(peer(reporting(recovered()))),
    stopped: paired(peer(followingPresence({ ...gone, role: 'stopped' }))),
    'still standby': paired(peer(followingPresence(gone))),
    'in sync': paired(peer(followingPresence({ hasTwoCopies: true }))),
  }
  for (const [name, state] of Object.entries(cases))
    t.strictSame(decide(state, idle, a), { state, effects: [] }, name)
})

t.test('a fenced member starts again, unless it is halted or forced', async (t) => {
  t.strictSame(actions(fenced(withTwoCopies), timer('ask')), recoveringAgain)
  t.strictSame(actions(fenced({ ...withTwoCopies, isHalted: true }), timer('ask')), [])
  t.strictSame(actions(fenced({ ...withTwoCopies, isForced: true }), timer('ask')), [])
})

t.test('a member that has yielded waits four more start windows, once', async (t) => {
  const from = starting({ stored: recovering, twoCopies: { ...twoCopies, isYielding: true } })
  const core = new Core(a, { ...from, outage: 'new', peer: peer(voter(shorter)) })
  core.apply({ type: 'recovered', stored: recovered() })
  t.strictSame(core.state.twoCopies, twoCopies)
  t.equal(core.apply(...Array(7).fill(timer('election'))).last('store-vote'), undefined)
  t.strictSame(core.apply(timer('election')).last('store-vote'), storeVote(epochOfA))
})
