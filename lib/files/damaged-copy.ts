/** Keeps the bytes of a small damaged file for an operator, before that file is replaced. */

import type { Files } from './atomic-file.js'

/**
 * Writes `PATH.damaged`, in place of an earlier one. Never rejects, because a repair must not depend
 * on it. Resolves with the end of a sentence that says where the copy is.
 */
export async function keepDamagedCopy(
  files: Files,
  path: string,
  bytes: Uint8Array,
): Promise<string> {
  const copyPath = damagedCopyOf(path)
  try {
    const copy = await files.create(copyPath)
    try {
      await copy.write(bytes)
      await copy.sync()
    } finally {
      await copy.close()
    }
    return `a copy is in ${copyPath}`
  } catch {
    return 'no copy could be kept'
  }
}

export function damagedCopyOf(path: string): string {
  return `${path}.damaged`
}
