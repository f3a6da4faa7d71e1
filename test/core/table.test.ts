/**
 * `step` is total: every event in every state, with the oddest values that their types allow, is
 * decided without an exception, keeps the invariants, and leaves what it was given untouched.
 */

import t from 'tap'
import type { Role } from '#lib/api/events.js'
import type { CoreInput, Event, SyncLossReason, TimerName } from '#lib/core/event.js'
import { brokenInvariant } from '#lib/core/invariants.js'
import type { PeerView, Presence, State, StoredState } from '#lib/core/state.js'
import { initialState, step } from '#lib/core/step.js'
import {
  type Epoch,
  epochOf,
  historyId,
  incarnationOf,
  instant,
  millis,
} from '#lib/util/branded.js'
import { fc } from '../support/fast-check.js'
import { empty, recovered, recovering, reporting, unusable } from './disks.js'
import {
  type a,
  b,
  baseEpoch,
  configOf,
  eventOf,
  fenced,
  followingPresence,
  frozen,
  heard,
  history,
  loading,
  newborn,
  noEpoch,
  other,
  peer,
  presence,
  primary,
  primaryPresence,
  self,
  standby,
  starting,
  stopped,
} from './states.js'
import { bothRecord, candidate, tailChecked, voter, withTwoCopies } from './two-copies.js'

const maxEpoch = epochOf(Number.MAX_SAFE_INTEGER)
const otherHistory = historyId('f'.repeat(32))

const roles: readonly Role[] = ['starting', 'loading', 'standby', 'primary', 'fenced', 'stopped']
const epochs: readonly Epoch[] = [0, 1, 100, 101, 102, 103, 2 ** 48].map(epochOf)
const incarnations = [self, other, newborn, incarnationOf(2n ** 64n - 1n)]

const disks: readonly StoredState[] = [
  empty,
  { kind: 'empty', lostEpoch: baseEpoch },
  recovered({ isSolo: true }),
  recovered({ epoch: epochOf(2 ** 48), frames: 0, history: otherHistory }),
  unusable(),
]

const presences: readonly Presence[] = [
  ...roles.flatMap((role) => [
    presence({ role }),
    presence({ role, isBlank: false, epoch: baseEpoch, history }),
    presence({ role, isBlank: false, epoch: epochOf(102), history, renounced: baseEpoch }),
    presence({ role, epoch: maxEpoch, history: otherHistory, renounced: maxEpoch }),
    presence({
      role,
      settings: 0n,
      inSync: self,
      askRenounce: baseEpoch,
      epoch: baseEpoch,
      history,
    }),
    presence({ role, draw: 7n, drawEcho: 7n, isBlank: false }),
  ]),
  followingPresence({ renounced: baseEpoch }),
  primaryPresence(),
]

const outOfStep: readonly SyncLossReason[] = [
  'gap',
  'divergence',
  'overflow',
  'lag',
  'state',
  'protocol',
]
const timers: readonly TimerName[] = [
  'start',
  'ask',
  'reopen',
  'steady',
  'drain',
  'handover',
  'hang',
  'election',
  'folders',
]

const inputs: readonly CoreInput[] = [
  { type: 'opened' },
  ...disks.map((stored) => ({ type: 'recovered', stored }) as const),
  ...disks.map((stored) => heard(reporting(stored))),
  ...[0, 102, 103].map((vote) => heard(voter(recovered(), vote))),
  ...epochs.map((vote) => ({ type: 'vote-stored', vote }) as const),
  { type: 'folders-stored', folders: { a: 103, b: 0, witness: 101 } },
  { type: 'tail-checked', tail: undefined },
  tailChecked(),
  tailChecked({ isOpen: false }),
  tailChecked({ end: { epoch: 2 ** 48 - 1, frames: 0 } }),
  { type: 'force-asked' },
  { type: 'force-cancelled' },
  { type: 'load-failed' },
  { type: 'ack-timeout' },
  { type: 'disk-failed' },
  { type: 'broker-lost' },
  { type: 'disk-changed' },
  { type: 'stored', epoch: baseEpoch },
  { type: 'stuck', hasDelivered: true },
  { type: 'stuck', hasDelivered: false },
  { type: 'switchover-asked', deadline: millis(0) },
  { type: 'switchover-cancelled' },
  { type: 'drained' },
  { type: 'load-offered' },
  { type: 'close-asked' },
  { type: 'broken' },
  { type: 'stalled', seq: 0n },
  { type: 'stalled', seq: 2n ** 64n - 1n },
  ...timers.map((name) => ({ type: 'timer', name }) as const),
  ...outOfStep.map((reason) => ({ type: 'out-of-step', reason }) as const),
  ...epochs.map((epoch) => ({ type: 'fenced', epoch }) as const),
  ...epochs.map((epoch) => ({ type: 'load-installed', epoch, history }) as const),
  ...incarnations.flatMap((incarnation): CoreInput[] => [
    ...presences.map((announced) => heard(announced, 3n, incarnation)),
    { type: 'found', incarnation, verdict: 'process-gone' },
    { type: 'found', incarnation, verdict: 'unreachable' },
    { type: 'hung', incarnation, frameNo: 0 },
    { type: 'hung', incarnation, frameNo: 7 },
    { type: 'vouched', incarnation },
    { type: 'link-up', incarnation },
    { type: 'link-down', incarnation },
    { type: 'load-asked', incarnation },
    { type: 'resume-refused', incarnation },
    { type: 'near', incarnation },
    { type: 'covered', incarnation },
    ...epochs.flatMap((epoch): CoreInput[] => [
      { type: 'resume-asked', incarnation, epoch, history },
      { type: 'told-in-sync', incarnation, epoch },
      { type: 'handed-over', incarnation, former: baseEpoch, epoch, isExact: true },
      { type: 'handed-over', incarnation, former: epoch, epoch: epochOf(102), isExact: false },
    ]),
  ]),
]

const views: readonly (PeerView | undefined)[] = [
  undefined,
  ...presences.flatMap((announced) => [
    peer(announced),
    peer(announced, { hungIn: 7 }),
    peer(announced, { condition: 'unreachable', answered: 9n }),
    peer(announced, { condition: 'process-gone', incarnation: newborn }),
  ]),
]

const followers: readonly State[] = [
  ...views.map((view) => starting({ peer: view })),
  starting({ phase: 'waiting', draw: 5n }),
  loading(),
  loading({ phase: 'catching-up', hasState: true, failures: 1_000 }),
  loading({ renounced: baseEpoch, hasState: true, distrustsBefore: 3n, link: undefined }),
  standby(),
  standby({ distrustsBefore: 3n, link: undefined }),
  standby({ handover: { former: noEpoch, phase: 'sent', since: instant(0) } }),
  standby({ handover: { former: baseEpoch, phase: 'asked', since: instant(9) }, link: undefined }),
  standby({ peer: peer(primaryPresence(), { hungIn: 7 }) }),
  standby({ peer: peer(primaryPresence(), { answered: 9n }), distrustsBefore: 3n }),
  fenced(),
  stopped({ renounced: baseEpoch }),
]

const primaries: readonly State[] = [
  primary(),
  primary({ mirror: other }),
  primary({ mirror: other, distrustsBefore: 3n, peer: undefined, link: undefined }),
  primary({ mode: 'pairing' }),
  primary({ mode: 'pairing', distrustsBefore: 3n }),
  primary({ mode: 'paired' }),
  primary({ mode: 'paired', switchingSince: instant(0) }),
  primary({ mode: 'paired', distrustsBefore: 3n }),
  primary({ mode: 'paired', hasAsked: true, link: undefined }),
  fenced(),
  fenced({ renounced: noEpoch, peer: peer(primaryPresence({ epoch: epochOf(102) })) }),
]

function decideAll(t: Tap, states: readonly State[], config: typeof a): void {
  for (const from of states) {
    for (const input of inputs) {
      const name = `${from.role}, ${input.type}`
      try {
        const { state } = step(frozen(from), frozen(eventOf(input)), config)
        const broken = brokenInvariant(from, state, config)
        if (broken !== undefined) t.fail(`${name}: ${broken}`, { from, input })
      } catch (error) {
        t.fail(`${name} threw: ${String(error)}`, { from, input })
      }
    }
  }
  t.pass(`${states.length * inputs.length} pairs`)
  t.end()
}

type Tap = typeof t

for (const onLoss of ['wait', 'go'] as const) {
  t.test(`a follower handles every event (${onLoss})`, (t) =>
    decideAll(t as Tap, followers, configOf('b', onLoss)),
  )
  t.test(`a primary handles every event (${onLoss})`, (t) =>
    decideAll(t as Tap, primaries, configOf('a', onLoss)),
  )
}

t.test('a member with storage handles every event', (t) => {
  const states = [recovering, ...disks].flatMap((stored) => [
    starting({ stored }),
    starting({ stored, isForced: true, peer: peer(reporting(recovered())) }),
  ])
  decideAll(t as Tap, [...states, loading(), fenced()], { ...b, hasStorage: true })
})

for (const [member, states] of [
  ['a', primaries],
  ['b', [...followers, ...views.map((view) => candidate({ peer: view }))]],
] as const) {
  t.test(`member ${member} with two copies handles every event`, (t) => {
    const mode = { hasStorage: true, hasArbiter: true, hasTwoCopies: true }
    // A heartbeat raises `highest`, or is dropped if its epoch is too large.
    const connected = states.flatMap((state) => {
      const highest = epochOf(Math.max(state.highest, state.peer?.presence.epoch ?? 0))
      return highest === maxEpoch ? [] : [{ ...state, highest, kept: bothRecord, ...withTwoCopies }]
    })
    const cutOff = connected.map((state) => ({ ...state, outage: 'new' }) as const)
    decideAll(t as Tap, [...connected, ...cutOff], { ...configOf(member), ...mode })
  })
}

t.test('any sequence of events is decided, and keeps the invariants', async () => {
  const sequence = fc.array(fc.constantFrom(...inputs), { maxLength: 60 })
  const moment = fc.record({
    entropy: fc.bigInt({ min: 0n, max: 2n ** 128n - 1n }),
    wall: fc.integer({ min: -1, max: 8_640_000_000_000_000 }),
  })
  await fc.assert(
    fc.property(
      sequence,
      moment,
      fc.boolean(),
      fc.boolean(),
      fc.boolean(),
      (events, { entropy, wall }, isA, isGo, hasStorage) => {
        const config = { ...configOf(isA ? 'a' : 'b', isGo ? 'go' : 'wait'), hasStorage }
        let state: State = initialState(7n)
        for (const input of hasStorage ? [{ type: 'opened' } as const, ...events] : events) {
          const event: Event = { ...input, now: instant(0), wall, entropy }
          const next: State = step(frozen(state), event, config).state
          const broken = brokenInvariant(state, next, config)
          if (broken !== undefined) throw new Error(`${broken}: ${state.role}, ${input.type}`)
          state = next
        }
      },
    ),
    { numRuns: 300 },
  )
})

t.test('a member that stopped decides nothing any more', (t) => {
  const from = stopped({ renounced: baseEpoch })
  for (const input of inputs) {
    const { state, effects } = step(from, eventOf(input), b)
    if (state !== from || effects.length > 0) t.fail(input.type)
  }
  t.pass('every event')
  t.end()
})
