/**
 * Dates, regular expressions and bytes in a transaction. Built-in functions accept no proxy of these,
 * so a handler gets the object itself, whose contents are saved first. Only a large typed array or
 * DataView gets a proxy, which saves the ranges that change.
 */

import { types } from 'node:util'
import { attempt } from '../../../util/attempt.js'
import { clampIndex, type Draft, draftKey, draftOf, rawOf, type Tracker } from './draft.js'
import { isBinary } from './kinds.js'

/** Saving this much takes a few microseconds. */
const maxSavedBytes = 16_384
/** The widest number that a Buffer or DataView writes. */
const maxNumberBytes = 8
/** Roughly the memory of an entry in the undo log. */
const savedRangeBytes = 256

/** Methods that neither change their object nor pass it to a callback. */
const readers =
  /^((read|get|to)[A-Z].*|at|includes|indexOf|lastIndexOf|join|keys|values|valueOf|entries|equals|compare|copy|slice|subarray|with)$/

const { isView } = ArrayBuffer

export function viewOfLeaf(tracker: Tracker, raw: object): object {
  tracker.noteUnusual(raw)
  if (isView(raw) && raw.byteLength > maxSavedBytes && tracker.style !== 'raw-bytes')
    return new BytesDraft(tracker, raw).view
  if (isBinary(raw)) {
    new BytesBackup(tracker, raw).save(0, raw.byteLength)
    return raw
  }
  const isComplete = tracker.style !== 'version-1'
  const keys = Reflect.ownKeys(raw)
  tracker.onRollback(() => {
    for (const key of Reflect.ownKeys(raw))
      if (isComplete && !keys.includes(key)) Reflect.deleteProperty(raw, key)
  })
  if (types.isDate(raw)) {
    const time = raw.getTime()
    tracker.onRollback(() => raw.setTime(time))
  } else if (types.isRegExp(raw)) {
    const { lastIndex, source, flags } = raw
    tracker.onRollback(() => {
      if (isComplete && (raw.source !== source || raw.flags !== flags)) raw.compile(source, flags)
      Reflect.set(raw, 'lastIndex', lastIndex)
    })
  }
  return raw
}

/** Puts bytes back, even if their buffer has been resized, or detached as by `transfer`. */
class BytesBackup {
  readonly #tracker: Tracker
  readonly #raw: ArrayBufferView | ArrayBufferLike
  readonly #offset: number
  readonly #length: number
  readonly #bufferLength: number
  readonly #maxByteLength: number | undefined
  #buffer: ArrayBufferLike

  constructor(tracker: Tracker, raw: ArrayBufferView | ArrayBufferLike) {
    this.#tracker = tracker
    this.#raw = raw
    this.#buffer = isView(raw) ? raw.buffer : raw
    this.#offset = isView(raw) ? raw.byteOffset : 0
    this.#length = raw.byteLength
    this.#bufferLength = this.#buffer.byteLength
    this.#maxByteLength = this.#isResizable ? Reflect.get(this.#buffer, 'maxByteLength') : undefined
  }

  save(from: number, count: number): void {
    const start = this.#offset + from
    const saved = Buffer.from(new Uint8Array(this.#buffer, start, count))
    this.#tracker.onRollback(() => {
      if (isDetached(this.#buffer)) this.#substitute()
      else if (this.#isResizable) Object(this.#buffer).resize(this.#bufferLength)
      saved.copy(new Uint8Array(this.#buffer), start)
    })
  }

  get #isResizable(): boolean {
    return Reflect.get(this.#buffer, 'resizable') === true
  }

  #substitute(): void {
    const raw = this.#raw
    const options = { maxByteLength: this.#maxByteLength }
    const buffer: ArrayBuffer = Reflect.construct(ArrayBuffer, [this.#bufferLength, options])
    const range = [buffer, this.#offset, this.#length / widthOf(raw)] as const
    this.#buffer = buffer
    if (Buffer.isBuffer(raw)) this.#tracker.substitute(raw, Buffer.from(...range))
    else
      this.#tracker.substitute(
        raw,
        isView(raw) ? Reflect.construct(raw.constructor, range) : buffer,
      )
  }
}

/** Node.js 20 lacks the property `detached`. */
function isDetached(buffer: ArrayBufferLike): boolean {
  return attempt(() => new Uint8Array(buffer)) === undefined
}

/** Bytes per element. */
function widthOf(raw: object): number {
  return Reflect.get(raw, 'BYTES_PER_ELEMENT') ?? 1
}

let bytesDrafts: WeakMap<object, BytesDraft> | undefined

/**
 * `ArrayBuffer.isView` denies that a proxy is bytes, and many libraries then copy it as an object with
 * numbered properties. This notes the question, so that listing those can throw. The answer stays,
 * because other libraries would pass the proxy to built-in functions.
 */
function watchIsView(): WeakMap<object, BytesDraft> {
  const drafts = new WeakMap<object, BytesDraft>()
  const original = ArrayBuffer.isView
  Reflect.set(ArrayBuffer, 'isView', (value: object) => {
    if (original(value)) return true
    const draft = drafts.get(value)
    if (draft) draft.isTakenForObject = true
    return false
  })
  return drafts
}

class BytesDraft implements Draft, ProxyHandler<ArrayBufferView> {
  readonly raw: ArrayBufferView
  readonly view: object
  isTakenForObject = false
  readonly #tracker: Tracker
  readonly #backup: BytesBackup
  readonly #width: number
  #savedBytes = 0
  #isAllSaved = false

  constructor(tracker: Tracker, raw: ArrayBufferView) {
    this.#tracker = tracker
    this.#backup = new BytesBackup(tracker, raw)
    this.#width = widthOf(raw)
    this.raw = raw
    this.view = new Proxy(raw, this)
    bytesDrafts ??= watchIsView()
    bytesDrafts.set(this.view, this)
  }

  get(raw: ArrayBufferView, key: string | symbol): unknown {
    if (key === draftKey) return this
    if (key === 'buffer' || key === 'slice') this.isTakenForObject = false
    if (key === 'buffer' && !this.#isAllSaved) this.#save(0, this.#length)
    const value: unknown = Reflect.get(raw, key)
    if (typeof value !== 'function' || key === 'constructor') return this.#tracker.read(value)
    return (...args: unknown[]) => {
      if (key === 'toJSON') this.#refuseIfTakenForObject()
      if (typeof key === 'string' && !readers.test(key)) this.#save(...this.#rangeOf(key, args))
      const target = key === 'copy' ? draftOf(args[0]) : undefined
      if (target instanceof BytesDraft) target.#save(Number(args[1] ?? 0), this.#countOf(args, 2))
      const given = args.map((each) => (draftOf(each) instanceof BytesDraft ? rawOf(each) : each))
      return this.#guard(Reflect.apply(value, raw, given))
    }
  }

  set(raw: ArrayBufferView, key: string | symbol, value: unknown): boolean {
    const index = typeof key === 'string' && 'length' in raw ? Number(key) : Number.NaN
    // A snapshot would lose a named property.
    if (String(index) !== key) return false
    this.#save(index, 1)
    return Reflect.set(raw, key, value)
  }

  ownKeys(raw: ArrayBufferView): (string | symbol)[] {
    this.#refuseIfTakenForObject()
    return Reflect.ownKeys(raw)
  }

  #refuseIfTakenForObject(): void {
    if (!this.isTakenForObject || this.#tracker.style === 'version-1') return
    this.#tracker.needsRawBytes = true
    throw new TypeError('with atomic, copy large binary data of the state with ctx.clone()')
  }

  defineProperty(): boolean {
    return false
  }

  /** A part of the same memory, as from `subarray`, is handed out as it is. */
  #guard(result: unknown): unknown {
    const { raw } = this
    if (result === raw) return this.view
    if (isView(result) && result.buffer === raw.buffer) {
      this.#save(
        (result.byteOffset - raw.byteOffset) / this.#width,
        result.byteLength / this.#width,
      )
    }
    return result
  }

  get #length(): number {
    return this.raw.byteLength / this.#width
  }

  /** The elements between the start and end arguments, which begin at position `at`. */
  #countOf(args: readonly unknown[], at: number): number {
    const length = this.#length
    const end = typeof args[at + 1] === 'number' ? clampIndex(args[at + 1], length) : length
    return end - clampIndex(args[at], length)
  }

  /** Covers the elements that a method may change: all of them, unless it is known. */
  #rangeOf(method: string, args: readonly unknown[]): [start: number, count: number] {
    const [first, second] = [Object(args[0]), Number(args[1])]
    if (this.#tracker.style === 'version-1' && method.startsWith('setFrom'))
      return [Number(first), maxNumberBytes]
    if (/^set(Big)?(Int|Uint|Float)\d+$/.test(method)) return [Number(first), maxNumberBytes]
    if (/^write(Big)?(U?Int|Uint|Float|Double)/.test(method)) return [second, maxNumberBytes]
    if (method === 'set') return [second, Number(first.length)]
    if (method === 'write') return [second, 3 * first.length]
    if (method === 'fill') return [second, this.#countOf(args, 1)]
    if (method === 'copyWithin') return [Number(first), this.#countOf(args, 1)]
    return [0, this.#length]
  }

  /** Once the ranges add up to the whole, the whole is saved, which bounds the undo log. */
  #save(start: number, count: number): void {
    if (this.#isAllSaved) return this.#tracker.checkOpen()
    const { byteLength } = this.raw
    const from = clampIndex(start, this.#length) * this.#width
    const bytes = Math.min(byteLength - from, (Math.ceil(Math.max(0, count)) || 0) * this.#width)
    this.#savedBytes += bytes + savedRangeBytes
    this.#isAllSaved = this.#savedBytes >= byteLength
    if (this.#isAllSaved) this.#backup.save(0, byteLength)
    else this.#backup.save(from, bytes)
  }
}
