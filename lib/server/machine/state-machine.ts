/**
 * Everything that differs between the kinds of state. `createMachine` chooses one implementation, and
 * the rest of the server and the storage use only this class (docs/ARCHITECTURE.md#kinds-of-state).
 *
 * A machine has no state of the application: the `Replica` holds that, and passes it to each method.
 * Every kind implements the abstract methods. The others are optional, or have a default that a kind
 * overrides only if it needs more.
 */

import { PairError, reasonOf } from '../../api/errors.js'
import type { App } from '../../api/options.js'
import {
  type InstanceLookup,
  programOf,
  type StatePages,
  type WaitingWork,
} from '../../api/program.js'
import type { SharedStatus } from '../../api/status.js'
import type { StorageEntry } from '../../wire/storage-entries.js'
import type { LoggedFrame } from '../replica/frame-log.js'
import type { SnapshotMeta, SnapshotVersion } from '../replica/snapshot.js'
import { Suspects, type SuspectsOptions } from '../replica/suspects.js'
import type { TimerTable } from '../replica/timers.js'
import type {
  PageReceiver,
  ReceivedPages,
  ReceiverParts,
  SenderParts,
  TransferMethod,
} from '../transfer/method.js'

/** The fixed choices of a kind of state. */
export interface Traits {
  /**
   * - `inputs`: a frame is replicated first, and every copy of the state runs the application's code
   *   for it. So it may hang, or give other results, on a follower and in a recovery too.
   * - `outcomes`: the primary runs a frame first, and the other copies only apply what it has done.
   */
  readonly replicates: 'inputs' | 'outcomes'
  /** `process` may write to its input, and so gets a copy. */
  readonly changesInput: boolean
  /** The property that holds the user's part, unless that is the whole state. */
  readonly userKey: string | undefined
  /** A snapshot contains the state. Otherwise it has a digest, and pages travel ahead of it. */
  readonly isInSnapshot: boolean
  /** The whole digest reads only what has changed, so it is preferred to slices. */
  readonly hasIncrementalDigest: boolean
  /** The log has digests of the results and of the state, against which a replay is checked. */
  readonly logsResults: boolean
  /**
   * - `copy`: storing the state takes memory and pauses the member, so compaction prefers a replay.
   * - `view`: the state as of one frame can be read while later ones run.
   */
  readonly storesBy: 'copy' | 'view'
}

/** What wrote a snapshot, as far as it differs from this member's application. */
export interface OtherProgram {
  readonly version?: string | undefined
  /** The fingerprint of a service. */
  readonly code?: string | undefined
}

/** The validated contents of a snapshot. */
export interface RestoredSnapshot<State> {
  readonly meta: SnapshotMeta
  readonly state: State
}

/** What precedes the snapshot in its file. */
export interface StoredPages {
  /** Copied at once. */
  readonly before: readonly StorageEntry[]
  /** Read later, and only once. Their holder must close them. */
  readonly pages?: StatePages | undefined
}

export type PageEntry = Extract<StorageEntry, { type: 'pages' | 'rows' }>

/** Reads the `StoredPages` of one snapshot. */
export interface PageLoader<State> {
  /** Throws if the entry is malformed. */
  push(entry: PageEntry): void
  /** The arguments for `restore`. */
  complete(snapshot: Uint8Array): { snapshot: Uint8Array; pages: ReceivedPages<State> | undefined }
  /** Frees what was not restored. */
  close(): void
}

/** Runs the application's `process`, and keeps the replica's other parts in step. */
export type ProcessFrame = (frame: LoggedFrame) => void

export abstract class StateMachine<State> {
  readonly app: App<State>
  readonly traits: Traits
  /** See `Program.names`. */
  readonly names: readonly string[]
  readonly instances: InstanceLookup | undefined
  /** Whether `restore` can take the state of another version. */
  readonly canMigrate: boolean
  /** Whether the application has its own `snapshot` and `restore`. Those of `classes` lose nothing. */
  readonly isConverted: boolean = false
  /** Whether the last snapshot lacks a digest, so that its receiver cannot verify it. */
  hasOmittedDigest = false

  constructor(app: App<State>, traits: Traits) {
    this.app = app
    this.traits = traits
    this.names = programOf(app)?.names ?? []
    this.instances = programOf(app)?.classes?.instances
    this.canMigrate = !app.state && !!app.migrate
  }

  // The life of a state

  /** Throws `ERR_HOTPAIR_STATE` if the application's `init()` fails. */
  abstract init(): State

  /** Frees a state that is being replaced, if garbage collection would not. It may take long. */
  release?(state: State): void

  /** Frees all memory outside the heap. */
  close(state: State | undefined): void {
    if (state !== undefined) this.release?.(state)
  }

  /** Whether the state may be read once the server has `closed`, and once `close` has `released` it. */
  isReadableWhen(_stage: 'closed' | 'released'): boolean {
    return true
  }

  // Frames

  /** Applies a frame that is replicated. Throws if its outcome is malformed. */
  apply(_state: State, frame: LoggedFrame, process: ProcessFrame): void {
    process(frame)
  }

  /** Takes the place of `apply` on a primary that replicates outcomes, and returns the outcome. */
  execute?(state: State, frame: LoggedFrame, process: ProcessFrame): Uint8Array

  /** The input for the next step of work in the background, if there is any. */
  nextStep(_state: State): Uint8Array | undefined {
    return undefined
  }

  /** False while this must wait for such work, or for other code. */
  admits(_state: State, _work: WaitingWork): boolean {
    return true
  }

  /** Whether work in the background is under way that a peer with other code may need. */
  isPreparing(_state: State): boolean {
    return false
  }

  /** Whether only the peer's code can serve this state. */
  needsPeersCode(_state: State): boolean {
    return false
  }

  /** False while the peer must not get the state, because its release would damage it as primary. */
  fitsPeer(_state: State): boolean {
    return true
  }

  /** With this, even equal programs exchange their names. They are undefined while unknown. */
  onPeerNames?(names: ReadonlySet<string> | undefined): void

  /** Whether `data` consists of a service's calls, and `state` has run all of them. */
  hasRunCalls(data: Uint8Array, state: State | undefined): boolean {
    return programOf(this.app)?.calls.haveRun(data, state) === true
  }

  createSuspects(options: Omit<SuspectsOptions, 'calls'>): Suspects {
    return new Suspects({ ...options, calls: programOf(this.app)?.calls })
  }

  // Comparisons

  /** What is transferred and compared in place of `state`. Throws `ERR_HOTPAIR_STATE`. */
  dataOf(state: State): unknown {
    return state
  }

  abstract digest(state: State | undefined, timers: TimerTable): bigint

  /**
   * Marks a point at which both members have the same state, so that a later transfer can skip
   * unchanged pages. Both must pass an equal `point`.
   */
  mark(_point: unknown): void {}

  /**
   * Describes the plain data that `restore(snapshot(state))` loses, if any. Without `checkRestore`,
   * that is what a restored snapshot has lost. Never throws.
   */
  findDataLoss(_state: State): string | undefined {
    return undefined
  }

  // Snapshots

  /** Throws `ERR_HOTPAIR_STATE` if the state cannot be transferred. */
  abstract snapshot(
    meta: Omit<SnapshotMeta, 'digest'>,
    state: State | undefined,
    maxVersion?: SnapshotVersion,
  ): Uint8Array

  /**
   * Restores a snapshot and its `pages`. `check` may throw to reject it.
   * Throws `ERR_HOTPAIR_LOAD`, `ERR_HOTPAIR_STATE` or `ERR_HOTPAIR_MIGRATE` without changing
   * anything.
   */
  abstract restore(
    snapshot: Uint8Array,
    check: (meta: SnapshotMeta) => void,
    pages: ReceivedPages<State> | undefined,
    from?: OtherProgram,
  ): RestoredSnapshot<State>

  /**
   * `restore(snapshot(state))`, which replaces `state`. Call it after another restored state was
   * discarded, because `restore` may have kept references to that one. Throws `ERR_HOTPAIR_STATE`.
   */
  reload(state: State): State {
    return state
  }

  // Transfers

  abstract createSender(parts: SenderParts<State>): TransferMethod

  /** Needed unless `isInSnapshot`. */
  createReceiver?(parts: ReceiverParts<State>): PageReceiver<State>

  /** The memory that must be free to receive a state. Without this, it is estimated from the heap. */
  receivedBytes?(state: State | undefined): number

  /** The status field `shared`, given the transfer that is running. */
  status?(load: SharedStatus['load']): SharedStatus

  // Storage

  /** The memory that `capturePages` and `snapshot` take. Without this, a scan estimates it. */
  copyBytes?(): number

  /** Needed unless `isInSnapshot`, as is `openLoader`. */
  capturePages(_state: State): StoredPages {
    return { before: [] }
  }

  openLoader?(): PageLoader<State>

  /** Call before a stored snapshot is loaded in place of an existing state. */
  clearPages(): void {}
}

/** Calls the application's `init()`, and names it in any error. */
export function callInit<Value>(init: () => Value): Value {
  try {
    return init()
  } catch (cause) {
    throw new PairError('ERR_HOTPAIR_STATE', `init() threw: ${reasonOf(cause)}`, { cause })
  }
}
