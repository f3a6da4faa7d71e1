/** Collects the values of a batch that are imported, but may have meant something else. */

import { types } from 'node:util'
import type { Doubt } from '../../api/rows.js'
import { describeKey } from '../../tables/checks.js'
import { isEqual, typeOf } from '../../tables/places.js'
import { type Conversion, coercesToBoolean, isCoerced } from './misreadings.js'
import { doubtOf, isNullWord, meaningsOf, spells } from './spellings.js'

const maxDoubts = 20
/** Below this, a number is more likely seconds or days than milliseconds. */
const minMs = 1e11
const useJson = 'JSON Lines keep every value'
/** How an export writes a value that is no text. */
const mayBeTyped = /^(-?\d|[[{]|true$|false$|[-+]\d{6}-|NaN$|-?Infinity$)/

export interface Source {
  /** Such as `column "price"`. */
  readonly label: string
  /** A CSV cell. */
  readonly isCell: boolean
  /** Its quotes, or a mark for NULL, say that it is text. */
  readonly isLiteral: boolean
  /** The file is known to tell empty text from NULL. */
  readonly quotesText: boolean
  /** The file has the form of an export. */
  readonly isExported: boolean
}

export class Doubts {
  readonly found: Doubt[] = []
  /** The index of the record that is being read. */
  at = 0
  /** Each question is asked once for a column, because it may need a probe. */
  readonly #asked = new Set<string>()

  onConversion(conversion: Conversion, source: () => Source): void {
    const { given, output, mark } = conversion
    const ask = (kind: string, find: (source: Source) => string | false | undefined) =>
      this.#ask(kind, given, source(), find)
    if (typeof given === 'string' && given.trim() === '')
      return ask(`empty ${source().isLiteral}`, (from) => from.isCell && ofEmpty(conversion, from))
    if (conversion.offered === undefined) {
      if (output === false) ask('null', () => coercesToBoolean(conversion) && 'becomes false')
    } else if (typeof given !== 'string') {
      if (isOddCoercion(given, output)) ask('type', () => `becomes ${describeKey(output)}`)
    } else if (output === given) this.onText(given, source, conversion.probe)
    else if (output !== undefined && output !== null) {
      const doubt = typeof output === 'string' ? undefined : doubtOf(given, output, mark)
      if (doubt) ask(doubt, () => doubt)
      if (!spells(given, output, mark) && !isEqual(output, conversion.offered))
        ask('changed', ({ isExported }) => isExported && ofChanged(output))
    }
  }

  /** `text` is stored as it is. By default, any other value could be stored there too. */
  onText(text: string, source: () => Source, probe: Conversion['probe'] = (value) => value): void {
    if (isNullWord(text) && !source().isLiteral) {
      const doubt = `is stored as text; if it stands for NULL, give --null '${text}'`
      this.#ask(text, text, source(), ({ isCell }) => isCell && doubt)
    }
    if (!mayBeTyped.test(text) || !source().isExported) return
    const value = typedValueOf(text)
    if (value === undefined) return
    const doubt = `is stored as text, although CSV writes ${describeKey(value)} like that too; ${useJson}`
    this.#ask(typeOf(value), text, source(), () => isEqual(probe(value), value) && doubt)
  }

  onValueColumn(cell: unknown, source: Source): void {
    const doubt = `becomes a field, although an export has a row that is no object there; ${useJson}`
    this.#ask('value', cell, source, () => doubt)
  }

  #ask(
    kind: string,
    given: unknown,
    source: Source,
    find: (source: Source) => string | false | undefined,
  ): void {
    const id = `${source.label} ${kind}`
    if (this.found.length >= maxDoubts || this.#asked.has(id)) return
    this.#asked.add(id)
    const doubt = find(source)
    if (doubt) this.found.push([this.at, id, `${source.label}: ${describeKey(given)} ${doubt}`])
  }
}

function ofEmpty(
  { output, probe }: Conversion,
  { isLiteral, isExported, quotesText }: Source,
): string | false {
  const couldBe = (value: null | '') => output !== value && probe(value) === value
  const becomes = output === undefined ? 'is left out' : `becomes ${describeKey(output)}`
  if (isExported && (couldBe(null) || couldBe('')))
    return `${becomes}, but CSV writes null, empty text and a missing field alike; ${useJson}`
  const isOpen =
    output === null
      ? !quotesText && couldBe('')
      : isLiteral
        ? couldBe('')
        : output !== undefined && couldBe(null)
  return (
    isOpen && `${becomes}; to be sure, give --null '' if it is NULL, or --null NULL if it is text`
  )
}

function ofChanged(output: unknown): string {
  return `becomes ${describeKey(output)}, although an exported value has been through the schema already; ${useJson}`
}

/** For a value of JSON. */
function isOddCoercion(given: unknown, output: unknown): boolean {
  if (typeof given !== 'number' && typeof given !== 'boolean') return false
  if (output === given || !isCoerced(given, output)) return false
  if (types.isDate(output)) return Math.abs(Number(given)) < minMs
  return typeof output === 'boolean' && given !== 0 && given !== 1
}

function typedValueOf(text: string): unknown {
  return meaningsOf(text, undefined).find((value) =>
    types.isDate(value)
      ? value.toISOString() === text
      : typeof value === 'object' || String(value) === text,
  )
}
