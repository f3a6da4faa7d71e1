/**
 * The command line of a command, taken apart. What is wrong with it is a sentence, and an unknown
 * option is answered with the one that was probably meant.
 */

import { type ParseArgsConfig, parseArgs } from 'node:util'
import { ConfigError, reasonOf } from '../api/errors.js'
import { nearest } from './nearest.js'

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
