/** Gives each member of a measured pair a storage folder of its own. */

import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { StorageOption } from 'hotpair'

/** The options of one member. The pair's `storage.folder`, if any, is the prefix of its own. */
export function optionsOfMember(options: Readonly<Record<string, unknown>>, member: string) {
  const { storage }: { storage?: StorageOption } = options
  const own = storage && { storage: { ...storage, folder: `${storage.folder}-${member}` } }
  // With 'go', the first member of a new pair does not wait for the second.
  return { ...options, member, ...own, ...(own && { onLoss: 'go' }) }
}

/** Calls `use` with a function that returns a new folder name each time, and removes them all. */
export async function withFolders<Result>(use: (next: () => string) => Promise<Result>) {
  const parent = mkdtempSync(join(tmpdir(), 'hotpair-bench-'))
  let count = 0
  try {
    return await use(() => join(parent, `${count++}`))
  } finally {
    await rm(parent, { recursive: true, force: true, maxRetries: 3 })
  }
}
