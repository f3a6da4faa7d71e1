/** Checks that a state has what the `init()` of changed code would create. */

const maxDepth = 8

/**
 * Describes the first property of `expected` that `actual` lacks or has as another type. Null and
 * undefined stand for any type.
 *
 * `sameInit` is the text of `init`, if the state's code had the same. A property that this text names,
 * or a nested one, was then probably removed or replaced by a command, and is not compared.
 */
export function findMissingProperty(
  expected: unknown,
  actual: unknown,
  sameInit: string | undefined,
): string | undefined {
  if (sameInit === undefined) return compare(expected, actual, { path: 'state', depth: maxDepth })
  if (typeOf(expected) !== 'Object') return undefined
  const words = new Set(sameInit.match(/[\p{ID_Continue}$]+/gu))
  const unnamed = Object.entries(Object(expected)).filter(([key]) => !words.has(key))
  return compare(Object.fromEntries(unnamed), actual, { path: 'state', depth: 1 })
}

function compare(
  expected: unknown,
  actual: unknown,
  { path, depth }: { readonly path: string; readonly depth: number },
): string | undefined {
  if (expected === undefined || expected === null || actual === null) return undefined
  if (actual === undefined) return `init() creates ${path}, which the state lacks`
  const [wanted, found] = [typeOf(expected), typeOf(actual)]
  if (wanted !== found) return `${path} is of type ${found}, but of type ${wanted} in init()`
  if (wanted !== 'Object' || depth === 0) return undefined
  for (const [key, value] of Object.entries(expected)) {
    // A property that the state has set to undefined is not missing.
    const other = Object.hasOwn(actual, key) ? (Reflect.get(actual, key) ?? null) : undefined
    const problem = compare(value, other, { path: `${path}.${key}`, depth: depth - 1 })
    if (problem !== undefined) return problem
  }
  return undefined
}

function typeOf(value: unknown): string {
  return typeof value === 'object'
    ? Object.prototype.toString.call(value).slice(8, -1)
    : typeof value
}
