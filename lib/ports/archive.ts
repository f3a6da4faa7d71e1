/** The store under an archive, and what a member and its archiver tell each other. Types only. */

import type { LogPosition } from '../wire/storage-entries.js'

/** An object, or a folder, which has zeros. */
export interface ListedObject {
  readonly name: string
  readonly bytes: number
  /** In Unix milliseconds on the store's clock. */
  readonly modifiedAt: number
}

/** A folder or a bucket. Keys are relative to `url`. No error has credentials in its message. */
export interface ObjectStore {
  readonly url: string
  /** Stores the whole object durably. An object that has this key already stays as it is. */
  put(key: string, bytes: Uint8Array): Promise<void>
  /** Resolves with undefined if the object is missing. */
  get(key: string): Promise<Uint8Array | undefined>
  /** All that is directly in `folder`, in any order. `folder` is empty or ends with a slash. */
  list(folder: string): Promise<readonly ListedObject[]>
  /** Does nothing if the object is missing. */
  remove(key: string): Promise<void>
}

/** A snapshot or a log, as far as it is on the disk. */
export interface StoredFile {
  readonly no: number
  readonly path: string
  /** See `FileStats`. */
  readonly id: string
  readonly bytes: number
  /** That of a snapshot, or where a log begins. */
  readonly position: LogPosition
}

/** A time in which one member is primary in one history, and its log is not replaced. */
export interface Term {
  /** In pair time. */
  readonly startedAt: number
  /** The frames since `init()` at that time. */
  readonly startFrames: number
  readonly history: string
  /** See `Replica`. */
  readonly origin: string
  readonly formerFrames: number
  readonly epochs: readonly { readonly epoch: number; readonly at: number }[]
  /** The frames since `init()` that have been committed. */
  readonly committed: number
  /** Its history has begun with a restored backup. */
  readonly isRestored?: true | undefined
}

/** The clean stop of a primary. */
export interface Closing {
  /** In pair time. */
  readonly at: number
  /** It had no standby, so nobody has continued. */
  readonly isSolo: boolean
}

export interface TermEnd {
  readonly closing?: Closing | undefined
  /** The member follows its peer. */
  readonly hasYielded?: true | undefined
}

/** What there is to archive. */
export interface TermFiles {
  /** Rises with each of these objects. */
  readonly updateNo: number
  readonly termNo: number
  readonly term: Term
  /** Undefined if it is damaged, or `logs` do not continue it. */
  readonly snapshot: StoredFile | undefined
  /** Each continues the one before. */
  readonly logs: readonly StoredFile[]
  /** The term has ended. */
  readonly isLast: boolean
  /** Why it has ended, if that is worth a note. */
  readonly end?: TermEnd | undefined
  /** The files are being replaced, and only fill the gap before the snapshot of the next term. */
  readonly isBridge: boolean
}

/** How far the latest term is archived. Times are in pair time. */
export interface TermProgress {
  readonly termNo: number
  /** The frames since `init()` that can be restored; undefined without a snapshot to start from. */
  readonly frames?: number | undefined
  readonly newestAt?: number | undefined
  readonly oldestAt?: number | undefined
  readonly gaps?: number | undefined
  /** The archive's snapshot is old, and the member has no newer one. */
  readonly wantsSnapshot: boolean
  /** One of the member's files cannot be read. */
  readonly suspectsDamage: boolean
  /** Names the last object that the archive was found to lack. */
  readonly damage?: string | undefined
}

/** What a member wants to know of the archive at its URL. */
export interface ArchiveCheck {
  /** The ID of the peer's archive, or empty. */
  readonly peerId: string
  /** Frames that the primary should have uploaded by now. */
  readonly expected: { readonly history: string; readonly frames: number } | undefined
}

export interface ArchiveFindings extends Pick<ArchiveCheck, 'peerId'> {
  /** Read after `peerId` was known. Empty if the archive has none yet. */
  readonly id: string
  /** The member has used another archive at this URL. */
  readonly isReplaced: boolean
  readonly lacksFrames: boolean
}

export interface ArchiverReport {
  /** Nothing is left to do for the updates up to this one. */
  readonly doneUpdateNo: number
  readonly failure: string | undefined
  readonly progress: TermProgress | undefined
  readonly findings?: ArchiveFindings | undefined
}

/** Copies a member's files to the archive. No method waits for it. */
export interface ArchiverPort {
  update(files: TermFiles): void
  check(check: ArchiveCheck): void
  /** Closes the files that it keeps open, because the disk may be full. */
  releaseFiles(): void
  close(): void
}

export interface ArchiveOptions {
  readonly url: string
  /** At least this much of the logs before the snapshot is kept for the archiver. */
  readonly minKeptBytes: number
  /** May throw `ERR_HOTPAIR_ARCHIVE`. */
  open(onReport: (report: ArchiverReport) => void): ArchiverPort
}
