/**
 * What the checks of all options have in common: a refusal is one sentence that names the key, the
 * bound and the value.
 */

import { ConfigError } from '../api/errors.js'

/** Characters of a wrong value that are shown: a name fits, a document does not. */
const mostShown = 100

export function within(
  key: string,
  value: unknown,
  least: number,
  most: number,
  isWhole: boolean,
): number {
  const isFine = typeof value === 'number' && value >= least && value <= most
  if (!isFine || (isWhole && !Number.isInteger(value))) {
    throw wrong(key, `must be a ${isWhole ? 'whole ' : ''}number from ${least} to ${most}`, value)
  }
  return value
}

export function text(key: string, value: unknown, least: number, most: number): string {
  if (typeof value !== 'string' || value.length < least || value.length > most) {
    throw wrong(key, `must be a string of ${least} to ${most} characters`, value)
  }
  return value
}

/** As `text`, for what may stand in no message: a password, a token. */
export function hiddenText(key: string, value: unknown, least: number, most: number): string {
  if (typeof value === 'string' && value.length >= least && value.length <= most) return value
  const found = typeof value === 'string' ? `one of ${value.length}` : kindOf(value)
  const must = `must be a string of ${least} to ${most} characters`
  throw new ConfigError(key, `${key} ${must}, not ${found}`)
}

export function oneOf<const Choice extends string>(
  key: string,
  value: unknown,
  choices: readonly Choice[],
): Choice {
  const choice = choices.find((each) => each === value)
  if (choice === undefined) {
    throw wrong(key, `must be ${choices.map((each) => `'${each}'`).join(' or ')}`, value)
  }
  return choice
}

export function refuseUnknown(value: object, keys: ReadonlySet<string>, prefix: string): void {
  for (const key of Object.keys(value)) {
    if (!keys.has(key)) {
      throw new ConfigError(
        `${prefix}${key}`,
        `${prefix}${key} is no option; there are ${[...keys].join(', ')}`,
      )
    }
  }
}

/** The parts of an option that is an object. None is there that `keys` does not name. */
export function partsOf<Parts>(
  key: string,
  given: unknown,
  keys: readonly string[],
): { readonly [Key in keyof Parts]?: unknown } {
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw wrongKind(key, 'must be an object', given)
  refuseUnknown(given, new Set(keys), `${key}.`)
  return given
}

export function wrong(key: string, must: string, value: unknown): ConfigError {
  return new ConfigError(key, `${key} ${must}, not ${shown(value)}`)
}

/** As `wrong`, where a secret may stand in place of what has one inside: says only what it is. */
export function wrongKind(key: string, must: string, value: unknown): ConfigError {
  return new ConfigError(key, `${key} ${must}, not ${kindOf(value)}`)
}

function kindOf(value: unknown): string {
  if (value === undefined || value === null) return String(value)
  if (Array.isArray(value)) return 'a list'
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`
}

/** Options whose values are in no message, wherever they stand. */
const secretKeys: ReadonlySet<string> = new Set(['secret', 'password', 'token'])

/** As a person would write it. Whatever it is, showing it neither throws nor fills a screen. */
function shown(value: unknown): string {
  if (typeof value === 'function') return 'a function'
  if (typeof value === 'number' || typeof value === 'bigint') return String(value)
  try {
    const text = JSON.stringify(value, withoutSecrets) ?? String(value)
    return text.length > mostShown ? `${text.slice(0, mostShown)}…` : text
  } catch {
    return `a value of type ${typeof value}`
  }
}

function withoutSecrets(key: string, value: unknown): unknown {
  return secretKeys.has(key) ? '…' : value
}
