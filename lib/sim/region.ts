/**
 * The reference implementation of `RegionPort`, the memory of a shared state, for the simulator.
 *
 * It finds dirty pages by comparing them with a copy of what was sent, which is exact but slow.
 * Timers of the given clock drive the copy rounds. The wire format is its own, so it cannot talk to
 * a native region.
 */

import { ClosedError, PairError } from '../api/errors.js'
import type { RegionProgress } from '../api/status.js'
import type { ClockPort } from '../ports/clock.js'
import type {
  IncomingTransfer,
  OutgoingTransfer,
  RegionBasis,
  RegionHandlers,
  RegionPort,
  SideStream,
} from '../ports/region.js'
import { millis } from '../util/branded.js'
import { Hash64 } from '../util/hash64.js'
import { BodyReader } from '../wire/body.js'
import { PacketDecoder, PacketWriter } from '../wire/packet.js'

export const pageBytes = 4_096

/** Two marks are kept, so that a standby that is one mark behind can still use its own. */
const maxMarks = 2

/** The most dirty pages with which a transfer is nearly done, and with which `finish` succeeds. */
const nearlyDonePages = 4
const maxFinalPages = 8
/** The pages sent in one burst, and the time that a burst takes. */
const burstPages = 4
const burstMs = millis(0.25)
/** How long the sender waits for `finish` before it starts another round. */
const finishTimeoutMs = millis(5)
const maxRounds = 64

/** Enough for a `want` that lists tens of thousands of pages. */
const maxPacketBytes = 1_048_576

const typeCodes = { want: 1, pages: 2, end: 3, done: 4 } as const

/** The receiver's opening message, which says what it already has. */
interface Want {
  readonly ask: number
  /** The digests of the pages that the receiver already has. */
  readonly digests: ReadonlyMap<number, bigint>
  /** The receiver has the state of this mark, except for the pages in `changed`; 0 for none. */
  readonly mark: number
  readonly changed: readonly number[]
}

/** The messages of a transfer, framed by `wire/packet`. */
type RegionMessage =
  | ({ readonly type: 'want' } & Want)
  | { readonly type: 'page'; readonly index: number; readonly bytes: Uint8Array }
  | { readonly type: 'end'; readonly digest: bigint }
  | { readonly type: 'done'; readonly digest: bigint }

interface ArrivalParts {
  readonly ask: number
  readonly side: SideStream
  readonly basis: RegionBasis
  readonly handlers: RegionHandlers
}

export function openReferenceRegion(bytes: number, clock: ClockPort): ReferenceRegion {
  return new ReferenceRegion(Math.ceil(bytes / pageBytes) * pageBytes, clock)
}

export class ReferenceRegion implements RegionPort {
  readonly buffer: ArrayBuffer
  readonly way = 'shadow'
  readonly refusal = 'the region is simulated'
  readonly clock: ClockPort
  /** Received pages that are not yet installed, by index. */
  readonly staged: Map<number, Uint8Array> = new Map()
  #marks: { readonly number: number; readonly bytes: Uint8Array }[] = []
  /**
   * Whether marks are kept. A transfer that ignores the live pages closes the addon's page tracker,
   * and only `send` or an `install` of most pages opens it again.
   */
  #isTracking = true
  #transfer: { cancel(): void } | undefined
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
    this.#checkOpen()
    return digestOfBytes(this.bytes)
  }

  mark(number: number): void {
    this.#checkOpen()
    if (!this.#isTracking) return
    const others = this.#marks.filter((mark) => mark.number !== number)
    this.#marks = [{ number, bytes: this.bytes.slice() }, ...others].slice(0, maxMarks)
  }

  get marked(): number | undefined {
    return this.#marks[0]?.number
  }

  /** The pages changed since `mark`, or undefined if that mark is not kept. */
  changedSince(mark: number): readonly number[] | undefined {
    const marked = this.#marks.find(({ number }) => number === mark)?.bytes
    if (marked === undefined) return undefined
    const pages = Array.from({ length: this.pageCount }, (_, index) => index)
    return pages.filter((index) => {
      const before = marked.subarray(index * pageBytes, (index + 1) * pageBytes)
      return Buffer.compare(before, this.page(index)) !== 0
    })
  }

  send(ask: number, side: SideStream, handlers: RegionHandlers): OutgoingTransfer {
    this.#begin()
    this.#isTracking = true
    const sending = new ReferenceSending(this, ask, side, handlers)
    this.#transfer = sending
    return sending
  }

  receive(
    ask: number,
    side: SideStream,
    basis: RegionBasis,
    handlers: RegionHandlers,
  ): IncomingTransfer {
    this.#begin()
    if (!usesLive(basis)) {
      this.#isTracking = false
      this.#marks = []
    }
    const arrival = new ReferenceArrival(this, { ask, side, basis, handlers })
    this.#transfer = arrival
    return arrival
  }

  /** Copies the staged pages into the live region. */
  install(): void {
    if (2 * this.staged.size > this.pageCount) this.#isTracking = true
    for (const [index, bytes] of this.staged) this.page(index).set(bytes)
    this.staged.clear()
    this.#marks = []
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#transfer?.cancel()
    structuredClone(this.buffer, { transfer: [this.buffer] })
  }

  #begin(): void {
    this.#checkOpen()
    this.#transfer?.cancel()
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new ClosedError('the region is closed')
  }
}

/** Receives a region. Pages are staged beside the live region until all are there and verified. */
class ReferenceArrival implements IncomingTransfer {
  readonly #region: ReferenceRegion
  readonly #side: SideStream
  readonly #handlers: RegionHandlers
  readonly #decoder = new PacketDecoder(maxPacketBytes)
  /** Whether a page that is not staged is taken from the live region. */
  readonly #usesLive: boolean
  #isOver = false
  #bytes = 0
  arrived: bigint | undefined

  constructor(region: ReferenceRegion, { ask, side, basis, handlers: to }: ArrivalParts) {
    this.#region = region
    this.#side = side
    this.#handlers = to
    const changed = basis.type === 'changed' ? region.changedSince(basis.mark) : undefined
    const isChanged = basis.type === 'changed' && changed !== undefined
    this.#usesLive = usesLive(basis)
    // Pages staged by an earlier transfer do not match the mark.
    if (basis.type === 'nothing' || isChanged) region.staged.clear()
    const mark = isChanged ? basis.mark : 0
    const digests = isChanged || basis.type === 'nothing' ? new Map() : this.#localDigests()
    side.open({
      data: (bytes) => this.#onData(bytes),
      drained: () => {},
      ended: (reason) => this.#fail(transferError(reason)),
    })
    side.write(writeRegionMessage({ type: 'want', ask, mark, digests, changed: changed ?? [] }))
  }

  install(): void {
    if (this.arrived === undefined) throw new RangeError('the transfer is not complete')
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

  #localDigests(): Map<number, bigint> {
    const digests = new Map<number, bigint>()
    for (let index = 0; index < this.#region.pageCount; index += 1) {
      const bytes = this.#page(index)
      if (bytes !== undefined) digests.set(index, digestOfBytes(bytes))
    }
    return digests
  }

  #page(index: number): Uint8Array | undefined {
    return this.#region.staged.get(index) ?? (this.#usesLive ? this.#region.page(index) : undefined)
  }

  #onData(bytes: Uint8Array): void {
    const fault = this.#decoder.push(Buffer.from(bytes), (body) => this.#onMessage(body))
    if (fault !== undefined) this.#fail(transferError('the sender violated the protocol'))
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
    else this.#fail(transferError('unexpected message'))
  }

  #end(digest: bigint): void {
    const whole = new Uint8Array(this.#region.buffer.byteLength)
    for (let index = 0; index < this.#region.pageCount; index += 1) {
      const page = this.#page(index)
      if (page === undefined) return this.#fail(transferError(`page ${index} is missing`))
      whole.set(page, index * pageBytes)
    }
    if (digestOfBytes(whole) !== digest) {
      this.#region.staged.clear()
      return this.#fail(transferError('digest mismatch'))
    }
    this.arrived = digest
    this.#side.write(writeRegionMessage({ type: 'done', digest }))
    this.#region.clock.nextTurn(() => {
      if (!this.#isOver) this.#handlers.done(digest)
    })
  }

  #fail(error: PairError): void {
    // The sender may close the connection once everything has arrived.
    if (this.#isOver || this.arrived !== undefined) return
    this.#isOver = true
    this.#side.close()
    this.#handlers.failed(error)
  }
}

/**
 * Sends a region by iterative pre-copy: each round sends the pages that the receiver lacks, until
 * so few are dirty that the application can be paused for the rest.
 */
class ReferenceSending implements OutgoingTransfer {
  readonly #region: ReferenceRegion
  readonly #requestNo: number
  readonly #side: SideStream
  readonly #handlers: RegionHandlers
  readonly #decoder = new PacketDecoder(maxPacketBytes)
  /** The receiver's copy of each page, where known. */
  readonly #sent = new Map<number, Uint8Array>()
  #pending: number[] = []
  #phase: 'handshake' | 'copying' | 'nearly' | 'closing' | 'over' = 'handshake'
  #isWritable = true
  #isInBurst = false
  /** The region's digest at the moment of `finish`. */
  #digest = 0n
  #rounds = 0
  #bytes = 0
  #written = 0

  constructor(region: ReferenceRegion, ask: number, side: SideStream, handlers: RegionHandlers) {
    this.#region = region
    this.#requestNo = ask
    this.#side = side
    this.#handlers = handlers
    side.open({
      data: (bytes) => this.#onData(bytes),
      drained: () => {
        this.#isWritable = true
        this.#sendBurst()
      },
      ended: (reason) => this.#fail(transferError(reason)),
    })
  }

  finish(): 'taken' | 'not-yet' | 'too-much' {
    if (this.#phase !== 'nearly') return 'not-yet'
    const dirty = this.#dirty()
    if (dirty.length > maxFinalPages) {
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
    return {
      rounds: this.#rounds,
      bytes: this.#bytes,
      bytesPerSecond: 0,
      writtenPermille: this.#written,
      holdNs: 0,
    }
  }

  #onData(bytes: Uint8Array): void {
    const fault = this.#decoder.push(Buffer.from(bytes), (body) => this.#onMessage(body))
    if (fault !== undefined) this.#fail(transferError('the receiver violated the protocol'))
  }

  #onMessage(body: Uint8Array): void {
    const message = readRegionMessage(body)
    if (message?.type === 'want' && this.#phase === 'handshake') return this.#onWant(message)
    const isDone = message?.type === 'done' && message.digest === this.#digest
    if (!isDone || this.#phase !== 'closing') return this.#fail(transferError('unexpected message'))
    this.#phase = 'over'
    this.#side.close()
    this.#handlers.done(this.#digest)
  }

  #onWant(want: Want): void {
    if (want.ask !== this.#requestNo)
      return this.#fail(transferError('the receiver expects another transfer'))
    const own = want.mark === 0 ? undefined : this.#region.changedSince(want.mark)
    if (want.mark !== 0 && own === undefined)
      return this.#fail(transferError("the changes since the receiver's mark are unknown"))
    const changed = new Set([...(own ?? []), ...want.changed])
    for (let index = 0; index < this.#region.pageCount; index += 1) {
      const bytes = this.#region.page(index)
      const isPresent =
        own === undefined ? want.digests.get(index) === digestOfBytes(bytes) : !changed.has(index)
      if (isPresent) this.#sent.set(index, bytes.slice())
    }
    this.#copy(this.#dirty())
  }

  #copy(pages: number[]): void {
    this.#phase = 'copying'
    this.#pending = pages
    this.#rounds += 1
    this.#sendBurst()
  }

  /** Sends one burst at a time, so that virtual time passes during a round. */
  #sendBurst(): void {
    if (this.#phase !== 'copying' || !this.#isWritable || this.#isInBurst) return
    for (const index of this.#pending.splice(0, burstPages)) this.#sendPage(index)
    if (this.#pending.length === 0) return this.#endRound()
    this.#isInBurst = true
    this.#region.clock.setTimer(burstMs, () => {
      this.#isInBurst = false
      this.#sendBurst()
    })
  }

  #endRound(): void {
    const dirty = this.#dirty()
    this.#written = Math.round((1_000 * dirty.length) / this.#region.pageCount)
    if (dirty.length > nearlyDonePages) {
      if (this.#rounds < maxRounds) return this.#copy(dirty)
      return this.#fail(transferError('the application writes pages faster than they can be sent'))
    }
    this.#phase = 'nearly'
    this.#region.clock.nextTurn(() => {
      if (this.#phase === 'nearly') this.#handlers.nearly?.()
    })
    this.#region.clock.setTimer(finishTimeoutMs, () => {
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
    this.#handlers.failed(error)
  }
}

function usesLive(basis: RegionBasis): boolean {
  return basis.type === 'changed' || (basis.type === 'digests' && basis.withLive)
}

function digestOfBytes(bytes: Uint8Array): bigint {
  const hash = new Hash64()
  hash.bytes(bytes)
  return hash.digest()
}

function transferError(reason: string): PairError {
  return new PairError('ERR_HOTPAIR_LOAD', `the transfer of the shared state failed: ${reason}`)
}

function writeRegionMessage(message: RegionMessage): Uint8Array {
  const writer = new PacketWriter(maxPacketBytes)
  switch (message.type) {
    case 'want':
      writer.begin(typeCodes.want).u48(message.ask).u48(message.mark).u32(message.digests.size)
      for (const [index, digest] of message.digests) writer.u32(index).u64(digest)
      writer.u32(message.changed.length)
      for (const index of message.changed) writer.u32(index)
      break
    case 'page':
      writer.begin(typeCodes.pages).u32(message.index).raw(message.bytes)
      break
    case 'end':
      writer.begin(typeCodes.end).u64(message.digest)
      break
    case 'done':
      writer.begin(typeCodes.done).u64(message.digest)
      break
  }
  return writer.end().take()
}

/** Undefined if `body` is malformed. */
function readRegionMessage(body: Uint8Array): RegionMessage | undefined {
  const reader = new BodyReader().of(body)
  switch (reader.u8()) {
    case typeCodes.want: {
      const ask = reader.u48()
      const mark = reader.u48()
      const digests = new Map<number, bigint>()
      for (let left = reader.u32(); left > 0 && reader.isValid; left -= 1) {
        digests.set(reader.u32(), reader.u64())
      }
      const changed: number[] = []
      for (let left = reader.u32(); left > 0 && reader.isValid; left -= 1)
        changed.push(reader.u32())
      return reader.isComplete ? { type: 'want', ask, mark, digests, changed } : undefined
    }
    case typeCodes.pages:
      return { type: 'page', index: reader.u32(), bytes: reader.rest() }
    case typeCodes.end: {
      const digest = reader.u64()
      return reader.isComplete ? { type: 'end', digest } : undefined
    }
    case typeCodes.done: {
      const digest = reader.u64()
      return reader.isComplete ? { type: 'done', digest } : undefined
    }
    default:
      return undefined
  }
}
