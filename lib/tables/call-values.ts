/**
 * Finds the values that a call brings along. At run time, `{ ...row, price: 500 }` equals `{ ...row }`
 * if 500 is stored, so only the call's arguments and code can show that a value may be new.
 */

import { attempt } from '../util/attempt.js'
import { digestOf, leavesOf, type Place, rootOf, signatureOf } from './places.js'
import type { AnyFunction } from './source-scan.js'

const word = String.raw`[\w$\u00aa-\uffff]+`
const words = new RegExp(word, 'g')
/** `name: row.name` passes a value on, and `row.name` alone reads one. */
const passedOn = new RegExp(
  String.raw`(${word})\s*:\s*${word}(?:\??\.${word})*?\??\.\1\s*(?=[,}])|(?<!\.)\.${word}`,
  'g',
)
const literalValue = `(?:(['"\`])([^'"\`]{0,256})\\2|(-?\\d[\\d_.]*n?|true|false))`
const literalField = new RegExp(String.raw`(${word})['"]?\s*[:=]\s*${literalValue}`, 'g')
/** A call of a function that is no method, or a computed name. */
const helperCall = /(?<![.\w$]|^)(?!(?:if|for|while|switch|catch|function|return)\b)[\w$]+\(|\]\s*:/
const maxSourceLength = 65_536

interface Code {
  readonly isOpen: boolean
  readonly spreads: boolean
  readonly names: ReadonlySet<string>
  /** Each as `name value`. */
  readonly literals: ReadonlySet<string>
}

/**
 * - `named`: as the value of that field, in the arguments or as a literal.
 * - `possible`: in the arguments, while the code or another argument names the field.
 * - `unnamed`: in the arguments, while a helper or a computed name could put it anywhere.
 */
export type Mention = 'named' | 'possible' | 'unnamed'

type Functions = readonly (AnyFunction | undefined)[]

interface Given {
  readonly texts: ReadonlySet<unknown>
  readonly digests: ReadonlySet<string>
  readonly signatures: ReadonlySet<string>
}

export class CallValues {
  readonly #args: unknown
  #known: Given | undefined
  readonly #codes = new Map<string, Code>()

  constructor(args: unknown) {
    this.#args = args
  }

  /** Undefined unless the arguments or `functions` may have put this value there. */
  mentionOf({ field, value }: Place, functions: Functions): Mention | undefined {
    const { texts, digests, signatures } = this.#given
    const codes = this.#codesOf(functions)
    const isLiteral =
      typeof value !== 'object' && codes.some(({ literals }) => literals.has(`${field} ${value}`))
    if (isLiteral || signatures.has(signatureOf(field, value))) return 'named'
    if (!digests.has(digestOf(value))) return undefined
    if (field === '' || texts.has(field) || codes.some(({ names }) => names.has(field)))
      return 'possible'
    return codes.some(({ isOpen }) => isOpen) ? 'unnamed' : undefined
  }

  /** Whether the code spreads an object, and never names the field. */
  onlySpreads({ field }: Place, functions: Functions): boolean {
    const codes = this.#codesOf(functions)
    return codes.some(({ spreads }) => spreads) && !codes.some(({ names }) => names.has(field))
  }

  get #given(): Given {
    if (this.#known) return this.#known
    const leaves = attempt(() => leavesOf(rootOf(this.#args))) ?? []
    this.#known = {
      texts: new Set(leaves.map(({ value }) => value)),
      digests: new Set(leaves.map(({ value }) => digestOf(value))),
      signatures: new Set(leaves.map(({ field, value }) => signatureOf(field, value))),
    }
    return this.#known
  }

  #codesOf(functions: Functions): Code[] {
    return functions.flatMap((each) => (each ? this.#codeOf(each) : []))
  }

  #codeOf(target: AnyFunction): Code {
    const source = Function.prototype.toString.call(target).slice(0, maxSourceLength)
    const code = this.#codes.get(source) ?? {
      isOpen: helperCall.test(source),
      spreads: source.includes('...'),
      names: new Set(source.replace(passedOn, ' ').match(words)),
      literals: new Set(
        Array.from(
          source.matchAll(literalField),
          ([, name, , text, other]) => `${name} ${text ?? other?.replace(/_|n$/g, '')}`,
        ),
      ),
    }
    this.#codes.set(source, code)
    return code
  }
}
