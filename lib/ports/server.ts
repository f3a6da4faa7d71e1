/**
 * The seam between the server of a member and what hosts it: options in, events out. Types only.
 */

import type { PairError } from '../api/errors.js'
import type { Orphans, SkippedFrame, TakeoverEvent, Verdict, Weight } from '../api/events.js'
import type { App, InDoubtPolicy, Limits } from '../api/options.js'
import type { HistoryStart, Suspect } from '../core/effect.js'
import type { OutOfStep } from '../core/event.js'
import type { Epoch, HistoryId, Incarnation, Instant } from '../util/branded.js'
import type { ClockPort } from './clock.js'
import type { MarksPort } from './heartbeat.js'
import type { JournalPort } from './journal.js'
import type { OutboxPort, SnapshotPort } from './outbox.js'
import type { RegionPort } from './region.js'

/** What the beat thread is told of this event loop. */
export interface LoopPort {
  /** The frame that is being processed from now on; 0: none. Cheap: called twice a frame. */
  markFrame(frameNo: number): void
  /**
   * The event loop is about to stand still for at most `atMostMs`, and does not hang by that.
   * Returns what ends it early.
   */
  announceBlock(atMostMs: number): () => void
}

/** What a server is made from. */
export interface ServerOptions<State> {
  readonly pair: string
  readonly app: App<State>
  /** What this member tells the other one of itself, its versions among them. */
  readonly settings?: Readonly<Record<string, string>> | undefined
  readonly limits: Limits
  readonly inFlight: number
  /** What becomes of a frame inside which a primary hung. Default: it is tried again. */
  readonly onSuspect?: 'retry' | 'skip' | 'halt' | undefined
  readonly deliverTimeoutMs: number
  readonly askReceiverTimeoutMs: number
  readonly inDoubt: Readonly<Record<string, InDoubtPolicy>>
  readonly windowMs: number
  readonly ackTimeoutMs: number
  /** Frames from one digest of the state to the next; 0: none is taken. */
  readonly digestEvery: number
  /** What the states of both are compared by. Default: the canonical walk. */
  readonly digestOf?: ((value: unknown) => bigint) | undefined
  readonly clock: ClockPort
  readonly outbox: OutboxPort
  readonly snapshot: SnapshotPort
  /** Where the state lives, if it is a shared one. */
  readonly region?: RegionPort | undefined
  /** Whether the gate is open at this moment. */
  readonly isGateOpen: () => boolean
  readonly loop: LoopPort
  /** Where what is begun and sent is written down; undefined: nobody would read it. */
  readonly marks?: MarksPort | undefined
  /** Where every frame and what came of it is written down; undefined: nowhere. */
  readonly journal?: JournalPort | undefined
}

/** What a server reports: most become events of the rules, some go to the user. */
export interface ServerEvents {
  loadAsked(from: Incarnation, highest: Epoch): void
  resumeAsked(from: Incarnation, epoch: Epoch, history: HistoryId): void
  resumeRefused(from: Incarnation): void
  loadInstalled(epoch: Epoch, history: HistoryId): void
  /** `isLasting`: a retry would fail the same way. */
  loadFailed(isLasting?: boolean): void
  near(mirror: Incarnation): void
  covered(mirror: Incarnation): void
  /** `addressee` was told by `from` that it is in sync. */
  inSyncReceived(addressee: Incarnation, from: Incarnation, epoch: Epoch): void
  outOfStep(reason: OutOfStep): void
  ackTimeout(): void
  /** Nothing of a channel has settled for `deliverTimeoutMs`. */
  stuck(hasDelivered: boolean): void
  drained(): void
  weighed(weight: Omit<Weight, 'against'>): void
  handedOver(from: Incarnation, former: Epoch, epoch: Epoch, isExact: boolean): void
  fault(error: PairError, frameNo?: number, channel?: string): void
  takeover(found: TakeoverReport): void
  /** A suspect frame was left out. */
  skipped(frame: SkippedFrame): void
  /** The state has given way to another one, which lacks some of its frames. */
  orphaned(orphans: Orphans): void
}

/** What the runtime has a server do: each method is the effect of that name. */
export interface ServerPort {
  readonly replicator: ReplicatorPort
  readonly standby: StandbyPort
  readonly switchover: SwitchoverPort
  begin(beginning: HistoryStart): void
  goSolo(epoch: Epoch): void
  takeOver(
    epoch: Epoch,
    verdict: Verdict | 'renounced',
    times: TakeoverTimes,
    suspect: Suspect | undefined,
  ): void
  /** Goes on to the frame before `frameNo`, no further, and reports why. */
  halt(frameNo: number): void
  demote(): void
  weigh(): void
  openGate(): void
  closeGate(): void
  stopIntake(): void
  settle(limitMs: number): Promise<void>
  readOut(limitMs: number): Promise<void>
}

/** The primary's end of the link. */
export interface ReplicatorPort {
  sendLoad(to: Incarnation): void
  postponeLoad(): void
  resumeStream(to: Incarnation): void
  refuseResume(): void
  dropStream(): void
  hold(): void
  release(): void
  sendInSync(epoch: Epoch): void
}

/** The mirror's end of the link. */
export interface StandbyPort {
  /** `highest`: no reign up to that one is free. */
  askLoad(highest: Epoch): void
  dropLoad(): void
  askResume(epoch: Epoch, history: HistoryId): void
  stopAcknowledging(): void
}

/** The planned switchover, at either end. */
export interface SwitchoverPort {
  holdIntake(): void
  releaseIntake(): void
  handOver(former: Epoch, epoch: Epoch): void
  succeed(epoch: Epoch, mirror: Incarnation): void
}

/** When the steps of a takeover were done that come before the server's own. */
export interface TakeoverTimes {
  readonly decidedAt: Instant
  /** Nothing is acknowledged any more, and the record of the new reign is kept. */
  readonly recordedAt: Instant
}

/** What a takeover found and did. */
export type TakeoverReport = Pick<TakeoverEvent, 'epoch' | 'verdict' | 'inDoubt' | 'tookMs'> & {
  /** What came before is not the server's. */
  readonly phases: Omit<TakeoverEvent['phases'], 'detectMs' | 'confirmMs'>
  readonly frameNo: number
  readonly suspect: number | undefined
}
