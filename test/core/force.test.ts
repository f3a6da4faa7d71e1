/**
 * `force()`: who may be forced, what happens to the record, and that it is refused beside a peer
 * that is or may become primary.
 */

import t from 'tap'
import type { Effect } from '#lib/core/effect.js'
import type { CoreInput } from '#lib/core/event.js'
import { mayBeForced } from '#lib/core/roles/force.js'
import type { ArbiterRecord, CoreConfig, PairRecord, State } from '#lib/core/state.js'
import { epochOf, historyId, millis } from '#lib/util/branded.js'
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
  other,
  peer,
  presence,
  primary,
  primaryPresence,
  standby,
  starting,
} from './states.js'

const forced: CoreInput = { type: 'force-asked' }
const asB: CoreConfig = { ...b, hasArbiter: true, headStart: millis(40) }
const theirs: PairRecord = {
  ...{ history, epoch: baseEpoch, primary: 'a' },
  inSync: [{ member: 'a', incarnation: other }],
}
const kept: ArbiterRecord = { ...theirs, claim: 9n }
const waiting = starting({ phase: 'waiting', record: theirs, highest: baseEpoch })

function roleOf(effects: readonly Effect[]): unknown {
  return effects.find(({ type }) => type === 'emit-role')
}

t.test('one that waits beside a record begins a history, over what it holds', async (t) => {
  const blank = decide(waiting, forced, b)
  t.match(blank.state, { role: 'primary', mode: 'solo' })
  t.match(roleOf(blank.effects), { cause: 'forced' })
  t.match(
    blank.effects.find(({ type }) => type === 'begin-history'),
    { over: 'nothing' },
  )
  for (const isHalted of [false, true]) {
    const over = decide(fenced({ isHalted }), forced, b)
    t.match(over.state, { role: 'primary', mode: 'solo' })
    t.match(
      over.effects.find(({ type }) => type === 'begin-history'),
      { over: 'state' },
    )
    t.not('history' in over.state && over.state.history, history, 'a new one')
    t.ok('epoch' in over.state && over.state.epoch > baseEpoch)
  }
})

t.test('force is refused beside a live peer that is or may become primary', async (t) => {
  const states: readonly State[] = [
    starting({ peer: peer(primaryPresence()) }),
    starting({ peer: peer(followingPresence()) }),
    fenced({ peer: peer(primaryPresence()) }),
    fenced({
      peer: peer(presence({ role: 'loading', isBlank: false, epoch: baseEpoch, history })),
    }),
    starting({
      kept: 'nothing',
      claim: { purpose: { type: 'go-solo' }, record: kept, expected: kept },
    }),
    ...[loading(), standby(), primary({ mode: 'solo' }), primary({ mode: 'paired' })],
  ]
  for (const state of states) {
    t.notOk(mayBeForced(state))
    // A primary of these tests is member a.
    const config = state.role === 'primary' ? a : b
    t.strictSame(decide(state, forced, config), { state, effects: [] })
  }
})

t.test('force is allowed beside a peer that is lost, empty or also waiting', async (t) => {
  const lost = peer(primaryPresence(), { condition: 'unreachable' })
  const blank = peer(presence({ role: 'starting', isBlank: true }))
  const waits = peer(presence({ role: 'fenced', isBlank: false, epoch: baseEpoch, history }))
  const left = peer(presence({ role: 'stopped', isBlank: false }))
  for (const seen of [undefined, lost, blank, waits, left]) {
    t.equal(decide(fenced({ peer: seen }), forced, b).state.role, 'primary')
    t.equal(decide({ ...waiting, peer: seen }, forced, b).state.role, 'primary')
  }
})

t.test('one that needs a right which a lost record cannot give is forced too', async (t) => {
  const gone = peer(primaryPresence(), { condition: 'process-gone' })
  const there = peer(followingPresence())
  const isUnheard = { ...there, condition: 'unreachable' } as const
  const loads = peer(presence({ role: 'loading', isBlank: false, epoch: baseEpoch, history }))
  const asA: CoreConfig = { ...a, hasArbiter: true }
  const cases = [
    { from: standby({ peer: gone, kept: 'lost' }), config: asB, does: 'take-over' },
    { from: standby({ peer: isUnheard, kept: 'lost' }), config: asB, does: 'take-over' },
    {
      from: primary({ mode: 'paired', peer: isUnheard, kept: 'lost' }),
      ...{ config: asA, does: 'go-solo' },
    },
    { from: primary({ mode: 'solo', peer: loads, kept: 'lost' }), config: asA, does: 'go-solo' },
  ]
  for (const { from, config, does } of cases) {
    const asked = decide(from, forced, config)
    t.match(asked.state, { role: from.role, isForced: true, kept: 'lost' })
    t.strictSame(asked.effects, [{ type: 'read-arbiter' }])
    const read = decide(asked.state, { type: 'kept', kept: undefined }, config)
    t.match(read.effects, [
      { type: 'announce' },
      { type: 'claim', expected: undefined, next: { history } },
    ])
    const granted = decide(read.state, { type: 'granted', claim: entropy }, config)
    t.match(granted.state, { role: 'primary', mode: 'solo', history })
    t.ok(
      granted.effects.some(({ type }) => type === does),
      'in the same history',
    )
    for (const kept of ['nothing', undefined] as const) t.notOk(mayBeForced({ ...from, kept }))
    // Somebody else was forced meanwhile, and began a history of its own.
    const theirs: ArbiterRecord = {
      ...kept,
      history: historyId('f'.repeat(32)),
      epoch: epochOf(baseEpoch + 40),
    }
    const beaten = decide(asked.state, { type: 'kept', kept: theirs }, config)
    t.notOk(beaten.effects.some(({ type }) => type === 'claim'))
    t.equal(beaten.state.role, 'fenced', 'and this one gives way')
  }
  t.notOk(mayBeForced(standby({ peer: peer(primaryPresence()), kept: 'lost' })), 'a whole pair')
  t.notOk(mayBeForced(primary({ mode: 'paired', peer: there, kept: 'lost' })), 'a whole pair')
})

t.test('a force cancelled before the arbiter answers has no later effect', async (t) => {
  for (const from of [waiting, fenced()]) {
    const asked = decide({ ...from, kept }, forced, asB)
    const back = decide(asked.state, { type: 'force-cancelled' }, asB)
    t.match(back.state, { role: from.role, isForced: false })
    const read = decide(back.state, { type: 'kept', kept }, asB)
    t.notOk(read.effects.some(({ type }) => type === 'claim'))
  }
  t.strictSame(decide(standby(), { type: 'force-cancelled' }, b).effects, [])
  const gone = peer(primaryPresence(), { condition: 'process-gone' })
  const asked = decide(standby({ peer: gone, kept: 'lost' }), forced, asB)
  const back = decide(asked.state, { type: 'force-cancelled' }, asB)
  const read = decide(back.state, { type: 'kept', kept: undefined }, asB)
  t.ok(mayBeForced(read.state), 'and may be asked again')
})

t.test('a record stays lost if the peer appears before it is rewritten', async (t) => {
  const unheard = peer(primaryPresence(), { condition: 'unreachable' })
  const read: CoreInput = { type: 'kept', kept: undefined }
  const back = heard(primaryPresence())
  const orders: readonly (readonly CoreInput[])[] = [
    [forced, back, read],
    [forced, read, back, { type: 'withdrawn', claim: entropy }],
  ]
  for (const order of orders) {
    let state: State = standby({ peer: unheard, kept: 'lost' })
    for (const input of order) state = decide(state, input, asB).state
    t.match(state, { role: 'standby', kept: 'lost', isForced: false })
    t.ok(mayBeForced({ ...state, peer: unheard }), 'at the next loss it can be forced again')
  }
})

t.test('a peer that becomes primary meanwhile ends the attempt', async (t) => {
  const from = { ...waiting, isForced: true, peer: peer(primaryPresence()) }
  const { state, effects } = decide(from, { type: 'kept', kept }, asB)
  t.match(state, { role: 'starting', isForced: false })
  t.strictSame(effects, [])
})

t.test('with an arbiter the record is changed first, also when it was lost', async (t) => {
  const kept: ArbiterRecord = { ...theirs, epoch: epochOf(baseEpoch + 40), claim: 9n }
  for (const known of [kept, 'lost', 'nothing', undefined] as const) {
    for (const from of [{ ...waiting, kept: known }, fenced({ kept: known })]) {
      const asked = decide(from, forced, asB)
      t.equal(asked.state.role, from.role, 'and waits')
      t.strictSame(asked.effects, [{ type: 'read-arbiter' }])
      const read = decide(asked.state, { type: 'kept', kept }, asB)
      const claim = read.effects.find(({ type }) => type === 'claim')
      t.match(claim, { expected: kept, next: { primary: 'b' } })
      const epoch = read.state.claim?.record.epoch ?? 0
      t.ok(epoch > kept.epoch, 'above all that was kept')
      const granted = decide(read.state, { type: 'granted', claim: entropy }, asB)
      t.match(granted.state, { role: 'primary', mode: 'solo', epoch })
      t.match(roleOf(granted.effects), { cause: 'forced' })
      const refused: CoreInput = { type: 'refused', claim: entropy, found: { ...kept, claim: 10n } }
      t.equal(decide(read.state, refused, asB).state.role, from.role, 'somebody was first')
    }
  }
})
