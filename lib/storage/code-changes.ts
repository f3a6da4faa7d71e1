/**
 * Finds code and imported data that was replaced on disk while a member was running, as a deployment does before its
 * restart. A snapshot built with that code would not be the member's state.
 */

import { realpathSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { loadedFiles } from '../files/loaded-scripts.js'
import { moduleGraphOf } from '../files/module-graph.js'

export interface CodeOrigin {
  /** The module without symbolic links, which a deployment may point elsewhere. */
  readonly path: string
  readonly inode: number | undefined
  /** When the member's process started, in Unix milliseconds. */
  readonly startedAt: number
}

/** Call in the member. A missing module is reported when it is first needed. */
export function codeOriginOf(module: string, startedAt: number): CodeOrigin {
  try {
    const path = realpathSync(module)
    return { path, inode: statSync(path).ino, startedAt }
  } catch {
    return { path: module, inode: undefined, startedAt }
  }
}

/** Returns a file that this process has loaded, and that may differ from the member's. */
export async function findChangedCode(origin: CodeOrigin): Promise<string | undefined> {
  if (statSync(origin.path).ino !== origin.inode) return origin.path
  // JSON files and addons are no scripts.
  const required = Object.keys(createRequire(import.meta.url).cache)
  const imported = moduleGraphOf([origin.path]).keys()
  // Unlike the modification time, the change time cannot be set by an archive or by rsync.
  return [origin.path, ...loadedFiles(), ...required, ...imported].find(
    (path) => (statSync(path, { throwIfNoEntry: false })?.ctimeMs ?? 0) > origin.startedAt,
  )
}
