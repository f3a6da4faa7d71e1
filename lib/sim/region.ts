/**
 * A region in plain TypeScript: what `RegionPort` means, said as simply as possible.
 *
 * The simulator runs on it. Written pages are found by comparison with what was sent, so it is
 * exact whoever wrote; memory and time are as wasteful as that sounds. Rounds are made by timers
 * of the clock that it is given, and the bytes on the wire are its own: both ends must be of this
 * kind.
 */

import { ClosedError, PairError } from '../api/errors.js'
import type { RegionProgress } from '../api/status.js'
import type { ClockPort } from '../ports/clock.js'
import type {
  RegionArrival,
  RegionBasis,
  RegionHandlers,
  RegionPort,
  RegionSending,
  SideStream,
} from '../ports/region.js'
import { millis } from '../util/branded.js'
import { Hash64 } from '../util/hash64.js'
import { BodyReader } from '../wire/body.js'
import { PacketDecoder, PacketWriter } from '../wire/packet.js'

/** Bytes of a page. */
export const pageBytes = 4_096

/** Marks that are kept, the newest first: a standby that is one behind still finds its own. */
const mostMarks = 2

export function openReferenceRegion(bytes: number, clock: ClockPort): ReferenceRegion {
  return new ReferenceRegion(Math.ceil(bytes / pageBytes) * pageBytes, clock)
}

/** A page, or all of them. */
export function digestOfBytes(bytes: Uint8Array): bigint {
  const hash = new Hash64()
  hash.bytes(bytes)
  return hash.digest()
}

export class ReferenceRegion implements RegionPort {
  readonly buffer: ArrayBuffer
  readonly way = 'shadow'
  readonly refusal = 'the region is simulated'
  readonly clock: ClockPort
  /** What has come of loads, page by page. */
  readonly staged: Map<number, Uint8Array> = new Map()
  #marks: { readonly number: number; readonly bytes: Uint8Array }[] = []
  #load: { cancel(): void } | undefined
  #isClosed = false

  constructor(bytes: number, clock: ClockPort) {
    this.buffer = new ArrayBuffer(bytes)
    this.clock = clock
  }

  get bytes(): Uint8Array {
    return new Uint8Array(this.buffer)
  }

  get pageCount(): number {
    return this.buffer.byteLength / pageBytes
  }

  page(index: number): Uint8Array {
    return new Uint8Array(this.buffer, index * pageBytes, pageBytes)
  }

  digest(): bigint {
    this.#mustBeOpen()
    return digestOfBytes(this.bytes)
  }

  mark(number: number): void {
    this.#mustBeOpen()
    const others = this.#marks.filter((mark) => mark.number !== number)
    this.#marks = [{ number, bytes: this.bytes.slice() }, ...others].slice(0, mostMarks)
  }

  get marked(): number | undefined {
    return this.#marks[0]?.number
  }

  /** The pages that were changed since `mark`; undefined: that is not known. */
  changedSince(mark: number): readonly number[] | undefined {
    const marked = this.#marks.find(({ number }) => number === mark)?.bytes
    if (marked === undefined) return undefined
    const pages = Array.from({ length: this.pageCount }, (_, index) => index)
    return pages.filter((index) => {
      const before = marked.subarray(index * pageBytes, (index + 1) * pageBytes)
      return Buffer.compare(before, this.page(index)) !== 0
    })
  }

  send(ask: number, side: SideStream, to: RegionHandlers): RegionSending {
    this.#begin()
    const sending = new ReferenceSending(this, ask, side, to)
    this.#load = sending
    return sending
  }

  receive(ask: number, side: SideStream, basis: RegionBasis, to: RegionHandlers): RegionArrival {
    this.#begin()
    const arrival = new ReferenceArrival(this, { ask, side, basis, to })
    this.#load = arrival
    return arrival
  }

  /** Puts what is staged in place. */
  install(): void {
    for (const [index, bytes] of this.staged) this.page(index).set(bytes)
    this.staged.clear()
    this.#marks = []
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#load?.cancel()
    structuredClone(this.buffer, { transfer: [this.buffer] })
  }

  #begin(): void {
    this.#mustBeOpen()
    this.#load?.cancel()
  }

  #mustBeOpen(): void {
    if (this.#isClosed) throw new ClosedError('the region is closed')
  }
}

/** A load that broke off. */
export function broken(why: string): PairError {
  return new PairError('ERR_HOTPAIR_LOAD', `the load of the shared state broke off: ${why}`)
}

/* MERGED reference-arrival.ts:
 * A reference region on its way in: pages beside the region in use, until all is there and right.
 */

export interface ArrivalParts {
  readonly ask: number
  readonly side: SideStream
  readonly basis: RegionBasis
  readonly to: RegionHandlers
}

export class ReferenceArrival {
  readonly #region: ReferenceRegion
  readonly #side: SideStream
  readonly #to: RegionHandlers
  readonly #decoder = new PacketDecoder(mostPacketBytes)
  /** Whether the region in use stands where nothing is staged. */
  readonly #isOverLive: boolean
  #isOver = false
  #bytes = 0
  arrived: bigint | undefined

  constructor(region: ReferenceRegion, { ask, side, basis, to }: ArrivalParts) {
    this.#region = region
    this.#side = side
    this.#to = to
    const changed = basis.type === 'changed' ? region.changedSince(basis.mark) : undefined
    const isChanged = basis.type === 'changed' && changed !== undefined
    this.#isOverLive = basis.type === 'changed' || (basis.type === 'digests' && basis.withLive)
    // Of another time than the mark, what is staged is of no use.
    if (basis.type === 'nothing' || isChanged) region.staged.clear()
    const mark = isChanged ? basis.mark : 0
    const digests = isChanged || basis.type === 'nothing' ? new Map() : this.#held()
    side.open({
      data: (bytes) => this.#onData(bytes),
      drained: () => {},
      ended: (reason) => this.#fail(broken(reason)),
    })
    side.write(writeRegionMessage({ type: 'want', ask, mark, digests, changed: changed ?? [] }))
  }

  install(): void {
    if (this.arrived === undefined) throw new RangeError('the load has not arrived')
    this.#side.close()
    this.#isOver = true
    this.arrived = undefined
    this.#region.install()
  }

  cancel(): void {
    this.#isOver = true
    this.arrived = undefined
    this.#side.close()
  }

  progress(): RegionProgress {
    return { rounds: 0, bytes: this.#bytes, bytesPerSecond: 0, writtenPermille: 0, holdNs: 0 }
  }

  #held(): Map<number, bigint> {
    const digests = new Map<number, bigint>()
    for (let index = 0; index < this.#region.pageCount; index += 1) {
      const bytes = this.#page(index)
      if (bytes !== undefined) digests.set(index, digestOfBytes(bytes))
    }
    return digests
  }

  #page(index: number): Uint8Array | undefined {
    return (
      this.#region.staged.get(index) ?? (this.#isOverLive ? this.#region.page(index) : undefined)
    )
  }

  #onData(bytes: Uint8Array): void {
    const fault = this.#decoder.push(Buffer.from(bytes), (body) => this.#onMessage(body))
    if (fault !== undefined) this.#fail(broken('the sender broke the protocol'))
  }

  #onMessage(body: Uint8Array): void {
    if (this.#isOver || this.arrived !== undefined) return
    const message = readRegionMessage(body)
    const isPage =
      message?.type === 'page' &&
      message.index < this.#region.pageCount &&
      message.bytes.length === pageBytes
    if (isPage) {
      this.#bytes += pageBytes
      this.#region.staged.set(message.index, message.bytes.slice())
    } else if (message?.type === 'end') this.#end(message.digest)
    else this.#fail(broken('that was not expected'))
  }

  #end(digest: bigint): void {
    const whole = new Uint8Array(this.#region.buffer.byteLength)
    for (let index = 0; index < this.#region.pageCount; index += 1) {
      const page = this.#page(index)
      if (page === undefined) return this.#fail(broken(`page ${index} has not come`))
      whole.set(page, index * pageBytes)
    }
    if (digestOfBytes(whole) !== digest) {
      this.#region.staged.clear()
      return this.#fail(broken('what came is not what was sent'))
    }
    this.arrived = digest
    this.#side.write(writeRegionMessage({ type: 'done', digest }))
    this.#region.clock.nextTurn(() => {
      if (!this.#isOver) this.#to.done(digest)
    })
  }

  #fail(error: PairError): void {
    // Once all has arrived the sender may close.
    if (this.#isOver || this.arrived !== undefined) return
    this.#isOver = true
    this.#side.close()
    this.#to.failed(error)
  }
}

/* MERGED reference-sending.ts:
 * A reference region on its way out: rounds over what the receiver lacks, until so little was
 * written meanwhile that the writer may be held for it.
 */

/** Pages that may be left when it is nearly done, and that `finish` takes. */
const fewPages = 4
const mostHeldPages = 8
/** Pages that leave at once, and what they take. */
const burstPages = 4
const burstMs = millis(0.25)
/** How long it waits for `finish` until it makes another round. */
const patienceMs = millis(5)
const mostRounds = 64

export class ReferenceSending {
  readonly #region: ReferenceRegion
  readonly #ask: number
  readonly #side: SideStream
  readonly #to: RegionHandlers
  readonly #decoder = new PacketDecoder(mostPacketBytes)
  /** What the receiver holds of each page, as far as is known. */
  readonly #sent = new Map<number, Uint8Array>()
  #pending: number[] = []
  #phase: 'greeting' | 'copying' | 'nearly' | 'closing' | 'over' = 'greeting'
  #isWritable = true
  #isResting = false
  /** The digest of what was taken. */
  #digest = 0n
  #rounds = 0
  #bytes = 0
  #written = 0

  constructor(region: ReferenceRegion, ask: number, side: SideStream, to: RegionHandlers) {
    this.#region = region
    this.#ask = ask
    this.#side = side
    this.#to = to
    side.open({
      data: (bytes) => this.#onData(bytes),
      drained: () => {
        this.#isWritable = true
        this.#goOn()
      },
      ended: (reason) => this.#fail(broken(reason)),
    })
  }

  finish(): 'taken' | 'not-yet' | 'too-much' {
    if (this.#phase !== 'nearly') return 'not-yet'
    const dirty = this.#dirty()
    if (dirty.length > mostHeldPages) {
      this.#copy(dirty)
      return 'too-much'
    }
    this.#phase = 'closing'
    for (const index of dirty) this.#sendPage(index)
    this.#digest = digestOfBytes(this.#region.bytes)
    this.#write(writeRegionMessage({ type: 'end', digest: this.#digest }))
    return 'taken'
  }

  cancel(): void {
    if (this.#phase === 'over') return
    this.#phase = 'over'
    this.#side.close()
  }

  progress(): RegionProgress {
    const writtenPermille = this.#written
    return {
      rounds: this.#rounds,
      bytes: this.#bytes,
      bytesPerSecond: 0,
      writtenPermille,
      holdNs: 0,
    }
  }

  #onData(bytes: Uint8Array): void {
    const fault = this.#decoder.push(Buffer.from(bytes), (body) => this.#onMessage(body))
    if (fault !== undefined) this.#fail(broken('the receiver broke the protocol'))
  }

  #onMessage(body: Uint8Array): void {
    const message = readRegionMessage(body)
    if (message?.type === 'want' && this.#phase === 'greeting') return this.#greet(message)
    const isDone = message?.type === 'done' && message.digest === this.#digest
    if (!isDone || this.#phase !== 'closing') return this.#fail(broken('that was not expected'))
    this.#phase = 'over'
    this.#side.close()
    this.#to.done(this.#digest)
  }

  #greet(want: Want): void {
    if (want.ask !== this.#ask) return this.#fail(broken('the receiver waits for another load'))
    const own = want.mark === 0 ? undefined : this.#region.changedSince(want.mark)
    const changed = new Set([...(own ?? []), ...want.changed])
    for (let index = 0; index < this.#region.pageCount; index += 1) {
      const bytes = this.#region.page(index)
      const isHeld =
        own === undefined ? want.digests.get(index) === digestOfBytes(bytes) : !changed.has(index)
      if (isHeld) this.#sent.set(index, bytes.slice())
    }
    this.#copy(this.#dirty())
  }

  #copy(pages: number[]): void {
    this.#phase = 'copying'
    this.#pending = pages
    this.#rounds += 1
    this.#goOn()
  }

  /** A few pages at a time, so that time passes while they leave. */
  #goOn(): void {
    if (this.#phase !== 'copying' || !this.#isWritable || this.#isResting) return
    for (const index of this.#pending.splice(0, burstPages)) this.#sendPage(index)
    if (this.#pending.length === 0) return this.#endRound()
    this.#isResting = true
    this.#region.clock.setTimer(burstMs, () => {
      this.#isResting = false
      this.#goOn()
    })
  }

  #endRound(): void {
    const dirty = this.#dirty()
    this.#written = Math.round((1_000 * dirty.length) / this.#region.pageCount)
    if (dirty.length > fewPages) {
      if (this.#rounds < mostRounds) return this.#copy(dirty)
      return this.#fail(broken('the program writes faster than the connection takes'))
    }
    this.#phase = 'nearly'
    this.#region.clock.nextTurn(() => {
      if (this.#phase === 'nearly') this.#to.nearly?.()
    })
    this.#region.clock.setTimer(patienceMs, () => {
      if (this.#phase === 'nearly') this.#copy(this.#dirty())
    })
  }

  #dirty(): number[] {
    const dirty: number[] = []
    for (let index = 0; index < this.#region.pageCount; index += 1) {
      const sent = this.#sent.get(index)
      if (sent === undefined || Buffer.compare(sent, this.#region.page(index)) !== 0) {
        dirty.push(index)
      }
    }
    return dirty
  }

  #sendPage(index: number): void {
    const bytes = this.#region.page(index).slice()
    this.#sent.set(index, bytes)
    this.#bytes += pageBytes
    this.#write(writeRegionMessage({ type: 'page', index, bytes }))
  }

  #write(bytes: Uint8Array): void {
    this.#isWritable = this.#side.write(bytes) && this.#isWritable
  }

  #fail(error: PairError): void {
    if (this.#phase === 'over') return
    this.#phase = 'over'
    this.#side.close()
    this.#to.failed(error)
  }
}

/* MERGED reference-wire.ts:
 * What the two ends of a reference region's load say to each other, as packets of `wire/packet`.
 */

const type = { want: 1, pages: 2, end: 3, done: 4 } as const

export interface Want {
  readonly ask: number
  /** Of the pages that the receiver holds. */
  readonly digests: ReadonlyMap<number, bigint>
  /** It holds the state of this mark but for `changed`; 0: of none. */
  readonly mark: number
  readonly changed: readonly number[]
}

export type RegionMessage =
  | ({ readonly type: 'want' } & Want)
  | { readonly type: 'page'; readonly index: number; readonly bytes: Uint8Array }
  | { readonly type: 'end'; readonly digest: bigint }
  | { readonly type: 'done'; readonly digest: bigint }

/** Longest packet: a want of some ten thousand pages. */
export const mostPacketBytes = 1_048_576

export function writeRegionMessage(message: RegionMessage): Uint8Array {
  const to = new PacketWriter(mostPacketBytes)
  switch (message.type) {
    case 'want':
      to.begin(type.want).u48(message.ask).u48(message.mark).u32(message.digests.size)
      for (const [index, digest] of message.digests) to.u32(index).u64(digest)
      to.u32(message.changed.length)
      for (const index of message.changed) to.u32(index)
      break
    case 'page':
      to.begin(type.pages).u32(message.index).raw(message.bytes)
      break
    case 'end':
      to.begin(type.end).u64(message.digest)
      break
    case 'done':
      to.begin(type.done).u64(message.digest)
      break
  }
  return to.end().take()
}

/** Undefined: it is none. */
export function readRegionMessage(body: Uint8Array): RegionMessage | undefined {
  const from = new BodyReader().of(body)
  switch (from.u8()) {
    case type.want: {
      const ask = from.u48()
      const mark = from.u48()
      const digests = new Map<number, bigint>()
      for (let left = from.u32(); left > 0 && from.isSound; left -= 1) {
        digests.set(from.u32(), from.u64())
      }
      const changed: number[] = []
      for (let left = from.u32(); left > 0 && from.isSound; left -= 1) changed.push(from.u32())
      return from.isComplete ? { type: 'want', ask, mark, digests, changed } : undefined
    }
    case type.pages:
      return { type: 'page', index: from.u32(), bytes: from.rest() }
    case type.end: {
      const digest = from.u64()
      return from.isComplete ? { type: 'end', digest } : undefined
    }
    case type.done: {
      const digest = from.u64()
      return from.isComplete ? { type: 'done', digest } : undefined
    }
    default:
      return undefined
  }
}
