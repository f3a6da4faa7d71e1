/**
 * The rules by which members with `storage` choose the state to continue from when neither is
 * primary (docs/PROTOCOL.md#storage). `roles/starting.ts` acts on them.
 *
 * A member needs proof that its state is the newest: the peer's own report, or a log which says
 * that the peer was not in sync. The history continues only if nothing that was accepted or sent can
 * be missing. Otherwise a new one begins, so that no output number is used twice.
 *
 * A disk may also be missing or an old copy. The records of the arbiter and of the members' folders
 * can show that, and the members then wait for the newer disk or an operator. If they do not, the
 * peer's return does (`roles/give-way.ts`).
 */

import {
  type Epoch,
  epochOf,
  type HistoryId,
  type MemberId,
  nextEpoch,
  peerOf,
} from '../util/branded.js'
import { diskEpochOf, hasTail, positionOf } from '../util/claim-id.js'
import { arbiterRecord, isAbandoned, isFirstRecord } from './claims.js'
import { isVoteFileLost, mayHaveHandedOver, mayPeerBeFormer } from './former-folders.js'
import { isFromObserver, mayVote } from './presence.js'
import type {
  ArbiterRecord,
  CoreConfig,
  InSyncMember,
  PairRecord,
  RecoveredState,
  StartingState,
  State,
  StoredState,
} from './state.js'

/**
 * - `wins`, `loses`: one member continues, and its peer loads from it.
 * - `tie`: both are empty, so the draw decides.
 * - `pending`: one is still reading its disk.
 * - `stuck`: only an operator can decide.
 */
export type Comparison = 'wins' | 'loses' | 'tie' | 'pending' | 'stuck'

/** A member without `storage` counts as empty. */
const empty: StoredState = { kind: 'empty' }

const none: Epoch = epochOf(0)

/** The history of a first start that has stored nothing, as far as a starting member with `storage` knows. */
export function unusedHistory(state: State, self: MemberId): HistoryId | undefined {
  const [folder, arbiter] = [state.record, arbiterRecord(state)]
  if (state.role !== 'starting' || state.stored === undefined) return undefined
  if (arbiter !== undefined) return isFirstRecord(arbiter) ? arbiter.history : undefined
  return state.diskEpoch === 0 && folder?.primary === self ? folder.history : undefined
}

/** The records that show an earlier state. */
function earlierRecords(
  state: StartingState,
  self: MemberId,
): Record<'folder' | 'arbiter', PairRecord | undefined> {
  const unused = unusedHistory(state, self)
  const [folder, arbiter] = [state.record, arbiterRecord(state)]
  // A crash can keep the folder from learning that one unused start has replaced another.
  const isUnused =
    folder?.history === unused ? !state.diskEpoch : unused !== undefined && state.diskEpoch === 0
  return {
    folder: isUnused ? undefined : folder,
    arbiter: arbiter?.history === unused ? undefined : arbiter,
  }
}

/** What a member reports of `stored`, given what its folder says that its disk has held. */
export function checkAgainstFolder(
  state: StartingState,
  stored: StoredState,
  { self, onLoss }: CoreConfig,
): Pick<StartingState, 'stored' | 'outdated' | 'diskEpoch'> {
  const { diskEpoch, isDamaged } = state
  const record = earlierRecords(state, self).folder
  if (onLoss === 'go') return { stored }
  if (record === undefined) {
    if (stored.kind !== 'empty') return { stored }
    return isDamaged ? { stored: { kind: 'empty', lostEpoch: none } } : { stored, diskEpoch: none }
  }
  // A state that the peer loaded in an epoch in which this member ran alone is not enough.
  const wasAlone = record.inSync.every(({ member }) => member === self)
  const lostEpoch = epochOf(Math.max(diskEpoch ?? 0, wasAlone ? record.epoch + 1 : 0))
  if (stored.kind === 'empty') return { stored: { kind: 'empty', lostEpoch } }
  const isOld = stored.kind === 'recovered' && !stored.isRestored && stored.epoch < (diskEpoch ?? 0)
  // With two copies, a cut takes the log back to an earlier epoch.
  return isOld && !state.twoCopies
    ? { stored: { kind: 'empty', lostEpoch }, outdated: stored }
    : { stored }
}

/** Compares the disks of two starting members. At most one of them wins. */
export function compareStored(state: StartingState, config: CoreConfig): Comparison {
  return isNewerStateMissing(state, config) ? 'stuck' : compareDisks(state, config)
}

function compareDisks(state: StartingState, config: CoreConfig): Comparison {
  const [own, other] = [state.stored ?? empty, state.peer?.presence.stored ?? empty]
  if (own.kind === 'recovering' || other.kind === 'recovering') return 'pending'
  if (own.kind === 'recovered' && other.kind === 'recovered') {
    if (own.hasGivenWay !== other.hasGivenWay) return own.hasGivenWay ? 'loses' : 'wins'
    const isSuccessor = own.isSolo && own.epoch > other.epoch && outdates(state, own, other, config)
    return isSuccessor ? 'wins' : compareRecovered(own, other, config)
  }
  // A salvaged log has lost its end, so it continues by the pending `force()` or not at all.
  if (own.kind === 'recovered' && state.isForced) return reaches(own, other) ? 'wins' : 'stuck'
  if (own.kind === 'recovered') return covers(own, other, config.self) ? 'wins' : 'stuck'
  if (other.kind === 'recovered') return covers(other, own, peerOf(config.self)) ? 'loses' : 'stuck'
  return own.kind === 'empty' && other.kind === 'empty' ? 'tie' : 'stuck'
}

function compareRecovered(
  own: RecoveredState,
  other: RecoveredState,
  config: CoreConfig,
): Comparison {
  if (isSplitBrain(own, other) && config.reunion === 'halt') return 'stuck'
  // Within an epoch, the solo primary beats a follower that has more frames on its disk. If it lost,
  // its log would still allow it to start alone.
  const lead =
    (isSplitBrain(own, other) ? own.frames - other.frames : 0) ||
    own.epoch - other.epoch ||
    Number(isOldCopy(other, own)) - Number(isOldCopy(own, other)) ||
    Number(own.isSolo) - Number(other.isSolo) ||
    own.frames - other.frames ||
    Number(own.isComplete) - Number(other.isComplete) ||
    (wasPrimary(own, config.self) ? 1 : -1)
  return lead > 0 ? 'wins' : 'loses'
}

/**
 * Whether a starting peer has nothing newer, but cannot follow yet: it still reads its disk, or has
 * other settings.
 */
export function isPeerBehind(state: StartingState, config: CoreConfig): boolean {
  const { stored: own, peer } = state
  if (own?.kind !== 'recovered' || peer?.presence.role !== 'starting') return false
  const { stored: other, settings } = peer.presence
  if (other?.kind !== 'recovering')
    return settings !== config.settings && compareStored(state, config) === 'wins'
  const { end } = other
  if (end === undefined || end.epoch > own.epoch) return false
  const isShorter = end.frames <= own.frames
  if (end.isSolo) return end.epoch < own.epoch && isShorter && config.reunion !== 'halt'
  // A standby of the same epoch shows a solo log to be an old copy.
  return end.epoch < own.epoch || (own.isSolo ? !end.areAccepted : isShorter)
}

/** Whether the witness's tail may continue this member's log. `roles/election.ts` then decides. */
export function usesTail(state: StartingState): boolean {
  const { stored, twoCopies, peer } = state
  const record = arbiterRecord(state)
  const other = peer?.condition === 'alive' ? peer.presence.stored : undefined
  if (!twoCopies || stored?.kind !== 'recovered' || !hasTail(record)) return false
  if (twoCopies.formerWitness !== undefined) return false
  // The tail has only the empty epoch of the member that has given way.
  const hasGivenWay = other?.kind === 'recovered' && (stored.hasGivenWay || other.hasGivenWay)
  return !stored.isRestored && !hasGivenWay && record?.history === stored.history
}

/**
 * Whether this member has a restored backup that continues only by `force()`. Its peer's disk and a tail may
 * have later calls. Neither an empty disk nor the record refutes that, because a volume may not be mounted.
 */
export function isBackupHeld(state: StartingState): boolean {
  const { stored } = state
  return stored?.kind === 'recovered' && stored.isRestored === true && mayKeepTwoCopies(state)
}

/** Whether a starting peer has read its disk, and has found no log that it could continue or vote with. */
export function isPeerWithoutLog(state: StartingState): boolean {
  const [{ peer }, other] = [state, storedOfPeer(state)]
  const isStarting = peer?.condition === 'alive' && peer.presence.role === 'starting'
  return isStarting && other.kind !== 'recovering' && !isOwnLog(other)
}

/**
 * Whether only the peer's vote may elect this member, because a tail that this witness lacks may have later
 * calls. The vote proves that the peer's log has none, and that the peer has left a former witness too.
 */
export function needsVote(state: StartingState, self: MemberId): boolean {
  const { twoCopies, stored, peer, kept } = state
  if (stored?.kind !== 'recovered' || stored.isRestored) return false
  const other = storedOfPeer(state)
  const hasMoved = twoCopies?.formerWitness !== undefined
  const record = arbiterRecord(state)
  // A primary with one copy has written no tail, and may be unable to vote. The peer's log is enough for it.
  if (stored.isSolo) {
    const hasPeersLog = isOwnLog(other) && !(isVoteFileLost(state) && mayPeerBeFormer(state, self))
    const isUnproven = kept !== undefined && record === undefined && !hasPeersLog
    return isUnproven && mayHaveHandedOver(stored) && mayKeepTwoCopies(state)
  }
  const isRecorded =
    record?.history === stored.history || (record && isGrantForLog(record, stored, self))
  if (isOwnLog(other) && !mayPeerBeFormer(state, self)) {
    const areVoters = peer?.presence.hasTwoCopies === true && mayVote(stored) && mayVote(other)
    // Only a primary can have both members note an empty witness's folder.
    const isNewFolder = twoCopies !== undefined && kept === 'nothing'
    return (hasMoved || isNewFolder) && areVoters && !other.isSolo
  }
  return hasMoved || (kept !== undefined && !isRecorded && mayKeepTwoCopies(state))
}

/**
 * Whether this member has claimed the record from `log`, and so has replaced the tail. A force may have
 * come from another of its folders.
 */
export function isGrantForLog(record: ArbiterRecord, log: RecoveredState, self: MemberId): boolean {
  const { inSync, claim, epoch, folders } = record
  if (epoch <= log.epoch || (folders?.[self] ?? 0) > log.epoch) return false
  return Boolean(diskEpochOf(claim)) && inSync.every(({ member }) => member === self)
}

export function mayKeepTwoCopies({ twoCopies, peer }: State): boolean {
  return twoCopies !== undefined || peer?.presence.hasTwoCopies === true
}

/** Whether a disk has what its member has logged, rather than something that has replaced that. */
export function isOwnLog(stored: StoredState): stored is RecoveredState {
  return stored.kind === 'recovered' && !stored.isRestored && !stored.hasGivenWay
}

/** Whether a starting member waits because the records show a newer state than any disk has. */
export function lacksRecordedState(state: State, config: CoreConfig): boolean {
  if (state.role !== 'starting' || state.stored === undefined || usesTail(state)) return false
  const { stored, peer } = state
  const hasPeer = peer?.condition === 'alive' && peer.presence.role === 'starting'
  if (hasPeer && !isFromObserver(peer.presence)) return isNewerStateMissing(state, config)
  if (stored.kind === 'empty') return hasEarlierHistory(state, config)
  return stored.kind === 'recovered' && areDisksBehindRecords(state)
}

/** Whether the records show a newer state than either of two starting members has. */
function isNewerStateMissing(state: StartingState, config: CoreConfig): boolean {
  const [own, other] = [state.stored, state.peer?.presence.stored]
  const comparison = compareDisks(state, config)
  if (comparison === 'pending' || comparison === 'stuck') return false
  if (comparison === 'tie') return hasEarlierHistory(state, config)
  const [winner, loser] = comparison === 'wins' ? [own, other] : [other, own]
  if (winner?.kind !== 'recovered' || winner.isRestored) return false
  if (areDisksBehindRecords(state)) return true
  if (loser?.kind === 'unusable') return isBehindPosition(state, winner)
  if (loser !== undefined && loser.kind !== 'empty') return false
  // Its peer needed no claim to continue, and the arbiter may have been unreachable since.
  if (config.hasArbiter && loser !== undefined && winner.isClosed && !winner.isSolo) return true
  const loserId = comparison === 'wins' ? peerOf(config.self) : config.self
  const record = earlierArbiterRecord(state, config)
  if (record === undefined || record.epoch < winner.epoch) return false
  return record.inSync.every(({ member }) => member === loserId)
}

/** Whether two members without a usable state must wait instead of starting from `init()`. */
function hasEarlierHistory(state: StartingState, config: CoreConfig): boolean {
  const { stored, peer } = state
  const other = peer?.presence.stored
  const isPeerOutdated = other?.kind === 'empty' && peer?.presence.isBlank === false
  if (isPeerOutdated || state.outdated !== undefined) return true
  if (config.onLoss === 'go' || (stored === undefined && other === undefined)) return false
  // A member that has only heard of a first start reports the lost epoch 0.
  const least = unusedHistory(state, config.self) === undefined ? 0 : 1
  if ([stored, other].some((disk) => disk?.kind === 'empty' && (disk.lostEpoch ?? -1) >= least))
    return true
  return (
    (earlierRecords(state, config.self).folder ?? earlierArbiterRecord(state, config)) !== undefined
  )
}

/** The arbiter's record, unless it is a grant to one of the running members. */
function earlierArbiterRecord(state: StartingState, config: CoreConfig): PairRecord | undefined {
  const record = earlierRecords(state, config.self).arbiter
  const running = [config.incarnation, state.peer?.incarnation]
  return record?.inSync.every(({ incarnation }) => running.includes(incarnation))
    ? undefined
    : record
}

/** Whether a record names an epoch or a position that was on a disk, and no disk that is present reaches it. */
function areDisksBehindRecords(state: StartingState): boolean {
  const disks = [state.stored ?? empty, storedOfPeer(state)]
  const reached = disks.map((disk) => ('epoch' in disk ? disk.epoch : 0))
  const lost = disks.map((disk) => (disk.kind === 'empty' ? (disk.lostEpoch ?? 0) : 0))
  const recorded = diskEpochOf(arbiterRecord(state)?.claim ?? 0n) ?? 0
  if (Math.max(recorded, ...lost) > Math.max(...reached)) return true
  return disks.every((disk) => isBehindPosition(state, disk))
}

/** Whether the disk lacks frames that the arbiter knows to be committed. */
function isBehindPosition(state: StartingState, disk: StoredState): boolean {
  const record = arbiterRecord(state)
  if (record === undefined || ('epoch' in disk && disk.epoch > record.epoch)) return false
  return ('frames' in disk ? disk.frames : 0) < positionOf(record.claim)
}

/**
 * Whether a policy lets this member continue even if its peer has frames that it lacks. With an
 * arbiter, two solo logs show an old copy rather than a split brain, so `reunion` has no say.
 */
export function isOverriding(state: StartingState, config: CoreConfig): boolean {
  const [own, other] = [state.stored, storedOfPeer(state)]
  const isSplit =
    own?.kind === 'recovered' && other.kind === 'recovered' && isSplitBrain(own, other)
  return (isSplit && !config.hasArbiter) || config.onLoss === 'go'
}

/** A primary gives up its solo claim before it pairs, so a standby of the same epoch refutes it. */
function isOldCopy(one: RecoveredState, standby: RecoveredState): boolean {
  const isRefuted = one.isSolo && !standby.isSolo && one.frames <= standby.frames
  return isRefuted && one.areAccepted === true && standby.areAccepted === true
}

/** Whether the solo flag of `other` is one that its disk failed to withdraw before `own` joined. */
function outdates(
  state: StartingState,
  own: RecoveredState,
  other: RecoveredState,
  config: CoreConfig,
): boolean {
  const record = arbiterRecord(state)
  if (record === undefined || own.history !== other.history || own.frames < other.frames)
    return false
  if (own.isSolo) return isProvenAlone(state, own, config)
  // An old copy looks the same, and its member may have run alone since, as after a close of `own`.
  if (!other.isComplete || own.isClosed || record.epoch < own.epoch) return false
  if (record.inSync.every(({ member }) => member === config.self)) return true
  const isCurrent = record.epoch === own.epoch || isAbandoned(record, state.peer)
  return isCurrent && (diskEpochOf(record.claim) ?? 0) <= other.epoch
}

function isSplitBrain(own: RecoveredState, other: RecoveredState): boolean {
  return own.isSolo && other.isSolo && own.history === other.history
}

/** Whether `own` has every frame that an empty or unusable disk is known to have had and could give. */
function covers(own: RecoveredState, other: StoredState, holder: MemberId): boolean {
  if (own.hasGivenWay) return false
  // If both were in sync, only the last interval can be missing, and `hasEverything` allows for that.
  const isSameEpoch = 'isDamagedCopy' in other && own.epoch === other.epoch
  return (isSameEpoch && wasInSync(own, holder)) || reaches(own, other)
}

function reaches(own: RecoveredState, other: StoredState): boolean {
  if (other.kind !== 'unusable' || (own.isSolo && own.epoch >= other.epoch)) return true
  return (own.epoch - other.frameEpoch || own.frames - other.frames) >= 0
}

/** A joiner may acknowledge ahead of its disk, so a standby's log must say that it was in sync. */
function wasInSync(own: RecoveredState, member: MemberId): boolean {
  return own.areAccepted ?? wasPrimary(own, member)
}

function wasPrimary({ epoch }: RecoveredState, member: MemberId): boolean {
  return nextEpoch(epoch, member) === epoch + 2
}

/**
 * Whether `force()` may prefer this member's state to that of its starting peer, which will not
 * continue by itself: it is unusable, outdated or refused, or waits for an operator too.
 */
export function mayOverrulePeer(state: State, config: CoreConfig | undefined): boolean {
  const other = state.peer?.presence.stored
  if (state.role !== 'starting') return true
  if (config && other?.kind === 'recovered' && isPeerBehind(state, config)) return true
  const own = state.outdated ?? state.stored ?? empty
  // A peer that reports an empty disk here has an outdated state.
  if (other?.kind === 'unusable' || other?.kind === 'empty') return own.kind !== 'empty'
  if (other?.kind !== 'recovered') return false
  const needsPeersLog = isBackupHeld(state) || (config && needsVote(state, config.self))
  if (needsPeersLog && isPeerWithoutLog(state)) return true
  // The tail may be unusable, and no vote can replace it. The witness grants at most one claim.
  const lacksVote = state.twoCopies?.salvaged !== undefined || !state.peer?.presence.ballot
  const needsTail = isBackupHeld(state) || (usesTail(state) && lacksVote)
  if (needsTail && state.outage === undefined) return true
  if (own.kind !== 'empty' && areDisksBehindRecords(state)) return true
  return own.kind === 'recovered' ? isSplitBrain(own, other) : !reaches(other, own)
}

/** Whether a member may continue from `own` although its peer is absent. */
export function mayResumeAlone(
  state: StartingState,
  own: RecoveredState,
  config: CoreConfig,
): boolean {
  if (own.hasGivenWay) return false
  if (!config.hasArbiter && config.onLoss === 'go') return true
  const isRecordLost = state.kept !== undefined && arbiterRecord(state) === undefined
  if (isRecordLost && mayHaveHandedOver(own)) return false
  return isProvenAlone(state, own, config) || isPermitted(state, own, config)
}

/**
 * Whether the former process was in sync until its end, so that this one may claim in its place. Its
 * permit has kept the peer from continuing without a claim, which the arbiter's record would show.
 */
export function isPermitted(
  state: StartingState,
  own: RecoveredState,
  { self }: CoreConfig,
): boolean {
  const { permit } = state
  const record = arbiterRecord(state)
  if (permit?.kind !== 'claim' || permit.isRevoked || permit.epoch === 0) return false
  // A torn write can leave this member's next epoch in the log without its solo flag.
  const isTorn = permit.epoch < own.epoch && wasPrimary(own, self)
  if (permit.epoch !== own.epoch && !isTorn) return false
  const isWhole = own.isComplete && !own.isRestored && wasInSync(own, self)
  if (!isWhole || record?.history !== own.history || isOutdatedByRecords(state, own)) return false
  if (record.epoch < permit.epoch || (state.peer?.presence.epoch ?? 0) > own.epoch) return false
  // A later epoch must be a hand-over or this member's grant. The log shows nothing accepted in it.
  const isOwn = ({ member }: InSyncMember) => member === self
  const isCurrent =
    record.epoch === permit.epoch || (!isTorn && diskEpochOf(record.claim) === own.epoch)
  return isCurrent ? record.inSync.some(isOwn) : record.inSync.every(isOwn)
}

/**
 * A later epoch without this member, wherever it is recorded, outdates the claim of its log. So does
 * a later epoch that was on its disk, which must then be an old copy.
 */
function isProvenAlone(state: StartingState, own: RecoveredState, { self }: CoreConfig): boolean {
  const agrees = (record: PairRecord | undefined) =>
    record === undefined ||
    record.epoch < own.epoch ||
    record.inSync.every(({ member }) => member === self)
  const isPeerOlder = (state.peer?.presence.epoch ?? 0) <= own.epoch
  if (!own.isSolo || !isPeerOlder || isOutdatedByRecords(state, own)) return false
  return agrees(state.record) && agrees(arbiterRecord(state))
}

function isOutdatedByRecords(state: StartingState, own: RecoveredState): boolean {
  return areDisksBehindRecords(state) || isBehindPosition(state, own)
}

/**
 * Whether a member with an empty disk may begin a history although its peer is absent. An empty disk
 * proves nothing: it may be a replacement, or not mounted.
 */
export function mayBeginEmpty(state: StartingState, config: CoreConfig): boolean {
  const { peer, twoCopies } = state
  // The witness's disk may be missing too, and a new history would replace its tail.
  if (twoCopies) return false
  if (peer?.condition === 'alive' && isFromObserver(peer.presence)) {
    return !hasEarlierHistory(state, config)
  }
  if (!config.hasArbiter) return config.onLoss === 'go'
  const { folder, arbiter } = earlierRecords(state, config.self)
  return (folder ?? arbiter) === undefined
}

/** Whether the arbiter may have made the peer primary, and its heartbeats do not show that yet. */
export function isPeerGranted(state: StartingState): boolean {
  const { peer } = state
  const record = arbiterRecord(state)
  // A record that is lost would not show the grant.
  if (peer?.presence.claimed) return true
  if (record === undefined || isAbandoned(record, peer) || hasPeerGivenWay(state)) return false
  return record.inSync.every(({ incarnation }) => incarnation === peer?.incarnation)
}

/** Whether `own` has everything that either member accepted or sent. */
export function hasEverything(
  state: StartingState,
  own: RecoveredState,
  config: CoreConfig,
): boolean {
  const other = storedOfPeer(state)
  if (!own.isComplete) return false
  // Its disk is an old copy, but the arbiter had no later epoch when it let that one continue.
  if (hasPeerGivenWay(state))
    return own.isSolo || (config.hasArbiter && state.peer?.presence.history === own.history)
  if (other.kind === 'recovered' && other.isSolo) return outdates(state, own, other, config)
  if (isProvenAlone(state, own, config) || isPermitted(state, own, config)) return true
  // A peer that was closed before an epoch in which it was primary is an old copy.
  const isEarlier = other.kind === 'recovered' && other.isClosed && other.epoch < own.epoch
  const isOld = isEarlier && !wasPrimary(own, config.self)
  return 'isComplete' in other && other.isComplete && !isOld
}

/** Whether this member was the last primary, so that its peer sent nothing afterwards. */
export function wasLastPrimary(
  state: StartingState,
  own: RecoveredState,
  config: CoreConfig,
): boolean {
  return wasPrimary(own, config.self) && (state.peer?.presence.epoch ?? 0) <= own.epoch
}

function hasPeerGivenWay(state: StartingState): boolean {
  return 'hasGivenWay' in storedOfPeer(state)
}

/** A report counts only while its sender is alive. It may have become primary since. */
export function storedOfPeer({ peer }: StartingState): StoredState {
  return (peer?.condition === 'alive' ? peer.presence.stored : undefined) ?? empty
}
