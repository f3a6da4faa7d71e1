/**
 * Brings a follower up to date from the primary's log instead of a snapshot, so that the primary does
 * not pause (docs/PROTOCOL.md#storage).
 *
 * The primary sends the bytes of its files as they are, from the start of the log that holds the
 * follower's position. The follower verifies them, and skips what it has.
 */

import { PairError } from '../api/errors.js'
import type { Durability } from '../server/durability.js'
import { commonFrames } from '../server/replica/epoch-history.js'
import type { LoggedFrame } from '../server/replica/frame-log.js'
import type { Replica } from '../server/replica/replica.js'
import type { TransferMethod } from '../server/transfer/method.js'
import type { IncomingLog } from '../server/transfer/stored.js'
import type { BlockReader } from '../wire/read-journal.js'
import { type StorageEntry, storageBlocks } from '../wire/storage-entries.js'
import type { EndLogMessage, PositionMessage } from '../wire/storage-messages.js'
import { ContinuedLog } from './continued-log.js'
import type { Segment } from './folder.js'
import type { LogOffset } from './log.js'
import { LogFeed, type LogSource, type StoredFiles } from './log-feed.js'
import { LogPlayer } from './player.js'

/** The primary's log from `offset` on continues the first `frames` frames of the follower. */
export interface LogStart {
  readonly offset: LogOffset
  readonly frames: number
}

/** Undefined if the log continues no part of the follower's last epoch. */
export function logStartFor<State>(
  files: StoredFiles,
  replica: Replica<State>,
  follower: PositionMessage,
): LogStart | undefined {
  const { epochHistory, history, ledger } = replica
  const start = epochHistory.epochs.find(({ epoch }) => epoch === follower.epoch)
  const isSameLine = follower.history === history && follower.series === ledger.channels.numbering
  if (!isSameLine || start === undefined || follower.processed < start.at) return undefined
  if (!files.log.hasWritten || files.log.failure !== undefined) return undefined
  if (files.folder.hasDamage) return undefined
  const frames = commonFrames(epochHistory, { epochs: [start], frames: follower.logged })
  const offset = offsetBefore(files, follower.epoch, Math.min(frames, follower.processed))
  return offset && { offset, frames }
}

/** The start of the last log that begins no later than the given point. */
function offsetBefore({ folder, log }: StoredFiles, maxEpoch: number, maxFrames: number) {
  const isEarlyEnough = ({ epoch, frames }: { epoch: number; frames: number }) =>
    epoch <= maxEpoch && frames <= maxFrames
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

export function logSender(source: LogSource, start: LogOffset): TransferMethod {
  return new LogFeed(source, (feed) => {
    feed.cursor = start
  })
}

interface ReceivingStorage extends StoredFiles, Durability {
  /** Every logged frame is on the primary's disk. */
  onReceived(): void
}

/** Applies the primary's log to the follower's replica, and appends it to the follower's own log. */
export class LogReceiver<State> implements IncomingLog {
  readonly #storage: ReceivingStorage
  readonly #replica: Replica<State>
  readonly #player: LogPlayer<State>
  readonly #continued: ContinuedLog
  readonly #blocks: BlockReader<StorageEntry>

  constructor(storage: ReceivingStorage, replica: Replica<State>) {
    const { head, crc32c } = storage.folder.place
    const onFrame = (frame: LoggedFrame) => storage.append(frame)
    this.#storage = storage
    this.#replica = replica
    this.#player = new LogPlayer(replica, { settings: head.settings, onFrame })
    this.#continued = new ContinuedLog(replica, (entry) => {
      this.#player.apply(entry)
      if (entry.type === 'epoch') storage.log.beginEpoch(replica.epoch)
    })
    this.#blocks = storageBlocks(crc32c, 0)
    // Frames that this member received and discarded are about to arrive again.
    replica.sources.rollBackDiscarded(replica.frameNo)
  }

  push(bytes: Uint8Array): void {
    const blocks = this.#blocks
    blocks.push(new Uint8Array(bytes))
    this.#replica.runBlocking(() => {
      for (let block = blocks.next(); block; block = blocks.next()) {
        for (const entry of block.entries) this.#continued.push(entry)
      }
    })
    if (blocks.isDamaged) throw rejected('it is damaged')
    this.check()
  }

  /** Applies an entry of the witness's tail. The follower lacks it, or it is a repetition. */
  apply(entry: StorageEntry): void {
    if (entry.type === 'renumber') {
      if (entry.id === this.#replica.ledger.channels.series) return
      this.#storage.logRenumbering(entry)
    }
    this.#player.apply(entry)
    if (entry.type === 'epoch') this.#storage.log.beginEpoch(this.#replica.epoch)
  }

  /** Call after a batch of entries. Throws if they have not led to the primary's state. */
  check(): void {
    const player = this.#player
    this.#replica.sources.computeChecksums()
    this.#storage.onReceived()
    if (player.difference) throw rejected(`${player.difference.text} differs from the logged one`)
    if (player.isAltered) throw rejected(player.mismatch ?? 'another version has written it')
  }

  end({ epoch, frameNo }: EndLogMessage): void {
    const replica = this.#replica
    if (replica.epoch !== epoch || replica.frameNo !== frameNo) throw rejected('it is incomplete')
    this.#continued.release()
    if (this.#player.mismatch) throw rejected(this.#player.mismatch)
    replica.ledger.store()
    this.#storage.beginEpoch('follower')
  }
}

export function rejected(reason: string): PairError {
  return new PairError('ERR_HOTPAIR_LOAD', `the primary's log was rejected: ${reason}`)
}
