/**
 * Secrets in the file of a command: written there, or in a file of their own. Their values stay out
 * of every message, which may end up in a log.
 */

import { ConfigError } from '../api/errors.js'
import { decodeText, encodingProblem } from '../config/encoding.js'
import { fileOf, maxFileBytes } from '../config/files.js'
import { leastLength } from '../config/secret.js'
import { refuseUnsaid } from '../operator/options.js'
import type { Warn } from './settings-file.js'

/** The keys of `secretsOf`. */
export const secretKeys = ['secret', 'secretFile'] as const

/**
 * What stands under `secret` (one, or the one in use and the next one while it is being changed),
 * or in the file that `secretFile` names; none where neither is given. `prefix` is put before the
 * keys in messages.
 *
 * @throws ConfigError
 */
export function secretsOf(
  prefix: string,
  { secret, secretFile }: { readonly secret?: unknown; readonly secretFile?: unknown },
  warn: Warn,
): readonly string[] {
  const key = `${prefix}secret`
  if (secret !== undefined && secretFile !== undefined)
    throw new ConfigError(key, `${key} stands beside ${prefix}secretFile: give one of them`)
  if (secretFile !== undefined) return secretsInFile(`${prefix}secretFile`, secretFile, warn)
  if (secret === undefined) return []
  const list: readonly unknown[] = Array.isArray(secret) ? secret : [secret]
  if (list.length < 1 || list.length > 2)
    throw new ConfigError(key, `${key} must be one secret, or two while it is being changed`)
  for (const each of list) warnIfDubious(key, each, warn)
  return list.map((each) => secretOf(key, each))
}

function secretOf(key: string, given: unknown): string {
  if (typeof given !== 'string') throw new ConfigError(key, `${key} must be a string`)
  if (given.length >= leastLength) return given
  const must = `must have at least ${leastLength} characters, not ${given.length}`
  throw new ConfigError(key, `${key} ${must}`)
}

/** The secret in a file, followed by its raw form if that differs: see `NormalizedSecret`. */
function secretsInFile(key: string, path: unknown, warn: Warn): readonly string[] {
  const bytes = fileOf(key, path, maxFileBytes.text)
  const raw = secretOf(key, bytes.toString().replace(/\r?\n$/, ''))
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
  if (secret.length < leastLength) {
    warn(`${subject} must have at least ${leastLength} characters, not ${secret.length}`)
    return [raw]
  }
  warnIfDubious(subject, secret, warn)
  return secret === raw ? [secret] : [secret, raw]
}

/** The operator token in the file that `key` names. Throws ConfigError. */
export function tokenInFile(key: string, path: unknown): string {
  const { text, isValid } = decodeText(fileOf(key, path, maxFileBytes.text))
  if (!isValid) throw new ConfigError(key, `${key}: the file ${path} ${encodingProblem}`)
  const token = secretOf(key, text.trim())
  refuseUnsaid(`${key}: the token in ${path}`, token)
  return token
}

/** Variables of shells, Windows and template engines, and `<fill this in>`. */
const placeholder =
  /\$\{\w+(:?[-?=][^{}]*)?\}|^(\$\{.+\}|\$\(.+\)|\$([A-Z_][A-Z\d_]*|[a-z]+_\w+|env:\w+)|%\w+%|\{\{.+\}\}|<[\w %=.-]+>)$/

const mistakes: readonly (readonly [pattern: RegExp, problem: string])[] = [
  [placeholder, 'looks like an unfilled placeholder; hotpair does not expand variables'],
  [
    /^(export )?[A-Z_]*(SECRET|TOKEN|PASSWORD)\w*=./,
    'has the form NAME=value; give only the value',
  ],
  [/^["'“‘].*["'”’]$/, 'is in quotation marks, which count as part of the value'],
  [/^\s|\s$/, 'begins or ends with white space, which counts as part of the value'],
  [/\n/, 'has several lines, which together count as one value'],
  [/(?! )[\p{Cc}\p{Cf}\p{Z}\ufffd]/u, 'contains invisible or undecodable characters'],
]

/** What `openssl rand -base64 64` prints. */
const wrappedBase64 = /^([A-Za-z\d+/]{60,76}\n)+[A-Za-z\d+/=]+$/

/** Warns of a secret, token or password that is probably not what its owner meant. */
export function warnIfDubious(subject: string, value: unknown, warn: Warn): void {
  if (typeof value !== 'string' || wrappedBase64.test(value)) return
  const [, problem] = mistakes.find(([pattern]) => pattern.test(value)) ?? []
  if (problem !== undefined) warn(`${subject} ${problem}`)
}
