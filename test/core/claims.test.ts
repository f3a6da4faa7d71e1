/**
 * Arbitration: who claims what and when, how each role handles the reply, and what waits while a
 * claim is pending.
 */

import t from 'tap'
import type { Effect } from '#lib/core/effect.js'
import type { CoreInput } from '#lib/core/event.js'
import { armedEpoch, presenceOf } from '#lib/core/presence.js'
import type {
  ArbiterRecord,
  Claim,
  ClaimPurpose,
  CoreConfig,
  PairRecord,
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
  ignored,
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
const earlier = 7n

/** The arbiter's record of member a's epoch, in which b is in sync; `self` is b. */
const keptByB: ArbiterRecord = {
  ...{ history, epoch: baseEpoch, primary: 'a', claim: earlier },
  inSync: [
    { member: 'a', incarnation: other },
    { member: 'b', incarnation: self },
  ],
}
/** The same with `self` as a. */
const keptByA: ArbiterRecord = {
  ...keptByB,
  inSync: [
    { member: 'a', incarnation: self },
    { member: 'b', incarnation: other },
  ],
}
const alone: ArbiterRecord = { ...keptByA, inSync: [{ member: 'a', incarnation: self }] }

const gone: CoreInput = { type: 'found', incarnation: other, verdict: 'process-gone' }
const unheard: CoreInput = { type: 'found', incarnation: other, verdict: 'unreachable' }

function claimOf(purpose: ClaimPurpose, record: PairRecord, expected?: ArbiterRecord): Claim {
  return { purpose, record: { ...record, claim: entropy }, expected }
}

function granted({ record }: Claim): CoreInput {
  return { type: 'granted', claim: record.claim }
}

function refused({ record }: Claim, found: ArbiterRecord | undefined): CoreInput {
  return { type: 'refused', claim: record.claim, found }
}

function asked(effects: readonly Effect[]): Extract<Effect, { type: 'claim' }> | undefined {
  const found = effects.find(({ type }) => type === 'claim')
  return found?.type === 'claim' ? found : undefined
}

function pending({ claim }: State): Claim {
  if (claim === undefined) throw new Error('nothing was claimed')
  return claim
}

function names(effects: readonly Effect[]): readonly string[] {
  return effects.map(({ type }) => type)
}

const inSync = standby({ kept: keptByB })
const takeOver = claimOf(
  { type: 'take-over', verdict: 'unreachable' },
  {
    history,
    epoch: epochOf(104),
    primary: 'b',
    inSync: [{ member: 'b', incarnation: self }],
  },
  keptByB,
)
const claiming = standby({
  ...{ kept: keptByB, claim: takeOver, highest: takeOver.record.epoch },
  peer: peer(primaryPresence(), { condition: 'unreachable' }),
})

t.test('a standby claims what it would take over by a verdict alone', (t) => {
  const { state, effects } = decide(inSync, gone, asB)
  t.equal(state.role, 'standby', 'and waits')
  t.strictSame(state.claim?.purpose, { type: 'take-over', verdict: 'process-gone' })
  const claim = asked(effects)
  t.strictSame(claim?.expected, keptByB, 'from what it has read')
  t.strictSame(claim?.next.inSync, [{ member: 'b', incarnation: self }], 'for itself alone')
  t.ok((claim?.next.epoch ?? 0) > baseEpoch && state.highest === claim?.next.epoch)
  t.equal(claim?.delay, 0, 'at once, for the dead claim nothing')
  t.end()
})

t.test('a primary that may live is left the first claim', (t) => {
  t.equal(asked(decide(inSync, unheard, asB).effects)?.delay, headStart)
  t.equal(asked(decide(primary({ mode: 'paired', kept: keptByA }), unheard, asA).effects)?.delay, 0)
  t.end()
})

t.test(
  'a closing primary without storage leaves the first claim to a standby that seems gone',
  (t) => {
    const delayOf = (event, more = {}) => {
      const config = { ...asA, isDiscarding: true, window: millis(300), ...more }
      return asked(decide(primary({ mode: 'paired', kept: keptByA }), event, config).effects)?.delay
    }
    t.equal(delayOf(gone), 300 + 2 * headStart)
    t.equal(delayOf(gone, { window: millis(10_000) }), 10_000 + 2 * headStart)
    t.equal(delayOf(unheard), 0, 'it waits for an unreachable one instead')
    t.equal(delayOf(gone, { isDiscarding: false }), 0)
    t.end()
  },
)

t.test('that delayed claim is withdrawn by a heartbeat, and when the primary stops', (t) => {
  const config = { ...asA, isDiscarding: true }
  const { state } = decide(primary({ mode: 'paired', kept: keptByA }), gone, config)
  const withdrawal = (event, own = config) =>
    decide(state, event, own).effects.find(({ type }) => type === 'withdraw-claim')
  t.same(withdrawal(heard(followingPresence())), { type: 'withdraw-claim', endsDelay: true })
  t.ok(withdrawal({ type: 'close-asked' }))
  t.notOk(withdrawal(heard(followingPresence()), asA), 'only without a working disk')
  t.notOk(withdrawal({ type: 'close-asked' }, asA))
  t.end()
})

t.test('during that delay, the primary does not ask the standby to step down', (t) => {
  const asksAfter = (verdict, isDiscarding) => {
    const config = { ...asA, isDiscarding }
    const { state } = decide(primary({ mode: 'paired', kept: keptByA }), verdict, config)
    return decide(state, { type: 'ack-timeout' }, config).state.hasAsked
  }
  t.same(
    [asksAfter(gone, true), asksAfter(gone, false), asksAfter(unheard, true)],
    [false, true, true],
  )
  t.end()
})

t.test('it withholds an earlier request while the arbiter is unreachable', (t) => {
  const asks = (outage, isDiscarding) => {
    const state = primary({ mode: 'paired', hasAsked: true, outage })
    return presenceOf(state, { ...asA, isDiscarding }).askRenounce > 0
  }
  t.same([asks('new', true), asks(undefined, true), asks('new', false)], [false, true, true])
  t.end()
})

t.test('a stalled standby may claim: the record shows whether it was superseded', (t) => {
  const { effects } = decide(standby({ kept: keptByB, distrustsBefore: 9n }), gone, asB)
  t.ok(asked(effects))
  t.end()
})

t.test('an unread record is read before the claim', (t) => {
  const { state, effects } = decide(standby(), gone, asB)
  t.strictSame(effects, [{ type: 'read-arbiter' }])
  const then = decide(state, { type: 'kept', kept: keptByB }, asB)
  t.strictSame(then.state.claim?.purpose, { type: 'take-over', verdict: 'process-gone' })
  t.end()
})

t.test('a new standby reads the record that names it before it needs it', (t) => {
  const before: ArbiterRecord = { ...keptByB, inSync: keptByB.inSync.slice(0, 1) }
  const following = loading({ phase: 'catching-up', hasState: true, kept: before })
  const notified: CoreInput = { type: 'told-in-sync', incarnation: other, epoch: baseEpoch }
  const { state, effects } = decide(following, notified, asB)
  t.equal(state.role, 'standby')
  t.strictSame(effects.at(-1), { type: 'read-arbiter' })
  const early = decide(state, gone, asB)
  t.equal(asked(early.effects), undefined, 'by the older one it may claim nothing')
  const then = decide(early.state, { type: 'kept', kept: keptByB }, asB)
  t.strictSame(then.state.claim?.purpose, { type: 'take-over', verdict: 'process-gone' })
  t.notOk(names(decide(following, notified, b).effects).includes('read-arbiter'), 'if there is one')
  t.end()
})

t.test('a granted claim leads to a takeover in the claimed epoch', (t) => {
  const { state, effects } = decide(claiming, granted(takeOver), asB)
  t.match(state, { role: 'primary', mode: 'solo', epoch: takeOver.record.epoch })
  t.strictSame(state.kept, takeOver.record)
  t.equal(state.claim, undefined)
  t.ok(names(effects).indexOf('store-record') < names(effects).indexOf('open-gate'))
  t.end()
})

t.test(
  'a granted claim leads to a takeover even if heartbeats of the primary resume meanwhile',
  (t) => {
    const back = decide(claiming, heard(primaryPresence()), asB)
    t.equal(back.state.role, 'standby')
    t.ok(back.state.claim, 'the claim may come true')
    t.equal(decide(back.state, granted(takeOver), asB).state.role, 'primary')
    t.end()
  },
)

ignored('an answer to another claim says nothing', claiming, { type: 'granted', claim: 1n }, asB)

t.test('refused because another record is kept, it claims again from that', (t) => {
  const found = { ...keptByB, claim: 8n }
  const { state, effects } = decide(claiming, refused(takeOver, found), asB)
  t.strictSame(asked(effects)?.expected, found)
  t.ok((state.claim?.record.epoch ?? 0) > takeOver.record.epoch, 'under a number of its own')
  t.end()
})

t.test('a member that the record does not name as in sync is not primary', (t) => {
  const outrun: ArbiterRecord = {
    ...{ history, epoch: epochOf(103), primary: 'a', claim: 8n },
    inSync: [{ member: 'a', incarnation: other }],
  }
  const late = decide(claiming, refused(takeOver, outrun), asB)
  t.equal(late.state.role, 'fenced')
  t.equal(asked(late.effects), undefined)
  const notified = decide(inSync, { type: 'kept', kept: outrun }, asB)
  t.not(notified.state.role, 'standby', 'nor stands by, once it has read it')
  const asPrimary = primary({ mode: 'paired', kept: keptByA })
  const superseded: ArbiterRecord = {
    ...{ history, epoch: epochOf(104), primary: 'b', claim: 8n },
    inSync: [{ member: 'b', incarnation: other }],
  }
  const yielded = decide(asPrimary, { type: 'kept', kept: superseded }, asA)
  t.equal(yielded.state.role, 'fenced')
  t.equal(names(yielded.effects)[0], 'close-gate')
  t.end()
})

t.test('an arbiter that keeps less than it did is not asked any more', (t) => {
  for (const found of [undefined, { ...keptByB, epoch: epochOf(99) }]) {
    const { state, effects } = decide(claiming, refused(takeOver, found), asB)
    t.equal(state.kept, 'lost')
    t.equal(asked(effects), undefined)
    const after = decide({ ...state, peer: peer(primaryPresence()) }, gone, asB)
    t.equal(asked(after.effects), undefined)
    t.equal(after.state.role, 'standby', 'and nobody becomes primary by it')
  }
  t.end()
})

t.test('a read that is older than what is known takes nothing back', (t) => {
  const { state } = decide(inSync, { type: 'kept', kept: { ...keptByB, epoch: epochOf(99) } }, asB)
  t.strictSame(state.kept, keptByB)
  t.strictSame(decide(inSync, { type: 'kept', kept: undefined }, asB).state.kept, keptByB)
  const former = { member: 'b', incarnation: newborn } as const
  const before = { ...keptByB, inSync: [keptByB.inSync[0] ?? former, former] }
  const late = decide(inSync, { type: 'kept', kept: before }, asB)
  t.strictSame(late.state.kept, keptByB, 'nor does one that names a former self')
  const since = decide({ ...inSync, kept: before }, { type: 'kept', kept: keptByB }, asB)
  t.strictSame(since.state.kept, keptByB)
  t.end()
})

const paired = primary({ mode: 'paired', kept: keptByA })

t.test('a primary whose standby is lost goes solo when that is granted', (t) => {
  const { state, effects } = decide(paired, unheard, asA)
  t.match(state, { role: 'primary', mode: 'paired' }, 'and not before')
  t.ok(asked(effects))
  const claim = pending(state)
  const then = decide(state, granted(claim), asA)
  t.match(then.state, { role: 'primary', mode: 'solo', epoch: claim.record.epoch })
  t.ok(names(then.effects).includes('go-solo'))
  t.end()
})

t.test('a stalled primary does too, and its gate opens', (t) => {
  const { state } = decide({ ...paired, distrustsBefore: 5n }, gone, asA)
  const then = decide(state, granted(pending(state)), asA)
  t.match(then.state, { role: 'primary', mode: 'solo' })
  t.ok(names(then.effects).includes('open-gate'))
  t.end()
})

t.test(
  'a member that hangs with a pending claim gives up both epochs, and the peer claims',
  (t) => {
    t.equal(armedEpoch(claiming), baseEpoch)
    const hung = primaryPresence({ renounced: baseEpoch, claimed: epochOf(103) })
    const { state, effects } = decide(inSync, heard(hung), asB)
    t.equal(state.role, 'standby', 'the record may come to name that one alone')
    t.ok(asked(effects))
    const woken = decide(claiming, { type: 'fenced', epoch: baseEpoch }, asB)
    const late = decide(woken.state, granted(takeOver), asB)
    t.match(late.state, { role: 'loading', renounced: takeOver.record.epoch })
    t.end()
  },
)

t.test('an unsent claim is withdrawn when heartbeats resume', (t) => {
  const back = decide(claiming, heard(primaryPresence()), asB)
  t.ok(names(back.effects).includes('withdraw-claim'))
  const withdrawn: CoreInput = { type: 'withdrawn', claim: takeOver.record.claim }
  const { state, effects } = decide(back.state, withdrawn, asB)
  t.match(state, { role: 'standby', claim: undefined, highest: takeOver.record.epoch })
  t.equal(asked(effects), undefined)
  t.ok(asked(decide(claiming, withdrawn, asB).effects), 'silent again, it is claimed anew')
  const alone = decide(paired, unheard, asA).state
  const heardAgain = decide(alone, heard(followingPresence()), asA)
  t.ok(names(heardAgain.effects).includes('withdraw-claim'))
  t.notOk(names(decide(inSync, heard(primaryPresence()), asB).effects).includes('withdraw-claim'))
  t.end()
})

t.test('a step-down permits a takeover while the arbiter is unreachable', (t) => {
  const peerPresence = primaryPresence({ renounced: baseEpoch })
  const taken = decide(standby({ kept: undefined }), heard(peerPresence), asB)
  t.match(taken.state, { role: 'primary', mode: 'solo' })
  t.equal(asked(taken.effects), undefined)
  const left = decide(
    primary({ mode: 'paired' }),
    heard(followingPresence({ renounced: baseEpoch })),
    asA,
  )
  t.match(left.state, { role: 'primary', mode: 'solo' })
  t.end()
})

t.test('a follower that has caught up receives in-sync after the grant', (t) => {
  const pairing = primary({ mode: 'pairing', kept: alone })
  const { state, effects } = decide(pairing, { type: 'covered', incarnation: other }, asA)
  t.match(state, { mode: 'pairing' })
  t.strictSame(names(effects), ['claim'])
  t.strictSame(asked(effects)?.next.inSync, keptByA.inSync)
  const then = decide(state, granted(pending(state)), asA)
  t.match(then.state, { mode: 'paired' })
  t.ok(names(then.effects).includes('send-in-sync'))
  t.end()
})

t.test('a pairing that was given up meanwhile is not told', (t) => {
  const pairing = primary({ mode: 'pairing', kept: alone })
  const { state } = decide(pairing, { type: 'covered', incarnation: other }, asA)
  const claim = pending(state)
  const dropped = decide(state, { type: 'link-down', incarnation: other }, asA)
  const then = decide(dropped.state, granted(claim), asA)
  t.match(then.state, { mode: 'solo', kept: claim.record })
  t.notOk(names(then.effects).includes('send-in-sync'))
  t.end()
})

t.test('a member steps down from a grant that it can no longer use', (t) => {
  const lost = loading({ hasState: true, kept: keptByB, claim: takeOver, renounced: baseEpoch })
  const { state } = decide(lost, granted(takeOver), asB)
  t.match(state, { role: 'loading', renounced: takeOver.record.epoch })
  const closing = decide(claiming, { type: 'close-asked' }, asB)
  t.match(closing.state, { role: 'stopped', renounced: takeOver.record.epoch })
  t.end()
})

t.test('a solo primary stays, and claims above a grant that came too late', (t) => {
  const stolen: ArbiterRecord = {
    ...{ history, epoch: epochOf(104), primary: 'b', claim: 8n },
    inSync: [{ member: 'b', incarnation: other }],
  }
  const epoch = epochOf(103)
  const record = { history, epoch, primary: 'a', inSync: alone.inSync } as const
  for (const mode of ['solo', 'pairing'] as const) {
    const asPrimary = primary({ epoch, record, highest: epoch, mode, kept: alone })
    const seen = decide(asPrimary, { type: 'kept', kept: stolen }, asA)
    const { next, expected } = asked(seen.effects) ?? {}
    t.same(expected, stolen)
    t.match(next, { primary: 'a', inSync: alone.inSync })
    t.ok(next !== undefined && next.epoch > stolen.epoch)
    const after = decide(seen.state, granted(pending(seen.state)), asA)
    t.match(after.state, { role: 'primary', mode: 'solo', epoch: next?.epoch })
  }
  const paired = primary({ mode: 'paired', kept: keptByA })
  t.equal(decide(paired, { type: 'kept', kept: stolen }, asA).state.role, 'fenced')
  const elsewhere = { ...stolen, history: historyId('f'.repeat(32)) }
  const asPrimary = primary({ epoch, record, highest: epoch, mode: 'solo', kept: alone })
  t.equal(decide(asPrimary, { type: 'kept', kept: elsewhere }, asA).state.role, 'fenced')
  t.end()
})

t.test('the known record never goes back to an older version', (t) => {
  const solo = { ...keptByB, inSync: keptByB.inSync.slice(0, 1) }
  const reordered = decide(standby({ kept: keptByB }), { type: 'kept', kept: solo }, asB)
  t.same(reordered.state.kept, keptByB, 'within an epoch nobody is removed from the record')
  const newer = { ...keptByB, epoch: epochOf(keptByB.epoch + 2) }
  const late = decide({ ...claiming, kept: newer }, refused(takeOver, keptByB), asB)
  t.same(late.state.kept, newer, 'an answer that was on its way is no loss')
  t.end()
})

t.test('an empty member begins when everyone in the record is gone', (t) => {
  const due: CoreInput = { type: 'timer', name: 'start' }
  const begins = (from: State) => asked(decide(from, due, asA).effects)
  t.equal(begins(starting()), undefined, 'not before it was read')
  t.strictSame(begins(starting({ kept: 'nothing' }))?.expected, undefined)
  const former = { ...alone, inSync: [{ member: 'a', incarnation: newborn }] } as const
  t.ok(begins(starting({ kept: former })), 'its former self was alone')
  const held = { ...alone, inSync: [{ member: 'b', incarnation: other }] } as const
  t.equal(begins(starting({ kept: held })), undefined, 'the peer may be alive')
  const goer = { ...asA, onLoss: 'go' } as const
  t.equal(asked(decide(starting({ kept: held }), due, goer).effects), undefined, 'whatever onLoss')
  const dead = peer(presence({ role: 'primary', isBlank: false }), { condition: 'process-gone' })
  t.equal(begins(starting({ kept: held, peer: dead })), undefined, 'refusals are no proof')
  const closed = { ...dead, presence: presence({ role: 'stopped' }) }
  t.ok(begins(starting({ kept: held, peer: closed })), 'it announced its stop')
  for (const condition of ['process-gone', 'unreachable']) {
    const lost = peer(presence(), { incarnation: newborn, condition })
    t.equal(begins(starting({ kept: held, peer: lost })), undefined, 'the holder may be newer')
  }
  t.end()
})

t.test('a switchover is recorded before the hand-over', (t) => {
  const switching = primary({ mode: 'paired', kept: keptByA, switchingSince: instant(0) })
  const { state, effects } = decide(switching, { type: 'drained' }, asA)
  t.match(state, { role: 'primary' })
  t.strictSame(asked(effects)?.next.primary, 'b')
  t.equal(asked(effects)?.next.inSync.length, 2)
  const claim = pending(state)
  const then = decide(state, granted(claim), asA)
  t.match(then.state, { role: 'standby', epoch: claim.record.epoch })
  const late = decide(
    decide(state, { type: 'timer', name: 'drain' }, asA).state,
    granted(claim),
    asA,
  )
  t.match(late.state, { role: 'primary', mode: 'paired' }, 'past its deadline it is not')
  t.end()
})

t.test('without an arbiter nothing of this happens', (t) => {
  t.equal(decide(standby(), gone, b).state.role, 'primary')
  t.match(decide(primary({ mode: 'paired' }), gone, a).state, { role: 'primary', mode: 'solo' })
  t.end()
})

t.test('a fenced member that goes on asks like one that starts', (t) => {
  const goer = { ...asA, onLoss: 'go' } as const
  const due: CoreInput = { type: 'timer', name: 'start' }
  t.equal(asked(decide(fenced({ kept: keptByA }), due, goer).effects), undefined)
  t.ok(asked(decide(fenced({ kept: alone }), due, goer).effects))
  t.end()
})

t.test('a newborn whose folder names another holder believes no emptied arbiter', (t) => {
  const { claim: _, ...record } = keptByB
  const own = { member: 'b', incarnation: newborn } as const
  const older: ArbiterRecord = { ...keptByB, epoch: epochOf(baseEpoch - 2), inSync: [own] }
  const window: CoreInput = { type: 'timer', name: 'start' }
  for (const kept of ['nothing', older] as const) {
    const born = starting({ kept, record, highest: baseEpoch })
    for (const onLoss of ['wait', 'go'] as const) {
      const { state } = decide(born, window, { ...asB, onLoss })
      t.match(state, { phase: 'waiting', claim: undefined })
    }
  }
  t.end()
})
