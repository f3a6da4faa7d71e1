/** Shows a graph of objects in bounded time. `util.inspect` would expand a shared object on every path. */

import { inspect, types } from 'node:util'

export const maxEntries = 100
const maxTotalEntries = 10_000
const maxDepth = 8
const lineLength = 72

/** One place at which a value occurs. */
interface Place {
  readonly label: string
  readonly path: string
  readonly value: unknown
  readonly depth: number
  /** Only at an object's first place, and within the bounds. */
  contents?: { readonly places: readonly Place[]; readonly size: number }
}

type Entry = readonly [label: string, step: string, value: unknown]

const briefly = (value: unknown, depth = 0): string =>
  inspect(value, { depth, maxArrayLength: maxEntries, maxStringLength: 1_000 })

function isContainer(value: unknown): value is object {
  if (typeof value !== 'object' || value === null || inspect.custom in value) return false
  const tag = Object.prototype.toString.call(value)
  return /^\[object (Object|Array|Map|Set)\]$/.test(tag)
}

/** Each object appears once, at its shortest path. Its other places name that path. */
export function objectText(value: unknown): string {
  const root: Place = { label: '', path: 'state', value, depth: 0 }
  const paths = new Map<object, string>()
  const queue = [root]
  for (const place of queue) {
    const { value, path, depth } = place
    if (queue.length > maxTotalEntries || depth > maxDepth) break
    if (!isContainer(value) || paths.has(value)) continue
    paths.set(value, path)
    const { entries, size } = entriesOf(value)
    const places = entries.map(([label, step, value]) => ({
      label,
      path: path + step,
      value,
      depth: depth + 1,
    }))
    place.contents = { places, size }
    queue.push(...places)
  }
  return render(root, paths)
}

function entriesOf(value: object): { readonly entries: readonly Entry[]; readonly size: number } {
  if (types.isMap(value)) {
    const entries = firstOf(value).map(
      ([key, item]): Entry => [`${briefly(key)} => `, `.get(${briefly(key)})`, item],
    )
    return { entries, size: value.size }
  }
  if (types.isSet(value) || Array.isArray(value)) {
    const entries = firstOf<unknown>(value).map((item, at): Entry => ['', `[${at}]`, item])
    return { entries, size: Array.isArray(value) ? value.length : value.size }
  }
  const keys = Object.keys(value)
  const entries = firstOf(keys).map((key): Entry => {
    // A getter could change the state.
    const item = Object.getOwnPropertyDescriptor(value, key)?.value
    return /^[a-z_$][\w$]*$/i.test(key)
      ? [`${key}: `, `.${key}`, item]
      : [`${briefly(key)}: `, `[${briefly(key)}]`, item]
  })
  return { entries, size: keys.length }
}

function firstOf<Item>(items: Iterable<Item>): Item[] {
  const first: Item[] = []
  for (const item of items) if (first.push(item) === maxEntries) break
  return first
}

function render({ value, contents }: Place, paths: ReadonlyMap<object, string>): string {
  if (!isContainer(value)) return briefly(value)
  const name = Object.getPrototypeOf(value)?.constructor?.name ?? 'Object'
  if (contents === undefined) return paths.has(value) ? `[see ${paths.get(value)}]` : `[${name}]`
  const { places, size } = contents
  const parts = places.map((place) => place.label + render(place, paths))
  if (size > parts.length) parts.push(`... ${size - parts.length} more`)
  const count = types.isMap(value) || types.isSet(value) ? `(${size})` : ''
  const prefix = name === 'Object' || name === 'Array' ? '' : `${name}${count} `
  const [open, close] = Array.isArray(value) ? '[]' : '{}'
  const line = parts.join(', ')
  const body =
    line.length <= lineLength
      ? line && ` ${line} `
      : `\n  ${parts.join(',\n').replaceAll('\n', '\n  ')}\n`
  return prefix + open + body + close
}
