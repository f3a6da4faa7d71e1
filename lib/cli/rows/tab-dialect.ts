/**
 * Tells which program has written a file with tabs. A spreadsheet quotes cells as in CSV, `sqlite3 -tabs`
 * writes them as they are, and PostgreSQL's text format has backslash escapes.
 */

import type { Header } from './csv-header.js'
import type { TextFile } from './text-file.js'

export type Dialect = 'csv' | 'tsv' | 'postgres'

export const postgresNull = '\\N'
const escapes: Readonly<Record<string, string>> = {
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
}

interface Reading {
  readonly maxLength: number
  warn(message: string): void
}

export function unescapePostgres(cell: string): string {
  return cell.replace(/\\(.)/g, (_, letter: string) => escapes[letter] ?? letter)
}

/** For each sign of a dialect, where the file has it first. */
type Signs = Partial<Record<keyof typeof signs, string>>

const signs = {
  nullMark: (cell: string) => cell === postgresNull,
  quoted: isQuoted,
  strayQuote: (cell: string) => cell.startsWith('"') && !isQuoted(cell),
  escape: (cell: string) => /\\[bfnrtv]/.test(cell.replaceAll('\\\\', '')),
  doubleBackslash: (cell: string) => cell.includes('\\\\'),
  strayBackslash: (cell: string) =>
    cell !== postgresNull && cell.replace(/\\[\\bfnrtv]/g, '').includes('\\'),
}

/** It is CSV, unless that cannot be meant. Warns if the choice changes a cell, and may be wrong. */
export async function findDialect(
  file: TextFile,
  header: Header,
  { maxLength, warn }: Reading,
): Promise<Dialect> {
  const found = header.hasQuotes ? undefined : await signsIn(file.read(maxLength), header)
  if (found === undefined) return 'csv'
  const { nullMark, strayQuote, strayBackslash, doubleBackslash } = found
  const quoted = strayQuote ? undefined : found.quoted
  if (nullMark && !quoted && !strayBackslash) {
    if (found.escape)
      warn(
        `${found.escape} is read with the escapes of PostgreSQL; if it has none, give --format tsv`,
      )
    return 'postgres'
  }
  const escaped = strayBackslash ? undefined : (found.escape ?? doubleBackslash)
  if (escaped)
    warn(`${escaped} keeps its backslashes; if PostgreSQL has written them, give --format postgres`)
  if (quoted) warn(`${quoted} loses its quotes; if they are text, give --format tsv or postgres`)
  return strayQuote ? 'tsv' : 'csv'
}

/** Undefined unless each line is a whole record. */
async function signsIn(
  pieces: AsyncIterable<string>,
  { names, nextLine }: Header,
): Promise<Signs | undefined> {
  const found: Record<string, string> = {}
  let line = 0
  for await (const text of pieces) {
    for (const record of text.slice(0, -1).split('\n')) {
      if (++line < nextLine || record.trim() === '') continue
      const cells = record.replace(/\r{1,2}$/, '').split('\t', names.length + 1)
      if (cells.length !== names.length) return undefined
      for (const [name, isSign] of /["\\]/.test(record) ? Object.entries(signs) : []) {
        const at = name in found ? -1 : cells.findIndex(isSign)
        if (at >= 0)
          found[name] =
            `line ${line}: column ${JSON.stringify(names[at])}: ${cells[at]?.slice(0, 60)}`
      }
    }
  }
  return found
}

function isQuoted(cell: string): boolean {
  const text = cell.trimEnd()
  const isEnclosed = text.length > 1 && text.startsWith('"') && text.endsWith('"')
  return isEnclosed && !text.slice(1, -1).replaceAll('""', '').includes('"')
}
