/** Prints the lines of a command with control characters escaped. */

import { printable, printableBlock } from '../util/printable.js'

export function print(...lines: readonly string[]): void {
  console.log(lines.map(printable).join('\n'))
}

export function printError(message: string): void {
  console.error(`hotpair: ${printableBlock(message)}`)
}

export function printWarning(message: string): void {
  printError(`warning: ${printable(message)}`)
}

/* MERGED reader.ts:
 * What says something again and again ends when nobody reads it any more, as behind `| head`.
 */

export function endWithReader(): void {
  process.stdout.on('error', () => process.exit())
}

/* MERGED columns.ts:
 * Rows of cells as lines of text, one cell below the other. Pure.
 */

export function inColumns(rows: readonly (readonly string[])[]): readonly string[] {
  const widthOf = (column: number) => Math.max(...rows.map((row) => row[column]?.length ?? 0))
  const widths = (rows[0] ?? []).map((_, column) => widthOf(column))
  return rows.map((row) =>
    row
      .map((text, column) => text.padEnd(widths[column] ?? 0))
      .join('   ')
      .trimEnd(),
  )
}
