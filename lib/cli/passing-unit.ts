/**
 * Units that end with their server (`--once`), as one that a server has started for itself, and
 * that stand where one wants to be that stays.
 *
 * They are found by their command lines, which only Linux shows as files; elsewhere nobody is.
 */

import { readdirSync, readFileSync, statSync } from 'node:fs'

/** Asks those that listen at `path` to end, and says whether there is one. */
export function endPassingUnits(path: string): boolean {
  const found = processes().filter((pid) => isPassing(pid, path))
  for (const pid of found) {
    try {
      process.kill(Number(pid), 'SIGTERM')
    } catch {
      // It has ended meanwhile.
    }
  }
  return found.length > 0
}

function processes(): string[] {
  try {
    return readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  } catch {
    return []
  }
}

function isPassing(pid: string, path: string): boolean {
  try {
    const [, , command, ...rest] = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
    if (command !== 'unit' || !rest.includes('--once') || !rest.includes(path)) return false
    // In a container, or with a /tmp of its own, another file may have that path.
    return fileAt(`/proc/${pid}/root${path}`) === fileAt(path)
  } catch {
    return false
  }
}

/** Which file it is; empty where there is none. */
export function fileAt(path: string): string {
  const file = statSync(path, { throwIfNoEntry: false })
  return file === undefined ? '' : `${file.dev} ${file.ino}`
}
