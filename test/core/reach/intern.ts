/** Keeps one instance of each value, so that the search compares references and hashes numbers. */

export type Interned<Value> = Readonly<Value> & { readonly id: number }

/**
 * Fields of the core's state that cannot affect this model: `failures` and `inARow` only set delays,
 * `isGiven` only matters for stuck deliveries, and the `reason` of a resync is only reported.
 */
const ignored: ReadonlySet<string> = new Set(['failures', 'inARow', 'isGiven', 'reason'])

const numbers = new WeakMap<object, number>()
const numbersByText = new Map<string, number>()

/** The same number for equal values. A value must not change afterwards. */
export function numberOf(value: object): number {
  if ('id' in value && typeof value.id === 'number') return value.id
  const known = numbers.get(value)
  if (known !== undefined) return known
  const text = textOf(value)
  const number = numbersByText.get(text) ?? numbersByText.size
  numbersByText.set(text, number)
  numbers.set(value, number)
  return number
}

function textOf(value: object): string {
  const parts: string[] = []
  for (const [name, part] of Object.entries(value)) {
    if (part === undefined || ignored.has(name)) continue
    parts.push(`${name}:${typeof part === 'object' ? numberOf(part) : part}`)
  }
  return parts.sort().join()
}

const instances = new Map<string, object>()

/** The one instance that equals `value`. Its `id` is above 0. */
export function intern<const Value extends object>(value: Value): Interned<Value> {
  const text = textOf(value)
  const instance = instances.get(text) ?? { id: instances.size + 1, ...value }
  instances.set(text, instance)
  return instance as Interned<Value>
}

/** Caches a pure function. Arguments are compared by reference. */
export function memoize<Key, Result>(compute: (key: Key) => Result): (key: Key) => Result {
  const results = new Map<Key, Result>()
  return (key) => {
    const known = results.get(key)
    if (known !== undefined) return known
    const result = compute(key)
    results.set(key, result)
    return result
  }
}
