/** Learns how a schema treats one place of a row. It does not say, so it is *probed* with other values. */

import { isEqual } from '../../tables/places.js'

/** A probe's result if the schema refuses its value. */
export const refused: unique symbol = Symbol('refused')
/** A probe's result once a record has had too many. */
export const untried: unique symbol = Symbol('untried')

/** The output for another value in one place, or the whole row if that has nothing there. */
export type Probe = (value: unknown) => unknown

export interface Traits {
  /** The coercion of JavaScript that a value meets first, whatever follows. `number` includes bigints. */
  readonly coercion: 'boolean' | 'number' | 'date' | 'string' | 'none' | 'unknown'
  /** The result for text that means nothing. */
  readonly fallback: unknown
}

/** A number and a time that most schemas allow. */
const primitives: Readonly<Record<string, unknown>> = { number: 1, string: '1', default: 1.8e12 }

export function traitsOf(probe: Probe): Traits {
  const seen = { hint: '' }
  const toPrimitive = (hint: string) => primitives[Object.assign(seen, { hint }).hint]
  const result = probe({ [Symbol.toPrimitive]: toPrimitive })
  const { hint } = seen
  const fallback = probe('no known word')
  if (fallback === untried) return { coercion: 'unknown', fallback }
  if (hint === 'number') return { coercion: hint, fallback }
  if (result === refused) return { coercion: 'none', fallback }
  if (hint !== '') return { coercion: hint === 'string' ? hint : 'date', fallback }
  const isTruthy = isEqual(result, fallback) && isEqual(result, probe(true))
  const other = isTruthy ? probe(false) : result
  const coercion = other === untried ? 'unknown' : isEqual(other, result) ? 'none' : 'boolean'
  return { coercion, fallback }
}
