/**
 * Finds the values that a call brings along. At run time, `{ ...row, price: 500 }` equals `{ ...row }`
 * if 500 is stored, so only the call's arguments and code can show that a value may be new.
 */

import { attempt } from '../util/attempt.js'
import { digestOf, leavesOf, type Place, rootOf } from './places.js'
import type { AnyFunction } from './source-scan.js'

/** `name: row.name` passes a value on, and `row.name` alone reads one. */
const passedOn = /([\w$]+)\s*:\s*[\w$]+(?:\??\.[\w$]+)*?\??\.\1\s*(?=[,}])|(?<!\.)\.[\w$]+/g
const literalField =
  /([\w$]+)['"]?\s*[:=]\s*(?:(['"`])([^'"`]{0,256})\2|(-?\d[\d_.]*n?|true|false))/g
const maxSourceLength = 65_536

interface Code {
  readonly names: ReadonlySet<string>
  /** Each as `name value`. */
  readonly literals: ReadonlySet<string>
}

export class CallValues {
  readonly #args: unknown
  #given: { readonly names: Set<unknown>; readonly digests: Set<string> } | undefined
  readonly #codes = new Map<string, Code>()

  constructor(args: unknown) {
    this.#args = args
  }

  /** Whether the arguments or `functions` have the value, and name its field. */
  include({ field, value }: Place, functions: readonly (AnyFunction | undefined)[]): boolean {
    if (this.#given === undefined) {
      const leaves = attempt(() => leavesOf(rootOf(this.#args))) ?? []
      this.#given = {
        names: new Set(leaves.flatMap((leaf) => [leaf.field, leaf.value])),
        digests: new Set(leaves.map((leaf) => digestOf(leaf.value))),
      }
    }
    const codes = functions.flatMap((each) => (each ? this.#codeOf(each) : []))
    const isPrimitive = typeof value !== 'object'
    if (isPrimitive && codes.some(({ literals }) => literals.has(`${field} ${value}`))) return true
    if (!this.#given.digests.has(digestOf(value))) return false
    return (
      field === '' || this.#given.names.has(field) || codes.some(({ names }) => names.has(field))
    )
  }

  #codeOf(target: AnyFunction): Code {
    const source = Function.prototype.toString.call(target).slice(0, maxSourceLength)
    const code = this.#codes.get(source) ?? {
      names: new Set(source.replace(passedOn, ' ').match(/[\w$]+/g)),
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
