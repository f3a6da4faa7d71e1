/** Derives the content of a member's heartbeats from its state, so that the two cannot disagree. */

import { type Epoch, epochOf } from '../util/branded.js'
import { claimedEpoch, partnerOf } from './claims.js'
import type { Event } from './event.js'
import { foldersOf, joinerOf, settledFolders } from './former-folders.js'
import type {
  CoreConfig,
  Presence,
  RecoveredState,
  StandbyState,
  StartingState,
  State,
  StoredState,
  TwoCopies,
} from './state.js'

type HeardEvent = Extract<Event, { type: 'heard' }>

const none: Epoch = epochOf(0)

/** The draw that marks an observer. It announces it in every role, and no other member draws it. */
export const observerDraw = 1n

/** Whether the sender is an observer. It never becomes primary, so nobody waits for it. */
export function isFromObserver({ draw }: Presence): boolean {
  return draw === observerDraw
}

/** Whether the sender is a standby or a paired primary. */
export function isPaired({ role, mode }: Presence): boolean {
  return role === 'standby' || mode === 'paired'
}

/** The draw that announces `PrimaryState.assumesNewPair`. Earlier releases ignore a primary's draw. */
const newPairDraw = 2n

/** Whether the sender is a primary that gives way to any member with a state. */
export function assumesNewPair({ role, draw }: Presence): boolean {
  return role === 'primary' && draw === newPairDraw
}

/** The draw that announces `CoreConfig.isClosing`. Only a split brain needs it. */
const closingDraw = 3n

/** Whether the sender, a primary or fenced member without an arbiter, has begun a clean stop. */
export function isClosing({ role, draw }: Presence): boolean {
  return role !== 'starting' && draw === closingDraw
}

function holderDraw(config: CoreConfig): bigint {
  return config.isClosing && !config.hasArbiter ? closingDraw : 0n
}

/**
 * The epoch from which the heartbeat thread may step down on its own, or 0. This is allowed only
 * while both members are in sync, so that the peer can continue (docs/PROTOCOL.md#stalls-and-hangs).
 */
export function armedEpoch(state: State): Epoch {
  // A pending claim is given up along with the epoch: see `extendStepDownToClaim`.
  if (state.role === 'standby') return state.epoch
  // The primary may be paired already, with `in-sync` still unread.
  if (state.role === 'loading') return state.phase === 'catching-up' ? state.epoch : none
  return state.role === 'primary' && state.mode === 'paired' ? state.epoch : none
}

/** Whether the primary hangs while this standby is certain to be in sync with it. */
function isPrimaryHung(state: StandbyState, config: CoreConfig): boolean {
  const { peer, distrustsBefore } = state
  if (peer?.incarnation !== state.primary || peer.condition !== 'alive') return false
  if (peer.hungIn === undefined || distrustsBefore !== undefined) return false
  const { role, epoch, inSync } = peer.presence
  return role === 'primary' && epoch === state.epoch && inSync === config.incarnation
}

/** The epoch from which this standby asks the peer to step down, or 0. */
function requestedStepDown(state: StandbyState, config: CoreConfig): Epoch {
  const { epoch, handover } = state
  if (handover?.phase === 'asked') return handover.former
  return isPrimaryHung(state, config) ? epoch : none
}

/**
 * The claimed epoch to announce. A member that was fenced omits a claim that it made to resume:
 * next to its step-down, the peer would read that claim as given up.
 */
function announcedClaim(state: State): Epoch {
  const type = state.claim?.purpose.type
  const hasSteppedDown = state.role === 'fenced' || (state.role === 'starting' && state.renounced)
  const isResuming =
    hasSteppedDown && (type === 'take-back' || type === 'begin' || type === 'elect')
  return isResuming ? none : claimedEpoch(state)
}

/**
 * Normalizes a heartbeat: a peer that stepped down from its epoch has also given up the epoch that
 * it claimed. This holds even if a heartbeat thread stepped down for a dead server.
 */
export function extendStepDownToClaim(heard: HeardEvent): HeardEvent {
  const { epoch, renounced, claimed } = heard.presence
  if (renounced === none || renounced !== epoch || claimed <= epoch) return heard
  return { ...heard, presence: { ...heard.presence, renounced: claimed } }
}

/** An observer never becomes primary, so its disk does not count. */
function storedPresence(state: StartingState, config: CoreConfig): Partial<Presence> {
  const { stored, renounced = none } = state
  if (stored === undefined || config.isObserver) return {}
  return {
    stored,
    renounced,
    isBlank: stored.kind === 'empty' && state.outdated === undefined,
    epoch:
      'epoch' in stored
        ? stored.epoch
        : (stored.kind === 'recovering' && stored.end?.epoch) || none,
    history: 'history' in stored ? stored.history : undefined,
  }
}

/** What lets two of the three parties continue without the third (docs/PROTOCOL.md#two-of-three). */
function quorumPresence(state: State, config: CoreConfig): Partial<Presence> {
  if (state.twoCopies) return twoCopiesPresence(state, state.twoCopies)
  const partner = config.hasArbiter ? partnerOf(state) : undefined
  // A pending claim may have been granted before the record was lost.
  const mayEcho = state.claim === undefined && state.kept === 'lost'
  const echoOfStandby = mayEcho ? partner?.repairNonce : undefined
  const isJoiner = state.role === 'loading' && state.peer?.presence.hasTwoCopies
  const echo = isJoiner ? echoOfFollower(state) : echoOfStandby
  const repairNonce = state.role === 'primary' ? state.repair?.nonce : echo
  return {
    ...(state.permit?.kind === 'claim' && { hasClaimPermit: true }),
    ...(partner && config.permitKind && { honoursPermit: true }),
    ...(repairNonce && { repairNonce }),
    ...('consent' in state && { consent: state.consent }),
    ...foldersPresence(state),
  }
}

/** Releases before 0.6.0 cannot read these fields. A peer with one copy therefore announces them first. */
function foldersPresence(state: State): Partial<Presence> {
  const [{ twoCopies, peer }, folders] = [state, settledFolders(state)]
  const isShared = peer?.presence.hasTwoCopies || (twoCopies && peer?.presence.folders)
  if (!isShared || !('primary' in state || 'mode' in state)) return {}
  if (state.role !== 'loading') return { folders }
  const joiner = joinerOf(state)
  // A member with one copy follows a primary below its log if that is of another history.
  const isOther = !twoCopies && joiner.logEpoch > state.epoch
  return { folders, ...joiner, ...(isOther && { logEpoch: 0 }) }
}

/** The claim permit keeps a peer with one copy from continuing on a mere step-down. */
function twoCopiesPresence(state: State, twoCopies: TwoCopies): Partial<Presence> {
  const { vote, sharedHistory } = twoCopies
  if (state.role === 'starting') {
    const ballot = { highest: state.highest, vote, witnessEpoch: foldersOf(state).witness }
    return { hasTwoCopies: true, ...(mayVote(state.stored) && { ballot }) }
  }
  const repairNonce = state.role === 'primary' ? state.repair?.nonce : echoOfFollower(state)
  return {
    hasTwoCopies: true,
    hasClaimPermit: true,
    ...(repairNonce && { repairNonce }),
    ...foldersPresence(state),
    ...(state.role === 'primary' && state.history === sharedHistory && { isHistoryShared: true }),
  }
}

/** Only a whole log can be compared. A restored one is an operator's choice. */
export function mayVote(stored: StoredState | undefined): stored is RecoveredState {
  return stored?.kind === 'recovered' && stored.isComplete && !stored.isRestored
}

/** A loading member confirms its primary too, because that cannot pair without the record. */
function echoOfFollower(state: State): number | undefined {
  const { peer, kept, claim } = state
  if (!('primary' in state) || peer?.incarnation !== state.primary || claim !== undefined)
    return undefined
  const isMissing = typeof kept === 'string' || (kept !== undefined && kept.epoch < state.epoch)
  return isMissing && peer.presence.epoch === state.epoch ? peer.presence.repairNonce : undefined
}

/** The content of the heartbeats of a member in `state`. */
export function presenceOf(state: State, config: CoreConfig): Presence {
  const base = {
    role: state.role,
    mode: undefined,
    isBlank: true,
    epoch: none,
    history: undefined,
    draw: config.isObserver ? observerDraw : 0n,
    drawEcho: 0n,
    inSync: undefined,
    renounced: none,
    claimed: announcedClaim(state),
    askRenounce: none,
    lost: undefined,
    weight: undefined,
    settings: config.settings,
    ...quorumPresence(state, config),
  } satisfies Presence
  switch (state.role) {
    case 'starting':
      return {
        ...base,
        draw: state.draw,
        drawEcho: state.peer?.condition === 'alive' ? state.peer.presence.draw : 0n,
        ...storedPresence(state, config),
      }
    case 'loading':
      return {
        ...base,
        // An observer never becomes primary, so the peer must not wait for its state.
        isBlank: !state.hasState || config.isObserver === true,
        epoch: state.epoch,
        history: state.history,
        renounced: state.renounced,
        lost: state.lost,
      }
    case 'standby':
      return {
        ...base,
        isBlank: false,
        epoch: state.epoch,
        history: state.history,
        askRenounce: requestedStepDown(state, config),
      }
    case 'primary':
      return {
        ...base,
        mode: state.mode === 'paired' ? 'paired' : 'solo',
        draw: state.assumesNewPair ? newPairDraw : holderDraw(config),
        isBlank: false,
        epoch: state.epoch,
        history: state.history,
        inSync: state.mode === 'paired' ? state.mirror : undefined,
        // A standby that steps down cannot pair again without the arbiter, and this member's state ends with it.
        askRenounce: state.hasAsked && !(config.isDiscarding && state.outage) ? state.epoch : none,
      }
    case 'fenced':
      return {
        ...base,
        draw: base.draw || holderDraw(config),
        isBlank: false,
        epoch: state.epoch,
        history: state.history,
        renounced: state.renounced,
        weight: state.weight,
      }
    case 'stopped':
      return { ...base, epoch: state.epoch, renounced: state.renounced }
  }
}
