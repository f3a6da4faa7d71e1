/** The `starting` role: whom a member waits for, the draw, and when it may begin a history. */

import type { RoleCause } from '#lib/api/events.js'
import type { Effect } from '#lib/core/effect.js'
import type { PrimaryState, StartingState, State } from '#lib/core/state.js'
import { epochOf, type HistoryId, historyId, incarnationOf, millis } from '#lib/util/branded.js'
import {
  a,
  announce,
  b,
  baseEpoch,
  configOf,
  heard,
  heardRecord,
  history,
  ignored,
  loading,
  newborn,
  other,
  peer,
  presence,
  primaryPresence,
  roleEmitted,
  self,
  starting,
  transition,
  unasked,
} from './states.js'

const startTimer: Effect = { type: 'set-timer', name: 'start', delay: millis(1_000) }
const noStartTimer: Effect = { type: 'clear-timer', name: 'start' }
const drawn: HistoryId = historyId('aaaabbbbccccdddd0000000000000009')

/** Member a as solo primary in the first epoch above the wall clock. */
function begun(from: StartingState, over: Partial<PrimaryState> = {}): PrimaryState {
  const epoch = epochOf(1_001)
  const inSync = [{ member: 'a', incarnation: self }] as const
  return {
    role: 'primary',
    peer: from.peer,
    link: from.link,
    record: { history: drawn, epoch, primary: 'a', inSync },
    highest: epoch,
    ...unasked,
    epoch,
    history: drawn,
    mode: 'solo',
    mirror: undefined,
    hasAsked: false,
    isGiven: false,
    switchingSince: undefined,
    distrustsBefore: undefined,
    ...over,
  }
}

function beginning(from: State, to: PrimaryState, cause: RoleCause): readonly Effect[] {
  const { record, epoch } = to
  if (record === undefined) throw new Error('a primary has a record')
  return [
    noStartTimer,
    { type: 'store-record', record },
    announce(to, a),
    { type: 'begin-history', history: to.history, epoch, over: 'nothing' },
    { type: 'open-gate' },
    roleEmitted(from, to, cause),
    { type: 'emit-mode', mode: 'solo', epoch },
  ]
}

transition('when its ports are open it announces itself, and listens for the start window', {
  from: starting(),
  event: { type: 'opened' },
  as: a,
  to: starting(),
  effects: [announce(starting(), a), startTimer],
})

const toLoad = loading({ link: undefined })
transition('it loads from a primary that it hears', {
  from: starting(),
  event: heard(primaryPresence({ mode: 'solo', inSync: undefined })),
  as: b,
  to: toLoad,
  effects: [noStartTimer, announce(toLoad, b), roleEmitted(starting(), toLoad, 'heard-primary')],
})

transition('it asks for the load at once over a link that stands', {
  from: starting({ link: other }),
  event: heard(primaryPresence({ mode: 'solo', inSync: undefined })),
  as: b,
  to: loading(),
  effects: [
    noStartTimer,
    announce(loading(), b),
    roleEmitted(starting(), loading(), 'heard-primary'),
    { type: 'request-transfer' },
  ],
})

for (const role of ['standby', 'loading', 'fenced'] as const) {
  const announced = presence({ role, isBlank: false, epoch: baseEpoch, history })
  transition(`it waits for a member with state: ${role}`, {
    from: starting(),
    event: heard(announced),
    as: a,
    to: starting({ phase: 'waiting', peer: peer(announced), highest: baseEpoch }),
    effects: [noStartTimer],
  })
}

const mismatched = primaryPresence({ settings: 1n })
transition('it neither loads nor becomes primary beside a peer whose settings differ', {
  from: starting(),
  event: heard(mismatched),
  as: b,
  to: starting({ phase: 'waiting', peer: peer(mismatched), highest: baseEpoch }),
  effects: [noStartTimer],
})

const leaving = presence({ role: 'stopped' })
transition('one that is stopping is as good as unheard', {
  from: starting(),
  event: heard(leaving),
  as: a,
  to: starting({ peer: peer(leaving) }),
  effects: [],
})

const stored = {
  ...{ kind: 'recovered', history, epoch: baseEpoch, frames: 5 },
  ...{ isSolo: true, isComplete: true, isClosed: true },
} as const
for (const phase of ['waiting', 'drawing'] as const) {
  const listening = starting({ stored, peer: peer(leaving) })
  transition(`the start window begins again if the peer stops in the phase ${phase}`, {
    from: starting({ phase, stored, peer: peer(presence()) }),
    event: heard(leaving),
    as: a,
    to: listening,
    effects: [startTimer, announce(listening, a)],
  })
}

for (const [name, own, config] of [
  ['has no storage', {}, a],
  ["has onLoss 'go' and no arbiter", { stored }, { ...a, onLoss: 'go' }],
] as const) {
  const waiting = starting({ ...own, phase: 'waiting', peer: peer(leaving) })
  transition(`a member that ${name} waits for the exit of a stopped peer`, {
    from: { ...waiting, peer: peer(presence()) },
    event: heard(leaving),
    as: config,
    to: waiting,
    effects: [announce(waiting, config)],
  })
}

const noHistory = primaryPresence({ history: undefined })
transition('a primary that names no history is not loaded from', {
  from: starting(),
  event: heard(noHistory),
  as: b,
  to: starting({ phase: 'waiting', peer: peer(noHistory), highest: baseEpoch }),
  effects: [noStartTimer],
})

const unechoed = starting({ phase: 'drawing', peer: peer(presence()) })
transition('a draw is not decided before the other has echoed the own number', {
  from: starting(),
  event: heard(presence()),
  as: a,
  to: unechoed,
  effects: [announce(unechoed, a)],
})

const lower = presence({ draw: 5n, drawEcho: 7n })
const won = begun(starting({ peer: peer(lower) }))
transition('the higher number wins the draw and begins a history', {
  from: starting({ phase: 'drawing' }),
  event: heard(lower),
  as: a,
  to: won,
  effects: beginning(starting(), won, 'draw-won'),
})

const higher = presence({ draw: 8n, drawEcho: 7n })
const lost = starting({ phase: 'waiting', peer: peer(higher) })
transition('the lower number waits for the peer to become primary, and echoes its number', {
  from: starting({ phase: 'drawing' }),
  event: heard(higher),
  as: a,
  to: lost,
  effects: [noStartTimer, announce(lost, a)],
})

const tie = presence({ draw: 7n, drawEcho: 7n })
const again = starting({ phase: 'drawing', draw: 9n, peer: peer(tie) })
transition('a tie draws again', {
  from: starting({ phase: 'drawing' }),
  event: heard(tie),
  as: a,
  to: again,
  effects: [announce(again, a)],
})

const woken = starting({ phase: 'drawing', draw: 9n, peer: peer(presence()) })
transition('after a stall it draws again: an earlier echo decides nothing', {
  from: starting({ phase: 'drawing', peer: peer(presence()) }),
  event: { type: 'stalled', seq: 4n },
  as: a,
  to: woken,
  effects: [announce(woken, a)],
})

transition('a member that hears nobody for the start window becomes primary', {
  from: starting(),
  event: { type: 'timer', name: 'start' },
  as: a,
  to: begun(starting()),
  effects: beginning(starting(), begun(starting()), 'first-up'),
})

const high = starting({ highest: epochOf(5_000) })
const later = epochOf(5_001)
const inSync = [{ member: 'a', incarnation: self }] as const
const record = { history: drawn, epoch: later, primary: 'a', inSync } as const
const above = begun(high, { epoch: later, highest: later, record })
transition('its first epoch is above the wall clock and all known epochs', {
  from: high,
  event: { type: 'timer', name: 'start' },
  as: a,
  to: above,
  effects: beginning(high, above, 'first-up'),
})

ignored(
  'while the other draws, the start window decides nothing',
  starting({ phase: 'drawing', peer: peer(presence()) }),
  { type: 'timer', name: 'start' },
  a,
)
ignored('another timer decides nothing', starting(), { type: 'timer', name: 'ask' }, a)

const held = { record: heardRecord(baseEpoch), highest: baseEpoch }
const unreachable = peer(primaryPresence(), { condition: 'unreachable' })
transition('it waits while a holder of the recorded history may live', {
  from: starting({ ...held, peer: unreachable }),
  event: { type: 'timer', name: 'start' },
  as: b,
  to: starting({ ...held, peer: unreachable, phase: 'waiting' }),
  effects: [noStartTimer],
})

transition('it waits for one that was heard with a state and cannot be heard any more', {
  from: starting({ peer: unreachable }),
  event: { type: 'timer', name: 'start' },
  as: b,
  to: starting({ peer: unreachable, phase: 'waiting' }),
  effects: [noStartTimer],
})

transition('it waits while it has never heard a holder of the recorded history', {
  from: starting(held),
  event: { type: 'timer', name: 'start' },
  as: b,
  to: starting({ ...held, phase: 'waiting' }),
  effects: [noStartTimer],
})

ignored(
  'it goes on waiting',
  starting({ ...held, phase: 'waiting' }),
  { type: 'timer', name: 'start' },
  b,
)

function firstUp(name: string, from: StartingState, onLoss: 'wait' | 'go' = 'wait'): void {
  const to = begun(from)
  transition(name, {
    from,
    event: { type: 'timer', name: 'start' },
    as: configOf('a', onLoss),
    to,
    effects: beginning(from, to, 'first-up'),
  })
}

const ofB = {
  history,
  epoch: epochOf(100),
  primary: 'b',
  inSync: [{ member: 'b', incarnation: other }],
} as const
const refusing = peer(primaryPresence(), { condition: 'process-gone' })
for (const record of [ofB, undefined]) {
  transition(`refusals alone let no empty member begin, ${record ? 'with' : 'without'} a record`, {
    from: starting({ record, peer: refusing }),
    event: { type: 'timer', name: 'start' },
    as: a,
    to: starting({ record, peer: refusing, phase: 'waiting' }),
    effects: [{ type: 'clear-timer', name: 'start' }],
  })
}
const gone = peer(leaving, { condition: 'process-gone' })
firstUp(
  'it begins when every holder of the recorded history is gone',
  starting({ record: ofB, peer: gone }),
)
firstUp(
  'it begins when a newer incarnation of the holder has come, which is gone too',
  starting({
    record: { ...ofB, inSync: [{ member: 'b', incarnation: newborn }] },
    peer: { ...gone, presence: presence() },
  }),
)
firstUp(
  'its own former incarnation counts as gone',
  starting({ record: { ...ofB, inSync: [{ member: 'a', incarnation: incarnationOf(9n) }] } }),
)
firstUp('policy go begins though a holder may live', starting({ record: ofB }), 'go')
firstUp(
  'one that stopped with the holder of nothing is passed over',
  starting({ peer: peer(leaving) }),
)

transition('a loss begins the start window anew', {
  from: starting({ phase: 'waiting', peer: peer(presence({ role: 'standby', isBlank: false })) }),
  event: { type: 'found', incarnation: other, verdict: 'process-gone' },
  as: a,
  to: starting({
    peer: peer(presence({ role: 'standby', isBlank: false }), { condition: 'process-gone' }),
  }),
  effects: [startTimer],
})

ignored(
  'a verdict on a member that was never heard says nothing',
  starting(),
  { type: 'found', incarnation: other, verdict: 'process-gone' },
  a,
)
