/** The `Member` that `openMember` returns, with the arguments and results of its methods. */

import type { Writable } from 'node:stream'
import type { MemberId } from '../util/branded.js'
import type { PairError } from './errors.js'
import type { Mode, PairEvent, PairEvents, Role, SkippedFrame } from './events.js'
import type { Omissible } from './omissible.js'
import type { Limits } from './options.js'
import type { Problem } from './problems.js'
import type { ServiceStatus } from './service-status.js'
import type {
  Agreement,
  BeatStatistics,
  CertificateStatus,
  KeeperStatus,
  MixedStatus,
  Readiness,
  ResourceStatus,
  ServerCounts,
  SharedStatus,
  StorageStatus,
} from './status.js'

/** One of the two members of a pair. */
export interface Member<State> {
  readonly role: Role
  /** Undefined unless this member is the primary. */
  readonly mode: Mode | undefined
  /** The number of the primary's term: odd for `a`, even for `b`, and 0 while there is none. */
  readonly epoch: number
  /** The ID of the current line of state, within which frames and outputs are numbered. */
  readonly history: string | undefined
  /**
   * Submits an input. Resolves once it is accepted, which means that both members have it, or a
   * solo primary does. Do not modify `data` before then.
   *
   * With `id`, duplicates are detected and either member takes the input: a standby buffers it
   * until the primary has accepted it or the standby takes over.
   *
   * @throws InputError `ERR_HOTPAIR_INPUT`, `ERR_HOTPAIR_INPUT_TOO_LARGE`, `ERR_HOTPAIR_INPUT_GAP`,
   * `ERR_HOTPAIR_NOT_PRIMARY` or `ERR_HOTPAIR_QUEUE_FULL` if the input was rejected.
   * @throws InputError `ERR_HOTPAIR_DEMOTED` if it may have been accepted; resend it with its `id`.
   * @throws ClosedError if the member is closed or closing.
   */
  receive(data: Uint8Array, id?: InputId, options?: ReceiveOptions): Promise<Received>
  /**
   * Like `receive` for each of `inputs` in order, with one promise for all. `id` is that of the
   * first, and the others have the following `seq` numbers. Each becomes a frame of its own.
   *
   * An invalid input or a full queue rejects the whole batch. After `ERR_HOTPAIR_DEMOTED` or a
   * close, its first inputs may have been accepted; resend it with its `id`.
   */
  receiveBatch(
    inputs: readonly Uint8Array[],
    id?: InputId,
    options?: ReceiveOptions,
  ): Promise<ReceivedBatch>
  /**
   * Returns a stream that passes `{ data, source, seq }` objects to `receive`, with up to
   * `highWaterMark` (default 256) pending. The first rejection destroys the stream with its error.
   */
  intake(options?: { readonly highWaterMark?: number }): Writable
  /**
   * Returns the last `seq` of `source` in this member's state, so that a reader can continue with the
   * next one. Undefined if the source is unknown, or this member is neither primary nor standby.
   *
   * A primary includes inputs that are still being replicated. Read the position again after a change
   * of role or a rejected input, and confirm an input to its sender only once `receive` resolves.
   */
  position(source: string): number | undefined
  /**
   * Returns `reader(state, frameNo)` on either member, or undefined while this member has no state.
   * Do not modify the state. Closing frees tables and a shared state, so the member then has none.
   */
  read<Result>(reader: (state: State, frameNo: number) => Result): Result | undefined
  /**
   * Resolves when `milestone` is reached, or at once if it holds already. Rejects with the reason
   * of `signal` if that aborts.
   *
   * @throws ClosedError if the member stops first.
   */
  until(milestone: Milestone, options?: { readonly signal?: AbortSignal }): Promise<void>
  /**
   * Calls `task` whenever this member becomes primary, or soon if it is. The task's signal aborts
   * when the member stops being primary or closes, or the result is disposed of. A task that throws
   * or rejects is reported as `ERR_HOTPAIR_PRIMARY_TASK` and restarted after a second.
   *
   * This is no lock: a frozen process can resume its task after the peer has taken over.
   *
   * @throws ConfigError if `task` is not a function.
   */
  whilePrimary(task: PrimaryTask): Disposable
  /** Adds a listener. What it throws becomes an uncaught exception and does not stop the member. */
  on<Name extends PairEvent['type']>(name: Name, listener: (event: PairEvents[Name]) => void): this
  /** Removes a listener. */
  off<Name extends PairEvent['type']>(name: Name, listener: (event: PairEvents[Name]) => void): this
  /**
   * Yields every event from now until the member stops or `signal` aborts. A slow reader gets only
   * the newest 1,000.
   */
  events(options?: { readonly signal?: AbortSignal }): AsyncIterable<PairEvent>
  /** Returns this member's current view of itself and of the pair. */
  status(): Status
  /**
   * Announces that the event loop will be blocked for up to `atMost` milliseconds, from 1 to
   * 600,000, so that the peer does not treat it as a hang. Dispose of the result afterwards.
   *
   * @throws ConfigError if `atMost` is out of bounds.
   */
  announceBlock(block: { readonly atMost: number }): Disposable
  /**
   * Returns the heartbeat loss, jitter and round trip of each link since this member was opened, or
   * since the earlier result `since`.
   */
  beatStatistics(since?: BeatStatistics): BeatStatistics
  /**
   * Swaps the roles; call it on a paired primary. Resolves when the peer is primary and this member
   * is its standby. Concurrent calls share one result. A peer with other code that is out of sync is
   * sent the state first, while inputs wait.
   *
   * @throws PairError `ERR_HOTPAIR_SWITCHOVER_STATE` without a connected, in-sync standby, or while
   * the arbiter is unavailable.
   * @throws PairError `ERR_HOTPAIR_SWITCHOVER_TIMEOUT` or `ERR_HOTPAIR_SWITCHOVER_FAILED` if this
   * member is still or again the primary.
   * @throws PairError `ERR_HOTPAIR_SWITCHOVER_UNKNOWN` if the peer may be primary; watch `role`.
   * @throws ClosedError if the member is closed first.
   */
  switchover(options?: SwitchoverOptions): Promise<SwitchoverResult>
  /**
   * Makes a waiting or fenced member primary under a new history, keeping any state it has.
   * **If the peer is primary but unreachable, this causes split brain**; see docs/RECOVERY.md.
   *
   * Resolves when this member is primary, which needs an answer from the arbiter if there is one.
   * An in-sync member whose arbiter has lost its record rewrites the record and keeps its history.
   *
   * @throws PairError `ERR_HOTPAIR_FORCE` if this member is not waiting or is an observer, if a
   * reachable peer is or may become primary, or if another party acts before the arbiter answers.
   */
  force(options?: ForceOptions): Promise<void>
  /** Emits `error` as a `fault` event, for code that runs alongside the member. */
  report(error: PairError): void
  /**
   * Closes the member. A primary waits up to `closeTimeoutMs` for its peer to be able to take the
   * state, lets running deliveries finish, and hands over: by a switchover if the peer runs another
   * version or other code. It emits the fault
   * `ERR_HOTPAIR_LAST_COPY` if the state is lost with it. With `storage`, it then writes a snapshot.
   * Idempotent.
   */
  close(): Promise<void>
  /** The same as `close()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

/** The identity of an input, by which duplicates and gaps are detected. */
export interface InputId {
  /** Names one run of a sender, in 1 to 512 bytes of UTF-8. `$hotpair/…` is reserved. */
  readonly source: string
  /** The input's number within its source: an integer from 0 to 2^48 - 1, counted without gaps. */
  readonly seq: number
}

/** The options of `Member.receive`. */
export interface ReceiveOptions {
  /**
   * The primary did not get this input, so a standby forwards it at once instead of after
   * `windowMs`. Needs an `InputId`. Default `false`.
   */
  readonly forward?: boolean
}

/** Work that only the primary does. It must stop when `signal` aborts. */
export type PrimaryTask = (signal: AbortSignal) => unknown

/** An accepted input. */
export interface Received {
  /** The frame that carries the input; undefined for a duplicate of an older input. */
  readonly frameNo: number | undefined
  readonly epoch: number
  /** Whether the input had been accepted before. */
  readonly duplicate: boolean
}

/** The result of `Member.receiveBatch`. */
export interface ReceivedBatch {
  /** The epoch in which the last input was answered. */
  readonly epoch: number
  /** How many of the inputs the pair had accepted before. */
  readonly duplicates: number
}

/**
 * What `until` waits for: this member is `'primary'` or `'standby'`, the pair is `'paired'`, or
 * either member is primary (`'has-primary'`). `'ruled'` is a deprecated alias of `'has-primary'`.
 */
export type Milestone = 'primary' | 'standby' | 'paired' | 'has-primary' | 'ruled'

/** The options of `Member.switchover`. */
export interface SwitchoverOptions {
  /**
   * The time allowed for delivering and acknowledging everything accepted so far; after it the
   * switchover is rolled back. Default 5,000, from 1 to 600,000.
   */
  readonly deadlineMs?: number
  /** Cancels the switchover until the handover, and afterwards only ends the wait. */
  readonly signal?: AbortSignal
}

/** A successful switchover. */
export interface SwitchoverResult {
  /** The new primary's epoch. */
  readonly epoch: number
  /** Time from the call until the peer was seen to be primary. */
  readonly tookMs: number
}

/** The options of `Member.force`. */
export interface ForceOptions {
  /** Only checks whether the call would be refused now. Default `false`. */
  readonly isDryRun?: boolean
  /** Ends the wait and withdraws the request, unless its claim was already sent to the arbiter. */
  readonly signal?: AbortSignal
}

interface WithResources {
  /** Memory, timers and stalls. Memory is sampled once a second. */
  readonly resources: ResourceStatus
}

/** A member's view of itself and of the pair at one moment. */
export interface Status extends Omissible<WithResources> {
  readonly pair: string
  readonly member: MemberId
  readonly role: Role
  /** Undefined unless this member is the primary. */
  readonly mode: Mode | undefined
  /**
   * The progress within a role; undefined in the other roles.
   *
   * - `starting`: `listening` for the peer, `drawing` the tie-break between two empty members, or
   *   `waiting` for the peer or an operator.
   * - `loading`: `asking` for a snapshot, or `catching-up` with the frames after it.
   */
  readonly phase: 'listening' | 'drawing' | 'waiting' | 'asking' | 'catching-up' | undefined
  readonly epoch: number
  readonly history: string | undefined
  /** The random ID of this start of the member. */
  readonly incarnation: bigint
  /** Both members' `host:port` per link, as given in the option `members`. */
  readonly addresses: Readonly<Record<MemberId, readonly string[]>>
  /** Whether the standby could take over now, as far as this member can tell. */
  readonly readiness: Readiness
  /** Whether this member answers calls, or would after a clean stop of the primary: `/readyz`. */
  readonly canServe: boolean
  /** What weakens the pair now, as found by this member or its linked peer (docs/MONITORING.md#problems). */
  readonly problems: readonly Problem[]
  /** Set if the pair started with empty state although this member knew of an earlier history. */
  readonly stateLost: { readonly at: number; readonly formerHistory: string } | undefined
  /** The peer according to its heartbeats; undefined until the first one arrives. */
  readonly peer:
    | {
        readonly role: Role
        readonly epoch: number
        readonly condition: 'alive' | 'process-gone' | 'unreachable' | 'hung'
        /** Time since its last heartbeat. */
        readonly silentMs: number
        /** The length of its event loop stall at that heartbeat; 0 if the loop was running. */
        readonly vouchAgeMs: number
      }
    | undefined
  /** Whether the data link is up. */
  readonly isLinked: boolean
  /** What carries the data link while it is up: the addon, or the streams of Node.js. */
  readonly dataLink?: 'native' | 'stream' | undefined
  /** The heartbeat round trip time. */
  readonly roundTripMs: number
  /** The process that sends the heartbeats: this one (`embedded`) or a separate unit. */
  readonly unit: { readonly place: 'embedded' | 'process'; readonly pid: number }
  readonly keeper: KeeperStatus
  readonly counts: ServerCounts
  /** The newest 1,000 frames of this history that takeovers skipped (`onSuspect: 'skip'`). */
  readonly skipped: readonly SkippedFrame[]
  /** Set while the members run different versions (docs/WITHOUT-TABLES.md). */
  readonly mixed: MixedStatus | undefined
  /** Set if the application has a shared state. */
  readonly shared: SharedStatus | undefined
  readonly secrets: SecretsInUse
  /** Set if this member has a certificate. */
  readonly certificate: CertificateStatus | undefined
  readonly refused: RefusedCounts
  /** Undefined with `arbiter: 'none'`. */
  readonly arbiter:
    | {
        readonly name: string
        readonly isReachable: boolean
        /** The record is missing or outdated, which blocks failover (docs/ARBITERS.md). */
        readonly isRecordLost: boolean
      }
    | undefined
  /** The record file in `folder`, and whether writing it fails; undefined without a folder. */
  readonly record: { readonly path: string; readonly isFailing: boolean } | undefined
  /**
   * The newest journal file, once there is one, and whether journaling has stopped early; undefined
   * without a journal.
   */
  readonly journal: { readonly path: string | undefined; readonly hasEnded: boolean } | undefined
  /** Undefined without the option `storage`. */
  readonly storage: StorageStatus | undefined
  /** Absent unless the member was opened by `openService`. */
  readonly service?: ServiceStatus
  /** Frames discarded with superseded states since this member was opened. */
  readonly orphanedFrames: number
  /** The versions, timings and limits that the handshake compares. */
  readonly settings: Readonly<Record<string, string>>
  /** The values in use of the options that may differ from the peer's. */
  readonly agreed: Agreement
  /** The effective value of the option `limits`. */
  readonly bounds: Limits
  /** Caveats for people: guarantees that the configuration or one of `problems` takes away. */
  readonly limits: readonly string[]
}

/** Traffic that this member has rejected since it was opened. */
export interface RefusedCounts {
  /** Heartbeat packets that were malformed, unauthenticated, replayed or from the wrong sender. */
  readonly beats: number
  /** Connections that did not complete the handshake. */
  readonly connections: number
  /** Data links that were closed because the peer violated the protocol. */
  readonly links: number
}

/**
 * Which secrets are in use, by their position (1 or 2) in the option `secret`. During a rotation,
 * the old one can be removed once `heard` and `link` name the new one on both members.
 */
export interface SecretsInUse {
  /** How many secrets this member accepts. */
  readonly accepted: number
  /** The secret of the peer's last heartbeat; 0 without a heartbeat or a secret. */
  readonly heard: number
  /** The secret that authenticated the data link; 0 without a link or a secret. */
  readonly link: number
}
