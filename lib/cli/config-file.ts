/**
 * Reads settings files (one JSON object, with comments and trailing commas allowed) and the secrets
 * and tokens that they name. No message includes a secret, because messages end up in logs.
 */

import { getNodeValue, parseTree, printParseErrorCode, visit } from 'jsonc-parser'
import { ConfigError } from '../api/errors.js'
import {
  checkObject,
  checkTokenCharacters,
  type SettingsObject,
  type Warn,
} from '../config/check.js'
import { decodeText, encodingProblem } from '../config/encoding.js'
import { maxFileBytes, readOptionFile } from '../config/files.js'
import { minSecretLength } from '../config/secret.js'
import type { OperatorOptions } from '../operator/options.js'
import { printWarning } from './output.js'

/** The keys that `readSecrets` reads. */
export const secretKeys = ['secret', 'secretFile'] as const
const operatorKeys = ['listen', 'token', 'tokenFile', 'peer'] as const

/** The parser is recursive. Valid settings nest four levels deep. */
const maxDepth = 32
const syntax = { allowTrailingComma: true }

/** Parses the file and validates it with `check`. Throws a ConfigError that names the file. */
export function readSettings<Settings>(
  path: string,
  check: (given: SettingsObject, warn: Warn) => Settings,
  warn: Warn = printWarning,
): Settings {
  const given = parseFile(path, warn)
  try {
    return check(given, (message) => warn(`in ${path}: ${message}`))
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    throw new ConfigError(error.key, `in ${path}: ${error.message}`)
  }
}

function parseFile(path: string, warn: Warn): SettingsObject {
  const { text: saved, isValid } = decodeText(readOptionFile('--config', path, maxFileBytes.text))
  const text = saved.trimEnd()
  const fail = (problem: string): never => {
    throw new ConfigError('--config', `the file ${path} ${problem}`)
  }
  if (text === '') fail('is empty')
  validate(text, (problem) => fail(isValid ? problem : `${problem}; it ${encodingProblem}`))
  const tree = parseTree(text, [], syntax)
  if (tree?.type !== 'object') return fail('must contain one JSON object')
  // The parser's objects have no prototype; their clones are ordinary objects.
  const given: SettingsObject = structuredClone(getNodeValue(tree))
  // Undecodable bytes in a comment change nothing.
  if (!isValid && JSON.stringify(given).includes('\ufffd'))
    warn(`the file ${path} ${encodingProblem}`)
  return given
}

/** Fails at the first syntax error or duplicate key, both of which the parser would ignore. */
function validate(text: string, fail: (problem: string) => never): void {
  const open: Set<string>[] = []
  const enter = (): void => {
    if (open.push(new Set()) > maxDepth) fail(`is nested more than ${maxDepth} levels deep`)
  }
  const leave = (): void => void open.pop()
  visit(
    text,
    {
      onObjectBegin: enter,
      onArrayBegin: enter,
      onObjectEnd: leave,
      onArrayEnd: leave,
      onObjectProperty(key, _offset, _length, line) {
        if (open.at(-1)?.has(key))
          fail(`has a duplicate key ${JSON.stringify(key)} at line ${line + 1}; remove one`)
        open.at(-1)?.add(key)
      },
      onError(code, offset, length, line, column) {
        const cause = syntaxCause(printParseErrorCode(code), text.slice(offset, offset + length))
        fail(`is not valid JSON: ${cause} at line ${line + 1}, column ${column + 1}`)
      },
    },
    syntax,
  )
}

/** Quotes only known words: any other `token` may be a secret. */
function syntaxCause(errorName: string, token: string): string {
  if (errorName !== 'InvalidSymbol') return errorName.replace(/\B[A-Z]/g, ' $&').toLowerCase()
  if (token.startsWith('#')) return 'a comment must begin with //'
  if (token.startsWith('```')) return 'remove the Markdown code fence'
  if (/^(NaN|Infinity|True|False|None|undefined)$/.test(token))
    return `${token} is not a JSON value`
  const invisible = /[\p{C}\p{Z}]/u.exec(token)?.[0].codePointAt(0)
  if (invisible === undefined) return 'keys and text need straight double quotes'
  return `invisible character U+${invisible.toString(16).toUpperCase().padStart(4, '0')}`
}

/**
 * Returns the secrets given by `secret` (one, or two during a rotation) or by `secretFile`, or none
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
  if (secretFile !== undefined) return secretsInFile(`${prefix}secretFile`, secretFile, warn)
  if (secret === undefined) return []
  const list: readonly unknown[] = Array.isArray(secret) ? secret : [secret]
  if (list.length < 1 || list.length > 2)
    throw new ConfigError(key, `${key} must be one secret, or two during a rotation`)
  for (const each of list) warnIfDubious(key, each, warn)
  return list.map((each) => checkSecret(key, each))
}

function checkSecret(key: string, given: unknown): string {
  if (typeof given !== 'string') throw new ConfigError(key, `${key} must be a string`)
  if (given.length >= minSecretLength) return given
  const must = `must have at least ${minSecretLength} characters, not ${given.length}`
  throw new ConfigError(key, `${key} ${must}`)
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

/** Warns about a secret, token or password that is probably not what its owner meant. */
export function warnIfDubious(subject: string, value: unknown, warn: Warn): void {
  if (typeof value !== 'string' || wrappedBase64.test(value)) return
  const [, problem] = mistakes.find(([pattern]) => pattern.test(value)) ?? []
  if (problem !== undefined) warn(`${subject} ${problem}`)
}

/** The `operator` section of a member's file. An `override` token replaces the configured one. */
export function operatorSection(given: unknown, override?: string): OperatorOptions | undefined {
  if (given === undefined) return undefined
  const { tokenFile, ...rest } = checkObject<Record<(typeof operatorKeys)[number], unknown>>(
    'operator',
    given,
    operatorKeys,
  )
  const token =
    override ??
    (tokenFile === undefined ? rest.token : tokenInFile('operator.tokenFile', tokenFile))
  // The caller validates this cast with `operatorSettings`.
  return { ...rest, ...(token !== undefined && { token }) } as OperatorOptions
}
