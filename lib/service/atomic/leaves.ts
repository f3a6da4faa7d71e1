/**
 * Dates, regular expressions and bytes in a transaction. Built-in functions accept no proxy of these,
 * so a handler gets the object itself, whose contents are saved first. Only a large typed array or
 * DataView gets a proxy, which saves the ranges that change.
 */

import { types } from 'node:util'
import { clampIndex, type Draft, draftKey, draftOf, rawOf, type Tracker } from './draft.js'

/** Saving this much takes a few microseconds. */
const maxSavedBytes = 16_384
/** The widest number that a Buffer or DataView writes. */
const maxNumberBytes = 8
/** Roughly the memory of an entry in the undo log. */
const savedRangeBytes = 256

/** Methods that neither change their object nor pass it to a callback. */
const readers =
  /^((read|get|to)[A-Z].*|at|includes|indexOf|lastIndexOf|join|keys|values|valueOf|entries|equals|compare|copy|slice|subarray|with)$/

export function viewOfLeaf(tracker: Tracker, raw: object): object {
  if (ArrayBuffer.isView(raw)) {
    if (raw.byteLength > maxSavedBytes) return new BytesDraft(tracker, raw).view
    save(tracker, bytesOf(raw))
  } else if (types.isDate(raw)) {
    const time = raw.getTime()
    tracker.onRollback(() => raw.setTime(time))
  } else if (types.isRegExp(raw)) {
    const { lastIndex } = raw
    tracker.onRollback(() => Reflect.set(raw, 'lastIndex', lastIndex))
  } else if (types.isAnyArrayBuffer(raw)) {
    const { byteLength } = raw
    save(tracker, new Uint8Array(raw))
    tracker.onRollback(() => {
      if (raw.byteLength !== byteLength) Reflect.get(raw, 'resize')?.call(raw, byteLength)
    })
  }
  return raw
}

function bytesOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength)
}

function save(tracker: Tracker, bytes: Uint8Array): void {
  const saved = Buffer.from(bytes)
  tracker.onRollback(() => saved.copy(bytes))
}

class BytesDraft implements Draft, ProxyHandler<ArrayBufferView> {
  readonly raw: ArrayBufferView
  readonly view: object
  readonly #tracker: Tracker
  /** Bytes per element. */
  readonly #width: number
  #savedBytes = 0
  #isAllSaved = false

  constructor(tracker: Tracker, raw: ArrayBufferView) {
    this.#tracker = tracker
    this.#width = Reflect.get(raw, 'BYTES_PER_ELEMENT') ?? 1
    this.raw = raw
    this.view = new Proxy(raw, this)
  }

  get(raw: ArrayBufferView, key: string | symbol): unknown {
    if (key === draftKey) return this
    const value: unknown = Reflect.get(raw, key)
    if (typeof value !== 'function' || key === 'constructor') return this.#tracker.read(value)
    return (...args: unknown[]) => {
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

  defineProperty(): boolean {
    return false
  }

  /** A part of the same memory, as from `subarray`, is handed out as it is. */
  #guard(result: unknown): unknown {
    const { raw } = this
    if (result === raw) return this.view
    if (ArrayBuffer.isView(result) && result.buffer === raw.buffer) {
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

  /** Covers the elements that a method may change. */
  #rangeOf(method: string, args: readonly unknown[]): [start: number, count: number] {
    const [first, second] = [Object(args[0]), Number(args[1])]
    if (/^set[A-Z]/.test(method)) return [Number(first), maxNumberBytes]
    if (/^write[A-Z]/.test(method)) return [second, maxNumberBytes]
    if (method === 'set') return [second, Number(first.length)]
    if (method === 'write') return [second, 3 * first.length]
    if (method === 'fill') return [second, this.#countOf(args, 1)]
    if (method === 'copyWithin') return [Number(first), this.#countOf(args, 1)]
    return [0, this.#length]
  }

  /** Once the ranges add up to the whole, the whole is saved, which bounds the undo log. */
  #save(start: number, count: number): void {
    if (this.#isAllSaved) return this.#tracker.checkOpen()
    const all = bytesOf(this.raw)
    const from = clampIndex(start, this.#length) * this.#width
    const part = all.subarray(from, from + Math.max(0, count) * this.#width)
    this.#savedBytes += part.length + savedRangeBytes
    this.#isAllSaved = this.#savedBytes >= all.length
    save(this.#tracker, this.#isAllSaved ? all : part)
  }
}
