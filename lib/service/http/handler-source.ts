/** Finds out from its text what a command or query can see of its argument. */

const name = String.raw`[\w$]+`
const head = String.raw`^(?:function\b\s*)?(?:${name}\s*)?\(\s*`
/** A name, or a destructuring without defaults. */
const state = String.raw`(?:${name}|\{[\w$\s,:]*\})\s*`
const absent = new RegExp(String.raw`^${name}\s*=>|${head}(?:${state}(?:,\s*)?)?\)`)
const named = new RegExp(String.raw`${head}${state},\s*(${name})\s*[,)]`)
/** Without rest properties, computed keys, strings and comments. */
const destructured = new RegExp(String.raw`${head}${state},\s*(\{[\w$\s,:={}]*)\)`)

/**
 * Includes each property that `handler` can read, and is empty if it ignores its argument. Undefined
 * if in doubt. `handler.length` would miss a parameter that has a default.
 */
export function visibleProperties(handler: unknown): ReadonlySet<string> | undefined {
  const text = Function.prototype.toString.call(handler)
  if (/\b(arguments|eval)\b|\[native code\]/.test(text)) return undefined
  const pattern = destructured.exec(text)?.[1]
  if (pattern !== undefined) return new Set(wordsOf(pattern))
  const parameter = named.exec(text)?.[1]
  const isUnused = wordsOf(text).filter((word) => word === parameter).length === 1
  return isUnused || absent.test(text) ? new Set() : undefined
}

function wordsOf(text: string): readonly string[] {
  return text.match(/[\w$]+/g) ?? []
}
