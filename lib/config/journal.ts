/** Validates the option `journal`. The folder itself is checked when the member opens. */

import type { JournalOption } from '../api/options.js'
import { checkNumber, invalidValue, rejectUnknownKeys } from './check.js'
import { resolveFolder } from './files.js'

/** The option `journal` with its defaults filled in. */
export interface JournalConfig {
  /** An absolute path. */
  readonly folder: string
  readonly maxBytes: number
  readonly files: number
}

const defaultMaxBytes = 256 * 1_048_576
const defaultFiles = 8

/** Throws ConfigError. */
export function parseJournal(option: unknown): JournalConfig | undefined {
  if (option === undefined) return undefined
  if (typeof option !== 'object' || option === null) {
    throw invalidValue('journal', "must be an object such as { folder: '/var/lib/line-4' }", option)
  }
  rejectUnknownKeys(option, new Set(['folder', 'maxBytes', 'files']), 'journal.')
  const { folder, maxBytes, files }: { readonly [Key in keyof JournalOption]?: unknown } = option
  return {
    folder: resolveFolder('journal.folder', folder),
    maxBytes: checkNumber('journal.maxBytes', maxBytes ?? defaultMaxBytes, 65_536, 2 ** 40, true),
    files: checkNumber('journal.files', files ?? defaultFiles, 1, 10_000, true),
  }
}
