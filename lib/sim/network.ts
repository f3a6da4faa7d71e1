/**
 * The simulated network: `SimNet` carries heartbeats as datagrams, `SimLink` is a TCP connection,
 * and `SimSides` opens the side connections that transfer a shared state.
 */

import type { PeerHello, PeerLink, SideRequest } from '../ports/peer.js'
import type { SideHandlers, SideStream } from '../ports/region.js'
import { type MemberId, type Millis, millis } from '../util/branded.js'
import type { VirtualClock } from './clock.js'
import { SimLinkThread } from './link-thread.js'
import type { SimProcess } from './process.js'

/** How long a request for a side connection waits for the peer's matching request. */
const sideTimeoutMs = millis(5_000)

interface SimNetOptions {
  readonly clock: VirtualClock
  /** Returns a number in [0, 1). */
  readonly random: () => number
  /** One-way delay, drawn for each packet, so packets can be reordered. */
  readonly delay: () => Millis
  /** The probabilities that a packet is lost, and that it is duplicated. */
  readonly loss: number
  readonly duplicates: number
  /**
   * The maximum of consecutive losses in one direction. Losing a whole window of heartbeats is a
   * partition, which a test must inject explicitly.
   */
  readonly maxLostInRow: number
}

/** Carries heartbeats, with delay, loss, duplication, reordering and one-way partitions. */
export class SimNet {
  readonly #options: SimNetOptions
  readonly #cut = new Set<MemberId>()
  /** The arrival time of the last burst, which later packets must not overtake. */
  readonly #notBefore: Record<MemberId, number> = { a: 0, b: 0 }
  readonly #lostInRow: Record<MemberId, number> = { a: 0, b: 0 }

  constructor(options: SimNetOptions) {
    this.#options = options
  }

  isCutFrom(from: MemberId): boolean {
    return this.#cut.has(from)
  }

  get isConnected(): boolean {
    return this.#cut.size === 0
  }

  cutFrom(from: MemberId): void {
    this.#cut.add(from)
  }

  heal(from: MemberId): void {
    this.#cut.delete(from)
  }

  /**
   * Sends a burst of packets. Each of `arrivals` is called when its packet arrives: once, twice or
   * never. The packets share one delay. Later packets do not overtake a burst of several, because
   * on a real network one of the paths preserves the order.
   */
  carry(from: MemberId, ...arrivals: readonly (() => void)[]): void {
    const { random, duplicates } = this.#options
    if (this.#cut.has(from)) return
    const surviving = arrivals.filter(() => !this.#isLost(from))
    if (surviving.length === 0) return
    this.#send(from, surviving)
    if (duplicates > 0 && random() < duplicates) this.#send(from, surviving)
  }

  #isLost(from: MemberId): boolean {
    const { random, loss, maxLostInRow } = this.#options
    const isLost = loss > 0 && random() < loss && this.#lostInRow[from] < maxLostInRow
    this.#lostInRow[from] = isLost ? this.#lostInRow[from] + 1 : 0
    return isLost
  }

  #send(from: MemberId, arrivals: readonly (() => void)[]): void {
    const { clock, delay } = this.#options
    const now = clock.now()
    const delayMs = millis(Math.max(delay(), this.#notBefore[from] - now))
    if (arrivals.length > 1) this.#notBefore[from] = now + delayMs
    clock.setQuietTimer(delayMs, () => {
      if (!this.#cut.has(from)) for (const arrive of arrivals) arrive()
    })
  }
}

/** The process at one end of a connection. */
export interface SimEndOwner {
  readonly hello: PeerHello
  /** The process that runs the link's thread, if this end supports the native link. */
  readonly threadHost?: SimProcess | undefined
  /** See `SimProcess.act`. */
  act(run: () => void): void
  linkUp(link: PeerLink): void
  /** Returns false on a protocol violation, which closes the connection. */
  arrive(link: PeerLink, bytes: Uint8Array): boolean
  drained(link: PeerLink): void
  linkDown(link: PeerLink, reason: string): void
}

interface SimLinkOptions {
  readonly clock: VirtualClock
  readonly random: () => number
  /** One-way delay, drawn for each write. Order is still preserved. */
  readonly delay: () => Millis
  /**
   * The transmission time of each write, regardless of its length. Snapshots of equal states can
   * differ in length, because `v8.serialize` writes a number in its current internal
   * representation, and a run must not depend on that.
   */
  readonly pieceMs: number
  /** `write` returns false when more than this many writes are unread at the other end. */
  readonly highWaterPieces: number
}

/**
 * A TCP connection: ordered bytes, delay and backpressure.
 *
 * Data written before a process dies still arrives, or is lost in a reset. Each end notices a
 * broken connection at its own time. Events for a stopped or blocked process wait until it resumes.
 */
export class SimLink {
  readonly #options: SimLinkOptions
  readonly #ends: readonly [End, End]
  #isCut = false
  readonly sides: SimSides
  /** Per direction, the deliveries waiting for a partition to heal. Undefined without one. */
  readonly #heldBack: [(() => void)[] | undefined, (() => void)[] | undefined] = [
    undefined,
    undefined,
  ]
  /** Per direction, the time after which arriving bytes are lost. */
  readonly #lostAfter: [number, number] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]

  constructor(one: SimEndOwner, other: SimEndOwner, options: SimLinkOptions) {
    this.#options = options
    this.sides = new SimSides(options)
    const first = new End(this, 0, one, other.hello)
    const second = new End(this, 1, other, one.hello)
    this.#ends = [first, second]
    if (one.threadHost && other.threadHost) {
      first.addThread(one.threadHost, options)
      second.addThread(other.threadHost, options)
    }
    // The accepting end opens first, and its data arrives only after the other end has opened.
    const secondAfter = options.delay()
    this.#later(() => one.act(() => first.open()))
    this.#later(() => other.act(() => second.open()), secondAfter)
    first.lastArrival = options.clock.now() + secondAfter
  }

  get isOver(): boolean {
    return this.#ends.every(({ isOver }) => isOver)
  }

  /** Delays everything from `from` until `letThrough`, as TCP retransmission would. */
  holdBack(from: MemberId): void {
    this.sides.holdBack(from)
    const end = this.#endFrom(from)
    if (end) this.#heldBack[end.index] ??= []
  }

  letThrough(from: MemberId): void {
    this.sides.letThrough(from)
    const end = this.#endFrom(from)
    if (end === undefined) return
    const waiting = this.#heldBack[end.index] ?? []
    this.#heldBack[end.index] = undefined
    for (const run of waiting) run()
  }

  /** Resets the connection. Each end notices after its own delay. */
  cut(): void {
    if (this.#isCut) return
    this.#isCut = true
    this.sides.cut()
    const { clock, random, delay } = this.#options
    for (const end of this.#ends) {
      const noticedAfter = random() * 3 * delay()
      // Data in flight is either all lost, or keeps arriving until this end notices.
      const isLost = random() < 0.5
      this.#lostAfter[1 - end.index] = clock.now() + (isLost ? 0 : noticedAfter)
      this.#later(() => end.remoteEnded('the connection was reset'), noticedAfter)
    }
  }

  /** `owner` has exited. Its last bytes arrive or are lost in a reset, then the peer sees EOF. */
  ownerExited(owner: SimEndOwner): void {
    this.sides.ownerExited(owner)
    const end = this.#ends.find((one) => one.owner === owner)
    if (end === undefined) return
    const { clock, random } = this.#options
    const isReset = random() < 0.3
    end.die()
    const lastArrival = isReset ? clock.now() + random() : end.lastArrival
    this.#lostAfter[end.index] = Math.min(this.#lostAfter[end.index], lastArrival)
    const after = isReset ? random() : Math.max(0, end.lastArrival - clock.now())
    const other = this.otherOf(end)
    this.#later(
      () => this.#cross(end, () => other.remoteEnded('the peer has exited')),
      after + random(),
    )
  }

  otherOf(end: End): End {
    return this.#ends[end.index === 0 ? 1 : 0]
  }

  /** Sends `bytes` from `end`, and calls `arrived` once the other end has read them. */
  carry(end: End, bytes: Uint8Array, arrived: () => void): void {
    const { clock, delay, pieceMs } = this.#options
    const now = clock.now()
    end.leftAt = Math.max(now, end.leftAt) + pieceMs
    const arrival = Math.max(end.lastArrival, end.leftAt + delay())
    end.lastArrival = arrival
    if (now >= (this.#lostAfter[end.index] ?? 0)) return
    const other = this.otherOf(end)
    clock.setTimer(millis(arrival - now), () => {
      if (arrival > (this.#lostAfter[end.index] ?? 0)) return
      this.#cross(end, () => other.arrive(bytes, arrived))
    })
  }

  /** `end` has closed: its data is flushed, then the peer sees EOF. */
  closedBy(end: End): void {
    const after = Math.max(0, end.lastArrival - this.#options.clock.now())
    const other = this.otherOf(end)
    this.#later(
      () => this.#cross(end, () => other.remoteEnded('the peer closed the connection')),
      after + this.#options.delay(),
    )
  }

  nextTurn(run: () => void): void {
    this.#options.clock.nextTurn(run)
  }

  get highWaterPieces(): number {
    return this.#options.highWaterPieces
  }

  #endFrom(from: MemberId): End | undefined {
    return this.#ends.find(({ owner }) => owner.hello.member === from)
  }

  /** Runs a delivery from `end` now, or when the partition heals. */
  #cross(end: End, run: () => void): void {
    const waiting = this.#heldBack[end.index]
    if (waiting) waiting.push(run)
    else run()
  }

  #later(run: () => void, after = 0): void {
    this.#options.clock.setTimer(millis(after), run)
  }
}

class End implements PeerLink {
  readonly address = 'simulated'
  readonly hello: PeerHello
  readonly owner: SimEndOwner
  readonly index: 0 | 1
  readonly #link: SimLink
  acknowledger: SimLinkThread | undefined
  /** When the last byte written so far leaves, and when it arrives. */
  leftAt = 0
  lastArrival = 0
  #bufferedBytes = 0
  #pieces = 0
  #isFull = false
  #hasEnded = false
  #state: 'opening' | 'up' | 'silent' | 'over' = 'opening'

  constructor(link: SimLink, index: 0 | 1, owner: SimEndOwner, hello: PeerHello) {
    this.#link = link
    this.index = index
    this.owner = owner
    this.hello = hello
  }

  get isOver(): boolean {
    return this.#state === 'over'
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  addThread(process: SimProcess, { clock, random }: SimLinkOptions): void {
    this.acknowledger = new SimLinkThread({
      ...{ clock, random, process },
      send: (bytes) => this.#link.carry(this, bytes, () => {}),
      deliver: (packet) => this.#read(packet),
    })
  }

  open(): void {
    if (this.#state !== 'opening') return
    this.#state = 'up'
    this.owner.linkUp(this)
  }

  write(bytes: Uint8Array): boolean {
    if (this.#state !== 'up') return true
    this.acknowledger?.hurry()
    this.#pieces += 1
    this.#bufferedBytes += bytes.length
    this.#link.carry(this, bytes, () => this.owner.act(() => this.#release(bytes.length)))
    if (this.#pieces > this.#link.highWaterPieces) this.#isFull = true
    return !this.#isFull
  }

  readOut(): Promise<void> {
    if (this.#state === 'up') this.#state = 'silent'
    this.acknowledger?.retire()
    return new Promise((resolve) => {
      this.#link.nextTurn(() =>
        this.owner.act(() => {
          this.acknowledger?.readOut()
          // As with a real link, the takeover precedes the report that a dead peer's link is down.
          if (!this.#hasEnded) this.close('read out')
          resolve()
        }),
      )
    })
  }

  openSide(request: SideRequest): () => void {
    return this.#link.sides.request(this.index, this.owner, request)
  }

  /** The connection has ended remotely, and its last bytes have arrived. */
  remoteEnded(reason: string): void {
    this.#hasEnded = true
    this.acknowledger?.hurry()
    const end = () => (this.acknowledger?.hasUnread ? this.remoteEnded(reason) : this.#end(reason))
    this.#link.nextTurn(() => this.#link.nextTurn(() => this.owner.act(end)))
  }

  /** This end's process has died, so no callback is made. */
  die(): void {
    this.#state = 'over'
  }

  arrive(bytes: Uint8Array, onRead: () => void): void {
    if (this.acknowledger) return this.acknowledger.arrive(bytes, onRead)
    this.owner.act(() => {
      this.#read(bytes)
      onRead()
    })
  }

  #read(bytes: Uint8Array): void {
    if (this.#state !== 'up' && this.#state !== 'silent') return
    if (this.owner.arrive(this, bytes)) return
    this.close('the peer violated the protocol')
  }

  close(reason: string): void {
    this.acknowledger?.retire()
    if (this.isOver) return
    this.#link.closedBy(this)
    this.#end(reason)
  }

  #end(reason: string): void {
    this.acknowledger?.discard()
    const wasUp = this.#state === 'up' || this.#state === 'silent'
    this.#state = 'over'
    if (wasUp) this.owner.linkDown(this, reason)
  }

  #release(bytes: number): void {
    this.#pieces -= 1
    this.#bufferedBytes -= bytes
    if (!this.#isFull || this.#pieces > 0 || this.#state !== 'up') return
    this.#isFull = false
    this.owner.drained(this)
  }
}

interface PendingSide {
  readonly owner: SimEndOwner
  readonly request: SideRequest
}

/**
 * The side connections of one link. Each is a `SimLink` that opens once both ends request it. It
 * suffers the faults of the main link, and can also be broken alone.
 */
class SimSides {
  readonly #options: SimLinkOptions
  readonly #pending: [PendingSide | undefined, PendingSide | undefined] = [undefined, undefined]
  #open: { readonly link: SimLink; readonly ends: readonly SimSideEnd[] } | undefined

  constructor(options: SimLinkOptions) {
    this.#options = options
  }

  request(index: 0 | 1, owner: SimEndOwner, request: SideRequest): () => void {
    const pending: PendingSide = { owner, request }
    this.#pending[index] = pending
    const { clock, delay } = this.#options
    const fail = () => this.#fail(index, pending)
    clock.setTimer(sideTimeoutMs, () => owner.act(fail))
    // Connecting and the handshake take three one-way trips.
    clock.setTimer(millis(3 * delay()), () => this.#connectIfMatched())
    return () => {
      if (this.#pending[index] === pending) this.#pending[index] = undefined
    }
  }

  cut(): void {
    this.#open?.link.cut()
  }

  ownerExited(owner: SimEndOwner): void {
    const end = this.#open?.ends.find((one) => one.owner === owner)
    if (end) this.#open?.link.ownerExited(end)
  }

  holdBack(from: MemberId): void {
    this.#open?.link.holdBack(from)
  }

  letThrough(from: MemberId): void {
    this.#open?.link.letThrough(from)
  }

  #connectIfMatched(): void {
    const [one, other] = this.#pending
    if (
      one === undefined ||
      other === undefined ||
      one.request.requestNo !== other.request.requestNo
    )
      return
    this.#pending[0] = undefined
    this.#pending[1] = undefined
    const ends = [new SimSideEnd(one), new SimSideEnd(other)] as const
    this.#open = { link: new SimLink(...ends, this.#options), ends }
  }

  #fail(index: 0 | 1, pending: PendingSide): void {
    if (this.#pending[index] !== pending) return
    this.#pending[index] = undefined
    pending.request.failed('the side connection for the state transfer timed out')
  }
}

class SimSideEnd implements SimEndOwner, SideStream {
  readonly descriptor = undefined
  readonly owner: SimEndOwner
  readonly #request: SideRequest
  #link: PeerLink | undefined
  #handlers: SideHandlers | undefined
  #isPaused = false
  #isClosed = false
  readonly #waiting: Uint8Array[] = []

  constructor({ owner, request }: PendingSide) {
    this.owner = owner
    this.#request = request
  }

  get hello(): PeerHello {
    return this.owner.hello
  }

  act(run: () => void): void {
    this.owner.act(run)
  }

  linkUp(link: PeerLink): void {
    this.#link = link
    this.#request.opened(this)
  }

  arrive(_link: PeerLink, bytes: Uint8Array): boolean {
    this.#waiting.push(bytes)
    this.#deliver()
    return true
  }

  drained(): void {
    if (!this.#isClosed) this.#handlers?.drained()
  }

  linkDown(_link: PeerLink, reason: string): void {
    if (!this.#isClosed) this.#handlers?.ended(reason)
  }

  open(handlers: SideHandlers): void {
    this.#handlers = handlers
    this.act(() => this.#deliver())
  }

  write(bytes: Uint8Array): boolean {
    return this.#link?.write(bytes) ?? true
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.act(() => this.#deliver())
  }

  close(): void {
    this.#isClosed = true
    this.#link?.close('the side connection was closed')
  }

  #deliver(): void {
    while (!this.#isPaused && !this.#isClosed && this.#handlers !== undefined) {
      const bytes = this.#waiting.shift()
      if (bytes === undefined) return
      this.#handlers.data(bytes)
    }
  }
}
