/** Splits a CSV file, or one with tabs, into batches of records. */

import Papa from 'papaparse'
import { PairError } from '../../api/errors.js'
import type { FileBatch, ReadOptions } from './batches.js'
import { findHeader, type Header, tooWide } from './csv-header.js'
import { unescapeFormula } from './formulas.js'
import { type Dialect, findDialect, postgresNull, unescapePostgres } from './tab-dialect.js'
import { countLines, LineError, type TextFile } from './text-file.js'

const delimiters = [',', ';', '\t', '|']
/** The first cell of a record, up to its separator. */
const total = /^(grand )?(totals?|sum|summe):?\p{Cc}/iu
/** Quotes say that such a cell is text. */
const likeNull = /^(|NULL|null|\\N)$/
/** More than a piece of the file and one record can have. */
const maxDelimiters = 524_288
const usualSeparator = '\x7f'

interface Layout extends Header {
  readonly dialect: Dialect
  readonly nullMark: string | undefined
}

interface Parsed {
  readonly batch: Omit<FileBatch, 'keys'>
  /** A record whose quote is still open. It begins on `line`. */
  readonly rest: string
  readonly line: number
  readonly failure?: LineError | undefined
}

export async function* readCsv(file: TextFile, options: ReadOptions): AsyncGenerator<FileBatch> {
  const layout = await layoutOf(file, options)
  const { names, places, keys } = layout
  const columns = places.map((at) => names[at] ?? '')
  let [rest, line, last, start] = ['', layout.nextLine, '', layout.end]
  for await (const piece of file.read(options.maxLength)) {
    const text = rest + piece.slice(start)
    const parsed = splitRecords(text, layout, line) ?? parseRecords(text, layout, line)
    yield { ...parsed.batch, keys, columns }
    if (parsed.failure) throw parsed.failure
    last = parsed.batch.records.at(-1) ?? last
    ;({ rest, line } = parsed)
    start = 0
    if (rest.length > options.maxLength) break
  }
  if (total.test(last)) options.warn('the last line looks like a total, but counts as a row')
  if (rest !== '')
    throw new LineError(line, 'a quote is not closed, or its cell exceeds limits.rowBytes')
}

async function layoutOf(file: TextFile, options: ReadOptions): Promise<Layout> {
  const { format, keys, warn } = options
  const given = format === 'tsv' || format === 'postgres' ? format : undefined
  for await (const text of file.read(options.maxLength)) {
    const header = findHeader(text, { keys, warn, delimiters: given ? ['\t'] : delimiters })
    const { delimiter } = header
    const dialect = given ?? (delimiter === '\t' ? await findDialect(file, header, options) : 'csv')
    const nullMark = options.nullMark ?? (dialect === 'postgres' ? postgresNull : undefined)
    return { ...header, dialect, nullMark }
  }
  throw new PairError('ERR_HOTPAIR_IMPORT', 'the file is empty')
}

/** Several times as fast as `parseRecords`. Undefined unless each line is a record with nothing to unquote or check. */
function splitRecords(text: string, layout: Layout, firstLine: number): Parsed | undefined {
  const { delimiter, names, places, nullMark } = layout
  const separator = usualSeparator
  if (nullMark !== undefined || places.length !== names.length || !isVerbatim(text, layout))
    return undefined
  if (['"', '\r', separator].some((each) => text.includes(each))) return undefined
  const records = text.replaceAll(delimiter, separator).split('\n').slice(0, -1)
  for (const record of records) {
    const end = record.indexOf(separator)
    const first = (end < 0 ? record : record.slice(0, end)).trim()
    let count = 1
    for (let at = end; at >= 0; at = record.indexOf(separator, at + 1)) count += 1
    if (count !== names.length || first === '' || first === names[0]) return undefined
  }
  const lines = records.map((_, at) => firstLine + at)
  const batch = { records, lines, separator, quoted: [], quotesAll: false }
  return { batch, rest: '', line: firstLine + records.length }
}

function parseRecords(text: string, layout: Layout, firstLine: number): Parsed {
  const [records, lines, marked]: [string[], number[], number[]] = [[], [], []]
  const { delimiter, places, nullMark } = layout
  if (hasTooManyCells(text, layout)) throw tooWide(firstLine)
  // The parser would drop a byte order mark at the start, and miscount.
  const input = `\n${text}`
  let [line, end] = [firstLine - 1, 0]
  // Valid text has no NUL.
  const separator = text.includes(usualSeparator) ? '\0' : usualSeparator
  const quoteChar = layout.dialect === 'csv' ? '"' : '\0'
  const keepsCells = isVerbatim(text, layout)
  let failure: LineError | undefined
  let quotesAll = layout.hasQuotes
  Papa.parse<string[]>(input, {
    ...{ delimiter, quoteChar, newline: '\n', fastMode: false },
    step({ data: cells, errors: [error], meta: { cursor } }, parser) {
      const isBlank = cells.every((cell) => cell.trim() === '')
      const problem = error ? brokenQuote(layout) : !isBlank && problemOf(cells, layout)
      if (problem && error?.code !== 'MissingQuotes') failure = new LineError(line, problem)
      if (problem) return parser.abort()
      const raw = input.slice(end, cursor)
      if (!isBlank) {
        const quoted = raw.includes(quoteChar) ? quotedIn(raw, cells, delimiter) : undefined
        quotesAll &&= quoted?.size === cells.length
        if (raw.endsWith('\r\n') && !quoted?.has(cells.length - 1))
          cells.push(cells.pop()?.replace(/\r{1,2}$/, '') ?? '')
        if (quoted || nullMark !== undefined)
          for (const at of markedIn(cells, layout, quoted))
            marked.push(records.length * places.length + at)
        const texts =
          keepsCells && cells.length === places.length
            ? cells
            : places.map((at) => textAt(cells, at, layout))
        records.push(texts.join(separator))
        lines.push(line)
      }
      line += countLines(raw)
      end = cursor
    },
  })
  const marks = nullMark === undefined ? { quoted: marked, quotesAll } : { nulls: marked }
  return { batch: { records, lines, separator, ...marks }, rest: input.slice(end), line, failure }
}

/** Most files have no cell that `textAt` changes or moves. */
function isVerbatim(text: string, { dialect, isSpaced, places }: Layout): boolean {
  const isInOrder = places.every((at, column) => at === column)
  return dialect === 'csv' && !isSpaced && isInOrder && !text.includes("'")
}

/** The parser would make an array of any length. */
function hasTooManyCells(text: string, { delimiter, dialect }: Layout): boolean {
  if (text.length <= maxDelimiters) return false
  const unquoted = dialect === 'csv' ? text.replace(/"[^"]*("|$)/g, '') : text
  return unquoted.split(delimiter, maxDelimiters).length === maxDelimiters
}

/** The places of the cells that have quotes in the record `raw`, which the parser does not tell. */
function quotedIn(raw: string, cells: readonly string[], delimiter: string): Set<number> {
  const quoted = new Set<number>()
  let start = 0
  for (const [at, cell] of cells.entries()) {
    const isQuoted = raw[start] === '"'
    if (isQuoted) quoted.add(at)
    const length = isQuoted ? cell.replaceAll('"', '""').length + 2 : cell.length
    start = raw.indexOf(delimiter, start + length) + 1
  }
  return quoted
}

/** The columns for `ImportBatch.nulls` or `quoted`. */
function markedIn(
  cells: readonly string[],
  layout: Layout,
  quoted: Set<number> | undefined,
): number[] {
  const { places, nullMark } = layout
  const isMarked = (at: number) =>
    nullMark === undefined
      ? quoted?.has(at) && likeNull.test(cellAt(cells, at, layout))
      : !quoted?.has(at) && cellAt(cells, at, layout) === nullMark
  return places.flatMap((at, column) => (isMarked(at) ? column : []))
}

function cellAt(cells: readonly string[], at: number, { isSpaced }: Header): string {
  const cell = cells[at] ?? ''
  return isSpaced && at > 0 && cell.startsWith(' ') ? cell.slice(1) : cell
}

function textAt(cells: readonly string[], at: number, layout: Layout): string {
  const cell = cellAt(cells, at, layout)
  if (layout.dialect === 'csv') return cell.includes("'") ? unescapeFormula(cell) : cell
  return layout.dialect === 'postgres' ? unescapePostgres(cell) : cell
}

function brokenQuote({ delimiter }: Header): string {
  const other = delimiter === '\t' ? ', or give --format tsv if no cell is quoted' : ''
  return `a quoted cell goes on after its closing quote; write a quote within it as ""${other}`
}

function problemOf(
  cells: readonly string[],
  { names, places, delimiter, isSpaced }: Header,
): string | undefined {
  if (isSpaced && cells.some((cell) => cell.startsWith(' "')))
    return 'a quoted cell must begin right after its delimiter; remove the space'
  const isUneven =
    places.some((at) => at >= cells.length) ||
    cells.some((cell, at) => !names[at] && cell.trim() !== '')
  if (isUneven)
    return `its ${cells.length} cells do not match the ${places.length} named columns; name each column, and quote a cell that holds ${JSON.stringify(delimiter)} or a line break`
  return places.every((at) => cells[at]?.trim() === names[at]) ? 'it repeats the header' : undefined
}
