/** The disk under journals and `storage`, and the settings of a member's storage. Types only. */

import type { JournalHead } from '../wire/journal.js'
import type { LoggedSlice } from '../wire/verification.js'
import type { ArchiveOptions } from './archive.js'

/** A file that is open for appending. Calls must not overlap. */
export interface JournalWriter {
  /**
   * If it rejects, any prefix of `parts` may have been written. Otherwise it has then tried to write
   * `note`, which saves a second call its round trip to another thread.
   */
  append(parts: readonly Uint8Array[], note?: Overwrite): Promise<void>
  /** Frees the page cache of what is on the disk. */
  dropCache?(): Promise<void>
  truncate(length: number): Promise<void>
  close(): Promise<void>
}

export interface FileStats {
  /** Tells the file from another that has taken its name: the device and inode. */
  readonly id: string
  /** When the file was created, in nanoseconds since 1970. Some file systems do not say. */
  readonly birth?: string | undefined
  readonly size: number
}

/** The stats are as of when the file was opened. */
export interface FileReader extends FileStats {
  /**
   * Resolves with fewer bytes than `length` only at the end of the file. They are in new memory, or
   * may be in `spare` if that is given.
   */
  read(at: number, length: number, spare?: Uint8Array): Promise<Uint8Array>
  /** Makes the next reads come from the disk, where the platform allows that. */
  dropCache?(): Promise<void>
  close(): Promise<void>
}

/** A small file that is overwritten synchronously, so that it outlives a crash of the process. */
export interface NoteWriter {
  write(bytes: Uint8Array): void
  close(): Promise<void>
}

/** A small file whose content outlives a crash of the process, but may be older or torn after a power cut. */
export interface OverwrittenFile {
  /** Calls must not overlap, and `bytes` must have the same length each time. */
  overwrite(bytes: Uint8Array): Promise<void>
  close(): Promise<void>
}

export interface Overwrite {
  readonly file: OverwrittenFile
  readonly bytes: Uint8Array
}

/** The file system operations of a journal. Any of them may fail. */
export interface JournalDisk {
  /** Creates `folder` if it is missing, and checks its owner and mode. */
  ensureFolder(folder: string): Promise<void>
  list(folder: string): Promise<readonly string[]>
  /** Creates a file with mode 0600. Rejects if it already exists. */
  create(path: string): Promise<JournalWriter>
  /** Does nothing if the file is missing. */
  remove(path: string): Promise<void>
}

/** The file system operations of `storage`. */
export interface StorageDisk extends Pick<JournalDisk, 'list' | 'remove'> {
  /** Creates or empties a file. Each append is on the disk when it resolves. */
  createSynced(path: string): Promise<JournalWriter>
  createNote(path: string): Promise<NoteWriter>
  /** Creates the file if it is missing. */
  openToOverwrite(path: string): Promise<OverwrittenFile>
  open(path: string): Promise<FileReader>
  /** Resolves with undefined if nothing has that name. */
  stat(path: string): Promise<FileStats | undefined>
  rename(from: string, to: string): Promise<void>
  /** Calls fsync on a file or folder. */
  sync(path: string): Promise<void>
}

/** Keeps other processes out of a storage folder. */
export interface StorageLock {
  /** Whether the folder's path still leads to the folder that is locked. */
  isHeld(): Promise<boolean>
  /** Locks the folder that is at the path now, and creates it if its parent exists. */
  acquire(): Promise<void>
  close(): Promise<void>
}

/** Where a member's files are, and whose they are. */
export interface StoragePlace {
  readonly disk: StorageDisk
  readonly folder: string
  readonly lock?: StorageLock | undefined
  readonly head: Omit<JournalHead, 'type'>
  readonly crc32c: (data: Uint8Array) => number
  /** With 2, a frame is committed only once the follower's disk or the witness has it too. */
  readonly copies?: 1 | 2 | undefined
}

export interface StorageOptions extends StoragePlace {
  readonly sync: 'interval' | 'always'
  /** What becomes of a frame in which recovery dies twice. Default: `'retry'`. */
  readonly onSuspect?: 'retry' | 'skip' | 'halt'
  readonly compactBytes: number
  /** The size at which the log continues in a new file. */
  readonly segmentBytes: number
  /** Unwritten entries above this size are dropped, and a snapshot replaces them later. */
  readonly maxQueuedBytes: number
  /** A larger state reaches a follower from the files instead of a new snapshot. Default: none does. */
  readonly inlineStateBytes?: number | undefined
  /**
   * Builds a snapshot by replay, without using the event loop. Rejects with
   * `ERR_HOTPAIR_RESULTS_DIFFER` if that is not the live state, and with `ERR_HOTPAIR_NO_MEMORY` if its
   * process was killed. Without it, the member serializes its own.
   */
  readonly buildSnapshot?: ((job: SnapshotJob, signal: AbortSignal) => Promise<void>) | undefined
  readonly archive?: ArchiveOptions | undefined
}

/** Asks for the state as of the start of log `no`, in the file `path`. */
export interface SnapshotJob {
  readonly no: number
  readonly path: string
  /** A pass over the live state that began no earlier, and ended before log `endNo`. */
  readonly slices: readonly LoggedSlice[]
  readonly endNo: number
}
