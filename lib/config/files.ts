/**
 * Reads the files that options name, up to a size limit. Bytes are counted as they arrive, because
 * pipes and devices report no size.
 */

import { closeSync, createReadStream, openSync, readSync } from 'node:fs'
import { ConfigError, reasonOf } from '../api/errors.js'
import { text } from './check.js'

const MiB = 1_048_576

/** Size limits in bytes. The revocation list of a large authority takes many megabytes. */
export const maxFileBytes: Readonly<Record<'text' | 'pem', number>> = { text: MiB, pem: 32 * MiB }

/** Checks the path that stands under `key`. Throws ConfigError. */
export function pathOf(key: string, given: unknown): string {
  return text(key, given, 1, 4_096)
}

/** The bytes of the file that the option `key` names. Throws ConfigError. */
export function fileOf(key: string, given: unknown, maxBytes: number): Buffer {
  const path = pathOf(key, given)
  try {
    return readBounded(path, maxBytes)
  } catch (error) {
    throw unreadable(key, path, error)
  }
}

/** As `fileOf`, without blocking the event loop. */
export async function fileOfAsync(key: string, path: string, maxBytes: number): Promise<Buffer> {
  try {
    const bytes = Buffer.concat(await createReadStream(path, { end: maxBytes }).toArray())
    if (bytes.length > maxBytes) throw tooLarge(maxBytes)
    return bytes
  } catch (error) {
    throw unreadable(key, path, error)
  }
}

/** As `readFileSync`, but throws a RangeError after `maxBytes`. */
export function readBounded(path: string | URL, maxBytes: number): Buffer {
  const descriptor = openSync(path, 'r')
  try {
    const buffer = Buffer.alloc(65_536)
    const chunks: Buffer[] = []
    for (let total = 0; total <= maxBytes; ) {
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
  return new ConfigError(key, `${key}: the file ${path} cannot be read: ${reasonOf(cause)}`)
}
