/**
 * The interface between a state transfer and its methods (docs/PROTOCOL.md#state-transfer-and-pairing). The `StateMachine` supplies
 * the method for the state in memory, and the storage those that read its files (`stored.ts`).
 */

import type { PairError } from '../../api/errors.js'
import type { IncomingPages } from '../../api/program.js'
import type { RegionProgress } from '../../api/status.js'
import type { ClockPort } from '../../ports/clock.js'
import type { PeerLink } from '../../ports/peer.js'
import type { IncomingTransfer } from '../../ports/region.js'
import type { Epoch } from '../../util/branded.js'
import type { Message } from '../../wire/message.js'
import type { OutboundStream } from '../replication/outbound.js'
import type { TransferThrottle } from './throttle.js'

/** One answer to a follower's request. A method reports `captured` and then `done`, or `failed`. */
export interface Transfer {
  readonly requestNo: number
  readonly link: PeerLink
  send(message: Message): void
  /**
   * The follower gets the state as of the last frame, and later ones queue in the returned stream.
   * With `throttles`, that queue slows the inputs from now on, and not only from `done`.
   */
  captured(options?: { readonly throttles: boolean }): OutboundStream
  /** The stream may begin, with `snapshot` unless the follower has the state already. */
  done(snapshot?: Uint8Array): void
  /** An error is also reported as a fault. */
  failed(reason: string | PairError): void
}

export interface TransferMethod {
  readonly progress?: RegionProgress | undefined
  /** It serializes the whole state, which takes memory and pauses the primary. */
  readonly copiesState?: boolean
  start(transfer: Transfer): void
  /** The follower has applied one of the messages sent. */
  onApplied?(needsBase?: boolean): void
  /** Nothing is reported afterwards. */
  cancel(): void
}

/** The pages that precede a snapshot, staged until they are installed. */
export type ReceivedPages<State = unknown> =
  Pick<IncomingTransfer, 'arrived' | 'install'> | IncomingPages<State>

/** What a method uses of the `Replica`. */
export interface TransferredReplica<State> {
  readonly current: { readonly state: State } | undefined
  readonly epoch: Epoch
  readonly frameNo: number
  markEqual(epoch: Epoch): void
  runBlocking<Result>(run: () => Result): Result
}

export interface SnapshotSource {
  /** How long the last one took. */
  readonly lastMs: number
  /** If the state cannot be serialized, fails `transfer` and returns undefined. */
  take(transfer: Transfer): Uint8Array | undefined
}

export interface SenderParts<State = unknown> {
  readonly replica: TransferredReplica<State>
  readonly snapshots: SnapshotSource
  readonly clock: ClockPort
  /** Undefined for an observer, which must not slow the primary. */
  readonly throttle: TransferThrottle | undefined
}

export interface ReceiverParts<State = unknown> {
  readonly replica: TransferredReplica<State>
  send(message: Message): void
  /** Call before building a second state. Throws if it does not fit. */
  makeRoom(): void
  failed(error: PairError): void
}

export type PageMessage = Extract<Message, { type: 'begin-pages' | 'rows' }>

/** Receives what precedes a snapshot, for one transfer after another. */
export interface PageReceiver<State> {
  readonly progress?: RegionProgress | undefined
  /** A second state is being built, for which room has been made. */
  readonly hasSecondState: boolean
  /** Throws if the pages cannot be used. */
  onMessage(message: PageMessage, link: PeerLink | undefined): void
  pagesFor(requestNo: number): ReceivedPages<State> | undefined
  onResult?(result: 'installed' | 'failed'): void
  /** Idempotent. */
  cancel(): void
}
