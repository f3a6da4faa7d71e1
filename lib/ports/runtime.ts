/** The interfaces through which the runtime executes the core's effects. Types only. */

import type { PairEvent } from '../api/events.js'
import type { CoreInput } from '../core/event.js'
import type { ArbiterRecord, PairRecord, Permit, Presence, State } from '../core/state.js'
import type { Epoch, HistoryId, Millis } from '../util/branded.js'
import type { FolderEpochs } from '../util/folder-epochs.js'
import type { LogPoint } from '../util/log-point.js'
import type { ClockPort } from './clock.js'
import type { ServerPort } from './server.js'

/** The unit: heartbeats, verdicts and the gate. It reports back by posting core inputs. */
export interface UnitPort {
  /** Sends a heartbeat now, and puts `presence` in this and all later ones. */
  announce(presence: Presence): void
  openGate(): void
  closeGate(): void
  /**
   * Allows the heartbeat thread to step down from `epoch` on its own when the peer requests it: on
   * a standby at once, on a primary only if its event loop hangs. 0 allows nothing.
   */
  arm(epoch: Epoch): void
  /** Revokes `arm`. Returns the epoch from which the thread stepped down meanwhile, or 0. */
  disarm(): Epoch
  /** Polls the peer's heartbeats more often while the core awaits a reply after a stall. */
  watch(isAwaitingAnswer: boolean): void
}

/** Persists what a member must know after a restart (docs/PROTOCOL.md#persistent-member-record). */
export interface StorePort {
  /**
   * Resolves once a restarted member would do nothing that `record` forbids. Returns undefined if
   * that already holds.
   */
  save(record: PairRecord): Promise<void> | undefined
  /** Stores the newest record, the highest known epoch and `State.diskEpoch` in the background. */
  note(record: PairRecord | undefined, highest: Epoch, diskEpoch?: Epoch): void
}

/** Persists a member's permit (docs/PROTOCOL.md#two-of-three). */
export interface PermitPort {
  /** Stores `permit` in the background. */
  store(permit: Permit): void
  /** Calls `onRemoved` once the disk certainly has no permit. */
  remove(onRemoved: () => void): void
}

/** Persists a member's vote (docs/PROTOCOL.md#two-copies). */
export interface VotePort {
  /** Calls `onStored` once the disk has this vote or a later one. */
  store(vote: Epoch, onStored: (vote: Epoch) => void): void
  /** See the effect `store-witness`. */
  storeWitness(isCurrent: boolean): void
  /** Calls `onStored` once the disk has them, or with what has replaced them meanwhile. */
  storeFolders(folders: FolderEpochs, onStored: (folders: FolderEpochs) => void): void
  /** See the effect `bypass-folders`. */
  tryBypass(): boolean
  /** See the effect `store-history`. */
  storeHistory(history: HistoryId | undefined): void
}

/** A `PairEvent` without its timestamp. */
export type UntimedEvent = PairEvent extends infer One
  ? One extends PairEvent
    ? Omit<One, 'at'>
    : never
  : never

/** The core's requests to the arbiter. Replies arrive as core inputs. */
interface ArbiterRequestsPort {
  read(): void
  claim(
    expected: ArbiterRecord | undefined,
    next: ArbiterRecord,
    delay: Millis,
    log?: LogPoint,
  ): void
  withdraw(endsDelay?: boolean): void
  close(): void
}

export interface RuntimePorts {
  readonly clock: ClockPort
  /** 128 random bits. */
  readonly entropy: () => bigint
  readonly unit: UnitPort
  readonly store: StorePort
  /** Needed only with `CoreConfig.permitKind`. */
  readonly permits?: PermitPort
  /** Needed only with `CoreConfig.hasTwoCopies`. */
  readonly votes?: VotePort
  readonly server: ServerPort
  /** Undefined without an arbiter, in which case the core makes no requests. */
  readonly arbiter: ArbiterRequestsPort | undefined
  /** Emits an event to the user. */
  readonly emit: (event: UntimedEvent) => void
  /** Called for every change of state, for diagnostics. */
  readonly trace: (from: State, input: CoreInput, to: State) => void
  /** Called when the member has stopped. */
  readonly stopped: () => void
  /** Called when an invariant is violated or an effect fails. */
  readonly failed: (error: unknown) => void
}
