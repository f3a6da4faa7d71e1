/**
 * Sends the bytes of the primary's files to a follower, as they are and as fast as it applies them
 * (docs/PROTOCOL.md#storage). The event loop only passes them on.
 */

import { reasonOf } from '../api/errors.js'
import { waitForDisk } from '../files/timeout.js'
import type { ClockPort } from '../ports/clock.js'
import type { OutboundStream } from '../server/replication/outbound.js'
import type { Transfer, TransferMethod } from '../server/transfer/method.js'
import { millis } from '../util/branded.js'
import { type Message, writeMessage } from '../wire/message.js'
import { PacketWriter, slabBytes, slabRing } from '../wire/packet.js'
import { storageStart } from '../wire/storage-entries.js'
import type { StorageFolder } from './folder.js'
import type { LogOffset, StorageLog } from './log.js'

/** Leaves room in a slab for the packet's header. */
const messageBytes = slabBytes - 64
/** Messages that the follower may have left to apply. */
const windowMessages = 8
/** With less than this left to send, new frames queue for the follower instead of being read back. */
const lastRoundBytes = 1_048_576
/** Generous, because the next transfer is a snapshot, which pauses the primary. */
const readTimeoutMs = millis(5_000)

export interface StoredFiles {
  readonly folder: StorageFolder
  readonly log: StorageLog
}

export interface LogSource extends StoredFiles {
  readonly clock: ClockPort
  /** Makes the next write name the last delivery of every channel. */
  repeatDeliveries(): void
  /** Called with true before the first read, and with false after the last. */
  setReading(isReading: boolean): void
  /** Has these files checked for damage, which only the follower would have noticed. */
  verify(files: 'logs' | 'all'): void
}

/** Runs a `script`, which sets the cursor and may send more. The rest of the log follows it. */
export class LogFeed implements TransferMethod {
  /** The next byte of the log to send. */
  cursor: LogOffset = { no: 0, bytes: 0 }
  readonly #source: LogSource
  readonly #script: (feed: LogFeed, requestNo: number) => Promise<void> | void
  // New buffers at the speed of a disk would make V8 collect the whole heap, which pauses the primary.
  // The follower has applied the messages in a slab before its turn comes again.
  readonly #readBuffer = new Uint8Array(messageBytes)
  readonly #writer = new PacketWriter(slabBytes, slabRing(windowMessages + 1))
  #transfer: Transfer | undefined
  #unappliedMessages = 0
  #onApplied: (() => void) | undefined
  #needsBase = false
  #isCancelled = false

  constructor(
    source: LogSource,
    script: (feed: LogFeed, requestNo: number) => Promise<void> | void,
  ) {
    this.#source = source
    this.#script = script
  }

  /** The follower's own files did not lead to the frame that `begin-files` named. */
  get needsBase(): boolean {
    return this.#needsBase
  }

  start(transfer: Transfer): void {
    this.#transfer = transfer
    this.#source.setReading(true)
    this.#run(transfer)
      // The follower has confirmed a snapshot by now, but may yet reject the log.
      .then(() => this.#source.verify('logs'))
      .catch((error: unknown) => {
        this.#source.verify('all')
        const reason = `the primary's log cannot be read: ${reasonOf(error)}`
        this.#source.clock.defer(() => this.#isCancelled || transfer.failed(reason))
      })
      .finally(() => this.#source.setReading(false))
  }

  onApplied(needsBase = false): void {
    this.#needsBase ||= needsBase
    this.#unappliedMessages -= 1
    this.#onApplied?.()
  }

  cancel(): void {
    this.#isCancelled = true
    this.#onApplied?.()
  }

  /** Sends a message, and resolves when the follower has applied it. */
  async exchange(create: () => Message): Promise<void> {
    await this.#send(create)
    await this.#untilUnapplied(0)
  }

  /** Sends the log in rounds, each with what was written during the one before, until little is left. */
  async catchUp(): Promise<void> {
    for (let previous = Number.POSITIVE_INFINITY; ;) {
      const bytes = this.#bytesLeft + this.#source.log.queuedBytes
      // If the rounds stop shrinking, the primary's throttle must let the follower catch up.
      if (bytes < lastRoundBytes || bytes > 0.75 * previous) return
      previous = bytes
      await this.sendRound()
    }
  }

  /** Sends everything that is logged when it has called `before`. */
  async sendRound(before?: () => void, onProgress?: () => void): Promise<void> {
    const { folder, log } = this.#source
    const end = await this.act(() => {
      before?.()
      return log.checkpoint()
    })
    if (end === undefined) throw new Error(log.failure ?? 'it was replaced')
    while (this.cursor.no < end.no || this.cursor.bytes < end.bytes) {
      const { no, bytes: from } = this.cursor
      const segment = folder.segments.find((each) => each.no === no)
      if (segment === undefined) throw new Error('it was compacted')
      await this.sendFile(
        segment.path,
        { from, to: no === end.no ? end.bytes : segment.bytes },
        (bytes) => {
          this.cursor = { no, bytes }
          onProgress?.()
        },
      )
      if (no < end.no) this.cursor = { no: no + 1, bytes: 0 }
    }
  }

  /** Sends the blocks in a range of a file. `onSent` is given the offset that it has reached. */
  async sendFile(
    path: string,
    { from, to }: { readonly from: number; readonly to: number },
    onSent?: (at: number) => void,
  ): Promise<void> {
    const ask = this.#transfer?.requestNo ?? 0
    const opening = this.#source.folder.place.disk.open(path)
    let reading: Promise<Uint8Array> | undefined
    try {
      const reader = await this.#inTime(opening)
      for (let at = Math.max(storageStart.length, from); at < to;) {
        reading = reader.read(at, Math.min(messageBytes, to - at), this.#readBuffer)
        const bytes = await this.#inTime(reading)
        if (bytes.length === 0) throw new Error(`${path} is truncated`)
        at += bytes.length
        await this.#send(() => ({ type: 'log', ask, bytes }))
        onSent?.(at)
      }
    } finally {
      // A stalled call may return at any time, and needs the descriptor until then.
      Promise.allSettled([reading])
        .then(async () => (await opening).close())
        .catch(() => {})
    }
  }

  async #inTime<Result>(call: Promise<Result>): Promise<Result> {
    if (await waitForDisk(call, this.#source.clock, readTimeoutMs)) return call
    throw new Error('the disk is stalled')
  }

  async #run(transfer: Transfer): Promise<void> {
    await this.#script(this, transfer.requestNo)
    await this.catchUp()
    const bytes = this.#bytesLeft + this.#source.log.queuedBytes
    let outbound: OutboundStream | undefined
    const capture = () => {
      outbound = transfer.captured({ throttles: true })
      // The follower may have lost deliveries that an earlier file has.
      this.#source.repeatDeliveries()
    }
    await this.sendRound(capture, () => outbound?.setLogProgress(bytes - this.#bytesLeft, bytes))
    await this.act(() => transfer.done())
  }

  get #bytesLeft(): number {
    const later = this.#source.folder.segments.filter(({ no }) => no >= this.cursor.no)
    return later.reduce((sum, { bytes }) => sum + bytes, -this.cursor.bytes)
  }

  async #send(create: () => Message): Promise<void> {
    await this.#untilUnapplied(windowMessages - 1)
    this.#unappliedMessages += 1
    await this.act(() => {
      writeMessage(this.#writer, create())
      this.#transfer?.link.write(this.#writer.take())
    })
  }

  async #untilUnapplied(count: number): Promise<void> {
    while (this.#unappliedMessages > count && !this.#isCancelled) {
      await new Promise<void>((resolve) => {
        this.#onApplied = resolve
      })
    }
  }

  /** Calls `run` between two frames, unless the transfer is cancelled by then. */
  act<Result>(run: () => Result): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#source.clock.defer(() =>
        this.#isCancelled ? reject(new Error('cancelled')) : resolve(run()),
      )
    })
  }
}
