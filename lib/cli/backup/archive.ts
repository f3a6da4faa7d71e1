/** What `hotpair archive` and `hotpair backup --from` share: their flags, and opening the archive. */

import { ConfigError } from '../../api/errors.js'
import { type Archive, type Moment, openArchive } from '../../archive/read/choice.js'
import { openRetryingStore } from '../../archive/stores/open.js'
import { maxOutageMs } from '../../archive/stores/retries.js'
import { parseArchiveUrl } from '../../config/archive.js'
import { invalidValue } from '../../config/check.js'
import { loadBinding } from '../../native/load.js'
import { systemClock } from '../../runtime/clock.js'
import { printWarning } from '../output.js'

export interface ArchiveRequest extends Moment {
  readonly url: string
}

export const momentFlags = { at: { type: 'string' }, timeline: { type: 'string' } } as const

/** `key` names the argument that has the URL. Throws ConfigError. */
export function parseArchiveRequest(
  key: string,
  { url, at, timeline }: { readonly [Name in 'url' | 'at' | 'timeline']?: string | undefined },
): ArchiveRequest {
  return { url: parseArchiveUrl(key, url), at: at === undefined ? at : parseTime(at), timeline }
}

/** A time without a zone would mean another moment on each host. */
function parseTime(text: string): number {
  const [, day] =
    /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:?\d\d)$/.exec(text) ?? []
  if (day === undefined) {
    const examples = '2027-01-05T09:41:00Z or 2027-01-05T10:41:00.250+01:00'
    throw invalidValue('--at', `must be a time with its zone, such as ${examples}`, text)
  }
  const at = Date.parse(text.replace(' ', 'T'))
  // February 30 would become a day in March.
  if (!Number.isNaN(at) && new Date(day).toISOString().startsWith(day)) return at
  throw new ConfigError('--at', `--at ${text} is no valid date and time`)
}

export function openArchiveAt(url: string, expectedPair?: string): Promise<Archive> {
  const onRetry = (reason: string) =>
    printWarning(
      `the archive ${url} cannot be read: ${reason}; trying again for up to ${maxOutageMs / 1_000} s`,
    )
  const store = openRetryingStore(url, { clock: systemClock, onRetry })
  return openArchive({ store, crc32c: loadBinding().crc32c }, expectedPair)
}
