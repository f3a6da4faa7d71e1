/**
 * A primary restores the record that its arbiter has lost (docs/PROTOCOL.md#two-of-three).
 *
 * The lost record may have made the standby primary. A paired primary therefore first needs a
 * heartbeat from after the loss, in which the standby is still in sync and has no claim pending. The
 * standby must have lost the record too: otherwise two arbiters could each hold one.
 */

import { epochOf } from '../../util/branded.js'
import { claim, isSuperseded, needsSecondDisk, partnerOf, withLostRecord } from '../claims.js'
import type { Transition } from '../effect.js'
import type { Event } from '../event.js'
import { foldersOf } from '../former-folders.js'
import { revokePermit } from '../permits.js'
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
import { nextOwnEpoch, recordOf, stay } from '../transition.js'
import { admitWitnessFolder, mayPeerVouch } from './new-folders.js'
import { pairedRecord } from './pairing.js'
import { decideFromPeer } from './starting.js'

export function onRecordLost(
  state: State,
  event: Extract<Event, { type: 'record-lost' }>,
  config: CoreConfig,
): Transition<State> {
  const { found, newest } = event
  if (state.claim !== undefined) return stay(state)
  if (state.role === 'starting')
    return doWithoutRecord(state.twoCopies ? withLostRecord(state, newest) : state, event, config)
  // A standby that is superseded must not forget that.
  const isFollower = state.role === 'standby' || (state.role === 'loading' && state.twoCopies)
  if (isFollower && !isSuperseded(state, config)) return stay({ ...state, kept: 'lost' })
  if (state.role !== 'primary') return stay(state)
  if (isSuperseded({ ...state, kept: newest }, config)) return stay(state)
  const lost = { found, epoch: newest.epoch }
  const needsEcho = state.mode === 'paired' || needsSecondDisk(state)
  return needsEcho ? beginRepair(state, lost, event) : restoreAlone(state, lost, event, config)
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
function replace(
  state: PrimaryState,
  {
    found,
    record,
    purpose,
  }: { found: ArbiterRecord | undefined; record: PairRecord; purpose: Claim['purpose'] },
  event: Event,
): Transition<PrimaryState> {
  const next = claim<PrimaryState>({ ...state, kept: found ?? 'nothing' }, purpose, record, event)
  return { ...next, state: { ...next.state, kept: state.kept } }
}
