/** Parses command lines, and reports usage errors with a suggestion for a misspelt name. */

import { type ParseArgsConfig, parseArgs } from 'node:util'
import { ConfigError, reasonOf } from '../api/errors.js'
import { checkBoolean } from '../config/check.js'
import { printableBlock } from '../util/printable.js'

/** Every command accepts these, even one whose output is always JSON. */
const commonFlags = {
  json: { type: 'boolean', default: false },
  help: { type: 'boolean', short: 'h', default: false },
} as const

export interface Bounds {
  readonly default: number
  readonly min: number
  readonly max: number
}

/** Prints `message` and where to find `usage`, which would bury it, and exits with code 2. */
export function exitWithUsage(message: string, usage: string): never {
  const [command] = /hotpair( [a-z]+)?/.exec(usage) ?? ['hotpair']
  console.error(`hotpair: ${printableBlock(message)}\nSee '${command} --help'.`)
  process.exit(2)
}

/** Returns the result of `parse`. A ConfigError from it ends the process as a usage error. */
export function parseOrExit<Parsed>(parse: () => Parsed, usage: string): Parsed {
  try {
    return parse()
  } catch (error) {
    if (error instanceof ConfigError) return exitWithUsage(error.message, usage)
    throw error
  }
}

/** Like `parseArgs`, but adds the common flags and throws ConfigError. */
export function parseFlags<const Flags extends ParseArgsConfig['options']>(
  args: readonly string[],
  flags: Flags,
  { allowPositionals = true }: { readonly allowPositionals?: boolean } = {},
): ReturnType<typeof parseArgs<{ options: Flags & typeof commonFlags; allowPositionals: true }>> {
  const options = { ...flags, ...commonFlags }
  try {
    // Without positionals the list is empty.
    return parseArgs({ args: [...args], options, allowPositionals: allowPositionals as true })
  } catch (error) {
    throw new ConfigError('arguments', describeParseError(error, Object.keys(options)))
  }
}

function describeParseError(error: unknown, flags: readonly string[]): string {
  const message = reasonOf(error)
  // Drops the advice of Node.js on positional arguments that begin with two dashes: we have none.
  const unknown = /^Unknown option '--([^']+)'/.exec(message)
  if (unknown === null) return message
  const match = closestMatch(unknown[1] ?? '', flags)
  return match === undefined ? unknown[0] : `${unknown[0]}: did you mean --${match}?`
}

/** The value of the integer option `name`. Throws ConfigError. */
export function integerFlag(name: string, given: string | undefined, bounds: Bounds): number {
  if (given === undefined) return bounds.default
  const number = /^\d+$/.test(given) ? Number(given) : Number.NaN
  if (number >= bounds.min && number <= bounds.max) return number
  const range = `a whole number from ${bounds.min} to ${bounds.max}`
  throw new ConfigError(name, `${name} must be ${range}, not ${JSON.stringify(given)}`)
}

/** An on/off key of a settings file; false if absent. Throws ConfigError. */
export function flag(key: string, value: unknown): boolean {
  return value !== undefined && checkBoolean(key, value)
}

/** The choice of which `typed` is a misspelling or a unique prefix, if there is one. */
export function closestMatch(typed: string, choices: readonly string[]): string | undefined {
  // One mistake per three letters. With more, a quarter of all names would match.
  const maxDistance = Math.max(1, Math.floor(typed.length / 3))
  const [best] = choices
    .map((choice) => ({ choice, distance: editDistance(typed, choice) }))
    .sort((one, other) => one.distance - other.distance)
  if (best !== undefined && best.distance <= maxDistance) return best.choice
  const completions = choices.filter((choice) => choice.startsWith(typed))
  return typed.length > 1 && completions.length === 1 ? completions[0] : undefined
}

/** Counts substitutions, insertions, deletions and swaps of adjacent letters. */
function editDistance(one: string, other: string): number {
  let twoAbove: number[] = []
  let above = Array.from({ length: other.length + 1 }, (_, index) => index)
  for (let row = 1; row <= one.length; row += 1) {
    const line = [row]
    for (let column = 1; column <= other.length; column += 1) {
      const isSame = one[row - 1] === other[column - 1]
      const isSwapped = one[row - 2] === other[column - 1] && one[row - 1] === other[column - 2]
      const costs = [
        (above[column - 1] ?? 0) + (isSame ? 0 : 1),
        (above[column] ?? 0) + 1,
        (line[column - 1] ?? 0) + 1,
        isSwapped && row > 1 && column > 1 ? (twoAbove[column - 2] ?? 0) + 1 : Number.MAX_VALUE,
      ]
      line.push(Math.min(...costs))
    }
    twoAbove = above
    above = line
  }
  return above[other.length] ?? 0
}
