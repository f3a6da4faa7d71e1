/**
 * The follower's side of a state transfer, which starts a replication stream (docs/PROTOCOL.md#4).
 * The snapshot, and the pages of a shared state, are assembled beside the current state. The
 * replica is not touched until they are complete, so a cancelled transfer leaves it intact.
 */

import { asPairError, PairError } from '../../api/errors.js'
import type { RegionProgress } from '../../api/status.js'
import type { ChunkReader, SnapshotPort } from '../../ports/outbox.js'
import type { PeerLink } from '../../ports/peer.js'
import type { IncomingTransfer, RegionBasis, RegionPort, SideStream } from '../../ports/region.js'
import type { Epoch, HistoryId } from '../../util/branded.js'
import type { BeginLoadMessage, Message } from '../../wire/message.js'
import type { EndLogMessage } from '../../wire/storage-messages.js'
import type { Replica } from '../replica/replica.js'

export type TransferMessage = Extract<
  Message,
  { type: 'begin-pages' | 'begin-load' | 'chunk' | 'log' | 'end-log' }
>

/** Takes the primary's log in place of a snapshot. Its methods throw to reject the transfer. */
export interface LogTarget {
  push(requestNo: number, bytes: Uint8Array): void
  end(message: EndLogMessage): SnapshotHeader
}

export interface StagingParts {
  readonly snapshot: SnapshotPort
  /** Undefined unless the state is a shared one. */
  readonly pages?: Pick<PageReceiver<unknown>, 'begin' | 'cancel'> | undefined
  /** Undefined without `storage`. */
  readonly log?: LogTarget | undefined
}

export interface SnapshotHeader {
  /** The transfer request that the snapshot answers. */
  readonly requestNo: number
  readonly epoch: Epoch
  readonly history: HistoryId
  readonly frameNo: number
}

/**
 * Numbers the transfer requests and assembles the snapshot that answers the latest one. Any other
 * is ignored: an unrequested snapshot could overwrite a primary's state, and one for an earlier
 * request belongs to a pairing that the later request has cancelled.
 */
export class SnapshotStaging {
  readonly #parts: StagingParts
  readonly #maxBytes: number
  #latestRequestNo = 0
  /** The latest request, until its snapshot begins or it is cancelled. */
  #awaitedRequestNo: number | undefined
  #staged: { readonly reader: ChunkReader; readonly header: SnapshotHeader } | undefined

  constructor(parts: StagingParts, maxBytes: number) {
    this.#parts = parts
    this.#maxBytes = maxBytes
  }

  get latestRequestNo(): number {
    return this.#latestRequestNo
  }

  /** Cancels the current transfer and returns the number for a new request. */
  nextRequest(): number {
    this.cancel()
    this.#latestRequestNo += 1
    this.#awaitedRequestNo = this.#latestRequestNo
    return this.#latestRequestNo
  }

  cancel(): void {
    this.#parts.pages?.cancel()
    this.#discard()
  }

  /** The side connection for pages ends with the link. */
  detach(): void {
    this.#parts.pages?.cancel()
  }

  /**
   * Takes the next message of a transfer, and calls `install` when the snapshot is complete.
   *
   * @returns The header once installed, the error if the transfer failed, and otherwise undefined.
   */
  onMessage(
    message: TransferMessage,
    link: PeerLink | undefined,
    install: (snapshot: Uint8Array, header: SnapshotHeader) => void,
  ): SnapshotHeader | PairError | undefined {
    if (message.type === 'begin-pages') return this.#beginPages(message.ask, link)
    try {
      if (message.type === 'begin-load') return this.#beginSnapshot(message)
      if (message.type !== 'chunk') return this.#onLog(message)
      // Chunks of a cancelled transfer may still arrive.
      if (this.#staged === undefined) return undefined
      const { reader, header } = this.#staged
      const status = reader.put(message.bytes)
      if (status === 'ok') return undefined
      if (status !== 'complete') {
        throw new PairError('ERR_HOTPAIR_LOAD', `snapshot rejected: invalid chunk (${status})`)
      }
      install(reader.take(), header)
      return header
    } catch (cause) {
      return asPairError(cause, 'ERR_HOTPAIR_LOAD')
    }
  }

  #onLog(message: Extract<Message, { type: 'log' | 'end-log' }>): SnapshotHeader | undefined {
    if (message.ask !== this.#awaitedRequestNo) return undefined
    if (message.type === 'end-log') return this.#parts.log?.end(message)
    this.#parts.log?.push(message.ask, message.bytes)
    return undefined
  }

  #beginPages(requestNo: number, link: PeerLink | undefined): undefined {
    if (requestNo !== this.#awaitedRequestNo || link === undefined) return
    this.#parts.pages?.begin(requestNo, link)
  }

  /** Throws if the snapshot cannot be staged. */
  #beginSnapshot(message: BeginLoadMessage): undefined {
    const { ask: requestNo, epoch, history, frameNo, snapshotBytes } = message
    if (requestNo !== this.#awaitedRequestNo) return
    this.#discard()
    if (snapshotBytes > this.#maxBytes) {
      const text =
        `snapshot rejected: its ${snapshotBytes} bytes exceed limits.stateBytes ` +
        `(${this.#maxBytes}); raise the limit or shrink the state`
      throw new PairError('ERR_HOTPAIR_LOAD', text, { cause: new RangeError(text) })
    }
    const header: SnapshotHeader = { requestNo, epoch, history, frameNo }
    this.#staged = { reader: this.#parts.snapshot.stage(snapshotBytes), header }
  }

  #discard(): void {
    this.#awaitedRequestNo = undefined
    this.#staged?.reader.close()
    this.#staged = undefined
  }
}

/**
 * Receives the pages of a shared state over a side connection, ahead of their snapshot
 * (docs/PROTOCOL.md#19). One transfer runs at a time. The complete pages of a cancelled one are
 * kept for the next.
 */
export class PageReceiver<State> {
  readonly #region: RegionPort
  readonly #replica: Replica<State>
  readonly #onFailed: (error: PairError) => void
  #requestNo: number | undefined
  #cancelSide: () => void = () => {}
  #arrival: IncomingTransfer | undefined
  /** Failed transfers since the last successful one. */
  #failures = 0

  constructor(region: RegionPort, replica: Replica<State>, onFailed: (error: PairError) => void) {
    this.#region = region
    this.#replica = replica
    this.#onFailed = onFailed
  }

  get progress(): RegionProgress | undefined {
    return this.#arrival?.progress()
  }

  begin(requestNo: number, link: PeerLink): void {
    this.cancel()
    this.#requestNo = requestNo
    this.#cancelSide = link.openSide({
      requestNo: requestNo,
      end: 'receiver',
      opened: (side) => this.#receive(requestNo, side),
      failed: (reason) => this.#fail(new PairError('ERR_HOTPAIR_LOAD', reason)),
    })
  }

  /** The pages that were received for this request. */
  arrivalFor(requestNo: number): IncomingTransfer | undefined {
    return requestNo === this.#requestNo ? this.#arrival : undefined
  }

  /** Idempotent. */
  cancel(): void {
    this.#requestNo = undefined
    this.#cancelSide()
    this.#cancelSide = () => {}
    this.#arrival?.cancel()
    this.#arrival = undefined
  }

  countFailure(): void {
    this.#failures += 1
  }

  resetFailures(): void {
    this.#failures = 0
  }

  #receive(requestNo: number, side: SideStream): void {
    this.#arrival = this.#region.receive(requestNo, side, this.#basis(), {
      // The pages are checked when their snapshot arrives.
      done: () => {},
      failed: (error) => this.#fail(error),
    })
  }

  #fail(error: PairError): void {
    this.countFailure()
    this.#onFailed(error)
  }

  /**
   * Chooses how to avoid pages that this member has already. If its region was once marked as equal
   * to the primary's, the first attempt fetches only what either has changed since. Otherwise page
   * digests are compared, including those of pages kept from broken transfers.
   */
  #basis(): RegionBasis {
    const mark = this.#region.marked
    const hasState = this.#replica.current !== undefined
    if (hasState && mark !== undefined && this.#failures === 0) return { type: 'changed', mark }
    // Every fourth attempt fetches everything, in case the local pages cause the failures.
    if (this.#failures % 4 === 3) return { type: 'nothing' }
    return { type: 'digests', withLive: hasState }
  }
}
