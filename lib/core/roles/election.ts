/**
 * How a member with `storage.copies: 2` becomes primary if it is not in sync (docs/PROTOCOL.md#two-copies).
 *
 * Every committed frame is on two of the three disks, so any two parties have it. With the witness, a
 * member fetches the tail and claims. With its peer, the later log gets the other's vote. Both happen in
 * the role `starting`, to which every member returns that can neither serve nor follow.
 *
 * Within a history, all waiting here only avoids needless changes of the primary. The witness and the votes give safety.
 */

import { type Epoch, epochOf } from '../../util/branded.js'
import { diskEpochOf, positionOf } from '../../util/claim-id.js'
import { comparePoints } from '../../util/log-point.js'
import { arbiterRecord, claim, isInSync, isOwnEpoch, partnerOf } from '../claims.js'
import { needsVote, usesTail } from '../cold-start.js'
import type { Effect, Transition } from '../effect.js'
import type { Event } from '../event.js'
import { discountFormerLog, mayPeerBeFormer } from '../former-folders.js'
import { hasPeerOtherHistory, isPeerUnrelated } from '../history-order.js'
import { mayVote } from '../presence.js'
import type {
  CoreConfig,
  Election,
  PairRecord,
  RecoveredState,
  StartingState,
  State,
  TailState,
  Voter,
} from '../state.js'
import { chain, fence, go, hasSteppedDown, recordOf, soloPrimary, stay } from '../transition.js'
import { learnFolders } from './new-folders.js'
import { prepareVote } from './new-witness.js'
import { stepDownAndFence } from './primary.js'
import { continueForce, settleSalvage, withoutForce } from './salvage.js'
import { becomePrimary, decideFromPeer, firstEpoch, recovering, startAgain } from './starting.js'

type Candidate = StartingState & { readonly stored: RecoveredState; readonly election: Election }

/** Call after every event of a member with two copies. */
export function runElection(from: State, event: Event, config: CoreConfig): Transition<State> {
  const state = discountFormerLog(from, config)
  // Without the witness, only a vote can end an epoch in which both were in sync.
  const settled = chain(settleSalvage(state, awaitsTail(state)), (next) =>
    lacksWitness(next) && next.peer?.presence.hasTwoCopies ? leaveEpoch(next, config) : stay(next),
  )
  const left = chain(settled, (next) =>
    next.role === 'fenced' && !next.isHalted && !next.isForced
      ? startAgain(next, event, config)
      : stay(next),
  )
  return chain(left, (next) => {
    if (next.role !== 'starting' || next.stored?.kind !== 'recovered') return stay(next)
    if (next.election === undefined) return beginElection(next, event, config)
    return isCandidate(next) ? campaign(next, event, config) : stay(next)
  })
}

/** A member in sync steps down if its running peer has left their epoch, so that both compare their disks. */
export function leaveEpoch(state: State, config: CoreConfig): Transition<State> {
  const { peer } = state
  if (!isInSync(state) || peer?.condition !== 'alive') return stay(state)
  const { presence, hungIn } = peer
  const hasLeft = presence.role === 'starting' || hasSteppedDown(presence, state.epoch)
  if (!hasLeft || hungIn !== undefined) return stay(state)
  if (presence.role === 'stopped' || partnerOf(state)) return stay(state)
  if (state.role === 'primary') return stepDownAndFence(state, config, 'peer-lost')
  return chain(go(state, { type: 'stop-acknowledging' }), (next) =>
    fence(next, next, config, 'peer-lost', next.epoch),
  )
}

function lacksWitness({ outage, kept }: State): boolean {
  return outage !== undefined || kept === 'lost'
}

function beginElection(state: StartingState, event: Event, config: CoreConfig): Transition<State> {
  const { isYielding, ...twoCopies } = { vote: epochOf(0), ...state.twoCopies }
  const windows = isYielding ? -4 * windowsToListen(config) : 0
  return chain(go({ ...state, twoCopies, election: { windows } }, windowTimer(config)), (next) =>
    runElection(next, event, config),
  )
}

function windowTimer({ window }: CoreConfig): Effect {
  return { type: 'set-timer', name: 'election', delay: window }
}

function windowsToListen({ startWindow, window }: CoreConfig): number {
  return Math.ceil(startWindow / window)
}

export function onElectionWindow(state: State, config: CoreConfig): Transition<State> {
  if (state.role !== 'starting' || state.election === undefined) return stay(state)
  const election = { ...state.election, windows: state.election.windows + 1, checked: undefined }
  return go({ ...state, election }, windowTimer(config))
}

export function onVoteStored(state: State, vote: Epoch): Transition<State> {
  return stay(state.twoCopies ? { ...state, twoCopies: { ...state.twoCopies, vote } } : state)
}

export function isCandidate(state: State): state is Candidate {
  if (state.role !== 'starting' || state.isForced || state.election === undefined) return false
  return state.stored?.kind === 'recovered'
}

function campaign(state: Candidate, event: Event, config: CoreConfig): Transition<State> {
  const { election, stored } = state
  const voter = voterOf(state, config)
  const isDue = election.windows >= patienceOf(state, config)
  if (voter && mayVoteFor(state, voter, config)) return vote(state, voter.vote, { windows: 0 })
  if (voter && isPreferred(stored, voter.log, config) && !isPeerUnrelated(state)) {
    const proposal = openProposal(state, voter, config)
    if (proposal && voter.vote === proposal && state.twoCopies?.vote === proposal)
      return chain(learnFolders(state, voter, proposal, config), (next) =>
        beginElected(next, recordOf(stored.history, proposal, config), undefined, config),
      )
    const isNeeded =
      lacksWitness(state) || election.tail === 'failed' || needsVote(state, config.self)
    if (!proposal && isDue && isNeeded)
      return vote(
        state,
        firstEpoch(Math.max(state.highest, voter.highest), event, config),
        election,
      )
  }
  const isChecked = election.checked && comparePoints(election.checked, stored) === 0
  if (!isDue || isChecked || !mayUseTail(state)) return stay(state)
  const checked = { epoch: stored.epoch, frames: stored.frames }
  return go({ ...state, election: { ...election, checked } }, { type: 'check-tail' })
}

/** Whether the peer proposes a new epoch, with a log that has everything this member may have committed. */
function mayVoteFor(
  { stored, highest, election }: Candidate,
  peer: Voter,
  config: CoreConfig,
): boolean {
  const isNew = peer.vote >= highest && peer.vote > peer.log.epoch && peer.vote !== election.vote
  return isNew && !isOwnEpoch(peer.vote, config) && comparePoints(peer.log, stored) >= 0
}

/** The epoch that this process has proposed, as long as both members can still vote for it. */
function openProposal(
  { election, highest }: Candidate,
  voter: Voter,
  config: CoreConfig,
): Epoch | undefined {
  const isOpen = election.vote === highest && voter.highest <= highest
  return isOpen && isOwnEpoch(highest, config) ? highest : undefined
}

function voterOf(state: StartingState, config: CoreConfig): Voter | undefined {
  const { peer, stored } = state
  if (peer?.condition !== 'alive' || peer.presence.settings !== config.settings) return undefined
  const { ballot, stored: log } = peer.presence
  if (!ballot || !mayVote(log) || !mayVote(stored)) return undefined
  if (mayPeerBeFormer(state, config.self)) return undefined
  // Calls that the earlier log has answered from one disk are in no other. An operator decides.
  const earlier = isPreferred(stored, log, config) ? log : stored
  return earlier.isSolo && comparePoints(stored, log) !== 0 ? undefined : { ...ballot, log }
}

function isPreferred(own: RecoveredState, other: RecoveredState, config: CoreConfig): boolean {
  return (comparePoints(own, other) || (isOwnEpoch(own.epoch, config) ? 1 : -1)) > 0
}

/** No process of this member will use an earlier epoch once the vote is on its disk. */
function vote(state: Candidate, epoch: Epoch, election: Election): Transition<State> {
  const withdrawal: Effect[] = state.claim ? [{ type: 'withdraw-claim' }] : []
  const voted = { ...state, highest: epoch, election: { ...election, vote: epoch } }
  return chain(prepareVote(voted), (next) =>
    go(next, { type: 'store-vote', vote: epoch }, ...withdrawal),
  )
}

/** How many windows the peer gets to become primary first. */
function patienceOf(state: Candidate, config: CoreConfig): number {
  const { peer, stored } = state
  if (peer === undefined) return windowsToListen(config)
  const { role, stored: other } = peer.presence
  if (peer.condition !== 'alive' || peer.hungIn !== undefined || role === 'stopped') return 0
  if (role === 'primary' || role === 'standby') return Number.POSITIVE_INFINITY
  // A restored backup waits for this member.
  const isBetter =
    other?.kind === 'recovered' && !other.isRestored && !isPreferred(stored, other, config)
  // Both this folder and the witness's may be from before a force.
  if (isBetter && hasPeerOtherHistory(state)) return Number.POSITIVE_INFINITY
  return role === 'starting' && !isBetter && other?.kind !== 'recovering'
    ? 0
    : windowsToListen(config)
}

/** Whether the tail may still continue this log. A forced start would discard its calls. */
export function awaitsTail(state: State): boolean {
  if (!isCandidate(state) || !usesTail(state) || state.outage !== undefined) return false
  const { tail, tried } = state.election
  return tail === undefined && !(tried && comparePoints(tried, state.stored) === 0)
}

/** An operator has said that the peer will not start. */
export function stopWaiting(state: Candidate, config: CoreConfig): Transition<State> {
  const windows = Math.max(state.election.windows, windowsToListen(config))
  const force = state.twoCopies?.salvaged && { isForced: true as const }
  return stay({ ...state, election: { ...state.election, windows, ...force } })
}

function mayUseTail(state: Candidate): boolean {
  return usesTail(state) && state.claim === undefined && state.outage === undefined
}

export function onTailChecked(
  state: State,
  event: Extract<Event, { type: 'tail-checked' }>,
  config: CoreConfig,
): Transition<State> {
  if (!isCandidate(state) || !mayUseTail(state)) return stay(state)
  const { tail } = event
  const found = tail === undefined ? 'failed' : tail.isOpen ? undefined : 'closed'
  const next: Candidate = { ...state, election: { ...state.election, tail: found } }
  const record = arbiterRecord(state)
  const isDue = state.election.windows >= patienceOf(state, config)
  if (!tail || !record || !isDue) return stay(next)
  if (isPrimaryAlive(state, { record, tail }, config)) return stay(withoutForce(next, 'primary'))
  const { history, epoch, frames } = state.stored
  const tried: Candidate = { ...next, election: { ...next.election, tried: { epoch, frames } } }
  if (tail.isOpen && comparePoints(tail.end, state.stored) > 0)
    return go({ ...tried, stored: recovering }, { type: 'fetch-tail' })
  if (state.election.isForced) return continueForce(tried)
  // Without the tail, only the record's primary is known to have everything.
  const isOwn = record.inSync.every(({ member }) => member === config.self)
  const isSufficient = tail.isOpen || (isOwn && (diskEpochOf(record.claim) ?? 0) <= epoch)
  // Both members then compare their disks, and the peer may have nothing new to announce.
  if (!isSufficient || frames < positionOf(record.claim))
    return tail.isOpen ? stay(tried) : decideFromPeer(next, event, config)
  const claimed = recordOf(history, firstEpoch(state.highest, event, config), config)
  return claim(
    next,
    { type: 'elect', ...(tail.isOpen && { log: { epoch, frames } }) },
    claimed,
    event,
  )
}

/**
 * A primary that only this member cannot reach is left alone. What is known of the peer counts only
 * for the process and epoch in the record, or the members could replace each other for ever.
 */
function isPrimaryAlive(
  { peer }: State,
  { record, tail }: { readonly record: PairRecord; readonly tail: TailState },
  { window, self }: CoreConfig,
): boolean {
  if (tail.silenceMs >= window) return false
  const isGone = peer?.condition === 'process-gone'
  if (!isGone && (peer?.condition !== 'alive' || peer.presence.role !== 'starting')) return true
  if (record.primary === self) return false
  return isGone
    ? !record.inSync.some(({ incarnation }) => incarnation === peer.incarnation)
    : Math.max(peer.presence.epoch, peer.presence.renounced) < record.epoch
}

/** Continues the recovered log, which has every committed frame. `replaced` is the witness's former record. */
export function beginElected(
  state: StartingState,
  { history, epoch }: PairRecord,
  replaced: PairRecord | undefined,
  config: CoreConfig,
): Transition<State> {
  const { stored, peer } = state
  const later = Math.max(replaced?.epoch ?? 0, peer?.presence.epoch ?? 0)
  const wasLastPrimary =
    stored?.kind === 'recovered' && isOwnEpoch(stored.epoch, config) && later <= stored.epoch
  const origin = { over: 'stored', wasLastPrimary } as const
  const next = soloPrimary(state, history, epoch, config)
  return becomePrimary(state, { next, origin, cause: 'recovered' }, config)
}
