/**
 * The role state machine: `step(state, event, config)` returns the next state and its effects.
 *
 * It is pure and total: it uses no clock, randomness or I/O, and throws for no event in any state.
 * Each step first updates what is known about the peer and drops events about a former incarnation.
 * It then calls the handler of the current role in `roles/`, and finally announces what changed.
 */

import { type Epoch, epochOf, type Incarnation, peerOf } from '../util/branded.js'
import { areSameFolders } from '../util/folder-epochs.js'
import { claimedEpoch, isForLostPeer } from './claims.js'
import type { Effect, Transition } from './effect.js'
import type { ArbiterEvent, Event, RoleEvent, TimerName } from './event.js'
import { discountFormerPeer } from './former-folders.js'
import { noteHistory } from './history-order.js'
import { mayExcludeLastCopy } from './last-copy.js'
import { revokePermit, updatePermit } from './permits.js'
import { extendStepDownToClaim, presenceOf } from './presence.js'
import { emitResync, newResync } from './resync.js'
import { onArbiterEvent, onPermitRemoved } from './roles/arbiter-replies.js'
import { onElectionWindow, onTailChecked, onVoteStored, runElection } from './roles/election.js'
import { compareIfPeerRestarted, onFenced } from './roles/fenced.js'
import { applyWaiver, cancelForce, onForceAsked, resumeForce } from './roles/force.js'
import { onLoading } from './roles/loading.js'
import { onRecordLost, repairRecord } from './roles/lost-record.js'
import { onArbiterChanged, recordAtNewArbiter } from './roles/new-arbiter.js'
import {
  noteFolders,
  onFoldersBypassed,
  onFoldersOverdue,
  onFoldersStored,
} from './roles/new-folders.js'
import { settleWitness } from './roles/new-witness.js'
import {
  giveConsent,
  onArbiterReach,
  onOutageLasting,
  onPermitOverdue,
  retireFormerProcess,
  useConsent,
} from './roles/outage.js'
import { beginDelayedPairing } from './roles/pairing.js'
import { onPrimary, recordSolo } from './roles/primary.js'
import { onStandby } from './roles/standby.js'
import { onRecovered, onRecovering, onStarting } from './roles/starting.js'
import { endSwitchover } from './roles/switchover.js'
import type { CoreConfig, PeerView, Presence, StartingState, State, StoppedState } from './state.js'
import {
  announce,
  chain,
  commonFields,
  emitRole,
  go,
  isAlive,
  noEpoch,
  stay,
} from './transition.js'

/**
 * Larger epochs from the peer are ignored. Every new epoch must exceed all known ones, so a value
 * near 2^53 would leave none to use. This limit leaves two billion per member.
 */
const maxPeerEpoch = 2 ** 53 - 2 ** 32

/** The state in which a member starts, before `opened`. */
export function initialState(draw: bigint): StartingState {
  return {
    role: 'starting',
    phase: 'listening',
    draw,
    peer: undefined,
    link: undefined,
    record: undefined,
    highest: epochOf(0),
    highestAtAsk: epochOf(0),
    kept: undefined,
    claim: undefined,
  }
}

/** Applies one event. The runtime stores the returned state and executes the effects in order. */
export function step(state: State, received: Event, config: CoreConfig): Transition<State> {
  const event =
    received.type === 'heard'
      ? discountFormerPeer(extendStepDownToClaim(received), state, config.self)
      : received
  if (event.type === 'close-asked' || event.type === 'broken')
    return endSwitchover(state, stop(state, event.type, config), event)
  const observed = updatePeer(state, event, config)
  if (observed === undefined) return stay(state)
  const decided = chain(observed, (updated) => decide(updated, event, config))
  const released = chain(decided, (next) => useConsent(next, config))
  const elected = chain(released, (next) =>
    next.twoCopies ? runElection(next, event, config) : stay(next),
  )
  const noted = chain(elected, (next) => settleWitness(next, config))
  const shared = chain(chain(noted, noteHistory), (next) => noteFolders(next, config))
  const followed = chain(shared, (next) => followUp(next, event, config))
  const settled = chain(followed, (next) => updatePermit(next, config))
  return announceChanges(state, endSwitchover(state, applyWaiver(state, settled), event), config)
}

/** Actions that depend only on the state, whichever event has led to it. */
function followUp(state: State, event: Event, config: CoreConfig): Transition<State> {
  if (state.role === 'primary') {
    const repaired = chain(beginDelayedPairing(state), (next) => repairRecord(next, event, config))
    const recorded = chain(repaired, (next) => recordAtNewArbiter(next, event, config))
    return chain(recorded, (next) => recordSolo(next, event, config))
  }
  if (state.role === 'starting') return giveConsent(state, event, config)
  return state.role === 'fenced' ? compareIfPeerRestarted(state, event, config) : stay(state)
}

type LiveEvent = Exclude<Event, { type: 'close-asked' | 'broken' }>

function decide(state: State, event: LiveEvent, config: CoreConfig): Transition<State> {
  if (isArbiterEvent(event)) return onArbiterEvent(state, event, config)
  if (event.type === 'force-asked') return onForceAsked(state, event, config)
  if (event.type === 'force-cancelled') return cancelForce(state)
  if (event.type === 'arbiter-changed') return onArbiterChanged(state, config)
  if (event.type === 'arbiter-reach') return onArbiterReach(state, event.isReachable, config)
  if (event.type === 'record-lost') return onRecordLost(state, event, config)
  if (event.type === 'permit-removed') return onPermitRemoved(state, event, config)
  if (event.type === 'tail-checked') return onTailChecked(state, event, config)
  if (event.type === 'vote-stored') return onVoteStored(state, event.vote)
  if (event.type === 'folders-stored') return onFoldersStored(state, event.folders)
  if (event.type === 'folders-bypassed') return onFoldersBypassed(state)
  if (isTimer(event, 'folders')) return onFoldersOverdue(state)
  if (isTimer(event, 'election')) return onElectionWindow(state, config)
  if (isTimer(event, 'outage')) return onOutageLasting(state, event, config)
  if (isTimer(event, 'permit')) return onPermitOverdue(state, event, config)
  if (isTimer(event, 'retire'))
    return state.role === 'starting' ? retireFormerProcess(state, event, config) : stay(state)
  if (event.type === 'recovering') return onRecovering(state, event)
  if (event.type === 'diverged') {
    const { isDiverged: _, ...rest } = state
    return stay(event.isDiverged ? { ...rest, isDiverged: true } : rest)
  }
  if (event.type === 'stored') {
    return stay(state.role === 'stopped' ? state : { ...state, diskEpoch: event.epoch })
  }
  if (event.type === 'state-released') {
    return stay(state.role === 'loading' ? { ...state, hasState: false } : state)
  }
  if (event.type === 'recovered') {
    return chain(onRecovered(state, event, config), (next) => resumeForce(next, event, config))
  }
  return decideInRole(state, event, config)
}

function decideInRole(state: State, event: RoleEvent, config: CoreConfig): Transition<State> {
  switch (state.role) {
    case 'starting':
      return onStarting(state, event, config)
    case 'loading':
      return onLoading(state, event, config)
    case 'standby':
      return onStandby(state, event, config)
    case 'primary':
      return onPrimary(state, event, config)
    case 'fenced':
      return onFenced(state, event, config)
    case 'stopped':
      return stay(state)
  }
}

function isTimer(event: Event, name: TimerName): boolean {
  return event.type === 'timer' && event.name === name
}

function isArbiterEvent(event: Event): event is ArbiterEvent {
  return ['kept', 'granted', 'refused', 'withdrawn'].includes(event.type)
}

/** Updates what is known about the peer. Returns undefined to drop a stale or repeated event. */
function updatePeer(state: State, event: Event, config: CoreConfig): Transition<State> | undefined {
  if (state.role === 'stopped') return stay(state)
  switch (event.type) {
    case 'heard':
      return onHeartbeat(state, event, config)
    case 'found': {
      const { peer } = state
      if (peer?.incarnation !== event.incarnation || peer.condition === 'process-gone')
        return undefined
      if (peer.condition === event.verdict) return undefined
      return stay({ ...state, peer: { ...peer, condition: event.verdict } })
    }
    case 'hung':
    case 'vouched':
      return noteHung(state, event.incarnation, 'frameNo' in event ? event.frameNo : undefined)
    case 'link-up':
      return stay({ ...state, link: event.incarnation })
    case 'link-down':
      return state.link === event.incarnation ? stay({ ...state, link: undefined }) : undefined
    case 'load-asked':
      return state.link === event.incarnation ? stay(raiseHighest(state, event.highest)) : undefined
    case 'resume-asked':
    case 'resume-refused':
    case 'near':
    case 'covered':
    case 'told-in-sync':
    case 'handed-over':
      return state.link === event.incarnation ? stay(state) : undefined
    default:
      return stay(state)
  }
}

/** Raises `highest`, so that future epochs lie above any that the peer may have used. */
function raiseHighest(state: State, highest: Epoch | undefined): State {
  const shouldRaise = highest !== undefined && highest <= maxPeerEpoch && highest > state.highest
  return shouldRaise ? { ...state, highest, highestAtAsk: highest } : state
}

/** Ignores hang reports about a peer that is lost or unknown, since they mean nothing then. */
function noteHung(
  state: State,
  incarnation: Incarnation,
  hungIn: number | undefined,
): Transition<State> | undefined {
  const { peer } = state
  if (peer === undefined || !isAlive(state, incarnation) || peer.hungIn === hungIn) return undefined
  return stay({ ...state, peer: { ...peer, hungIn } })
}

/**
 * Applies a heartbeat. A new incarnation proves that the former one is gone (docs/PROTOCOL.md#startup-and-peer-identification),
 * so that verdict is processed first, as a step of its own.
 */
function onHeartbeat(
  state: State,
  event: Extract<Event, { type: 'heard' }>,
  config: CoreConfig,
): Transition<State> | undefined {
  if (Math.max(event.presence.epoch, event.presence.renounced) > maxPeerEpoch) return undefined
  const former = state.peer
  const isNewIncarnation = former !== undefined && former.incarnation !== event.incarnation
  const before =
    isNewIncarnation && former.condition !== 'process-gone'
      ? step(state, processGone(event, former.incarnation), config)
      : stay(state)
  return chain(before, (current) => {
    const peer: PeerView = {
      incarnation: event.incarnation,
      presence: event.presence,
      answered: event.answered,
      condition: 'alive',
      claimed: epochOf(
        Math.max(isNewIncarnation ? 0 : (former?.claimed ?? 0), event.presence.claimed),
      ),
      hungIn: isAlive(current, event.incarnation) ? current.peer?.hungIn : undefined,
    }
    const highest = Math.max(current.highest, event.presence.epoch, event.presence.renounced)
    const lost = newResync(isNewIncarnation ? undefined : former?.presence, event.presence)
    const resync = lost ? [emitResync(peerOf(config.self), lost)] : []
    const effects = [...resync, ...withdrawOnReturn(current, config)]
    return go({ ...current, peer, highest: epochOf(highest) }, ...effects)
  })
}

/** Withdraws a claim that was caused by the loss of the peer, which has now been heard. */
function withdrawOnReturn(state: State, config: CoreConfig): Effect[] {
  const condition = state.peer?.condition
  if (condition === 'unreachable' && isForLostPeer(state.claim)) return [{ type: 'withdraw-claim' }]
  // A standby that was refused stays in sync. One that has restarted must join before the close ends,
  // so the claim is made again without a delay.
  const isDelayed = condition === 'process-gone' && mayExcludeLastCopy(state, config)
  return isDelayed ? [{ type: 'withdraw-claim', endsDelay: true }] : []
}

function processGone(event: Event, incarnation: Incarnation): Event {
  const { now, wall, entropy } = event
  return { type: 'found', incarnation, verdict: 'process-gone', now, wall, entropy }
}

/**
 * Adds an `announce` effect if the presence differs from the last one announced, so that no handler
 * can forget it. A step can change it twice, when a heartbeat comes from a new incarnation.
 *
 * The announcement precedes any claim: if the process dies in between, its unit can then step down
 * from the claimed epoch.
 */
function announceChanges(
  from: State,
  { state, effects }: Transition<State>,
  config: CoreConfig,
): Transition<State> {
  const lastAnnounce = effects.findLast((effect) => effect.type === 'announce')
  const announced = lastAnnounce?.presence ?? presenceOf(from, config)
  if (from === state || isSamePresence(announced, presenceOf(state, config)))
    return { state, effects }
  const claimIndex = effects.findIndex((effect) => effect.type === 'claim')
  const at = claimIndex < 0 ? effects.length : claimIndex
  return { state, effects: effects.toSpliced(at, 0, announce(state, config)) }
}

function isSamePresence(one: Presence, other: Presence): boolean {
  return (
    one.role === other.role &&
    one.mode === other.mode &&
    one.isBlank === other.isBlank &&
    one.epoch === other.epoch &&
    one.history === other.history &&
    one.draw === other.draw &&
    one.drawEcho === other.drawEcho &&
    one.inSync === other.inSync &&
    one.renounced === other.renounced &&
    one.claimed === other.claimed &&
    one.askRenounce === other.askRenounce &&
    one.lost === other.lost &&
    one.weight === other.weight &&
    one.stored === other.stored &&
    one.hasClaimPermit === other.hasClaimPermit &&
    one.honoursPermit === other.honoursPermit &&
    one.repairNonce === other.repairNonce &&
    one.consent === other.consent &&
    one.ballot?.highest === other.ballot?.highest &&
    one.ballot?.vote === other.ballot?.vote &&
    one.ballot?.witnessEpoch === other.ballot?.witnessEpoch &&
    one.logEpoch === other.logEpoch &&
    one.isFirstJoin === other.isFirstJoin &&
    one.isHistoryShared === other.isHistoryShared &&
    areSameFolders(one.folders, other.folders)
  )
}

/** The epoch from which a stopping member steps down, or already has, including a pending claim. */
function finalStepDown(state: State): Epoch {
  const isActive = state.role === 'primary' || state.role === 'standby'
  const earlier = ('renounced' in state && state.renounced) || noEpoch
  return epochOf(Math.max(isActive ? state.epoch : earlier, claimedEpoch(state)))
}

/**
 * Stops the member. A primary or standby steps down, so that the peer can continue at once. A
 * primary first waits for running deliveries, unless it stops because of an internal failure.
 */
function stop(
  state: State,
  trigger: 'close-asked' | 'broken',
  config: CoreConfig,
): Transition<State> {
  if (state.role === 'stopped') return stay(state)
  const stopped: StoppedState = {
    ...commonFields(state),
    role: 'stopped',
    epoch: 'epoch' in state ? state.epoch : noEpoch,
    renounced: finalStepDown(state),
  }
  // The next process needs an unused permit, and a consent permit if the last heartbeat is lost.
  const isPassedOn = state.role === 'starting' || state.permit?.kind === 'consent'
  const { state: next, effects: removal } = isPassedOn
    ? stay(stopped)
    : revokePermit(stopped, config)
  const effects: Effect[] = [{ type: 'stop-input' }, ...removal]
  // A stopped member cannot use a grant.
  if (mayExcludeLastCopy(state, config)) effects.push({ type: 'withdraw-claim' })
  if (state.role === 'primary' && trigger === 'close-asked') effects.push({ type: 'settle' })
  effects.push({ type: 'close-gate' })
  if (state.role === 'primary') effects.push({ type: 'demote' })
  if (state.role === 'standby') effects.push({ type: 'stop-acknowledging' })
  effects.push(
    announce(next, config),
    emitRole(state, next, trigger === 'broken' ? 'invariant' : 'closed'),
    { type: 'stop' },
  )
  return { state: next, effects }
}
