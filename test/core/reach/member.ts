/** One modelled member: its core state, and what its server and heartbeat thread hold. */

import type { TimerName } from '#lib/core/event.js'
import { armedEpoch } from '#lib/core/presence.js'
import type { Permit, Presence, RecoveredState, State } from '#lib/core/state.js'
import { initialState } from '#lib/core/step.js'
import type { EpochStart } from '#lib/server/replica/epoch-history.js'
import { epochOf, type Incarnation, type MemberId } from '#lib/util/branded.js'
import { type Interned, intern, numberOf } from './intern.js'

export type Arbiter = 'first' | 'second'

export type Heartbeat = Interned<{
  type: 'heartbeat'
  incarnation: Incarnation
  presence: Presence
  seq: bigint
  answered: bigint
  arbiter: Arbiter
}>

/** A primary's replication stream. */
export interface Feed {
  readonly to: Incarnation
  /** The transfer request that its snapshot answers. */
  readonly ask: number
  readonly epoch: number
  readonly sent: number
  readonly acked: number
  readonly isNear: boolean
  readonly barrier: number | undefined
}

export interface MemberData {
  self: MemberId
  incarnation: Incarnation
  /** `waking`: its event loop runs again after a stall, but the core has not been told yet. */
  life: 'up' | 'stalled' | 'waking' | 'dead'
  state: State
  presence: Presence | undefined
  /** Heartbeats are numbered by the stalls before them. `heard`: the peer's newest. */
  seq: bigint
  heard: bigint
  /** The peer's heartbeat that would tell the core nothing new. */
  lastHeard: Heartbeat | undefined
  /** How many numbers for the draw it has used up. */
  draws: bigint
  isGateOpen: boolean
  isHung: boolean
  /** The epoch from which the heartbeat thread stepped down, until the core learns of it; or 0. */
  steppedDown: number
  /** Sorted. */
  timers: readonly TimerName[]
  log: string
  primaryEpoch: number | undefined
  release: 'all' | 'acknowledged'
  /** Input is paused for a switchover. */
  isPaused: boolean
  feed: Feed | undefined
  follow: { readonly epoch: number; readonly mayAcknowledge: boolean } | undefined
  /** Transfer requests so far on this link. `awaited`: the one that is still pending. */
  asked: number
  awaited: number | undefined
  /** The peer's newest unanswered transfer request, or 0. */
  askedBy: number
  /** The incarnation at the other end, while this member takes the link for up. */
  link: Incarnation | undefined
  /** It has asked for the arbiter's record, and does not know one yet. */
  isReading: boolean
  /** With storage: the flags of `log`, which is always on the disk. It outlasts the process. */
  disk: Omit<RecoveredState, 'kind' | 'frames' | 'isComplete'> | undefined
  /** Only where parties go back in time: what else the disk says of `log`. */
  line: { readonly epochs: readonly EpochStart[]; readonly committed: number } | undefined
  /** What the former process has left. A revoked permit is there until its removal is reported. */
  inherited: Permit | undefined
  arbiter: Arbiter
  /** It has started with the second arbiter, and its start window may end before it hears its peer. */
  mayBeUnheard: boolean
}

/** An immutable member, with derived facts for the search. Equal ones are the same object. */
export interface Member {
  readonly id: number
  readonly data: Readonly<MemberData>
  readonly role: State['role']
  readonly peer: State['peer']
  /** It is a paired primary. */
  readonly isPaired: boolean
  /** It has stalled, and nothing has confirmed its role since. */
  readonly isInDoubt: boolean
  /** It has neither died nor stopped. */
  readonly isLive: boolean
  /** It is live, and its event loop runs normally. */
  readonly isRunning: boolean
  /** What its heartbeat thread would send now. */
  readonly heartbeat: Heartbeat | undefined
  /** The epoch from which its heartbeat thread would step down on request, or 0. */
  readonly armed: number
  /** The epoch from which it knows that the peer asks it to step down, or 0. */
  readonly askedToStepDown: number
  /** The claim ID in the arbiter's record as it knows it; 0 for no record. */
  readonly knownClaim: bigint | undefined
}

/**
 * Whether it has begun a history at the second arbiter without hearing its peer. It takes no inputs in
 * this model, and must give way.
 */
export function isMistaken({ state, mayBeUnheard }: MemberData): boolean {
  return mayBeUnheard && state.role === 'primary' && state.assumesNewPair === true
}

/** What outlasts a process. */
export function remainsOf({
  self,
  incarnation,
  disk,
  line,
  log,
  state: { permit },
}: MemberData): MemberData {
  const inherited = permit && { kind: permit.kind, epoch: permit.epoch }
  return { ...deadMember(self, incarnation), disk, line, log: disk ? log : '', inherited }
}

export function deadMember(self: MemberId, incarnation: Incarnation): MemberData {
  return {
    self,
    incarnation,
    life: 'dead',
    state: initialState(1n),
    presence: undefined,
    seq: 0n,
    heard: 0n,
    lastHeard: undefined,
    draws: 0n,
    isGateOpen: false,
    isHung: false,
    steppedDown: 0,
    timers: [],
    log: '',
    primaryEpoch: undefined,
    release: 'all',
    isPaused: false,
    feed: undefined,
    follow: undefined,
    asked: 0,
    awaited: undefined,
    askedBy: 0,
    link: undefined,
    isReading: false,
    disk: undefined,
    line: undefined,
    inherited: undefined,
    arbiter: 'first',
    mayBeUnheard: false,
  }
}

const members = new Map<string, Member>()

export function memberOf(given: MemberData): Member {
  const data = given.state.role === 'stopped' ? stoppedMember(given) : given
  const key = Object.values(data)
    .map((part) => (typeof part === 'object' ? numberOf(part) : part))
    .join()
  const member = members.get(key) ?? describe(data, members.size)
  members.set(key, member)
  return member
}

/** A stopped member only removes its permit, so little but its heartbeats still matters. */
function stoppedMember(data: MemberData): MemberData {
  const { life, presence, seq, heard, arbiter } = data
  const { permit } = data.state
  const { epoch, renounced } = (permit && presence) || { epoch: epochOf(0), renounced: epochOf(0) }
  const state: State = {
    ...initialState(1n),
    role: 'stopped',
    epoch,
    renounced,
    ...(permit && { permit }),
  }
  return { ...remainsOf(data), life, state, presence, seq, heard, arbiter }
}

function describe(data: MemberData, id: number): Member {
  const { state, life, isHung, steppedDown } = data
  const { role, kept, peer } = state
  const isLive = life !== 'dead' && role !== 'stopped'
  // A primary's heartbeat thread steps down only while its event loop hangs (docs/PROTOCOL.md#stalls-and-hangs).
  const isArmed = life !== 'stalled' && steppedDown === 0 && (role !== 'primary' || isHung)
  return {
    id,
    data,
    role,
    peer,
    isPaired: state.role === 'primary' && state.mode === 'paired',
    isInDoubt: life !== 'up' || ('distrustsBefore' in state && state.distrustsBefore !== undefined),
    isLive,
    isRunning: isLive && life === 'up' && !isHung,
    heartbeat: heartbeatOf(data),
    armed: isArmed ? armedEpoch(state) : 0,
    askedToStepDown: peer ? requestedStepDown(peer.presence) : 0,
    knownClaim: kept === 'nothing' ? 0n : typeof kept === 'object' ? kept.claim : undefined,
  }
}

/** A request does not count if its sender has stepped down itself. */
export function requestedStepDown({ askRenounce, renounced }: Presence): number {
  return renounced === askRenounce ? 0 : askRenounce
}

function heartbeatOf(data: MemberData): Heartbeat | undefined {
  const { life, incarnation, seq, heard, steppedDown, arbiter } = data
  if (life !== 'up' || data.presence === undefined) return undefined
  const presence = { ...data.presence, renounced: epochOf(steppedDown || data.presence.renounced) }
  return intern({ type: 'heartbeat', incarnation, presence, seq, answered: heard, arbiter })
}
