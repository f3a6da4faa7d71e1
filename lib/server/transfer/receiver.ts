/**
 * The follower's side of a state transfer, which starts a replication stream (docs/PROTOCOL.md#4).
 * The snapshot, and the pages of a shared state, are assembled beside the current state. The
 * replica is not touched until they are complete, so a cancelled transfer leaves it intact.
 *
 * Only the answer to the latest request is taken: an unrequested snapshot could overwrite a primary's
 * state, and one for an earlier request belongs to a pairing that the later request has cancelled.
 */

import { asPairError, PairError } from '../../api/errors.js'
import type { RegionProgress } from '../../api/status.js'
import type { ChunkReader } from '../../ports/outbox.js'
import { type Epoch, elapsed, type HistoryId } from '../../util/branded.js'
import type { BeginLoadMessage, Message } from '../../wire/message.js'
import type { ServerContext } from '../context.js'
import { replaceState } from '../replica/solo-log.js'
import type { IncomingLog, TransferStorage } from './method.js'
import { PageReceiver } from './pages.js'

const lastingCodes: readonly string[] = [
  'ERR_HOTPAIR_NO_MEMORY',
  'ERR_HOTPAIR_STORAGE_FOREIGN',
  'ERR_HOTPAIR_STORAGE_NEWER',
]

type TransferMessage = Extract<
  Message,
  { type: 'begin-pages' | 'begin-load' | 'chunk' | 'log' | 'end-log' }
>

/** Where a completed transfer has left the replica. */
export interface Installed {
  readonly epoch: Epoch
  readonly history: HistoryId
  readonly frameNo: number
  /** The state results from the primary's log, and is not known to equal the primary's. */
  readonly isReplayed?: boolean
}

interface ReceiverOwner {
  installed(installed: Installed): void
  /** Called before the failure is reported to the core. */
  failed(): void
}

export class TransferReceiver<State> {
  /** Why the last transfer over this link failed, until one succeeds. */
  failure: string | undefined
  readonly #context: ServerContext<State>
  readonly #storage: TransferStorage | undefined
  readonly #owner: ReceiverOwner
  /** Undefined unless the state is a shared one. */
  readonly #pages: PageReceiver | undefined
  #requestNo = 0
  /** What has arrived for the latest request. Undefined once that is installed or cancelled. */
  #current:
    | { readonly type: 'awaited' }
    | { readonly type: 'log'; readonly log: IncomingLog }
    | { readonly type: 'snapshot'; readonly reader: ChunkReader; readonly header: Installed }
    | undefined

  constructor(
    context: ServerContext<State>,
    storage: TransferStorage | undefined,
    owner: ReceiverOwner,
  ) {
    const { region } = context.options
    this.#context = context
    this.#storage = storage
    this.#owner = owner
    this.#pages = region && new PageReceiver(region, context.replica, (error) => this.#fail(error))
  }

  /** The latest request, whose stream is awaited or followed. */
  get requestNo(): number {
    return this.#requestNo
  }

  /** Undefined unless the pages of a shared state are being received. */
  get pageProgress(): RegionProgress | undefined {
    return this.#pages?.progress
  }

  /** `highest` is the highest epoch that this member may have used. */
  request(highest: Epoch, haveResultsDiffered: boolean): void {
    const { peer, replica, agreed, versions } = this.#context
    this.cancel()
    this.#current = { type: 'awaited' }
    this.#requestNo += 1
    const ask = this.#requestNo
    const logged = this.#storage?.continuableFrames
    if (haveResultsDiffered) peer.send({ type: 'differs', ask })
    else if (logged !== undefined && replica.hasLimits(agreed.current) && versions.hasPeerStorage) {
      const { history, epoch, frames: processed, ledger } = replica
      const { series } = ledger.channels
      peer.send({ type: 'position', ask, history, series, epoch, processed, logged })
    }
    peer.send({ type: 'ask-load', ask, highest })
  }

  cancel(): void {
    this.#pages?.cancel()
    if (this.#current?.type === 'snapshot') this.#current.reader.close()
    this.#current = undefined
  }

  /** The side connection for pages ends with the link. */
  onLinkDown(): void {
    this.failure = undefined
    this.#pages?.cancel()
  }

  onMessage(message: TransferMessage): void {
    const { peer } = this.#context
    let installed: Installed | undefined
    try {
      installed = this.#take(message)
    } catch (cause) {
      const error = asPairError(cause, 'ERR_HOTPAIR_LOAD')
      this.#pages?.countFailure()
      // Protocol version 1 has no way to stop the primary's transfer.
      if ((peer.link?.hello.protocol ?? 0) > 1) {
        peer.send({ type: 'refuse-load', ask: this.#requestNo, reason: error.message })
      }
      return this.#fail(error)
    }
    if (installed === undefined) return
    this.cancel()
    this.#pages?.resetFailures()
    this.failure = undefined
    this.#owner.installed(installed)
  }

  /** Returns a result once the transfer is complete. Throws if it cannot be used. */
  #take(message: TransferMessage): Installed | undefined {
    const current = this.#current
    const { link } = this.#context.peer
    // Messages of a cancelled transfer may still arrive.
    if (current === undefined) return undefined
    if (current.type === 'snapshot') {
      if (message.type !== 'chunk') return undefined
      const status = current.reader.put(message.bytes)
      if (status === 'ok') return undefined
      if (status === 'complete') return this.#install(current.reader.take(), current.header)
      throw new PairError('ERR_HOTPAIR_LOAD', `snapshot rejected: invalid chunk (${status})`)
    }
    if (message.type === 'chunk' || message.ask !== this.#requestNo) return undefined
    if (message.type === 'begin-load') return this.#beginSnapshot(message)
    if (message.type !== 'begin-pages') return this.#takeLog(message)
    if (link) this.#pages?.begin(message.ask, link)
    return undefined
  }

  #beginSnapshot({ epoch, history, frameNo, snapshotBytes }: BeginLoadMessage): undefined {
    const { snapshot, limits } = this.#context.options
    if (snapshotBytes > limits.stateBytes) {
      const text =
        `snapshot rejected: its ${snapshotBytes} bytes exceed limits.stateBytes ` +
        `(${limits.stateBytes}); raise the limit or shrink the state`
      throw new PairError('ERR_HOTPAIR_LOAD', text, { cause: new RangeError(text) })
    }
    const header = { epoch, history, frameNo }
    this.#current = { type: 'snapshot', reader: snapshot.stage(snapshotBytes), header }
  }

  /** Replaces the state. Throws, and changes nothing, if the snapshot cannot be used. */
  #install(snapshot: Uint8Array, header: Installed): Installed {
    const { replica, soloLog, versions, events, options } = this.#context
    const startedAt = options.clock.now()
    const pages = this.#pages?.arrivalFor(this.#requestNo)
    const { peerProgram, match } = versions
    const restore = () => replica.restore(snapshot, header, startedAt, pages, peerProgram)
    const orphans = replaceState(replica, soloLog, restore, this.#storage?.held)
    const isUnchanged = pages === undefined && peerProgram.version === undefined
    this.#storage?.onInstalled(isUnchanged ? snapshot : undefined, match, orphans !== undefined)
    if (orphans) events.orphaned(orphans)
    const tookMs = elapsed(startedAt, options.clock.now())
    // From a version 1 peer, the digest accounts for about a third of that time.
    replica.digests.estimate(tookMs / 3)
    replica.expectCollections(tookMs / 2)
    return header
  }

  #takeLog(message: Extract<Message, { type: 'log' | 'end-log' }>): Installed | undefined {
    const { replica, durability, peer, options } = this.#context
    try {
      const log = this.#current?.type === 'log' ? this.#current.log : this.#storage?.receiveLog()
      if (log === undefined) return undefined
      this.#current = { type: 'log', log }
      if (message.type === 'log') log.push(message.bytes)
      else log.end(message)
    } catch (error) {
      durability.mark('altered')
      throw error
    }
    if (message.type === 'log') return void peer.send({ type: 'log-read', ask: message.ask })
    const { epoch, frameNo, stamp } = message
    replica.clock.observe(stamp, options.clock.now())
    return { epoch, frameNo, history: replica.history, isReplayed: true }
  }

  #fail(error: PairError): void {
    const { events } = this.#context
    this.cancel()
    this.#owner.failed()
    this.failure = error.message
    events.fault(error)
    // A RangeError means that the state is too large or too deep.
    events.transferFailed(error.cause instanceof RangeError || lastingCodes.includes(error.code))
  }
}
