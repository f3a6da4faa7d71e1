/**
 * MessagePack with extensions for bigint, Date, Map and Set. A value that would arrive as something
 * else, such as a class instance, is an error.
 */

import { types } from 'node:util'
import { Decoder, Encoder, ExtData } from '@msgpack/msgpack'
import { checkStructure, extensionTypes, malformed, maxDepth, tooDeep } from './structure.js'

/** An encoder's buffer never shrinks, so one that has grown beyond this is replaced. */
const maxKeptBytes = 262_144

export class MessagePack {
  readonly #sortKeys: boolean
  readonly #extensionCodec = {
    tryToEncode: (value: unknown) => this.#toExtension(value),
    decode: (data: Uint8Array, type: number) => this.#fromExtension(data, type),
  }
  // The default key cache calls `Math.random`, which is replicated during a frame.
  readonly #decoder = new Decoder({ extensionCodec: this.#extensionCodec, keyDecoder: null })
  #encoder: Encoder
  /** The maps and sets that are being encoded. */
  #nesting = 0

  /** With `sortKeys`, the order of an object's properties does not change the bytes. */
  constructor({ sortKeys = false }: { readonly sortKeys?: boolean } = {}) {
    this.#sortKeys = sortKeys
    this.#encoder = this.#createEncoder()
  }

  /** Returns a view that is valid until the next call. Throws if `value` cannot be encoded. */
  encode(value: unknown): Uint8Array {
    let bytes: Uint8Array
    try {
      bytes = this.#encoder.encodeSharedRef(value)
    } catch (error) {
      this.#encoder = this.#createEncoder()
      throw error instanceof Error && error.message.startsWith('Too deep') ? tooDeep() : error
    }
    if (bytes.length > maxKeptBytes) this.#encoder = this.#createEncoder()
    // The encoder counts levels differently, and anew within each map or set.
    if (bytes.length > maxDepth) checkStructure(bytes)
    return bytes
  }

  /** Throws if `bytes` is malformed or too deep. Byte arrays in the result are views of `bytes`. */
  decode(bytes: Uint8Array): unknown {
    checkStructure(bytes)
    return this.#decoder.decode(bytes)
  }

  /**
   * The string or number at `start`. It gets the following bytes too, because the library reads past
   * the end of broken UTF-8, and every release must find the same text.
   */
  decodeScalar(bytes: Uint8Array, start: number): unknown {
    const [value] = this.#decoder.decodeMulti(bytes.subarray(start))
    return value
  }

  /** Call after an interrupt, which may have ended `encode` without running a `finally`. */
  reset(): void {
    this.#encoder = this.#createEncoder()
    this.#nesting = 0
  }

  #createEncoder(): Encoder {
    return new Encoder({
      extensionCodec: this.#extensionCodec,
      sortKeys: this.#sortKeys,
      ignoreUndefined: true,
      maxDepth: maxDepth + 1,
    })
  }

  /** Called for every value but null, booleans, numbers and strings. Null means no extension. */
  #toExtension(value: unknown): ExtData | null {
    if (typeof value === 'bigint') {
      return new ExtData(extensionTypes.bigint, Buffer.from(value.toString(16)))
    }
    if (typeof value !== 'object' || value === null) throw unsupported(`a ${typeof value}`)
    if (Array.isArray(value) || value instanceof Uint8Array) return null
    const prototype: object | null = Object.getPrototypeOf(value)
    // The last test admits the literals of another realm.
    if (prototype === Object.prototype || prototype === null || !Object.getPrototypeOf(prototype)) {
      if (Object.hasOwn(value, '__proto__')) throw unsupported('a property named __proto__')
      return null
    }
    if (types.isUint8Array(value)) return null
    if (types.isMap(value)) return this.#collection(extensionTypes.map, [...value].flat())
    if (types.isSet(value)) return this.#collection(extensionTypes.set, [...value])
    if (!types.isDate(value))
      throw unsupported(`an instance of ${prototype.constructor?.name}`, value)
    const time = Buffer.alloc(8)
    time.writeDoubleBE(value.getTime())
    return new ExtData(extensionTypes.date, time)
  }

  #collection(type: number, items: readonly unknown[]): ExtData {
    if (this.#nesting === maxDepth) throw tooDeep()
    this.#nesting += 1
    try {
      return new ExtData(type, this.#encoder.encode(items))
    } finally {
      this.#nesting -= 1
    }
  }

  #fromExtension(data: Uint8Array, type: number): unknown {
    if (type === extensionTypes.bigint) {
      const [, sign, digits] = /^(-?)([\da-f]+)$/.exec(Buffer.from(data).toString()) ?? []
      if (digits === undefined) throw malformed()
      return sign === '' ? BigInt(`0x${digits}`) : -BigInt(`0x${digits}`)
    }
    if (type === extensionTypes.date && data.length === 8) {
      return new Date(Buffer.from(data).readDoubleBE())
    }
    if (type !== extensionTypes.map && type !== extensionTypes.set) throw malformed()
    const items = this.#decoder.decode(data)
    if (!Array.isArray(items)) throw malformed()
    if (type === extensionTypes.set) return new Set(items)
    if (items.length % 2 !== 0) throw malformed()
    const map = new Map<unknown, unknown>()
    for (let index = 0; index < items.length; index += 2) map.set(items[index], items[index + 1])
    return map
  }
}

/** The messages are part of replicated replies, so better advice cannot replace them everywhere. */
const refusedValues = new WeakMap<object, object>()

function unsupported(what: string, value?: object): TypeError {
  const error = new TypeError(`it holds ${what}; use plain data`)
  if (value) refusedValues.set(error, value)
  return error
}

/** Set if `encode` has thrown `error` at an iterator. */
export function iteratorAdviceOf(error: unknown): string | undefined {
  const value = refusedValues.get(Object(error)) ?? {}
  if (Symbol.asyncIterator in value) return 'it holds an iterator; read it with for await'
  return 'next' in value && Symbol.iterator in value
    ? 'it holds an iterator; return [...range]'
    : undefined
}
