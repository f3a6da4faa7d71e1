import type { HistoryId } from './branded.js'

/**
 * With two copies, the epoch in which each party's folder has replaced its former one, or 0
 * (docs/PROTOCOL.md#former-folders). A log or record from before that may lack committed frames.
 */
export interface FolderEpochs {
  readonly a: number
  readonly b: number
  readonly witness: number
}

/** What a log has in place of an outdated vote file. */
export interface LoggedFolders {
  readonly folders: FolderEpochs
  /** The shared history. */
  readonly history: HistoryId | undefined
}

export const noFolderEpochs: FolderEpochs = { a: 0, b: 0, witness: 0 }

/** Stands in for a damaged vote file. It is below all real epochs too, but heartbeats can tell it apart. */
export const lostFolderEpochs: FolderEpochs = { a: 0, b: 0, witness: 1 }

/** The order in every format. */
export const folderParties = ['a', 'b', 'witness'] as const

/** `read` gets the index in `folderParties`. */
export function readFolderEpochs(read: (index: number) => number): FolderEpochs {
  return { a: read(0), b: read(1), witness: read(2) }
}

export function areSameFolders(
  one: FolderEpochs | undefined,
  other: FolderEpochs | undefined,
): boolean {
  return folderParties.every((party) => one?.[party] === other?.[party])
}

export function laterFolders(one: FolderEpochs, other: FolderEpochs | undefined): FolderEpochs {
  const later = (party: keyof FolderEpochs) => Math.max(one[party], other?.[party] ?? 0)
  return { a: later('a'), b: later('b'), witness: later('witness') }
}

/** The epoch of the witness's folder that has `record`. Members with one copy write none. */
export function witnessEpochOf(record: {
  readonly epoch: number
  readonly folders?: FolderEpochs
}): number {
  return record.folders?.witness ?? record.epoch
}
