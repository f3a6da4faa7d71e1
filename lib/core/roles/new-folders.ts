/**
 * Before a party may work with a new folder, the others store the epoch that its former folder lacks
 * (docs/PROTOCOL.md#former-folders). The primary decides, and each member adopts later values from the other.
 * The rules apply while either member has two copies.
 */

import { type Epoch, type Incarnation, millis, peerOf } from '../../util/branded.js'
import {
  areSameFolders,
  type FolderEpochs,
  laterFolders,
  lostFolderEpochs,
  noFolderEpochs,
  witnessEpochOf,
} from '../../util/folder-epochs.js'
import { arbiterRecord, claim, mayClaim, readIfUnknown } from '../claims.js'
import { mayKeepTwoCopies } from '../cold-start.js'
import type { Effect, Transition } from '../effect.js'
import type { Event } from '../event.js'
import {
  doBothKeepTwoCopies,
  foldersOf,
  isFormerRecord,
  isNewFolder,
  settledFolders,
} from '../former-folders.js'
import type {
  CoreConfig,
  Joiner,
  LoadingState,
  PrimaryState,
  RecoveredState,
  StandbyState,
  StartingState,
  State,
  Voter,
} from '../state.js'
import { chain, go, nextOwnEpoch, recordOf, stay } from '../transition.js'

/** Each replacement of the witness's folder puts its epoch one further above that of the logs. */
const maxWitnessLead = 1_000

/** A primary whose disk fails needs its joiner most, and one with one copy can take over from memory. */
const diskPatience: Effect = { type: 'set-timer', name: 'folders', delay: millis(1_000) }

/** A primary with one copy restores a lost record without a new folder epoch. */
const unknownWitness = { witness: 0 }

/** Call after every event. */
export function noteFolders(state: State, config: CoreConfig): Transition<State> {
  if (state.role !== 'primary' && state.role !== 'loading' && state.role !== 'standby')
    return stay(state)
  if (!mayKeepTwoCopies(state)) {
    // Members that both have one copy replace a folder without noting it.
    const isAlone = state.role === 'primary' && state.mirror === undefined
    return isAlone ? stay(state) : storeFolders(state, noFolderEpochs)
  }
  const folders =
    state.role === 'primary' ? foldersOfPrimary(state, config) : foldersOfFollower(state)
  return storeFolders<State>(state, folders)
}

/** Its own folder may have replaced another while both had one copy, so it begins with its present epoch. */
function foldersOfPrimary(state: PrimaryState, { self }: CoreConfig): FolderEpochs {
  const { peer, history, epoch, diskEpoch, twoCopies } = state
  const [own, record] = [foldersOf(state), arbiterRecord(state)]
  const isCurrent = record?.history === history && record.epoch <= epoch
  const recorded = isCurrent
    ? { ...noFolderEpochs, ...record.folders, witness: witnessEpochOf(record) }
    : undefined
  const announced = peer?.presence.role === 'primary' ? undefined : peer?.presence.folders
  const known = upTo(epoch, laterFolders(laterFolders(own, recorded), announced))
  const first = own[self] === 0 && { [self]: diskEpoch === epoch ? epoch : 0 }
  return { ...known, ...first, ...(!twoCopies && unknownWitness) }
}

function foldersOfFollower(state: LoadingState | StandbyState): FolderEpochs {
  const { peer, primary } = state
  if (peer?.incarnation !== primary || peer.presence.role !== 'primary') return foldersOf(state)
  const { hasTwoCopies, epoch, folders } = peer.presence
  const known = upTo(epoch, laterFolders(foldersOf(state), folders))
  return hasTwoCopies ? known : { ...known, ...unknownWitness }
}

/** A force with a slow clock can begin an epoch below those that the peer remembers. */
function upTo(epoch: number, { a, b, witness }: FolderEpochs): FolderEpochs {
  return { a: Math.min(a, epoch), b: Math.min(b, epoch), witness }
}

export function storeFolders<Of extends State>(state: Of, folders: FolderEpochs): Transition<Of> {
  const known = foldersOf(state)
  if (areSameFolders(known, folders)) return stay(state)
  // The record that a follower has read may be a former one now, or no longer.
  const isDue = state.twoCopies && state.role !== 'primary' && known.witness !== folders.witness
  const reread: Effect[] = isDue ? [{ type: 'read-arbiter' }] : []
  return go({ ...state, folders }, { type: 'store-folders', folders }, ...reread, diskPatience)
}

/**
 * Call when a vote elects this member for `epoch`. Without its vote file, it would count any folder of the
 * witness. If the voter does not know the present one either, that must be admitted as a new one.
 */
export function learnFolders(
  state: StartingState & { readonly stored: RecoveredState },
  { witnessEpoch, log }: Voter,
  epoch: Epoch,
  { self }: CoreConfig,
): Transition<StartingState> {
  const [{ twoCopies, stored }, own, record] = [state, foldersOf(state), arbiterRecord(state)]
  // With one copy, it may have missed the last value.
  const isCurrent = isWitnessKnown(own.witness) && own.witness >= witnessEpoch
  if (twoCopies?.formerWitness === undefined || isCurrent) return stay(state)
  const recorded = record?.history === stored.history ? record : undefined
  const isKnown = isWitnessKnown(witnessEpoch)
  // The option is being turned on, so no file was lost.
  if (!isKnown && recorded && !recorded.folders && recorded.epoch >= stored.epoch)
    return stay(state)
  // The next start must count the voter's folder without the record, which may be hidden then.
  const peer = peerOf(self)
  const voter = own[peer] || recorded?.folders?.[peer] || (isKnown ? 0 : log.epoch)
  const witness = isKnown ? witnessEpoch : epoch + maxWitnessLead
  return chain(storeFolders(state, { ...own, [peer]: voter, witness }), (next) =>
    stay(record && isFormerRecord(next, record) ? { ...next, kept: undefined } : next),
  )
}

/** False after the loss of a vote file, until the member has learned the value again. */
function isWitnessKnown(folderEpoch: number): boolean {
  return folderEpoch > lostFolderEpochs.witness
}

export function onFoldersStored(state: State, storedFolders: FolderEpochs): Transition<State> {
  return stay(state.role === 'stopped' ? state : { ...state, storedFolders })
}

export function onFoldersOverdue(state: State): Transition<State> {
  if (state.role === 'stopped' || areSameFolders(state.folders, state.storedFolders))
    return stay(state)
  return go(state, { type: 'bypass-folders' }, diskPatience)
}

export function onFoldersBypassed(state: State): Transition<State> {
  return stay(state.role === 'stopped' ? state : { ...state, bypassedFolders: foldersOf(state) })
}

/**
 * Whether the disks of both members have what the primary knows. A joiner whose log is no earlier than
 * any folder needs no repair of a damaged vote file: if that can be read after all, it has the values.
 */
export function areFoldersStored(
  state: PrimaryState,
  { logEpoch = 0, isFirstJoin }: Joiner = {},
): boolean {
  const known = foldersOf(state)
  const isUsual = !isFirstJoin && logEpoch >= Math.max(...Object.values(known))
  const stored = [settledFolders(state), state.peer?.presence.folders]
  // A primary with one copy may lack its own value, which its joiner still has.
  const has = (each?: FolderEpochs) =>
    areSameFolders(each, state.twoCopies ? known : laterFolders(known, each))
  return stored.every((each) => has(each) || (isUsual && areSameFolders(each, lostFolderEpochs)))
}

/** Undefined if the transfer to `joiner` may begin. Otherwise the step that leads to that. */
export function admitFolder(
  state: PrimaryState,
  joiner: Incarnation,
  event: Event,
  config: CoreConfig,
): Transition<State> | undefined {
  if (!mayKeepTwoCopies(state)) return undefined
  const [brought, folders]: [Joiner, FolderEpochs] = [{ ...state.peer?.presence }, foldersOf(state)]
  const isOwnNoted = folders[config.self] > 0 || !state.twoCopies
  if (brought.logEpoch === undefined || !isOwnNoted) return stay(state)
  if (!isNewFolder(brought, folders[peerOf(config.self)]) || state.admitted === joiner)
    return areFoldersStored(state, brought) ? undefined : stay(state)
  // The grant also proves that no other folder of the joiner has replaced this primary.
  if (!mayClaim(state, config)) return readIfUnknown(state)
  const record = recordOf(state.history, nextOwnEpoch(state, config), config)
  // Without a folder epoch, nothing speaks against its log, and only that could confirm this primary.
  const isUnnoted = folders[peerOf(config.self)] === 0 && brought.logEpoch > 0
  const countsLog = isUnnoted && state.twoCopies?.sharedHistory === state.history
  return claim(
    state,
    { type: 'go-solo', admits: joiner, ...(countsLog && { countsLog }) },
    record,
    event,
  )
}

/** Call once the primary has entered the epoch that it has claimed for `admitted`. */
export function onAdmitted(
  from: PrimaryState,
  admitted: Incarnation,
  config: CoreConfig,
): Transition<PrimaryState> {
  const state = { ...from, admitted }
  // With two copies, it takes the folder epochs from the record.
  return state.twoCopies ? stay(state) : notePeerFolder(state, config)
}

/** Undefined if pairing may begin. Call when the follower's disk has this epoch. */
export function noteFirstFolder(
  state: PrimaryState,
  config: CoreConfig,
): Transition<PrimaryState> | undefined {
  if (!state.twoCopies || foldersOf(state)[peerOf(config.self)] > 0) return undefined
  return notePeerFolder({ ...state, awaitsFolders: true }, config)
}

function notePeerFolder(state: PrimaryState, { self }: CoreConfig): Transition<PrimaryState> {
  return storeFolders(state, { ...foldersOf(state), [peerOf(self)]: state.epoch })
}

/** A joiner with a former folder may have replaced this primary from its later one. */
export function mayPeerVouch(state: PrimaryState, { self }: CoreConfig): boolean {
  const { peer, admitted } = state
  const { logEpoch = Number.POSITIVE_INFINITY, hasTwoCopies } = { ...peer?.presence }
  // With two copies, a member without a log follows only a primary that the record confirms.
  const least = Math.max(foldersOf(state)[peerOf(self)], hasTwoCopies ? 0 : 1)
  return logEpoch >= least || admitted === peer?.incarnation
}

/** Undefined if the primary may restore the record. Otherwise the step that leads to that. */
export function admitWitnessFolder(state: PrimaryState): Transition<PrimaryState> | undefined {
  const { repair, highest } = state
  if (repair === undefined || !doBothKeepTwoCopies(state)) return undefined
  if (repair.hasNewFolder) return areFoldersStored(state) ? undefined : stay(state)
  const folders = foldersOf(state)
  const witness = Math.max(folders.witness, highest, repair.epoch) + 1
  const next: PrimaryState = { ...state, repair: { ...repair, hasNewFolder: true } }
  return storeFolders(next, { ...folders, witness })
}
