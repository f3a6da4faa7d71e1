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
const statementStart = /^(const|return|delete|;)$/
/** A statement such as `hash.update(row.text)`, whose effect is not followed. */
const otherStatement = /(^ => \{|;) (?!(const|return|delete|\}|# \. \S+ =) )/
/** The patterns of this file would split such a name. */
const unusualName = /[\\\u00aa-\uffff]/

type Formulas = ReadonlyMap<string, readonly string[]>

export interface FormulaNames {
  /** In the formula, and in those of the constants and assigned fields that it uses. A write to one computes the field again. */
  readonly used: ReadonlySet<string>
  /** These include every field of the row that it may read. Undefined if that is unknown. */
  readonly possible: ReadonlySet<string> | undefined
}

/** Undefined if the formula of `field` uses the row as a whole, or the function is not straight code. */
export function namesInFormula(source: string, field: string): FormulaNames | undefined {
  const tokens = bodyOf(source)
  if (tokens === undefined) return undefined
  const formulas = assignmentsIn(tokens)
  const returned = returnedFormula(tokens, field)
  if (returned === undefined || (returned.length === 0 && !formulas.has(field))) return undefined
  const own = [...returned, ...(formulas.get(field) ?? [])]
  const used = namesFrom(own, (name) => formulas.get(name) ?? [])
  const text = ` ${tokens.join(' ')} `
  const isOpaque = otherStatement.test(text) || unusualName.test(text)
  const possible = isOpaque ? undefined : namesFrom(own, (name) => sourcesOf(name, formulas))
  return used && { used, possible }
}

function namesFrom(
  own: readonly string[],
  formulasOf: (name: string) => readonly string[],
): ReadonlySet<string> | undefined {
  const names = new Set<string>()
  const open = [...own]
  for (const formula of open) {
    if (/#(?! \??\. [\w$])/.test(formula)) return undefined
    for (const name of formula.match(/[\w$]+/g) ?? []) {
      if (!names.has(name)) open.push(...formulasOf(name))
      names.add(name)
    }
  }
  return names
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
  const all = tokensOf(source)
  const arrow = all.indexOf('=>')
  const head = all.slice(0, arrow).join(' ')
  // A default or another name for a field is not followed.
  if (!/^(\( )?([\w$]+|\{[\w$ ,.]*\})( , [\w$]+)?( \))?$/.test(head)) return undefined
  const row = /^(?:\( )?([\w$]+)|\.{3} ([\w$]+)/.exec(head)
  const tokens = markParameter([row?.[1] ?? row?.[2] ?? '_', ...all.slice(arrow)])
  const text = ` ${tokens.join(' ')} `
  const isStraight =
    !branching.test(text) &&
    !mutator.test(text) &&
    !/ const [[{]/.test(text) &&
    text.split(' return ').length <= 2
  return isStraight ? tokens : undefined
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
