/**
 * The network between two simulated members as beats see it: delay, loss, duplication, reordering,
 * and cuts of either direction.
 *
 * Losses in a row are bounded, because a run in which every beat of a window is lost is a cut, and
 * a cut is a fault of its own: whoever asks for one says so. Knows nothing of what it carries.
 */

import type { PeerHello, PeerLink, SideRequest } from '../ports/peer.js'
import type { SideHandlers, SideStream } from '../ports/region.js'
import { type MemberId, type Millis, millis } from '../util/branded.js'
import type { VirtualClock } from './clock.js'

export interface SimNetOptions {
  readonly clock: VirtualClock
  /** 0 ≤ number < 1. */
  readonly random: () => number
  /** One way, drawn for each beat: a later one may overtake. */
  readonly delay: () => Millis
  /** Share of beats that are lost, of those that come twice. */
  readonly loss: number
  readonly duplicates: number
  /** Beats of one direction that may be lost one after the other. */
  readonly mostLostInRow: number
}

export class SimNet {
  readonly #options: SimNetOptions
  readonly #cut = new Set<MemberId>()
  /** When the last beats that belong together arrive. */
  readonly #notBefore: Record<MemberId, number> = { a: 0, b: 0 }
  readonly #lostInRow: Record<MemberId, number> = { a: 0, b: 0 }

  constructor(options: SimNetOptions) {
    this.#options = options
  }

  /** Whether anything gets through from `from`. */
  isCutFrom(from: MemberId): boolean {
    return this.#cut.has(from)
  }

  get isWhole(): boolean {
    return this.#cut.size === 0
  }

  cutFrom(from: MemberId): void {
    this.#cut.add(from)
  }

  heal(from: MemberId): void {
    this.#cut.delete(from)
  }

  /**
   * Beats of `from` are on their way, one right behind the other; each of `arrivals` is called when
   * that one gets there, perhaps twice. They take equally long, and each may be lost. What is sent
   * later does not overtake several that belong together: one of the paths keeps the order.
   */
  carry(from: MemberId, ...arrivals: readonly (() => void)[]): void {
    const { random, duplicates } = this.#options
    if (this.#cut.has(from)) return
    const left = arrivals.filter(() => !this.#isLost(from))
    if (left.length === 0) return
    this.#send(from, left)
    if (duplicates > 0 && random() < duplicates) this.#send(from, left)
  }

  #isLost(from: MemberId): boolean {
    const { random, loss, mostLostInRow } = this.#options
    const isLost = loss > 0 && random() < loss && this.#lostInRow[from] < mostLostInRow
    this.#lostInRow[from] = isLost ? this.#lostInRow[from] + 1 : 0
    return isLost
  }

  #send(from: MemberId, arrivals: readonly (() => void)[]): void {
    const { clock, delay } = this.#options
    const now = clock.now()
    const takes = millis(Math.max(delay(), this.#notBefore[from] - now))
    if (arrivals.length > 1) this.#notBefore[from] = now + takes
    clock.setQuietTimer(takes, () => {
      if (!this.#cut.has(from)) for (const arrive of arrivals) arrive()
    })
  }
}

/* MERGED sim-link.ts:
 * One connection between two simulated members, as a kernel behaves: bytes in order, late, and
 * back-pressure.
 *
 * What was written before its writer died still arrives, or dies with it (a reset); what is in
 * flight when the network between them breaks is lost or delivered up to a point. Each end learns
 * by itself, at its own time, that the connection is gone. Never tells an end anything while its
 * process stands still: that waits in the socket.
 */

/** What an end of a connection calls. */
export interface SimEndOwner {
  readonly hello: PeerHello
  /** Runs `run` when this process runs; never after its death. */
  act(run: () => void): void
  linkUp(link: PeerLink): void
  /** False: the bytes break the protocol, and the connection is to be closed. */
  arrive(link: PeerLink, bytes: Uint8Array): boolean
  drained(link: PeerLink): void
  linkDown(link: PeerLink, reason: string): void
}

export interface SimLinkOptions {
  readonly clock: VirtualClock
  readonly random: () => number
  /** One way, drawn for each piece; order is kept all the same. */
  readonly delay: () => Millis
  /**
   * What each piece takes to leave, whatever its length: images of equal states differ in length
   * (`v8.serialize` writes a number as it happens to be kept), and a run must not depend on that.
   */
  readonly pieceMs: number
  /** Pieces written and not yet read at the other end: above, `write` says false. */
  readonly highWaterPieces: number
}

export class SimLink {
  readonly #options: SimLinkOptions
  readonly #ends: readonly [End, End]
  #isCut = false
  readonly sides: SimSides
  /** What waits behind a cut of the network, by direction; undefined: nothing stands between. */
  readonly #behindCut: [(() => void)[] | undefined, (() => void)[] | undefined] = [
    undefined,
    undefined,
  ]
  /** Bytes of either direction that arrive later than this are lost. */
  readonly #lostAfter: [number, number] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]

  constructor(one: SimEndOwner, other: SimEndOwner, options: SimLinkOptions) {
    this.#options = options
    const connect = (near: SimEndOwner, far: SimEndOwner) => new SimLink(near, far, options)
    this.sides = new SimSides({ ...options, connect })
    const first = new End(this, 0, one, other.hello)
    const second = new End(this, 1, other, one.hello)
    this.#ends = [first, second]
    // The side that accepts is up first, and nothing of it arrives before the other is up.
    const secondAfter = options.delay()
    this.#later(() => one.act(() => first.open()))
    this.#later(() => other.act(() => second.open()), secondAfter)
    first.lastArrival = options.clock.now() + secondAfter
  }

  get isOver(): boolean {
    return this.#ends.every(({ isOver }) => isOver)
  }

  /** Nothing from `from` gets through until `letThrough`; its kernel tries again. */
  holdBack(from: MemberId): void {
    this.sides.holdBack(from)
    const end = this.#endFrom(from)
    if (end) this.#behindCut[end.index] ??= []
  }

  letThrough(from: MemberId): void {
    this.sides.letThrough(from)
    const end = this.#endFrom(from)
    if (end === undefined) return
    const waiting = this.#behindCut[end.index] ?? []
    this.#behindCut[end.index] = undefined
    for (const run of waiting) run()
  }

  /** The network between the two breaks. Each end notices for itself. */
  cut(): void {
    if (this.#isCut) return
    this.#isCut = true
    this.sides.cut()
    const { clock, random, delay } = this.#options
    for (const end of this.#ends) {
      const noticedAfter = random() * 3 * delay()
      // All in flight is lost, or arrives until the end has noticed.
      const isLost = random() < 0.5
      this.#lostAfter[1 - end.index] = clock.now() + (isLost ? 0 : noticedAfter)
      this.#later(() => end.fall('the connection was reset'), noticedAfter)
    }
  }

  /** The process of `owner` has ended: its last bytes arrive, or are reset away; then the end. */
  endOf(owner: SimEndOwner): void {
    this.sides.endOf(owner)
    const end = this.#ends.find((one) => one.owner === owner)
    if (end === undefined) return
    const { clock, random } = this.#options
    const isReset = random() < 0.3
    end.die()
    const lastArrival = isReset ? clock.now() + random() : end.kernelHas
    this.#lostAfter[end.index] = Math.min(this.#lostAfter[end.index], lastArrival)
    const after = isReset ? random() : Math.max(0, end.lastArrival - clock.now())
    const other = this.otherOf(end)
    this.#later(() => this.#cross(end, () => other.fall('the other end is gone')), after + random())
  }

  otherOf(end: End): End {
    return this.#ends[end.index === 0 ? 1 : 0]
  }

  /** `bytes` of `end` leave; `arrived` is called when the other end has read them. */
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
      this.#cross(end, () =>
        other.owner.act(() => {
          other.read(bytes)
          arrived()
        }),
      )
    })
  }

  /** `end` has closed: what it wrote is flushed, then the other one sees the end. */
  closedBy(end: End): void {
    const after = Math.max(0, end.lastArrival - this.#options.clock.now())
    const other = this.otherOf(end)
    this.#later(
      () => this.#cross(end, () => other.fall('the other end has closed')),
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

  /** What comes from `end` crosses the network, now or when that is whole again. */
  #cross(end: End, run: () => void): void {
    const waiting = this.#behindCut[end.index]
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
  /** When the last byte written so far has left, and when it arrives. */
  leftAt = 0
  lastArrival = 0
  #bufferedBytes = 0
  #pieces = 0
  #isFull = false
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

  /** What the kernel had taken of a process that died has arrived by then. */
  get kernelHas(): number {
    return this.lastArrival
  }

  open(): void {
    if (this.#state !== 'opening') return
    this.#state = 'up'
    this.owner.linkUp(this)
  }

  write(bytes: Uint8Array): boolean {
    if (this.#state !== 'up') return true
    this.#pieces += 1
    this.#bufferedBytes += bytes.length
    this.#link.carry(this, bytes, () => this.owner.act(() => this.#release(bytes.length)))
    if (this.#pieces > this.#link.highWaterPieces) this.#isFull = true
    return !this.#isFull
  }

  readOut(): Promise<void> {
    if (this.#state === 'up') this.#state = 'silent'
    return new Promise((resolve) => {
      this.#link.nextTurn(() =>
        this.owner.act(() => {
          this.#close('read out')
          resolve()
        }),
      )
    })
  }

  openSide(wish: SideRequest): () => void {
    return this.#link.sides.wish(this.index, this.owner, wish)
  }

  close(reason: string): void {
    this.#close(reason)
  }

  /** The other end is gone: its last bytes have been read. */
  fall(reason: string): void {
    this.owner.act(() => this.#end(reason))
  }

  /** This end's process is gone; nobody is told. */
  die(): void {
    this.#state = 'over'
  }

  read(bytes: Uint8Array): void {
    if (this.#state !== 'up' && this.#state !== 'silent') return
    if (!this.owner.arrive(this, bytes)) this.#close('the other side broke the protocol')
  }

  #close(reason: string): void {
    if (this.isOver) return
    this.#link.closedBy(this)
    this.#end(reason)
  }

  #end(reason: string): void {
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

/* MERGED sim-side.ts:
 * Side connections between two simulated members: each is a connection as the link is, wished for
 * by both ends, and shares the fate of the network.
 *
 * One that is broken alone is a fault of its own. Never tells an end anything while its process
 * stands still.
 */

/** The connection itself. */
export interface SimCarrier {
  readonly isOver: boolean
  cut(): void
  endOf(owner: SimEndOwner): void
  holdBack(from: MemberId): void
  letThrough(from: MemberId): void
}

export interface SimSidesOptions {
  readonly clock: VirtualClock
  readonly delay: () => Millis
  readonly connect: (one: SimEndOwner, other: SimEndOwner) => SimCarrier
}

/** How long a wish waits for the other end's. */
const wishMs = millis(5_000)

interface Wanted {
  readonly owner: SimEndOwner
  readonly wish: SideRequest
}

/** The side connections of one link. */
export class SimSides {
  readonly #options: SimSidesOptions
  readonly #wanted: [Wanted | undefined, Wanted | undefined] = [undefined, undefined]
  #open: { readonly carrier: SimCarrier; readonly ends: readonly SimSideEnd[] } | undefined

  constructor(options: SimSidesOptions) {
    this.#options = options
  }

  wish(index: 0 | 1, owner: SimEndOwner, wish: SideRequest): () => void {
    const wanted: Wanted = { owner, wish }
    this.#wanted[index] = wanted
    const { clock, delay } = this.#options
    const fail = () => this.#fail(index, wanted)
    clock.setTimer(wishMs, () => owner.act(fail))
    // Three trips: to dial, to be greeted.
    clock.setTimer(millis(3 * delay()), () => this.#meet())
    return () => {
      if (this.#wanted[index] === wanted) this.#wanted[index] = undefined
    }
  }

  /** The side connection breaks, by itself or with all. */
  cut(): void {
    this.#open?.carrier.cut()
  }

  endOf(owner: SimEndOwner): void {
    const end = this.#open?.ends.find((one) => one.owner === owner)
    if (end) this.#open?.carrier.endOf(end)
  }

  holdBack(from: MemberId): void {
    this.#open?.carrier.holdBack(from)
  }

  letThrough(from: MemberId): void {
    this.#open?.carrier.letThrough(from)
  }

  #meet(): void {
    const [one, other] = this.#wanted
    if (one === undefined || other === undefined || one.wish.ask !== other.wish.ask) return
    this.#wanted[0] = undefined
    this.#wanted[1] = undefined
    const ends = [new SimSideEnd(one), new SimSideEnd(other)] as const
    this.#open = { carrier: this.#options.connect(...ends), ends }
  }

  #fail(index: 0 | 1, wanted: Wanted): void {
    if (this.#wanted[index] !== wanted) return
    this.#wanted[index] = undefined
    wanted.wish.failed('the side connection of the load did not come up in time')
  }
}

class SimSideEnd implements SimEndOwner, SideStream {
  readonly descriptor = undefined
  readonly owner: SimEndOwner
  readonly #wish: SideRequest
  #link: PeerLink | undefined
  #handlers: SideHandlers | undefined
  #isPaused = false
  #isClosed = false
  readonly #waiting: Uint8Array[] = []

  constructor({ owner, wish }: Wanted) {
    this.owner = owner
    this.#wish = wish
  }

  get hello(): PeerHello {
    return this.owner.hello
  }

  act(run: () => void): void {
    this.owner.act(run)
  }

  linkUp(link: PeerLink): void {
    this.#link = link
    this.#wish.opened(this)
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
