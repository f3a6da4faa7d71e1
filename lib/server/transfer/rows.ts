/**
 * Transfers the tables of a service, page by page and as fast as the follower loads them. The pages are
 * those of one frame, so the primary does not pause. A small snapshot with the metadata follows them.
 */

import type { IncomingPages, StatePages } from '../../api/program.js'
import { writeMessage } from '../../wire/message.js'
import { PacketWriter, slabBytes, slabRing } from '../../wire/packet.js'
import type { RowsMessage } from '../../wire/storage-messages.js'
import type { OutboundStream } from '../replication/outbound.js'
import type { Transfer, TransferMethod } from './method.js'
import type { Snapshots } from './snapshot.js'

/** Leaves room in a slab for the packet's header. */
const messageBytes = slabBytes - 64
/** Messages that the follower may have left to load. Sending them takes about a millisecond. */
const windowMessages = 16

interface Running {
  readonly transfer: Transfer
  readonly outbound: OutboundStream
  readonly snapshot: Uint8Array
  readonly pages: StatePages
}

export class RowSender implements TransferMethod {
  readonly #snapshots: Snapshots
  readonly #capture: () => StatePages | undefined
  readonly #buffer = new Uint8Array(messageBytes)
  readonly #writer = new PacketWriter(slabBytes, slabRing(windowMessages + 1))
  #running: Running | undefined
  /** The rest of a page that exceeds one message. */
  #rest: Uint8Array | undefined
  #sentBytes = 0

  constructor(snapshots: Snapshots, capture: () => StatePages | undefined) {
    this.#snapshots = snapshots
    this.#capture = capture
  }

  start(transfer: Transfer): void {
    const snapshot = this.#snapshots.take(transfer)
    const pages = snapshot && this.#capture()
    if (!snapshot || !pages) return
    this.#running = { transfer, snapshot, pages, outbound: transfer.captured({ throttles: true }) }
    for (let count = 0; count < windowMessages; count += 1) this.onApplied()
  }

  onApplied(): void {
    if (this.#running === undefined) return
    const { transfer, outbound, snapshot, pages } = this.#running
    const page = this.#rest ?? pages.read(this.#buffer)
    if (page === undefined) return transfer.done(snapshot)
    const bytes = page.subarray(0, messageBytes)
    const endsPage = bytes.length === page.length
    this.#rest = endsPage ? undefined : page.subarray(messageBytes)
    this.#sentBytes += bytes.length
    outbound.setLogProgress(this.#sentBytes, pages.bytes)
    writeMessage(this.#writer, { type: 'rows', ask: transfer.requestNo, endsPage, bytes })
    transfer.link.write(this.#writer.take())
  }

  cancel(): void {
    this.#running?.pages.close()
    this.#running = undefined
  }
}

export class RowReceiver<State> {
  readonly pages: IncomingPages<State>
  readonly #parts: Uint8Array[] = []

  constructor(pages: IncomingPages<State>) {
    this.pages = pages
  }

  push({ bytes, endsPage }: RowsMessage): void {
    if (!endsPage) this.#parts.push(new Uint8Array(bytes))
    else if (this.#parts.length === 0) this.pages.push(bytes)
    else this.pages.push(Buffer.concat([...this.#parts.splice(0), bytes]))
  }
}
