/**
 * Arbitration: a member that is in sync according to the arbiter's record may replace that record
 * by compare-and-swap (docs/PROTOCOL.md#arbitration).
 *
 * A member has at most one claim pending and waits for its outcome, because an unanswered claim may
 * still be applied unless it certainly never arrived. Claims are based on the record last read. If
 * the arbiter holds a different one, it refuses the claim and the member decides again.
 */

import { type Epoch, epochOf, type Millis, millis, nextEpoch, peerOf } from '../util/branded.js'
import { claimId, diskEpochOf, hasTail, positionId, positionOf } from '../util/claim-id.js'
import { type FolderEpochs, laterFolders, witnessEpochOf } from '../util/folder-epochs.js'
import type { Transition } from './effect.js'
import type { EventContext } from './event.js'
import { foldersOf } from './former-folders.js'
import type {
  ArbiterRecord,
  Claim,
  ClaimPurpose,
  CoreConfig,
  PairRecord,
  PeerView,
  Presence,
  PrimaryState,
  StandbyState,
  State,
} from './state.js'

export const noDelay: Millis = millis(0)

/**
 * Claims `record`. Does nothing if a claim is pending or the arbiter's record is unread or lost.
 */
export function claim<Of extends State>(
  state: Of,
  purpose: ClaimPurpose,
  record: PairRecord,
  context: EventContext,
  delay: Millis = noDelay,
): Transition<Of> {
  const { kept } = state
  if (state.claim !== undefined || kept === undefined || kept === 'lost')
    return { state, effects: [] }
  const next: ArbiterRecord = {
    ...record,
    claim: claimId(context.entropy, claimedDiskEpoch(state, purpose), claimsTail(state, purpose)),
    ...(state.twoCopies && { folders: claimedFolders(state, purpose, record) }),
  }
  const highest = epochOf(Math.max(state.highest, record.epoch))
  const expected = arbiterRecord(state)
  const log = purpose.type === 'elect' && purpose.log && { log: purpose.log }
  return {
    state: { ...state, claim: { purpose, record: next, expected }, highest },
    effects: [{ type: 'claim', expected, next, delay, ...log }],
  }
}

/** A witness without a record gets a new folder epoch, as do a new joiner and a forced member. */
function claimedFolders(state: State, purpose: ClaimPurpose, record: PairRecord): FolderEpochs {
  const [own, replaced] = [foldersOf(state), arbiterRecord(state)]
  const witness = Math.max(own.witness, witnessEpochOf(replaced ?? { epoch: record.epoch }))
  const admitted = 'admits' in purpose &&
    !purpose.countsLog && { [peerOf(record.primary)]: record.epoch }
  const isForced = purpose.type === 'begin' && purpose.cause === 'forced'
  const forced = isForced && { [record.primary]: record.epoch }
  return { ...laterFolders(own, replaced?.folders), witness, ...admitted, ...forced }
}

/** Whether this member commits nothing on one disk. Any peer with its disk may then replace it. */
export function needsSecondDisk({ twoCopies }: State): boolean {
  return twoCopies !== undefined && !twoCopies.isWaived
}

/** Whether the primary of the claimed record will need a second disk. */
function claimsTail(state: State, purpose: ClaimPurpose): boolean {
  if (purpose.type === 'hand-over') return state.peer?.presence.hasTwoCopies === true
  if (purpose.type === 'pair') return state.twoCopies !== undefined
  return needsSecondDisk(state) && !('isWaived' in purpose)
}

function claimedDiskEpoch(state: State, purpose: ClaimPurpose): Epoch | undefined {
  if (state.role !== 'starting') return state.diskEpoch || undefined
  const replaced = arbiterRecord(state)
  if (replaced && purpose.type === 'retire') return diskEpochOf(replaced.claim) || undefined
  // A member that is forced from an outdated or empty disk gives up the epochs that it has lost.
  const own = state.outdated ?? state.stored
  const isForced = purpose.type === 'begin' && purpose.cause === 'forced'
  if (own?.kind === 'recovered') {
    // An epoch that a power cut can still undo would make this disk look like an old copy.
    const recorded = (replaced && !isForced && diskEpochOf(replaced.claim)) || 0
    const synced = Math.max(own.syncedEpoch ?? own.epoch, Math.min(recorded, own.epoch))
    return epochOf(synced) || undefined
  }
  return !isForced && (replaced === undefined || isFirstRecord(replaced)) ? epochOf(0) : undefined
}

/** Whether the record is that of a pair which has just begun, and is not known to have stored anything. */
export function isFirstRecord({ claim: id }: ArbiterRecord): boolean {
  return diskEpochOf(id) === 0
}

/**
 * The swap by which a primary tells the arbiter that `position` frames are committed and on its disk.
 * Undefined unless the record is its own, and has a lower position.
 */
export function positionSwap(
  state: State,
  position: number,
  config: CoreConfig,
): Record<'expected' | 'next', ArbiterRecord> | undefined {
  const expected = arbiterRecord(state)
  if (state.role !== 'primary' || state.claim !== undefined || expected === undefined)
    return undefined
  const { epoch, history, diskEpoch } = state
  const isCurrent = expected.epoch === recordedEpoch(state, epoch, config)
  const isOwn = isCurrent && expected.history === history && namesSelf(expected, config)
  if (!isOwn || diskEpoch !== epoch || position <= positionOf(expected.claim)) return undefined
  return { expected, next: { ...expected, claim: positionId(epoch, position, hasTail(expected)) } }
}

/**
 * The record of a cancelled switchover, if this is the primary that has remained. It names both members,
 * and has an epoch of the standby that nobody will use.
 */
export function cancelledRecord(state: State, config: CoreConfig): ArbiterRecord | undefined {
  const kept = arbiterRecord(state)
  if (state.role !== 'primary' || state.mode !== 'paired' || kept === undefined) return undefined
  const isUnused = kept.epoch > state.epoch && !isOwnEpoch(kept.epoch, config)
  const namesStandby = kept.inSync.some(({ incarnation }) => incarnation === state.mirror)
  return isUnused && namesStandby && namesSelf(kept, config) ? kept : undefined
}

/** The epoch by which the witness knows the primary of `epoch`. It is later once that has reclaimed a cancelled record. */
export function recordedEpoch(state: State, epoch: number, config: CoreConfig): number {
  const isCurrent = state.role === 'primary' && state.epoch === epoch
  const kept = isCurrent && state.twoCopies ? cancelledRecord(state, config) : undefined
  return kept?.primary === config.self ? kept.epoch : epoch
}

export function isOwnEpoch(epoch: Epoch, { self }: CoreConfig): boolean {
  return nextEpoch(epoch, self) === epoch + 2
}

/** If a step has ended a join, the record that the primary has stored for it, without its claim ID. */
export function pairingRecord(
  from: State,
  to: State,
  config: CoreConfig,
): ArbiterRecord | undefined {
  if (from.role !== 'loading' || to.role !== 'standby') return undefined
  const primary = peerOf(config.self)
  const inSync = [
    { member: primary, incarnation: to.primary },
    { member: config.self, incarnation: config.incarnation },
  ]
  return { history: to.history, epoch: to.epoch, primary, inSync, claim: 0n }
}

/** Reads the arbiter's record if it is still unknown. The reply makes the member decide again. */
export function readIfUnknown<Of extends State>(state: Of): Transition<Of> {
  return state.kept === undefined
    ? { state, effects: [{ type: 'read-arbiter' }] }
    : { state, effects: [] }
}

/** The arbiter's record, if it has been read, exists and is not lost. */
export function arbiterRecord({ kept }: State): ArbiterRecord | undefined {
  return typeof kept === 'object' ? kept : undefined
}

/**
 * Whether this member may replace the record of its history: it is an unpaired primary, the record
 * names it as in sync, or the record names only a peer that has stepped down from it.
 */
export function mayClaim(state: State, config: CoreConfig): boolean {
  const kept = arbiterRecord(state)
  if (kept === undefined || state.claim !== undefined || isBoundByPermit(state)) return false
  if (!('history' in state) || state.history !== kept.history) return false
  return outranks(state, kept) || namesSelf(kept, config) || isAbandoned(kept, state.peer)
}

/** Whether this member's next process might tell the peer that this one has claimed nothing. */
export function isBoundByPermit(state: State): state is PrimaryState | StandbyState {
  return isInSync(state) && state.permit?.kind === 'consent' && state.permit.epoch === state.epoch
}

/** Whether the member is a standby or a paired primary. */
export function isInSync(
  state: State,
): state is StandbyState | (PrimaryState & { mode: 'paired' }) {
  return state.role === 'standby' || (state.role === 'primary' && state.mode === 'paired')
}

/** The peer's presence, if it is alive and both are in sync with each other in the same epoch. */
export function partnerOf(state: State): Presence | undefined {
  const { peer } = state
  if (!isInSync(state) || peer?.condition !== 'alive') return undefined
  const { presence, incarnation } = peer
  const isPartner =
    state.role === 'primary'
      ? incarnation === state.mirror && presence.role === 'standby'
      : incarnation === state.primary && presence.mode === 'paired'
  return isPartner && presence.epoch === state.epoch ? presence : undefined
}

/** Whether the record shows a later epoch without this member, whose state may thus be outdated. */
export function isSuperseded(state: State, config: CoreConfig): boolean {
  const kept = arbiterRecord(state)
  if (kept === undefined || !('epoch' in state) || kept.epoch <= state.epoch) return false
  if (outranks(state, kept) && state.history === kept.history) return false
  return !namesSelf(kept, config) && !isAbandoned(kept, state.peer)
}

/**
 * An unpaired primary has had nobody else in sync since it went solo. If a record of its history
 * names only the peer, that claim was made before the peer stepped down and granted too late. A
 * member that has stepped down uses no grant, and only this primary can bring it back in sync.
 */
function isUnpairedPrimary(state: State): state is PrimaryState {
  return state.role === 'primary' && state.mode !== 'paired'
}

/** With two copies, a peer that is not in sync can claim too. Its record then has a later epoch. */
function outranks(state: State, record: PairRecord): state is PrimaryState {
  return isUnpairedPrimary(state) && (state.twoCopies === undefined || record.epoch <= state.epoch)
}

/** Whether the record has a later epoch than this unpaired primary. Nobody uses that epoch. */
export function isOutranked(state: PrimaryState): boolean {
  return isUnpairedPrimary(state) && (arbiterRecord(state)?.epoch ?? 0) > state.epoch
}

export function namesSelf({ inSync }: PairRecord, { self, incarnation }: CoreConfig): boolean {
  return inSync.some((holder) => holder.member === self && holder.incarnation === incarnation)
}

/**
 * Whether the record names only the peer, and the peer has stepped down from its epoch without
 * entering it, as a member does when a grant comes too late. A primary that closes steps down too,
 * but it announces an epoch before it accepts anything in it.
 */
export function isAbandoned({ inSync, epoch }: PairRecord, peer: PeerView | undefined): boolean {
  if (peer === undefined || peer.presence.renounced < epoch) return false
  if (peer.presence.epoch >= epoch) return false
  return inSync.every((holder) => holder.incarnation === peer.incarnation)
}

/** Whether a claim with this purpose starts a new epoch with the claimant as primary. */
export function startsEpoch({ type }: ClaimPurpose): boolean {
  return type !== 'pair' && type !== 'hand-over' && type !== 'record-solo' && type !== 'retire'
}

/** Whether the claim was caused by losing the peer, which a heartbeat can still disprove. */
export function isForLostPeer(pending: Claim | undefined): boolean {
  return pending?.purpose.type === 'take-over' || pending?.purpose.type === 'go-solo'
}

/** The epoch in which the pending claim would make this member primary, or 0. */
export function claimedEpoch({ claim: pending }: State): Epoch {
  return pending && startsEpoch(pending.purpose) ? pending.record.epoch : epochOf(0)
}

/**
 * Applies a read of the arbiter's record. An older record than the known one is ignored, because a
 * read can be overtaken by a later reply.
 */
export function applyRead<Of extends State>(
  state: Of,
  kept: ArbiterRecord | undefined,
  config: CoreConfig,
): Of {
  const known = arbiterRecord(state)
  if (state.kept === 'lost' && !isRestored(state, kept, config)) return state
  if (kept === undefined) return known ? state : { ...state, kept: 'nothing' }
  if (known !== undefined && isOlder(kept, known, config)) return state
  return { ...state, kept, highest: epochOf(Math.max(state.highest, kept.epoch)) }
}

/**
 * Whether a lost record is back: it names this member in its current epoch or a later one. An unpaired
 * primary may replace any record of its history, and the first one of another.
 */
function isRestored(state: State, kept: ArbiterRecord | undefined, config: CoreConfig): boolean {
  if (kept && state.role === 'starting' && state.lostRecord)
    return !isOlder(kept, state.lostRecord, config)
  if (kept === undefined || !('history' in state)) return false
  if (state.history !== kept.history) return isUnpairedPrimary(state) && isFirstRecord(kept)
  return isUnpairedPrimary(state) || (kept.epoch >= state.epoch && namesSelf(kept, config))
}

/**
 * Applies a refusal. An arbiter that holds an older record than the claim expected has lost data.
 * The comparison is not with `state.kept`, which may have advanced while the reply was in transit.
 */
export function applyRefusal<Of extends State>(
  state: Of,
  { expected }: Claim,
  found: ArbiterRecord | undefined,
  config: CoreConfig,
): Of {
  const hasRegressed = expected && (found === undefined || isOlder(found, expected, config))
  return hasRegressed ? withLostRecord(state, expected) : applyRead(state, found, config)
}

/** `newest` is the last record that the arbiter is known to have had. */
export function withLostRecord<Of extends State>(state: Of, newest: ArbiterRecord): Of {
  const awaitsIt = state.role === 'starting' && state.twoCopies !== undefined
  return { ...state, kept: 'lost', ...(awaitsIt && { lostRecord: newest }) }
}

/**
 * Orders records. Within one epoch, members are only added, or replace their own former
 * incarnation; a live member is never removed.
 */
function isOlder(one: PairRecord, other: PairRecord, config: CoreConfig): boolean {
  if (one.epoch !== other.epoch) return one.epoch < other.epoch
  if (namesSelf(one, config) !== namesSelf(other, config)) return namesSelf(other, config)
  return one.inSync.length < other.inSync.length
}
