/** The `standby` role: when it may take over, and when it must not rely on being in sync. */

import type { ResyncReason, RoleCause, Verdict } from '#lib/api/events.js'
import type { Effect, Suspect } from '#lib/core/effect.js'
import type { CoreInput } from '#lib/core/event.js'
import type { LoadingState, PrimaryState, StandbyState } from '#lib/core/state.js'
import { epochOf, millis } from '#lib/util/branded.js'
import {
  announce,
  b,
  baseEpoch,
  configOf,
  fenced,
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
  standby,
  transition,
  unasked,
} from './states.js'

const next = epochOf(104)
const asleep = { distrustsBefore: 4n } as const
const noAck: Effect = { type: 'stop-acknowledging' }
const gone: CoreInput = { type: 'found', incarnation: other, verdict: 'process-gone' }

/** Member b as solo primary after its takeover. */
function taken(from: StandbyState, over: Partial<PrimaryState> = {}): PrimaryState {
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
    ...over,
  }
}

function takingOver(to: PrimaryState, verdict: Verdict | 'renounced', suspect?: Suspect): Effect[] {
  const { record, epoch } = to
  if (record === undefined) throw new Error('a primary has a record')
  const reported = verdict === 'renounced' ? undefined : verdict
  return [
    noAck,
    { type: 'store-record', record },
    announce(to, b),
    { type: 'read-out' },
    { type: 'open-gate' },
    { type: 'take-over', epoch, verdict, suspect },
    roleEmitted(standby(), to, 'takeover', reported),
    { type: 'emit-mode', mode: 'solo', epoch },
  ]
}

for (const verdict of ['process-gone', 'unreachable'] as const) {
  const to = taken(standby({ peer: peer(primaryPresence(), { condition: verdict }) }))
  transition(`it takes over on the verdict ${verdict}, recorded before it is visible`, {
    from: standby(),
    event: { type: 'found', incarnation: other, verdict },
    as: b,
    to,
    effects: takingOver(to, verdict),
  })
}

ignored('a verdict on another incarnation is none', standby(), { ...gone, incarnation: newborn }, b)

const blank = presence()
const reborn = taken(standby({ peer: peer(blank, { incarnation: newborn }) }))
transition('a newer incarnation of its primary proves that one gone', {
  from: standby(),
  event: heard(blank, 0n, newborn),
  as: b,
  to: reborn,
  effects: takingOver(reborn, 'process-gone'),
})

for (const role of ['stopped', 'fenced'] as const) {
  const renouncing = presence({ role, epoch: baseEpoch, renounced: baseEpoch, isBlank: false })
  const to = taken(standby({ peer: peer(renouncing) }), { isGiven: true })
  transition(`it takes over from a peer that steps down from the epoch: ${role}`, {
    from: standby(),
    event: heard(renouncing),
    as: b,
    to,
    effects: takingOver(to, 'renounced'),
  })
}

const renounced = presence({
  role: 'fenced',
  epoch: baseEpoch,
  renounced: baseEpoch,
  isBlank: false,
})
const trusting = taken(standby({ peer: peer(renounced, { answered: 4n }) }), { isGiven: true })
transition('a fresh step-down also permits a takeover after a stall: both may have stalled', {
  from: standby(asleep),
  event: heard(renounced, 4n),
  as: b,
  to: trusting,
  effects: takingOver(trusting, 'renounced'),
})

transition('a step-down that may predate its own stall waits for the next heartbeat', {
  from: standby(asleep),
  event: heard(renounced, 3n),
  as: b,
  to: standby({ ...asleep, peer: peer(renounced, { answered: 3n }) }),
  effects: [],
})

const earlier = presence({ role: 'stopped', epoch: baseEpoch, renounced: epochOf(99) })
transition('a step-down from another epoch permits nothing', {
  from: standby(),
  event: heard(earlier),
  as: b,
  to: standby({ peer: peer(earlier) }),
  effects: [],
})

transition('after a stall it distrusts until its next heartbeat is answered', {
  from: standby(),
  event: { type: 'stalled', seq: 4n },
  as: b,
  to: standby(asleep),
  effects: [],
})

transition('a verdict permits no takeover after a stall: it may have been superseded', {
  from: standby(asleep),
  event: gone,
  as: b,
  to: fencedBy('process-gone'),
  effects: fencing(fencedBy('process-gone'), 'peer-lost'),
})

transition('policy go lets that one go on after the start window', {
  from: standby(asleep),
  event: gone,
  as: configOf('b', 'go'),
  to: fencedBy('process-gone'),
  effects: [
    ...fencing(fencedBy('process-gone'), 'peer-lost'),
    { type: 'set-timer', name: 'start', delay: millis(1_000) },
  ],
})

function fencedBy(condition: 'process-gone' | 'unreachable') {
  return fenced({
    peer: peer(primaryPresence(), { condition }),
    link: other,
    record: heardRecord(baseEpoch),
  })
}

function fencing(to: ReturnType<typeof fenced>, cause: RoleCause): readonly Effect[] {
  return [noAck, announce(to, b), roleEmitted(standby(), to, cause)]
}

transition('a fresh word "in sync" ends its distrust', {
  from: standby(asleep),
  event: heard(primaryPresence(), 4n),
  as: b,
  to: standby({ peer: peer(primaryPresence(), { answered: 4n }) }),
  effects: [],
})

transition('a message that was buffered during the stall does not', {
  from: standby(asleep),
  event: heard(primaryPresence(), 3n),
  as: b,
  to: standby({ ...asleep, peer: peer(primaryPresence(), { answered: 3n }) }),
  effects: [],
})

const notUs = primaryPresence({ inSync: newborn })
transition('nor does a word about another incarnation', {
  from: standby(asleep),
  event: heard(notUs, 4n),
  as: b,
  to: standby({ ...asleep, peer: peer(notUs, { answered: 4n }) }),
  effects: [],
})

const alone = primaryPresence({ mode: 'solo', epoch: epochOf(103), inSync: undefined })
const behind = loading({
  peer: peer(alone),
  epoch: epochOf(103),
  highest: epochOf(103),
  record: heardRecord(epochOf(103)),
  hasState: true,
  renounced: baseEpoch,
})
transition('it is superseded when its primary is in a higher epoch: it loads', {
  from: standby(),
  event: heard(alone),
  as: b,
  to: behind,
  effects: [
    noAck,
    { type: 'clear-timer', name: 'start' },
    announce(behind, b),
    roleEmitted(standby(), behind, 'higher-epoch'),
    { type: 'request-transfer' },
  ],
})

const ended = presence({ role: 'stopped', epoch: epochOf(103), renounced: epochOf(103) })
const outdated = fenced({
  peer: peer(ended),
  link: other,
  record: heardRecord(baseEpoch),
  highest: epochOf(103),
})
transition('it is also superseded by a peer that reached a higher epoch and then ended', {
  from: standby(),
  event: heard(ended),
  as: b,
  to: outdated,
  effects: fencing(outdated, 'higher-epoch'),
})

function renounces(
  name: string,
  event: CoreInput,
  reason: ResyncReason,
  over: Partial<StandbyState> = {},
): void {
  const cause: RoleCause = reason === 'asked' ? 'renounced' : 'resync'
  const lost = { reason, inARow: 1, wait: millis(0) } as const
  const from = standby(over)
  const to: LoadingState = {
    ...loading({ hasState: true, renounced: baseEpoch, lost }),
    peer: event.type === 'heard' ? peer(event.presence) : from.peer,
    link: from.link,
  }
  transition(name, {
    from,
    event,
    as: b,
    to,
    effects: [
      noAck,
      announce(to, b),
      { type: 'abandon-transfer' },
      roleEmitted(from, to, cause),
      { type: 'emit-resync', member: 'b', ...lost },
      ...(from.link === undefined ? [] : [{ type: 'request-transfer' } as const]),
    ],
  })
}

renounces(
  'asked to step down, it does, announces it and loads',
  heard(primaryPresence({ askRenounce: baseEpoch })),
  'asked',
)
renounces('a gap ends its being in sync', { type: 'out-of-step', reason: 'gap' }, 'gap')
renounces(
  'so does a divergence, without a link too',
  { type: 'out-of-step', reason: 'divergence' },
  'divergence',
  { link: undefined },
)
renounces('so does a refused resumption', { type: 'resume-refused', incarnation: other }, 'refused')
renounces(
  'so does a refused transfer that it never stopped requesting',
  { type: 'load-failed' },
  'dropped',
)

transition('it goes on over a new link', {
  from: standby({ link: undefined }),
  event: { type: 'link-up', incarnation: other },
  as: b,
  to: standby(),
  effects: [{ type: 'request-resume' }],
})

transition('it asks nobody but its primary', {
  from: standby({ link: undefined }),
  event: { type: 'link-up', incarnation: newborn },
  as: b,
  to: standby({ link: newborn }),
  effects: [],
})

transition('without a link it stays in sync: only a verdict or a word ends that', {
  from: standby(),
  event: { type: 'link-down', incarnation: other },
  as: b,
  to: standby({ link: undefined }),
  effects: [],
})

ignored('a heartbeat without news changes nothing', standby(), heard(primaryPresence()), b)
