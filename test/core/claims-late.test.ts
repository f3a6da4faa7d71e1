/**
 * Arbitration in every role, when grants, refusals and records come late, twice or to a member that
 * cannot use them.
 */

import t from 'tap'
import type { Effect } from '#lib/core/effect.js'
import type { CoreInput } from '#lib/core/event.js'
import type {
  ArbiterRecord,
  Claim,
  ClaimPurpose,
  CoreConfig,
  Presence,
  State,
} from '#lib/core/state.js'
import { epochOf, historyId, instant, millis } from '#lib/util/branded.js'
import {
  a,
  b,
  baseEpoch,
  decide,
  entropy,
  fenced,
  followingPresence,
  heard,
  history,
  loading,
  newborn,
  other,
  peer,
  presence,
  primary,
  primaryPresence,
  self,
  standby,
  starting,
} from './states.js'

const headStart = millis(40)
const asA: CoreConfig = { ...a, hasArbiter: true, headStart }
const asB: CoreConfig = { ...b, hasArbiter: true, headStart }
const ofA = { member: 'a', incarnation: self } as const
const ofB = { member: 'b', incarnation: other } as const

/** The arbiter's record of this member's epoch as a, solo or with b in sync. */
const alone: ArbiterRecord = {
  ...{ history, epoch: baseEpoch, primary: 'a', claim: 7n },
  inSync: [ofA],
}
const both: ArbiterRecord = { ...alone, inSync: [ofA, ofB] }
/** The record of the peer's epoch as a, in which this member, b, is in sync. */
const theirs: ArbiterRecord = {
  ...alone,
  inSync: [
    { member: 'a', incarnation: other },
    { member: 'b', incarnation: self },
  ],
}
/** Member a, here the peer, went solo. */
const outrun: ArbiterRecord = {
  ...{ history, epoch: epochOf(baseEpoch + 2), primary: 'a', claim: 8n },
  inSync: [{ member: 'a', incarnation: other }],
}
const gone: CoreInput = { type: 'found', incarnation: other, verdict: 'process-gone' }

function claimOf(purpose: ClaimPurpose, epoch: number, expected = both): Claim {
  const record = { ...alone, epoch: epochOf(epoch), claim: entropy }
  return { purpose, record, expected }
}

const granted: CoreInput = { type: 'granted', claim: entropy }
const kept = (record: ArbiterRecord): CoreInput => ({ type: 'kept', kept: record })
const refused = (found: ArbiterRecord | undefined): CoreInput => {
  return { type: 'refused', claim: entropy, found }
}
const lost = () => peer(followingPresence(), { condition: 'unreachable' })
const names = (effects: readonly Effect[]) => effects.map(({ type }) => type)

t.test('a grant that its member cannot use any more changes no role', async (t) => {
  const goSolo = claimOf({ type: 'go-solo' }, baseEpoch + 2)
  const handOver = claimOf({ type: 'hand-over' }, baseEpoch + 1)
  const begin = claimOf({ type: 'begin', cause: 'peer-lost' }, baseEpoch + 4)
  const cases: readonly (readonly [State, CoreConfig])[] = [
    [fenced({ kept: both, claim: goSolo }), asA],
    [loading({ kept: both, claim: goSolo }), asB],
    [fenced({ kept: both, claim: handOver }), asA],
    [starting({ kept: both, claim: begin }), asB],
    [loading({ kept: both, claim: begin }), asB],
  ]
  for (const [state, config] of cases) {
    const after = decide(state, granted, config)
    t.equal(after.state.role, state.role)
    t.equal(after.state.claim, undefined)
  }
  const solo = primary({ mode: 'solo', kept: both })
  const late = { ...solo, claim: claimOf({ type: 'go-solo' }, solo.epoch) }
  t.match(decide(late, granted, asA).state, { mode: 'solo', epoch: solo.epoch })
})

t.test('a hand-over that is refused is claimed again, or given up', async (t) => {
  const switching = primary({ mode: 'paired', kept: both, switchingSince: instant(5) })
  const { state } = decide(switching, { type: 'drained' }, asA)
  t.equal(state.claim?.purpose.type, 'hand-over')
  const again = decide(state, refused({ ...both, claim: 9n }), asA)
  t.equal(again.state.claim?.purpose.type, 'hand-over')
  const lost = decide(state, refused(undefined), asA)
  t.match(lost.state, { role: 'primary', mode: 'paired', switchingSince: undefined })
  t.ok(names(lost.effects).includes('emit-switchover'))
  const { state: bereft, effects } = decide(state, gone, asA)
  t.ok(names(effects).includes('withdraw-claim'), 'if it never got there')
  t.match(bereft, { switchingSince: undefined, claim: { purpose: { type: 'hand-over' } } })
  const alone = decide(bereft, refused(both), asA)
  t.equal(alone.state.claim?.purpose.type, 'go-solo', 'the one it was for has died meanwhile')
  const late = primary({ mode: 'paired', kept: both, hasAsked: true, claim: state.claim })
  t.equal(decide(late, granted, asA).state.role, 'primary', 'or granted too late')
})

t.test('nothing is handed over where nothing could be recorded', async (t) => {
  const asked: CoreInput = { type: 'switchover-asked', deadline: millis(100) }
  const { state, effects } = decide(primary({ mode: 'paired' }), asked, asA)
  t.match(state, { switchingSince: undefined })
  t.match(effects, [{ type: 'emit-switchover', outcome: 'not-possible' }])
})

t.test('a paired primary claims for its standby if the record does not name it', async (t) => {
  const paired = primary({ mode: 'paired' })
  const claimed = decide(paired, kept(alone), asA)
  t.equal(claimed.state.claim?.purpose.type, 'pair')
  t.strictSame(decide(paired, kept(both), asA).effects, [], 'which it does already')
  t.strictSame(decide(claimed.state, kept(alone), asA).effects, [], 'and once')
})

t.test('a follower that has caught up is paired once the record has been read', async (t) => {
  const covered: CoreInput = { type: 'covered', incarnation: other }
  const { effects } = decide(primary({ mode: 'pairing' }), covered, asA)
  t.strictSame(effects, [{ type: 'read-arbiter' }])
})

t.test('a superseded member that loses its peer does not act as primary', async (t) => {
  const following = decide(standby({ kept: outrun }), gone, asB)
  t.equal(following.state.role, 'fenced')
  const stolen: ArbiterRecord = { ...outrun, primary: 'b', inSync: [ofB] }
  t.equal(decide(primary({ mode: 'paired', kept: stolen }), gone, asA).state.role, 'fenced')
})

t.test('a member claims over an epoch from which its peer has stepped down', async (t) => {
  const peerPresence = primaryPresence({ role: 'loading', renounced: outrun.epoch })
  const from = standby({ kept: outrun, peer: peer(peerPresence, { condition: 'unreachable' }) })
  const { effects } = decide(from, kept(outrun), asB)
  t.match(effects, [{ type: 'announce' }, { type: 'claim', expected: outrun }])
})

t.test('after a hand-over, a member waits to hear from a peer with a later grant', async (t) => {
  const handover = { former: epochOf(baseEpoch - 1), phase: 'sent', since: instant(1) } as const
  const waiting = standby({ kept: theirs, handover })
  t.equal(decide(waiting, kept(outrun), asB).state.role, 'standby')
  t.not(decide(standby({ kept: theirs }), kept(outrun), asB).state.role, 'standby')
})

t.test(
  'one whose primary was granted more, and hangs before it uses that, keeps its place',
  async (t) => {
    const announced = primaryPresence({ inSync: self, claimed: outrun.epoch })
    const from = standby({ kept: theirs, peer: peer(announced, { hungIn: 0 }) })
    const { state } = decide(from, kept(outrun), asB)
    t.equal(state.role, 'standby')
    const gaveUp = heard({ ...announced, renounced: baseEpoch })
    t.match(decide(state, gaveUp, asB).state.claim, { purpose: { type: 'take-over' } })
    const solo = heard(primaryPresence({ epoch: outrun.epoch, inSync: undefined }))
    t.equal(decide(state, solo, asB).state.role, 'loading', 'if it is used, that is heard')
  },
)

t.test('a newborn in the place of the primary proves it gone', async (t) => {
  const seen = peer(presence({ role: 'starting', isBlank: true }), { incarnation: newborn })
  const { state } = decide(standby({ peer: seen }), kept(theirs), asB)
  t.strictSame(state.claim?.purpose, { type: 'take-over', verdict: 'process-gone' })
})

t.test('before a suspect frame it halts, and claims nothing', async (t) => {
  const halting: CoreConfig = { ...asB, onSuspect: 'halt' }
  const hung = standby({ kept: theirs, peer: peer(primaryPresence(), { hungIn: 51 }) })
  const { state, effects } = decide(hung, gone, halting)
  t.equal(state.role, 'fenced')
  t.notOk(names(effects).includes('claim'))
  const sound = decide(standby({ kept: theirs }), gone, halting)
  t.ok(names(sound.effects).includes('claim'), 'no frame is suspect')
})

t.test('an empty member claims only once, however long it waits', async (t) => {
  const timer: CoreInput = { type: 'timer', name: 'start' }
  const first = decide(starting({ kept: 'nothing' }), timer, asB)
  t.equal(first.state.claim?.purpose.type, 'begin')
  t.strictSame(decide(first.state, timer, asB).effects, [])
})

t.test('a fenced member looks again when the record is read', async (t) => {
  const timer: CoreInput = { type: 'timer', name: 'start' }
  const going: CoreConfig = { ...asA, onLoss: 'go' }
  t.strictSame(decide(fenced(), timer, going).effects, [{ type: 'read-arbiter' }])
  t.match(decide(fenced(), kept(both), going).effects, [{ type: 'set-timer', name: 'start' }])
  t.strictSame(decide(fenced(), kept(both), asA).effects, [])
})

t.test('a primary that a late grant has fenced goes on when that is given up', async (t) => {
  const late: ArbiterRecord = { ...outrun, primary: 'b', inSync: [ofB] }
  const own = { history, epoch: baseEpoch, primary: 'a', inSync: [ofA, ofB] } as const
  const from = fenced({
    ...{ record: own, epoch: baseEpoch, renounced: baseEpoch, kept: late, highest: late.epoch },
    peer: peer(followingPresence({ role: 'loading' })),
  })
  const silent = followingPresence({ role: 'loading', renounced: baseEpoch })
  t.equal(
    decide(from, heard(silent), asA).state.role,
    'fenced',
    'the peer may be primary in that epoch',
  )
  const peerPresence = followingPresence({ role: 'loading', renounced: late.epoch })
  const claimed = decide(from, heard(peerPresence), asA)
  t.match(claimed.state, { role: 'fenced' }, 'a newborn in the place of b would begin anew')
  t.match(claimed.effects, [{ type: 'claim', expected: late }])
  const again = decide(claimed.state, refused({ ...late, claim: 9n }), asA)
  t.match(again.effects, [{ type: 'claim', expected: { claim: 9n } }])
  t.match(decide(again.state, granted, asA).state, { role: 'primary', mode: 'solo' })
  const taken = loading({ kept: late, claim: again.state.claim })
  t.match(
    decide(taken, granted, asA).state,
    { role: 'loading' },
    'the peer becomes primary meanwhile',
  )
})

t.test('stepping down also gives up the pending claim', async (t) => {
  const claim = claimOf({ type: 'take-over', verdict: 'unreachable' }, baseEpoch + 3)
  const left = decide(standby({ kept: theirs, claim }), { type: 'load-failed' }, asB)
  t.match(left.state, { role: 'loading', renounced: baseEpoch })
  const announced = left.effects.findLast((effect) => effect.type === 'announce')?.presence
  t.match(announced, { renounced: baseEpoch, claimed: baseEpoch + 3 })
  const over = decide(left.state, refused(outrun), asB)
  t.match(over.effects, [{ type: 'announce', presence: { claimed: 0 } }], 'until it is refused')
  const back = fenced({ kept: theirs, claim, renounced: epochOf(baseEpoch + 3) })
  const late = decide(
    { ...back, claim: { ...claim, purpose: { type: 'take-back' } } },
    granted,
    asB,
  )
  t.match(late.state, { role: 'fenced', claim: undefined }, 'and does not use it')
})

t.test('a member that claims its first epoch has none to step down from', async (t) => {
  const announced = presence({ role: 'starting', claimed: epochOf(baseEpoch + 3) })
  t.match(decide(starting(), heard(announced), asB).state.peer?.presence, { renounced: 0 })
})

t.test('such a step-down lets nobody continue before the arbiter names it', async (t) => {
  const claimed = { role: 'loading', renounced: epochOf(baseEpoch + 3) } as const
  const paired = primary({ mode: 'paired', kept: both })
  const first = decide(paired, heard(followingPresence(claimed)), asA)
  t.match(first.state, { mode: 'paired', claim: { purpose: { type: 'go-solo' } } })
  const found: ArbiterRecord = { ...alone, epoch: claimed.renounced, primary: 'b', inSync: [ofB] }
  const again = decide(first.state, refused(found), asA)
  t.match(
    again.effects,
    [{ type: 'announce' }, { type: 'claim', expected: found }],
    'over the record that the peer was granted',
  )
  t.match(decide(again.state, granted, asA).state, { mode: 'solo' })

  const dead = followingPresence({ renounced: baseEpoch, claimed: claimed.renounced })
  const bereft = decide(paired, heard(dead), asA)
  t.match(bereft.state, { mode: 'paired', claim: { purpose: { type: 'go-solo' } } }, 'by its unit')

  const following = standby({ kept: theirs })
  const asked = decide(following, heard(primaryPresence({ ...claimed, inSync: undefined })), asB)
  t.match(asked.state, { role: 'standby', claim: { purpose: { verdict: 'renounced' } } })
  t.match(asked.effects, [{ type: 'announce' }, { type: 'claim', delay: 0 }])
  const anew = decide(asked.state, refused({ ...theirs, claim: 9n }), asB)
  t.match(anew.effects, [{ type: 'announce' }, { type: 'claim', expected: { claim: 9n } }])
  t.match(decide(anew.state, granted, asB).state, { role: 'primary', mode: 'solo' })
})

t.test(
  'a transfer request does not show what the standby has claimed, its heartbeats do',
  async (t) => {
    const asking: CoreInput = { type: 'load-asked', incarnation: other }
    const after = (announced: Presence) =>
      decide(primary({ mode: 'paired', kept: both, peer: peer(announced) }), asking, asA)
    const unheard = after(followingPresence())
    t.match(unheard.state, { mode: 'paired' })
    t.strictSame(unheard.effects, [{ type: 'postpone-transfer' }])
    const claimed = followingPresence({ role: 'loading', renounced: epochOf(baseEpoch + 3) })
    t.strictSame(after(claimed).effects, [{ type: 'postpone-transfer' }])
    t.match(after(followingPresence({ role: 'loading' })).state, { mode: 'solo' }, 'it has none')
  },
)

t.test('an unknown or unclaimable record is left alone', async (t) => {
  const timer: CoreInput = { type: 'timer', name: 'start' }
  const going: CoreConfig = { ...asA, onLoss: 'go' }
  t.strictSame(decide(fenced({ kept: 'lost' }), timer, going).effects, [])
  const less = { ...theirs, epoch: epochOf(baseEpoch - 2) }
  const other = { ...theirs, inSync: theirs.inSync.slice(0, 0) }
  for (const found of [undefined, less, other, { ...theirs, history: historyId('f'.repeat(32)) }]) {
    const event: CoreInput = { type: 'kept', kept: found }
    t.equal(decide(standby({ kept: 'lost' }), event, asB).state.kept, 'lost')
    t.equal(decide(starting({ kept: 'lost' }), event, asB).state.kept, 'lost')
  }
  const back = decide(standby({ kept: 'lost' }), kept(theirs), asB)
  t.strictSame(back.state.kept, theirs, 'what was lost is there again')
  const elsewhere = { ...theirs, history: historyId('f'.repeat(32)) }
  t.strictSame(decide(standby({ kept: elsewhere }), gone, asB).effects, [])
  const empty = decide(primary({ mode: 'paired' }), { type: 'kept', kept: undefined }, asA)
  t.match(empty, { state: { role: 'primary', kept: 'nothing' }, effects: { length: 0 } })
  const { effects } = decide(primary({ mode: 'paired' }), gone, asA)
  t.strictSame(effects, [{ type: 'read-arbiter' }])
})

t.test('an empty member reads first, and begins after the grant', async (t) => {
  const opened = decide(starting(), { type: 'opened' }, asB)
  t.strictSame(names(opened.effects), ['announce', 'set-timer', 'read-arbiter'])
  const claim = claimOf({ type: 'begin', cause: 'first-up' }, baseEpoch + 4)
  const begun = decide(starting({ kept: 'nothing', claim }), granted, {
    ...asA,
    incarnation: self,
  })
  t.match(begun.state, { role: 'primary', mode: 'solo', epoch: baseEpoch + 4 })
})

t.test('a grant below what was heard meanwhile is claimed again, above it', async (t) => {
  const claim = claimOf({ type: 'go-solo' }, baseEpoch + 2)
  const heardOf = { highest: epochOf(baseEpoch + 9) }
  const state = primary({ mode: 'paired', kept: both, claim, peer: lost(), ...heardOf })
  const after = decide(state, granted, asA)
  t.match(after.state, { mode: 'paired' })
  t.ok((after.state.claim?.record.epoch ?? 0) > baseEpoch + 9)
})

t.test('a history that was claimed begins, if its member still may', async (t) => {
  const lossOf = claimOf({ type: 'begin', cause: 'peer-lost' }, baseEpoch + 4)
  const own = { ...lossOf.record, primary: 'a' } as const
  const over = decide(fenced({ kept: both, claim: { ...lossOf, record: own } }), granted, asA)
  t.match(over.state, { role: 'primary', mode: 'solo' })
  const forced = claimOf({ type: 'begin', cause: 'forced' }, baseEpoch + 4)
  const besidePrimary = fenced({ kept: both, claim: forced, peer: peer(primaryPresence()) })
  t.equal(
    decide(besidePrimary, granted, asA).state.role,
    'fenced',
    'a peer that became primary meanwhile',
  )
})

t.test('an empty member decides again when the record has been read', async (t) => {
  const claim = claimOf({ type: 'begin', cause: 'first-up' }, baseEpoch + 4)
  t.strictSame(decide(starting({ kept: theirs, claim }), kept(theirs), asB).effects, [])
  const open = decide(starting(), kept(theirs), asB)
  t.match(open.effects, [{ type: 'set-timer', name: 'start' }])
  const withPrimary = decide(starting({ peer: peer(primaryPresence()) }), kept(theirs), asB)
  t.equal(withPrimary.state.role, 'loading')
})

t.test('a primary does what the record was missing for', async (t) => {
  t.strictSame(decide(primary({ mode: 'pairing' }), kept(alone), asA).effects, [
    { type: 'begin-pairing' },
  ])
  const left = decide(primary({ mode: 'paired', peer: lost() }), kept(both), asA)
  t.equal(left.state.claim?.purpose.type, 'go-solo')
})

t.test('a peer that closes after using its grant has not abandoned it', async (t) => {
  const epoch = epochOf(baseEpoch + 3)
  const taken: ArbiterRecord = { history, epoch, primary: 'b', claim: 8n, inSync: [ofB] }
  const closed = presence({ role: 'stopped', epoch, renounced: epoch })
  const orders = [
    [heard(closed), gone, refused(taken)],
    [heard(closed), kept(taken), gone],
    [kept(taken), heard(closed), gone],
  ]
  for (const inputs of orders) {
    let state: State = primary({ mode: 'paired', kept: both, distrustsBefore: 3n })
    for (const input of inputs) state = decide(state, input, asA).state
    t.hasStrict(state, { role: 'fenced', claim: undefined })
  }
})

t.test(
  'a starting member does not take a later process of its peer for a replaced one',
  async (t) => {
    const later: ArbiterRecord = { ...outrun, inSync: [{ member: 'a', incarnation: newborn }] }
    const from = starting({ peer: peer(presence({ drawEcho: 7n })), kept: 'nothing' })
    const { state } = decide(from, kept(later), asB)
    t.hasStrict(state, { role: 'starting', phase: 'drawing', claim: undefined })
    const closing = starting({ peer: peer(presence({ role: 'stopped' })), kept: later })
    t.equal(decide(closing, { type: 'timer', name: 'start' }, asB).state.claim, undefined)
  },
)
