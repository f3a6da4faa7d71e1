/**
 * Transfers the tables of a service, page by page and as fast as the follower loads them. The pages are
 * those of one frame, so the primary does not pause. A small snapshot with the metadata follows them.
 */

import type { IncomingPages, StatePages } from '../../api/program.js'
import { writeMessage } from '../../wire/message.js'
import { PacketWriter, slabBytes, slabRing } from '../../wire/packet.js'
import type { OutboundStream } from '../replication/outbound.js'
import type {
  PageMessage,
  PageReceiver,
  ReceiverParts,
  SnapshotSource,
  Transfer,
  TransferMethod,
} from '../transfer/method.js'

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
  readonly #snapshots: SnapshotSource
  readonly #capture: () => StatePages | undefined
  readonly #buffer = new Uint8Array(messageBytes)
  readonly #writer = new PacketWriter(slabBytes, slabRing(windowMessages + 1))
  #running: Running | undefined
  /** The rest of a page that exceeds one message. */
  #rest: Uint8Array | undefined
  #sentBytes = 0

  constructor(snapshots: SnapshotSource, capture: () => StatePages | undefined) {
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

export class RowReceiver<State> implements PageReceiver<State> {
  readonly #open: () => IncomingPages<State>
  readonly #parts: ReceiverParts<State>
  /** `pieces` are the start of a page that exceeds one message. */
  #incoming: { readonly pages: IncomingPages<State>; readonly pieces: Uint8Array[] } | undefined

  constructor(open: () => IncomingPages<State>, parts: ReceiverParts<State>) {
    this.#open = open
    this.#parts = parts
  }

  get hasSecondState(): boolean {
    return this.#incoming !== undefined
  }

  onMessage(message: PageMessage): void {
    if (message.type !== 'rows') return
    if (this.#incoming === undefined) this.#parts.makeRoom()
    this.#incoming ??= { pages: this.#open(), pieces: [] }
    const { pages, pieces } = this.#incoming
    const { bytes, endsPage, ask } = message
    if (!endsPage) pieces.push(new Uint8Array(bytes))
    else pages.push(pieces.length === 0 ? bytes : Buffer.concat([...pieces.splice(0), bytes]))
    this.#parts.send({ type: 'log-read', ask })
  }

  pagesFor(): IncomingPages<State> | undefined {
    return this.#incoming?.pages
  }

  cancel(): void {
    const incoming = this.#incoming
    if (incoming) this.#parts.replica.runBlocking(() => incoming.pages.close())
    this.#incoming = undefined
  }
}
