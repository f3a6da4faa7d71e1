/**
 * The follower's side of a state transfer, which starts a replication stream (docs/PROTOCOL.md#state-transfer-and-pairing).
 * A snapshot, the primary's files and the pages of a shared state are assembled beside the current state. The
 * replica is not touched until they are complete, so a cancelled transfer leaves it intact, unless
 * both do not fit into memory (docs/MEMORY.md#joins).
 *
 * Only the answer to the latest request is taken: an unrequested snapshot could overwrite a primary's
 * state, and one for an earlier request belongs to a pairing that the later request has cancelled.
 */

import { asPairError, PairError } from '../../api/errors.js'
import type { RegionProgress } from '../../api/status.js'
import type { ChunkReader } from '../../ports/outbox.js'
import { type Epoch, elapsed, type HistoryId } from '../../util/branded.js'
import { supports } from '../../wire/capabilities.js'
import type { BeginLoadMessage, Message } from '../../wire/message.js'
import type { ServerContext } from '../context.js'
import { maxEpochs } from '../replica/epoch-history.js'
import { isForgotten } from '../replica/lost-frames.js'
import { replaceState } from '../replica/solo-log.js'
import { expectsEqualState } from '../verification/policy.js'
import type { PageReceiver } from './method.js'
import {
  type IncomingFiles,
  type IncomingLog,
  ResultsDiffer,
  type TransferStorage,
} from './stored.js'

const lastingCodes: readonly string[] = [
  'ERR_HOTPAIR_NO_MEMORY',
  'ERR_HOTPAIR_STORAGE_FOREIGN',
  'ERR_HOTPAIR_STORAGE_NEWER',
]

type TransferMessage = Extract<
  Message,
  {
    type:
      | 'begin-pages'
      | 'begin-load'
      | 'chunk'
      | 'rows'
      | 'log'
      | 'end-log'
      | 'begin-files'
      | 'files'
  }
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
  /** No frame may be processed until the state is replaced. */
  released(): void
  /** A frame in the primary's files has given other results here. */
  differed(difference: string, frameNo: number): void
}

export class TransferReceiver<State> {
  /** Why the last transfer over this link failed, until one succeeds. */
  failure: string | undefined
  readonly #context: ServerContext<State>
  readonly #storage: TransferStorage<State> | undefined
  readonly #owner: ReceiverOwner
  readonly #pages: PageReceiver<State> | undefined
  #requestNo = 0
  /** The primary takes the timestamp of a transfer between these two times. */
  readonly #stampWindow = { requestedAt: 0, arrivedAt: 0 }
  /** What has arrived for the latest request. Undefined once that is installed or cancelled. */
  #current:
    | { readonly type: 'awaited' }
    | { readonly type: 'log'; readonly log: IncomingLog }
    | { readonly type: 'files'; readonly files: IncomingFiles<State> }
    | { readonly type: 'snapshot'; readonly reader: ChunkReader; readonly header: Installed }
    | undefined

  constructor(
    context: ServerContext<State>,
    storage: TransferStorage<State> | undefined,
    owner: ReceiverOwner,
  ) {
    const { replica, peer } = context
    this.#context = context
    this.#storage = storage
    this.#owner = owner
    this.#pages = replica.machine.createReceiver?.({
      replica,
      send: (message) => peer.send(message),
      makeRoom: () => this.#makeRoom(),
      failed: (error) => this.#fail(error),
    })
  }

  /** The latest request, whose stream is awaited or followed. */
  get requestNo(): number {
    return this.#requestNo
  }

  /** Whether a request is unanswered, or its answer is still arriving. */
  get isBusy(): boolean {
    return this.#current !== undefined
  }

  /** Undefined unless the pages of a shared state are being received. */
  get pageProgress(): RegionProgress | undefined {
    return this.#pages?.progress
  }

  /**
   * `highest` is the highest epoch that this member may have used. After a divergence, a replay of
   * the primary's files would not give its state either.
   */
  request(highest: Epoch, after: 'other-results' | 'divergence' | undefined): void {
    const { peer, replica, agreed, versions } = this.#context
    this.cancel()
    this.#current = { type: 'awaited' }
    this.#requestNo += 1
    this.#stampWindow.requestedAt = this.#context.options.clock.now()
    const ask = this.#requestNo
    const held = versions.peerSupports('heldFrames') ? this.#storage?.held : undefined
    if (held) {
      const { committed, isUnread = false, hasArbiter = false, isRestored = false } = held
      peer.send({ ...held, type: 'held', ask, committed, isUnread, hasArbiter, isRestored })
    }
    const logged = this.#storage?.continuableFrames
    if (after === 'other-results') peer.send({ type: 'differs', ask })
    else if (logged !== undefined && replica.hasLimits(agreed.current) && versions.hasPeerStorage) {
      const { history, epoch, frames: processed, ledger } = replica
      const series = ledger.channels.numbering
      peer.send({ type: 'position', ask, history, series, epoch, processed, logged })
    }
    const takesFiles =
      after === undefined && this.#storage && versions.peerSupports('fileTransfers')
    if (takesFiles) peer.send({ type: 'files', ask, step: 'offer' })
    peer.send({ type: 'ask-load', ask, highest })
  }

  cancel(): void {
    this.#pages?.cancel()
    if (this.#current?.type === 'snapshot') this.#current.reader.close()
    if (this.#current?.type === 'files') this.#current.files.close()
    this.#current = undefined
  }

  /** The side connection for pages ends with the link, and a second replica would only hold memory. */
  onLinkDown(): void {
    this.failure = undefined
    if (this.#current?.type === 'files' || this.#pages?.hasSecondState) this.cancel()
    else this.#pages?.cancel()
  }

  onMessage(message: TransferMessage): void {
    const { peer, options } = this.#context
    if (message.type === 'begin-load' || message.type === 'end-log')
      this.#stampWindow.arrivedAt = options.clock.now()
    let installed: Installed | undefined
    try {
      installed = this.#take(message)
    } catch (cause) {
      if (cause instanceof ResultsDiffer) return this.#onDifference(cause)
      const error = asPairError(cause, 'ERR_HOTPAIR_LOAD')
      this.#pages?.onResult?.('failed')
      if (supports(peer.link?.hello, 'transferRefusals')) {
        peer.send({ type: 'refuse-load', ask: this.#requestNo, reason: error.message })
      }
      return this.#fail(error)
    }
    if (installed === undefined) return
    this.cancel()
    this.#pages?.onResult?.('installed')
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
    if (current.type === 'files') return this.#takeFiles(message, current.files)
    if (message.type === 'begin-files') return this.#beginFiles(message)
    if (message.type === 'files') return undefined
    if (message.type === 'begin-load') return this.#beginSnapshot(message)
    if (message.type === 'log' || message.type === 'end-log') return this.#takeLog(message)
    return void this.#pages?.onMessage(message, link)
  }

  #beginSnapshot({ epoch, history, frameNo, snapshotBytes }: BeginLoadMessage): undefined {
    const { snapshot, limits } = this.#context.options
    if (snapshotBytes > limits.stateBytes) {
      const text =
        `snapshot rejected: its ${snapshotBytes} bytes exceed limits.stateBytes ` +
        `(${limits.stateBytes}); raise the limit or shrink the state`
      throw new PairError('ERR_HOTPAIR_LOAD', text, { cause: new RangeError(text) })
    }
    if (this.#storage) this.#makeRoom(snapshotBytes)
    const header = { epoch, history, frameNo }
    this.#current = { type: 'snapshot', reader: snapshot.stage(snapshotBytes), header }
  }

  /** Drops the state from memory if another does not fit beside it. Throws if it must be kept. */
  #makeRoom(snapshotBytes?: number): void {
    const { replica, room, events } = this.#context
    if (this.#pages?.hasSecondState || room.fitsSecondState(snapshotBytes)) return
    room.collect()
    if (!replica.hasState || room.fitsSecondState(snapshotBytes)) return
    this.#storage?.prepareRelease()
    replica.release()
    this.#owner.released()
    events.stateReleased()
    room.collect()
  }

  /** Replaces the state. Throws if the snapshot cannot be used. */
  #install(snapshot: Uint8Array, header: Installed): Installed {
    const { replica, versions, options } = this.#context
    const startedAt = options.clock.now()
    const pages = this.#pages?.pagesFor(this.#requestNo)
    const { peerProgram } = versions
    const { mode } = versions.policy
    // No file keeps the state, so it stays until nothing is likely to fail.
    if (!this.#storage && expectsEqualState(mode)) this.#makeRoom(snapshot.length)
    const restore = () => replica.restore(snapshot, header, startedAt, pages, peerProgram)
    const isUnchanged = pages === undefined && peerProgram.version === undefined
    this.#replaceState(restore, (keepsFiles) => {
      replica.clock.synchronize(replica.clock.last, this.#stampWindow)
      this.#storage?.onInstalled(isUnchanged ? snapshot : undefined, mode, keepsFiles)
    })
    const tookMs = elapsed(startedAt, options.clock.now())
    // From a version 1 peer, the digest accounts for about a third of that time.
    replica.digests.estimate(tookMs / 3)
    replica.expectCollections(tookMs / 2)
    return header
  }

  /** `store` is told whether the former files may have frames that the new state lacks. */
  #replaceState(restore: () => void, store: (keepsFiles: boolean) => void): void {
    const { replica, soloLog, events } = this.#context
    const held = this.#storage?.held
    const orphans = replaceState(replica, soloLog, restore, held)
    const isUnknown = held && held.frames > 0 && isForgotten(held, replica.epochHistory)
    store(orphans !== undefined || isUnknown === true)
    if (orphans) events.orphaned(orphans)
    if (!isUnknown) return
    const text =
      `the primary has begun ${maxEpochs} or more epochs since this member stored its ` +
      `${held.frames} frames, so nothing shows whether it has all of them; this member joins, and ` +
      'keeps its former storage files as *.replaced'
    events.fault(new PairError('ERR_HOTPAIR_STORAGE_SET_ASIDE', text))
  }

  #takeLog(message: Extract<Message, { type: 'log' | 'end-log' }>): Installed | undefined {
    const { durability, peer, options } = this.#context
    const startedAt = options.clock.now()
    try {
      const log = this.#current?.type === 'log' ? this.#current.log : this.#storage?.receiveLog()
      if (log === undefined) return undefined
      this.#current = { type: 'log', log }
      if (message.type === 'log') log.push(message.bytes)
      else log.end(message)
      durability.addWork(options.clock.now() - startedAt)
    } catch (error) {
      durability.mark('altered')
      throw error
    }
    if (message.type === 'log') return void peer.send({ type: 'log-read', ask: message.ask })
    return this.#afterLog(message)
  }

  #beginFiles(message: Extract<Message, { type: 'begin-files' }>): undefined {
    const { peer, versions, options } = this.#context
    if (this.#storage) this.#makeRoom()
    const files = this.#storage?.receiveFiles(message, versions.policy.mode)
    if (files === undefined) return
    const [current, { ask }] = [{ type: 'files', files } as const, message]
    this.#current = current
    const answer = (hasBase: boolean) => {
      if (this.#current !== current) return
      peer.send(hasBase ? { type: 'log-read', ask } : { type: 'files', ask, step: 'needs-base' })
    }
    void files.readOwnFiles().then((hasBase) => options.clock.defer(() => answer(hasBase)))
  }

  #takeFiles(message: TransferMessage, files: IncomingFiles<State>): Installed | undefined {
    const { replica, room, peer, options } = this.#context
    // The primary's log may make the new state much larger than the own.
    if (replica.hasState && room.isHeapOrMemoryShort) this.#makeRoom()
    if (message.type === 'log') files.push(message.bytes, (bytes) => this.#makeRoom(bytes))
    else if (message.type === 'files') {
      if (!room.fitsSnapshot(Infinity)) room.collect()
      files.save()
    }
    if (message.type !== 'end-log')
      return void peer.send({ type: 'log-read', ask: this.#requestNo })
    const built = files.end(message)
    const adopt = () => replica.adopt(built, options.clock.now())
    this.#replaceState(adopt, (keepsFiles) => files.store(keepsFiles))
    return this.#afterLog(message)
  }

  #afterLog({ epoch, frameNo, stamp }: Extract<Message, { type: 'end-log' }>): Installed {
    const { replica } = this.#context
    replica.clock.synchronize(stamp, this.#stampWindow)
    return { epoch, frameNo, history: replica.history, isReplayed: true }
  }

  /** The transfer has not failed: the next request waits for a switchover. */
  #onDifference({ message, frameNo }: ResultsDiffer): void {
    this.cancel()
    this.#owner.failed()
    this.#owner.differed(message, frameNo)
    this.#context.events.transferFailed()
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
