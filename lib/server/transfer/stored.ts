/**
 * What a state transfer needs of a member's storage: the primary's log (`lib/storage/log-transfer.ts`),
 * or its snapshot file with that log (`file-transfer.ts` there).
 */

import type {
  BeginFilesMessage,
  EndLogMessage,
  PositionMessage,
} from '../../wire/storage-messages.js'
import type { HeldFrames } from '../replica/lost-frames.js'
import type { Replica } from '../replica/replica.js'
import type { VerificationMode } from '../verification/policy.js'

import type { TransferMethod } from './method.js'

/** Takes the primary's log in place of a snapshot. After an exception, only a snapshot helps. */
export interface IncomingLog {
  /** Copies `bytes`. */
  push(bytes: Uint8Array): void
  /** Throws unless the replica is where the primary's stream begins. */
  end(message: EndLogMessage): void
}

/** Builds a second replica from the primary's files. An exception leaves the member's own intact. */
export interface IncomingFiles<State> {
  /** Resolves with whether the follower's own files have replaced the primary's snapshot. */
  readOwnFiles(): Promise<boolean>
  /** Copies `bytes`. Throws `ResultsDiffer` if other code gives other results. */
  push(bytes: Uint8Array, beforeSnapshot: (snapshotBytes: number) => void): void
  /** Serializes the second replica, for `store`. */
  save(): void
  /** Returns it, or throws unless it is where the primary's stream begins. */
  end(message: EndLogMessage): Replica<State>
  /** The member has adopted it. */
  store(keepsFiles: boolean): void
  close(): void
}

/** The message names the result. */
export class ResultsDiffer extends Error {
  readonly frameNo: number

  constructor(message: string, frameNo: number) {
    super(message)
    this.frameNo = frameNo
  }
}

export interface FilesRequest {
  /** What the follower has stored, if it has said so. */
  readonly position: PositionMessage | undefined
  readonly mode: VerificationMode
  /** An estimate, since which the state may have grown. Infinite if there is none. */
  readonly stateBytes: number
  /**
   * Called if other code is sent an old snapshot and the log, because memory is short. Undefined if
   * the state that it builds from them could not be compared with the primary's.
   */
  readonly onOldFiles: (() => void) | undefined
  /** Whether the follower can read `isUncompared` in the epoch history. */
  readonly knowsUncompared: boolean
}

/** What a transfer needs of a member's `storage`. */
export interface TransferStorage<State> {
  /** What a transfer would replace. Undefined if that is nothing, or the end of the files is unknown. */
  readonly held: HeldFrames | undefined
  /** The frames in the log, if a primary's log may continue them. */
  readonly continuableFrames: number | undefined
  /** The recovered state continues in an epoch that a crash could erase and then reuse. */
  readonly isResuming: boolean
  /** Undefined if the log cannot continue the follower's state. */
  sendLog(follower: PositionMessage): TransferMethod | undefined
  receiveLog(): IncomingLog
  /** Undefined if the files cannot serve, or the state is so small that a snapshot is cheaper. */
  sendFiles(request: FilesRequest): TransferMethod | undefined
  receiveFiles(begin: BeginFilesMessage, mode: VerificationMode): IncomingFiles<State>
  /** The state is about to leave memory. Throws `ERR_HOTPAIR_NO_MEMORY` if the disk cannot keep it. */
  prepareRelease(): void
  /** Writes a snapshot now, because the log cannot record a change of the replica's limits. */
  replaceLog(): void
  /** A transfer has replaced the replica. `snapshot` is given if it can be stored as it is. */
  onInstalled(snapshot: Uint8Array | undefined, mode: VerificationMode, keepsFiles: boolean): void
}
