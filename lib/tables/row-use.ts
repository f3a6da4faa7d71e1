/**
 * Reads from the source of a function what it does with its first parameter. Running it cannot show
 * that: it has one chance, and must get either the object or a copy beforehand.
 */

export interface RowUse {
  /** It compares the row with another object, or only keeps it where its caller can. */
  readonly needsIdentity: boolean
  /** It assigns to a property, perhaps of another object. */
  readonly assigns: boolean
  /** It may change the row, or let another function do so, although a comparison has found it new. */
  readonly mayChangeNew: boolean
  /** It compares some values, and assigns to no property. */
  readonly onlyCompares: boolean
}

const commentOrText = /\/\*.*?\*\/|\/\/[^\n]*|(["'`])(?:\\.|(?!\1)[^\\])*\1/gs
const token = /[\w$]+|[!=]==?|[<>]=|=>|\?\.|\.{3}|\+\+|--|(?:\*\*|&&|\|\||\?\?|[-+*/%&|^])?=|\S/g
const literal = /^(null|undefined|void|true|false|-|\d.*)$/
const assignment = /(\. \S+|\]) [^\s!=<>]*=( |$)|(\. \S+|\]) (\+\+|--)|(\+\+|--) \S+ [.[]|delete /
const call = /(?<!\b(?:if|return|while|for))(?<=[\w$)\].]) \(/
const identityCall = /(has|includes|indexOf|switch) \( # \)|Object \. is \( (# ,|[\w$ .]+, # \))/g
const argument = /((?<!\bif )\(|,) #( \. \S+)* [,)]/
/** The end of the branch that a new row takes. */
const exit = /(# ===? [\w$. ]+|===? # )(\) (\{ )?(return|throw)|\?)/
const maxKnown = 1_000
const known = new Map<string, RowUse>()

export function rowUseOf(change: (...args: never[]) => unknown): RowUse {
  const source = Function.prototype.toString.call(change)
  let use = known.get(source)
  if (use === undefined) {
    if (known.size === maxKnown) known.clear()
    use = read(source)
    known.set(source, use)
  }
  return use
}

/** Works on tokens with one space between them. The parameter is `#`, and each string `0`. */
function read(source: string): RowUse {
  const code = source.replace(commentOrText, (_, quote) => (quote ? ' 0 ' : ' '))
  const tokens: readonly string[] = code.match(token) ?? []
  const start = tokens[1] === '=>' ? 0 : tokens.indexOf('(') + 1
  const name = /^[\w$]+$/.test(tokens[start] ?? '') ? tokens[start] : undefined
  const isRow = (at: number) => tokens[at] === name && !/^\??\.$/.test(tokens[at - 1] ?? '')
  const body = tokens.map((each, at) => (isRow(at) ? '#' : each)).slice(start + 1)
  const text = `${body.join(' ')} ;`
  const assigns = assignment.test(text)
  const plain = text.replace(/\. (push|add) \( # \)/g, '= #')
  const keeps = /\S = # [;,)}\w]/.test(plain) && !assigns && !call.test(plain)
  const isCompared = compares(body) || text.search(identityCall) >= 0
  const whileNew = plain.split(exit, 1).join('').replace(identityCall, '')
  return {
    needsIdentity: (keeps || isCompared) && !isShadowed(text),
    assigns,
    mayChangeNew: assignment.test(whileNew) || argument.test(whileNew),
    onlyCompares: !assigns && /[!=]=|Object \. is/.test(text),
  }
}

function compares(tokens: readonly string[]): boolean {
  const isAt = (at: number, pattern: RegExp) => pattern.test(tokens[at] ?? '')
  return tokens.some((each, at) => {
    if (each !== '#' || isAt(at - 1, /^typeof$/) || isAt(at + 1, /^(\??\.|\[|\()$/)) return false
    return [-1, 1].some((side) => isAt(at + side, /^[!=]=/) && !isAt(at + 2 * side, literal))
  })
}

/** An inner function or variable has the same name. */
function isShadowed(text: string): boolean {
  return /# =>|#[^()]*\) =>|function [^()]*\([^()]*#|\b(const|let|var) ([[{][^=]*)?#/.test(text)
}
