/**
 * Before a party with two copies may work with a new folder, both other parties store the epoch that its
 * former folder lacks (docs/PROTOCOL.md#former-folders). The primary decides, and its follower adopts that.
 */

import { type Incarnation, peerOf } from '../../util/branded.js'
import {
  areSameFolders,
  type FolderEpochs,
  noFolderEpochs,
  witnessEpochOf,
} from '../../util/folder-epochs.js'
import { arbiterRecord, claim, mayClaim, readIfUnknown } from '../claims.js'
import type { Effect, Transition } from '../effect.js'
import type { Event } from '../event.js'
import { foldersOf } from '../former-folders.js'
import type { CoreConfig, LoadingState, PrimaryState, StandbyState, State } from '../state.js'
import { go, nextOwnEpoch, recordOf, stay } from '../transition.js'

/** Call after every event. */
export function noteFolders(state: State): Transition<State> {
  if (state.role === 'primary') return storeFolders(state, recordedFolders(state))
  if (state.role !== 'loading' && state.role !== 'standby') return stay(state)
  return storeFolders(state, announcedFolders(state))
}

function recordedFolders(state: PrimaryState): FolderEpochs {
  const [own, record] = [foldersOf(state), arbiterRecord(state)]
  if (record?.history !== state.history || record.epoch > state.epoch) return own
  const { a, b } = record.folders ?? noFolderEpochs
  const witness = Math.max(own.witness, witnessEpochOf(record))
  return { a: Math.max(own.a, a), b: Math.max(own.b, b), witness }
}

function announcedFolders(state: LoadingState | StandbyState): FolderEpochs {
  const { peer, primary } = state
  if (peer?.incarnation !== primary || peer.presence.role !== 'primary') return foldersOf(state)
  if (!peer.presence.hasTwoCopies) return noFolderEpochs
  return peer.presence.folders ?? foldersOf(state)
}

function storeFolders<Of extends State>(state: Of, folders: FolderEpochs): Transition<Of> {
  const known = foldersOf(state)
  if (state.twoCopies === undefined || areSameFolders(known, folders)) return stay(state)
  // The record that a follower has read may be a former one now, or no longer.
  const isDue = state.role !== 'primary' && known.witness !== folders.witness
  const reread: Effect[] = isDue ? [{ type: 'read-arbiter' }] : []
  const next = { ...state, twoCopies: { ...state.twoCopies, folders } }
  return go(next, { type: 'store-folders', folders }, ...reread)
}

export function onFoldersStored(state: State, storedFolders: FolderEpochs): Transition<State> {
  const { twoCopies } = state
  return stay(twoCopies ? { ...state, twoCopies: { ...twoCopies, storedFolders } } : state)
}

function doBothKeepTwoCopies({ twoCopies, peer }: State): boolean {
  return twoCopies !== undefined && peer?.presence.hasTwoCopies === true
}

/** Whether the disks of both members have what the primary knows. */
function areFoldersStored(state: PrimaryState): boolean {
  const stored = [state.twoCopies?.storedFolders ?? noFolderEpochs, state.peer?.presence.folders]
  return stored.every((folders) => areSameFolders(folders, foldersOf(state)))
}

/** Undefined if the transfer to `joiner` may begin. Otherwise the step that leads to that. */
export function admitFolder(
  state: PrimaryState,
  joiner: Incarnation,
  event: Event,
  config: CoreConfig,
): Transition<State> | undefined {
  if (!doBothKeepTwoCopies(state)) return undefined
  const logEpoch = state.peer?.presence.logEpoch
  if (logEpoch === undefined) return stay(state)
  const isCurrent = logEpoch > 0 && logEpoch >= foldersOf(state)[peerOf(config.self)]
  if (isCurrent || state.admitted === joiner)
    return areFoldersStored(state) ? undefined : stay(state)
  if (!mayClaim(state, config)) return readIfUnknown(state)
  const record = recordOf(state.history, nextOwnEpoch(state, config), config)
  return claim(state, { type: 'go-solo', admits: joiner }, record, event)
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
