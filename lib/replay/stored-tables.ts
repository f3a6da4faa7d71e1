/** Loads the tables of a backup or a storage folder into a service without code, so that nothing can run. */

import { stat } from 'node:fs/promises'
import { PairError } from '../api/errors.js'
import type { TableStatus } from '../api/service-status.js'
import { appOf } from '../service/app.js'
import { parseService } from '../service/definition.js'
import { databaseOf } from '../service/table-app/offline.js'
import { statusOfDatabase } from '../tables/status.js'
import { hasTables } from '../wire/settings.js'
import { LogRun } from './log-run.js'
import { findStoredLog, readStoredLog } from './stored-log.js'

interface StoredTables {
  readonly database: ReturnType<typeof databaseOf>
  readonly tables: readonly TableStatus[]
}

/** Rejects as `readStoredLog` does. */
export async function loadTables(path: string): Promise<StoredTables> {
  const isFolder = await stat(path).then(
    (stats) => stats.isDirectory(),
    () => false,
  )
  const log = (isFolder && (await findStoredLog([path]))) || { path, kind: 'backup' as const }
  return await readStoredLog(log, async ({ head, blocks }) => {
    if (!hasTables(head.settings))
      throw new PairError('ERR_HOTPAIR_STATE', `${path} holds a state without tables`)
    const service = Object({ tables: {}, commands: {} })
    const module = {
      service,
      app: appOf(parseService(service)),
      appVersion: undefined,
      exports: {},
    }
    const run = new LogRun(module, head.settings, () => {})
    for await (const { entries } of blocks()) {
      const { error } = run.play(entries).summary
      if (error) throw new PairError(error.code, error.message)
    }
    const database = databaseOf(run.state)
    return { database, tables: statusOfDatabase(database).tables }
  })
}
