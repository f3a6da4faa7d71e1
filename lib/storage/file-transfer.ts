/**
 * Gives a follower a new state from the primary's snapshot file and log, so that the primary never
 * serializes its own (docs/PROTOCOL.md#storage).
 *
 * That snapshot is old, perhaps older than the follower's state. The follower therefore builds a
 * second replica, and keeps its own files until that one has caught up. If only the end of
 * its log differs from the primary's, the second replica starts from its own files, without that end.
 */

import { PairError } from '../api/errors.js'
import type { ClockPort } from '../ports/clock.js'
import type { StoragePlace } from '../ports/storage.js'
import { turnMs } from '../server/input/flow-control.js'
import type { EpochStart } from '../server/replica/epoch-history.js'
import type { Replica } from '../server/replica/replica.js'
import type { SpareReplica } from '../server/server.js'
import type { TransferMethod } from '../server/transfer/method.js'
import { type IncomingFiles, ResultsDiffer } from '../server/transfer/stored.js'
import { expectsEqualState, type VerificationMode } from '../server/verification/policy.js'
import type { BlockReader } from '../wire/read-journal.js'
import { type LogPosition, type StorageEntry, storageBlocks } from '../wire/storage-entries.js'
import type { BeginFilesMessage, EndLogMessage } from '../wire/storage-messages.js'
import { decodeLoggedSlice } from '../wire/verification.js'
import { ContinuedLog } from './continued-log.js'
import { StorageFolder } from './folder.js'
import { LogFeed, type LogSource } from './log-feed.js'
import { type LogStart, rejected } from './log-transfer.js'
import { captureSnapshot, LogPlayer } from './player.js'
import type { StateSnapshot } from './snapshot-file.js'

interface FileSenderOptions {
  readonly epochs: () => readonly EpochStart[]
  /** Where the log continues the follower's own files, if it does. */
  readonly cut: LogStart | undefined
  /** Makes the snapshot recent. Rejects if it cannot. */
  readonly refresh: ((act: LogFeed['act']) => Promise<void>) | undefined
}

export function fileSender(
  source: LogSource,
  { epochs, cut, refresh }: FileSenderOptions,
): TransferMethod {
  return new LogFeed(source, async (feed, ask) => {
    await refresh?.((run) => feed.act(run))
    await feed.exchange(() => ({ type: 'begin-files', ask, cut: cut?.frames, epochs: epochs() }))
    const { snapshot } = source.folder
    if (cut && !feed.needsBase) feed.cursor = cut.offset
    else if (snapshot) {
      feed.cursor = { no: snapshot.no, bytes: 0 }
      await feed.sendFile(snapshot.path, { from: 0, to: snapshot.bytes })
    }
    await feed.sendRound()
    await feed.catchUp()
    // The follower serializes its new state before the primary starts to queue frames for it.
    await feed.exchange(() => ({ type: 'files', ask, step: 'save' }))
  })
}

/** What the follower's disk gets in place of its files. */
export interface ReceivedFiles {
  readonly snapshot: StateSnapshot
  readonly end: LogPosition
  /** The entries that follow the snapshot. */
  readonly rest: readonly StorageEntry[]
}

interface FileReceiverOptions<State> {
  readonly place: StoragePlace
  readonly clock: ClockPort
  readonly spare: SpareReplica<State>
  readonly mode: VerificationMode
  readonly maxStateBytes: number
  readonly store: (files: ReceivedFiles, keepsFiles: boolean) => void
}

const loggedTypes: readonly StorageEntry['type'][] = ['input', 'epoch', 'sent', 'renumber', 'part']

export class FileReceiver<State> implements IncomingFiles<State> {
  readonly #options: FileReceiverOptions<State>
  readonly #replica: Replica<State>
  readonly #player: LogPlayer<State>
  readonly #blocks: BlockReader<StorageEntry>
  readonly #begin: BeginFilesMessage
  /** Set if the second replica has started from the follower's own files. */
  #continued: ContinuedLog | undefined
  #saved: (ReceivedFiles & { readonly rest: StorageEntry[] }) | undefined
  #isClosed = false

  constructor(options: FileReceiverOptions<State>, begin: BeginFilesMessage) {
    this.#options = options
    this.#begin = begin
    this.#replica = options.spare.replica
    this.#player = this.#createPlayer()
    this.#blocks = storageBlocks(options.place.crc32c, 0)
  }

  async readOwnFiles(): Promise<boolean> {
    const { cut, epochs } = this.#begin
    const replica = this.#replica
    if (cut === undefined) return false
    const isExact = await this.#replayOwnFiles(cut).catch(() => false)
    const isShared = epochs.some(({ epoch }) => epoch === replica.epoch)
    if (!isExact || !isShared || replica.frames !== cut) return false
    this.#continued = new ContinuedLog(replica, (entry) => this.#apply(entry))
    return true
  }

  /** Resolves with whether the files have a frame after `cut`, and gave their logged results before it. */
  async #replayOwnFiles(cut: number): Promise<boolean> {
    const { place, clock } = this.#options
    const [folder, player] = [new StorageFolder(place), this.#createPlayer()]
    await folder.open()
    let turnStartedAt = clock.now()
    for await (const { entries } of folder.read()) {
      if (clock.now() - turnStartedAt >= turnMs) {
        await new Promise<void>((resolve) => clock.nextTurn(resolve))
        turnStartedAt = clock.now()
      }
      if (this.#isClosed) return false
      const end = entries.findIndex((entry) => entry.type === 'input' && entry.position > cut)
      this.#inOneBlock(() => {
        for (const entry of end < 0 ? entries : entries.slice(0, end)) player.apply(entry)
      })
      if (end >= 0) return player.difference === undefined && player.mismatch === undefined
    }
    return false
  }

  push(bytes: Uint8Array, beforeSnapshot: (snapshotBytes: number) => void): void {
    const [blocks, player] = [this.#blocks, this.#player]
    blocks.push(new Uint8Array(bytes))
    this.#inOneBlock(() => {
      for (let block = blocks.next(); block; block = blocks.next()) {
        for (const entry of block.entries) {
          if (this.#continued) this.#continued.push(entry)
          else this.#apply(entry)
          if (entry.type === 'begin') beforeSnapshot(entry.snapshotBytes)
        }
      }
    })
    if (blocks.isDamaged) throw rejected('it is damaged')
    const { difference, mismatch } = player
    if (!expectsEqualState(this.#options.mode) && (difference || mismatch)) {
      const frameNo = (difference?.position ?? this.#replica.frames) - this.#replica.formerFrames
      throw new ResultsDiffer(
        difference ? `${difference.text} in frame ${frameNo}` : `an output up to frame ${frameNo}`,
        frameNo,
      )
    }
    if (difference) throw rejected(`${difference.text} differs from the logged one`)
    if (mismatch !== undefined) throw rejected(mismatch)
    if (this.#continued && player.isAltered) throw rejected('another version has written it')
  }

  #apply(entry: StorageEntry): void {
    const { mode, maxStateBytes } = this.#options
    // It describes the primary's state, which other code need not share.
    if (entry.type === 'part' && this.#saved && decodeLoggedSlice(entry.bytes)) return
    if (entry.type === 'begin' && entry.snapshotBytes > maxStateBytes) {
      throw rejected(`its snapshot exceeds limits.stateBytes (${maxStateBytes})`)
    }
    // The follower's own files may have left a state, and the heap need not hold a third.
    if (entry.type === 'begin') this.#replica.release()
    const own =
      entry.type === 'input' && !expectsEqualState(mode) ? { ...entry, isMixed: true } : entry
    this.#player.apply(own)
    if (loggedTypes.includes(own.type)) this.#saved?.rest.push(own)
  }

  save(): void {
    const replica = this.#replica
    if (replica.current === undefined) throw rejected('it is incomplete')
    this.#continued?.release()
    replica.learnCauses(this.#begin.epochs)
    replica.ledger.store()
    const { epoch, frameEpoch, frames } = replica
    this.#inOneBlock(() => {
      this.#saved = {
        snapshot: captureSnapshot(replica),
        end: { epoch, frameEpoch, frames },
        rest: [],
      }
    })
  }

  end({ epoch, frameNo }: EndLogMessage): Replica<State> {
    const replica = this.#replica
    const isComplete = this.#saved && replica.epoch === epoch && replica.frameNo === frameNo
    if (!isComplete) throw rejected('it is incomplete')
    replica.ledger.store()
    return replica
  }

  store(keepsFiles: boolean): void {
    if (this.#saved === undefined)
      throw new PairError('ERR_HOTPAIR_INVARIANT', 'no state was saved')
    this.#options.store(this.#saved, keepsFiles)
  }

  close(): void {
    this.#isClosed = true
    this.#options.spare.close()
  }

  #createPlayer(): LogPlayer<State> {
    const { settings } = this.#options.place.head
    // With a handler for differences, the player takes the frames of another version.
    return new LogPlayer(this.#replica, { settings, onDifference: () => {} })
  }

  #inOneBlock(run: () => void): void {
    const { clock, spare } = this.#options
    const startedAt = clock.now()
    this.#replica.runBlocking(run)
    this.#replica.sources.computeChecksums()
    spare.onBlocked(clock.now() - startedAt)
  }
}
