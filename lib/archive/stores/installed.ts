/** Checks for the optional package of a store. A member imports no store, so bundlers need none. */

import { createRequire } from 'node:module'
import { PairError } from '../../api/errors.js'
import { attempt } from '../../util/attempt.js'

const sdk = '@aws-sdk/client-s3'

/** Throws `ERR_HOTPAIR_ARCHIVE` if the store needs a package that is missing. Loads nothing. */
export function checkInstalled(url: string): void {
  if (!url.startsWith('s3:') || attempt(() => createRequire(import.meta.url).resolve(sdk))) return
  throw new PairError(
    'ERR_HOTPAIR_ARCHIVE',
    `the archive ${url} needs a package; run npm install ${sdk}`,
  )
}
