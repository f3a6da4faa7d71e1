/**
 * A live member that hangs: who requests a step-down, who complies, who continues, and what happens
 * to the suspect frame.
 */

import t from 'tap'
import type { Effect } from '#lib/core/effect.js'
import { armedEpoch, presenceOf } from '#lib/core/presence.js'
import type { FencedState, LoadingState, PrimaryState, StandbyState } from '#lib/core/state.js'
import { epochOf, incarnationOf, millis } from '#lib/util/branded.js'
import {
  a,
  announce,
  b,
  baseEpoch,
  configOf,
  decide,
  fenced,
  heard,
  heardRecord,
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
  recordOf,
  roleEmitted,
  self,
  standby,
  starting,
  stopped,
  transition,
  unasked,
} from './states.js'

const next = epochOf(104)
const gaveUp = primaryPresence({ renounced: baseEpoch })
const hangs = { type: 'hung', incarnation: other, frameNo: 7 } as const
const answers = { type: 'vouched', incarnation: other } as const

function hung(frameNo = 7, over: Partial<StandbyState> = {}): StandbyState {
  return standby({ peer: peer(primaryPresence(), { hungIn: frameNo }), ...over })
}

transition('a standby asks a hung primary to step down at once', {
  from: standby(),
  event: hangs,
  as: b,
  to: hung(),
  effects: [announce(hung(), b)],
})

t.test('the request is announced for the own epoch', (t) => {
  t.equal(presenceOf(hung(), b).askRenounce, baseEpoch)
  t.equal(presenceOf(standby(), b).askRenounce, noEpoch, 'not without a finding')
  t.end()
})

transition('it takes that back when the primary is alive again', {
  from: hung(),
  event: answers,
  as: b,
  to: standby(),
  effects: [announce(standby(), b)],
})

transition('another frame is other evidence, and nothing new to say', {
  from: hung(7),
  event: { ...hangs, frameNo: 0 },
  as: b,
  to: hung(0),
  effects: [],
})

ignored(
  'a finding about a former incarnation counts for nothing',
  standby(),
  { ...hangs, incarnation: newborn },
  b,
)
const lost = standby({ peer: peer(primaryPresence(), { condition: 'unreachable' }) })
ignored('nor does one about a member that is not heard', lost, hangs, b)
ignored('what answers all the time is no news', standby(), answers, b)

for (const [name, from] of Object.entries({
  'that distrusts itself': hung(7, { distrustsBefore: 9n }),
  'that was not told that it is in sync': standby({
    peer: peer(primaryPresence({ inSync: undefined }), { hungIn: 7 }),
  }),
  'of another epoch': standby({
    peer: peer(primaryPresence({ epoch: epochOf(99) }), { hungIn: 7 }),
  }),
  'of another primary': standby({
    peer: peer(primaryPresence(), { hungIn: 7, incarnation: newborn }),
  }),
  'whose primary has left that role': standby({
    peer: peer(primaryPresence({ role: 'fenced' }), { hungIn: 7 }),
  }),
  'whose primary is unreachable': standby({
    peer: peer(primaryPresence(), { hungIn: 7, condition: 'unreachable' }),
  }),
})) {
  t.test(`a standby ${name} does not ask`, (t) => {
    t.equal(presenceOf(from, b).askRenounce, noEpoch)
    t.end()
  })
}

t.test('by itself the finding gives nobody a right, in any role', (t) => {
  for (const from of [starting(), loading(), standby(), fenced(), stopped()]) {
    t.equal(decide({ ...from, highest: baseEpoch }, hangs, b).state.role, from.role)
  }
  for (const mode of ['solo', 'pairing', 'paired'] as const) {
    const { state } = decide(primary({ mode }), hangs, a)
    t.equal(
      state.role === 'primary' && state.epoch,
      baseEpoch,
      `${mode} stays primary in its epoch`,
    )
    t.equal(presenceOf(state, a).askRenounce, noEpoch, 'and asks for nothing: late is another word')
  }
  t.end()
})

function taken(from: StandbyState): PrimaryState {
  return {
    role: 'primary',
    peer: from.peer,
    link: from.link,
    record: { history, epoch: next, primary: 'b', inSync: [{ member: 'b', incarnation: self }] },
    highest: next,
    ...unasked,
    epoch: next,
    history,
    mode: 'solo',
    mirror: undefined,
    hasAsked: false,
    isGiven: false,
    switchingSince: undefined,
    distrustsBefore: undefined,
  }
}

for (const [policy, suspect] of [
  ['retry', { frameNo: 7, isSkipped: false }],
  ['skip', { frameNo: 7, isSkipped: true }],
] as const) {
  const to = taken(standby({ peer: peer(gaveUp, { hungIn: 7 }) }))
  transition(`it takes over when that primary has stepped down; the frame is suspect (${policy})`, {
    from: hung(),
    event: heard(gaveUp),
    as: configOf('b', 'wait', policy),
    to,
    effects: [
      { type: 'stop-acknowledging' },
      { type: 'store-record', record: to.record ?? recordOf('b', next) },
      announce(to, b),
      { type: 'read-out' },
      { type: 'open-gate' },
      { type: 'take-over', epoch: next, verdict: 'hung', suspect },
      roleEmitted(standby(), to, 'takeover', 'hung'),
      { type: 'emit-mode', mode: 'solo', epoch: next },
    ],
  })
}

function suspectAfter(from: StandbyState, verdict: 'process-gone' | 'unreachable') {
  const event = { type: 'found', incarnation: other, verdict } as const
  const found = decide(from, event, b).effects.find(({ type }) => type === 'take-over')
  return found?.type === 'take-over' ? [found.verdict, found.suspect] : undefined
}

t.test('only a frame that is known to have hung it is suspect', (t) => {
  const suspect = { frameNo: 7, isSkipped: false }
  t.strictSame(suspectAfter(standby(), 'process-gone'), ['process-gone', undefined])
  t.strictSame(suspectAfter(hung(0), 'process-gone'), ['process-gone', undefined])
  t.strictSame(suspectAfter(hung(7), 'process-gone'), ['process-gone', suspect], 'hung, then died')
  t.strictSame(suspectAfter(hung(7), 'unreachable'), ['unreachable', suspect])
  t.end()
})

t.test('a resumed or restarted peer no longer counts as hung', (t) => {
  const silent = standby({ peer: peer(primaryPresence(), { hungIn: 7, condition: 'unreachable' }) })
  const views = [
    decide({ ...silent, distrustsBefore: 9n }, heard(primaryPresence()), b).state.peer,
    decide(loading({ peer: hung().peer }), heard(presence(), 0n, newborn), b).state.peer,
  ]
  for (const view of views) t.equal(view?.hungIn, undefined)
  t.equal(decide(hung(), heard(primaryPresence(), 5n), b).state.peer?.hungIn, 7, 'still hung')
  t.end()
})

const halted: FencedState = fenced({
  peer: peer(gaveUp, { hungIn: 7 }),
  link: other,
  record: heardRecord(baseEpoch),
  isHalted: true,
  suspect: 7,
})
const halting = configOf('b', 'go', 'halt')
transition('policy halt stops before the frame and steps down', {
  from: hung(),
  event: heard(gaveUp),
  as: halting,
  to: halted,
  effects: [
    { type: 'stop-acknowledging' },
    announce(halted, halting),
    { type: 'halt', frameNo: 7 },
    roleEmitted(standby(), halted, 'suspect', 'hung'),
  ],
})
ignored(
  'halted, it waits for an operator, whatever onLoss says',
  halted,
  { type: 'timer', name: 'start' },
  halting,
)
transition('and begins nothing when the other is lost', {
  from: halted,
  event: { type: 'found', incarnation: other, verdict: 'process-gone' },
  as: halting,
  to: { ...halted, peer: peer(gaveUp, { hungIn: 7, condition: 'process-gone' }) },
  effects: [],
})

const paired = primary({ mode: 'paired' })
const fencedFrom = (over: Partial<FencedState> = {}) =>
  fenced({ peer: paired.peer, link: other, record: paired.record, ...over })
const standDown: readonly Effect[] = [
  { type: 'close-gate' },
  { type: 'clear-timer', name: 'reopen' },
  { type: 'demote' },
  { type: 'drop-stream' },
]
transition('a primary whose heartbeat thread has stepped down is fenced', {
  from: paired,
  event: { type: 'fenced', epoch: baseEpoch },
  as: a,
  to: fencedFrom(),
  effects: [
    ...standDown,
    announce(fencedFrom(), a),
    roleEmitted(paired, fencedFrom(), 'renounced'),
  ],
})
const goes = configOf('a', 'go')
transition('with policy go it goes on by itself if nobody else does', {
  from: paired,
  event: { type: 'fenced', epoch: baseEpoch },
  as: goes,
  to: fencedFrom(),
  effects: [
    ...standDown,
    announce(fencedFrom(), goes),
    roleEmitted(paired, fencedFrom(), 'renounced'),
    { type: 'set-timer', name: 'start', delay: millis(1_000) },
  ],
})
ignored(
  'a step-down from an earlier epoch is ignored',
  paired,
  { type: 'fenced', epoch: epochOf(99) },
  a,
)
ignored('so it was for a standby', standby(), { type: 'fenced', epoch: epochOf(99) }, b)

const again: LoadingState = loading({
  peer: peer(primaryPresence()),
  hasState: true,
  renounced: baseEpoch,
  lost: { reason: 'asked', inARow: 1, wait: millis(0) },
})
transition('a standby whose heartbeat thread has stepped down loads again', {
  from: standby(),
  event: { type: 'fenced', epoch: baseEpoch },
  as: b,
  to: again,
  effects: [
    { type: 'stop-acknowledging' },
    announce(again, b),
    { type: 'abandon-transfer' },
    roleEmitted(standby(), again, 'renounced'),
    { type: 'emit-resync', member: 'b', reason: 'asked', inARow: 1, wait: millis(0) },
    { type: 'request-transfer' },
  ],
})

for (const from of [starting(), loading(), fenced(), stopped()]) {
  ignored(
    `in role ${from.role} there is nothing to step down from`,
    from,
    { type: 'fenced', epoch: baseEpoch },
    b,
  )
}

t.test('the heartbeat thread is armed only if the peer could continue', (t) => {
  t.equal(armedEpoch(paired), baseEpoch)
  t.equal(armedEpoch(standby()), baseEpoch)
  for (const from of [primary(), primary({ mode: 'pairing' }), loading(), fenced(), starting()]) {
    t.equal(armedEpoch(from), noEpoch, from.role)
  }
  t.equal(armedEpoch(stopped({ epoch: baseEpoch })), noEpoch)
  t.end()
})

t.test('nobody loads from a primary that has stepped down without noticing', (t) => {
  const born = decide(starting(), heard(gaveUp, 0n, incarnationOf(30n)), b).state
  t.match(born, { role: 'starting', phase: 'waiting' })
  t.equal(decide(fenced({ epoch: noEpoch }), heard(gaveUp), b).state.role, 'fenced')
  t.end()
})
