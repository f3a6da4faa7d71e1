/**
 * The interface of a member's server: the options it is built from, the events it reports, and the
 * methods by which the runtime applies the core's effects. Types only.
 */

import type { PairError } from '../api/errors.js'
import type {
  Orphans,
  SkippedFrame,
  SplitBrainWork,
  TakeoverEvent,
  Verdict,
} from '../api/events.js'
import type { App, DeliverBatch, InDoubtPolicy, Limits } from '../api/options.js'
import type { CallbackOwner, Following, HandlerRun, NamedCall } from '../api/program.js'
import type { Agreement } from '../api/status.js'
import type { HistoryStart, Suspect } from '../core/effect.js'
import type { SyncLossReason } from '../core/event.js'
import type { AnnouncedEnd, StoredState, TailState } from '../core/state.js'
import type { Epoch, HistoryId, Incarnation, Instant } from '../util/branded.js'
import type { TailReply, TailRequest } from '../wire/tail.js'
import type { ClockPort } from './clock.js'
import type { CallMark, MarksPort } from './heartbeat.js'
import type { JournalPort } from './journal.js'
import type { MemoryPort } from './memory.js'
import type { OutboxPort, SnapshotPort } from './outbox.js'
import type { RegionPort } from './region.js'
import type { StorageOptions } from './storage.js'

/** A thread that watches a service's calls. */
export interface WatchdogPort {
  /** The call runs until the next `enter` or `leave`. */
  enter(call: NamedCall | HandlerRun, mark: CallMark): void
  leave(): void
  /** The call does not age for up to `maxMs`. 0 ends that. */
  exempt?(maxMs: number): void
  /** Runs the entered call. Returns false if it was interrupted shortly before `hangAfterMs`. */
  run(read: () => void): boolean
  followCallbacks?(owner: CallbackOwner): Following
  /** Garbage counts as used. */
  isHeapHigh?(): boolean
}

/** Informs the heartbeat thread of what the event loop is doing, for hang detection. */
export interface LoopPort {
  /** Sets the frame being processed, or 0 for none. Called twice per frame, so it must be cheap. */
  markFrame(frameNo: number): void
  /** Sets the call being processed, with its index in the current frame. */
  markCall?(call: NamedCall, index: number): void
  /** Runs a query that cannot change the state. Returns `hangAfterMs` if it was interrupted. */
  runRead?(call: NamedCall, run: () => void): number | undefined
  /** See `ReadGuard.markRead`. */
  markRead?(call: NamedCall | undefined): number
  /** As in `WatchdogPort`, if there is one. */
  followCallbacks?(owner: CallbackOwner): Following | undefined
  isHeapHigh?(): boolean
  /** See `Unit.isPeerStalled`. */
  isPeerStalled?(): boolean
  /** Runs a handler on tables under `mark`. */
  runHandler?<Result>(handler: HandlerRun, mark: CallMark, run: () => Result): Result
  /** See `HandlerGuard.runExempt`. */
  runExempt?<Result>(work: () => Result): Result
  /** Monotonic time in milliseconds. */
  now?(): number
  /**
   * Declares that the event loop will block for up to `maxMs` and is not hung meanwhile. Returns a
   * function that ends the block early.
   */
  announceBlock(maxMs: number): () => void
}

/** Settings that share a name with a member option are documented in `api/options.ts`. */
export interface ServerOptions<State> {
  readonly pair: string
  readonly app: App<State>
  /** A connector's replacement for `app.deliver`. */
  readonly deliver?: App<State>['deliver'] | undefined
  /** If given, it replaces `deliver`. */
  readonly deliverBatch?: DeliverBatch | undefined
  /** The settings that this member sends in the handshake, including its versions. */
  readonly settings?: Readonly<Record<string, string>> | undefined
  readonly limits: Limits
  /** The configured values of the options that members agree on. */
  readonly configured: Agreement
  /** Whether the peer uses the same arbiter. Default: always. */
  readonly sharesArbiter?: () => boolean
  /** Makes one attempt. Undefined without a witness. */
  readonly askWitness?: (request: TailRequest) => Promise<TailReply> | undefined
  /** Called with each periodic check of the timeouts. */
  readonly onPeriodicCheck?: () => void
  readonly inFlight: number
  readonly deliverTimeoutMs: number
  readonly askReceiverTimeoutMs: number
  readonly inDoubt: Readonly<Record<string, InDoubtPolicy>>
  readonly windowMs: number
  readonly ackTimeoutMs: number
  /** Frames between state digests; 0 disables them. */
  readonly digestEvery: number
  /** Values per slice of a large state's digest. Without it, every digest is computed whole. */
  readonly digestSliceWork?: number | undefined
  /** Computes a state digest. Default: the canonical walk (docs/PROTOCOL.md#state-digests). */
  readonly digestOf?: ((value: unknown) => bigint) | undefined
  readonly clock: ClockPort
  readonly openOutbox: () => OutboxPort
  readonly snapshot: SnapshotPort
  /** The memory of a shared state; undefined for a plain state. */
  readonly region?: RegionPort | undefined
  /** Whether this member may accept inputs and send outputs right now. */
  readonly isGateOpen: () => boolean
  readonly loop: LoopPort
  /** Records delivery marks; undefined if no unit would outlive the server to send them. */
  readonly marks?: MarksPort | undefined
  /** Records every frame and its results; undefined if the journal is off. */
  readonly journal?: JournalPort | undefined
  /** Without it, everything is assumed to fit. */
  readonly memory?: MemoryPort | undefined
  /** Undefined if the state is kept in memory only. */
  readonly storage?: StorageOptions | undefined
}

/** What a server reports. The last four events go to the user, and all others to the core. */
export interface ServerEvents {
  /** `highest` is the highest epoch that the requester may have used. See the input `load-asked`. */
  transferRequested(
    from: Incarnation,
    highest: Epoch,
    isAhead?: boolean,
    isRestored?: boolean,
  ): void
  resumeRequested(from: Incarnation, epoch: Epoch, history: HistoryId): void
  resumeRefused(from: Incarnation): void
  snapshotInstalled(epoch: Epoch, history: HistoryId): void
  /** `isLasting` means that a retry would fail in the same way. */
  transferFailed(isLasting?: boolean): void
  /** The follower lags so little that pairing can begin. */
  nearlyCaughtUp(follower: Incarnation): void
  /** The follower has acknowledged everything that existed when pairing began. */
  caughtUp(follower: Incarnation): void
  /** The primary `from` has declared `addressee` in sync. */
  inSyncReceived(addressee: Incarnation, from: Incarnation, epoch: Epoch): void
  lostSync(reason: SyncLossReason): void
  /** The primary holds its input until this member has asked for the state. */
  transferOffered(): void
  /** The follower has left a frame or notice unacknowledged for `ackTimeoutMs`. */
  ackTimeout(): void
  /** No delivery on some channel has settled for `deliverTimeoutMs`. */
  deliveryStuck(hasDelivered: boolean): void
  /** Input is paused for a switchover, and no frame, output or notice is outstanding. */
  drained(): void
  /** How much work this member holds, for split-brain resolution. */
  workCounted(work: Omit<SplitBrainWork, 'against'>): void
  /** The primary offers its role. `isExact` means that this member's counts match the offer. */
  handedOver(from: Incarnation, former: Epoch, epoch: Epoch, isExact: boolean): void
  /** Answers `ServerPort.recover`. */
  recovered(stored: StoredState): void
  /** The recovery has found the end of the log, or has stopped or resumed reading the disk. */
  recovering(isStalled: boolean, end: AnnouncedEnd | undefined): void
  /** A service's follower has found that it differs, or has another state since. */
  diverged(isDiverged: boolean): void
  /** A newer state has appeared in the folder of a member that has only recovered so far. */
  diskChanged(): void
  /** A follower has dropped its state from memory, to make room for the primary's. */
  stateReleased(): void
  /** `epoch` has reached the disk. */
  stored(epoch: Epoch): void
  /** This primary's disk has blocked input for some time, and the standby's disk works. */
  diskFailed(): void
  /** This primary has been without its broker for some time, and the standby reaches it. */
  brokerLost(): void
  /** Answers `SecondCopyPort.checkTail`. */
  tailChecked(tail: TailState | undefined): void
  fault(error: PairError, frameNo?: number, channel?: string): void
  takeover(report: TakeoverReport): void
  /** A suspect frame was skipped. */
  skipped(frame: SkippedFrame): void
  /** The state was replaced by one that lacks some of its frames. */
  orphaned(orphans: Orphans): void
}

/** Each method here and in the ports below applies the effect of its name (`core/effect.ts`). */
export interface ServerPort {
  readonly sender: SenderPort
  readonly replicator: ReplicatorPort
  readonly standby: StandbyPort
  readonly switchover: SwitchoverPort
  /** Set with `storage.copies: 2`. */
  readonly secondCopy?: SecondCopyPort | undefined
  /** Reports what this member has stored. */
  recover(options: {
    readonly skip?: number
    readonly isSalvaging?: boolean
    readonly isFormer?: boolean
  }): void
  /** Starts a history, with this member as its solo primary. */
  beginHistory(start: HistoryStart): void
  /** Continues as primary in a new epoch, without waiting for acknowledgements. */
  goSolo(epoch: Epoch, mayFork?: true): void
  takeOver(
    epoch: Epoch,
    verdict: Verdict | 'renounced',
    times: TakeoverTimes,
    suspect: Suspect | undefined,
    mayFork?: true,
  ): void
  /** Processes the frames before the suspect frame `frameNo`, then stops and reports a fault. */
  halt(frameNo: number): void
  /** Stops being primary. Uncommitted inputs are buffered if identified, and rejected otherwise. */
  demote(): void
  /** Follows `demote` if this member's state is to be replaced by its peer's. */
  giveWay(): void
  /** Counts this member's work after a split brain and reports `workCounted`. */
  countWork(): void
  openGate(): void
  closeGate(): void
  /** Rejects all further inputs, because the member is closing. */
  stopInput(): void
  /** Waits until all inputs are answered and all outputs delivered and noticed, up to a timeout. */
  settle(timeoutMs: number): Promise<void>
  /** Reads what a lost primary had already sent on the data link, which then carries no more. */
  readOut(timeoutMs: number): Promise<void>
}

export interface SecondCopyPort {
  checkTail(): void
  fetchTail(): void
  waive(isWaived: boolean): void
}

/** The primary's side of a state transfer. */
export interface SenderPort {
  /** Answers the pending transfer request with the state, followed by every later frame. */
  startTransfer(to: Incarnation): void
  /** Refuses the pending transfer request, which the follower will repeat. */
  postponeTransfer(): void
}

/** The primary's end of the data link. */
export interface ReplicatorPort {
  /** Continues the stream over a new link, from the frame that the standby has named. */
  resumeStream(to: Incarnation): void
  refuseResume(): void
  /** Ends the stream and informs the follower, if it is connected. */
  dropStream(): void
  /** Begins pairing: commits only acknowledged frames from now on, and reports `caughtUp`. */
  beginPairing(): void
  /** Abandons pairing: commits frames at once again. */
  cancelPairing(): void
  sendInSync(epoch: Epoch): void
}

/** The follower's end of the data link. */
export interface StandbyPort {
  /** Requests a state transfer. `highest` is the highest epoch this member may have used. */
  requestTransfer(highest: Epoch): void
  /** Abandons the state transfer and discards the unprocessed frames. The state is kept. */
  abandonTransfer(): void
  /** Asks the primary to continue the stream after the last frame received. */
  requestResume(epoch: Epoch, history: HistoryId): void
  stopAcknowledging(): void
}

/** Both ends of a switchover. */
export interface SwitchoverPort {
  /** Stops numbering inputs, and reports `drained` once nothing is outstanding. */
  pauseInput(): void
  /** Numbers inputs again after a cancelled switchover. */
  resumeInput(): void
  /** Ends the epoch `former`, offers `epoch` to the standby and follows it. */
  handOver(former: Epoch, epoch: Epoch): void
  /** Becomes primary in `epoch`, with the former primary in sync from the next frame on. */
  acceptHandOver(epoch: Epoch, formerPrimary: Incarnation): void
}

/** When the takeover steps that precede the server's own were completed. */
export interface TakeoverTimes {
  readonly decidedAt: Instant
  /** Acknowledgements have stopped, and the record of the new epoch is stored. */
  readonly recordedAt: Instant
}

/** The server's part of the `takeover` event. */
export type TakeoverReport = Pick<
  TakeoverEvent,
  'epoch' | 'verdict' | 'inDoubt' | 'tookMs' | 'uncomparedFrames'
> & {
  /** The server does not see the two phases before the decision. */
  readonly phases: Omit<TakeoverEvent['phases'], 'detectMs' | 'confirmMs'>
  readonly frameNo: number
  readonly suspect: number | undefined
}
