/**
 * The command line of a command, taken apart. What is wrong with it is a sentence, and an unknown
 * option is answered with the one that was probably meant.
 */

import { type ParseArgsConfig, parseArgs } from 'node:util'
import { ConfigError, reasonOf } from '../api/errors.js'
import { printableBlock } from '../util/printable.js'

/** What every command takes. */
export const helpFlag = { help: { type: 'boolean', short: 'h', default: false } } as const

/** Of a command that speaks nothing but JSON: taken all the same, as every other one takes it. */
export const jsonAnyway = { json: { type: 'boolean', default: false } } as const

type Parsed<Config extends ParseArgsConfig> = ReturnType<typeof parseArgs<Config>>

/**
 * As `parseArgs` has it.
 *
 * @throws ConfigError
 */
export function flagsIn<const Config extends ParseArgsConfig>(config: Config): Parsed<Config> {
  try {
    return parseArgs(config)
  } catch (error) {
    throw new ConfigError('arguments', sentenceOf(error, Object.keys(config.options ?? {})))
  }
}

function sentenceOf(error: unknown, names: readonly string[]): string {
  const says = reasonOf(error)
  const unknown = /^Unknown option '--([^']+)'/.exec(says)
  // Node goes on about what begins with a dash and is no option, which nothing here does.
  if (unknown === null) return says
  const meant = nearest(unknown[1] ?? '', names)
  return meant === undefined ? unknown[0] : `${unknown[0]}: did you mean --${meant}?`
}

/** A whole number that stands behind `name`. */
export function wholeNumber(
  name: string,
  given: string | undefined,
  { usual, least, most }: { readonly usual: number; readonly least: number; readonly most: number },
): number {
  if (given === undefined) return usual
  const number = /^\d+$/.test(given) ? Number(given) : Number.NaN
  if (number >= least && number <= most) return number
  const bounds = `a whole number from ${least} to ${most}`
  throw new ConfigError(name, `${name} must be ${bounds}, not ${JSON.stringify(given)}`)
}

/* MERGED nearest.ts:
 * What somebody has probably meant who has misspelt the name of a command or an option.
 */

/** The one of `choices` that `word` is nearly, or begins; undefined where none is near. */
export function nearest(word: string, choices: readonly string[]): string | undefined {
  // One mistake in three letters: a fourth of all names would be near with more.
  const most = Math.max(1, Math.floor(word.length / 3))
  const [best] = choices
    .map((choice) => ({ choice, distance: distanceOf(word, choice) }))
    .sort((one, other) => one.distance - other.distance)
  if (best !== undefined && best.distance <= most) return best.choice
  const longer = choices.filter((choice) => choice.startsWith(word))
  return word.length > 1 && longer.length === 1 ? longer[0] : undefined
}

/** Letters that are wrong, missing, too many, or have changed places with their neighbour. */
function distanceOf(one: string, other: string): number {
  let before: number[] = []
  let above = Array.from({ length: other.length + 1 }, (_, index) => index)
  for (let row = 1; row <= one.length; row += 1) {
    const line = [row]
    for (let column = 1; column <= other.length; column += 1) {
      const isSame = one[row - 1] === other[column - 1]
      const isSwapped = one[row - 2] === other[column - 1] && one[row - 1] === other[column - 2]
      const ways = [
        (above[column - 1] ?? 0) + (isSame ? 0 : 1),
        (above[column] ?? 0) + 1,
        (line[column - 1] ?? 0) + 1,
        isSwapped && row > 1 && column > 1 ? (before[column - 2] ?? 0) + 1 : Number.MAX_VALUE,
      ]
      line.push(Math.min(...ways))
    }
    before = above
    above = line
  }
  return above[other.length] ?? 0
}

/* MERGED refuse.ts:
 * How a command refuses to begin: one sentence, how it is called, exit code 2.
 */

export function refuse(why: string, usage: string): never {
  console.error(`hotpair: ${printableBlock(why)}\n\n${usage}`)
  process.exit(2)
}

/** What `read` makes of the command line and the files that it names, or a refusal. */
export function callOrRefuse<Call>(read: () => Call, usage: string): Call {
  try {
    return read()
  } catch (error) {
    if (error instanceof ConfigError) return refuse(error.message, usage)
    throw error
  }
}
