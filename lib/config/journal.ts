/**
 * The option `journal`: where a member writes down what it processes, and how much of it is kept.
 *
 * Whether the folder can be used is found out when the member opens.
 */

import { resolve } from 'node:path'
import type { JournalOption } from '../api/options.js'
import { refuseUnknown, text, within, wrong } from './check.js'

/** The option with every default filled in. */
export interface JournalChoice {
  /** An absolute path. */
  readonly folder: string
  readonly maxBytes: number
  readonly files: number
}

/** Default, least and greatest. */
const bytesBounds = [268_435_456, 65_536, 2 ** 40] as const
const filesBounds = [8, 1, 10_000] as const

/** Checks the option and fills in the defaults. Throws ConfigError. */
export function journalOf(option: unknown): JournalChoice | undefined {
  if (option === undefined) return undefined
  if (typeof option !== 'object' || option === null)
    throw wrong('journal', "must be an object such as { folder: '/var/lib/line-4' }", option)
  refuseUnknown(option, new Set(['folder', 'maxBytes', 'files']), 'journal.')
  const given: { readonly [Key in keyof JournalOption]?: unknown } = option
  const number = (key: 'maxBytes' | 'files', [usual, least, most]: readonly number[]) =>
    within(`journal.${key}`, given[key] ?? usual, least ?? 0, most ?? 0, true)
  return {
    folder: resolve(text('journal.folder', given.folder, 1, 4_000)),
    maxBytes: number('maxBytes', bytesBounds),
    files: number('files', filesBounds),
  }
}
