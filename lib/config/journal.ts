/** Validates the option `journal`. The folder itself is checked when the member opens. */

import type { JournalOption } from '../api/options.js'
import { refuseUnknown, within, wrong } from './check.js'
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
    throw wrong('journal', "must be an object such as { folder: '/var/lib/line-4' }", option)
  }
  refuseUnknown(option, new Set(['folder', 'maxBytes', 'files']), 'journal.')
  const { folder, maxBytes, files }: { readonly [Key in keyof JournalOption]?: unknown } = option
  return {
    folder: resolveFolder('journal.folder', folder),
    maxBytes: within('journal.maxBytes', maxBytes ?? defaultMaxBytes, 65_536, 2 ** 40, true),
    files: within('journal.files', files ?? defaultFiles, 1, 10_000, true),
  }
}
