/** Splits a file into batches of records, each with the number of its line. */

import Papa from 'papaparse'
import { PairError } from '../../api/errors.js'
import type { ImportBatch } from '../../api/rows.js'
import { shortened } from '../../operator/text/cells.js'
import { unescapeFormula } from './formats.js'
import { countLines, LineError, type TextFile } from './text-file.js'

const delimiters = [',', ';', '\t', '|']
/** Titles and empty rows may precede the header. */
const maxHeaderLine = 30
/** The first cell of a record, up to its separator. */
const total = /^(grand )?(totals?|sum|summe):?\p{Cc}/iu

export interface FileBatch extends Pick<ImportBatch, 'keys' | 'columns' | 'separator' | 'records'> {
  readonly lines: readonly number[]
}

export interface ReadOptions extends Pick<ImportBatch, 'keys'> {
  readonly maxLength: number
  warn(message: string): void
}

export async function* readJsonLines(
  file: TextFile,
  { maxLength, keys }: ReadOptions,
): AsyncGenerator<FileBatch> {
  let line = 0
  for await (const text of file.read(maxLength)) {
    const [records, lines]: [string[], number[]] = [[], []]
    for (const each of text.slice(0, -1).split('\n')) {
      const json = each.trim()
      line += 1
      if (json === '') continue
      if (json.startsWith('['))
        throw new LineError(
          line,
          "it begins an array, but JSON Lines have one object on each line; convert it with jq -c '.[]'",
        )
      records.push(json)
      lines.push(line)
    }
    yield { records, lines, keys }
  }
}

interface Header {
  readonly delimiter: string
  readonly line: number
  /** A space follows each delimiter, and is no part of the cell. */
  readonly isSpaced: boolean
  /** A column without a name must be empty. */
  readonly names: readonly string[]
  /** The places of the named columns, with that of a separate key first. */
  readonly places: readonly number[]
}

export async function* readCsv(file: TextFile, options: ReadOptions): AsyncGenerator<FileBatch> {
  let header: Header | undefined
  let [rest, line, last] = ['', 1, '']
  for await (const piece of file.read(options.maxLength)) {
    const text = rest + piece
    const isFirst = header === undefined
    header ??= findHeader(text, options)
    if (isFirst) line = header.line + 1
    const { names, places } = header
    const parsed = parseRecords(
      isFirst ? text.split('\n').slice(header.line).join('\n') : text,
      header,
      line,
    )
    yield { ...parsed.batch, keys: options.keys, columns: places.map((at) => names[at] ?? '') }
    if (parsed.failure) throw parsed.failure
    last = parsed.batch.records.at(-1) ?? last
    rest = parsed.rest
    line = parsed.line
    if (rest.length > options.maxLength) break
  }
  if (header === undefined) throw new PairError('ERR_HOTPAIR_IMPORT', 'the file is empty')
  if (total.test(last)) options.warn('the last line looks like a total, but counts as a row')
  if (rest !== '')
    throw new LineError(line, 'a quote is not closed, or its cell exceeds limits.rowBytes')
}

/** `rest` is a record whose quote is still open. It begins on `line`. */
function parseRecords(text: string, header: Header, firstLine: number) {
  const [records, lines]: [string[], number[]] = [[], []]
  // The parser would drop a byte order mark at the start, and miscount.
  const input = `\n${text}`
  let [line, end] = [firstLine - 1, 0]
  // Valid text has no NUL.
  const separator = text.includes('\x7f') ? '\0' : '\x7f'
  let failure: LineError | undefined
  Papa.parse<string[]>(input, {
    ...{ delimiter: header.delimiter, newline: '\n', fastMode: false },
    step({ data: cells, errors: [error], meta: { cursor } }, parser) {
      const isBlank = cells.every((cell) => cell.trim() === '')
      const problem = error
        ? 'a quoted cell goes on after its closing quote; write a quote within it as ""'
        : !isBlank && problemOf(cells, header)
      if (problem && error?.code !== 'MissingQuotes') failure = new LineError(line, problem)
      if (problem) return parser.abort()
      if (!isBlank) {
        records.push(header.places.map((at) => cellAt(cells, at, header)).join(separator))
        lines.push(line)
      }
      line += countLines(input.slice(end, cursor))
      end = cursor
    },
  })
  return { batch: { records, lines, separator }, rest: input.slice(end), line, failure }
}

function cellAt(cells: readonly string[], at: number, { isSpaced }: Header): string {
  const cell = cells[at] ?? ''
  return unescapeFormula(isSpaced && at > 0 && cell.startsWith(' ') ? cell.slice(1) : cell)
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
    return `its ${cells.length} cells do not match the ${places.length} named columns; name each column, and quote a cell that holds ${JSON.stringify(delimiter)}`
  return places.every((at) => cells[at]?.trim() === names[at]) ? 'it repeats the header' : undefined
}

/** The header is the first line with the key's columns. A title of one cell may look like that too. */
function findHeader(text: string, { keys, warn }: ReadOptions): Header {
  const lines = text.split('\n', maxHeaderLine)
  const candidates = lines.flatMap((each, at) =>
    delimiters.map((delimiter) => headerOf(each, delimiter, at + 1)),
  )
  const keyAt = ({ names }: Header) => names.findIndex((name) => /^_*key$/.test(name))
  const matching = candidates.filter((each) =>
    keys.length === 0 ? keyAt(each) >= 0 : keys.every((key) => each.names.includes(key)),
  )
  const header = matching.find(({ places }) => places.length > 1) ?? matching[0]
  if (header === undefined) {
    const [widest] = candidates.sort((one, other) => other.places.length - one.places.length)
    const list = (names: readonly string[] = []) =>
      shortened(names.map((each) => JSON.stringify(each)).join(', '), 300)
    const wanted = keys.length === 0 ? '"key"; name the key\'s column with --key' : list(keys)
    throw new PairError(
      'ERR_HOTPAIR_IMPORT',
      `no header has the column ${wanted}; line ${widest?.line} has ${list(widest?.names)}`,
    )
  }
  const { names, places, line } = header
  const twice = names.find((name, at) => name !== '' && names.indexOf(name) < at)
  if (twice !== undefined)
    throw new LineError(line, `the header has the column ${JSON.stringify(twice)} twice`)
  if (lines.slice(0, line - 1).some((each) => !/^(sep=.|[\s,;"]*)$/.test(each)))
    warn(`the text above the header on line ${line} is skipped`)
  return keys.length > 0 ? header : { ...header, places: [...new Set([keyAt(header), ...places])] }
}

function headerOf(text: string, delimiter: string, line: number): Header {
  const { data, errors } = Papa.parse<string[]>(text, { delimiter, newline: '\n' })
  const names = (errors.length > 0 ? [] : (data[0] ?? [])).map((name) =>
    unescapeFormula(name).trim(),
  )
  const isSpaced = text.split(delimiter).every((each, at) => at === 0 || each.startsWith(' '))
  return {
    delimiter,
    line,
    isSpaced,
    names,
    places: names.flatMap((name, at) => (name === '' ? [] : at)),
  }
}
