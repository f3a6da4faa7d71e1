import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Scope } from './processes.js'

/**
 * A folder whose path is short enough for sockets. Teardowns run in reverse order, so it is removed
 * after the processes and members that start later have ended.
 */
export function temporaryFolder(t: Scope): string {
  const folder = mkdtempSync(join(tmpdir(), 'hp-'))
  // A compaction process may outlive its member for a moment.
  t.teardown(() => rm(folder, { recursive: true, force: true, maxRetries: 5 }))
  return folder
}
