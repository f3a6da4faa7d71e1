/** Formats and prints the output of commands. Control characters are always escaped. */

import { isInterfaceAddress } from '../member/own-address.js'
import { printable, printableBlock } from '../util/printable.js'

/** Prints each argument as exactly one line. */
export function print(...lines: readonly string[]): void {
  console.log(lines.map(printable).join('\n'))
}

/** Prints one line of JSON. Bigints become decimal strings, as JSON numbers cannot hold them. */
export function printJson(value: unknown): void {
  print(JSON.stringify(value, (_, each) => (typeof each === 'bigint' ? String(each) : each)))
}

export function printError(message: string): void {
  console.error(`hotpair: ${printableBlock(message)}`)
}

export function printWarning(message: string): void {
  printError(`warning: ${printable(message)}`)
}

/** For commands that only report: exits when the reader has gone, as with `| head`. */
export function exitOnClosedOutput(): void {
  process.stdout.on('error', () => process.exit())
}

/** For long-running services, which must survive the loss of their log reader. */
export function ignoreOutputErrors(): void {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
}

/** Lays out rows as a table with left-aligned columns. */
export function alignColumns(rows: readonly (readonly string[])[]): readonly string[] {
  const widthOf = (column: number) => Math.max(...rows.map((row) => row[column]?.length ?? 0))
  const widths = (rows[0] ?? []).map((_, column) => widthOf(column))
  return rows.map((row) =>
    row
      .map((text, column) => text.padEnd(widths[column] ?? 0))
      .join('   ')
      .trimEnd(),
  )
}

/** Lays out rows that consist of a label and right-aligned numbers. */
export function alignNumbers(rows: readonly (readonly string[])[]): readonly string[] {
  const width = Math.max(...rows.map(([label = '']) => label.length))
  return rows.map(
    ([label = '', ...cells]) =>
      label.padEnd(width) + cells.map((cell) => cell.padStart(11)).join(''),
  )
}

/** Replaces a wildcard host, to which a client cannot connect, with the loopback address. */
export function connectableUrl(url: string): string {
  const host = url.includes('//[::]:') && isInterfaceAddress('::1') ? '[::1]' : '127.0.0.1'
  return url.replace(/\/\/(0\.0\.0\.0|\[::\]):/, `//${host}:`)
}

/** One line on standard error that is rewritten in place. Without a terminal, a line after each `logEveryMs`. */
export class ProgressLine {
  readonly #everyMs: number
  #shownAt = process.stderr.isTTY ? 0 : Date.now()

  constructor(logEveryMs: number = Infinity) {
    this.#everyMs = process.stderr.isTTY ? 100 : logEveryMs
  }

  get isDue(): boolean {
    return Date.now() - this.#shownAt >= this.#everyMs
  }

  show(text: string): void {
    if (!this.isDue) return
    this.#shownAt = Date.now()
    process.stderr.write(process.stderr.isTTY ? `\r${text}\x1b[K` : `${text}\n`)
  }

  clear(): void {
    if (process.stderr.isTTY && this.#shownAt > 0) process.stderr.write('\r\x1b[K')
  }
}
