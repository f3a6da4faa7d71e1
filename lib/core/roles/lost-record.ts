/**
 * A primary restores the record that its arbiter has lost (docs/PROTOCOL.md#two-of-three).
 *
 * The lost record may have made the standby primary. A paired primary therefore first needs a
 * heartbeat from after the loss, in which the standby is still in sync and has no claim pending. The
 * standby must have lost the record too: otherwise two arbiters could each hold one.
 *
 * If only one member has two copies or a complete log, neither a vote nor a consent can replace the record.
 * Two members that are no longer partners then compare their disks, and the winner restores it.
 */

import { epochOf } from '../../util/branded.js'
import { claim, isSuperseded, needsSecondDisk, partnerOf, withLostRecord } from '../claims.js'
import { compareStored, isOwnLog, mayKeepTwoCopies } from '../cold-start.js'
import type { Transition } from '../effect.js'
import type { Event } from '../event.js'
import { foldersOf, mayPeerBeFormer } from '../former-folders.js'
import { revokePermit } from '../permits.js'
import { mayVote } from '../presence.js'
import type {
  ArbiterRecord,
  Claim,
  CoreConfig,
  PairRecord,
  PrimaryState,
  Repair,
  StartingState,
  State,
} from '../state.js'
import { chain, nextOwnEpoch, recordOf, stay } from '../transition.js'
import { leaveEpoch } from './election.js'
import { admitWitnessFolder, mayPeerVouch } from './new-folders.js'
import { pairedRecord } from './pairing.js'
import { decideFromPeer } from './starting.js'

type RecordLost = Extract<Event, { type: 'record-lost' }>

/** The event repeats for as long as the record is lost. */
export function onRecordLost(
  state: State,
  event: RecordLost,
  config: CoreConfig,
): Transition<State> {
  if (state.claim !== undefined) return stay(state)
  return chain(noteLoss(state, event, config), (next) => {
    if (!mustCompareDisks(next, config)) return stay(next)
    return next.role === 'starting'
      ? restoreAsWinner(next, event, config)
      : leaveEpoch(next, config)
  })
}

function noteLoss(state: State, event: RecordLost, config: CoreConfig): Transition<State> {
  const { found, newest } = event
  if (state.role === 'starting')
    return doWithoutRecord(state.twoCopies ? withLostRecord(state, newest) : state, event, config)
  // A standby that is superseded must not forget that.
  const isFollower =
    state.role === 'standby' || (state.role === 'loading' && mayKeepTwoCopies(state))
  if (isFollower && !isSuperseded(state, config)) return stay({ ...state, kept: 'lost' })
  if (state.role !== 'primary') return stay(state)
  if (isSuperseded({ ...state, kept: newest }, config)) return stay(state)
  const lost = { found, epoch: newest.epoch }
  const needsEcho = state.mode === 'paired' || needsSecondDisk(state)
  return needsEcho ? beginRepair(state, lost, event) : restoreAlone(state, lost, event, config)
}

/** Whether the members cannot vote, and the peer's disk can show what has followed the lost record. */
function mustCompareDisks(state: State, config: CoreConfig): boolean {
  const { peer, twoCopies } = state
  if (peer?.condition !== 'alive' || !mayKeepTwoCopies(state)) return false
  const { settings, stored, hasTwoCopies } = peer.presence
  if (settings !== config.settings || (stored && !isOwnLog(stored))) return false
  if (!twoCopies || !hasTwoCopies)
    return state.role === 'starting' || !mayPeerBeFormer(state, config.self)
  // After a crash with `'interval'`, a log stays incomplete until its member has joined.
  return state.role === 'starting' && !(mayVote(state.stored) && mayVote(stored))
}

/** Claims what a restarted member would claim from an empty witness, unless the lost record refutes that. */
function restoreAsWinner(
  state: StartingState,
  event: RecordLost,
  config: CoreConfig,
): Transition<State> {
  const { found, newest } = event
  if (compareStored({ ...state, kept: newest }, config) !== 'wins') return stay(state)
  const highest = epochOf(Math.max(state.highest, newest.epoch))
  const due = decideFromPeer({ ...state, highest, kept: 'nothing' }, event, config).state.claim
  return due ? replace(state, { ...due, found }, event) : stay(state)
}

type Lost = Omit<Repair, 'nonce'>

function beginRepair(state: PrimaryState, lost: Lost, event: Event): Transition<PrimaryState> {
  const nonce = state.repair?.nonce ?? Number(BigInt.asUintN(32, event.entropy) | 1n)
  return stay({ ...state, repair: { ...state.repair, nonce, ...lost } })
}

/** A new epoch, because the lost record may have named a follower in this one. */
function restoreAlone(
  state: PrimaryState,
  { found, epoch }: Lost,
  event: Event,
  config: CoreConfig,
): Transition<PrimaryState> {
  const highest = epochOf(Math.max(state.highest, epoch, foldersOf(state).witness))
  const record = recordOf(state.history, nextOwnEpoch({ ...state, highest }, config), config)
  return replace(state, { found, record, purpose: { type: 'go-solo' } }, event)
}

/** Consent replaces the record. A claim permit is of no use now, and would only hold that back. */
function doWithoutRecord(
  state: StartingState,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  const { peer, permit } = state
  if (peer?.condition !== 'alive') return stay(state)
  if (peer.presence.consent) return decideFromPeer({ ...state, kept: 'lost' }, event, config)
  return permit?.kind === 'claim' ? revokePermit(state, config) : stay(state)
}

/** Call after every event. */
export function repairRecord(
  from: PrimaryState,
  event: Event,
  config: CoreConfig,
): Transition<PrimaryState> {
  const { repair, ...state } = from
  if (state.mode !== 'paired' && needsSecondDisk(state)) return repairUnpaired(from, event, config)
  if (repair === undefined) return stay(from)
  if (state.mode !== 'paired' || state.mirror === undefined) return stay(state)
  if (partnerOf(state)?.repairNonce !== repair.nonce) return stay(from)
  const admission = admitWitnessFolder(from)
  if (admission) return admission
  // A cancelled hand-over leaves a later epoch in the record, and that never decreases.
  const epoch = epochOf(Math.max(state.epoch, repair.epoch))
  const record = { ...pairedRecord(state, state.mirror, config), epoch }
  return replace(state, { ...repair, record, purpose: { type: 'pair', mirror: undefined } }, event)
}

/** With two copies, a lost record may have replaced an unpaired primary too. */
function repairUnpaired(
  from: PrimaryState,
  event: Event,
  config: CoreConfig,
): Transition<PrimaryState> {
  const { repair, ...state } = from
  const { peer, kept, epoch } = state
  if (state.claim !== undefined) return stay(state)
  if (repair === undefined)
    return kept === 'nothing' ? beginRepair(state, { found: undefined, epoch }, event) : stay(from)
  const isEcho = peer?.presence.role === 'loading' && peer.presence.repairNonce === repair.nonce
  if (!isEcho || !mayPeerVouch(state, config)) return stay(from)
  return admitWitnessFolder(from) ?? restoreAlone(state, repair, event, config)
}

/** No other claim may be based on `found`, so it does not become the known record. */
function replace<Of extends State>(
  state: Of,
  {
    found,
    record,
    purpose,
  }: { found: ArbiterRecord | undefined; record: PairRecord; purpose: Claim['purpose'] },
  event: Event,
): Transition<Of> {
  const next = claim<Of>({ ...state, kept: found ?? 'nothing' }, purpose, record, event)
  return { ...next, state: { ...next.state, kept: state.kept } }
}
