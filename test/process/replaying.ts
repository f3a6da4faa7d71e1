/**
 * Support for tests of `hotpair replay`: a folder of journals and applications, and the command.
 */

import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { PlainApp } from 'hotpair'
import t from 'tap'
import { history, journaled } from '../replay/journaled.js'
import { temporaryFolder } from '../support/folder.js'
import { sound, type Till } from './programs/tills.js'

export const program: string = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))
export const tills: string = pathToFileURL(
  fileURLToPath(new URL('./programs/tills.js', import.meta.url)),
).href

export const home: string = temporaryFolder(t)

/** Runs the command and returns its exit code and output. */
export function hotpair(...args: string[]): { code: number | null; out: string; err: string } {
  const options = { encoding: 'utf8', timeout: 60_000, cwd: home } as const
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [program, 'replay', ...args],
    options,
  )
  return { code: status, out: stdout, err: stderr }
}

/** A module that exports one of the tills. */
export function moduleOf(name: string, as = 'app'): string {
  const path = join(home, `${name}.mjs`)
  writeFileSync(path, `export { ${name} as ${as} } from ${JSON.stringify(tills)}\n`)
  return path
}

/** The journal of a member that has processed `count` sales, with a digest every so often. */
export async function journalOf(
  name: string,
  count: number,
  app: PlainApp<Till> = sound,
): Promise<string> {
  const { replica, feed, journal, disk } = journaled(app)
  replica.init(history)
  for (let frameNo = 1; frameNo <= count; frameNo += 1) {
    feed(`article-${(frameNo * 7) % 23}`)
    if (frameNo % 500 === 0) replica.digests.whole()
  }
  await journal.close()
  const path = join(home, `${name}.journal`)
  writeFileSync(path, [...disk.files.values()][0] ?? '')
  return path
}
