/** Keeps a spreadsheet from running exported text as a formula, in a way that an import can undo. */

/** Includes what looks escaped. A spreadsheet may drop control characters. */
const formula = /^'*([\s\p{Cc}]*[-=+@\uff0b\uff0d\uff1d\uff20]|[\t\r\n])/u
const operator = /[-=+@\uff0b\uff0d\uff1d\uff20]/
/** A spreadsheet that splits at one of these ignores the quotes of a comma-separated cell. */
const separator = /[;|\t\r\n]/
/** From a separator to where the cell that it would begin has its first character. */
const gap = /[;|\t\r\n][;|\s\p{Cc}"'\u2060]*/gu
/** The word joiner is invisible, and tells this apostrophe from one in the text. */
const innerEscape = "'\u2060"

export function escapeFormula(text: string): string {
  // Within text, `@` is mostly a mention, and runs nothing without a function or a reference.
  const isInert = !/[(|!]/.test(text)
  const inner = replaceGaps(text, (each, next) =>
    next === '@' && isInert && !each.endsWith(innerEscape) ? each : each + innerEscape,
  )
  return formula.test(inner) ? `'${inner}` : inner
}

export function unescapeFormula(cell: string): string {
  const inner = cell.startsWith("'") && formula.test(cell) ? cell.slice(1) : cell
  return replaceGaps(inner, (each) => (each.endsWith(innerEscape) ? each.slice(0, -2) : each))
}

function replaceGaps(text: string, replace: (gap: string, next: string) => string): string {
  if (!separator.test(text)) return text
  return text.replace(gap, (each: string, at: number) => {
    const next = text[at + each.length] ?? ''
    return operator.test(next) ? replace(each, next) : each
  })
}
