/** Guesses the inputs from which a schema may have made a stored value. See `stand-ins.ts`. */

import { types } from 'node:util'
import { attempt } from '../util/attempt.js'
import { childrenOf, descendantsOf, isEqual, type Place, pathOf, typeOf } from './places.js'

const maxFields = 100
const maxSubsetFields = 5
const minDigestLength = 16
const maxHintLength = 256
export const commonInputs: readonly unknown[] = [
  ...['1', 1, 'a', true, 'aA1!aA1!aA1!', 'a@example.com', 'https://example.com/'],
  ...['2000-01-01T00:00:00.000Z', '2000-01-01', '00000000-0000-4000-8000-000000000000'],
]

/** Inputs that replace one refused value, or some values in it. */
export type Patch = readonly (readonly [Place, unknown])[]

/** A union, a set or an exception names no item, so the stored values in a container are tried too. */
export function innerPatchesOf(place: Place, isStored: (place: Place) => boolean): Patch[] {
  const byPath = new Map<string, Place[]>()
  for (const part of descendantsOf(place).slice(1)) {
    if (typeof part.value === 'string' || !isStored(part)) continue
    // A list and its items have one path.
    const path = Array.isArray(part.value) ? `${pathOf(part)}[]` : pathOf(part)
    const group = byPath.get(path) ?? []
    if (group.push(part) === 1) byPath.set(path, group)
  }
  const patchFor = (parts: readonly Place[], rank: number): Patch =>
    parts.flatMap((part) => {
      const input = inversesOf(part.value)[rank]
      return input === undefined ? [] : [[part, input] as const]
    })
  const groups = [...byPath.values()].slice(0, maxFields)
  const singles = [0, 1, 2].flatMap((rank) => groups.map((parts) => patchFor(parts, rank)))
  const plain = groups.filter(([part]) => part && childrenOf(part).length === 0)
  const count = plain.length > maxSubsetFields ? 0 : 2 ** plain.length
  const subsets = Array.from({ length: count }, (_, bits) =>
    plain.filter((_, at) => bits & (1 << at)),
  ).filter(({ length }) => length > 1 && length < plain.length)
  const several = [plain, ...subsets].map((chosen) => patchFor(chosen.flat(), 0))
  return [...singles, ...several].filter(({ length }) => length > 0)
}

/** The inputs from which schemas usually make such a value. */
export function inversesOf(value: unknown): unknown[] {
  const json = () => attempt(() => JSON.stringify(value))
  const defined = (...inputs: unknown[]) => inputs.filter((input) => input !== undefined)
  if (typeof value === 'boolean') return [String(value), Number(value), value ? 'yes' : 'no']
  if (typeof value === 'number') return [String(value), value / 100]
  if (typeof value === 'bigint') return [String(value), Number(value)]
  if (typeof value === 'string') return Number.isFinite(Number(value)) ? [Number(value)] : []
  if (value === null) return ['']
  if (types.isDate(value))
    return defined(value.toJSON(), value.getTime(), value.toJSON()?.slice(0, 10))
  if (types.isUint8Array(value))
    return (['base64', 'hex'] as const).map((encoding) => Buffer.from(value).toString(encoding))
  if (value instanceof Map) return [Object.fromEntries(value), [...value]]
  if (value instanceof Set) return [[...value]]
  return defined(Array.isArray(value) ? attempt(() => value.join()) : undefined, json())
}

/** The allowed words, bounds and lengths that a message names. */
export function hintsIn(message: string): unknown[] {
  const numbers = (expectationIn(message).match(/\d+(\.\d+)?/g) ?? []).slice(0, 2).map(Number)
  const lengths = numbers.filter((each) => Number.isInteger(each) && each <= maxHintLength)
  const texts = lengths.flatMap((length) => ['1'.repeat(length), 'a'.repeat(length)])
  return [...wordsIn(message), ...numbers, ...texts]
}

export function typeExpectedBy(message: string): string | undefined {
  const named = /\b(string|number|boolean)\b/.exec(expectationIn(message))?.[1]
  return named ?? (wordsIn(message).length > 0 ? 'string' : undefined)
}

export function wordsIn(message: string): string[] {
  return Array.from(
    expectationIn(message).matchAll(/"([^"]+)"|'([^']+)'/g),
    ([, one, other]) => one ?? other ?? '',
  )
}

function expectationIn(message: string): string {
  return message.split(/received|\(was /)[0] ?? ''
}

/** The inputs that give `wanted`, if the schema multiplies a number or adds to it. */
export function extrapolate(
  { input, output }: { input: unknown; output: unknown },
  wanted: unknown,
): unknown[] {
  const [from, to, target] = [Number(input), Number(output), Number(wanted)]
  if (!isNumeric(wanted) || !isNumeric(output) || !from || !to) return []
  const inputs = [(target * from) / to, target - to + from]
  return typeof input === 'string' ? inputs.map(String) : inputs
}

function isNumeric(value: unknown): boolean {
  return typeof value === 'number' || typeof value === 'bigint'
}

/** Arithmetic may miss a number by a rounding error. */
export function isClose(value: unknown, output: unknown): boolean {
  if (typeof value !== 'number' || typeof output !== 'number') return isEqual(value, output)
  return Object.is(value, output) || Math.abs(value - output) <= 1e-12 * Math.abs(value)
}

/** A hash has no input that could be found, so its type and length must do. */
export function isLikeDigest(value: unknown, output: unknown): boolean {
  if (typeOf(value) !== typeOf(output) || isNumeric(value) || typeof value === 'boolean')
    return false
  return (
    typeof value !== 'string' || value.length >= Math.min(String(output).length, minDigestLength)
  )
}
