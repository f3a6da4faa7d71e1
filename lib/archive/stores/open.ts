/** Opens the store that a URL names. */

import { PairError, reasonOf } from '../../api/errors.js'
import type { ObjectStore } from '../../ports/archive.js'
import { checkInstalled } from './installed.js'
import { Retries, type RetryParts } from './retries.js'

type Run = <Result>(request: () => Promise<Result>) => Promise<Result>

/** Its methods reject with `ERR_HOTPAIR_ARCHIVE`. It leaves room on the disk of `storageFolder`. */
export function openStore(url: string, storageFolder?: string): ObjectStore {
  return open(url, storageFolder, (request) => request())
}

/** Like `openStore`, but it repeats a request for a while if the failure may pass. */
export function openRetryingStore(url: string, parts: RetryParts): ObjectStore {
  const retries = new Retries(parts)
  return open(url, undefined, (request) => retries.run(request))
}

function open(url: string, storageFolder: string | undefined, run: Run): ObjectStore {
  checkInstalled(url)
  const opening = url.startsWith('s3:')
    ? import('./s3.js').then(({ s3Store }) => s3Store(url))
    : import('./folder.js').then(({ folderStore }) => folderStore(url, storageFolder))
  const use = <Result>(verb: string, request: (store: ObjectStore) => Promise<Result>) =>
    run(() => opening.then(request)).catch((error: unknown) => {
      // Without the path, the message stays the same while the failure lasts.
      const reason = reasonOf(error).replace(/, \w+ '.*$/s, '')
      throw new PairError('ERR_HOTPAIR_ARCHIVE', `the archive ${url} cannot be ${verb}: ${reason}`)
    })
  return {
    url,
    put: (key, bytes) => use('written', (store) => store.put(key, bytes)),
    get: (key) => use('read', (store) => store.get(key)),
    list: (folder) => use('listed', (store) => store.list(folder)),
    remove: (key) => use('pruned', (store) => store.remove(key)),
  }
}
