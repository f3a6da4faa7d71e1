/**
 * Damages the files of a member that is down. `place` selects the file and the position, from 0 to 1.
 * Each function returns what it has done, for the timeline.
 */

import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** Without temporary files, which a compaction process may still be writing, and those set aside. */
function filesIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.(snapshot|log|note|permit|record)$|\/(not-\w+|set-aside)$/.test(name))
    .map((name) => join(folder, name))
    .sort()
}

export function flipBit(folder: string, place: number): string {
  const paths = filesIn(folder).filter((path) => statSync(path).size > 0)
  const path = paths[Math.floor(place * paths.length)]
  const bytes = readFileSync(path)
  const bit = Math.floor(((place * paths.length) % 1) * 8 * bytes.length)
  bytes[bit >> 3] ^= 1 << (bit & 7)
  writeFileSync(path, bytes)
  return `flipped bit ${bit} of ${path}`
}

export function shortenLog(folder: string, place: number): string {
  const path = filesIn(folder).findLast((each) => each.endsWith('.log'))
  if (path === undefined) return `${folder} has no log`
  const { size } = statSync(path)
  const kept = Math.floor(place * size)
  truncateSync(path, kept)
  return `cut ${path} from ${size} to ${kept} bytes`
}

/** Returns a function that puts the present files back. */
export function copyFiles(folder: string): () => string {
  const files = filesIn(folder).flatMap((path) => {
    try {
      return [{ path, bytes: readFileSync(path) }]
    } catch (error) {
      // A call that was running when the process was paused may remove a file.
      if (error.code === 'ENOENT') return []
      throw error
    }
  })
  return () => {
    for (const path of filesIn(folder)) rmSync(path)
    for (const { path, bytes } of files) writeFileSync(path, bytes, { mode: 0o600 })
    return `put back an old copy of ${folder}`
  }
}
