/**
 * The switchover: handing over, accepting, cancelling, and who steps down from which epoch when the
 * hand-over is lost (docs/PROTOCOL.md#switchover).
 */

import t from 'tap'
import type { SwitchoverOutcome } from '#lib/api/events.js'
import type { Effect } from '#lib/core/effect.js'
import type { CoreInput } from '#lib/core/event.js'
import type { CoreConfig, PairRecord, PrimaryState, StandbyState, State } from '#lib/core/state.js'
import { type Epoch, epochOf, instant, millis } from '#lib/util/branded.js'
import {
  a,
  announce,
  b,
  baseEpoch,
  decide,
  fenced,
  followingPresence,
  frozen,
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
  roleEmitted,
  self,
  standby,
  starting,
  transition,
} from './states.js'

/** The epoch that a offers to b. */
const given = epochOf(102)
const since = instant(1)
const asked: CoreInput = { type: 'switchover-asked', deadline: millis(50) }
const gone: CoreInput = { type: 'found', incarnation: other, verdict: 'process-gone' }
const rolledBack: readonly Effect[] = [
  { type: 'clear-timer', name: 'drain' },
  { type: 'resume-input' },
]

function reported(outcome: SwitchoverOutcome, epoch: Epoch = baseEpoch): Effect {
  return { type: 'emit-switchover', outcome, epoch, tookMs: 0 }
}

const paired = primary({ mode: 'paired' })
const draining: PrimaryState = { ...paired, switchingSince: since }
const bothInSync: PairRecord = {
  history,
  epoch: given,
  primary: 'b',
  inSync: [
    { member: 'b', incarnation: other },
    { member: 'a', incarnation: self },
  ],
}
/** Member a after its hand-over. */
const former: StandbyState = standby({
  peer: peer(followingPresence()),
  epoch: given,
  highest: given,
  record: bothInSync,
  handover: { former: baseEpoch, phase: 'sent', since },
})

transition('it holds its intake, for as long as the deadline lets it', {
  from: paired,
  event: asked,
  as: a,
  to: draining,
  effects: [{ type: 'set-timer', name: 'drain', delay: millis(50) }, { type: 'pause-input' }],
})

const unfit: readonly [string, State, CoreConfig][] = [
  ['an empty member', starting(), b],
  ['a loading member', loading(), b],
  ['a standby', standby(), b],
  ['a fenced one', fenced(), a],
  ['a primary alone', primary(), a],
  ['one that is pairing', primary({ mode: 'pairing' }), a],
  ['one without a link', { ...paired, link: undefined }, a],
  ['a stalled primary', { ...paired, distrustsBefore: 4n }, a],
  ['a primary that has asked its standby to step down', { ...paired, hasAsked: true }, a],
  ['a primary that is already switching over', draining, a],
]
for (const [who, from, as] of unfit) {
  t.test(`nothing is begun by ${who}`, (t) => {
    const { state, effects } = decide(from, asked, as)
    t.strictSame(state, from)
    t.match(effects, [{ type: 'emit-switchover', outcome: 'not-possible', tookMs: 0 }])
    t.equal(effects.length, 1)
    t.end()
  })
}

transition('drained, it closes its gate, stores the record, hands over and is standby', {
  from: draining,
  event: { type: 'drained' },
  as: a,
  to: former,
  effects: [
    { type: 'clear-timer', name: 'drain' },
    { type: 'close-gate' },
    { type: 'store-record', record: bothInSync },
    { type: 'hand-over', former: baseEpoch, epoch: given },
    announce(former, a),
    { type: 'set-timer', name: 'handover', delay: millis(500) },
    roleEmitted(draining, former, 'switchover'),
  ],
})

ignored('who was not asked hands nothing over', paired, { type: 'drained' }, a)
ignored('what was rolled back has no deadline', paired, { type: 'timer', name: 'drain' }, a)

for (const [event, outcome] of [
  [{ type: 'timer', name: 'drain' }, 'timeout'],
  [{ type: 'switchover-cancelled' }, 'cancelled'],
] as const) {
  transition(`before the hand-over it goes back on ${event.type}: ${outcome}`, {
    from: draining,
    event,
    as: a,
    to: paired,
    effects: [...rolledBack, reported(outcome)],
  })
}

transition('a link that breaks before the hand-over rolls it back', {
  from: draining,
  event: { type: 'link-down', incarnation: other },
  as: a,
  to: { ...paired, link: undefined },
  effects: [
    ...rolledBack,
    { type: 'emit-mode', mode: 'waiting', epoch: baseEpoch },
    reported('standby-lost'),
  ],
})

for (const event of [
  gone,
  { type: 'stalled', seq: 4n },
  { type: 'ack-timeout' },
  heard(followingPresence({ role: 'loading', renounced: baseEpoch })),
  heard(presence(), 0n, newborn),
] as const) {
  t.test(`a standby that is in doubt ends it before the hand-over: ${event.type}`, (t) => {
    const { state, effects } = decide(draining, event, a)
    t.match(state, { role: 'primary', switchingSince: undefined })
    t.strictSame(effects.slice(0, 2), rolledBack, 'intake goes on')
    const ends = effects.filter(({ type }) => type === 'emit-switchover')
    t.match(ends, [{ outcome: 'standby-lost' }], 'told once')
    t.end()
  })
}

t.test('closed while it drains, its intake goes on, so that it can settle', (t) => {
  const { state, effects } = decide(draining, { type: 'close-asked' }, a)
  t.equal(state.role, 'stopped')
  t.strictSame(effects.slice(0, 2), rolledBack)
  t.match(effects.at(-1), { type: 'emit-switchover', outcome: 'closed' })
  t.end()
})

const taken = primaryPresence({ epoch: given })
transition('it is done when the peer announces itself as primary', {
  from: former,
  event: heard(taken),
  as: a,
  to: { ...former, peer: peer(taken), handover: undefined },
  effects: [{ type: 'clear-timer', name: 'handover' }, reported('done', given)],
})

for (const [what, announced] of [
  ['the offered epoch', fencedPresence(given)],
  ['its place in the former one', fencedPresence(baseEpoch)],
  ['its place in the former one, and ends', presence({ role: 'stopped', renounced: baseEpoch })],
] as const) {
  t.test(`the former primary resumes when the peer steps down from ${what}`, (t) => {
    const { state, effects } = decide(former, heard(announced), a)
    t.match(state, { role: 'primary', mode: 'solo', epoch: 105 }, 'in yet another epoch')
    t.match(effects.at(-1), { type: 'emit-switchover', outcome: 'refused', epoch: 105 })
    t.end()
  })
}

t.test('the former primary takes over when the peer is lost', (t) => {
  const { state, effects } = decide(former, gone, a)
  t.match(state, { role: 'primary', epoch: 105 })
  t.match(effects.at(-1), { type: 'emit-switchover', outcome: 'refused' })
  const asleep = decide({ ...former, distrustsBefore: 4n }, gone, a)
  t.equal(asleep.state.role, 'fenced', 'and is fenced if it stalled meanwhile')
  t.match(asleep.effects.at(-1), { type: 'emit-switchover', outcome: 'unknown' })
  t.end()
})

const asking: StandbyState = {
  ...former,
  handover: { former: baseEpoch, phase: 'asked', since },
}
transition('silence takes nothing back: after a window it asks', {
  from: former,
  event: { type: 'timer', name: 'handover' },
  as: a,
  to: asking,
  effects: [announce(asking, a)],
})
t.test('the former primary asks for a step-down from the former epoch', (t) => {
  const [announced] = decide(former, { type: 'timer', name: 'handover' }, a).effects
  t.match(announced, { type: 'announce', presence: { epoch: given, askRenounce: baseEpoch } })
  t.end()
})

function fencedPresence(renounced: Epoch) {
  return presence({ role: 'fenced', isBlank: false, epoch: baseEpoch, history, renounced })
}

/** Member a's presence as standby in the offered epoch. */
const naming = followingPresence({ epoch: given })
const offered: CoreInput = {
  type: 'handed-over',
  incarnation: other,
  former: baseEpoch,
  epoch: given,
  isExact: true,
}

for (const from of [standby(), standby({ peer: peer(naming), highest: given })]) {
  const when = from.highest === given ? 'after' : 'before'
  const record: PairRecord = {
    history,
    epoch: given,
    primary: 'b',
    inSync: [
      { member: 'b', incarnation: self },
      { member: 'a', incarnation: other },
    ],
  }
  const to = primary({
    peer: from.peer,
    epoch: given,
    highest: given,
    mode: 'paired',
    mirror: other,
    record,
  })
  transition(`it accepts a hand-over, paired, ${when} the heartbeats announce it`, {
    from,
    event: offered,
    as: b,
    to,
    effects: [
      { type: 'stop-acknowledging' },
      { type: 'clear-timer', name: 'handover' },
      { type: 'store-record', record },
      announce(to, b),
      { type: 'open-gate' },
      { type: 'accept-hand-over', epoch: given, standby: other },
      roleEmitted(from, to, 'switchover'),
      { type: 'emit-mode', mode: 'paired', epoch: given },
    ],
  })
}

const refused: readonly [string, StandbyState, CoreInput][] = [
  ['it is not where the peer says', standby(), { ...offered, isExact: false }],
  ['it stalled', standby({ distrustsBefore: 4n }), offered],
  ['it follows another epoch', standby(), { ...offered, former: epochOf(99) }],
  ['it has heard of a higher one', standby({ highest: epochOf(103) }), offered],
  ['it is asked to', standby(), heard({ ...naming, askRenounce: baseEpoch })],
  ['it hears of it after a stall', standby({ distrustsBefore: 4n }), heard(naming)],
  [
    'the hand-over is lost with its link',
    standby({ peer: peer(naming), highest: given }),
    { type: 'resume-asked', incarnation: other, epoch: given, history },
  ],
  [
    'the hand-over does not come, and its sender lives',
    standby({ peer: peer(naming), highest: given }),
    { type: 'timer', name: 'handover' },
  ],
]
for (const [why, from, event] of refused) {
  t.test(`the standby steps down from an offered epoch when ${why}`, (t) => {
    const { state, effects } = decide(from, event, b)
    t.match(state, { role: 'fenced', renounced: given, epoch: baseEpoch })
    t.equal(effects[0]?.type, 'stop-acknowledging')
    t.ok(effects.some(({ type }) => type === 'announce'))
    t.end()
  })
}

ignored(
  'the hand-over does not come, and its sender has died: nobody else can take its place',
  standby({ peer: peer(naming, { condition: 'process-gone' }), highest: given }),
  { type: 'timer', name: 'handover' },
  b,
)

ignored(
  'the hand-over does not come, and its sender has stepped down from that epoch too',
  standby({ peer: peer({ ...naming, renounced: given }), highest: given }),
  { type: 'timer', name: 'handover' },
  b,
)

t.test('the offered epoch lies above what the peer has claimed', (t) => {
  const used = epochOf(given + 2)
  const follower = peer(followingPresence(), { claimed: used })
  const { effects } = decide({ ...draining, peer: follower }, { type: 'drained' }, a)
  const handed = effects.find((effect) => effect.type === 'hand-over')
  t.ok((handed?.epoch ?? 0) > used)
  t.end()
})

transition('heartbeats that overtake the data link are no refusal: it waits', {
  from: standby(),
  event: heard(naming),
  as: b,
  to: standby({ peer: peer(naming), highest: given }),
  effects: [{ type: 'set-timer', name: 'handover', delay: millis(1_000) }],
})

t.test('nor are heartbeats that overtake in-sync', (t) => {
  const following = loading({ hasState: true, phase: 'catching-up' })
  const waiting = decide(following, heard(naming), b)
  t.match(waiting.state, { role: 'loading', phase: 'catching-up', epoch: baseEpoch })
  const reported = decide(
    waiting.state,
    { type: 'told-in-sync', incarnation: other, epoch: baseEpoch },
    b,
  )
  t.match(reported.state, { role: 'standby', epoch: baseEpoch })
  t.match(decide(reported.state, offered, b).state, { role: 'primary', epoch: given })
  for (const last of [{ askRenounce: baseEpoch }, { renounced: given }]) {
    const asked = decide(waiting.state, heard({ ...naming, ...last }), b)
    t.match(asked.state, { role: 'fenced', renounced: given }, 'until its sender gives it up')
  }
  t.end()
})

t.test('a link that ends is none either: its sender may have died', (t) => {
  const waiting = standby({ peer: peer(naming), highest: given })
  const cut = decide(waiting, { type: 'link-down', incarnation: other }, b)
  t.match(cut.state, { role: 'standby', epoch: baseEpoch })
  t.match(decide(cut.state, gone, b).state, { role: 'primary', epoch: 106 })
  t.end()
})

t.test('the standby takes over when the former primary steps down from the offered epoch', (t) => {
  const announced = presence({ role: 'stopped', epoch: given, renounced: given })
  t.match(decide(standby(), heard(announced), b).state, { role: 'primary', epoch: 106 })
  const asleep = decide(standby({ distrustsBefore: 4n }), heard(announced, 3n), b)
  t.equal(asleep.state.role, 'standby', 'by a word younger than an own stall only')
  t.end()
})

t.test('a member that has already stepped down also steps down from an offer', (t) => {
  const loader = loading({ hasState: true, renounced: baseEpoch })
  t.match(decide(loader, heard(naming), b).state, { role: 'fenced', renounced: given })
  t.match(decide(loader, offered, b).state, { role: 'loading', renounced: given })
  const waiting = fenced({ link: other })
  t.match(decide(waiting, heard(naming), b).state, { role: 'fenced', renounced: given })
  t.match(decide(waiting, offered, b).state, { role: 'fenced', renounced: given })
  t.end()
})

t.test('a takeover skips the epoch that may have been offered', (t) => {
  const { state } = decide(standby(), gone, b)
  t.match(state, { role: 'primary', epoch: 104 })
  t.end()
})

t.test('policy go begins nothing over one that stands by', (t) => {
  const from = fenced({ peer: peer(naming) })
  const { state, effects } = decide(
    frozen(from),
    { type: 'timer', name: 'start' },
    {
      ...b,
      onLoss: 'go',
    },
  )
  t.strictSame(state, from)
  t.match(effects, [{ type: 'set-timer', name: 'start' }])
  t.end()
})

t.test('a solo primary moves above an epoch that it was offered and never used', (t) => {
  const { state, effects } = decide(primary(), heard(naming), b)
  t.match(state, { role: 'primary', mode: 'solo', epoch: 104 })
  t.ok(effects.some(({ type }) => type === 'store-record'))
  t.end()
})

t.test('a paired primary leaves such an epoch to the heartbeats of its standby', (t) => {
  const epoch = epochOf(100)
  const record: PairRecord = { ...bothInSync, epoch }
  const { state } = decide(primary({ mode: 'paired', epoch, record }), heard(naming), b)
  t.match(state, { role: 'primary', mode: 'paired', epoch })
  t.end()
})
