/**
 * What a user holds: the types of a member, its status and what it can be asked. Types only.
 */

import type { Writable } from 'node:stream'
import type { MemberId } from '../util/branded.js'
import type { PairError } from './errors.js'
import type { Mode, PairEvent, PairEvents, Role, SkippedFrame } from './events.js'
import type { Limits } from './options.js'
import type { Problem } from './problems.js'
import type {
  BeatStatistics,
  CertificateStatus,
  MixedStatus,
  Readiness,
  ServerCounts,
  SharedStatus,
} from './status.js'

/** Identity of an input: one run of a sender, which counts without gaps. */
export interface InputId {
  readonly source: string
  readonly seq: number
}

/** How a planned switchover is asked for. */
export interface SwitchoverOptions {
  /**
   * Milliseconds until all that was taken in must be delivered and acknowledged; else it is rolled
   * back. Default 5,000, 1 to 600,000.
   */
  readonly deadlineMs?: number
  /** Takes it back while nothing is handed over; afterwards it ends the wait only. */
  readonly signal?: AbortSignal
}

/** A switchover that succeeded. */
export interface SwitchoverResult {
  /** The reign of the other member. */
  readonly epoch: number
  /** Milliseconds from the call until the other was heard to rule. */
  readonly tookMs: number
}

/** How an operator's override is asked for. */
export interface ForceOptions {
  /** Only says whether it would be refused now. */
  readonly isDryRun?: boolean
  /** Ends the wait only. */
  readonly signal?: AbortSignal
}

/**
 * What `until` waits for: this member is `'primary'` or `'standby'`, the pair is `'paired'`, or
 * either member is primary (`'has-primary'`). `'ruled'` is a deprecated alias of `'has-primary'`.
 */
export type Milestone = 'primary' | 'standby' | 'paired' | 'has-primary' | 'ruled'

/** What a member has turned away: strangers, garbage, what is old, and a peer that does not fit. */
export interface RefusedCounts {
  /** Beats and what came in their place. */
  readonly beats: number
  /** Data connections that were not let in. */
  readonly connections: number
  /** Data links closed because the other member broke the protocol. */
  readonly links: number
}

/**
 * The secrets of the pair, each by its place in the option `secret`, from 1. An old one can go when
 * both members show that `heard` and `link` are of the new one.
 */
export interface SecretsInUse {
  /** How many this member accepts. */
  readonly accepted: number
  /** That of the other member's newest beat; 0: none was heard, or there is no secret. */
  readonly heard: number
  /** That by which the data link that stands was proved; 0: none stands, or there is no secret. */
  readonly link: number
}

/** A member as it sees itself at one moment. */
export interface Status {
  readonly pair: string
  readonly member: MemberId
  readonly role: Role
  readonly mode: Mode | undefined
  /**
   * How far a member is that starts (listening; drawing, as both are blank; waiting for the other
   * one or an operator) or loads (asking; catching-up). Undefined in other roles.
   */
  readonly phase: 'listening' | 'drawing' | 'waiting' | 'asking' | 'catching-up' | undefined
  readonly epoch: number
  readonly history: string | undefined
  readonly incarnation: bigint
  /** Whether the standby could take over now, as this member can tell. */
  readonly readiness: Readiness
  /** What weakens the pair now, as found by this member or its linked peer (docs/PROBLEMS.md). */
  readonly problems: readonly Problem[]
  /** Set if the pair started with empty state although this member knew of an earlier history. */
  readonly stateLost: { readonly at: number; readonly formerHistory: string } | undefined
  /** The other member, once heard. */
  readonly peer:
    | {
        readonly role: Role
        readonly epoch: number
        readonly condition: 'alive' | 'process-gone' | 'unreachable' | 'hung'
        /** Milliseconds since its newest beat. */
        readonly silentMs: number
        /** Milliseconds for which its event loop had not come round then; 0 when it ran. */
        readonly vouchAgeMs: number
      }
    | undefined
  readonly isLinked: boolean
  readonly roundTripMs: number
  /** Who sends the beats: this process, or the unit as a process of its own, with its id. */
  readonly unit: { readonly place: 'embedded' | 'process'; readonly pid: number }
  readonly counts: ServerCounts
  /** Frames of this history that a takeover left out (`onSuspect: 'skip'`): the newest 1,000. */
  readonly skipped: readonly SkippedFrame[]
  /** While the members run two versions of the application (docs/UPGRADING.md). */
  readonly mixed: MixedStatus | undefined
  /** Of a state that `sharedState` has made; undefined: it is a plain one. */
  readonly shared: SharedStatus | undefined
  readonly secrets: SecretsInUse
  /** This member's own; undefined: it has none. */
  readonly certificate: CertificateStatus | undefined
  /** What was turned away since this member was opened. */
  readonly refused: RefusedCounts
  /** Who keeps the record for both; undefined: `arbiter: 'none'`. */
  readonly arbiter:
    | {
        readonly name: string
        readonly isReachable: boolean
        /** It keeps less than it did, and gives no right until a member is forced. */
        readonly isRecordLost: boolean
      }
    | undefined
  /** Where this member keeps its record, and whether that fails; undefined: in memory. */
  readonly record: { readonly path: string; readonly isFailing: boolean } | undefined
  /**
   * The newest file of the journal, once there is one, and whether it has ended before its member;
   * undefined: there is to be none.
   */
  readonly journal: { readonly path: string | undefined; readonly hasEnded: boolean } | undefined
  /** Frames lost with states that gave way to another one since this member was opened. */
  readonly orphanedFrames: number
  /** What must match on both members, key by key: versions, times, bounds. */
  readonly settings: Readonly<Record<string, string>>
  /** The bounds in force. */
  readonly bounds: Limits
  /** What this member cannot promise as it is configured, or because of one of `problems`. */
  readonly limits: readonly string[]
}

/** One side of a pair. */
export interface Member<State> {
  readonly role: Role
  /** Defined while this member rules. */
  readonly mode: Mode | undefined
  readonly epoch: number
  readonly history: string | undefined
  /**
   * Takes one input. Resolves once it is accepted: held by both members, or by a primary that rules
   * alone by right; on a standby when its twin was announced or it rules. `data` must not change
   * until then.
   *
   * @throws InputError with a code that says whether the input may still have been taken.
   */
  receive(data: Uint8Array, id?: InputId): Promise<Received>
  /**
   * A stream of inputs: objects `{ data, source, seq }`, at most `highWaterMark` (default 256)
   * unanswered.
   */
  intake(options?: { readonly highWaterMark?: number }): Writable
  /** Reads the state on either member; it must not be changed. Undefined before there is one. */
  read<Result>(reader: (state: State, frameNo: number) => Result): Result | undefined
  /**
   * Resolves when the milestone is reached: this member rules, stands by, its pair is whole, or
   * somebody rules.
   */
  until(milestone: Milestone, options?: { readonly signal?: AbortSignal }): Promise<void>
  on<Name extends PairEvent['type']>(name: Name, listener: (event: PairEvents[Name]) => void): this
  off<Name extends PairEvent['type']>(name: Name, listener: (event: PairEvents[Name]) => void): this
  /** Every event from now on; a slow reader loses the oldest beyond 1,000. */
  events(options?: { readonly signal?: AbortSignal }): AsyncIterable<PairEvent>
  status(): Status
  /**
   * The event loop is about to stand still for up to `atMost` milliseconds, 1 to 600,000, and does
   * not hang by that: the other member is told that this one is busy. Dispose of what is returned
   * as soon as the block is over.
   *
   * @throws ConfigError when `atMost` is out of bounds.
   */
  announceBlock(block: { readonly atMost: number }): Disposable
  /**
   * How the beats of each link fared since this member was opened, or, given an earlier result,
   * since that: loss, jitter and round trip.
   */
  beatStatistics(since?: BeatStatistics): BeatStatistics
  /**
   * Gives the rule to the standby, on a primary that is paired. Resolves when the other one is
   * heard to rule; this member then stands by, in sync. The same on the other one gives it back.
   *
   * @throws PairError with a code that says who rules: see the codes `ERR_HOTPAIR_SWITCHOVER_…`.
   */
  switchover(options?: SwitchoverOptions): Promise<SwitchoverResult>
  /**
   * The operator's word that nobody else rules, or will: a member that waits begins a new history,
   * over its state if it holds one, and rules. Resolves when it does; an arbiter is waited for.
   * One in sync, whose arbiter has lost its record, writes that anew and keeps its history.
   *
   * @throws PairError `ERR_HOTPAIR_FORCE` for one that does not wait, or hears a member that rules
   * or may; also later, where somebody else has acted before the arbiter has answered.
   */
  force(options?: ForceOptions): Promise<void>
  /** Tells a fault of what works beside this member as an event `fault`, to whoever listens. */
  report(error: PairError): void
  /**
   * Ends this member: a primary lets running deliveries settle and leaves the rule to the other
   * one. It first waits up to `closeTimeoutMs` for a joining peer to receive the state, and emits
   * the fault `ERR_HOTPAIR_LAST_COPY` if the state ends with this member. Idempotent.
   */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

/** What `receive()` resolves with. */
export interface Received {
  /** The frame that carries the input; undefined for a duplicate of an older one. */
  readonly frameNo: number | undefined
  readonly epoch: number
  /** The input had been accepted before. */
  readonly duplicate: boolean
}
