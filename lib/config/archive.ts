/** Validates the option `storage.archive`, and the URL of an archive. */

import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ConfigError } from '../api/errors.js'
import { attempt } from '../util/attempt.js'
import {
  checkNumber,
  checkSecretString,
  invalidType,
  invalidValue,
  rejectUnknownKeys,
  urlOf,
} from './check.js'

export interface ArchiveConfig {
  /** Without a slash at the end. */
  readonly url: string
  readonly keepDays: number
}

/** S3 allows 1,024 bytes in a key, of which an archive needs 200. */
const maxUrlLength = 800

/** Throws ConfigError. */
export function parseArchive(option: unknown, storageFolder: string): ArchiveConfig | undefined {
  const key = 'storage.archive'
  if (option === undefined) return undefined
  if (typeof option !== 'object' || option === null || Array.isArray(option)) {
    throw invalidType(key, "must be an object such as { url: 's3://bucket/line-4' }", option)
  }
  rejectUnknownKeys(option, new Set(['url', 'keepDays']), `${key}.`)
  const { url: given, keepDays = 30 }: { url?: unknown; keepDays?: unknown } = option
  const url = parseArchiveUrl(`${key}.url`, given)
  if (
    url.startsWith('file:') &&
    !/^\.\.([/\\]|$)/.test(relative(storageFolder, fileURLToPath(url)))
  ) {
    throw invalidValue(`${key}.url`, 'must be outside storage.folder, which a restore empties', url)
  }
  return { url, keepDays: checkNumber(`${key}.keepDays`, keepDays, 1, 36_500, true) }
}

/** Throws ConfigError, which never quotes a URL that may have credentials. */
export function parseArchiveUrl(key: string, given: unknown): string {
  const text = checkSecretString(key, given instanceof URL ? given.href : given, 1, maxUrlLength)
  const isFile = text.startsWith('file:///')
  if (isFile ? /[?#]/.test(text) : /[@?#]|:.*:/.test(text)) {
    const remedy =
      'for S3, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL_S3'
    throw new ConfigError(
      key,
      `${key} must have no credentials, port, query or fragment; ${remedy}`,
    )
  }
  const url = urlOf(text)?.href.replace(/\/+$/, '') ?? ''
  const isValid = isFile
    ? /^file:\/\/\/./.test(url) && attempt(() => fileURLToPath(url))
    : /^s3:\/\/[\w.-]{3,255}(\/[^/]+)*$/.test(url)
  if (isValid && attempt(() => !/\p{Cc}/u.test(text + decodeURIComponent(url)))) return url
  throw invalidValue(key, 'must be like s3://bucket/line-4 or file:///mnt/backups/line-4', text)
}
