/** Reads from the source of a schema's transform what it may compute a field from. */

import {
  argumentsAt,
  markParameter,
  maxSourceLength,
  mutator,
  token,
  tokensOf,
} from './source-scan.js'

const maxLiterals = 16
/** These make a statement depend on others in ways that are not followed. */
const branching = / (if|for|while|switch|try|let|var|function|\+\+|--|[^\s!=<>]+=|\] =) /
const statementStart = /^(const|let|var|return|delete|if|for|while|switch|try|throw|;)$/
/** A statement such as `hash.update(row.text)`, whose effect is not followed. */
const otherStatement = /(^ => \{|;) (?!(const|return|delete|\}|# \. \S+ =) )/
const wholeRow = /#(?! \??\. [\w$])/

type Formulas = ReadonlyMap<string, readonly string[]>

export interface FormulaNames {
  has(name: string): boolean
  /** They include every field of the row that the formula reads. */
  readonly isComplete: boolean
}

/** The names in the formula of `field`, and in those of the constants and assigned fields that it uses. */
export function namesInFormula(source: string, field: string): FormulaNames {
  const tokens = bodyOf(source) ?? []
  const formulas = assignmentsIn(tokens)
  const returned = returnedFormula(tokens, asciiOf(field))
  const open = returned ? [...returned, ...(formulas.get(asciiOf(field)) ?? [])] : []
  const names = new Set<string>()
  for (const formula of open)
    for (const name of formula.match(/[\w$]+/g) ?? []) {
      if (!names.has(name)) open.push(...sourcesOf(name, formulas))
      names.add(name)
    }
  const isComplete =
    open.length > 0 && isStraight(tokens) && !open.some((formula) => wholeRow.test(formula))
  return { has: (name) => names.has(asciiOf(name)), isComplete }
}

/** One spelling for a letter and its escape, which the patterns of this file take for part of a name. */
function asciiOf(text: string): string {
  return text.replace(
    /[\u00aa-\uffff]|\\u([\da-f]{4})/gi,
    (letter, code?: string) => `$u${code ? Number.parseInt(code, 16) : letter.charCodeAt(0)}_`,
  )
}

/** The formulas of a constant or assigned field, and those that may modify it by a call. */
function sourcesOf(name: string, formulas: Formulas): readonly string[] {
  const own = formulas.get(name)
  if (own === undefined) return []
  const it = name.replaceAll('$', '\\$')
  const call = new RegExp(`(^|[^.] )${it}( \\??\\. \\S+)+ \\(|[(,] ${it} [,)]`)
  return [...own, ...[...formulas.values()].flat().filter((formula) => call.test(formula))]
}

/** The tokens from the arrow on. `#` is the row, or the rest of a destructured one. */
function bodyOf(source: string): readonly string[] | undefined {
  if (source.length > maxSourceLength) return undefined
  const all = tokensOf(asciiOf(source))
  const arrow = all.indexOf('=>')
  const head = all.slice(0, arrow).join(' ')
  // A default or another name for a field is not followed.
  if (!/^(\( )?([\w$]+|\{[\w$ ,.]*\})( , [\w$]+)?( \))?$/.test(head)) return undefined
  const row = /^(?:\( )?([\w$]+)|\.{3} ([\w$]+)/.exec(head)
  const tokens = markParameter([row?.[1] ?? row?.[2] ?? '_', ...all.slice(arrow)])
  return tokens.indexOf('return') === tokens.lastIndexOf('return') ? tokens : undefined
}

function isStraight(tokens: readonly string[]): boolean {
  const text = ` ${tokens.join(' ')} `
  return ![branching, mutator, otherStatement, / const [[{]|\\/].some((each) => each.test(text))
}

/** By the name of a constant, or of a field of the row. A conditional or other assignment counts as a use of the whole row. */
function assignmentsIn(tokens: readonly string[]): Formulas {
  const formulas = new Map<string, string[]>()
  const isAssigned = (at: number) => tokens[at] === '#' && tokens[at + 3] === '='
  for (const [at, each] of tokens.entries()) {
    if (each !== '=') continue
    const isPlain =
      tokens[at - 2] === 'const' || (isAssigned(at - 3) && !/^[(,?:&|]$/.test(tokens[at - 4] ?? ''))
    const end = tokens.findIndex(
      (next, to) => to > at && (statementStart.test(next) || isAssigned(to)),
    )
    const formula = isPlain ? tokens.slice(at + 1, end < 0 ? undefined : end).join(' ') : '#'
    const path = /([\w$#]+(?: \. [\w$]+)*)$/.exec(tokens.slice(Math.max(0, at - 15), at).join(' '))
    for (const name of path?.[1]?.match(/[\w$]+/g) ?? [])
      formulas.set(name, [...(formulas.get(name) ?? []), formula])
  }
  return formulas
}

/** What the returned object literal gives for `field`. Empty if it passes the row's own field on. */
function returnedFormula(tokens: readonly string[], field: string): readonly string[] | undefined {
  const start = tokens[1] === '(' ? 2 : tokens.indexOf('return') + 1
  if (start > 2 && tokens[start] === '#' && /^[;}]$/.test(tokens[start + 1] ?? '')) return []
  if (start === 0 || tokens[start] !== '{') return undefined
  const properties = argumentsAt(tokens, start + 1)
  const own = properties.findLastIndex((each) => each === field || each.startsWith(`${field} : `))
  // A later spread or computed name may set it too.
  const later = properties.slice(own + 1).filter((each) => !/^([\w$]+( : |$)|$)/.test(each))
  if (own < 0) return later.every((each) => each === '... #') ? [] : undefined
  return [properties[own]?.replace(/^\S+ : /, '') ?? '', ...later]
}

/** Its first strings and numbers, and for each simple regular expression a text that matches. */
export function literalsIn(source: string): (string | number)[] {
  const found = new Set<string | number>()
  for (const [text, , literal] of source.slice(0, maxSourceLength).matchAll(new RegExp(token))) {
    if (literal?.startsWith('/')) found.add(textMatching(literal.slice(1, -1)))
    else if (literal) found.add(literal.slice(1, -1))
    else if (/^\d+$/.test(text)) found.add(Number(text))
  }
  return [...found].slice(0, maxLiterals)
}

function textMatching(pattern: string): string {
  const samples: Record<string, string> = { w: 'a', d: '1', s: ' ', D: '-', W: '-', b: '' }
  return pattern.replace(
    /\\(.)|\[\^.*?\]|\[(.).*?\]|\(\?:|\{.*?\}|\|[^)]*|[$^()?*+]/g,
    (all, escaped?: string, first?: string) =>
      escaped ? (samples[escaped] ?? escaped) : (first ?? (all.startsWith('[') ? '!' : '')),
  )
}
