/** Finds the header of a CSV file, and with it the delimiter. */

import Papa from 'papaparse'
import { PairError } from '../../api/errors.js'
import { maxColumns } from '../../api/rows.js'
import { looseNameOf, shortened } from '../../operator/text/cells.js'
import { count } from '../../operator/text/format.js'
import { unescapeFormula } from './formulas.js'
import { countLines, LineError } from './text-file.js'

/** Titles and empty rows may precede the header. */
const maxHeaderLine = 30
const maxHeaderLength = 1_048_576

type Fold = (name: string) => string

export interface Header {
  readonly delimiter: string
  readonly line: number
  /** Where the first record begins in the text, and on which line. */
  readonly end: number
  readonly nextLine: number
  /** A space follows each delimiter, and is no part of the cell. */
  readonly isSpaced: boolean
  readonly hasQuotes: boolean
  /** A column without a name must be empty. */
  readonly names: readonly string[]
  /** The places of the named columns, with that of a separate key first. */
  readonly places: readonly number[]
  /** The columns of the key, as the file names them. */
  readonly keys: readonly string[]
}

interface HeaderOptions {
  readonly keys: readonly string[]
  readonly delimiters: readonly string[]
  warn(message: string): void
}

/** The header is the first record with the key's columns. A title of one cell may look like that too. */
export function findHeader(text: string, { keys, delimiters, warn }: HeaderOptions): Header {
  const lines = text.split('\n', maxHeaderLine)
  const candidates = lines.flatMap((_, at) => {
    const start = lines.slice(0, at).reduce((sum, each) => sum + each.length + 1, 0)
    return delimiters.map((delimiter) => headerAt(text, { start, line: at + 1, delimiter }))
  })
  const matching = (fold: Fold) => candidates.flatMap((each) => withKeys(each, keys, fold) ?? [])
  // A tab within a name is rather the delimiter.
  const loose: Fold = (name) =>
    keys.length === 0 || name.includes('\t') ? name.toLowerCase() : looseNameOf(name)
  const all = [...matching((name) => name), ...matching(loose)]
  const header = all.find(({ places }) => places.length > 1) ?? all[0]
  if (header === undefined) throw noHeader(candidates, keys)
  const { names, line } = header
  if (names.length > maxColumns || header.end > text.length) throw tooWide(line)
  const seen = new Set<string>()
  const twice = names.find((name) => name !== '' && seen.size === seen.add(name).size)
  if (twice !== undefined)
    throw new LineError(line, `the header has the column ${JSON.stringify(twice)} twice`)
  if (lines.slice(0, line - 1).some((each) => !/^(sep=.\r?|[\s,;"]*)$/.test(each)))
    warn(`the text above the header on line ${line} is skipped`)
  return header
}

export function tooWide(line: number): LineError {
  return new LineError(
    line,
    `a file can have at most ${count(maxColumns)} columns, and a header of 1 MiB`,
  )
}

function withKeys(header: Header, keys: readonly string[], fold: Fold): Header | undefined {
  const { names, places } = header
  if (keys.length === 0) {
    const at = names.findIndex((name) => /^_*key$/.test(fold(name)))
    return at < 0 ? undefined : { ...header, places: [...new Set([at, ...places])] }
  }
  const found = keys.flatMap((key) => names.find((name) => fold(name) === fold(key)) ?? [])
  return found.length === keys.length ? { ...header, keys: found } : undefined
}

function noHeader(candidates: Header[], keys: readonly string[]): PairError {
  const [widest] = candidates.sort((one, other) => other.places.length - one.places.length)
  const list = (names: readonly string[] = []) =>
    shortened(
      names
        .slice(0, 100)
        .map((each) => JSON.stringify(each))
        .join(', '),
      300,
    )
  const wanted = keys.length === 0 ? '"key"; name the key\'s column with --key' : list(keys)
  return new PairError(
    'ERR_HOTPAIR_IMPORT',
    `no header has the column ${wanted}; line ${widest?.line} has ${list(widest?.names)}`,
  )
}

/** Its `end` is infinite if the record is too long. */
function headerAt(
  text: string,
  { start, line, delimiter }: Pick<Header, 'line' | 'delimiter'> & { readonly start: number },
): Header {
  // The parser would drop a byte order mark at the start, and miscount.
  const input = `\n${text.slice(start, start + maxHeaderLength)}`
  const options = { delimiter, newline: '\n', fastMode: false, preview: 2 } as const
  const { data, errors, meta } = Papa.parse<string[]>(input, options)
  const raw = input.slice(1, meta.cursor)
  const cells = errors.length > 0 ? [] : (data[1] ?? []).slice(0, maxColumns + 1)
  const names = cells.map((name) => unescapeFormula(name).trim())
  return {
    ...{ delimiter, line, names, keys: [] },
    end: raw.endsWith('\n') ? start + raw.length : Infinity,
    nextLine: line + countLines(raw),
    isSpaced: raw
      .split(delimiter, maxColumns)
      .every((each, at) => at === 0 || each.startsWith(' ')),
    hasQuotes: raw.startsWith('"'),
    places: names.flatMap((name, at) => (name === '' ? [] : at)),
  }
}
