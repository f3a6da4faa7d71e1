/** JSON from and for callers in other languages. Text that parsing would alter is refused. */

import { reasonOf } from '../../api/errors.js'
import { isJson } from '../../calls/codec.js'
import { maxDepth } from '../../calls/structure.js'

/** Enough to identify a double, and so what other languages print of one. */
const doubleDigits = 17
/** From here on, programs write a double with an exponent. */
const minExponentForm = 1e21

/** Short enough for any nesting to fit on the stack. */
const maxReprintedLength = 2_048

const decoder = new TextDecoder('utf-8', { fatal: true })

/** The top-level properties that must be exact. If empty, nothing must be; if undefined, everything. */
export type Checked = ReadonlySet<string> | undefined

/** The JSON is valid, but its value is not what was written. */
export class InexactJson extends Error {}

/** Throws an Error that continues "the arguments …". */
export function parseJson(source: Uint8Array | string, checked?: Checked): unknown {
  let text: string
  let value: unknown
  try {
    text = typeof source === 'string' ? source : decoder.decode(source)
    value = JSON.parse(text)
  } catch (error) {
    throw new Error(`are not JSON in UTF-8: ${reasonOf(error)}`)
  }
  if (checked?.size === 0) return value
  // Text that prints the same again has lost nothing, and printing is much faster than the check.
  if (text.length <= maxReprintedLength && JSON.stringify(value) === text) return value
  checkTokens(text, Array.isArray(value) ? undefined : checked)
  return value
}

/** The same for the result of a body parser, in which only the size of a number shows a loss. */
export function checkParsedJson(value: unknown, checked: Checked, depth = 0): void {
  if (checked?.size === 0) return
  if (typeof value === 'object' && value !== null && depth <= maxDepth) {
    const items = checked
      ? Array.from(checked, (key) => Reflect.get(value, key))
      : Object.values(value)
    for (const item of items) checkParsedJson(item, undefined, depth + 1)
  }
  if (typeof value !== 'number' || Math.abs(value) <= Number.MAX_SAFE_INTEGER) return
  if (Math.abs(value) >= minExponentForm && Number.isFinite(value)) return
  throw new InexactJson(
    `have the number ${value}, which the body parser may have rounded; send it as a string, or mount the handler before the parser`,
  )
}

/** `text` is valid JSON. */
function checkTokens(text: string, checked: Checked): void {
  // A number matches if it has an exponent or may have more than 15 digits.
  const tokens = /["{}:]|(?<![\d.])(?:[\d.]+[eE][-+]?\d+|[\d.]{16,})/g
  const objects: Set<string>[] = []
  let quoted = ''
  let isChecked = true
  for (let match = tokens.exec(text); match; match = tokens.exec(text)) {
    const [token] = match
    if (token === '"') {
      tokens.lastIndex = endOfString(text, match.index)
      quoted = text.slice(match.index, tokens.lastIndex)
    } else if (token === '{') objects.push(new Set())
    else if (token === '}') objects.pop()
    else if (token === ':') {
      const name = quoted.includes('\\') ? JSON.stringify(JSON.parse(quoted)) : quoted
      if (checked && objects.length === 1) isChecked = checked.has(name.slice(1, -1))
      if (isChecked && objects.at(-1)?.has(name))
        throw new InexactJson(`have the property ${name.slice(0, 100)} twice`)
      objects.at(-1)?.add(name)
    } else if (isChecked && !isExact(token)) {
      throw new InexactJson(
        `have the number ${token.slice(0, 100)}, which would become ${Number(token)}; send it as a string`,
      )
    }
  }
}

function endOfString(text: string, start: number): number {
  let at = start + 1
  while (text[at] !== '"') at += text[at] === '\\' ? 2 : 1
  return at + 1
}

function isExact(token: string): boolean {
  const value = Number(token)
  const digits = digitsOf(token)
  if (value === 0 || !Number.isFinite(value)) return digits === ''
  if (/^\d+(\.0+)?$/.test(token))
    return [value, BigInt(value)].some((each) => digits === digitsOf(String(each)))
  return (
    digits.length <= doubleDigits ||
    digits === digitsOf(value.toPrecision(Math.min(digits.length, 100)))
  )
}

/** The significant digits of a number without a sign. */
function digitsOf(text: string): string {
  return /[1-9](\d*[1-9])?/.exec(text.replace(/\.|e.*/gi, ''))?.[0] ?? ''
}

/** Plain JSON for any value of a service. A replacer makes `JSON.stringify` several times slower. */
export function toJson(value: unknown): string {
  return JSON.stringify(value ?? null, isJson(value) ? undefined : replace)
}

/** Converts what `JSON.stringify` would refuse or turn into `{}`. */
function replace(this: Record<string, unknown>, key: string, value: unknown): unknown {
  // A Buffer's own `toJSON` has already been applied to `value`.
  const original = this[key]
  if (original instanceof Uint8Array) return Buffer.from(original).toString('base64')
  if (value instanceof Map || value instanceof Set) return [...value]
  return typeof value === 'bigint' ? String(value) : value
}
