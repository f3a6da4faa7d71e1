/**
 * Encodes arguments, results and events as text, which is how they travel and how the replicated
 * tables store them.
 *
 * A value that JSON can express is JSON, which V8 handles faster than any library. Any other is `#`
 * and MessagePack in base64, and `undefined` is empty. Equal values give equal text, which the
 * tables rely on; `v8.serialize` does not promise that.
 */

import { MessagePack } from './msgpack.js'
import { malformed, maxDepth, tooDeep } from './structure.js'

/** Most results are a word or a small number, for which starting V8's JSON code is the main cost. */
const maxWordLength = 10
const maxDigits = 9

export class Codec {
  /** For the messages around the values. */
  readonly messages: MessagePack = new MessagePack()

  /** Throws if `value` cannot be encoded. With `source`, it may hold views, which only JSON can read. */
  encode(value: unknown, source?: { clone(value: unknown): unknown }): string {
    if (value === undefined) return ''
    if (typeof value === 'string' && isWord(value)) return `"${value}"`
    if (typeof value === 'boolean' || Number.isFinite(value)) return `${value}`
    if (isJson(value, 0)) return JSON.stringify(value)
    const { buffer, byteOffset, length } = this.messages.encode(
      source ? source.clone(value) : value,
    )
    return `#${Buffer.from(buffer, byteOffset, length).toString('base64')}`
  }

  /** Throws if `text` is malformed or too deep. */
  decode(text: string): unknown {
    if (text === '') return undefined
    if (text.startsWith('#')) return this.messages.decode(Buffer.from(text.slice(1), 'base64'))
    let value = text.length <= maxWordLength + 2 ? shortValueOf(text) : undefined
    if (value !== undefined) return value
    try {
      value = JSON.parse(text)
    } catch {
      // The parser's message differs between versions of Node.js.
      throw malformed()
    }
    if (isJson(value, 0)) return value
    throw malformed()
  }
}

/** Whether `text` is short, and JSON escapes nothing in it. */
function isWord(text: string): boolean {
  if (text.length > maxWordLength) return false
  for (let at = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at)
    if (code < 0x20 || code > 0x7e || code === 0x22 || code === 0x5c) return false
  }
  return true
}

/** Undefined unless `text` is the JSON of a word or of a small whole number. */
function shortValueOf(text: string): unknown {
  const last = text.length - 1
  if (last > 0 && text[0] === '"' && text[last] === '"') {
    const word = text.slice(1, last)
    return isWord(word) ? word : undefined
  }
  if (last >= maxDigits || (last > 0 && text[0] === '0')) return undefined
  let value = 0
  for (let at = 0; at <= last; at += 1) {
    const digit = text.charCodeAt(at) - 0x30
    if (digit < 0 || digit > 9) return undefined
    value = 10 * value + digit
  }
  return value
}

/** Whether an encoded value is JSON. */
export function isJsonText(text: string): boolean {
  return text !== '' && !text.startsWith('#')
}

/** Whether JSON preserves `value`, apart from `undefined`. Throws if it is too deep. */
export function isJson(value: unknown, depth = 0): boolean {
  if (typeof value === 'number') return Number.isFinite(value)
  if (typeof value !== 'object') {
    return typeof value === 'string' || typeof value === 'boolean' || value === undefined
  }
  if (value === null) return true
  if (depth === maxDepth) throw tooDeep()
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Array.prototype && Array.isArray(value)) {
    for (const item of value) if (!isJson(item, depth + 1)) return false
    return true
  }
  if (prototype !== Object.prototype) return false
  for (const key in value) {
    // Any object can be indexed by its own keys.
    const item = (value as Record<string, unknown>)[key]
    // Copying a property named `__proto__` would change the target's prototype.
    if (key === '__proto__' || !isJson(item, depth + 1)) return false
  }
  return true
}
