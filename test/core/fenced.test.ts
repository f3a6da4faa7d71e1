/** The `fenced` role: a member that holds state and may not act on it. */

import t from 'tap'
import type { Effect } from '#lib/core/effect.js'
import type { CoreInput } from '#lib/core/event.js'
import type { FencedState, Presence, PrimaryState } from '#lib/core/state.js'
import { epochOf, historyId, millis } from '#lib/util/branded.js'
import {
  a,
  announce,
  b,
  baseEpoch,
  configOf,
  decide,
  fenced,
  followingPresence,
  heard,
  heardRecord,
  history,
  ignored,
  loading,
  other,
  peer,
  primaryPresence,
  recordOf,
  roleEmitted,
  self,
  standby,
  transition,
  unasked,
} from './states.js'

const go = configOf('a', 'go')
const above = primaryPresence({ mode: 'solo', epoch: epochOf(102), inSync: undefined })
const drawn = historyId('aaaabbbbccccdddd0000000000000009')

const solo = primaryPresence({ mode: 'solo', inSync: undefined })
const toLoad = loading({ link: undefined, hasState: true, renounced: baseEpoch })
transition('it loads as soon as there is a primary, and keeps announcing its step-down', {
  from: fenced({ record: heardRecord(baseEpoch) }),
  event: heard(solo),
  as: b,
  to: toLoad,
  effects: [
    { type: 'clear-timer', name: 'start' },
    announce(toLoad, b),
    roleEmitted(fenced(), toLoad, 'heard-primary'),
  ],
})

const mismatched = primaryPresence({ epoch: epochOf(102), settings: 1n })
transition('it does not load across different settings', {
  from: fenced(),
  event: heard(mismatched),
  as: a,
  to: fenced({ peer: peer(mismatched), highest: epochOf(102) }),
  effects: [],
})

ignored('by itself it goes on waiting', fenced(), { type: 'timer', name: 'start' }, a)

const epoch = epochOf(105)
const asPrimary: PrimaryState = {
  role: 'primary',
  peer: undefined,
  link: undefined,
  record: { history: drawn, epoch, primary: 'a', inSync: [{ member: 'a', incarnation: self }] },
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
}
const begin: readonly Effect[] = [
  ...(asPrimary.record ? [{ type: 'store-record', record: asPrimary.record } as const] : []),
  announce(asPrimary, a),
  { type: 'begin-history', history: drawn, epoch, over: 'state' },
  { type: 'open-gate' },
  roleEmitted(fenced(), asPrimary, 'peer-lost'),
  { type: 'emit-mode', mode: 'solo', epoch },
]
transition('policy go begins a new history over what is there', {
  from: fenced(),
  event: { type: 'timer', name: 'start' },
  as: go,
  to: asPrimary,
  effects: begin,
})

const unheard = peer(above, { condition: 'unreachable' })
transition('a former primary that is now silent does not hold it back', {
  from: fenced({ peer: unheard }),
  event: { type: 'timer', name: 'start' },
  as: go,
  to: { ...asPrimary, peer: unheard },
  effects: begin,
})

ignored('another timer means nothing', fenced(), { type: 'timer', name: 'reopen' }, go)
ignored(
  'it does not begin beside a primary, even one with other settings',
  fenced({ peer: peer(mismatched) }),
  { type: 'timer', name: 'start' },
  go,
)

const lost = peer(mismatched, { condition: 'process-gone' })
transition('when that one is lost the start window begins anew', {
  from: fenced({ peer: peer(mismatched) }),
  event: { type: 'found', incarnation: other, verdict: 'process-gone' },
  as: go,
  to: fenced({ peer: lost }),
  effects: [{ type: 'set-timer', name: 'start', delay: millis(1_000) }],
})

transition('policy wait waits on', {
  from: fenced({ peer: peer(mismatched) }),
  event: { type: 'found', incarnation: other, verdict: 'process-gone' },
  as: a,
  to: fenced({ peer: lost }),
  effects: [],
})

// Both stepped down from one epoch. Only its primary holds everything and may resume.
const pairedRecord = recordOf('a', baseEpoch, true)
const fencedToo = followingPresence({ role: 'fenced', renounced: baseEpoch })
const own = fenced({ record: pairedRecord, peer: peer(fencedToo, { condition: 'unreachable' }) })
const again = epochOf(105)
const takenBack: PrimaryState = {
  ...asPrimary,
  peer: peer(fencedToo),
  record: recordOf('a', again),
  history: history,
  highest: again,
  epoch: again,
}
transition('the primary resumes when its standby has stepped down too', {
  from: own,
  event: heard(fencedToo),
  as: a,
  to: takenBack,
  effects: [
    { type: 'store-record', record: recordOf('a', again) },
    announce(takenBack, a),
    { type: 'open-gate' },
    { type: 'take-over', epoch: again, verdict: 'renounced', suspect: undefined },
    roleEmitted(own, takenBack, 'takeover'),
    { type: 'emit-mode', mode: 'solo', epoch: again },
  ],
})

t.test('a fenced primary resumes if the peer had reserved higher epochs before pairing', (t) => {
  const reserved = epochOf(1_100)
  const from = fenced({ ...own, highest: reserved, highestAtAsk: reserved })
  t.match(decide(from, heard(fencedToo), a).state, { role: 'primary', epoch: epochOf(1_103) })
  const usedEpoch = epochOf(1_102)
  t.match(decide({ ...from, highest: usedEpoch }, heard(fencedToo), a).state, { role: 'fenced' })
  t.end()
})

const holdsBack: Readonly<Record<string, readonly [Partial<FencedState>, Partial<Presence>]>> = {
  'a peer that has not stepped down may still take over': [{}, { renounced: epochOf(99) }],
  'one that stands by may still take over': [{}, { role: 'standby' }],
  'a peer that was in a higher epoch may have been primary': [{}, { epoch: epochOf(102) }],
  'a higher epoch was seen': [{ highest: epochOf(102) }, {}],
  'the peer was primary of the epoch': [{ record: recordOf('b', baseEpoch, true) }, {}],
  'the record is of an older epoch': [{ record: recordOf('a', epochOf(99), true) }, {}],
  'another incarnation was in sync': [{ record: recordOf('a', baseEpoch) }, {}],
  'it halted before a suspect frame': [{ isHalted: true }, {}],
}
for (const [why, [over, announced]] of Object.entries(holdsBack)) {
  const presence = { ...fencedToo, ...announced }
  const highest = epochOf(Math.max(over.highest ?? baseEpoch, presence.epoch))
  const from = fenced({ ...own, ...over })
  transition(`it does not go on: ${why}`, {
    from,
    event: heard(presence),
    as: a,
    to: { ...from, highest, peer: peer(presence) },
    effects: [],
  })
}

// This member handed over. The peer missed that, claimed a higher epoch, and had stepped down by
// the time it was granted.
t.test('a fenced primary resumes after a handover that the peer never accepted', (t) => {
  const arbitrated = { ...a, hasArbiter: true }
  const [given, granted] = [epochOf(102), epochOf(104)]
  const theirs = { member: 'b', incarnation: other } as const
  const kept = { history, epoch: granted, primary: 'b', inSync: [theirs], claim: 9n } as const
  const record = recordOf('b', given, true)
  const from = fenced({ record, epoch: given, highest: granted, kept })
  const behind = { ...fencedToo, renounced: granted }
  const after = (announced: Partial<Presence>, as = arbitrated) =>
    decide({ ...from, peer: peer(behind) }, heard({ ...behind, ...announced }), as)
  const asked = after({})
  t.match(asked.state, { role: 'fenced', claim: { purpose: { type: 'take-back' } } })
  t.match(asked.effects, [{ type: 'claim', expected: kept, next: { epoch: 107, primary: 'a' } }])
  t.strictSame(after({}, a).effects, [], 'only an arbiter knows what was granted')
  t.strictSame(after({ epoch: given }).effects, [], 'it may have been primary')
  t.strictSame(after({ renounced: given }).effects, [], 'it may yet use what it was granted')
  t.strictSame(after({ history: drawn }).effects, [], 'what it holds is of another history')
  t.end()
})

const halting = { ...a, onSuspect: 'halt' as const }
const heardIt = { ...own, peer: peer(fencedToo) }
transition('it does not go on: where a suspect frame halts both, it may be that', {
  from: own,
  event: heard(fencedToo),
  as: halting,
  to: heardIt,
  effects: [],
})

const gone: CoreInput = { type: 'found', incarnation: other, verdict: 'process-gone' }
t.test('over its state it leaves out what hung the former primary, unless it is to retry', (t) => {
  for (const onSuspect of ['retry', 'skip', 'halt'] as const) {
    const config = { ...configOf('b', 'go'), onSuspect }
    const behind = decide(
      standby({ peer: peer(primaryPresence(), { hungIn: 7 }), distrustsBefore: 3n }),
      gone,
      config,
    )
    t.match(behind.state, { role: 'fenced', suspect: 7, isHalted: onSuspect === 'halt' })
    const forced = decide(behind.state, { type: 'force-asked' }, config)
    const begun = forced.effects.find(({ type }) => type === 'begin-history')
    t.match(begun, { over: 'state', ...(onSuspect !== 'retry' && { skip: 7 }) })
    t.equal(begun && 'skip' in begun, onSuspect !== 'retry')
  }
  t.end()
})
