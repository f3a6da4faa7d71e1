/**
 * The receiving side of a simulated native link (docs/PROTOCOL.md#the-native-link). During a delegation its thread
 * reads the socket, even if the event loop is blocked or slow. Otherwise the event loop does.
 */

import type { AckDelegation, Acknowledged, Acknowledger } from '../ports/peer.js'
import { millis } from '../util/branded.js'
import { Deque } from '../util/deque.js'
import { maxPacketBytes } from '../wire/limits.js'
import { writeMessage } from '../wire/message.js'
import { PacketWriter, packetHeaderBytes } from '../wire/packet.js'
import { AckRules } from './ack-rules.js'
import type { VirtualClock } from './clock.js'
import type { SimProcess } from './process.js'

const maxDelayMs = 2
const hurryMs = 20
const maxQueuedBytes = 16 * 1_048_576
/** Stands for the size of the event loop's buffer. A run must not depend on a snapshot's length. */
const packetsPerRead = 256

interface LinkThreadParts {
  readonly clock: VirtualClock
  readonly random: () => number
  readonly process: SimProcess
  send(bytes: Uint8Array): void
  /** Passes one packet, with its header, to the member. */
  deliver(packet: Uint8Array): void
}

export class SimLinkThread implements Acknowledger {
  readonly #parts: LinkThreadParts
  readonly #rules = new AckRules()
  readonly #writer = new PacketWriter(maxPacketBytes)
  /** The peer's writes that are still in the kernel. */
  readonly #socket = new Deque<{ readonly bytes: Uint8Array; readonly onRead: () => void }>()
  readonly #queue = new Deque<Uint8Array>()
  #queuedBytes = 0
  /** The position of the first packet in `#queue`. */
  #taken = 0
  #hurriedUntil = 0
  #isDelaying = false
  #isLoopWoken = false
  #isDelivering = false
  #isRetired = false

  constructor(parts: LinkThreadParts) {
    this.#parts = parts
  }

  get answeredAsk(): number {
    return this.#rules.answeredAsk
  }

  get hasUnread(): boolean {
    return this.#queue.length > 0 || this.#socket.length > 0
  }

  delegate(delegation: AckDelegation): number | undefined {
    const rules = this.#rules
    if (this.#isRetired) return undefined
    // The rest of a turn that has blocked runs early, and the thread would overtake its writes.
    const isEarly = !this.#parts.process.isRunning && !rules.isDelegated
    if (!this.#isDelivering && !isEarly) {
      rules.delegate(delegation, this.#taken, this.#queue)
      this.#work()
    }
    return rules.isDelegated ? rules.acked.frameNo : undefined
  }

  revoke(): Acknowledged {
    this.#rules.revoke()
    this.#deliverAcknowledged()
    this.#wakeLoop()
    return this.#rules.acked
  }

  collect(): void {
    if (!this.#isDelivering) this.#deliverAcknowledged()
    this.hurry()
  }

  #deliverAcknowledged(): void {
    while (this.#queue.length > 0 && this.#taken < this.#rules.ackedPosition) this.#deliverNext()
  }

  hurry(): void {
    if (!this.#rules.isDelegated) return
    this.#hurriedUntil = this.#parts.clock.now() + hurryMs
    // The caller may be inside `write`, where no callback may run.
    if (this.hasUnread) this.#parts.clock.nextTurn(() => this.#wakeLoop())
  }

  /** `bytes` are whole packets. */
  arrive(bytes: Uint8Array, onRead: () => void): void {
    this.#socket.push({ bytes, onRead })
    if (this.#rules.isDelegated) this.#work()
    else this.#parts.process.act(() => this.#read())
  }

  /** Revokes, and refuses every later delegation. */
  retire(): void {
    this.#isRetired = true
    this.revoke()
  }

  /** Retires, and delivers everything that has arrived. */
  readOut(): void {
    this.retire()
    while (this.hasUnread) this.#read()
  }

  /** Retires without delivering anything. */
  discard(): void {
    this.#queue.clear()
    this.#queuedBytes = 0
    this.#socket.clear()
    this.retire()
  }

  readonly #work = (): void => {
    const { clock, random, process, send } = this.#parts
    if (!process.isAlive || !this.#rules.isDelegated) return
    if (process.isStopped) return process.onWake(this.#work)
    while (this.#socket.length > 0 && this.#queuedBytes < maxQueuedBytes) this.#receiveNext()
    for (const reply of this.#rules.takeReplies()) writeMessage(this.#writer, reply)
    if (this.#writer.byteLength > 0) send(this.#writer.take())
    if (this.#rules.needsRenewal || clock.now() < this.#hurriedUntil) return this.#wakeLoop()
    if (this.#isDelaying || this.#isLoopWoken || !this.hasUnread) return
    this.#isDelaying = true
    clock.setTimer(millis(random() * maxDelayMs), () => {
      this.#isDelaying = false
      this.#wakeLoop()
    })
  }

  #receiveNext(): void {
    const piece = this.#socket.shift()
    if (piece === undefined) return
    const { buffer, byteOffset, length } = piece.bytes
    const view = new DataView(buffer, byteOffset, length)
    for (let at = 0; at < length;) {
      const size = packetHeaderBytes + view.getUint32(at, true)
      const packet = new Uint8Array(buffer, byteOffset + at, size)
      this.#queue.push(packet)
      this.#rules.follow(packet)
      at += size
    }
    this.#queuedBytes += length
    piece.onRead()
  }

  #wakeLoop(): void {
    if (this.#isLoopWoken || !this.hasUnread) return
    const { clock, random, process } = this.#parts
    const enqueue = (run: () => void) => clock.nextTurn(() => process.act(run))
    const read = () => {
      this.#isLoopWoken = false
      this.#read()
      this.#wakeLoop()
    }
    this.#isLoopWoken = true
    // An event loop that resumes may handle later events, such as a verdict, before this one.
    enqueue(!process.isRunning && random() < 0.5 ? () => enqueue(read) : read)
  }

  #read(): void {
    if (!this.#rules.isDelegated) this.#receiveNext()
    else if (this.#socket.length > 0) this.#work()
    const limit = this.#rules.isDelegated ? packetsPerRead : Number.POSITIVE_INFINITY
    for (let count = 0; count < limit && this.#queue.length > 0; count += 1) this.#deliverNext()
  }

  #deliverNext(): void {
    const packet = this.#queue.shift()
    if (packet === undefined) return
    const wasDelivering = this.#isDelivering
    this.#queuedBytes -= packet.length
    this.#taken += packet.length
    this.#isDelivering = true
    this.#parts.deliver(packet)
    this.#isDelivering = wasDelivering
  }
}
