/** Keeps the ID of a member's archive in its storage folder (docs/PROTOCOL.md#archive-format). */

import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

const version = 1
const noteName = 'archive.note'

/** It only serves a warning, so neither method rejects. */
export interface ArchiveMemory {
  /** Undefined if the member has not used this URL last. */
  read(): Promise<string | undefined>
  write(id: string): Promise<void>
}

export function folderMemory(folder: string, url: string): ArchiveMemory {
  const path = join(folder, noteName)
  return {
    async read() {
      const note = await readFile(path, 'utf8')
        .then(JSON.parse)
        .catch(() => undefined)
      return note?.version === version && note.url === url ? String(note.id) : undefined
    },
    write: (id) =>
      writeFile(path, `${JSON.stringify({ version, url, id })}\n`, {
        mode: 0o600,
        flush: true,
      }).catch(() => {}),
  }
}
