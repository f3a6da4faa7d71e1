/**
 * Guesses from the source of a function what it does with a row. Running a handler cannot show in time
 * whether it compares or modifies one: it runs once, and must get either an object or its copy beforehand.
 */

export type AnyFunction = (...args: never[]) => unknown

export interface SourceScan {
  /** It assigns to a property, or calls a method such as `push`. */
  readonly modifies: boolean
  readonly modifiesParameter: boolean
  readonly comparesParameter: boolean
  /** It passes its parameter to another function and assigns nothing, or it is bound. */
  readonly delegates: boolean
  readonly callsUpdate: boolean
  /** It compares the third argument of one of its calls of `update`. */
  readonly comparesInitial: boolean
}

const comment = /\/\*[\s\S]*?\*\/|\/\/.*/
const string = /"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'/
const regExp = /\/(?<=[(,=:!&|?>]\s{0,8}\/)(?:\\.|[^\\/\n])+\//
const plain =
  /[\w$\u00aa-\uffff]+|[!=]==?|[<>]=|=>|\?\.|\.{3}|\+\+|--|(?:\*\*|&&|\|\||\?\?|[-+*/%&|^])?=|\S/
export const token: RegExp = new RegExp(
  `(${comment.source})|(${string.source}|${regExp.source})|${plain.source}`,
  'g',
)
const templateText = /(?:\\[\s\S]|\$(?!\{)|[^`\\$])*(`|\$\{|$)/y

// These patterns match tokens with one space between them. The first parameter is `#`.
const assignment = /(\. \S+|\]) ([^\s!=<>]*=|\+\+|--) |(\+\+|--) \S+ [.[]|(?<!\. )\bdelete /
export const mutator: RegExp =
  /\. (assign|push|pop|shift|unshift|splice|sort|reverse|fill|add|clear|set(?!Timer)[A-Z]\w*|write\w*) \(/
const parameterPath = /(\+\+ |-- |delete |\. assign \( )?#( \??\. \S+| \[ [^\]]* \])* \S+ /g
const redeclaration =
  /# =>|#[^()#]*\) =>|function [^()]*\([^()]*#|\b(const|let|var) ([[{][^\]}]*)?#/
const notLiteral = String.raw`(?!(null|undefined|true|false|void|-|\d\w*) )`

/** A longer source is not scanned, so its function gets a copy. */
export const maxSourceLength = 65_536
const maxScans = 1_000
const scans = new Map<string, SourceScan>()

export function scanSource(target: AnyFunction): SourceScan {
  const source = Function.prototype.toString.call(target)
  if (source.length > maxSourceLength) return { ...scan([]), modifies: true }
  let result = scans.get(source)
  if (result === undefined) {
    if (scans.size === maxScans) scans.clear()
    result = scan(markParameter(tokensOf(source)))
    scans.set(source, result)
  }
  return result
}

/** A string, a regular expression and each text of a template become `0`. */
export function tokensOf(source: string): string[] {
  const tokens: string[] = []
  const isInTemplate: boolean[] = []
  token.lastIndex = 0
  for (let match = token.exec(source); match; match = token.exec(source)) {
    const [text, comment, literal] = match
    if (text === '`' || (text === '}' && isInTemplate.pop())) {
      templateText.lastIndex = token.lastIndex
      if (templateText.exec(source)?.[1] === '${') isInTemplate.push(true)
      token.lastIndex = Math.max(token.lastIndex, templateText.lastIndex)
      tokens.push('0')
    } else if (!comment) tokens.push(literal ? '0' : text)
    if (text === '{') isInTemplate.push(false)
  }
  return tokens
}

/** Returns the tokens after the first parameter. */
export function markParameter(tokens: readonly string[]): string[] {
  const start = tokens[1] === '=>' ? 0 : tokens.indexOf('(') + 1
  const name = /^[\w$]+$/.test(tokens[start] ?? '') ? tokens[start] : undefined
  const isParameter = (at: number) => tokens[at] === name && !/^\??\.$/.test(tokens[at - 1] ?? '')
  return tokens.map((each, at) => (isParameter(at) ? '#' : each)).slice(start + 1)
}

function scan(tokens: readonly string[]): SourceScan {
  const text = ` ${tokens.join(' ')} `
  const modifies = (part: string) => assignment.test(part) || mutator.test(part)
  const initials = tokens.flatMap((each, at) =>
    each === 'update' && tokens[at + 1] === '(' ? [argumentsAt(tokens, at + 2)[2] ?? ''] : [],
  )
  return {
    modifies: modifies(text),
    modifiesParameter: (text.match(parameterPath) ?? []).some(modifies),
    comparesParameter: compares(text, '#') && !redeclaration.test(text),
    delegates: /[(,] # [,)]|\[ native code \]/.test(text) && !text.includes(' = '),
    callsUpdate: initials.length > 0,
    comparesInitial: initials.some((name) => /^[\w$#][\w$. ]*$/.test(name) && compares(text, name)),
  }
}

/** The parts between commas, up to the closing bracket. */
export function argumentsAt(tokens: readonly string[], start: number): string[] {
  const found: string[][] = [[]]
  for (let at = start, depth = 0; at < tokens.length; at += 1) {
    const each = tokens[at] ?? ''
    if ('([{'.includes(each)) depth += 1
    else if (')]}'.includes(each) && --depth < 0) break
    if (each === ',' && depth === 0) found.push([])
    else found.at(-1)?.push(each)
  }
  return found.map((each) => each.join(' '))
}

/** Whether the variable or path `name` is compared with something that could be the same object. */
function compares(text: string, name: string): boolean {
  const it = name.replace(/[$.]/g, '\\$&')
  const patterns = [
    String.raw`(?<!\.|typeof) ${it} [!=]==? ${notLiteral}`,
    String.raw` ${notLiteral}\S+ [!=]==? ${it} (?!\??\.|[[(])`,
    String.raw`(has|includes|indexOf|switch) \( ${it} \)`,
    String.raw`Object \. is \( (${it} ,|[^;]*?, ${it} \))`,
  ]
  return patterns.some((pattern) => new RegExp(pattern).test(text))
}
