/** Constructors, predicates and transitions that several roles share. */

import type { RoleCause, Verdict } from '../api/events.js'
import {
  type Epoch,
  epochOf,
  type HistoryId,
  historyId,
  type Incarnation,
  nextEpoch,
} from '../util/branded.js'
import type { Effect, Transition } from './effect.js'
import type { EventContext } from './event.js'
import { joinerOf } from './former-folders.js'
import { assumesNewPair, isClosing, observerDraw, presenceOf } from './presence.js'
import type {
  CommonState,
  CoreConfig,
  FencedState,
  InSyncMember,
  LoadingState,
  PairRecord,
  PeerView,
  Presence,
  PrimaryState,
  State,
} from './state.js'

export const noEpoch: Epoch = epochOf(0)

/** A transition without effects. */
export function stay<Of extends State>(state: Of): Transition<Of> {
  return { state, effects: [] }
}

/** A transition to `state`, with `effects` in order. */
export function go<Of extends State>(state: Of, ...effects: readonly Effect[]): Transition<Of> {
  return { state, effects }
}

/** Applies `next` to the state that `first` reached, and concatenates their effects. */
export function chain<From extends State, To extends State>(
  first: Transition<From>,
  next: (state: From) => Transition<To>,
): Transition<To> {
  const second = next(first.state)
  return { state: second.state, effects: [...first.effects, ...second.effects] }
}

/** Ends an exhaustive switch. Reaching it is a bug in this library. */
export function assertNever(value: never): never {
  const found: unknown = value
  const isTagged = typeof found === 'object' && found !== null && 'type' in found
  throw new TypeError(`no case for ${String(isTagged ? found.type : found)}`)
}

export function announce(state: State, config: CoreConfig): Effect {
  return { type: 'announce', presence: presenceOf(state, config) }
}

export function emitRole(from: State, to: State, cause: RoleCause, verdict?: Verdict): Effect {
  return {
    type: 'emit-role',
    role: to.role,
    from: from.role,
    epoch: 'epoch' in to ? to.epoch : noEpoch,
    history: 'history' in to ? to.history : undefined,
    cause,
    verdict,
  }
}

/** With these bits, a member with `storage` wins against a 0.1.0 peer, which only compares draws. */
const storageDrawBits = 0xffff_ffff_0000_0000n

/** A 64-bit number for the draw. Never 0, and `observerDraw` only for an observer. */
export function drawFrom(
  { entropy }: Pick<EventContext, 'entropy'>,
  { isObserver, hasStorage }: Pick<CoreConfig, 'isObserver' | 'hasStorage'>,
): bigint {
  if (isObserver) return observerDraw
  const draw = BigInt.asUintN(64, entropy) | (hasStorage ? storageDrawBits : 0n)
  return draw > observerDraw ? draw : observerDraw + 1n
}

export function newHistory(context: EventContext): HistoryId {
  return historyId(BigInt.asUintN(128, context.entropy).toString(16).padStart(32, '0'))
}

/** The fields that carry over into any new role. */
export function commonFields(state: State): CommonState {
  const { peer, link, record, highest, highestAtAsk, kept, claim, diskEpoch, permit, outage } =
    state
  const optional = {
    ...(diskEpoch !== undefined && { diskEpoch }),
    ...(state.isDiverged && { isDiverged: state.isDiverged }),
    ...(permit && { permit }),
    ...(outage && { outage }),
    ...(state.twoCopies && { twoCopies: state.twoCopies }),
    ...(state.folders && { folders: state.folders }),
    ...(state.bypassedFolders && { bypassedFolders: state.bypassedFolders }),
    ...(state.storedFolders && { storedFolders: state.storedFolders }),
  }
  return { peer, link, record, highest, highestAtAsk, kept, claim, ...optional }
}

/**
 * The next epoch of this member's parity, above all known ones. A member that is not primary skips
 * one: a hand-over that it has not seen may carry that number, and no two epochs may share one
 * (docs/PROTOCOL.md#switchover).
 */
export function nextOwnEpoch(state: State, config: CoreConfig): Epoch {
  const next = nextEpoch(state.highest, config.self)
  return state.role === 'primary' ? next : nextEpoch(next, config.self)
}

/** A record with this member as primary, and with it and `others` in sync. */
export function recordOf(
  history: HistoryId,
  epoch: Epoch,
  config: CoreConfig,
  ...others: readonly InSyncMember[]
): PairRecord {
  const self: InSyncMember = { member: config.self, incarnation: config.incarnation }
  return { history, epoch, primary: config.self, inSync: [self, ...others] }
}

/** The peer, if it is a live primary with matching settings and so can be loaded from. */
export function primaryPeer(state: State, config: CoreConfig): PeerView | undefined {
  const peer = state.peer
  if (peer?.condition !== 'alive' || peer.presence.role !== 'primary') return undefined
  const { settings, history, epoch, renounced } = peer.presence
  if (settings !== config.settings || history === undefined) return undefined
  // Its heartbeat thread has stepped down, and its event loop has not noticed yet.
  if (renounced >= epoch || willPeerGiveWay(state)) return undefined
  const isAllowed = state.twoCopies ? mayFollow : mayFollowWithOneCopy
  return !peer.presence.hasTwoCopies || isAllowed(state, peer) ? peer : undefined
}

/**
 * The member may have had two copies before its restart, and the primary steps down when it sees a later log.
 * Without a log, it gets no state until there is a record, and may meanwhile find its files.
 */
function mayFollowWithOneCopy(state: State, { presence: { epoch, history } }: PeerView): boolean {
  if (state.role !== 'starting') return true
  const { stored, kept = 'nothing' } = state
  if (stored?.kind !== 'recovered' || stored.isRestored) return kept !== 'nothing'
  return stored.history !== history || stored.epoch <= epoch
}

/**
 * With two copies, a follower's disk commits frames, so it must not follow a primary that it has
 * replaced. If it has lost its disk, only the record remembers that. A hung primary can be replaced.
 */
function mayFollow(state: State, { presence: { epoch }, hungIn }: PeerView): boolean {
  if (state.role === 'loading') return true
  if (hungIn !== undefined) return false
  if (state.role !== 'starting') return epoch >= state.epoch
  const { stored, kept, twoCopies } = state
  if (stored?.kind === 'recovered' && epoch < stored.epoch) return false
  if (stored?.kind === 'recovered' && !stored.isRestored && !twoCopies?.salvaged) return true
  return typeof kept === 'object' && epoch >= kept.epoch
}

/** Whether the peer took the pair for a new one, which this member's state in memory refutes. */
export function willPeerGiveWay(state: State): boolean {
  const presence = state.peer?.presence
  if (presence === undefined || !assumesNewPair(presence) || !('history' in state)) return false
  if (state.role === 'primary' && state.assumesNewPair) return false
  return (state.role !== 'loading' || state.hasState) && state.history !== presence.history
}

/** Starts a state transfer from `peer`, which must be a primary. */
export function loadFrom(
  state: State,
  peer: PeerView,
  config: CoreConfig,
  cause: RoleCause,
  renounced: Epoch,
): Transition<State> {
  const { epoch, history } = peer.presence
  if (history === undefined) return stay(state)
  const holder: InSyncMember = {
    member: config.self === 'a' ? 'b' : 'a',
    incarnation: peer.incarnation,
  }
  // A new epoch of the same primary does not remove the cause of a resync, so keep the back-off.
  const previous =
    state.role === 'loading' && state.primary === peer.incarnation ? state : undefined
  const next: LoadingState = {
    ...commonFields(state),
    role: 'loading',
    phase: 'asking',
    primary: peer.incarnation,
    epoch,
    history,
    hasState:
      state.role === 'standby' ||
      state.role === 'fenced' ||
      state.role === 'primary' ||
      (state.role === 'loading' && state.hasState),
    ...((state.twoCopies || peer.presence.hasTwoCopies) && joinerOf(state)),
    ...('isDisplaced' in state && isClosing(peer.presence) && { isDisplaced: true }),
    renounced,
    failures: 0,
    lost: previous?.lost,
    isHeldOff: previous?.isHeldOff ?? false,
    distrustsBefore: undefined,
    standsIn: undefined,
    record: { history, epoch, primary: holder.member, inSync: [holder] },
  }
  const effects: Effect[] = [
    { type: 'clear-timer', name: 'start' },
    announce(next, config),
    ...(state.role === 'loading' ? [] : [emitRole(state, next, cause)]),
  ]
  if (next.link === next.primary && !next.isHeldOff) effects.push({ type: 'request-transfer' })
  return { state: next, effects }
}

/** The effects with which a primary gives up its role, to become fenced or to load. */
export const demotion: readonly Effect[] = [
  { type: 'close-gate' },
  { type: 'clear-timer', name: 'reopen' },
  { type: 'demote' },
  { type: 'drop-stream' },
]

export function withWaiver<Of extends CommonState>(state: Of): Of {
  return { ...state, twoCopies: { vote: noEpoch, ...state.twoCopies, isWaived: true } }
}

/** An operator's choice of one copy ends when its primary pairs or steps down. */
export function withoutWaiver<Of extends CommonState>(state: Of): Of {
  if (!state.twoCopies?.isWaived) return state
  const { isWaived: _, isYielding: __, ...twoCopies } = state.twoCopies
  return { ...state, twoCopies }
}

/** The frame in which the followed primary hung, only if its heartbeats named one. */
export function hungFrame(state: State): number | undefined {
  if (!('primary' in state) || state.peer?.incarnation !== state.primary) return undefined
  return state.peer.hungIn || undefined
}

/**
 * Keeps the state and waits for a primary or, with `onLoss: 'go'`, for the start window. Remembers
 * the frame in which the primary hung, so that `onSuspect` applies if this member continues.
 */
export function fence(
  state: State,
  held: { readonly epoch: Epoch; readonly history: HistoryId },
  config: CoreConfig,
  cause: RoleCause,
  renounced: Epoch,
): Transition<FencedState> {
  const suspect = hungFrame(state)
  const next: FencedState = {
    ...commonFields(state),
    role: 'fenced',
    epoch: held.epoch,
    history: held.history,
    renounced,
    isHalted: suspect !== undefined && config.onSuspect === 'halt',
    ...(suspect !== undefined && { suspect }),
    ...('isDisplaced' in state && { isDisplaced: true }),
  }
  const effects: Effect[] = [announce(next, config), emitRole(state, next, cause)]
  if (config.onLoss === 'go' || next.isDisplaced)
    effects.push({ type: 'set-timer', name: 'start', delay: config.startWindow })
  return { state: next, effects }
}

/**
 * Whether the sender of a presence has stepped down from `epoch`: directly, or by giving up a later
 * epoch that it claimed or was offered while in `epoch`.
 */
export function hasSteppedDown({ epoch: own, renounced }: Presence, epoch: Epoch): boolean {
  return renounced === epoch || (own === epoch && renounced > epoch)
}

/**
 * Whether the successor of a presence's sender must claim despite a step-down from `epoch`. The
 * arbiter's record may name only the sender, now or later: it has given up a claimed epoch, or its
 * next process may claim. With two copies, only the record lets a primary use the tail.
 */
export function requiresClaim(state: State, presence: Presence, epoch: Epoch): boolean {
  if (state.twoCopies || presence.hasTwoCopies) return true
  return presence.renounced > Math.max(presence.epoch, epoch) || presence.hasClaimPermit === true
}

/** Whether `incarnation` is the current peer and no verdict stands against it. */
export function isAlive(state: State, incarnation: Incarnation): boolean {
  const { peer } = state
  return peer?.incarnation === incarnation && peer.condition === 'alive'
}

/** Whether the peer's latest heartbeat is certainly more recent than this member's last stall. */
export function isFresh(state: State & { readonly distrustsBefore: bigint | undefined }): boolean {
  const { distrustsBefore, peer } = state
  if (distrustsBefore === undefined) return true
  return peer !== undefined && peer.answered >= distrustsBefore
}

/** The state of a new solo primary: no follower, and nobody else in sync in its record. */
export function soloPrimary(
  state: State,
  history: HistoryId,
  epoch: Epoch,
  config: CoreConfig,
): PrimaryState & { readonly record: PairRecord } {
  return {
    ...commonFields(state),
    role: 'primary',
    epoch,
    history,
    mode: 'solo',
    mirror: undefined,
    hasAsked: false,
    isGiven: false,
    switchingSince: undefined,
    distrustsBefore: undefined,
    highest: epoch,
    record: recordOf(history, epoch, config),
  }
}
