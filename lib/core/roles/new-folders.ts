/**
 * Before a party with two copies may work with a new folder, both other parties store the epoch that its
 * former folder lacks (docs/PROTOCOL.md#former-folders). The primary decides, and each member adopts later values from the other.
 */

import { type Epoch, type Incarnation, peerOf } from '../../util/branded.js'
import {
  areSameFolders,
  type FolderEpochs,
  laterFolders,
  lostFolderEpochs,
  noFolderEpochs,
  witnessEpochOf,
} from '../../util/folder-epochs.js'
import { arbiterRecord, claim, mayClaim, needsSecondDisk, readIfUnknown } from '../claims.js'
import type { Effect, Transition } from '../effect.js'
import type { Event } from '../event.js'
import { foldersOf, isFormerRecord, isNewFolder } from '../former-folders.js'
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

/** Call after every event. */
export function noteFolders(state: State, config: CoreConfig): Transition<State> {
  if (state.twoCopies === undefined) return stay(state)
  if (state.role === 'primary') return storeFolders(state, foldersOfPrimary(state, config))
  if (state.role !== 'loading' && state.role !== 'standby') return stay(state)
  return storeFolders(state, foldersOfFollower(state))
}

/** Its own folder may have replaced another while it had one copy, so it begins with its present epoch. */
function foldersOfPrimary(state: PrimaryState, { self }: CoreConfig): FolderEpochs {
  const { peer, history, epoch, diskEpoch } = state
  const [own, record] = [foldersOf(state), arbiterRecord(state)]
  const isCurrent = record?.history === history && record.epoch <= epoch
  const recorded = isCurrent
    ? { ...noFolderEpochs, ...record.folders, witness: witnessEpochOf(record) }
    : undefined
  const announced = peer?.presence.role === 'primary' ? undefined : peer?.presence.folders
  const known = upTo(epoch, laterFolders(laterFolders(own, recorded), announced))
  return own[self] > 0 ? known : { ...known, [self]: diskEpoch === epoch ? epoch : 0 }
}

function foldersOfFollower(state: LoadingState | StandbyState): FolderEpochs {
  const { peer, primary } = state
  if (peer?.incarnation !== primary || peer.presence.role !== 'primary') return foldersOf(state)
  const { hasTwoCopies, epoch, folders } = peer.presence
  return hasTwoCopies ? upTo(epoch, laterFolders(foldersOf(state), folders)) : noFolderEpochs
}

/** A force with a slow clock can begin an epoch below those that the peer remembers. */
function upTo(epoch: number, { a, b, witness }: FolderEpochs): FolderEpochs {
  return { a: Math.min(a, epoch), b: Math.min(b, epoch), witness }
}

export function storeFolders<Of extends State>(state: Of, folders: FolderEpochs): Transition<Of> {
  const known = foldersOf(state)
  if (state.twoCopies === undefined || areSameFolders(known, folders)) return stay(state)
  // The record that a follower has read may be a former one now, or no longer.
  const isDue = state.role !== 'primary' && known.witness !== folders.witness
  const reread: Effect[] = isDue ? [{ type: 'read-arbiter' }] : []
  const next = { ...state, twoCopies: { ...state.twoCopies, folders } }
  return go(next, { type: 'store-folders', folders }, ...reread)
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
  if (twoCopies?.formerWitness === undefined || isWitnessKnown(own.witness)) return stay(state)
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
  const { twoCopies } = state
  return stay(twoCopies ? { ...state, twoCopies: { ...twoCopies, storedFolders } } : state)
}

function doBothKeepTwoCopies({ twoCopies, peer }: State): boolean {
  return twoCopies !== undefined && peer?.presence.hasTwoCopies === true
}

/**
 * Whether the disks of both members have what the primary knows. A joiner whose log is no earlier than
 * any folder needs no repair of a damaged vote file: if that can be read after all, it has the values.
 */
function areFoldersStored(
  state: PrimaryState,
  { logEpoch = 0, isFirstJoin }: Joiner = {},
): boolean {
  const known = foldersOf(state)
  const isUsual = !isFirstJoin && logEpoch >= Math.max(...Object.values(known))
  const stored = [state.twoCopies?.storedFolders ?? noFolderEpochs, state.peer?.presence.folders]
  return stored.every(
    (each) => areSameFolders(each, known) || (isUsual && areSameFolders(each, lostFolderEpochs)),
  )
}

/** Undefined if the transfer to `joiner` may begin. Otherwise the step that leads to that. */
export function admitFolder(
  state: PrimaryState,
  joiner: Incarnation,
  event: Event,
  config: CoreConfig,
): Transition<State> | undefined {
  const brought: Joiner = { ...state.peer?.presence }
  if (!doBothKeepTwoCopies(state)) {
    if (!needsSecondDisk(state)) return undefined
    if (brought.logEpoch === undefined) return stay(state)
    // Once it has this primary's log, the joiner can confirm it.
    return mayPeerVouch(state, config) ? undefined : claimFolder(state, joiner, event, config)
  }
  const folders = foldersOf(state)
  if (brought.logEpoch === undefined || folders[config.self] === 0) return stay(state)
  if (!isNewFolder(brought, folders[peerOf(config.self)]) || state.admitted === joiner)
    return areFoldersStored(state, brought) ? undefined : stay(state)
  return claimFolder(state, joiner, event, config)
}

/** The grant also proves that no other folder of the joiner has replaced this primary. */
function claimFolder(
  state: PrimaryState,
  joiner: Incarnation,
  event: Event,
  config: CoreConfig,
): Transition<State> {
  if (!mayClaim(state, config)) return readIfUnknown(state)
  const record = recordOf(state.history, nextOwnEpoch(state, config), config)
  return claim(state, { type: 'go-solo', admits: joiner }, record, event)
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
