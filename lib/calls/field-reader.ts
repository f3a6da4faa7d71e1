/**
 * Reads the fields of a message straight from its MessagePack bytes. Any unusual value goes to the
 * library, so this accepts the same frames as a released member, and finds the same in them.
 */

import { Buffer } from 'node:buffer'
import type { MessagePack } from './msgpack.js'
import { malformed, numberBytes } from './structure.js'

/** Up to this length, a loop is faster than a call into Node.js. */
const maxCopiedLength = 48
const maxCachedLength = 32
/** By hash. A string that is used again need not be hashed for each map that it is looked up in. */
const recentNames: string[] = new Array<string>(1_024).fill('')

/** Each method throws if the field is missing, or has another type. */
export class FieldReader {
  readonly #library: MessagePack
  readonly #bytes: Uint8Array
  #at = 0
  /** The unread fields, including the items of a list that has been entered. */
  #left = 1

  constructor(library: MessagePack, bytes: Uint8Array) {
    this.#library = library
    this.#bytes = bytes
    this.list()
  }

  get isDone(): boolean {
    return this.#left === 0
  }

  /** Further fields are ignored, but must be well-formed. */
  end(): void {
    if (this.#left > 0 || this.#at !== this.#bytes.length) this.#library.decode(this.#bytes)
  }

  count(): number {
    const head = this.#head()
    if (head < 0x80) return head
    const isUnsigned = head >= 0xcc && head <= 0xcf
    const value = isUnsigned ? this.#uint(1 << (head - 0xcc)) : this.#otherNumber(head)
    if (value <= Number.MAX_SAFE_INTEGER) return value
    throw malformed()
  }

  /** A field that an earlier release does not send. */
  countOrZero(): number {
    return this.#left === 0 ? 0 : this.count()
  }

  text(maxLength: number): string {
    const start = this.#at
    const head = this.#head()
    if (head === 0xa0) return ''
    if (head >> 5 !== 5 && (head < 0xd9 || head > 0xdb)) throw malformed()
    const from = this.#skip(head < 0xc0 ? head - 0xa0 : this.#uint(1 << (head - 0xd9)))
    const text =
      asciiOf(this.#bytes, from, this.#at) ?? this.#library.decodeScalar(this.#bytes, start)
    if (typeof text === 'string' && text.length <= maxLength) return text
    throw malformed()
  }

  /** A text that many messages repeat. */
  name(maxLength: number): string {
    const bytes = this.#bytes
    const start = this.#at + 1
    const length = (bytes[start - 1] ?? 0) - 0xa0
    if (length <= 0 || length >= maxCachedLength || length > maxLength) return this.text(maxLength)
    let hash = 0
    for (let at = start; at < start + length; at += 1) hash = (31 * hash + (bytes[at] ?? 0)) | 0
    const slot = hash & (recentNames.length - 1)
    const recent = recentNames[slot] ?? ''
    if (recent.length === length && isAsciiAt(bytes, start, recent)) {
      this.#head()
      this.#at += length
      return recent
    }
    const text = this.text(maxLength)
    recentNames[slot] = text
    return text
  }

  /** Enters a list, whose items are the next fields. The caller must read all. Returns their number. */
  list(): number {
    const head = this.#head()
    if (head >> 4 !== 9 && head !== 0xdc && head !== 0xdd) throw malformed()
    const length = head < 0xa0 ? head - 0x90 : this.#uint(2 << (head - 0xdc))
    this.#left += length
    return length
  }

  /** The reverse of `packTexts`. */
  packed(): string[] {
    const count = this.list()
    if (count === 1) {
      const length = this.count()
      const text = this.#utf8()
      if (text.length === length) return [text]
      throw malformed()
    }
    const lengths: number[] = []
    while (lengths.length < count) lengths.push(this.count())
    const all = this.#utf8()
    const texts: string[] = []
    let at = 0
    for (const length of lengths) {
      texts.push(all.slice(at, at + length))
      at += length
    }
    if (at !== all.length) throw malformed()
    return texts
  }

  #utf8(): string {
    const bytes = this.#bytes
    const head = this.#head()
    if (head < 0xc4 || head > 0xc6) throw malformed()
    const start = this.#skip(this.#uint(1 << (head - 0xc4)))
    const end = this.#at
    const short = asciiOf(bytes, start, end)
    if (short !== undefined) return short
    if (bytes instanceof Buffer) return bytes.toString(undefined, start, end)
    return Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start).toString()
  }

  #otherNumber(head: number): number {
    const length = numberBytes[head - 0xca]
    if (length === undefined) throw malformed()
    const start = this.#skip(length) - 1
    const value = this.#library.decodeScalar(this.#bytes, start)
    if (typeof value === 'number' && Number.isInteger(value) && value >= 0) return value
    throw malformed()
  }

  #head(): number {
    const head = this.#bytes[this.#at++]
    if (head === undefined || this.#left-- === 0) throw malformed()
    return head
  }

  #uint(length: number): number {
    let value = 0
    for (let at = this.#skip(length); at < this.#at; at += 1)
      value = value * 256 + (this.#bytes[at] ?? 0)
    return value
  }

  /** Returns where the skipped bytes start. */
  #skip(length: number): number {
    const start = this.#at
    if (length > this.#bytes.length - start) throw malformed()
    // `| 0` keeps the field a small integer, although `#uint` also computes larger ones.
    this.#at = (start + length) | 0
    return start
  }
}

function isAsciiAt(bytes: Uint8Array, start: number, text: string): boolean {
  for (let index = 0; index < text.length; index += 1) {
    const code = text.charCodeAt(index)
    if (code !== bytes[start + index] || code > 0x7f) return false
  }
  return true
}

/** Undefined unless the bytes are a short text in ASCII. */
function asciiOf(bytes: Uint8Array, start: number, end: number): string | undefined {
  if (end - start > maxCopiedLength) return undefined
  const codes = new Array<number>(end - start)
  for (let at = start; at < end; at += 1) {
    const byte = bytes[at] ?? 0
    if (byte > 0x7f) return undefined
    codes[at - start] = byte
  }
  return String.fromCharCode.apply(undefined, codes)
}
