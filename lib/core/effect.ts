/**
 * The actions that the core requests, as plain data.
 *
 * The runtime executes them strictly in order, and a `BarrierEffect` delays all later effects until
 * it completes. Guarantees such as "stored before announced" and "read the link before taking over"
 * are therefore properties of the list, and tests compare whole lists.
 */

import type {
  Mode,
  ResyncReason,
  ReunionOutcome,
  Role,
  RoleCause,
  SplitBrainWork,
  SwitchoverOutcome,
  Verdict,
} from '../api/events.js'
import type { Epoch, HistoryId, Incarnation, MemberId, Millis } from '../util/branded.js'
import type { FolderEpochs } from '../util/folder-epochs.js'
import type { LogPoint } from '../util/log-point.js'
import type { TimerName } from './event.js'
import type { ArbiterRecord, PairRecord, Permit, Presence } from './state.js'

/** An asynchronous effect. Later effects wait for its promise. */
export type BarrierEffect =
  /** Store the record in the member's folder, if it has one, before acting on it. */
  | { readonly type: 'store-record'; readonly record: PairRecord }
  /** Read what the lost primary had already sent on the data link, then close the link. */
  | { readonly type: 'read-out' }
  /** Wait, up to a deadline, for running deliveries and for their notices to reach the standby. */
  | { readonly type: 'settle' }

/** The start of a history, with this member as primary. A `stored` state may keep its own. */
export interface HistoryStart {
  readonly history: HistoryId
  readonly epoch: Epoch
  /** Whether it starts from `init()`, the state that the member holds, or the recovered one. */
  readonly over: 'nothing' | 'state' | 'stored'
  /** With `stored`: the peer has sent no output since this member's log ended. */
  readonly wasLastPrimary?: boolean
  /** With `stored`: an operator or a policy has chosen this state, whatever the peer holds. */
  readonly isOverriding?: true
  /** With `stored`: the absent peer was in sync too, and its disk was not compared with this one. */
  readonly isUncompared?: true
  /** A buffered frame to skip. */
  readonly skip?: number
}

/** The frame in which the former primary hung, and whether to skip it. */
export interface Suspect {
  readonly frameNo: number
  readonly isSkipped: boolean
}

/** A synchronous effect. */
export type InstantEffect =
  /** Send a heartbeat now, and put `presence` in this and all later ones. */
  | { readonly type: 'announce'; readonly presence: Presence }
  | { readonly type: 'set-timer'; readonly name: TimerName; readonly delay: Millis }
  | { readonly type: 'clear-timer'; readonly name: TimerName }
  /** Read the arbiter's record, retrying without limit, and report `kept`. */
  | { readonly type: 'read-arbiter' }
  /** After `delay`, swap `expected` for `next`, retrying until `granted` or `refused`. */
  | {
      readonly type: 'claim'
      readonly expected: ArbiterRecord | undefined
      readonly next: ArbiterRecord
      readonly delay: Millis
      /** See `ArbiterPort.swap`. */
      readonly log?: LogPoint
    }
  /**
   * Cancel the pending claim and report `withdrawn` if it certainly has not been and will not be
   * applied. Otherwise it runs to completion. `endsDelay`: do not wait for the end of its `delay`.
   */
  | { readonly type: 'withdraw-claim'; readonly endsDelay?: true }
  /** Write `permit` to the disk in the background. */
  | { readonly type: 'store-permit'; readonly permit: Permit }
  /** Report `permit-removed` once no restart can find a permit. */
  | { readonly type: 'remove-permit' }
  /** Write the vote to the disk, and report `vote-stored`. */
  | { readonly type: 'store-vote'; readonly vote: Epoch }
  /** Notes the witness in use as the one whose tail continues the log, or none. A later vote implies it. */
  | { readonly type: 'store-witness'; readonly isCurrent: boolean }
  /** Write them to the disk, and report `folders-stored`. */
  | { readonly type: 'store-folders'; readonly folders: FolderEpochs }
  /** Report `folders-bypassed` if the vote file cannot mislead a restart, or if the log is failing too. The log then stands in. */
  | { readonly type: 'bypass-folders' }
  /** Write `TwoCopies.sharedHistory` to the disk. It is there at the latest when later folder epochs are. */
  | { readonly type: 'store-history'; readonly history: HistoryId | undefined }
  /** Ask the witness once for the state of its tail, and report `tail-checked`. */
  | { readonly type: 'check-tail' }
  /** Bring the log closer to the witness's tail, if possible, and report `recovered`. */
  | { readonly type: 'fetch-tail' }
  /** Whether a member with two copies commits on its own disk, because an operator has said so. */
  | { readonly type: 'waive-copy'; readonly isWaived: boolean }
  | ({ readonly type: 'begin-history' } & HistoryStart)
  /**
   * Read the disk unless that is done, process the buffered frames except `skip`, and report
   * `recovered`. With `isSalvaging`, give up the unusable part of the log. With `isFormer`, a whole log counts
   * as salvaged too.
   */
  | {
      readonly type: 'recover'
      readonly skip?: number
      readonly isSalvaging?: true
      readonly isFormer?: true
    }
  /** Request a state transfer from the primary. */
  | { readonly type: 'request-transfer' }
  /** Abort the running transfer and discard the frames buffered for it. */
  | { readonly type: 'abandon-transfer' }
  /** Ask the primary to resume the stream after the last frame that this member holds. */
  | { readonly type: 'request-resume' }
  /** Send a snapshot, then every later frame. */
  | { readonly type: 'start-transfer'; readonly to: Incarnation }
  /** Refuse the transfer request for now. */
  | { readonly type: 'postpone-transfer' }
  /** Resend the frames that the standby lacks, and continue the stream. */
  | { readonly type: 'resume-stream'; readonly to: Incarnation }
  | { readonly type: 'refuse-resume' }
  /** End the stream, inform the follower if it is connected, and discard what was kept for it. */
  | { readonly type: 'drop-stream' }
  /**
   * Begin pairing: release only acknowledged outputs, and report `covered` once the follower has
   * acknowledged everything accepted or released before.
   */
  | { readonly type: 'begin-pairing' }
  /** Abandon pairing: release outputs without acknowledgement again, in the same epoch. */
  | { readonly type: 'cancel-pairing' }
  /** Send `in-sync` to the follower. */
  | { readonly type: 'send-in-sync'; readonly epoch: Epoch }
  /** Acknowledge nothing more in this epoch. */
  | { readonly type: 'stop-acknowledging' }
  /** Process buffered frames, reconcile the outbox, deliver, and accept buffered inputs. */
  | {
      readonly type: 'take-over'
      readonly epoch: Epoch
      readonly verdict: Verdict | 'renounced'
      readonly suspect: Suspect | undefined
      /** Forced without the record, which may have let the peer send pending outputs and later ones. */
      readonly mayFork?: true
    }
  /** Process the frames before `frameNo`, then stop and report the suspect frame. */
  | { readonly type: 'halt'; readonly frameNo: number }
  /** Release outputs without acknowledgement, in a new epoch. `mayFork`: see `take-over`. */
  | { readonly type: 'go-solo'; readonly epoch: Epoch; readonly mayFork?: true }
  /** Stop creating frames, and report `drained` once all existing ones are settled. */
  | { readonly type: 'pause-input' }
  /** Create frames again, starting with the waiting inputs. */
  | { readonly type: 'resume-input' }
  /** Stop acting as primary, send `hand-over`, and follow the peer in `epoch`. */
  | { readonly type: 'hand-over'; readonly former: Epoch; readonly epoch: Epoch }
  /** Become primary by hand-over, with `standby` in sync from the first frame. */
  | { readonly type: 'accept-hand-over'; readonly epoch: Epoch; readonly standby: Incarnation }
  /** Stop acting as primary: accept and deliver nothing more. */
  | { readonly type: 'demote' }
  /** After `demote`: claim no more than the inputs and timers that were accepted, and never start alone. */
  | { readonly type: 'give-way' }
  /** Count this member's work for split-brain resolution, and report `weighed`. */
  | { readonly type: 'count-work' }
  | { readonly type: 'open-gate' }
  | { readonly type: 'close-gate' }
  /** Refuse all further inputs. */
  | { readonly type: 'stop-input' }
  /** Cancel timers and arbiter requests, and end the member. */
  | { readonly type: 'stop' }
  | {
      readonly type: 'emit-role'
      readonly role: Role
      readonly from: Role
      readonly epoch: Epoch
      readonly history: HistoryId | undefined
      readonly cause: RoleCause
      readonly verdict: Verdict | undefined
    }
  | { readonly type: 'emit-mode'; readonly mode: Mode; readonly epoch: Epoch }
  /** Report that `member` has lost sync; from the third consecutive time also as a fault. */
  | {
      readonly type: 'emit-resync'
      readonly member: MemberId
      readonly reason: ResyncReason
      readonly inARow: number
      readonly wait: Millis
    }
  /** Report this member's outcome of a split brain, and the work that was compared. */
  | {
      readonly type: 'emit-split-brain'
      readonly outcome: ReunionOutcome
      readonly epoch: Epoch
      readonly own: SplitBrainWork | undefined
      readonly other: SplitBrainWork | undefined
    }
  /** Report that this observer would now have taken over from the primary of `epoch`. */
  | {
      readonly type: 'emit-observed'
      readonly verdict: Verdict | 'renounced'
      readonly epoch: Epoch
    }
  | {
      readonly type: 'emit-switchover'
      readonly outcome: SwitchoverOutcome
      readonly epoch: Epoch
      readonly tookMs: number
    }

export type Effect = BarrierEffect | InstantEffect

/** What `step` returns. */
export interface Transition<Of> {
  readonly state: Of
  readonly effects: readonly Effect[]
}

const barriers: ReadonlySet<Effect['type']> = new Set(['store-record', 'read-out', 'settle'])

export function isBarrier(effect: Effect): effect is BarrierEffect {
  return barriers.has(effect.type)
}
