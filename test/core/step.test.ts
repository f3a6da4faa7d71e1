/**
 * What `step` does in every role: tracking the peer, dropping stale events, stopping, and
 * announcing the presence.
 */

import t from 'tap'
import { type Effect, isBarrier } from '#lib/core/effect.js'
import { presenceOf } from '#lib/core/presence.js'
import type { State } from '#lib/core/state.js'
import { initialState, step } from '#lib/core/step.js'
import { assertNever, drawFrom, loadFrom, newHistory } from '#lib/core/transition.js'
import { epochOf, historyId, instant } from '#lib/util/branded.js'
import {
  a,
  announce,
  b,
  baseEpoch,
  eventOf,
  fenced,
  followingPresence,
  heard,
  history,
  ignored,
  loading,
  newborn,
  noEpoch,
  other,
  peer,
  presence,
  primary,
  primaryPresence,
  roleEmitted,
  standby,
  starting,
  stopped,
  transition,
} from './states.js'

const noState = { link: undefined, record: undefined, highest: noEpoch } as const

transition('every heartbeat can raise the highest known epoch', {
  from: primary(),
  event: heard(presence({ role: 'fenced', epoch: epochOf(50), renounced: epochOf(200) })),
  as: a,
  to: primary({
    peer: peer(presence({ role: 'fenced', epoch: epochOf(50), renounced: epochOf(200) })),
    highest: epochOf(200),
  }),
  effects: [],
})

ignored(
  'an epoch near the numeric limit is ignored: none would be left above it',
  primary(),
  heard(presence({ role: 'fenced', epoch: epochOf(Number.MAX_SAFE_INTEGER) })),
  a,
)

transition('a fresh heartbeat revokes "unreachable"', {
  from: primary({ peer: peer(presence(), { condition: 'unreachable' }) }),
  event: heard(presence()),
  as: a,
  to: primary({ peer: peer(presence()) }),
  effects: [],
})

const goneView = peer(presence(), { condition: 'process-gone' })
ignored(
  'process-gone is final for the incarnation',
  primary({ peer: goneView }),
  { type: 'found', incarnation: other, verdict: 'unreachable' },
  a,
)

transition('a newborn after one that was found gone proves nothing more', {
  from: primary({ peer: goneView }),
  event: heard(presence(), 0n, newborn),
  as: a,
  to: primary({ peer: peer(presence(), { incarnation: newborn }) }),
  effects: [],
})

ignored(
  'the same finding twice is one',
  primary({ peer: peer(presence(), { condition: 'unreachable' }) }),
  { type: 'found', incarnation: other, verdict: 'unreachable' },
  a,
)

const noTurn = ['near', 'covered', 'resume-refused', 'load-asked'] as const
for (const type of noTurn) {
  ignored(`${type} on a former link is a late word`, standby(), { type, incarnation: newborn }, b)
}

// ---- the end ----

const noIntake: Effect = { type: 'stop-input' }
const shut: Effect = { type: 'close-gate' }
const end: Effect = { type: 'stop' }

const ended = stopped({ ...primaryFacts(), epoch: baseEpoch, renounced: baseEpoch })
function primaryFacts() {
  const { peer: view, link, record, highest } = primary({ mode: 'paired' })
  return { peer: view, link, record, highest }
}

transition('a closing primary lets deliveries settle, closes its gate, then steps down', {
  from: primary({ mode: 'paired' }),
  event: { type: 'close-asked' },
  as: a,
  to: ended,
  effects: [
    noIntake,
    { type: 'settle' },
    shut,
    { type: 'demote' },
    announce(ended, a),
    roleEmitted(primary(), ended, 'closed'),
    end,
  ],
})

transition('a violated invariant stops it at once', {
  from: primary({ mode: 'paired' }),
  event: { type: 'broken' },
  as: a,
  to: ended,
  effects: [
    noIntake,
    shut,
    { type: 'demote' },
    announce(ended, a),
    roleEmitted(primary(), ended, 'invariant'),
    end,
  ],
})

function closes(name: string, from: State, to: State, ...more: readonly Effect[]): void {
  transition(name, {
    from,
    event: { type: 'close-asked' },
    as: b,
    to,
    effects: [noIntake, shut, ...more, announce(to, b), roleEmitted(from, to, 'closed'), end],
  })
}

const { peer: view, link, record, highest } = standby()
closes(
  'a closing standby steps down, so that the primary may go solo at once',
  standby(),
  stopped({ peer: view, link, record, highest, epoch: baseEpoch, renounced: baseEpoch }),
  { type: 'stop-acknowledging' },
)

const loader = loading({ hasState: true, renounced: baseEpoch })
closes(
  'a loading member keeps announcing its earlier step-down',
  loader,
  stopped({ peer: loader.peer, link, record, highest, epoch: baseEpoch, renounced: baseEpoch }),
)

const lone = fenced()
closes(
  'so does a fenced one',
  lone,
  stopped({ record: lone.record, highest, epoch: baseEpoch, renounced: baseEpoch }),
)

closes(
  'an empty member steps down from nothing',
  starting(),
  stopped({ peer: undefined, ...noState }),
)

// ---- presence ----

t.test('the presence of each role describes it', (t) => {
  const blank = presence({ draw: 0n })
  const announces = (state: State, expected: unknown) =>
    t.strictSame(presenceOf(state, a), expected, state.role)
  announces(starting({ draw: 7n }), presence({ draw: 7n }))
  announces(starting({ peer: peer(presence({ draw: 3n })) }), presence({ draw: 7n, drawEcho: 3n }))
  announces(
    starting({ peer: peer(presence({ draw: 3n }), { condition: 'unreachable' }) }),
    presence({ draw: 7n }),
  )
  announces(loading(), { ...blank, role: 'loading', epoch: baseEpoch, history })
  announces(standby(), { ...blank, role: 'standby', isBlank: false, epoch: baseEpoch, history })
  announces(primary({ mode: 'pairing' }), primaryPresence({ mode: 'solo', inSync: undefined }))
  announces(
    primary({ mode: 'paired', hasAsked: true }),
    primaryPresence({ inSync: other, askRenounce: baseEpoch }),
  )
  announces(fenced(), followingPresence({ role: 'fenced', renounced: baseEpoch }))
  announces(stopped({ epoch: baseEpoch, renounced: baseEpoch }), {
    ...blank,
    role: 'stopped',
    epoch: baseEpoch,
    renounced: baseEpoch,
  })
  t.end()
})

t.test('a member starts empty, and listens', (t) => {
  t.strictSame(initialState(7n), starting({ draw: 7n }))
  t.end()
})

t.test('a presence differs when any of its fields does', (t) => {
  const { effects } = step(
    loading({ hasState: true }),
    eventOf({ type: 'load-installed', epoch: baseEpoch, history }),
    b,
  )
  t.strictSame(effects, [], 'nothing new to say')
  t.end()
})

t.test('a number for a draw is neither 0 nor that of an observer, a history has 128 bits', (t) => {
  const moment = { now: instant(0), wall: 0, entropy: 0n }
  t.equal(drawFrom(moment, b), 2n)
  t.equal(newHistory({ ...moment, entropy: 0xabcn }), historyId(`${'0'.repeat(29)}abc`))
  t.end()
})

t.test('one that names no history cannot be loaded from', (t) => {
  const announced = peer(primaryPresence({ history: undefined }))
  const { state, effects } = loadFrom(starting(), announced, b, 'heard-primary', noEpoch)
  t.strictSame(state, starting())
  t.strictSame(effects, [])
  t.end()
})

t.test('barriers are known by their kind', (t) => {
  t.equal(isBarrier({ type: 'read-out' }), true)
  t.equal(isBarrier({ type: 'settle' }), true)
  t.equal(isBarrier({ type: 'open-gate' }), false)
  t.end()
})

t.test('a case that is missing is found at once', (t) => {
  // What the type system excludes: an event of an unknown kind.
  const unknownEvent = { ...eventOf({ type: 'opened' }), type: 'no such' } as unknown as never
  t.throws(() => assertNever(unknownEvent), /no case for no such/)
  t.throws(() => assertNever('plain' as never), /no case for plain/)
  for (const from of [starting(), loading(), standby(), primary(), fenced()]) {
    t.throws(() => step(from, unknownEvent, from.role === 'primary' ? a : b), /no such/, from.role)
  }
  t.end()
})

t.test('a newborn that proves its former self gone is echoed in the same step', (t) => {
  const from = starting({ peer: peer(presence({ draw: 4n })), phase: 'drawing' })
  const { state, effects } = step(from, eventOf(heard(presence({ draw: 6n }), 0n, newborn)), b)
  const announced = effects.findLast((effect) => effect.type === 'announce')
  t.equal(announced?.presence.drawEcho, 6n, 'the last word is the newest')
  t.strictSame(announced?.presence, presenceOf(state, b))
  t.end()
})
