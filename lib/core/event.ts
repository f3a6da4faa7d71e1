/**
 * The inputs of the core, as plain data.
 *
 * Each event carries the time and randomness that a decision may need, which keeps `step` pure.
 * Events about the peer carry its incarnation, so that `step` can drop late ones about a former
 * incarnation.
 *
 * Inputs are published on a diagnostics channel, so their `type` strings and fields are fixed.
 */

import type { SplitBrainWork } from '../api/events.js'
import type { Epoch, HistoryId, Incarnation, Instant, Millis } from '../util/branded.js'
import type { FolderEpochs } from '../util/folder-epochs.js'
import type {
  AnnouncedEnd,
  ArbiterRecord,
  Permit,
  PersistedState,
  Presence,
  StoredState,
  TailState,
} from './state.js'

/** What the runtime adds to every input. */
export interface EventContext {
  readonly now: Instant
  /** Unix time in milliseconds. Used only for the first epoch of a history. */
  readonly wall: number
  /** 128 random bits, fresh for each event. */
  readonly entropy: bigint
}

/** Why a follower has lost sync with its primary. */
export type SyncLossReason = 'gap' | 'divergence' | 'overflow' | 'lag' | 'state' | 'protocol'

/** What a member with two copies keeps beside its log. See `TwoCopies`. */
export interface VoteFile {
  readonly vote?: Epoch
  /** Set unless the disk names the configured witness. */
  readonly formerWitness?: string
  readonly folders?: FolderEpochs
  readonly sharedHistory?: HistoryId
}

export type CoreInput =
  /** The member's ports are open. `remembered` comes from its folder, if it has one. */
  | ({
      readonly type: 'opened'
      readonly remembered?: PersistedState
      readonly permit?: Permit
    } & VoteFile)
  /** The answer to the effect `recover`. It has `voteFile` if the folder or the log may have changed that. */
  | {
      readonly type: 'recovered'
      readonly stored: StoredState
      readonly voteFile?: VoteFile
      readonly loggedFolders?: FolderEpochs
    }
  /** The recovery has found the end of the log, or has stopped or resumed reading the disk. */
  | { readonly type: 'recovering'; readonly isStalled: boolean; readonly end?: AnnouncedEnd }
  /** This follower has found that it differs from the primary, or its state has been replaced since. */
  | { readonly type: 'diverged'; readonly isDiverged: boolean }
  /** A newer state than the recovered one has appeared on the disk, as when a volume is mounted. */
  | { readonly type: 'disk-changed' }
  /** A loading member has dropped its state from memory, to make room for the primary's. */
  | { readonly type: 'state-released' }
  /** `epoch` has reached this member's disk. */
  | { readonly type: 'stored'; readonly epoch: Epoch }
  /**
   * This primary's disk blocks all input, and the standby's disk works. With two copies, an unpaired
   * primary also reports this if it has no second disk and no link.
   */
  | { readonly type: 'disk-failed' }
  /** This primary cannot use its broker, and the standby can. */
  | { readonly type: 'broker-lost' }
  /** A heartbeat of the peer changed something or ended a silence. See `PeerView`. */
  | {
      readonly type: 'heard'
      readonly incarnation: Incarnation
      readonly presence: Presence
      readonly answered: bigint
    }
  /** The failure detector reached a verdict on the peer. */
  | {
      readonly type: 'found'
      readonly incarnation: Incarnation
      readonly verdict: 'process-gone' | 'unreachable'
    }
  /**
   * The peer's heartbeats report that its event loop has stalled for `hangAfterMs`. The peer keeps
   * its role: this alone permits no takeover (docs/PROTOCOL.md#stalls-and-hangs).
   */
  | {
      readonly type: 'hung'
      readonly incarnation: Incarnation
      /** The frame that it hangs in, or 0 if unknown. */
      readonly frameNo: number
    }
  /** The peer's event loop is running again after `hung`. */
  | { readonly type: 'vouched'; readonly incarnation: Incarnation }
  /**
   * This member's heartbeat thread was armed and stepped down from `epoch` at the peer's request.
   */
  | { readonly type: 'fenced'; readonly epoch: Epoch }
  /**
   * This member's heartbeat thread stalled until the gate expired. `seq` is the sequence number of
   * its first heartbeat since.
   */
  | { readonly type: 'stalled'; readonly seq: bigint }
  | { readonly type: 'link-up'; readonly incarnation: Incarnation }
  | { readonly type: 'link-down'; readonly incarnation: Incarnation }
  /** The peer requests a state transfer. It may have used any epoch up to `highest`. */
  | {
      readonly type: 'load-asked'
      readonly incarnation: Incarnation
      readonly highest?: Epoch
      /**
       * It has stored frames that this primary lacks and that may be committed, and this primary has
       * accepted nothing since they parted.
       */
      readonly isAhead?: true
      /** Those frames are in a restored backup. */
      readonly isRestored?: true
    }
  /** The peer has reconnected and asks to keep following `epoch` of `history`. */
  | {
      readonly type: 'resume-asked'
      readonly incarnation: Incarnation
      readonly epoch: Epoch
      readonly history: HistoryId
    }
  /** The primary holds its input for a handover, so a state transfer needs no back-off. */
  | { readonly type: 'load-offered' }
  /** The primary refused to resume the stream, so a state transfer is needed. */
  | { readonly type: 'resume-refused'; readonly incarnation: Incarnation }
  /** A snapshot is installed, and this member follows the frames after it. */
  | { readonly type: 'load-installed'; readonly epoch: Epoch; readonly history: HistoryId }
  /**
   * A transfer was refused, corrupt or interrupted. `isLasting`: a retry would fail the same way.
   */
  | { readonly type: 'load-failed'; readonly isLasting?: boolean }
  /** The follower has nearly caught up, so pairing may begin. */
  | { readonly type: 'near'; readonly incarnation: Incarnation }
  /** The follower has acknowledged everything that was accepted or released. */
  | { readonly type: 'covered'; readonly incarnation: Incarnation }
  /** The primary's `in-sync` message arrived on the data link. */
  | { readonly type: 'told-in-sync'; readonly incarnation: Incarnation; readonly epoch: Epoch }
  /** This follower has lost sync and cannot continue from its state. */
  | { readonly type: 'out-of-step'; readonly reason: SyncLossReason }
  /** The follower has left a frame or notice unacknowledged for `ackTimeoutMs`. */
  | { readonly type: 'ack-timeout' }
  /**
   * No delivery on some channel has settled for `deliverTimeoutMs`. `hasDelivered`: one has
   * succeeded on that channel since this member became primary.
   */
  | { readonly type: 'stuck'; readonly hasDelivered: boolean }
  | { readonly type: 'timer'; readonly name: TimerName }
  /** The user requests a switchover. It is abandoned unless `drained` follows within `deadline`. */
  | { readonly type: 'switchover-asked'; readonly deadline: Millis }
  | { readonly type: 'switchover-cancelled' }
  /** The operator asserts that no other member is or will become primary. */
  | { readonly type: 'force-asked' }
  /** The operator withdraws that assertion. A claim already made still runs to completion. */
  | { readonly type: 'force-cancelled' }
  /** Input is paused, and all frames, outputs and notices are delivered and acknowledged. */
  | { readonly type: 'drained' }
  /**
   * The primary's `hand-over` message arrived. `isExact`: this member holds exactly what the
   * message describes, and has processed it.
   */
  | {
      readonly type: 'handed-over'
      readonly incarnation: Incarnation
      readonly former: Epoch
      readonly epoch: Epoch
      readonly isExact: boolean
    }
  /** The server has counted this member's work for split-brain resolution. */
  | ({ readonly type: 'weighed' } & Omit<SplitBrainWork, 'against'>)
  /** The arbiter's record (`kept`) was read or has changed. */
  | { readonly type: 'kept'; readonly kept: ArbiterRecord | undefined }
  /** The arbiter has stored the record of `claim`. */
  | { readonly type: 'granted'; readonly claim: bigint }
  /** The arbiter holds `found`, which is neither the expected nor the claimed record. */
  | {
      readonly type: 'refused'
      readonly claim: bigint
      readonly found: ArbiterRecord | undefined
    }
  /** `claim` never reached the arbiter, and never will. */
  | { readonly type: 'withdrawn'; readonly claim: bigint }
  /** The arbiter has become unable or able to grant a claim, for whatever reason. */
  | { readonly type: 'arbiter-reach'; readonly isReachable: boolean }
  /** A linearizable read has returned `found`, although the arbiter once held `newest`. Repeated. */
  | {
      readonly type: 'record-lost'
      readonly found: ArbiterRecord | undefined
      readonly newest: ArbiterRecord
    }
  /** The answer to the effect `remove-permit`. It never comes while the disk fails. */
  | { readonly type: 'permit-removed' }
  /** The answer to the effect `check-tail`. `tail` is undefined if the witness has given none. */
  | { readonly type: 'tail-checked'; readonly tail: TailState | undefined }
  /** The answer to the effect `store-vote`. It never comes while the disk fails. */
  | { readonly type: 'vote-stored'; readonly vote: Epoch }
  /** The answer to the effect `store-folders`, under the same condition. */
  | { readonly type: 'folders-stored'; readonly folders: FolderEpochs }
  /** The answer to the effect `bypass-folders`, if it has one. */
  | { readonly type: 'folders-bypassed' }
  /** A solo primary now uses another arbiter, or none, as `CoreConfig.hasArbiter` says. */
  | { readonly type: 'arbiter-changed' }
  | { readonly type: 'close-asked' }
  /** An effect failed, so that later ones cannot run in order, or an invariant was violated. */
  | { readonly type: 'broken' }

/**
 * - `start`: the start window.
 * - `ask`: the delay before the next transfer request.
 * - `reopen`: how long an unpaired primary keeps its gate closed after a stall.
 * - `steady`: the time in sync after which earlier resyncs are forgotten.
 * - `drain`: the deadline of a switchover.
 * - `handover`: the wait for a hand-over, or for its confirmation.
 * - `hang`: how long a primary tolerates a hung standby that has nothing to acknowledge.
 * - `rejoin`: how long a primary refuses transfers to a follower that has blocked its pairing.
 * - `step-down`: how long a primary with an arbiter waits for a step-down before it claims.
 * - `outage`: how long the arbiter is unreachable before the members do without it.
 * - `permit`: the wait for the removal of a permit.
 * - `recovery`: how long a member that may start alone waits for a peer that cannot read its disk.
 * - `retire`: how long a restarted member leaves the claim to its peer.
 * - `election`: one window of a starting member with two copies.
 */
export type TimerName =
  | 'start'
  | 'ask'
  | 'reopen'
  | 'steady'
  | 'drain'
  | 'handover'
  | 'hang'
  | 'rejoin'
  | 'outage'
  | 'permit'
  | 'recovery'
  | 'retire'
  | 'election'
  /** A member with one copy has waited long enough for its disk to store the folder epochs. */
  | 'folders'
  | 'step-down'

export type Event = CoreInput & EventContext

/** The arbiter's replies, which `roles/arbiter-replies.ts` handles for all roles. */
export type ArbiterEvent = Extract<Event, { type: 'kept' | 'granted' | 'refused' | 'withdrawn' }>
/** The events that the handler of the current role receives. */
export type RoleEvent = Exclude<
  Event,
  | ArbiterEvent
  | { type: 'arbiter-reach' | 'record-lost' | 'permit-removed' | 'tail-checked' | 'vote-stored' }
  | {
      type:
        | 'close-asked'
        | 'broken'
        | 'state-released'
        | 'recovering'
        | 'diverged'
        | 'folders-stored'
        | 'folders-bypassed'
    }
  | { type: 'force-asked' | 'force-cancelled' | 'recovered' | 'stored' | 'arbiter-changed' }
>
