/**
 * Recognizes a folder that has returned after its party has worked with another one, such as a volume that
 * was not mounted (docs/PROTOCOL.md#former-folders). `roles/new-folders.ts` stores the evidence.
 */

import { epochOf, type MemberId, nextEpoch, peerOf } from '../util/branded.js'
import {
  areSameFolders,
  type FolderEpochs,
  laterFolders,
  lostFolderEpochs,
  noFolderEpochs,
  witnessEpochOf,
} from '../util/folder-epochs.js'
import type { Event } from './event.js'
import type {
  ArbiterRecord,
  CoreConfig,
  Joiner,
  RecoveredState,
  StartingState,
  State,
  StoredState,
} from './state.js'

type Heard = Pick<Extract<Event, { type: 'heard' }>, 'presence'>

export function foldersOf({ folders }: State): FolderEpochs {
  return folders ?? noFolderEpochs
}

export function doBothKeepTwoCopies({ twoCopies, peer }: State): boolean {
  return twoCopies !== undefined && peer?.presence.hasTwoCopies === true
}

/** The folder epochs that no join has to wait for any more. */
export function settledFolders(state: State): FolderEpochs {
  const { folders, storedFolders = noFolderEpochs, bypassedFolders } = state
  const isBypassed = folders && areSameFolders(folders, bypassedFolders)
  return isBypassed && !doBothKeepTwoCopies(state) ? folders : storedFolders
}

export function isFormerRecord(state: State, record: ArbiterRecord): boolean {
  return witnessEpochOf(record) < foldersOf(state).witness
}

/** A restored backup has rules of its own. */
function isFormerLog(stored: StoredState | undefined, folderEpoch: number): boolean {
  return stored?.kind === 'recovered' && !stored.isRestored && stored.epoch < folderEpoch
}

/** Normalizes a heartbeat: a peer's former folder proves as little as an empty one. */
export function discountFormerPeer<Of extends Heard>(heard: Of, state: State, self: MemberId): Of {
  const { ballot: _, ...presence } = heard.presence
  if (!state.twoCopies && !presence.hasTwoCopies) return heard
  const logged = state.role === 'starting' ? state.loggedFolders : undefined
  const folders = laterFolders(foldersOf(state), logged)
  if (!isFormerLog(presence.stored, folders[peerOf(self)])) return heard
  return { ...heard, presence: { ...presence, stored: { kind: 'empty' } } }
}

/**
 * For a member that lacks the peer's folder epoch, because it has lost its vote file or the option is only being
 * turned on. The record has that too. Otherwise it is known only to be no later than this member's last epoch.
 */
export function mayPeerBeFormer(state: State, self: MemberId): boolean {
  const [{ twoCopies, kept }, peer] = [state, peerOf(self)]
  const { hasTwoCopies, stored: other } = { ...state.peer?.presence }
  const hasNotedNothing = twoCopies?.formerWitness !== undefined || foldersOf(state)[self] === 0
  const isUnknown = twoCopies ? hasNotedNothing : hasTwoCopies
  const own = state.role === 'starting' ? state.stored : state
  if (!isUnknown || foldersOf(state)[peer] > 0 || !own || !('history' in own)) return false
  if (typeof kept === 'object' && kept.history === own.history)
    return isFormerLog(other, kept.folders?.[peer] ?? 0)
  const isInDoubt = 'isSolo' in own && mayHaveHandedOver(own) && isVoteFileLost(state)
  if (!twoCopies && 'isSolo' in own && own.isSolo && !isInDoubt) return false
  // Without the option, a primary may fill two folders in one epoch, of which only the last is in sync.
  const wasPrimary = nextEpoch(own.epoch, self) === own.epoch + 2
  const isJoiner = !twoCopies && wasPrimary && other?.kind === 'recovered' && !other.areAccepted
  return isFormerLog(other, own.epoch + Number(isJoiner))
}

export function isVoteFileLost(state: State): boolean {
  return areSameFolders(state.folders, lostFolderEpochs)
}

/** Only the record would show that the peer has taken over from a disk that still says solo. */
export function mayHaveHandedOver({ isComplete, isClosed }: RecoveredState): boolean {
  return isComplete && !isClosed
}

/** Whether the witness's record shows that this member has since worked with another folder. */
export function hasFormerFolder({ kept, stored }: StartingState, self: MemberId): boolean {
  if (typeof kept !== 'object' || stored?.kind !== 'recovered') return false
  return kept.history === stored.history && isFormerLog(stored, kept.folders?.[self] ?? 0)
}

/** Like a damaged log, it then neither votes nor claims, and fetches the tail only for a force. */
export function discountFormerLog(state: State, { self }: CoreConfig): State {
  if (state.role !== 'starting' || state.stored?.kind !== 'recovered') return state
  const { twoCopies, stored } = state
  if (!twoCopies || twoCopies.salvaged || !hasFormerFolder(state, self)) return state
  const { epoch, frames } = stored
  const end = { epoch, frames, frameEpoch: epochOf(2 ** 48 - 1), isComplete: false }
  const salvaged = { kind: 'unusable', ...end, isSalvageable: true, isFormer: true } as const
  return { ...state, twoCopies: { ...twoCopies, salvaged } }
}

/** Whether a joiner needs a new folder epoch, and so the witness. */
export function isNewFolder({ logEpoch, isFirstJoin }: Joiner, folderEpoch: number): boolean {
  if (logEpoch === undefined) return false
  return isFirstJoin === true || folderEpoch === 0 || logEpoch < folderEpoch
}

/** What a member that begins to load says about its folder. */
export function joinerOf(state: State): Joiner & { readonly logEpoch: number } {
  // Nobody has noted a folder that was replaced before either member had two copies.
  const isUnnoted = state.role === 'starting' && state.folders === undefined
  const isFirstJoin = isUnnoted || (state.role === 'loading' && state.isFirstJoin)
  return { logEpoch: logEpochOf(state), ...(isFirstJoin && { isFirstJoin }) }
}

function logEpochOf(state: State): number {
  if (state.role === 'loading') return state.logEpoch ?? state.epoch
  if (state.role !== 'starting') return state.epoch
  const { stored, twoCopies, peer } = state
  // The epochs of another history say nothing about the folder.
  const { isHistoryShared, hasTwoCopies, history } = { ...peer?.presence }
  const needsSameHistory = isHistoryShared || !hasTwoCopies
  if (needsSameHistory && stored?.kind === 'recovered' && stored.history !== history) return 0
  return stored?.kind === 'recovered' && !stored.isRestored && !twoCopies?.salvaged
    ? stored.epoch
    : 0
}
