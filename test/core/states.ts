/**
 * State builders, and the helpers with which the role tests call `step`.
 *
 * This member is always incarnation 10 and its peer 20. A primary is member a in epoch 101, and a
 * follower is member b. Each builder returns a complete state, so a test names only what matters.
 */

import t from 'tap'
import type { RoleCause, Verdict } from '#lib/api/events.js'
import type { Effect } from '#lib/core/effect.js'
import type { CoreInput, Event } from '#lib/core/event.js'
import { brokenInvariant } from '#lib/core/invariants.js'
import { presenceOf } from '#lib/core/presence.js'
import type {
  CoreConfig,
  FencedState,
  LoadingState,
  PairRecord,
  PeerView,
  Presence,
  PrimaryState,
  StandbyState,
  StartingState,
  State,
  StoppedState,
} from '#lib/core/state.js'
import { step } from '#lib/core/step.js'
import { chain, stay } from '#lib/core/transition.js'
import {
  type Epoch,
  epochOf,
  type HistoryId,
  historyId,
  type Incarnation,
  incarnationOf,
  instant,
  type MemberId,
  millis,
} from '#lib/util/branded.js'

export const self: Incarnation = incarnationOf(10n)
export const other: Incarnation = incarnationOf(20n)
/** The one that comes after `other`, or any third. */
export const newborn: Incarnation = incarnationOf(21n)
export const settings = 77n
export const history: HistoryId = historyId('0123456789abcdef0123456789abcdef')
/** The epoch in which member a is primary. */
export const baseEpoch: Epoch = epochOf(101)
export const noEpoch: Epoch = epochOf(0)
/** The randomness of every event: the low half is the next number for a draw. */
export const entropy = 0xaaaa_bbbb_cccc_dddd_0000_0000_0000_0009n
export const wall = 1_000

export function configOf(
  member: MemberId,
  onLoss: 'wait' | 'go' = 'wait',
  onSuspect: CoreConfig['onSuspect'] = 'retry',
): CoreConfig {
  return {
    self: member,
    incarnation: self,
    settings,
    startWindow: millis(1_000),
    window: millis(500),
    ackTimeout: millis(2_000),
    hasArbiter: false,
    headStart: millis(0),
    onLoss,
    onSuspect,
    onStuckDeliver: 'retry',
    reunion: 'more-work',
  }
}

export const a: CoreConfig = configOf('a')
export const b: CoreConfig = configOf('b')

export function presence(over: Partial<Presence> = {}): Presence {
  return {
    role: 'starting',
    mode: undefined,
    isBlank: true,
    epoch: noEpoch,
    history: undefined,
    draw: (over.role ?? 'starting') === 'starting' ? 5n : 0n,
    drawEcho: 0n,
    inSync: undefined,
    renounced: noEpoch,
    claimed: noEpoch,
    askRenounce: noEpoch,
    lost: undefined,
    weight: undefined,
    settings,
    ...over,
  }
}

/** A primary of epoch 101 that confirms this member as in sync. */
export function primaryPresence(over: Partial<Presence> = {}): Presence {
  const base = {
    role: 'primary',
    mode: 'paired',
    isBlank: false,
    epoch: baseEpoch,
    history,
  } as const
  return presence({ ...base, inSync: self, ...over })
}

/** A peer that follows this member in epoch 101. */
export function followingPresence(over: Partial<Presence> = {}): Presence {
  return presence({ role: 'standby', isBlank: false, epoch: baseEpoch, history, ...over })
}

export function peer(announced: Presence, over: Partial<PeerView> = {}): PeerView {
  return {
    incarnation: other,
    presence: announced,
    answered: 0n,
    condition: 'alive',
    claimed: noEpoch,
    hungIn: undefined,
    ...over,
  }
}

export function recordOf(primary: MemberId, epoch: Epoch, isPaired = false): PairRecord {
  const incarnation = primary === 'a' ? self : other
  const inSync = [{ member: primary, incarnation: incarnation }]
  if (isPaired) inSync.push({ member: 'b', incarnation: other })
  return { history, epoch, primary, inSync }
}

export const unasked = { highestAtAsk: noEpoch, kept: undefined, claim: undefined }
const unknown = {
  ...{ peer: undefined, link: undefined, record: undefined, highest: noEpoch },
  ...unasked,
}

export function starting(over: Partial<StartingState> = {}): StartingState {
  return { ...unknown, role: 'starting', phase: 'listening', draw: 7n, ...over }
}

/** Member b, loading from a. */
export function loading(over: Partial<LoadingState> = {}): LoadingState {
  return {
    role: 'loading',
    phase: 'asking',
    peer: peer(primaryPresence({ mode: 'solo', inSync: undefined })),
    link: other,
    record: heardRecord(baseEpoch),
    highest: baseEpoch,
    ...unasked,
    primary: other,
    epoch: baseEpoch,
    history,
    hasState: false,
    renounced: noEpoch,
    failures: 0,
    lost: undefined,
    isHeldOff: false,
    distrustsBefore: undefined,
    standsIn: undefined,
    ...over,
  }
}

/** The record that member b makes of a primary that it hears. */
export function heardRecord(epoch: Epoch): PairRecord {
  return { history, epoch, primary: 'a', inSync: [{ member: 'a', incarnation: other }] }
}

/** Member b, in sync with a. */
export function standby(over: Partial<StandbyState> = {}): StandbyState {
  return {
    role: 'standby',
    peer: peer(primaryPresence()),
    link: other,
    record: heardRecord(baseEpoch),
    highest: baseEpoch,
    ...unasked,
    primary: other,
    epoch: baseEpoch,
    history,
    resyncs: 0,
    distrustsBefore: undefined,
    handover: undefined,
    ...over,
  }
}

/** Member a as primary. In mode `paired`, b is in sync; in `pairing`, b is catching up. */
export function primary(over: Partial<PrimaryState> = {}): PrimaryState {
  const mode = over.mode ?? 'solo'
  return {
    role: 'primary',
    peer: mode === 'paired' ? peer(followingPresence()) : peer(presence({ role: 'loading' })),
    link: other,
    record: recordOf('a', baseEpoch, mode === 'paired'),
    highest: baseEpoch,
    ...unasked,
    epoch: baseEpoch,
    history,
    mode,
    mirror: mode === 'solo' ? undefined : other,
    hasAsked: false,
    isGiven: false,
    switchingSince: undefined,
    distrustsBefore: undefined,
    ...over,
  }
}

/** Member a, which holds state and may not act on it. */
export function fenced(over: Partial<FencedState> = {}): FencedState {
  return {
    role: 'fenced',
    peer: undefined,
    link: undefined,
    record: recordOf('a', baseEpoch),
    highest: baseEpoch,
    ...unasked,
    epoch: baseEpoch,
    history,
    renounced: baseEpoch,
    isHalted: false,
    ...over,
  }
}

export function stopped(over: Partial<StoppedState> = {}): StoppedState {
  return { ...unknown, role: 'stopped', epoch: noEpoch, renounced: noEpoch, ...over }
}

export function eventOf(input: CoreInput): Event {
  return { ...input, now: instant(1), wall, entropy }
}

/** A heartbeat of the peer. */
export function heard(
  announced: Presence,
  answered = 0n,
  incarnation: Incarnation = other,
): Extract<CoreInput, { type: 'heard' }> {
  return { type: 'heard', incarnation, presence: announced, answered }
}

export function frozen<T>(value: T): T {
  if (typeof value === 'object' && value !== null && !Object.isFrozen(value)) {
    Object.freeze(value)
    for (const part of Object.values(value)) frozen(part)
  }
  return value
}

/**
 * What `step` decides. The state is frozen before; a broken invariant is thrown as its sentence.
 */
export function decide(
  from: State,
  input: CoreInput,
  config: CoreConfig,
): { readonly state: State; readonly effects: readonly Effect[] } {
  const { state, effects } = step(frozen(from), frozen(eventOf(input)), config)
  const broken = brokenInvariant(from, state, config)
  if (broken !== undefined) throw new Error(broken)
  return { state, effects }
}

/** The last state after `inputs`, and all their effects. */
export function decideAll(
  from: State,
  inputs: readonly CoreInput[],
  config: CoreConfig,
): ReturnType<typeof decide> {
  return inputs.reduce(
    (before, input) => chain(before, (state) => decide(state, input, config)),
    stay(from),
  )
}

/** The effect that announces `state`. */
export function announce(state: State, config: CoreConfig): Effect {
  return { type: 'announce', presence: presenceOf(state, config) }
}

/** A state and an event, with exactly the state and effects that must follow. */
export interface TransitionCase {
  readonly from: State
  readonly event: CoreInput
  readonly as: CoreConfig
  readonly to: State
  readonly effects: readonly Effect[]
}

/** Registers a test of one transition. */
export function transition(name: string, { from, event, as, to, effects }: TransitionCase): void {
  t.test(name, (t) => {
    const decided = decide(from, event, as)
    t.strictSame(decided.state, to, 'the next state')
    t.strictSame(decided.effects, effects, 'the whole list of effects, in order')
    t.end()
  })
}

/** Nothing changes, and nothing is done. */
export function ignored(name: string, from: State, event: CoreInput, as: CoreConfig): void {
  transition(name, { from, event, as, to: from, effects: [] })
}

/** The effect that reports a change of role. */
export function roleEmitted(
  from: State,
  to: State,
  cause: RoleCause,
  verdict?: Verdict,
): Extract<Effect, { type: 'emit-role' }> {
  const epoch = 'epoch' in to ? to.epoch : noEpoch
  const ofHistory = 'history' in to ? to.history : undefined
  return {
    type: 'emit-role',
    role: to.role,
    from: from.role,
    epoch,
    history: ofHistory,
    cause,
    verdict,
  }
}
