/**
 * Reads settings files and the secrets and tokens that they name. No message includes a secret,
 * because messages end up in logs.
 */

import { ConfigError } from '../api/errors.js'
import {
  checkObject,
  checkTokenCharacters,
  type SettingsObject,
  type Warn,
} from '../config/check.js'
import { decodeText, encodingProblem } from '../config/encoding.js'
import { envRemedy, maxFileBytes, pathProblem, readOptionFile } from '../config/files.js'
import { checkSecret, minSecretLength } from '../config/secret.js'
import { parseSettingsFile } from '../config/settings-file.js'
import {
  type OperatorOptions,
  type OperatorSettings,
  operatorSettings,
} from '../operator/options.js'
import { printWarning } from './output.js'

/** The keys that `readSecrets` reads. */
export const secretKeys = ['secret', 'secretFile'] as const
const operatorKeys = ['listen', 'token', 'tokenFile', 'peer', 'rows'] as const

/** Parses the file and validates it with `check`. Throws a ConfigError that names the file. */
export function readSettings<Settings>(
  path: string,
  check: (given: SettingsObject, warn: Warn) => Settings,
  warn: Warn = printWarning,
): Settings {
  return checkSettings(readSettingsFile(path, warn), check, warn)
}

export interface SettingsFile {
  readonly path: string
  readonly given: SettingsObject
}

/** The first half of `readSettings`. The file may be a pipe, which can be read only once. */
export function readSettingsFile(path: string, warn: Warn): SettingsFile {
  return { path, given: parseSettingsFile({ key: '--config', path }, warn) }
}

/** The second half of `readSettings`. */
export function checkSettings<Settings>(
  { path, given }: SettingsFile,
  check: (given: SettingsObject, warn: Warn) => Settings,
  warn: Warn,
): Settings {
  try {
    return check(given, (message, level) => warn(`in ${path}: ${message}`, level))
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    throw new ConfigError(error.key, `in ${path}: ${error.message}`)
  }
}

/**
 * Returns the secrets given by `secret` or `secretFile` (one, or two during a rotation), or none
 * if both keys are absent. Messages put `prefix` before the keys.
 *
 * @throws ConfigError
 */
export function readSecrets(
  prefix: string,
  { secret, secretFile }: { readonly secret?: unknown; readonly secretFile?: unknown },
  warn: Warn,
): readonly string[] {
  const key = `${prefix}secret`
  if (secret !== undefined && secretFile !== undefined)
    throw new ConfigError(key, `set either ${key} or ${prefix}secretFile, not both`)
  if (secretFile !== undefined) {
    const fileKey = `${key}File`
    const forms = oneOrTwo(fileKey, secretFile).map((path) => secretsInFile(fileKey, path, warn))
    // A rotation leaves no room for the raw forms.
    return forms.length === 1 ? forms.flat() : forms.flatMap((each) => each.slice(0, 1))
  }
  if (secret === undefined) return []
  const list = oneOrTwo(key, secret)
  for (const each of list) warnIfDubious(key, each, warn)
  return list.map((each) => checkSecret(key, each))
}

function oneOrTwo(key: string, given: unknown): readonly unknown[] {
  const list: readonly unknown[] = [given].flat()
  if (list.length === 1 || list.length === 2) return list
  throw new ConfigError(key, `${key} must be one secret, or two during a rotation`)
}

/** The secret in a file, followed by its raw form if that differs: see `NormalizedSecret`. */
function secretsInFile(key: string, path: unknown, warn: Warn): readonly string[] {
  const bytes = readOptionFile(key, path, maxFileBytes.text)
  const raw = checkSecret(key, bytes.toString().replace(/\r?\n$/, ''))
  const { text, isValid } = decodeText(bytes)
  const secret = text
    .trim()
    .split(/[\r\n]+/)
    .map((line) => line.trim())
    .join('\n')
  const subject = `${key}: the file ${path}`
  if (!isValid) {
    warn(`${subject} ${encodingProblem}, or random bytes as base64; undecodable bytes do not count`)
    return [raw]
  }
  if (secret.length < minSecretLength) {
    warn(`${subject} must have at least ${minSecretLength} characters, not ${secret.length}`)
    return [raw]
  }
  warnIfDubious(subject, secret, warn)
  return secret === raw ? [secret] : [secret, raw]
}

/** The operator token in the file that `key` names. Throws ConfigError. */
export function tokenInFile(key: string, path: unknown): string {
  const { text, isValid } = decodeText(readOptionFile(key, path, maxFileBytes.text))
  if (!isValid) throw new ConfigError(key, `${key}: the file ${path} ${encodingProblem}`)
  const token = checkSecret(key, text.trim())
  checkTokenCharacters(`${key}: the token in ${path}`, token)
  return token
}

/** The token in the file that the variable `NAME_FILE` names, or else in `NAME`. Throws ConfigError. */
export function tokenFromEnv(env: NodeJS.ProcessEnv, name: string): string | undefined {
  const [path, token] = [env[`${name}_FILE`], env[name]]
  if (path) return tokenInFile(`${name}_FILE`, path)
  if (token) checkTokenCharacters(name, token)
  return token || undefined
}

/** Variables of shells, Windows and template engines, and `<fill this in>`. */
const placeholder =
  /\$\{\w+(:?[-?=][^{}]*)?\}|^(\$\{.+\}|\$\(.+\)|\$([A-Z_][A-Z\d_]*|[a-z]+_\w+|env:\w+)|%\w+%|\{\{.+\}\}|<[\w %=.-]+>)$/

const mistakes: readonly (readonly [pattern: RegExp, problem: string])[] = [
  [placeholder, `looks like an unfilled placeholder; ${envRemedy}`],
  [
    /^(export )?(?=[A-Z_]*(SECRET|TOKEN|PASSWORD))\w+=./,
    'has the form NAME=value; give only the value',
  ],
  [/^["'“‘].*["'”’]$/, 'is in quotation marks, which count as part of the value'],
  [/^\s|\s$/, 'begins or ends with white space, which counts as part of the value'],
  [/\n/, 'has several lines, which together count as one value'],
  [/(?! )[\p{Cc}\p{Cf}\p{Z}\ufffd]/u, 'contains invisible or undecodable characters'],
]

/** What `openssl rand -base64 64` prints. */
const wrappedBase64 = /^([A-Za-z\d+/]{60,76}\n)+[A-Za-z\d+/=]+$/

/** Warns about a secret, token or password that is probably not what its owner meant. */
export function warnIfDubious(subject: string, value: unknown, warn: Warn): void {
  if (typeof value !== 'string' || wrappedBase64.test(value)) return
  const [, problem] = mistakes.find(([pattern]) => pattern.test(value)) ?? []
  if (problem !== undefined) warn(`${subject} ${problem}`)
}

/** Warns about a path that would be created or used as it is written, such as `~/data`. */
export function warnIfDubiousPath(key: string, path: unknown, warn: Warn): void {
  const problem = typeof path === 'string' ? pathProblem(path) : undefined
  if (problem !== undefined) warn(`${key} ${problem}`)
}

/** Runs the validator of a function's options on `section` of a file, whose keys it then names. */
export function inSection<Settings>(section: string, check: () => Settings): Settings {
  try {
    return check()
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    // Each message begins with its key.
    throw new ConfigError(`${section}.${error.key}`, `${section}.${error.message}`)
  }
}

/** The `operator` section of a member's file. An `override` token replaces the configured one. */
export function operatorSection(given: unknown, override?: string): OperatorSettings {
  const section = checkObject<SettingsObject>('operator', given, operatorKeys)
  const { listen, peer, rows } = section
  const token =
    override ??
    (section['tokenFile'] === undefined
      ? section['token']
      : tokenInFile('operator.tokenFile', section['tokenFile']))
  // `operatorSettings` validates this cast.
  const options = { listen, peer, token, rows } as OperatorOptions
  return inSection('operator', () => operatorSettings(options))
}
