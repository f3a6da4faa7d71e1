/**
 * Guesses from the source of a function whether it compares or modifies objects. Running it cannot
 * show that in time: it runs once, and must get either an object or its copy beforehand.
 */

export type AnyFunction = (...args: never[]) => unknown

export interface SourceScan {
  /** It assigns to a property, or calls a method such as `push`. */
  readonly modifies: boolean
  /** It compares a variable with another, or with the result of a call. */
  readonly comparesVariables: boolean
  readonly comparesParameter: boolean
  readonly modifiesParameter: boolean
}

const string = /(["'])(?:\\.|(?!\1)[^\\\n])*\1|`[^`$]*`/
const regExp = /\/(?<=[(,=:!&|?>]\s{0,8}\/)(?:\\.|[^\\/\n])+\//
const noCode = new RegExp(`/\\*[^]*?\\*/|//.*|${string.source}|${regExp.source}`, 'g')
const token = /[\w$]+|[!=]==?|[<>]=|=>|\?\.|\.{3}|\+\+|--|(?:\*\*|&&|\|\||\?\?|[-+*/%&|^])?=|\S/g
const variable = /^(?!(null|undefined|void|true|false|typeof)$)[a-z_$#]/i

// These patterns match tokens with one space between them. The first parameter is `#`.
const assignment = /(\. \S+|\]) ([^\s!=<>]*=|\+\+|--) |(\+\+|--) \S+ [.[]|(?<!\. )\bdelete /
const mutator = /\. (assign|push|pop|shift|unshift|splice|sort|reverse|fill|add|clear) \(/
const identityCall = /(has|includes|indexOf|switch) \( # \)|Object \. is \( (# ,|[\w$ .]+, # \))/
const parameterPath = /(\+\+ |-- |delete |\. assign \( )?#( \??\. \S+| \[ [^\]]* \])* \S+ /g
const redeclaration = /# =>|#[^()]*\) =>|function [^()]*\([^()]*#|\b(const|let|var) ([[{][^\]}]*)?#/

const maxScans = 1_000
const scans = new Map<string, SourceScan>()

export function scanSource(target: AnyFunction): SourceScan {
  const source = Function.prototype.toString.call(target)
  let result = scans.get(source)
  if (result === undefined) {
    if (scans.size === maxScans) scans.clear()
    result = scan(tokensOf(source))
    scans.set(source, result)
  }
  return result
}

/** The tokens after the first parameter. Each literal text becomes `0`. */
function tokensOf(source: string): string[] {
  const code = source.replace(noCode, (text) => (/^\/[/*]/.test(text) ? ' ' : ' 0 '))
  const tokens: readonly string[] = code.match(token) ?? []
  const start = tokens[1] === '=>' ? 0 : tokens.indexOf('(') + 1
  const name = variable.test(tokens[start] ?? '') ? tokens[start] : undefined
  const isParameter = (at: number) => tokens[at] === name && !/^\??\.$/.test(tokens[at - 1] ?? '')
  return tokens.map((each, at) => (isParameter(at) ? '#' : each)).slice(start + 1)
}

function scan(tokens: readonly string[]): SourceScan {
  const text = `${tokens.join(' ')} `
  const modifies = (part: string) => assignment.test(part) || mutator.test(part)
  const isAt = (at: number, pattern: RegExp) => pattern.test(tokens[at] ?? '')
  const isVariable = (at: number) =>
    isAt(at, variable) && !isAt(at - 1, /^(\??\.|typeof)$/) && !isAt(at + 1, /^(\??\.|\[)$/)
  const operands = tokens.flatMap((each, at) =>
    /^[!=]=/.test(each) ? [[at - 1, at + 1] as const, [at + 1, at - 1] as const] : [],
  )
  const isCompared =
    identityCall.test(text) ||
    operands.some(([one, other]) => isAt(one, /#/) && isVariable(one) && isAt(other, variable))
  return {
    modifies: modifies(text),
    comparesVariables:
      /Object \. is \(|[!=]=+ [\w$. ]+ update \(/.test(text) ||
      operands.some(([one, other]) => isVariable(one) && (isVariable(other) || isAt(other, /\)/))),
    comparesParameter: isCompared && !redeclaration.test(text),
    modifiesParameter: (text.match(parameterPath) ?? []).some(modifies),
  }
}
