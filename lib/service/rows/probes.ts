/** Learns how a schema treats one value of a row. It does not say, so it is *probed* with other values. */

import { types } from 'node:util'
import { attempt } from '../../util/attempt.js'

/** A probe's result if the schema refuses its value. */
export const refused: unique symbol = Symbol('refused')
/** A probe's result once a record has had too many. */
export const untried: unique symbol = Symbol('untried')

/** The output for another value in one place, or the whole row if that has nothing there. */
export type Probe = (value: unknown) => unknown

/** The coercion of JavaScript that a value meets first, whatever follows. `number` includes bigints. */
export type Coercion = 'boolean' | 'number' | 'date' | 'string' | 'none' | 'unknown'

export const anyText = 'no known word'

const byHint: Readonly<Record<string, Coercion>> = {
  number: 'number',
  string: 'string',
  default: 'date',
}

/**
 * `gives` says whether another value has the same result as `offered`. Only a coercion takes an object
 * for the value that it converts to, and that value keeps every limit that `offered` keeps.
 */
export function coercionOf(offered: unknown, gives: (value: unknown) => boolean): Coercion {
  const isObject = typeof offered === 'object' && offered !== null
  const primitive = types.isDate(offered)
    ? offered.getTime()
    : isObject
      ? attempt(() => `${offered}`)
      : offered
  const hints: string[] = []
  const spy = {
    [Symbol.toPrimitive](hint: string) {
      hints.push(hint)
      return primitive
    },
  }
  const isSame = gives(spy)
  const hinted = byHint[hints.at(-1) ?? '']
  if (isSame && hinted) return hinted
  // Any object is true.
  const isBoolean = offered
    ? isSame && gives(true) && !gives(false) && gives(anyText)
    : !isSame && gives(Number.NaN) && gives(false)
  return isBoolean ? 'boolean' : 'none'
}
