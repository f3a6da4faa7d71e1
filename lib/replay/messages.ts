/** The IPC messages between `Runner` and its run process. Each request gets one response. */

import type { ErrorCode } from '../api/errors.js'
import type { Rehearsed } from '../service/table-app/offline.js'
import type { Settings } from '../wire/settings.js'
import type { StorageEntry } from '../wire/storage-entries.js'
import type { PlayedEntries } from './log-run.js'
import type { Checkpoint, JournalMismatch, ReplayedOutput } from './player.js'

/** The descriptor of the pipe to a run's watchdog thread. Descriptor 3 is the IPC channel. */
export const watchdogFd = 4

export interface OpenRequest {
  readonly type: 'open'
  /** The path of the module that exports the application. */
  readonly app: string
  readonly journal: string
  /** The offset of this run's wall clock. */
  readonly shiftMs: number
  /** Where to resume; undefined to start at the beginning of the journal. */
  readonly checkpoint: Checkpoint | undefined
}

/** Instead of `open`, for a backup or storage folder. The parent reads it and sends the entries. */
export interface OpenLogRequest {
  readonly type: 'open-log'
  readonly app: string
  /** Those with which the snapshot was written. */
  readonly settings: Settings
}

export type RunRequest =
  | OpenRequest
  | OpenLogRequest
  | { readonly type: 'play'; readonly entries: readonly StorageEntry[] }
  /** After the last entries of a service with tables. It is repeated until there is a result. */
  | { readonly type: 'rehearse' }
  /** Replays up to and including position `to`. */
  | { readonly type: 'advance'; readonly to: number }
  | { readonly type: 'checkpoint' }
  | { readonly type: 'details' }

export type RunResponse =
  /** `migratesTo` is the application's version if the journal's states need `app.migrate`. */
  | { readonly type: 'ready'; readonly migratesTo: string | undefined }
  | { readonly type: 'status'; readonly status: RunStatus }
  | { readonly type: 'checkpoint'; readonly checkpoint: Checkpoint }
  | { readonly type: 'no-checkpoint'; readonly reason: string }
  | { readonly type: 'details'; readonly details: FrameDetails }
  | { readonly type: 'log-ready' }
  | { readonly type: 'played'; readonly played: PlayedEntries }
  | { readonly type: 'rehearsed'; readonly result: Rehearsed | undefined }
  /** The default `code` is `ERR_HOTPAIR_JOURNAL`. */
  | { readonly type: 'failed'; readonly reason: string; readonly code?: ErrorCode }

/** A run's status after `advance`. */
export interface RunStatus {
  /** The digest of the faults and outputs of this advance. */
  readonly resultsDigest: bigint
  /** The digest of state and timers; undefined if there is no state. */
  readonly stateDigest: bigint | undefined
  readonly mismatch: JournalMismatch | undefined
  /** The calls during this advance, one per call site. */
  readonly calls: readonly NondeterministicCall[]
}

/** A call in `process` that the determinism guard reported. */
export interface NondeterministicCall {
  readonly frameNo: number
  readonly message: string
}

/** The full result of the last frame that a run processed. */
export interface FrameDetails {
  /** The error message, if `process` failed. */
  readonly fault: string | undefined
  readonly outputs: readonly ReplayedOutput[]
  /** Serialized with `node:v8`; undefined if the state cannot be serialized. */
  readonly stateAndTimers: Uint8Array | undefined
}
