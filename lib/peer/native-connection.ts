/**
 * A link's connection that the addon carries. Each callback from there brings one batch of whole
 * packets in a fixed buffer. Writes reach the kernel at once, and only what it refuses waits here.
 */

import { getSystemErrorName } from 'node:util'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { LinkHandle, LinkRequest, OpenLink } from '../ports/link.js'
import type { AckDelegation, Acknowledged, Acknowledger } from '../ports/peer.js'
import { Deque } from '../util/deque.js'
import type { Address } from '../util/net.js'
import { streamTypes } from '../wire/message.js'
import { lengthAt, packetHeaderBytes } from '../wire/packet.js'
import { type Connection, lingerMs, type PacketReceiver, teardownDelayMs } from './connection.js'

/** The most for one turn of the event loop. Pages that no batch reaches cost no memory. */
const batchBytes = 1_048_576

/** The negative results of `LinkHandle.read`. */
const ends = { closed: -1, tlsFailed: -2, emptyPacket: -3, longPacket: -4 } as const

export interface NativeConnectionOptions extends Omit<LinkRequest, 'onReady' | 'streamTypes'> {
  readonly remote: Address
  readonly clock: ClockPort
}

export class NativeConnection implements Connection, Acknowledger {
  readonly remote: Address
  readonly acknowledger: Acknowledger = this
  readonly isInsidePacket = false
  /** Resolves when the socket is closed. */
  readonly closed: Promise<void>
  receiver: PacketReceiver
  readonly #handle: LinkHandle
  readonly #clock: ClockPort
  /** Only an open connection makes callbacks. */
  #state: 'open' | 'finishing' | 'destroyed' | 'closed' = 'open'
  #closeTimer: Timer | undefined
  #onClosed: () => void = () => {}

  readonly #buffer = new Uint8Array(batchBytes)
  /** The packets from `#at` to `#end` are read, but not delivered. */
  #batch = this.#buffer
  #batchMemory = this.#buffer.buffer
  #at = 0
  #end = 0
  #deliveredBytes = 0
  /** The calls of `receiver.body` in progress. `revoke` can nest them. */
  #depth = 0

  /** Writes that the kernel has not taken in full. The addon has `#takenBytes` of the first. */
  readonly #writes = new Deque<Uint8Array>()
  #takenBytes = 0
  #bufferedBytes = 0

  readonly #numbers = new Float64Array(9)
  #isDelegated = false
  #acked = { frameNo: 0, progressNo: 0 }
  /** The input that `#acked` covers, as of the last revocation. */
  #ackedBytes = 0

  /** Throws as `open` does. */
  constructor(open: OpenLink, options: NativeConnectionOptions, receiver: PacketReceiver) {
    this.remote = options.remote
    this.receiver = receiver
    this.#clock = options.clock
    this.#handle = open({ ...options, streamTypes, onReady: this.#onReady })
    this.closed = new Promise((resolve) => {
      this.#onClosed = resolve
    })
    // The first system error builds a table of all their names.
    getSystemErrorName(-1)
  }

  // Writing

  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  get hasCopiedWrites(): boolean {
    return this.#writes.length === 0
  }

  get willDrain(): boolean {
    return this.#writes.length > 0
  }

  write(bytes: Uint8Array): void {
    if (this.#state !== 'open') return
    if (this.#writes.length === 0) {
      const taken = this.#handle.write(bytes)
      if (taken < 0) return
      this.#takenBytes = taken
    }
    this.#writes.push(bytes)
    this.#bufferedBytes += bytes.length
  }

  #flush(): void {
    for (let bytes = this.#writes.first; bytes !== undefined; bytes = this.#writes.first) {
      const taken = this.#handle.write(bytes.subarray(this.#takenBytes))
      this.#takenBytes = taken < 0 ? 0 : this.#takenBytes + taken
      if (taken >= 0) return
      this.#writes.shift()
      this.#bufferedBytes -= bytes.length
    }
    if (this.#state === 'open') this.receiver.drained()
    else this.#handle.endOutput()
  }

  // Reading

  readonly #onReady = (): void => {
    if (this.#state === 'closed') return
    this.#deliver(Number.POSITIVE_INFINITY)
    const result = this.#read()
    if (result < 0) return this.#onEnd(result)
    this.#deliver(Number.POSITIVE_INFINITY)
    if (this.#writes.length > 0) this.#flush()
  }

  /** Replaces the batch. Returns its size, or one of `ends`. */
  #read(): number {
    if (this.#state === 'closed') return 0
    // The body of an outer call must stay valid.
    let batch = this.#depth === 0 ? this.#buffer : new Uint8Array(batchBytes)
    let result = this.#handle.read(batch)
    if (result > batch.length) {
      batch = new Uint8Array(result)
      result = this.#handle.read(batch)
    }
    // The getter is slow.
    if (batch !== this.#batch) this.#batchMemory = batch.buffer
    this.#batch = batch
    this.#at = 0
    this.#end = Math.max(0, result)
    return result
  }

  /** Delivers the batch, but no more than up to `position` of the whole input. */
  #deliver(position: number): void {
    while (this.#at < this.#end && this.#state === 'open' && this.#deliveredBytes < position) {
      const length = lengthAt(this.#batch, this.#at)
      const body = new Uint8Array(this.#batchMemory, this.#at + packetHeaderBytes, length)
      this.#at += packetHeaderBytes + length
      this.#deliveredBytes += packetHeaderBytes + length
      this.#depth += 1
      try {
        this.receiver.body(body)
      } finally {
        this.#depth -= 1
      }
    }
  }

  whenQuiet(done: () => void): void {
    const deliveredBytes = this.#deliveredBytes
    const check = () => {
      if (this.#state === 'open') this.#onReady()
      if (this.#deliveredBytes === deliveredBytes) done()
      else this.whenQuiet(done)
    }
    this.#clock.nextTurn(() => this.#clock.nextTurn(check))
  }

  #onEnd(end: number): void {
    if (this.#state === 'finishing') this.#close()
    if (this.#state !== 'open') return
    if (end === ends.emptyPacket) return this.receiver.fault('empty')
    if (end === ends.longPacket) return this.receiver.fault('too-long')
    const errno = this.#handle.errno()
    this.destroy()
    if (end === ends.tlsFailed) this.receiver.ended('TLS failed')
    else if (errno === 0) this.receiver.ended('the remote end closed the connection')
    else this.receiver.ended(`the connection failed with ${getSystemErrorName(-errno)}`)
  }

  // The acknowledging thread

  delegate(delegation: AckDelegation): number | undefined {
    if (this.#state !== 'open') return undefined
    // The thread continues from the end of the batch, which the caller has not reached.
    if (this.#depth > 0 || this.#at < this.#end)
      return this.#isDelegated ? delegation.acked.frameNo : undefined
    const numbers = this.#numbers
    numbers[0] = delegation.epoch
    numbers[1] = delegation.received
    numbers[2] = delegation.processed
    numbers[3] = delegation.progressNo
    numbers[4] = delegation.awaitedProgressNo
    numbers[5] = delegation.acked.frameNo
    numbers[6] = delegation.acked.progressNo
    numbers[7] = delegation.maxFrameNo
    numbers[8] = delegation.roomBytes
    const frameNo = this.#handle.delegate(numbers)
    this.#isDelegated = frameNo >= 0
    return this.#isDelegated ? frameNo : undefined
  }

  revoke(): Acknowledged {
    this.#stopAcknowledging()
    this.#readUpTo(this.#ackedBytes)
    return this.#acked
  }

  #readUpTo(position: number): void {
    while (this.#state === 'open' && this.#deliveredBytes < position) {
      if (this.#at === this.#end && this.#read() <= 0) break
      this.#deliver(position)
      if (this.#at < this.#end) this.#clock.nextTurn(this.#onReady)
    }
  }

  #stopAcknowledging(): void {
    if (!this.#isDelegated) return
    this.#isDelegated = false
    this.#ackedBytes = this.#handle.revoke(this.#numbers)
    this.#acked = { frameNo: this.#numbers[0] ?? 0, progressNo: this.#numbers[1] ?? 0 }
  }

  collect(): void {
    if (!this.#isDelegated) return
    const ackedBytes = this.#handle.hurry()
    if (this.#depth === 0) this.#readUpTo(ackedBytes)
  }

  get answeredAsk(): number {
    return this.#state === 'closed' ? 0 : this.#handle.answeredAsk()
  }

  // Closing

  /** Reading continues, because closing with unread data would make the kernel drop unsent data. */
  finish(): void {
    if (this.#state !== 'open') return
    this.#stopAcknowledging()
    this.#state = 'finishing'
    this.#closeTimer = this.#clock.setTimer(lingerMs, () => this.#close())
    this.#flush()
  }

  destroy(): void {
    if (this.#state !== 'open') return
    this.#stopAcknowledging()
    this.#state = 'destroyed'
    this.#closeTimer = this.#clock.setTimer(teardownDelayMs, () => this.#close())
  }

  completeTeardown(): void {
    if (this.#state === 'destroyed') this.#close()
  }

  #close(): void {
    this.#state = 'closed'
    this.#closeTimer?.clear()
    this.#writes.clear()
    this.#handle.close()
    this.#onClosed()
  }
}
