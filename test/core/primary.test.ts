/** The `primary` role: state transfer, pairing, going solo, and the gate. */

import t from 'tap'
import type { RoleCause } from '#lib/api/events.js'
import type { Effect } from '#lib/core/effect.js'
import type { CoreInput } from '#lib/core/event.js'
import type { PrimaryState, State } from '#lib/core/state.js'
import { epochOf, historyId, millis } from '#lib/util/branded.js'
import {
  a,
  announce,
  baseEpoch,
  configOf,
  decide,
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
  transition,
} from './states.js'

const after = epochOf(103)
const gone: CoreInput = { type: 'found', incarnation: other, verdict: 'process-gone' }
const loadAsked: CoreInput = { type: 'load-asked', incarnation: other }
const covered: CoreInput = { type: 'covered', incarnation: other }
const loaderPresence = presence({ role: 'loading' })
const lostLoader = peer(loaderPresence, { condition: 'process-gone' })
const paired = primary({ mode: 'paired' })
const asleep = { distrustsBefore: 4n } as const
const dropFeed: Effect = { type: 'drop-stream' }
const standDown: readonly Effect[] = [
  { type: 'close-gate' },
  { type: 'clear-timer', name: 'reopen' },
  { type: 'demote' },
  dropFeed,
]
const reopened: readonly Effect[] = [{ type: 'clear-timer', name: 'reopen' }, { type: 'open-gate' }]

/** The paired primary after going solo in a new epoch. */
function alone(over: Partial<PrimaryState> = {}): PrimaryState {
  return primary({ epoch: after, highest: after, record: recordOf('a', after), ...over })
}

function goingSolo(to: PrimaryState): readonly Effect[] {
  return [
    { type: 'store-record', record: recordOf('a', after) },
    announce(to, a),
    dropFeed,
    { type: 'go-solo', epoch: after },
    { type: 'emit-mode', mode: 'solo', epoch: after },
  ]
}

// ---- feeding ----

transition('solo, it serves a transfer request', {
  from: primary(),
  event: loadAsked,
  as: a,
  to: primary({ mirror: other }),
  effects: [{ type: 'start-transfer', to: other }],
})

transition('asked again, it begins anew', {
  from: primary({ mirror: other }),
  event: loadAsked,
  as: a,
  to: primary({ mirror: other }),
  effects: [dropFeed, { type: 'start-transfer', to: other }],
})

transition('asked again while it pairs, it gives the pairing up first', {
  from: primary({ mode: 'pairing' }),
  event: loadAsked,
  as: a,
  to: primary({ mirror: other }),
  effects: [dropFeed, { type: 'cancel-pairing' }, { type: 'start-transfer', to: other }],
})

const postponed: readonly Effect[] = [{ type: 'postpone-transfer' }]
function postpones(name: string, from: PrimaryState): void {
  transition(name, { from, event: loadAsked, as: a, to: from, effects: postponed })
}

postpones('it serves no peer whose heartbeats it has not received', primary({ peer: undefined }))
postpones('it feeds nobody who was found lost', primary({ peer: lostLoader }))
postpones('it feeds nobody while its own gate is in doubt', primary(asleep))
postpones(
  'paired, it believes another incarnation only with the word of the detector',
  primary({ mode: 'paired', mirror: newborn }),
)

ignored('a transfer request without a link is ignored', primary({ link: undefined }), loadAsked, a)

const handedBack = alone({ peer: paired.peer, mirror: other })
transition('paired, it goes solo when the standby itself requests a transfer', {
  from: paired,
  event: loadAsked,
  as: a,
  to: handedBack,
  effects: [...goingSolo(alone()), { type: 'start-transfer', to: other }],
})

const resume: CoreInput = { type: 'resume-asked', incarnation: other, epoch: baseEpoch, history }
transition('paired, it goes on over a new link', {
  from: paired,
  event: resume,
  as: a,
  to: paired,
  effects: [
    { type: 'resume-stream', to: other },
    { type: 'emit-mode', mode: 'paired', epoch: baseEpoch },
  ],
})

const refusals: readonly [string, PrimaryState, CoreInput][] = [
  ['of another epoch', paired, { ...resume, epoch: epochOf(99) }],
  ['of another history', paired, { ...resume, history: historyId('f'.repeat(32)) }],
  ['of one that is not in sync', primary({ mirror: other }), resume],
  ['of one that it does not feed', primary({ mode: 'paired', mirror: newborn }), resume],
]
for (const [whose, from, event] of refusals) {
  transition(`it refuses a resumption ${whose}`, {
    from,
    event,
    as: a,
    to: from,
    effects: [{ type: 'refuse-resume' }],
  })
}

// ---- pairing ----

transition('when the loader is near, it holds what is not acknowledged', {
  from: primary({ mirror: other }),
  event: { type: 'near', incarnation: other },
  as: a,
  to: primary({ mode: 'pairing' }),
  effects: [{ type: 'begin-pairing' }],
})
ignored('near is said once', primary({ mode: 'pairing' }), { type: 'near', incarnation: other }, a)
ignored('near is said of its loader', primary(), { type: 'near', incarnation: other }, a)

const inSync = primary({ mode: 'paired', peer: peer(loaderPresence) })
transition('when all is covered it stores the record, announces, then sends in-sync', {
  from: primary({ mode: 'pairing', hasAsked: true }),
  event: covered,
  as: a,
  to: inSync,
  effects: [
    { type: 'store-record', record: recordOf('a', baseEpoch, true) },
    announce(inSync, a),
    { type: 'send-in-sync', epoch: baseEpoch },
    { type: 'emit-mode', mode: 'paired', epoch: baseEpoch },
  ],
})
ignored('covered means nothing before pairing', primary({ mirror: other }), covered, a)
ignored(
  'covered is not paired while the own gate is in doubt',
  primary({ mode: 'pairing', ...asleep }),
  covered,
  a,
)
ignored(
  'covered is said of the one that is fed',
  primary({ mode: 'pairing', mirror: newborn }),
  covered,
  a,
)

// ---- losing the other ----

const lostTwin = peer(followingPresence(), { condition: 'process-gone' })
transition('paired, a verdict lets it go solo in a new epoch', {
  from: paired,
  event: gone,
  as: a,
  to: alone({ peer: lostTwin }),
  effects: goingSolo(alone()),
})

const renouncing = followingPresence({ role: 'loading', renounced: baseEpoch })
transition('so does a step-down', {
  from: paired,
  event: heard(renouncing),
  as: a,
  to: alone({ peer: peer(renouncing) }),
  effects: goingSolo(alone()),
})

transition('a step-down also reopens the gate after a stall', {
  from: primary({ mode: 'paired', ...asleep }),
  event: heard(renouncing, 3n),
  as: a,
  to: alone({ peer: peer(renouncing, { answered: 3n }) }),
  effects: [...goingSolo(alone()), ...reopened],
})

const earlier = followingPresence({ role: 'loading', renounced: epochOf(99) })
transition('a step-down from another epoch permits nothing', {
  from: paired,
  event: heard(earlier),
  as: a,
  to: { ...paired, peer: peer(earlier) },
  effects: [],
})

transition('stalled while paired, it may have been replaced: a verdict fences it', {
  from: primary({ mode: 'paired', ...asleep }),
  event: gone,
  as: a,
  to: givenUp(lostTwin),
  effects: givingUp(givenUp(lostTwin), 'peer-lost'),
})

transition('policy go lets it go on after the start window', {
  from: primary({ mode: 'paired', ...asleep }),
  event: gone,
  as: configOf('a', 'go'),
  to: givenUp(lostTwin),
  effects: [
    ...givingUp(givenUp(lostTwin), 'peer-lost'),
    { type: 'set-timer', name: 'start', delay: millis(1_000) },
  ],
})

function givenUp(view: ReturnType<typeof peer>, highest = baseEpoch) {
  return fenced({ peer: view, link: other, record: recordOf('a', baseEpoch, true), highest })
}

function givingUp(to: State, cause: RoleCause): readonly Effect[] {
  return [...standDown, announce(to, a), roleEmitted(primary(), to, cause)]
}

transition('a lost follower is dropped: the primary never stopped being solo', {
  from: primary({ mirror: other, link: undefined }),
  event: gone,
  as: a,
  to: primary({ peer: lostLoader, link: undefined }),
  effects: [dropFeed],
})

transition('lost during pairing, all is released again in the same epoch', {
  from: primary({ mode: 'pairing' }),
  event: { ...gone, verdict: 'unreachable' },
  as: a,
  to: primary({ peer: peer(loaderPresence, { condition: 'unreachable' }) }),
  effects: [dropFeed, { type: 'cancel-pairing' }],
})

transition('alone, a verdict changes nothing', {
  from: primary(),
  event: gone,
  as: a,
  to: primary({ peer: lostLoader }),
  effects: [],
})

transition('the link of the one in sync is down: it waits for a verdict or the link', {
  from: paired,
  event: { type: 'link-down', incarnation: other },
  as: a,
  to: primary({ mode: 'paired', link: undefined }),
  effects: [{ type: 'emit-mode', mode: 'waiting', epoch: baseEpoch }],
})

transition('a follower whose link is down starts again when it returns', {
  from: primary({ mode: 'pairing' }),
  event: { type: 'link-down', incarnation: other },
  as: a,
  to: primary({ link: undefined }),
  effects: [dropFeed, { type: 'cancel-pairing' }],
})

transition('another link that ends concerns nobody', {
  from: primary(),
  event: { type: 'link-down', incarnation: other },
  as: a,
  to: primary({ link: undefined }),
  effects: [],
})

ignored(
  'nor does the end of a former one',
  primary(),
  { type: 'link-down', incarnation: newborn },
  a,
)

const asking = primary({ mode: 'paired', hasAsked: true })
transition('late acknowledgements: the standby is asked to step down', {
  from: paired,
  event: { type: 'ack-timeout' },
  as: a,
  to: asking,
  effects: [announce(asking, a)],
})
ignored('a loading member may be late', primary({ mirror: other }), { type: 'ack-timeout' }, a)

// ---- two primaries ----

const higher = primaryPresence({ mode: 'solo', epoch: epochOf(104), inSync: undefined })
const yielded = loading({
  peer: peer(higher),
  record: {
    history,
    epoch: epochOf(104),
    primary: 'b',
    inSync: [{ member: 'b', incarnation: other }],
  },
  highest: epochOf(104),
  epoch: epochOf(104),
  hasState: true,
  renounced: baseEpoch,
})
transition('the peer took over from this member: it yields and loads', {
  from: primary({ link: other, mode: 'paired' }),
  event: heard(higher),
  as: a,
  to: yielded,
  effects: [
    ...standDown,
    { type: 'clear-timer', name: 'start' },
    announce(yielded, a),
    roleEmitted(primary({ mode: 'paired' }), yielded, 'higher-epoch'),
    { type: 'request-transfer' },
  ],
})

const mismatched = primaryPresence({ epoch: epochOf(104), settings: 1n })
const shut = fenced({ peer: peer(mismatched), link: other, highest: epochOf(104) })
transition('the lower epoch also yields if the settings differ, and does not load', {
  from: primary(),
  event: heard(mismatched),
  as: a,
  to: shut,
  effects: givingUp(shut, 'higher-epoch'),
})

// ---- the gate ----

transition('alone, its gate opens again after asking for a window', {
  from: primary(),
  event: { type: 'stalled', seq: 4n },
  as: a,
  to: primary(asleep),
  effects: [{ type: 'close-gate' }, { type: 'set-timer', name: 'reopen', delay: millis(500) }],
})

transition('paired, it does not open by itself', {
  from: paired,
  event: { type: 'stalled', seq: 4n },
  as: a,
  to: primary({ mode: 'paired', ...asleep }),
  effects: [{ type: 'close-gate' }],
})

transition('after that window it opens', {
  from: primary(asleep),
  event: { type: 'timer', name: 'reopen' },
  as: a,
  to: primary(),
  effects: reopened,
})

transition('one that pairs asks again whether all is covered', {
  from: primary({ mode: 'pairing', ...asleep }),
  event: { type: 'timer', name: 'reopen' },
  as: a,
  to: primary({ mode: 'pairing' }),
  effects: [...reopened, { type: 'begin-pairing' }],
})

ignored('a gate that is open stays so', primary(), { type: 'timer', name: 'reopen' }, a)
ignored(
  'paired, no time opens it',
  primary({ mode: 'paired', ...asleep }),
  { type: 'timer', name: 'reopen' },
  a,
)
ignored('another timer does not concern it', primary(asleep), { type: 'timer', name: 'ask' }, a)

transition('solo, an answer to a later heartbeat opens it', {
  from: primary(asleep),
  event: heard(loaderPresence, 4n),
  as: a,
  to: primary({ peer: peer(loaderPresence, { answered: 4n }) }),
  effects: reopened,
})

const stillOurs = [followingPresence(), followingPresence({ role: 'loading' }), presence()]
for (const announced of stillOurs) {
  transition(`paired, an answer from a peer in no higher epoch opens it: ${announced.role}`, {
    from: primary({ mode: 'paired', ...asleep }),
    event: heard(announced, 4n),
    as: a,
    to: primary({ mode: 'paired', peer: peer(announced, { answered: 4n }) }),
    effects: reopened,
  })
}

transition('an answer to an older heartbeat does not', {
  from: primary({ mode: 'paired', ...asleep }),
  event: heard(followingPresence(), 3n),
  as: a,
  to: primary({ mode: 'paired', ...asleep, peer: peer(followingPresence(), { answered: 3n }) }),
  effects: [],
})

const wasPrimarySince = followingPresence({ role: 'fenced', epoch: epochOf(102) })
const seen = peer(wasPrimarySince, { answered: 4n })
transition('a peer that reached a higher epoch fences it, whatever its role is now', {
  from: primary({ mode: 'paired', ...asleep }),
  event: heard(wasPrimarySince, 4n),
  as: a,
  to: givenUp(seen, epochOf(102)),
  effects: givingUp(givenUp(seen, epochOf(102)), 'higher-epoch'),
})

const unpaired = primary({ mode: 'paired', mirror: newborn, ...asleep })
transition('paired, an answer of another incarnation does not open it', {
  from: unpaired,
  event: heard(loaderPresence, 4n),
  as: a,
  to: { ...unpaired, peer: peer(loaderPresence, { answered: 4n }) },
  effects: [],
})

const reborn = peer(presence(), { incarnation: newborn })
transition('a newborn proves the one in sync gone', {
  from: paired,
  event: heard(presence(), 0n, newborn),
  as: a,
  to: alone({ peer: reborn }),
  effects: goingSolo(alone()),
})

t.test('epochs that the peer may have used are skipped', (t) => {
  const asked = (highest: number) =>
    decide(primary({ mode: 'solo' }), { ...loadAsked, highest: epochOf(highest) }, a).state
  t.equal(asked(1_000_003).highest, 1_000_003)
  t.equal(asked(1).highest, primary({ mode: 'solo' }).highest, 'what is known is not forgotten')
  t.equal(asked(2 ** 53 - 2).highest, primary({ mode: 'solo' }).highest, 'nor is any word believed')
  t.end()
})
