/**
 * The events of a member. Types only.
 *
 * Every event has `at`, the member's wall clock in Unix milliseconds. It is meant for logs: the
 * clock can jump, so nothing is decided by it.
 */

import type { Epoch, FrameNo, HistoryId, MemberId } from '../util/branded.js'
import type { ErrorCode, PairError } from './errors.js'
import type { InDoubtPolicy } from './options.js'

/** Any event of a member. `type` is its name, and `at` the wall clock in Unix milliseconds. */
export type PairEvent =
  | RoleEvent
  | ModeEvent
  | VerdictEvent
  | TakeoverEvent
  | SkippedEvent
  | SwitchoverEvent
  | ReunionEvent
  | ObservedEvent
  | OrphanedEvent
  | RefusedEvent
  | FaultEvent
  | LinkEvent
  | UnitEvent
  | ArbiterEvent
  | ResyncEvent

/** Each event type by name, as `member.on(name, listener)` passes it. */
export type PairEvents = {
  readonly [Name in PairEvent['type']]: Extract<PairEvent, { type: Name }>
}

/**
 * The role of a member.
 *
 * - `starting`: has no state and looks for its peer.
 * - `loading`: receives the state from the primary.
 * - `standby`: is in sync and can take over.
 * - `primary`: orders inputs and sends outputs.
 * - `fenced`: holds a state that may be outdated, and may not send.
 * - `stopped`: is closed.
 */
export type Role = 'starting' | 'loading' | 'standby' | 'primary' | 'fenced' | 'stopped'

/**
 * The mode of a primary.
 *
 * - `solo`: is allowed to run without a standby, and sends outputs at once.
 * - `paired`: sends an output once the standby has acknowledged its frame.
 * - `waiting`: has lost the data link to its standby, and sends nothing new.
 */
export type Mode = 'solo' | 'paired' | 'waiting'

/**
 * A confirmed failure of the peer: its process has exited, it was silent for `windowMs`, or its
 * event loop stalled for `hangAfterMs`.
 */
export type Verdict = 'process-gone' | 'unreachable' | 'hung'

/**
 * Why a role changed.
 *
 * - `opened`, `closed`: startup or shutdown.
 * - `first-up`: no peer was found at startup.
 * - `draw-won`: this member won the tie-break between two empty members.
 * - `heard-primary`, `peer-lost`: the peer is primary, or was lost.
 * - `paired`, `resync`: the standby gained or lost sync.
 * - `takeover`, `switchover`, `forced`: failover, planned handover, or `force()`.
 * - `renounced`: this member stepped down on request.
 * - `higher-epoch`: a newer epoch exists.
 * - `deliver-stuck`: deliveries stalled (`onStuckDeliver: 'switch'`).
 * - `disk-failed`: this member's disk blocked all input (`sync: 'always'`).
 * - `broker-lost`: only this member's connector could not use the broker.
 * - `suspect`: this member halted before a suspect frame (`onSuspect: 'halt'`).
 * - `reunion`: split-brain resolution, or this primary gave way to its peer's newer state.
 * - `invariant`: an internal check failed.
 */
export type RoleCause =
  | 'opened'
  | 'first-up'
  | 'draw-won'
  | 'heard-primary'
  | 'paired'
  | 'takeover'
  | 'renounced'
  | 'resync'
  | 'switchover'
  | 'higher-epoch'
  | 'peer-lost'
  | 'deliver-stuck'
  | 'disk-failed'
  | 'broker-lost'
  | 'closed'
  | 'invariant'
  | 'suspect'
  | 'forced'
  | 'reunion'
  | 'recovered'

/** This member's role changed. */
export interface RoleEvent {
  readonly type: 'role'
  readonly at: number
  readonly role: Role
  /** The previous role. */
  readonly from: Role
  readonly epoch: Epoch
  readonly history: HistoryId | undefined
  readonly cause: RoleCause
  /** The peer failure that led to the change, if any. */
  readonly verdict: Verdict | undefined
}

/** The primary's mode changed. `paired` means that the standby can now take over. */
export interface ModeEvent {
  readonly type: 'mode'
  readonly at: number
  readonly mode: Mode
  readonly epoch: Epoch
}

/** The failure detector found the peer failed, or alive. */
export interface VerdictEvent {
  readonly type: 'verdict'
  readonly at: number
  readonly verdict: Verdict | 'alive'
  /** Time since the peer's last heartbeat or, for `hung`, the length of its event loop stall. */
  readonly silenceMs: number
}

/** This member has taken over as primary. */
export interface TakeoverEvent {
  readonly type: 'takeover'
  readonly at: number
  /** The new epoch. */
  readonly epoch: Epoch
  /** `renounced` means that the former primary stepped down. */
  readonly verdict: Verdict | 'renounced'
  /** The last frame that this member received from the former primary. */
  readonly frameNo: FrameNo
  /** The frame in which the former primary is known to have hung or crashed. */
  readonly suspect: FrameNo | undefined
  /**
   * The last frames of a service whose results the former primary did not send. It had usually not
   * answered them either. Absent if there are none.
   */
  readonly uncomparedFrames?: number
  /** Outputs that the former primary may have sent, each with the `inDoubt` policy applied. */
  readonly inDoubt: readonly {
    readonly channel: string
    readonly number: number
    readonly policy: InDoubtPolicy
  }[]
  /** Time from the permission to take over until outputs could be sent. */
  readonly tookMs: number
  /** The phases in order. The first two precede `tookMs`, and the others add up to it. */
  readonly phases: {
    /** The silence or stall before the verdict; 0 if the former primary stepped down. */
    readonly detectMs: number
    /** From the verdict to the permission to take over, which an arbiter may have to grant. */
    readonly confirmMs: number
    /** Ending acknowledgements and storing the record of the new epoch. */
    readonly fenceMs: number
    /** Reading what remained in the connection and processing buffered frames. */
    readonly drainMs: number
    /** Determining which outputs the former primary sent. */
    readonly reconcileMs: number
    /** Releasing the first outputs. */
    readonly openMs: number
  }
}

/** An observer (`observe: true`) would have taken over now. */
export interface ObservedEvent {
  readonly type: 'observed'
  readonly at: number
  /** `renounced` means that the primary stepped down. */
  readonly verdict: Verdict | 'renounced'
  /** The epoch that the takeover would have ended. */
  readonly epoch: Epoch
}

/** A frame that keeps its number but was never processed (`onSuspect: 'skip'`). */
export interface SkippedFrame {
  readonly frameNo: FrameNo
  readonly kind: 'input' | 'timer'
  /** The input's source (empty if it has none), or the timer's name. */
  readonly source: string
  readonly seq: number
}

/** A takeover skipped the frame in which the former primary hung or crashed. */
export interface SkippedEvent extends SkippedFrame {
  readonly type: 'skipped'
  readonly at: number
}

/**
 * How a switchover ended.
 *
 * - `done`: the peer is primary.
 * - `not-possible`: there is no connected, in-sync standby, and nothing changed.
 * - `timeout`, `cancelled`, `standby-lost`: it was rolled back before the handover.
 * - `refused`: the peer declined the handover or was lost; this member is primary in a new epoch.
 * - `unknown`: this member is not primary, and cannot tell whether its peer is.
 * - `closed`: this member was closed in the meantime.
 */
export type SwitchoverOutcome =
  | 'done'
  | 'not-possible'
  | 'timeout'
  | 'cancelled'
  | 'standby-lost'
  | 'refused'
  | 'unknown'
  | 'closed'

/** A switchover that was requested on this member has ended. */
export interface SwitchoverEvent {
  readonly type: 'switchover'
  readonly at: number
  readonly outcome: SwitchoverOutcome
  /** The epoch afterwards. */
  readonly epoch: Epoch
  /** Time since the request. */
  readonly tookMs: number
}

/**
 * Why a standby lost sync.
 *
 * - `gap`, `protocol`: frames are missing, or the protocol was violated.
 * - `divergence`: an output differs from the primary's.
 * - `state`: the state differs or cannot be restored.
 * - `overflow`, `lag`: the outbox is full, or `limits.lagFrames` was exceeded.
 * - `asked`: `ackTimeoutMs` expired, and the primary asked the standby to step down.
 * - `dropped`, `refused`: the primary stopped replicating, or refused to resume on a new link.
 */
export type ResyncReason =
  'gap' | 'divergence' | 'overflow' | 'lag' | 'state' | 'protocol' | 'asked' | 'dropped' | 'refused'

/**
 * The standby lost sync and needs a new state transfer. Both members emit this; the primary learns
 * of it from heartbeats.
 */
export interface ResyncEvent {
  readonly type: 'resync'
  readonly at: number
  /** The member that resynchronizes. */
  readonly member: MemberId
  readonly reason: ResyncReason
  /** Consecutive resyncs. The count resets after ten times `windowMs` in sync. */
  readonly inARow: number
  /** The back-off before the state transfer; 0 for the first two consecutive resyncs. */
  readonly waitMs: number
}

/** The work that a member did during a split brain (docs/PROTOCOL.md#split-brain). */
export interface SoloWork {
  /** Inputs that it accepted while solo. */
  readonly alone: number
  /** All frames in its state since `init()`. */
  readonly whole: number
}

/** Everything that a member reports for split-brain resolution. Internal. */
export interface SplitBrainWork extends SoloWork {
  /** The epoch of the competing primary. */
  readonly against: Epoch
  /** Frames in this member's state when it went solo. */
  readonly from: number
}

/**
 * What a member does after a split brain.
 *
 * - `goes-on`: stays primary, in a new epoch.
 * - `yields`: steps down and receives the peer's state.
 * - `halts`: waits for an operator (`reunion: 'halt'`).
 */
export type ReunionOutcome = 'goes-on' | 'yields' | 'halts'

/** Two primaries reconnected and resolved the split brain. Both members emit this. */
export interface ReunionEvent {
  readonly type: 'reunion'
  readonly at: number
  readonly outcome: ReunionOutcome
  /** This member's epoch during the split brain. */
  readonly epoch: Epoch
  /** This member's work. */
  readonly own: SoloWork | undefined
  /** The peer's work; undefined if the peer was lost, or continued, before reporting it. */
  readonly other: SoloWork | undefined
}

/** An output of a discarded frame. */
export interface OrphanedOutput {
  readonly channel: string
  readonly number: number
  readonly data: Uint8Array
  /** Whether `deliver` resolved. If false, the output may still have arrived. */
  readonly wasSent: boolean
}

/** A frame that was discarded because only a superseded state had it. */
export interface OrphanedFrame {
  readonly frameNo: number
  /** Pair time in Unix milliseconds. */
  readonly stamp: number
  readonly kind: 'input' | 'timer' | 'skip'
  /** The input's source (empty if it has none), or the timer's name. */
  readonly source: string
  readonly seq: number
  readonly data: Uint8Array
  /** Whether the pair also accepted this `(source, seq)`; undefined if the frame has none. */
  readonly isTaken: boolean | undefined
  readonly outputs: readonly OrphanedOutput[]
}

/** The frames of a superseded state that its replacement lacks. Internal. */
export interface Orphans {
  readonly history: HistoryId
  /** The last epoch of the superseded state. */
  readonly epoch: number
  readonly frameCount: number
  /** The newest of them, up to `limits.orphanBytes`. */
  readonly frames: readonly OrphanedFrame[]
}

/**
 * This member replaced its state with the peer's and discarded frames that the peer lacks, after a
 * split brain or the end of a history. docs/RECOVERY.md explains how to process the report.
 */
export interface OrphanedEvent {
  readonly type: 'orphaned'
  readonly at: number
  /** The history of the discarded state. */
  readonly history: HistoryId
  /** The last epoch of the discarded state. */
  readonly epoch: number
  /** Frames that were discarded. */
  readonly frameCount: number
  /** How many of them the report lists, which `limits.orphanBytes` limits. */
  readonly listedCount: number
  /** Listed inputs that the pair is not known to have accepted too. */
  readonly lostCount: number
  /** The report, with a JSON line per frame and output; undefined if it could not be written. */
  readonly path: string | undefined
}

/**
 * A peer, a client or a setting was rejected. A peer or setting is reported once until the cause changes.
 * Unauthenticated traffic (`ERR_HOTPAIR_STRANGERS`) is summarized at most once a minute.
 */
export interface RefusedEvent {
  readonly type: 'refused'
  readonly at: number
  readonly code: ErrorCode
  readonly message: string
  /** The remote address. */
  readonly address: string
}

/** Something failed, and the member keeps running. Without a listener it is a process warning. */
export interface FaultEvent {
  readonly type: 'fault'
  readonly at: number
  readonly error: PairError
  /** The affected frame, if any. */
  readonly frameNo: FrameNo | undefined
  /** The affected channel, if any. */
  readonly channel: string | undefined
}

/** The data link to the peer connected or disconnected. */
export interface LinkEvent {
  readonly type: 'link'
  readonly at: number
  readonly up: boolean
  readonly address: string
  /** Why the link disconnected. */
  readonly reason: string | undefined
}

/**
 * Another process now sends this member's heartbeats, because its unit exited or a new one started.
 * No role changes. Also emitted at startup if the unit killed the previous server because it hung
 * (`onHang: 'kill'`).
 */
export interface UnitEvent {
  readonly type: 'unit'
  readonly at: number
  readonly place: 'embedded' | 'process'
  readonly reason: string
}

/** The arbiter became reachable or unreachable. A healthy pair keeps working without it. */
export interface ArbiterEvent {
  readonly type: 'arbiter'
  readonly at: number
  readonly isReachable: boolean
  /** Why it is unreachable. */
  readonly reason: string | undefined
}
