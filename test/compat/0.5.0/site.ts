/** Opens copies of the stored data of release 0.5.0, and reads its archives and backups. */

import { mkdtempSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { connect } from 'hotpair/client'
import type { Test } from 'tap'
import { hotpair } from '../../support/processes.js'
import { type Folders, type Site, startSite } from '../site.js'
import { copyPrivate, jsonLines, outputOf } from '../support.js'
import { release } from './support.js'

export const expected = JSON.parse(readFileSync(`${release}data/expected.json`, 'utf8'))

/** Like `startSite`. With `ARCHIVE` among the folders, the site continues a copy of that archive. */
export async function prepareSite(t: Test, name: 'shop' | 'till', folders: Folders = {}) {
  const archive = mkdtempSync('archive-')
  if (folders.ARCHIVE) copyPrivate(folders.ARCHIVE, archive)
  const env = { ARCHIVE: pathToFileURL(archive).href }
  const site = await startSite(t, { module: `${release}${name}.mjs`, folders, env })
  /** Runs a command that must succeed, with the site's settings. */
  const command = async (...args: string[]) => {
    const { code, err } = await hotpair(t, [...args, '--config', 'pair.jsonc'], site.env)
    t.equal(code, 0, `hotpair ${args[0]}`, { err })
  }
  return { ...site, command }
}

export async function clientOf(t: Test, { endpoints }: Site) {
  const client = await connect({ endpoints, timeoutMs: 40_000 })
  t.teardown(() => client.close())
  return client
}

export const archiveListing = async (t: Test, url: string, ...flags: string[]) =>
  jsonLines(await outputOf(t, 'archive', url, '--json', ...flags))[0]

/** Makes a backup from an archive, and returns its path. */
export async function backupFrom(t: Test, url: string, ...flags: string[]): Promise<string> {
  const path = join(mkdtempSync('backup-'), 'backup.hotpair')
  const [{ warnings }] = jsonLines(
    await outputOf(t, 'backup', path, '--from', url, '--json', ...flags),
  )
  // That warning only says that the archive has another timeline.
  t.same(
    warnings.filter(({ kind }) => kind !== 'timeline'),
    [],
    'the archive is whole',
  )
  return path
}

/** The entries of the table `visits` in a backup or a storage folder. */
export async function visitsIn(t: Test, path: string) {
  const lines = jsonLines(await outputOf(t, 'rows', 'visits', '--backup', path, '--all', '--json'))
  return lines.map(({ key, row }) => [key, row])
}
