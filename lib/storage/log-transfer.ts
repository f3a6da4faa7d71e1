/**
 * Brings a follower up to date from the primary's log instead of a snapshot, so that the primary does
 * not pause (docs/PROTOCOL.md#26).
 *
 * The primary sends the bytes of its files as they are, from the start of the log that holds the
 * follower's position. The follower verifies them, and skips what it has.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { ClockPort } from '../ports/clock.js'
import type { Durability } from '../server/durability.js'
import { commonFrames } from '../server/replica/epoch-history.js'
import type { LoggedFrame } from '../server/replica/frame-log.js'
import type { Replica } from '../server/replica/replica.js'
import type { OutboundStream } from '../server/replication/outbound.js'
import type { IncomingLog, Transfer, TransferMethod } from '../server/transfer/method.js'
import type { BlockReader } from '../wire/read-journal.js'
import { type StorageEntry, storageBlocks, storageStart } from '../wire/storage-entries.js'
import type { EndLogMessage, PositionMessage } from '../wire/storage-messages.js'
import type { Segment, StorageFolder } from './folder.js'
import type { LogOffset, StorageLog } from './log.js'
import { LogPlayer } from './player.js'

const messageBytes = 131_072
/** Messages that the follower may have left to apply. */
const windowMessages = 4
/** With less than this left to send, new frames queue for the follower instead of being read back. */
const lastRoundBytes = 1_048_576

interface StoredFiles {
  readonly folder: StorageFolder
  readonly log: StorageLog
}

/** Where to start sending, or undefined if the log cannot continue the follower's state. */
export function logStartFor<State>(
  { folder, log }: StoredFiles,
  replica: Replica<State>,
  follower: PositionMessage,
): LogOffset | undefined {
  const { epochHistory, history, ledger } = replica
  const start = epochHistory.epochs.find(({ epoch }) => epoch === follower.epoch)
  const isSameLine = follower.history === history && follower.series === ledger.channels.series
  if (!isSameLine || start === undefined || follower.processed < start.at) return undefined
  const common = commonFrames(epochHistory, { epochs: [start], frames: follower.logged })
  if (common !== follower.logged || !log.hasWritten || log.failure !== undefined) return undefined
  const isEarlyEnough = ({ epoch, frames }: { epoch: number; frames: number }) =>
    epoch <= follower.epoch && frames <= follower.processed
  // The first log after a snapshot does not exist until something is written to it.
  if (folder.chain.length === 0) {
    return folder.snapshot && isEarlyEnough(log.durable)
      ? { no: folder.snapshot.no, bytes: 0 }
      : undefined
  }
  let next: Segment | undefined
  for (const segment of folder.segments.toReversed()) {
    const isLinked = !next || (next.no === segment.no + 1 && next.link?.previousBytes !== 0)
    if (!isLinked || segment.link === undefined) return undefined
    if (isEarlyEnough(segment.link)) return { no: segment.no, bytes: 0 }
    next = segment
  }
  return undefined
}

interface LogSource extends StoredFiles {
  /** Makes the next write name the last delivery of every channel. */
  repeatDeliveries(): void
}

/** Sends the log in rounds, each with what was written during the one before. */
export class LogSender implements TransferMethod {
  readonly #source: LogSource
  readonly #clock: ClockPort
  #cursor: LogOffset
  #unappliedMessages = 0
  #onApplied: (() => void) | undefined
  #isCancelled = false

  constructor(source: LogSource, clock: ClockPort, start: LogOffset) {
    this.#source = source
    this.#clock = clock
    this.#cursor = start
  }

  start(transfer: Transfer): void {
    this.#run(transfer).catch((error: unknown) => {
      const reason = `the primary's log cannot be read: ${reasonOf(error)}`
      this.#clock.defer(() => this.#isCancelled || transfer.failed(reason))
    })
  }

  onApplied(): void {
    this.#unappliedMessages -= 1
    this.#onApplied?.()
  }

  cancel(): void {
    this.#isCancelled = true
    this.#onApplied?.()
  }

  /** Calls `run` between two frames, unless the transfer is cancelled by then. */
  #act<Result>(run: () => Result): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#clock.defer(() => (this.#isCancelled ? reject(new Error('cancelled')) : resolve(run())))
    })
  }

  async #run(transfer: Transfer): Promise<void> {
    const { log } = this.#source
    let outbound: OutboundStream | undefined
    let previousBytes = Number.POSITIVE_INFINITY
    for (let isLast = false; !isLast; ) {
      const bytes = this.#bytesLeft + log.queuedBytes
      // If the rounds stop shrinking, the primary's throttle must let the follower catch up.
      isLast = bytes < lastRoundBytes || bytes > 0.75 * previousBytes
      previousBytes = bytes
      const end = await this.#act(() => {
        if (isLast) outbound = transfer.captured({ throttles: true })
        // The follower may have lost deliveries that an earlier file has.
        if (isLast) this.#source.repeatDeliveries()
        return log.checkpoint()
      })
      if (end === undefined) throw new Error(log.failure ?? 'it was replaced')
      const send = (part: Uint8Array) => {
        transfer.send({ type: 'log', ask: transfer.requestNo, bytes: part })
        outbound?.setLogProgress(bytes - this.#bytesLeft, bytes)
      }
      while (this.#cursor.no < end.no || this.#cursor.bytes < end.bytes) {
        await this.#sendFile(end, send)
      }
    }
    await this.#act(() => transfer.done())
  }

  get #bytesLeft(): number {
    const later = this.#source.folder.segments.filter(({ no }) => no >= this.#cursor.no)
    return later.reduce((sum, { bytes }) => sum + bytes, -this.#cursor.bytes)
  }

  /** Sends the rest of the cursor's file, up to `end`. */
  async #sendFile(end: LogOffset, send: (bytes: Uint8Array) => void): Promise<void> {
    const { folder } = this.#source
    const { no } = this.#cursor
    const segment = folder.segments.find((each) => each.no === no)
    if (segment === undefined) throw new Error('it was compacted')
    const limit = no === end.no ? end.bytes : segment.bytes
    const reader = await folder.place.disk.open(segment.path)
    try {
      for (let at = Math.max(storageStart.length, this.#cursor.bytes); at < limit; ) {
        const bytes = await reader.read(at, Math.min(messageBytes, limit - at))
        if (bytes.length === 0) throw new Error(`${segment.path} is truncated`)
        while (this.#unappliedMessages >= windowMessages && !this.#isCancelled) {
          await new Promise<void>((resolve) => {
            this.#onApplied = resolve
          })
        }
        at += bytes.length
        this.#cursor = { no, bytes: at }
        this.#unappliedMessages += 1
        await this.#act(() => send(bytes))
      }
    } finally {
      await reader.close()
    }
    if (no < end.no) this.#cursor = { no: no + 1, bytes: 0 }
  }
}

/** Applies the primary's log to the follower's replica, and appends it to the follower's own log. */
export class LogReceiver<State> implements IncomingLog {
  readonly #storage: StoredFiles & Durability
  readonly #replica: Replica<State>
  readonly #player: LogPlayer<State>
  readonly #blocks: BlockReader<StorageEntry>

  constructor(storage: StoredFiles & Durability, replica: Replica<State>, region?: ArrayBuffer) {
    const { head, crc32c } = storage.folder.place
    const onFrame = (frame: LoggedFrame) => storage.append(frame)
    this.#storage = storage
    this.#replica = replica
    this.#player = new LogPlayer(replica, { settings: head.settings, region, onFrame })
    this.#blocks = storageBlocks(crc32c, 0)
    // Frames that this member received and discarded are about to arrive again.
    replica.sources.rollBackDiscarded(replica.frameNo)
  }

  push(bytes: Uint8Array): void {
    const [blocks, player] = [this.#blocks, this.#player]
    blocks.push(new Uint8Array(bytes))
    this.#replica.runBlocking(() => {
      for (let block = blocks.next(); block; block = blocks.next()) {
        // The follower has the primary's history and series, so it is past every renumbering.
        for (const entry of block.entries) {
          if (entry.type !== 'renumber') player.apply(entry)
          if (entry.type === 'epoch') this.#storage.log.beginEpoch(this.#replica.epoch)
        }
      }
    })
    this.#replica.sources.computeChecksums()
    if (blocks.isDamaged) throw rejected('it is damaged')
    if (player.difference) throw rejected(`${player.difference.text} differs from the logged one`)
    if (player.isAltered) throw rejected(player.mismatch ?? 'another version has written it')
  }

  end({ epoch, frameNo }: EndLogMessage): void {
    const replica = this.#replica
    if (replica.epoch !== epoch || replica.frameNo !== frameNo) throw rejected('it is incomplete')
    replica.ledger.store()
    this.#storage.beginEpoch('follower')
  }
}

function rejected(reason: string): PairError {
  return new PairError('ERR_HOTPAIR_LOAD', `the primary's log was rejected: ${reason}`)
}
