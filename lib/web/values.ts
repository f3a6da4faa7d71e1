/**
 * JSON that preserves every value of a service, which `hotpair/web` and the HTTP handler use with
 * each other. What plain JSON would change becomes `{ "$hotpair": [TYPE, CONTENT] }`.
 */

import { malformed, maxDepth, tooDeep } from '../calls/structure.js'
import { isDate } from './clock.js'

export const tagKey = '$hotpair'

/** Always an object, because body parsers refuse other JSON. Throws if `value` cannot be encoded. */
export function toTaggedBody(value: unknown): unknown {
  return tagged('value', toTagged(value))
}

/**
 * Throws if `value` cannot be encoded. With `isForFile`, bigints are decimal and dates are in ISO 8601,
 * which releases before 0.5.0 cannot read.
 */
export function toTagged(value: unknown, depth = 0, isForFile = false): unknown {
  if (value === undefined) return depth === 0 ? tagged('undefined', null) : undefined
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value
  if (typeof value === 'bigint')
    return isForFile ? tagged('integer', String(value)) : tagged('bigint', value.toString(16))
  if (typeof value === 'number') {
    return Math.abs(value) <= Number.MAX_SAFE_INTEGER ? value : tagged('number', String(value))
  }
  if (typeof value !== 'object') throw new TypeError(`it holds a ${typeof value}; use plain data`)
  if (isForFile && isDate(value) && value.toJSON()) return tagged('time', value.toJSON())
  if (isDate(value)) return tagged('date', String(value.getTime()))
  if (value instanceof Uint8Array) return tagged('bytes', toBase64(value))
  if (depth === maxDepth) throw tooDeep()
  const convert = (item: unknown) => toTagged(item, depth + 1, isForFile)
  if (Array.isArray(value)) return value.map(convert)
  if (value instanceof Set) return tagged('set', Array.from(value, convert))
  if (value instanceof Map)
    return tagged(
      'map',
      Array.from(value, (entry) => entry.map(convert)),
    )
  const prototype: object | null = Object.getPrototypeOf(value)
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) {
    throw new TypeError(`it holds an instance of ${prototype.constructor?.name}; use plain data`)
  }
  const entries = Object.entries(value)
    .filter(([, item]) => item !== undefined)
    .map(([key, item]) => [key, convert(item)])
  return Object.hasOwn(value, tagKey) ? tagged('object', entries) : Object.fromEntries(entries)
}

/** Throws if the parsed `json` is malformed. */
export function fromTagged(json: unknown, depth = 0): unknown {
  if (typeof json !== 'object' || json === null) return json
  if (depth > maxDepth + 1) throw tooDeep()
  const convert = (item: unknown) => fromTagged(item, depth + 1)
  if (Array.isArray(json)) return json.map(convert)
  const [type, content] = tagKey in json ? listOf(json[tagKey]) : ['object', Object.entries(json)]
  if (type === 'value') return convert(content)
  if (type === 'undefined') return undefined
  if (typeof content === 'string') return fromText(type, content)
  if (type === 'set') return new Set(listOf(content).map(convert))
  const entries = listOf(content)
    .map(listOf)
    .map(([key, item]) => [convert(key), convert(item)] as const)
  if (type === 'map') return new Map(entries)
  if (type === 'object') return Object.fromEntries(entries)
  throw malformed()
}

function fromText(type: unknown, text: string): unknown {
  if (type === 'number') return Number(text)
  if (type === 'date') return new Date(Number(text))
  if (type === 'bigint')
    return text.startsWith('-') ? -BigInt(`0x${text.slice(1)}`) : BigInt(`0x${text}`)
  if (type === 'integer' && /^-?\d+$/.test(text)) return BigInt(text)
  if (type === 'time' && /^[-+]?\d{4,6}-/.test(text) && new Date(text).toJSON())
    return new Date(text)
  if (type !== 'bytes') throw malformed()
  const binary = atob(text)
  return new Uint8Array(binary.length).map((_, at) => binary.charCodeAt(at))
}

function tagged(type: string, content: unknown): object {
  return { [tagKey]: [type, content] }
}

function listOf(json: unknown): readonly unknown[] {
  if (Array.isArray(json)) return json
  throw malformed()
}

function toBase64(bytes: Uint8Array): string {
  let binary = ''
  for (let at = 0; at < bytes.length; at += 8_192) {
    binary += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + 8_192))
  }
  return btoa(binary)
}
