/**
 * What a member tells its user, as one union, and the emitter type made from it.
 *
 * Times are milliseconds since the epoch by this member's wall clock: for people, never for
 * decisions.
 */

import type { Epoch, FrameNo, HistoryId, MemberId } from '../util/branded.js'
import type { ErrorCode, PairError } from './errors.js'
import type { InDoubtPolicy } from './options.js'

/** A role as seen from outside. */
export type Role = 'starting' | 'loading' | 'standby' | 'primary' | 'fenced' | 'stopped'

/**
 * The modes of a primary: has the right to send unacknowledged; releases what is acknowledged;
 * sends nothing new.
 */
export type Mode = 'solo' | 'paired' | 'waiting'

/** A confirmed finding about the other member. */
export type Verdict = 'process-gone' | 'unreachable' | 'hung'

/** Why a role changed. */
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
  | 'closed'
  | 'invariant'
  | 'suspect'
  | 'forced'
  | 'reunion'

/**
 * Why a standby is no longer in step with its primary: frames are missing, an output differs, its
 * outbox is full, it holds more unprocessed frames than it may, its state cannot be restored, the
 * protocol was broken; it was asked to renounce because it acknowledged too late; the primary fed
 * it no more, or would not let it go on over a new link.
 */
export type ResyncReason =
  | 'gap'
  | 'divergence'
  | 'overflow'
  | 'lag'
  | 'state'
  | 'protocol'
  | 'asked'
  | 'dropped'
  | 'refused'

/** The member's role changed. */
export interface RoleEvent {
  readonly type: 'role'
  readonly at: number
  readonly role: Role
  readonly from: Role
  readonly epoch: Epoch
  readonly history: HistoryId | undefined
  readonly cause: RoleCause
  /** The finding that led to a takeover, where one did. */
  readonly verdict: Verdict | undefined
}

/** The primary's mode changed: `paired` means that the standby may take over now. */
export interface ModeEvent {
  readonly type: 'mode'
  readonly at: number
  readonly mode: Mode
  readonly epoch: Epoch
}

/** What this member finds about the other one. */
export interface VerdictEvent {
  readonly type: 'verdict'
  readonly at: number
  readonly verdict: Verdict | 'alive'
  /** Milliseconds since the other was last heard; of `hung`: since its event loop last answered. */
  readonly silenceMs: number
}

/** A takeover by this member, with what it found. */
export interface TakeoverEvent {
  readonly type: 'takeover'
  readonly at: number
  readonly epoch: Epoch
  readonly verdict: Verdict | 'renounced'
  /** The last frame of the former reign that this member holds. */
  readonly frameNo: FrameNo
  /** The frame inside which the former primary is known to have hung or crashed. */
  readonly suspect: FrameNo | undefined
  /** Outputs that the former primary may have sent, and what is done with them (`inDoubt`). */
  readonly inDoubt: readonly {
    readonly channel: string
    readonly number: number
    readonly policy: InDoubtPolicy
  }[]
  /** Milliseconds from the right to take over until outputs may leave. */
  readonly tookMs: number
  /** What it went into, in this order; the first two lie before `tookMs`. */
  readonly phases: {
    /** The other one was silent, or its event loop stood, until that was found; 0: it said so. */
    readonly detectMs: number
    /** From that finding until this member had the right to rule: an arbiter is asked for it. */
    readonly confirmMs: number
    /** Acknowledging nothing any more, and keeping the record of the new reign. */
    readonly fenceMs: number
    /** Reading out the connection, and processing what was held. */
    readonly drainMs: number
    /** Comparing what was produced here with what was sent there. */
    readonly reconcileMs: number
    /** Letting the first outputs go. */
    readonly openMs: number
  }
}

/** A frame that keeps its number and was never processed. */
export interface SkippedFrame {
  readonly frameNo: FrameNo
  readonly kind: 'input' | 'timer'
  /** The source of an input, empty without (source, seq); the name of a timer. */
  readonly source: string
  readonly seq: number
}

/** A takeover has left out the frame inside which the former primary hung or crashed. */
export interface SkippedEvent extends SkippedFrame {
  readonly type: 'skipped'
  readonly at: number
}

/**
 * How a planned switchover ended. done: the other member rules. not-possible: nothing was begun.
 * timeout, cancelled, standby-lost: rolled back before the hand-over. refused: handed over, and the
 * other one gave it up or was lost; this member rules again. unknown: this member cannot tell
 * whether the other one rules, and does not rule itself. closed: this member was closed meanwhile.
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

/** A planned switchover that this member was asked for has ended. */
export interface SwitchoverEvent {
  readonly type: 'switchover'
  readonly at: number
  readonly outcome: SwitchoverOutcome
  /** The reign that follows or stands. */
  readonly epoch: Epoch
  /** Milliseconds since it was asked for. */
  readonly tookMs: number
}

/**
 * The other side was refused: reported once until something changes. Or strangers were turned away:
 * reported together, at most once a minute.
 */
export interface RefusedEvent {
  readonly type: 'refused'
  readonly at: number
  readonly code: ErrorCode
  readonly message: string
  readonly address: string
}

/** Something failed that the application should know; the member goes on. */
export interface FaultEvent {
  readonly type: 'fault'
  readonly at: number
  readonly error: PairError
  readonly frameNo: FrameNo | undefined
  readonly channel: string | undefined
}

/** The link to the other member came up or went down. */
export interface LinkEvent {
  readonly type: 'link'
  readonly at: number
  readonly up: boolean
  readonly address: string
  readonly reason: string | undefined
}

/**
 * The beats of this member are sent by another process than before: its unit has ended, or a new
 * one was started. No role changes by it. Told at the start, too, when the unit has killed the
 * server before this one because it hung (`onHang: 'kill'`).
 */
export interface UnitEvent {
  readonly type: 'unit'
  readonly at: number
  readonly place: 'embedded' | 'process'
  readonly reason: string
}

/** The arbiter answers, or does not. A whole pair works on without it. */
export interface ArbiterEvent {
  readonly type: 'arbiter'
  readonly at: number
  readonly isReachable: boolean
  /** Why not, where it is not reachable. */
  readonly reason: string | undefined
}

/**
 * A standby has given up being in sync and loads again. Told by both members, by the other one as
 * its beats say it.
 */
export interface ResyncEvent {
  readonly type: 'resync'
  readonly at: number
  /** The member that loads again. */
  readonly member: MemberId
  readonly reason: ResyncReason
  /** How often this has happened since the pair was last whole for ten windows. */
  readonly inARow: number
  /** Milliseconds that it waits before it asks for a load; 0 before the third in a row. */
  readonly waitMs: number
}

/** On a member that observes (`observe: true`): a takeover would have happened now. */
export interface ObservedEvent {
  readonly type: 'observed'
  readonly at: number
  /** Because the primary was found so, or has given its rule up. */
  readonly verdict: Verdict | 'renounced'
  /** The reign that it would have ended. */
  readonly epoch: Epoch
}

/** Everything that a member may tell. */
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

/** The payload of each event by its name: the type behind `member.on(name, listener)`. */
export type PairEvents = {
  readonly [Name in PairEvent['type']]: Extract<PairEvent, { type: Name }>
}

/* MERGED reunion.ts:
 * What is told when two members that ruled apart meet again, and of what is lost by it
 * (docs/PROTOCOL.md#9). Types only, part of `events.ts` but for its length.
 */

/** What a member holds that has ruled apart from the other one. */
export interface Weighed {
  /** Inputs that it has taken since it began to rule alone. */
  readonly alone: number
  /** Frames that have made its state since `init()`. */
  readonly whole: number
}

/** What a member that has ruled apart from the other one weighs when they meet again. */
export interface Weight extends Weighed {
  /** The reign of the other one that it has met. */
  readonly against: Epoch
  /** Frames that its state had when it began to rule alone. */
  readonly from: number
}

/**
 * What becomes of a member that has met another one which ruled too: it goes on in a new reign,
 * yields and loads from the other one, or halts and waits for an operator (`reunion: 'halt'`).
 */
export type ReunionOutcome = 'goes-on' | 'yields' | 'halts'

/** Two members that had ruled apart have met, and it is decided who goes on. Told by both. */
export interface ReunionEvent {
  readonly type: 'reunion'
  readonly at: number
  readonly outcome: ReunionOutcome
  /** The reign that this member has ended for it. */
  readonly epoch: Epoch
  readonly own: Weighed | undefined
  /** Undefined where the other one was lost, or ruled on, before it had said so. */
  readonly other: Weighed | undefined
}

/** An output of a frame that only one state had. */
export interface OrphanedOutput {
  readonly channel: string
  readonly number: number
  readonly data: Uint8Array
  /** Its `deliver` has resolved; else it may have arrived all the same. */
  readonly wasSent: boolean
}

/** A frame that only one state had. */
export interface OrphanedFrame {
  readonly frameNo: number
  /** Pair time in milliseconds since the epoch. */
  readonly stamp: number
  readonly kind: 'input' | 'timer' | 'skip'
  /** The source of an input, empty without (source, seq); the name of a timer. */
  readonly source: string
  readonly seq: number
  readonly data: Uint8Array
  /** Whether the pair has taken the same (source, seq) all the same; undefined: it has none. */
  readonly isTaken: boolean | undefined
  readonly outputs: readonly OrphanedOutput[]
}

/** What a state had that the one in its place has not. */
export interface Orphans {
  readonly history: HistoryId
  /** The last reign of that state. */
  readonly epoch: number
  readonly frameCount: number
  /** The newest of them, as far as `limits.orphanBytes` goes. */
  readonly frames: readonly OrphanedFrame[]
}

/**
 * The state of this member has given way to that of the other one, and had frames which that one
 * has not: both had ruled apart, or a history has ended.
 */
export interface OrphanedEvent {
  readonly type: 'orphaned'
  readonly at: number
  /** Of the state that is gone, as its last reign. */
  readonly history: HistoryId
  readonly epoch: number
  /** Frames that only it had. */
  readonly frameCount: number
  /** How many of them the report lists. */
  readonly listedCount: number
  /** Inputs among these that the pair is not known to have taken all the same. */
  readonly lostCount: number
  /** The report, a line of JSON for each frame and output; undefined: it could not be written. */
  readonly path: string | undefined
}
