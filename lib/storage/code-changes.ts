/**
 * Finds code that was replaced on disk while a member was running, as a deployment does before its
 * restart. A snapshot built with that code would not be the member's state.
 */

import { realpathSync, statSync } from 'node:fs'
import { isAbsolute } from 'node:path'
import { fileURLToPath } from 'node:url'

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
  // Unlike the modification time, the change time cannot be set by an archive or by rsync.
  return [origin.path, ...(await loadedFiles())].find(
    (path) => (statSync(path, { throwIfNoEntry: false })?.ctimeMs ?? 0) > origin.startedAt,
  )
}

/** Only the debugger lists ES modules. It announces all existing scripts when it is enabled. */
async function loadedFiles(): Promise<string[]> {
  const { Session } = await import('node:inspector')
  const files: string[] = []
  const session = new Session()
  session.connect()
  session.on('Debugger.scriptParsed', ({ params: { url } }) => {
    if (url.startsWith('file:')) files.push(fileURLToPath(url))
    else if (isAbsolute(url)) files.push(url)
  })
  session.post('Debugger.enable')
  session.disconnect()
  return files
}
