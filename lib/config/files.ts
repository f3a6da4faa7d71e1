/**
 * Reads the files that options name, up to a size limit. Bytes are counted as they arrive, because
 * pipes and devices report no size.
 */

import { closeSync, createReadStream, openSync, readSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { ConfigError, reasonOf } from '../api/errors.js'
import { checkString } from './check.js'

const MiB = 1_048_576

/** Size limits in bytes. The revocation list of a large authority takes many megabytes. */
export const maxFileBytes: Readonly<Record<'text' | 'pem', number>> = { text: MiB, pem: 32 * MiB }

/** Validates the file path in the option `key`. Throws ConfigError. */
export function checkPath(key: string, value: unknown): string {
  if (typeof value !== 'string' || !value.includes('-----BEGIN')) {
    return checkString(key, value, 1, 4_096)
  }
  throw new ConfigError(key, `${key} must be the path of a file, not its content`)
}

/** The advice for a value that was meant to be expanded. */
export const envRemedy = 'in a settings file, { "env": "NAME" } reads a variable'

const pathMistakes: readonly (readonly [pattern: RegExp, problem: string])[] = [
  [/^~/, 'begins with ~, which hotpair does not expand; write the absolute path'],
  [
    /\$[{(A-Za-z_]|%\w+%|^%[A-Za-z](\/|$)|\{\{|<[\w .-]+>/,
    `has a placeholder, which hotpair does not expand; ${envRemedy}`,
  ],
  [/^["'“‘]/, 'is in quotation marks, which count as part of the path'],
  [/^\s|\s(\/|$)/, 'has white space at an end of a name, which counts as part of the path'],
  [
    process.platform === 'win32' ? /^file:/ : /^(file:|[A-Za-z]:[\\/])/,
    'is a URL or a Windows path, which counts as a relative path',
  ],
  [/(?! )[\p{Cc}\p{Cf}\p{Z}]/u, 'contains invisible characters'],
]

/** Why `path`, taken literally, is probably not what its owner meant. Continues "the path …". */
export function pathProblem(path: string): string | undefined {
  return pathMistakes.find(([pattern]) => pattern.test(path))?.[1]
}

/** Makes the folder in the option `key` absolute; it need not exist. Throws ConfigError. */
export function resolveFolder(key: string, value: unknown): string {
  return resolve(checkString(key, value, 1, 4_000))
}

/** Reads the file that the option `key` names. Throws ConfigError. */
export function readOptionFile(key: string, value: unknown, maxBytes: number): Buffer {
  const path = checkPath(key, value)
  try {
    return readBounded(path, maxBytes)
  } catch (error) {
    throw unreadable(key, path, error)
  }
}

/** Reads the file that the option `key` names without blocking. Rejects with ConfigError. */
export async function readOptionFileAsync(
  key: string,
  path: string,
  maxBytes: number,
): Promise<Buffer> {
  try {
    const bytes = Buffer.concat(await createReadStream(path, { end: maxBytes }).toArray())
    if (bytes.length > maxBytes) throw tooLarge(maxBytes)
    return bytes
  } catch (error) {
    throw unreadable(key, path, error)
  }
}

export function isRegularFile(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isFile() ?? false
}

/** Like `readFileSync`, but throws a RangeError after `maxBytes`. */
export function readBounded(path: string | URL, maxBytes: number): Buffer {
  const descriptor = openSync(path, 'r')
  try {
    const buffer = Buffer.alloc(65_536)
    const chunks: Buffer[] = []
    for (let total = 0; total <= maxBytes;) {
      const count = readSync(descriptor, buffer)
      if (count === 0) return Buffer.concat(chunks)
      chunks.push(Buffer.from(buffer.subarray(0, count)))
      total += count
    }
    throw tooLarge(maxBytes)
  } finally {
    closeSync(descriptor)
  }
}

function tooLarge(maxBytes: number): RangeError {
  return new RangeError(`file too large; the limit is ${maxBytes / MiB} MiB`)
}

function unreadable(key: string, path: string, cause: unknown): ConfigError {
  const problem = pathProblem(path)
  const hint = problem === undefined ? '' : `; the path ${problem}`
  return new ConfigError(key, `${key}: the file ${path} cannot be read: ${reasonOf(cause)}${hint}`)
}
