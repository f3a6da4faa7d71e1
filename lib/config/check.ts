/**
 * Validators shared by all options. Each throws a ConfigError whose message names the key, what is
 * allowed and what was given. Messages end up in logs, so they never show a secret.
 */

import { ConfigError } from '../api/errors.js'

/**
 * Reports a value that works but is probably a mistake. It is not an error, because a running pair
 * may depend on it; `hotpair check` fails on it, unless it is harmless as it stands.
 */
export type Warn = (message: string, level?: 'harmless') => void

/** The content of a settings file. */
export type SettingsObject = Readonly<Record<string, unknown>>

/** Longer values are truncated in messages. */
const maxShownLength = 100

/** Without the query, which may carry a token. A host name has at most 253 characters. */
const maxUrlLength = 2_048

/** Properties whose values are masked in messages, at any depth. */
const secretKeys: ReadonlySet<string> = new Set(['secret', 'password', 'token'])

/** A number from `min` to `max`, inclusive. */
export function checkNumber(
  key: string,
  value: unknown,
  min: number,
  max: number,
  isInteger: boolean,
): number {
  const isInRange = typeof value === 'number' && value >= min && value <= max
  if (!isInRange || (isInteger && !Number.isInteger(value))) {
    throw invalidValue(
      key,
      `must be a ${isInteger ? 'whole ' : ''}number from ${min} to ${max}`,
      value,
    )
  }
  return value
}

/** A string of `min` to `max` characters. */
export function checkString(key: string, value: unknown, min: number, max: number): string {
  if (typeof value !== 'string' || value.length < min || value.length > max) {
    throw invalidValue(key, `must be a string of ${min} to ${max} characters`, value)
  }
  return value
}

/** A password or token of `min` to `max` characters. The message shows only its length or type. */
export function checkSecretString(key: string, value: unknown, min: number, max: number): string {
  if (typeof value === 'string' && value.length >= min && value.length <= max) return value
  const found = typeof value === 'string' ? `a string of ${value.length}` : describeType(value)
  throw new ConfigError(key, `${key} must be a string of ${min} to ${max} characters, not ${found}`)
}

/** Throws ConfigError for a token that an HTTP header would trim or cannot carry. */
export function checkTokenCharacters(key: string, token: string): void {
  if (/^[!-~]([ -~]*[!-~])?$/.test(token)) return
  throw new ConfigError(key, `${key} must be printable ASCII without surrounding whitespace`)
}

/** A bearer token of 16 to 1,000 printable ASCII characters. */
export function checkToken(key: string, value: unknown): string {
  const token = checkSecretString(key, value, 16, 1_000)
  checkTokenCharacters(key, token)
  return token
}

export function checkOneOf<const Choice extends string>(
  key: string,
  value: unknown,
  choices: readonly Choice[],
): Choice {
  const choice = choices.find((each) => each === value)
  if (choice === undefined) {
    throw invalidValue(key, `must be ${choices.map((each) => `'${each}'`).join(' or ')}`, value)
  }
  return choice
}

/** An object without properties other than `keys`. The caller validates their values. */
export function checkObject<Shape>(
  key: string,
  value: unknown,
  keys: readonly string[],
): { readonly [Key in keyof Shape]?: unknown } {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw invalidType(key, 'must be an object', value)
  }
  rejectUnknownKeys(value, new Set(keys), `${key}.`)
  return value
}

/** Unknown keys are errors, because a misspelled limit would otherwise go unnoticed. */
export function rejectUnknownKeys(value: object, keys: ReadonlySet<string>, prefix: string): void {
  for (const key of Object.keys(value)) {
    if (keys.has(key)) continue
    const message = `${prefix}${key} is not an option; valid options are ${[...keys].join(', ')}`
    throw new ConfigError(`${prefix}${key}`, message)
  }
}

/** The error "KEY REQUIREMENT, not VALUE". */
export function invalidValue(key: string, requirement: string, value: unknown): ConfigError {
  return new ConfigError(key, `${key} ${requirement}, not ${describeValue(value)}`)
}

/** The error "KEY REQUIREMENT, not TYPE", for a value that may be a misplaced secret. */
export function invalidType(key: string, requirement: string, value: unknown): ConfigError {
  return new ConfigError(key, `${key} ${requirement}, not ${describeType(value)}`)
}

function describeType(value: unknown): string {
  if (value === undefined || value === null) return String(value)
  if (Array.isArray(value)) return 'an array'
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`
}

/** Formats any value for a message, truncated and with secrets masked. Never throws. */
export function describeValue(value: unknown): string {
  if (typeof value === 'function') return 'a function'
  if (typeof value === 'number' || typeof value === 'bigint') return String(value)
  try {
    const json = JSON.stringify(value, maskSecrets) ?? String(value)
    return json.length > maxShownLength ? `${json.slice(0, maxShownLength)}…` : json
  } catch {
    return `a value of type ${typeof value}`
  }
}

function maskSecrets(key: string, value: unknown): unknown {
  if (secretKeys.has(key)) return '…'
  return typeof value === 'string' && /^[^:]*:.*@/s.test(value) ? withoutCredentials(value) : value
}

/** Undefined if `text` is not a URL. The parser takes quadratic time for a long non-ASCII host. */
export function urlOf(text: string): URL | undefined {
  const [beforeQuery = ''] = text.split('?', 1)
  return beforeQuery.length <= maxUrlLength && URL.canParse(text) ? new URL(text) : undefined
}

/** Hides the credentials in a URL, for a message that may be logged. */
export function withoutCredentials(url: string): string {
  return url.replace(/^(\w+:\/\/)?.*@/s, '$1…@')
}

export function checkBoolean(key: string, value: unknown): boolean {
  if (typeof value === 'boolean') return value
  throw invalidValue(key, 'must be true or false', value)
}

export function checkFunction(key: string, value: unknown): void {
  if (typeof value !== 'function') throw invalidValue(key, 'must be a function', value)
}
