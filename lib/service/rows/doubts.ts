/** Collects the values of a batch that are imported, but may have meant something else. */

import type { Doubt, ImportBatch } from '../../api/rows.js'
import { describeKey } from '../../tables/checks.js'
import { isEqual, typeOf } from '../../tables/places.js'
import { type Conversion, isDoubtfulNull } from './misreadings.js'
import { doubtOf, isNullWord, meaningsOf, spells } from './spellings.js'

const maxDoubts = 20
/** Below this, a number is more likely seconds or days than milliseconds. */
const minMs = 1e11
const useJson = 'JSON Lines keep every value'
/** Empty text, the words for NULL, and how an export writes a value that is no text. */
const doubtfulText =
  /^(\s*$|NULL$|null$|\\N$|-?[1-9]|-?0(\.|$)|[[{]|true$|false$|[-+0]\d+-|NaN$|-?Infinity$)/
const exportedDate = /^[-+\d]+T[\d:.]+Z$/

export interface Source {
  /** Such as `column "price"`. */
  readonly label: string
  /** A CSV cell. */
  readonly isCell: boolean
  /** Its quotes, or a mark for NULL, say that it is text. */
  readonly isLiteral: boolean
  /** The file is known to tell empty text from NULL. */
  readonly quotesText: boolean
  /** See `ImportBatch`. */
  readonly quotesAll: boolean
}

export class Doubts {
  readonly found: Doubt[] = []
  /** The index of the record that is being read. */
  at = 0
  /** The file has the form of an export. */
  readonly #isExported: boolean
  /** Each question is asked once for a column, because it may need a probe. */
  readonly #asked = new Set<string>()

  constructor({ columns, keys }: ImportBatch) {
    this.#isExported = columns !== undefined && keys.length === 0
  }

  onConversion(conversion: Conversion, source: () => Source): void {
    const { given, offered, output, coercion } = conversion
    const add = (kind: string, doubt: string | false | undefined) =>
      doubt ? this.#ask(kind, given, source(), () => doubt) : undefined
    if (typeof given === 'string' && (output === given || given.trim() === '')) {
      const isZero = offered === given && (output === 0 || output === 0n)
      add('zero', isZero && 'becomes 0; if that is wrong, give it a value')
      return this.onText(given, source, conversion)
    }
    if (offered === undefined)
      return add('null', output === false && coercion() === 'boolean' && 'becomes false')
    if (offered === null && output !== null && isDoubtfulNull(conversion))
      return add(
        'coerced',
        `${output === undefined ? 'is coerced' : `becomes ${describeKey(output)}`}; if that is wrong, make the field nullable`,
      )
    if (typeof given !== 'string') return add('type', ofJsonValue(conversion))
    if (output === null) return
    if (typeof output === 'string' && offered === given) this.#onNullWord(given, source)
    const isSpelled = spells(given, output, conversion.mark)
    const doubt = isSpelled
      ? doubtOf(given, output, conversion.mark)
      : ofOtherResult(conversion, given)
    add(`${doubt}`, doubt)
    if (this.#isExported && !isSpelled && output !== undefined && !isEqual(output, offered))
      this.#ask('changed', given, source(), () => ofChanged(output))
  }

  /** `text` is empty, or is stored as it is. By default, any other value could be stored there too. */
  onText(
    text: string,
    source: () => Source,
    conversion?: Pick<Conversion, 'output' | 'probe'>,
  ): void {
    const { output = conversion ? undefined : text, probe = (value: unknown) => value } =
      conversion ?? {}
    if (text.trim() === '') {
      const find = (from: Source) =>
        from.isCell &&
        (text === '' || output !== text) &&
        ofEmpty({ output, probe }, from, this.#isExported)
      return this.#ask(`empty ${source().isLiteral}`, text, source(), find)
    }
    this.#onNullWord(text, source)
    const value = this.#isExported ? typedValueOf(text) : undefined
    if (value === undefined) return
    const doubt = () =>
      `is stored as text, although CSV writes ${describeKey(value)} like that too; ${useJson}`
    this.#ask(typeOf(value), text, source(), () => isEqual(probe(value), value) && doubt())
  }

  #onNullWord(text: string, source: () => Source): void {
    if (!isNullWord(text) || source().isLiteral) return
    const doubt = `is stored as text; if it stands for NULL, give --null '${text}'`
    this.#ask(text, text, source(), ({ isCell }) => isCell && doubt)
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
  { output, probe }: Pick<Conversion, 'output' | 'probe'>,
  { isLiteral, quotesText, quotesAll }: Source,
  isExported: boolean,
): string | false {
  const couldBe = (value: null | '') => output !== value && probe(value) === value
  const becomes = output === undefined ? 'is left out' : `becomes ${describeKey(output)}`
  if (isExported && (couldBe(null) || couldBe('')))
    return `${becomes}, but CSV writes null, empty text and a missing field alike; ${useJson}`
  if (quotesAll && output === '' && couldBe(null))
    return "is stored as text, but every cell has quotes; if it is NULL, remove its quotes and give --null ''"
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

/** For text that is no spelling of its output, as after a transform. */
function ofOtherResult(conversion: Conversion, text: string): string | undefined {
  const { output, mark } = conversion
  const coercion = conversion.coercion()
  if (coercion === 'unknown' && output === true)
    return 'counts as true, and its record is too long to check whether any text would'
  if (coercion === 'boolean' || output === true) {
    const takesAny =
      coercion === 'boolean'
        ? conversion.offered === text && !spells(text, true, mark)
        : conversion.fallback() === true
    return takesAny ? 'counts as true, as any text would; write true or false' : undefined
  }
  if (coercion === 'date') return doubtOf(text, new Date(text), mark)
  const isNumeric =
    coercion === 'number' || typeof output === 'number' || typeof output === 'bigint'
  return isNumeric ? doubtOf(text, output, mark) : undefined
}

function ofJsonValue(conversion: Conversion): string | false {
  const { given, output } = conversion
  if (given === null)
    return output === false && conversion.coercion() === 'boolean' && 'becomes false'
  const isSimple = typeof given === 'number' || typeof given === 'boolean'
  if (!isSimple || output === given || output === undefined) return false
  const coercion = conversion.coercion()
  const isOdd =
    coercion === 'date'
      ? Math.abs(Number(given)) < minMs
      : coercion === 'boolean' && ![0, 1].includes(Number(given))
  return isOdd && `becomes ${describeKey(output)}`
}

/** The value other than text for which an export writes `text`. */
function typedValueOf(text: string): unknown {
  if (`${Number(text)}` === text) return Number(text)
  const mayBeOther = exportedDate.test(text) || /^(-?[1-9]\d+$|[[{]|true$|false$)/.test(text)
  return mayBeOther ? meaningsOf(text, undefined).at(-1) : undefined
}

/** Whether text that a schema leaves as it is may cause a doubt. */
export function mayBeDoubted(text: string): boolean {
  return doubtfulText.test(text)
}
