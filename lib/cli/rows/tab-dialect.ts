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

/** It is CSV, unless that cannot be meant. Warns if the choice changes a cell, and may be wrong. */
export async function findDialect(
  file: TextFile,
  header: Header,
  { maxLength, warn }: Reading,
): Promise<Dialect> {
  const found = { hasNull: false, hasOpenQuote: false }
  const doubts: { quoted?: string; escaped?: string } = {}
  let [line, isEven] = [0, !header.hasQuotes]
  for await (const text of isEven ? file.read(maxLength) : []) {
    for (const record of text.slice(0, -1).split('\n')) {
      if (++line < header.nextLine || record.trim() === '') continue
      const cells = record.replace(/\r+$/, '').split('\t', header.names.length + 1)
      isEven &&= cells.length === header.names.length
      for (const cell of isEven && /["\\]/.test(record) ? cells : []) {
        const place = () =>
          `line ${line}: column ${JSON.stringify(header.names[cells.indexOf(cell)])}: ${cell.slice(0, 60)}`
        found.hasNull ||= cell === postgresNull
        found.hasOpenQuote ||= cell.startsWith('"') && !isQuoted(cell)
        if (isQuoted(cell))
          doubts.quoted ??= `${place()} loses its quotes; if they are text, give --format tsv`
        if (/\\[\\nrt]/.test(cell))
          doubts.escaped ??= `${place()} keeps its backslashes; if PostgreSQL has written them, give --format postgres`
      }
    }
    if (!isEven) return 'csv'
  }
  if (found.hasNull) return 'postgres'
  if (doubts.escaped) warn(doubts.escaped)
  if (found.hasOpenQuote) return 'tsv'
  if (doubts.quoted) warn(doubts.quoted)
  return 'csv'
}

function isQuoted(cell: string): boolean {
  const text = cell.trimEnd()
  const isEnclosed = text.length > 1 && text.startsWith('"') && text.endsWith('"')
  return isEnclosed && !text.slice(1, -1).replaceAll('""', '').includes('"')
}
