/**
 * The state and configuration of the core, the state machine that decides a member's role.
 *
 * `State` is a union on `role`, and a field exists only in the roles that use it. It is immutable
 * and holds no queue, socket, buffer or promise: frames and outputs live in `server/`, which
 * reports to the core through events.
 *
 * States are published on a diagnostics channel, so field names and string values are fixed. In
 * them, "renounce" means step down, "load" means state transfer and "mirror" means follower. Epoch
 * 0 always means none.
 */

import type { Mode, ResyncReason, Role, SplitBrainWork, Verdict } from '../api/events.js'
import type { Epoch, HistoryId, Incarnation, Instant, MemberId, Millis } from '../util/branded.js'
import type { FolderEpochs } from '../util/folder-epochs.js'
import type { LogPoint } from '../util/log-point.js'

/** What a member announces in every heartbeat. Derived from its state by `presenceOf`. */
export interface Presence extends Joiner {
  readonly role: Role
  /** Set only by a primary, which announces `pairing` as `solo`. */
  readonly mode: Mode | undefined
  /** The member is empty: it holds no state that it could become primary with. */
  readonly isBlank: boolean
  /** The epoch in which the member is, or last was, primary or follower. */
  readonly epoch: Epoch
  /** The history of `epoch`; undefined while starting or stopped. */
  readonly history: HistoryId | undefined
  /**
   * The member's number in the draw between two empty members; 0 unless it is starting. An observer
   * always announces `observerDraw`, and a primary may announce `newPairDraw`.
   */
  readonly draw: bigint
  /** The peer's `draw` as last received. A member decides only once its own number is echoed. */
  readonly drawEcho: bigint
  /** The standby that a paired primary confirms as in sync in `epoch`. */
  readonly inSync: Incarnation | undefined
  /**
   * The epoch from which the member has stepped down: it will never again send or acknowledge in
   * it. Above `epoch` if it also gave up an epoch that it claimed or was offered.
   */
  readonly renounced: Epoch
  /** An epoch that the arbiter may still grant. Stepping down from `epoch` gives it up too. */
  readonly claimed: Epoch
  /**
   * The epoch from which the peer is asked to step down. Set by a primary whose standby
   * acknowledges too late, or by a standby whose primary hangs or has not confirmed a hand-over.
   */
  readonly askRenounce: Epoch
  /** Why a loading member lost sync; undefined if it was not in sync before. */
  readonly lost: ResyncInfo | undefined
  /** The work that the member reports for split-brain resolution. */
  readonly weight: SplitBrainWork | undefined
  /** Digest of the settings that must match. Members whose digests differ never pair. */
  readonly settings: bigint
  /** Set only by a starting member with `storage`. */
  readonly stored?: StoredState
  /** The member may have a `claim` permit on disk, so its step-down does not replace a claim. */
  readonly hasClaimPermit?: true
  /** The member has heard its peer in sync in `epoch`, and honours `hasClaimPermit`. */
  readonly honoursPermit?: true
  /** A primary's `Repair.nonce`, or its standby's echo. */
  readonly repairNonce?: number
  readonly consent?: Consent
  /** The member has `storage.copies: 2`. */
  readonly hasTwoCopies?: true
  /** Set by a starting member with two copies whose log can be compared. */
  readonly ballot?: Ballot
  /** What the disk of a primary or follower has, if either member has two copies. */
  readonly folders?: FolderEpochs
  /** Set by a primary with two copies once its peer's folder has joined its history. */
  readonly isHistoryShared?: true
}

/** What an election without the witness needs of each member (docs/PROTOCOL.md#two-copies). */
export interface Ballot {
  /** The member votes only for a later epoch. */
  readonly highest: Epoch
  /** Its last vote that is on its disk. A vote for an epoch of its own is a proposal. */
  readonly vote: Epoch
  /** The witness's folder epoch, which the peer may have lost with its vote file. */
  readonly witnessEpoch: number
}

/** What a loading member has brought, if either member has two copies. Its heartbeats have this together with `folders`. */
export interface Joiner {
  /** The last epoch of its log, or 0 if that must not count. */
  readonly logEpoch?: number
  /** Its vote file had no folder epochs. */
  readonly isFirstJoin?: true
}

/** A starting peer whose log can be compared. */
export interface Voter extends Ballot {
  readonly log: RecoveredState
}

/** The part of the log that the witness stores. */
export interface TailState {
  /** A member must have the frames up to here to use the tail. */
  readonly base: LogPoint
  readonly end: LogPoint
  /** It has every committed frame that is not on both members' disks. False once it has been lost. */
  readonly isOpen: boolean
  /** For how long the witness has not heard from the record's primary. */
  readonly silenceMs: number
}

/** The state of a member with `storage.copies: 2`, in every role. */
export interface TwoCopies {
  /** See `Ballot`. */
  readonly vote: Epoch
  /** An operator lets this primary commit on its own disk, until it pairs. */
  readonly isWaived?: true
  /** The log that a force has salvaged. It counts as this again without a force, until the member serves or pairs. */
  readonly salvaged?: UnusableState
  /** It has stepped down because it could not commit, so its peer gets the first chance. */
  readonly isYielding?: true
  /**
   * Set from a change of the witness until the new one is known to be current, because it may have an
   * outdated tail. The identity of the former one, or `noArbiter` if that is unknown or outdated too.
   */
  readonly formerWitness?: string
  /**
   * The history of its log, or an earlier one of this folder if a force has replaced that and the peer
   * may still have it.
   */
  readonly sharedHistory?: HistoryId
}

/** How far a starting member with two copies has come. */
export interface Election {
  /** The windows for which it has waited. */
  readonly windows: number
  /** Its log when it last asked for the tail, until the next window. */
  readonly checked?: LogPoint | undefined
  /** Set if the last answer showed that the tail cannot decide. */
  readonly tail?: 'closed' | 'failed' | undefined
  /** The log that an open tail could not continue, or that it is fetching for. */
  readonly tried?: LogPoint
  /** Its vote in this election, which may not be on the disk yet. */
  readonly vote?: Epoch
  /** The force of a salvaged log waits for the tail. */
  readonly isForced?: true
  /** Why such a force has last ended: the witness has heard a primary, or the tail was of no use. */
  readonly lapse?: 'primary' | 'tail' | undefined
}

/** A starting member lets its peer continue from `epoch` without a claim (docs/PROTOCOL.md#two-of-three). */
export interface Consent {
  readonly epoch: Epoch
  /** No process of this member has claimed an epoch above this one. */
  readonly highest: Epoch
}

/**
 * What the next process of a member that is in sync in `epoch` may do in its place: claim without
 * the peer, or give its `Consent` without a complete log.
 */
export interface Permit {
  readonly kind: 'claim' | 'consent'
  readonly epoch: Epoch
}

/** A paired primary waits for its standby's echo of `nonce` to restore the arbiter's record. */
export interface Repair {
  /** 32 bits, never 0. */
  readonly nonce: number
  /** What the arbiter holds instead. */
  readonly found: ArbiterRecord | undefined
  /** The epoch of the lost record. */
  readonly epoch: Epoch
  /** With two copies, the primary has chosen the epoch of the witness's new folder. */
  readonly hasNewFolder?: true
}

/** What a starting member has on its disk (docs/PROTOCOL.md#storage). */
export type StoredState = RecoveringState | EmptyState | RecoveredState | UnusableState

/** A disk that is still being read. */
export interface RecoveringState {
  readonly kind: 'recovering'
  /** It has read nothing for some windows, although its event loop runs. */
  readonly isStalled?: true
  /** Missing until it has been read, and before release 0.6.0. */
  readonly end?: AnnouncedEnd
}

/** Where a log ends according to its last mark, which is read before the replay. */
export interface AnnouncedEnd {
  readonly epoch: Epoch
  /** The number of frames since `init()`, without those that are known to be uncertain. */
  readonly frames: number
  readonly isSolo: boolean
  /** The member was solo or in sync. */
  readonly areAccepted: boolean
}

/** A disk without a state, or with one that the member knows to be outdated. */
export interface EmptyState {
  readonly kind: 'empty'
  /**
   * Set if the member's folder shows an earlier history. The peer's state replaces the lost one
   * only if it reaches this epoch.
   */
  readonly lostEpoch?: Epoch
}

interface LogEnd {
  /** The last epoch in the log. */
  readonly epoch: Epoch
  /** The number of frames since `init()`. */
  readonly frames: number
  /** The log has everything that this member accepted, acknowledged or sent. */
  readonly isComplete: boolean
}

/** A state that is ready to be continued. */
export interface RecoveredState extends LogEnd {
  readonly kind: 'recovered'
  readonly history: HistoryId
  /** The member was solo primary, and has not let its peer pair since. */
  readonly isSolo: boolean
  /** The member was solo or in sync at the end. Release 0.2.0 never reports this. */
  readonly areAccepted?: true
  /** The log ends with a clean close. */
  readonly isClosed?: true
  /** An operator has restored it from a backup, and so knows that it is old. */
  readonly isRestored?: true
  /** The member was primary with this state, and has given way to its peer's. */
  readonly hasGivenWay?: true
  /** With two copies, a force has made it usable. Heartbeats omit this. */
  readonly isSalvaged?: true
  /** Set if `epoch` stems from a write that a power cut may still undo. Heartbeats omit it. */
  readonly syncedEpoch?: Epoch
}

/** A log that is damaged, of another version or halted before a suspect frame. */
export interface UnusableState extends LogEnd {
  readonly kind: 'unusable'
  /** The epoch of its last frame. Above all real ones if its end is unknown. */
  readonly frameEpoch: Epoch
  /** `force()` can continue from the usable part. */
  readonly isSalvageable: boolean
  /** The files are damaged, and their last mark does not say solo. */
  readonly isDamagedCopy?: true
  /** The files are whole, but the member has since worked with another folder. Heartbeats omit this. */
  readonly isFormer?: true
}

/** Why a former standby resynchronizes, and how long it waits first. */
export interface ResyncInfo {
  readonly reason: ResyncReason
  /** Consecutive resyncs including this one, from 1. Resets after a stable period in sync. */
  readonly inARow: number
  /** Back-off before the next transfer request, in whole milliseconds. */
  readonly wait: Millis
}

/** The pair's record (docs/PROTOCOL.md#epochs-and-histories). It is stored before any action that depends on it. */
export interface PairRecord {
  readonly history: HistoryId
  readonly epoch: Epoch
  readonly primary: MemberId
  /** The incarnations that hold everything accepted or released. Only they may take over. */
  readonly inSync: readonly InSyncMember[]
}

/** What a starting member reads from its folder (docs/PROTOCOL.md#persistent-member-record). */
export interface PersistedState {
  readonly record: PairRecord | undefined
  /** This member has never used an epoch above this one. */
  readonly highest: Epoch
  readonly diskEpoch?: Epoch
  /** The file is damaged, so it may have held any record. */
  readonly isDamaged?: true
}

/** The record as stored by an arbiter. */
export interface ArbiterRecord extends PairRecord {
  /**
   * The ID of the claim that wrote it (`util/claim-id.ts`). It reveals the outcome if a reply is
   * lost.
   */
  readonly claim: bigint
  /** Written by members with two copies. */
  readonly folders?: FolderEpochs
}

/** An unanswered compare-and-swap at the arbiter (docs/PROTOCOL.md#arbitration). */
export interface Claim {
  readonly purpose: ClaimPurpose
  /** The record to store. */
  readonly record: ArbiterRecord
  /** The record to replace; undefined if the arbiter had none. */
  readonly expected: ArbiterRecord | undefined
  /** Made by `force()` after the arbiter lost its record. If withdrawn, `kept` is `lost` again. */
  readonly isOverLost?: true
}

/** Why a new history begins. */
type BeginCause = 'draw-won' | 'first-up' | 'peer-lost' | 'forced' | 'recovered'

/** What the member does if the claim is granted. */
export type ClaimPurpose =
  /** Begin from `init()`, or from the state that the member holds or has recovered. */
  | { readonly type: 'begin'; readonly cause: BeginCause }
  /** Continue a recovered log that has everything in the tail. The witness checks that `log` has. */
  | { readonly type: 'elect'; readonly log?: LogPoint }
  /** Take over from a primary that is lost or has stepped down. */
  | { readonly type: 'take-over'; readonly verdict: Verdict | 'renounced' }
  /** Resume as primary after being fenced, because the peer will not continue. */
  | { readonly type: 'take-back' }
  /**
   * Continue without a standby, in a new epoch. For `isWaived`, see `TwoCopies`; for `admits`, `admitted`.
   * With `countsLog`, that joiner gets its folder epoch only once its disk has the epoch.
   */
  | {
      readonly type: 'go-solo'
      readonly isWaived?: true
      readonly admits?: Incarnation
      readonly countsLog?: true
    }
  /** Bring the record up to date with the epoch in which this member already runs solo. */
  | { readonly type: 'record-solo' }
  /** Record the follower as in sync. `mirror` is undefined once the stream that it had has ended. */
  | { readonly type: 'pair'; readonly mirror: Incarnation | undefined }
  /** Record the peer as primary, for a switchover. */
  | { readonly type: 'hand-over' }
  /** Write the record again, so that no claim of this member's former process can be granted. */
  | { readonly type: 'retire' }

/** One incarnation of one member. */
export interface InSyncMember {
  readonly member: MemberId
  readonly incarnation: Incarnation
}

/** The peer as of its latest heartbeat and the latest verdict on it. */
export interface PeerView {
  readonly incarnation: Incarnation
  readonly presence: Presence
  /**
   * The sequence number of the newest heartbeat of this member that the peer had received. It
   * proves that `presence` is more recent than that heartbeat.
   */
  readonly answered: bigint
  /** A new heartbeat revokes either verdict, because a firewall can also refuse connections. */
  readonly condition: 'alive' | 'process-gone' | 'unreachable'
  /** The highest epoch that this incarnation has claimed and so may have used up. */
  readonly claimed: Epoch
  /** Set while the peer's event loop hangs: the frame that it hangs in, or 0 if unknown. */
  readonly hungIn: number | undefined
}

/** The fields of every role. */
export interface CommonState {
  /** Undefined until the first valid heartbeat. Kept after a verdict. */
  readonly peer: PeerView | undefined
  /** The incarnation at the other end of the data link; undefined while the link is down. */
  readonly link: Incarnation | undefined
  /**
   * The newest known record: written by this member, read from its folder, or derived from a
   * primary's heartbeat. A primary's record names it as primary and in sync in its current epoch.
   */
  readonly record: PairRecord | undefined
  /** The highest epoch seen or claimed. Never decreases; every new epoch lies above it. */
  readonly highest: Epoch
  /**
   * The value to which the peer's transfer request last raised `highest`. That only reserves
   * numbers, so `highest` is evidence of a later epoch only if it is above this value.
   */
  readonly highestAtAsk: Epoch
  /**
   * The arbiter's record as last read. An older record never replaces a newer one.
   *
   * - `undefined`: not read yet.
   * - `'nothing'`: the arbiter has no record yet.
   * - `'lost'`: the arbiter went back to an older record or none, and receives no more claims.
   */
  readonly kept: ArbiterRecord | 'nothing' | 'lost' | undefined
  /** The pending claim, at most one. It may be granted at any time, so it never times out. */
  readonly claim: Claim | undefined
  /**
   * The last epoch that this member's storage is known to have held, also before a restart. 0 if it is
   * known to have held none.
   */
  readonly diskEpoch?: Epoch
  /** The permit that the disk may hold. A revoked one binds this member until it is removed. */
  readonly permit?: Permit & { readonly isRevoked?: true }
  /** Set while the arbiter cannot grant a claim. It is `lasting` once the timer `outage` has fired. */
  readonly outage?: 'new' | 'lasting'
  /** This follower's results or state differ from the primary's, and it has not been repaired yet. */
  readonly isDiverged?: true
  readonly twoCopies?: TwoCopies
  /** The folder epochs that this member goes by while either member has two copies. Absent: all are 0. */
  readonly folders?: FolderEpochs
  /** What its disk has of them. */
  readonly storedFolders?: FolderEpochs
  /** What it no longer waits for, unless both members have two copies. */
  readonly bypassedFolders?: FolderEpochs
}

/** The fields of the roles to which `force()` can apply. */
interface ForceableState extends CommonState {
  /** `force()` was called, and the member is waiting for the arbiter's record. */
  readonly isForced?: boolean
}

/** A member that is looking for its peer. It is empty, except for what it has `stored`. */
export interface StartingState extends ForceableState {
  readonly role: 'starting'
  /**
   * - `listening`: the start window is running.
   * - `drawing`: both members are empty and compare random numbers.
   * - `waiting`: this member may not begin a history and waits for a primary.
   */
  readonly phase: 'listening' | 'drawing' | 'waiting'
  /** This member's number in the draw. Never 0, and `observerDraw` only for an observer. */
  readonly draw: bigint
  /** Set if the member has `storage`. */
  readonly stored?: StoredState
  /** What the log has in place of an outdated vote file. They are only lower bounds if that is lost. */
  readonly loggedFolders?: FolderEpochs
  /** A state older than `diskEpoch`. It counts as an empty disk, except for `force()`. */
  readonly outdated?: RecoveredState
  /** The epoch from which a member with `storage` stepped down before it returned to this role. */
  readonly renounced?: Epoch
  readonly consent?: Consent
  /** This member was primary, and has given way to its peer. `stored` says so once it is known. */
  readonly hasGivenWay?: true
  /** The arbiter has confirmed that the former process has not left this epoch, and never will. */
  readonly retired?: Epoch
  /** See `PersistedState`. */
  readonly isDamaged?: true
  readonly election?: Election
  /** With two copies, the record stays lost until the witness has this one again, or a later one. */
  readonly lostRecord?: ArbiterRecord
}

/** A member that receives a state transfer. It never becomes primary from this role. */
export interface LoadingState extends CommonState, Joiner {
  readonly role: 'loading'
  /** `asking`: needs a snapshot. `catching-up`: has installed it and follows the later frames. */
  readonly phase: 'asking' | 'catching-up'
  /** The primary that this member loads from. */
  readonly primary: Incarnation
  /** That primary's epoch. */
  readonly epoch: Epoch
  readonly history: HistoryId
  /** The member holds a complete state, possibly outdated, and so is not empty. */
  readonly hasState: boolean
  /** As in `FencedState`. */
  readonly isDisplaced?: true
  /** The epoch from which this member has stepped down. */
  readonly renounced: Epoch
  /** Failed transfers, installed or not, since loading began. Determines the retry delay. */
  readonly failures: number
  /** Why this member lost sync; undefined if it was never in sync with this primary. */
  readonly lost: ResyncInfo | undefined
  /** The resync back-off is running: no transfer is requested until the `ask` timer fires. */
  readonly isHeldOff: boolean
  /**
   * Set after a stall, because an `in-sync` message on the data link may predate it. Carried over
   * to `StandbyState.distrustsBefore`, or cleared by a heartbeat of the same epoch that answers
   * this sequence number.
   */
  readonly distrustsBefore: bigint | undefined
  /**
   * Only for an observer. `ready`: it holds what a standby would hold. `told`: it has reported that
   * it would take over.
   */
  readonly standsIn: 'ready' | 'told' | undefined
}

/** A member that is in sync with a primary and may take over. */
export interface StandbyState extends ForceableState {
  readonly role: 'standby'
  /** The primary that this member follows. */
  readonly primary: Incarnation
  /** That primary's epoch. */
  readonly epoch: Epoch
  readonly history: HistoryId
  /** Consecutive resyncs so far. The `steady` timer resets it to 0. */
  readonly resyncs: number
  /**
   * Set after the heartbeat thread stalled for a window, to the sequence number of its first
   * heartbeat since. The primary may have gone solo meanwhile, so this member does not rely on
   * being in sync until a reply to that heartbeat, or a later one, confirms it.
   */
  readonly distrustsBefore: bigint | undefined
  /** Set on a former primary from its hand-over until the peer announces itself as primary. */
  readonly handover: Handover | undefined
}

/** A hand-over that the peer has not confirmed yet (docs/PROTOCOL.md#switchover). */
interface Handover {
  /** The epoch in which this member was primary. */
  readonly former: Epoch
  /**
   * `sent`: the outcome is unknown. `asked`: the peer neither confirmed nor stepped down within a
   * window, and is now asked to step down from `former`.
   */
  readonly phase: 'sent' | 'asked'
  /** When the switchover was requested. */
  readonly since: Instant
}

/** The member that orders inputs and sends outputs. */
export interface PrimaryState extends ForceableState {
  readonly role: 'primary'
  /** Odd for member `a`, even for `b`. Never decreases. */
  readonly epoch: Epoch
  readonly history: HistoryId
  /**
   * - `solo`: releases outputs without acknowledgement.
   * - `pairing`: releases only acknowledged outputs, but may still return to `solo` freely.
   * - `paired`: the record names the standby as in sync. Going solo requires a new epoch.
   */
  readonly mode: 'solo' | 'pairing' | 'paired'
  /**
   * The follower that receives the replication stream. Always defined in `pairing` and `paired`,
   * and always an incarnation whose heartbeats have been received.
   */
  readonly mirror: Incarnation | undefined
  /** The follower whose pairing was last given up, how often in a row, and whether it must wait. */
  readonly dropped?: {
    readonly follower: Incarnation
    readonly inARow: number
    readonly isHeldOff: boolean
  }
  /** The standby has been asked to step down from this epoch. */
  readonly hasAsked: boolean
  /** This member took over because the peer stepped down, perhaps over stuck deliveries. */
  readonly isGiven: boolean
  /**
   * The epoch in which this member was standby, if it took over before the heartbeats showed that.
   * One that still says `solo` may arrive late.
   */
  readonly followed?: Epoch
  /** This member has changed its arbiter, which has no record of this history yet. */
  readonly hasNewArbiter?: true
  /**
   * This member began from `init()` without its peer, only because the arbiter had no record, and has
   * not paired since.
   */
  readonly assumesNewPair?: true
  readonly repair?: Repair
  /** The joiner for whose folder this member has claimed a new epoch. */
  readonly admitted?: Incarnation
  /** The follower has nearly caught up, and pairing begins once both disks have its first folder epoch. */
  readonly awaitsFolders?: true
  /** When the running switchover began. Input is paused while it is set. Only in `paired`. */
  readonly switchingSince: Instant | undefined
  /**
   * Set after a stall, as in `StandbyState`. The gate stays closed until the peer answers this
   * heartbeat or, unless paired, until a window has passed.
   */
  readonly distrustsBefore: bigint | undefined
}

/** A member that holds state but may not act: it stepped down or cannot know what the peer did. */
export interface FencedState extends ForceableState {
  readonly role: 'fenced'
  /** The epoch of the state that it holds. */
  readonly epoch: Epoch
  readonly history: HistoryId
  /** The epoch from which it has stepped down. */
  readonly renounced: Epoch
  /** Halted by `onSuspect` or `reunion`. It does not resume on its own, regardless of `onLoss`. */
  readonly isHalted: boolean
  /** The frame in which its primary hung, if any. */
  readonly suspect?: number
  /** It has yielded to a closing rival, and serves again if that one ends before the transfer. */
  readonly isDisplaced?: true
  /** The epoch of the rival primary, while a split brain is unresolved. */
  readonly met?: Epoch
  /** This member's work in a split brain, once the server has counted it. */
  readonly weight?: SplitBrainWork
}

/** A closed member. It never leaves this role. */
export interface StoppedState extends CommonState {
  readonly role: 'stopped'
  /** The last epoch in which it was primary or follower. */
  readonly epoch: Epoch
  /** The epoch from which it stepped down, so that the peer can continue at once. */
  readonly renounced: Epoch
}

export type State =
  StartingState | LoadingState | StandbyState | PrimaryState | FencedState | StoppedState

/** The options that the core depends on. Timing, policies and the arbiter may change at a handshake. */
export interface CoreConfig {
  readonly self: MemberId
  readonly incarnation: Incarnation
  /** The member only follows, and never becomes standby or primary. */
  readonly isObserver?: boolean
  /** The member keeps its state on disk. */
  readonly hasStorage?: boolean
  /** The permit that the member can store: none without a disk, `claim` with `sync: 'always'`. */
  readonly permitKind?: Permit['kind'] | undefined
  /** The member has `storage.copies: 2`. It then stores no permit. */
  readonly hasTwoCopies?: boolean
  /** A clean stop has begun, and inputs are refused. */
  readonly isClosing?: boolean
  /** A clean stop has been requested, and will discard the state, which is on no working disk. */
  readonly isDiscarding?: boolean
  /** Digest of the settings that must match. */
  readonly settings: bigint
  /** How long a starting member listens for its peer before it may begin a history. */
  readonly startWindow: Millis
  /** How long a member may be silent before its peer suspects it. */
  readonly window: Millis
  /** How long a primary waits for its follower's acknowledgement. */
  readonly ackTimeout: Millis
  /** Whether a claim is needed to continue without a lost peer. Otherwise a verdict suffices. */
  readonly hasArbiter: boolean
  /** How long a standby delays its claim, so that a primary that is alive can claim first. */
  readonly headStart: Millis
  /** Whether a member begins a new history when the newest state may be lost. */
  readonly onLoss: 'wait' | 'go'
  /** What a takeover does with the frame in which the former primary hung. */
  readonly onSuspect: 'retry' | 'skip' | 'halt'
  /** Whether a primary whose deliveries are stuck steps down in favour of its standby. */
  readonly onStuckDeliver: 'retry' | 'switch'
  /** Resolves a split brain in which both did work: the one with more continues, or both halt. */
  readonly reunion: 'more-work' | 'halt'
}
