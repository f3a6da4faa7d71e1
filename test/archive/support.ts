/** A pair of processes with an archive, and the commands that read it, within this process. */

import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { connect } from 'hotpair/client'
import { archiveCommand } from '#lib/cli/commands/archive.js'
import { backupCommand } from '#lib/cli/commands/backup.js'
import { loadTables } from '#lib/replay/stored-tables.js'
import { TableView } from '../sim/tables/view.js'
import { temporaryFolder } from '../support/folder.js'
import { ProcessPair } from '../support/process-pair.js'
import { eventually } from '../support/timing.js'

const module = fileURLToPath(new URL('programs/bookings.js', import.meta.url))

export const iso = (at: number) => new Date(at).toISOString()
export const folderUrl = (t) => pathToFileURL(join(temporaryFolder(t), 'line 4')).href

/** With these, the SDK reaches no other host than `endpoint`, and reads no profile. */
export const awsVariables = (endpoint: string) => ({
  AWS_ENDPOINT_URL_S3: endpoint,
  AWS_ENDPOINT_URL: '',
  AWS_REGION: 'us-east-1',
  AWS_ACCESS_KEY_ID: 'fake-key-for-tests-only',
  AWS_SECRET_ACCESS_KEY: 'fake-secret-for-tests-only',
  AWS_SESSION_TOKEN: '',
  AWS_PROFILE: '',
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_CONFIG_FILE: '/dev/null',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
})

export function createPair(t, url: string, settings = {}): Promise<ProcessPair> {
  const storage = { compactBytes: 65_536, archive: { url } }
  return ProcessPair.create(t, module, {
    service: {},
    operator: {},
    folder: 'record',
    storage,
    ...settings,
  })
}

export async function clientOf(t, pair: ProcessPair) {
  const client = await connect({ endpoints: Object.values(pair.listen), timeoutMs: 60_000 })
  t.teardown(() => client.close())
  return client
}

/** Waits until the primary's archive status is accepted. */
export async function untilArchive(pair: ProcessPair, accept): Promise<void> {
  const isAccepted = async () => {
    const { storage } = await pair.client((await pair.roles()).primary).memberStatus()
    return accept(storage.archive)
  }
  await eventually(isAccepted, `the archive: ${accept}`, { retryErrors: true, intervalMs: 100 })
}

async function run(command, args: readonly string[]) {
  const [{ log, error }, printed] = [console, { out: '', err: '' }]
  for (const [method, name] of [
    ['log', 'out'],
    ['error', 'err'],
  ]) {
    console[method] = (text) => Object.assign(printed, { [name]: `${printed[name]}${text}\n` })
  }
  const { exitCode } = process
  process.exitCode = 0
  try {
    await command(args)
    return { ...printed, code: process.exitCode }
  } finally {
    Object.assign(console, { log, error })
    process.exitCode = exitCode
  }
}

export const listArchive = (...args: string[]) => run(archiveCommand, args)

/** Runs `hotpair backup --from`, and reads the keys of a table in the result. */
export async function backUp(t, args: readonly string[], table = 'bookings') {
  const path = join(temporaryFolder(t), 'backup')
  const printed = await run(backupCommand, [path, '--json', '--from', ...args])
  if (printed.code !== 0) return { ...printed, path }
  const keys = new TableView((await loadTables(path)).database).rowsOf(table).map(([key]) => key)
  return { ...printed, ...JSON.parse(printed.out), keys }
}
