/** Validates the option `storage`. The folder itself is checked when the member opens. */

import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { StorageOption } from '../api/options.js'
import { type ArchiveConfig, parseArchive } from './archive.js'
import { checkNumber, checkOneOf, checkString, invalidValue, rejectUnknownKeys } from './check.js'
import { resolveFolder } from './files.js'

/** The option `storage` with its defaults filled in. Paths are absolute. */
export interface StorageConfig {
  readonly folder: string
  readonly sync: 'interval' | 'always'
  readonly copies?: 2
  readonly module: string | undefined
  readonly compactBytes: number
  readonly archive?: ArchiveConfig
}

const defaultCompactBytes = 64 * 1_048_576

/** Throws ConfigError. */
export function parseStorage(option: unknown): StorageConfig | undefined {
  if (option === undefined) return undefined
  if (typeof option !== 'object' || option === null) {
    throw invalidValue('storage', "must be an object such as { folder: '/var/lib/line-4' }", option)
  }
  rejectUnknownKeys(
    option,
    new Set(['folder', 'sync', 'copies', 'module', 'compactBytes', 'archive']),
    'storage.',
  )
  const given: { readonly [Key in keyof StorageOption]?: unknown } = option
  const { folder, module = false, compactBytes = defaultCompactBytes } = given
  const copies = checkNumber(
    'storage.copies',
    given.copies === undefined ? 1 : given.copies,
    1,
    2,
    true,
  )
  const { sync = copies === 2 ? 'always' : 'interval' } = given
  if (copies === 2 && sync === 'interval')
    throw invalidValue(
      'storage.sync',
      "must be 'always' or absent, because storage.copies is 2",
      sync,
    )
  const path = resolveFolder('storage.folder', folder)
  const archive = parseArchive(given.archive, path)
  return {
    folder: path,
    sync: checkOneOf('storage.sync', sync, ['interval', 'always']),
    ...(copies === 2 && { copies }),
    module: module === false ? undefined : modulePath(module),
    compactBytes: checkNumber('storage.compactBytes', compactBytes, 65_536, 2 ** 40, true),
    ...(archive && { archive }),
  }
}

function modulePath(given: unknown): string {
  const text = checkString('storage.module', given instanceof URL ? given.href : given, 1, 4_000)
  try {
    return /^\w{2,}:/.test(text) ? fileURLToPath(text) : resolve(text)
  } catch {
    throw invalidValue('storage.module', 'must be a path or a file URL', text)
  }
}
