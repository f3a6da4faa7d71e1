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
