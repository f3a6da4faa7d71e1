/**
 * Transfers the pages of a shared state over a side connection, ahead of their snapshot
 * (docs/PROTOCOL.md#shared-state-transfer).
 */

import { serialize } from 'node:v8'
import { PairError } from '../../api/errors.js'
import type { RegionProgress } from '../../api/status.js'
import type { PeerLink } from '../../ports/peer.js'
import type {
  IncomingTransfer,
  OutgoingTransfer,
  RegionBasis,
  RegionPort,
  SideStream,
} from '../../ports/region.js'
import type {
  PageMessage,
  PageReceiver,
  ReceiverParts,
  SenderParts,
  Transfer,
  TransferMethod,
} from '../transfer/method.js'

/** A page copy that keeps up with the writes converges in fewer rounds than this. */
const outrunRounds = 16

interface PageSource extends SenderParts {
  readonly region: RegionPort
}

/** Completes the snapshot of a shared state with the digest of the pages that were sent. */
export function sealSnapshot(snapshot: Uint8Array, digest: bigint): Uint8Array {
  return serialize([snapshot, digest])
}

/**
 * A native thread sends while the application keeps running. When few changed pages are left, they
 * are copied between two frames together with the snapshot, which follows once the follower has
 * confirmed them.
 */
export class RegionSender implements TransferMethod {
  readonly #source: PageSource
  #cancelSide: () => void = () => {}
  #sending: OutgoingTransfer | undefined
  #snapshot: Uint8Array | undefined

  constructor(source: PageSource) {
    this.#source = source
  }

  get progress(): RegionProgress | undefined {
    return this.#sending?.progress()
  }

  start(transfer: Transfer): void {
    const { requestNo } = transfer
    transfer.send({ type: 'begin-pages', ask: requestNo })
    this.#source.throttle?.beginPages(this.#source.replica.frameNo, () => this.progress?.bytes ?? 0)
    this.#cancelSide = transfer.link.openSide({
      requestNo,
      end: 'sender',
      opened: (side) => this.#send(transfer, side),
      failed: (reason) => transfer.failed(reason),
    })
  }

  cancel(): void {
    this.#cancelSide()
    this.#sending?.cancel()
    this.#source.throttle?.endPages()
  }

  #send(transfer: Transfer, side: SideStream): void {
    const { region, replica, throttle } = this.#source
    this.#sending = region.send(transfer.requestNo, side, {
      nearly: () => this.#capture(transfer),
      done: (digest) => this.#snapshot && transfer.done(sealSnapshot(this.#snapshot, digest)),
      failed: (error) => {
        if ((this.progress?.rounds ?? 0) >= outrunRounds) throttle?.pagesOutrun(replica.frameNo)
        transfer.failed(error.message)
      },
    })
  }

  /** Frames are processed synchronously, so none is half done when this runs. */
  #capture(transfer: Transfer): void {
    const { region, replica, snapshots } = this.#source
    const sending = this.#sending
    if (this.#snapshot !== undefined || sending === undefined) return
    const finish = () => sending.finish()
    // With write protection this takes less than a heartbeat interval and needs no announcement.
    if ((region.way === 'shadow' ? replica.runBlocking(finish) : finish()) !== 'taken') return
    this.#snapshot = snapshots.take(transfer)
    if (this.#snapshot === undefined) return
    replica.markEqual(replica.epoch)
    transfer.captured()
  }
}

/** One transfer runs at a time. The complete pages of a cancelled one are kept for the next. */
export class RegionReceiver implements PageReceiver<never> {
  readonly hasSecondState = false
  readonly #region: RegionPort
  readonly #parts: ReceiverParts
  #requestNo: number | undefined
  #cancelSide: () => void = () => {}
  #arrival: IncomingTransfer | undefined
  /** Failed transfers since the last successful one. */
  #failures = 0

  constructor(region: RegionPort, parts: ReceiverParts) {
    this.#region = region
    this.#parts = parts
  }

  get progress(): RegionProgress | undefined {
    return this.#arrival?.progress()
  }

  onMessage({ type, ask: requestNo }: PageMessage, link: PeerLink | undefined): void {
    if (type !== 'begin-pages' || link === undefined) return
    this.cancel()
    this.#requestNo = requestNo
    this.#cancelSide = link.openSide({
      requestNo,
      end: 'receiver',
      opened: (side) => this.#receive(requestNo, side),
      failed: (reason) => this.#fail(new PairError('ERR_HOTPAIR_LOAD', reason)),
    })
  }

  pagesFor(requestNo: number): IncomingTransfer | undefined {
    return requestNo === this.#requestNo ? this.#arrival : undefined
  }

  cancel(): void {
    this.#requestNo = undefined
    this.#cancelSide()
    this.#cancelSide = () => {}
    this.#arrival?.cancel()
    this.#arrival = undefined
  }

  onResult(result: 'installed' | 'failed'): void {
    this.#failures = result === 'failed' ? this.#failures + 1 : 0
  }

  #receive(requestNo: number, side: SideStream): void {
    this.#arrival = this.#region.receive(requestNo, side, this.#basis(), {
      // The pages are checked when their snapshot arrives.
      done: () => {},
      failed: (error) => this.#fail(error),
    })
  }

  #fail(error: PairError): void {
    this.onResult('failed')
    this.#parts.failed(error)
  }

  /**
   * Chooses how to avoid pages that this member has already. If its region was once marked as equal
   * to the primary's, the first attempt fetches only what either has changed since. Otherwise page
   * digests are compared, including those of pages kept from broken transfers.
   */
  #basis(): RegionBasis {
    const mark = this.#region.marked
    const hasState = this.#parts.replica.current !== undefined
    if (hasState && mark !== undefined && this.#failures === 0) return { type: 'changed', mark }
    // Every fourth attempt fetches everything, in case the local pages cause the failures.
    if (this.#failures % 4 === 3) return { type: 'nothing' }
    return { type: 'digests', withLive: hasState }
  }
}
