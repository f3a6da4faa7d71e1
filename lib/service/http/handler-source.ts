/** Finds out from its text whether a command or query can see its arguments at all. */

const name = String.raw`[\w$]+`
const head = String.raw`(?:function\b\s*)?(?:${name}\s*)?`
/** A name, or a destructuring without defaults. */
const state = String.raw`(?:${name}|\{[\w$\s,:]*\})`
const parameters = new RegExp(
  String.raw`^(?:${name}\s*=>|${head}\(\s*(?:${state}\s*(?:,\s*)?)?\)|${head}\(\s*${state}\s*,\s*(${name})\s*[,)])`,
)

/** False if in doubt. `handler.length` would miss a parameter that has a default. */
export function ignoresArguments(handler: unknown): boolean {
  const text = Function.prototype.toString.call(handler)
  const [match, args] = parameters.exec(text) ?? []
  if (match === undefined || /\b(arguments|eval)\b|\[native code\]/.test(text)) return false
  return text.split(/[^\w$]+/).filter((word) => word === args).length <= 1
}
