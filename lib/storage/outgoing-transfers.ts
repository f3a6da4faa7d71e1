/** Decides whether the primary's log or files can serve a state transfer, and lends them to it. */

import type { Replica } from '../server/replica/replica.js'
import type { Room } from '../server/replica/room.js'
import type { TransferMethod } from '../server/transfer/method.js'
import type { FilesRequest } from '../server/transfer/stored.js'
import { comparesBeforeAck, expectsEqualState } from '../server/verification/policy.js'
import type { PositionMessage } from '../wire/storage-messages.js'
import type { Compaction } from './compaction.js'
import { fileSender } from './file-transfer.js'
import type { LogFeed, LogSource } from './log-feed.js'
import { logSender, logStartFor } from './log-transfer.js'
import type { Scrubber } from './scrubber.js'

interface OutgoingParts<State> extends Omit<LogSource, 'setReading' | 'verify'> {
  readonly replica: Replica<State>
  readonly room: Room
  readonly compaction: Compaction
  readonly scrubber: Scrubber
  readonly inlineStateBytes: number | undefined
  /** Whether the log reproduces the replica. */
  isLogCurrent(): boolean
}

export class OutgoingTransfers<State> {
  readonly #parts: OutgoingParts<State>
  #comparedCount = 0

  constructor(parts: OutgoingParts<State>) {
    this.#parts = parts
  }

  /** Other code is reading the log, and must match every output. Otherwise a write has only the last. */
  get needsEachOutput(): boolean {
    return this.#comparedCount > 0
  }

  sendLog(follower: PositionMessage): TransferMethod | undefined {
    const start = logStartFor(this.#parts, this.#parts.replica, follower)
    return start?.frames === follower.logged
      ? logSender(this.#sourceFor(false), start.offset)
      : undefined
  }

  sendFiles(request: FilesRequest): TransferMethod | undefined {
    const { position, mode, knowsUncompared } = request
    const { folder, log, replica, compaction } = this.#parts
    const isWhole = log.hasWritten && log.failure === undefined && this.#parts.isLogCurrent()
    // Only a service logs the results that other code must match.
    const isCompared = comparesBeforeAck(mode) && replica.machine.traits.logsResults
    if (folder.hasDamage || !isWhole || (!expectsEqualState(mode) && !isCompared)) return undefined
    const { canReplay } = compaction
    if (isCompared && !canReplay && !this.#prefersOldFiles(request)) return undefined
    if (!this.#isLarge(request.stateBytes)) return undefined
    if (isCompared && !canReplay) request.onOldFiles?.()
    return fileSender(this.#sourceFor(isCompared), {
      epochs: () => {
        const { epochs } = replica.epochHistory
        return knowsUncompared ? epochs : epochs.map(({ isUncompared: _, ...start }) => start)
      },
      cut: position && logStartFor(this.#parts, replica, position),
      refresh: isCompared && canReplay ? (act) => this.#refresh(act, request) : undefined,
    })
  }

  /** One call can make a small state large, and leave the log short. */
  #isLarge(lastBytes: number): boolean {
    const { folder, room, inlineStateBytes = Number.POSITIVE_INFINITY } = this.#parts
    const knownBytes = Number.isFinite(lastBytes) ? lastBytes : folder.bytes
    return knownBytes > inlineStateBytes || room.isStateLargerThan(inlineStateBytes)
  }

  /** Other code repeats as few frames as possible, because each is one that it may answer differently. */
  async #refresh(act: LogFeed['act'], request: FilesRequest): Promise<void> {
    try {
      await this.#parts.compaction.refresh(act)
    } catch (error) {
      if (!(await act(() => this.#prefersOldFiles(request)))) throw error
      request.onOldFiles?.()
    }
  }

  /** Without a recent snapshot file, the other way is a snapshot from memory, which may not fit. */
  #prefersOldFiles({ onOldFiles, stateBytes }: FilesRequest): boolean {
    const { room } = this.#parts
    if (onOldFiles === undefined) return false
    return room.mayHaveHiddenLimit || room.prepareTransfer(stateBytes) !== undefined
  }

  #sourceFor(logsEachOutput: boolean): LogSource {
    const { folder, log, clock, compaction, scrubber, repeatDeliveries } = this.#parts
    return {
      folder,
      log,
      clock,
      repeatDeliveries,
      verify: (files) => scrubber.hurry(files),
      setReading: (isReading) => {
        compaction.readers += isReading ? 1 : -1
        if (logsEachOutput) this.#comparedCount += isReading ? 1 : -1
      },
    }
  }
}
