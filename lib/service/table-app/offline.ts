/** The rehearsal of `hotpair replay`, on tables that were loaded from a backup or a storage folder. */

import { PairError } from '../../api/errors.js'
import type { RehearsalStatus } from '../../api/service-status.js'
import type { Database } from '../../tables/database.js'
import { type RowSample, samplesOf } from '../../tables/samples.js'
import { labelOfTable } from '../../tables/schema.js'
import { undeclaredProblems } from '../../tables/status.js'
import { findOutdatedTable } from '../../tables/versions.js'
import type { ServiceState } from '../replicated/handlers.js'

/** Few enough for the timeout of one request, even with a slow `migrate`. */
const slicesPerCall = 4

export interface Rehearsed extends RehearsalStatus {
  readonly samples: readonly RowSample[]
  readonly notes: readonly string[]
}

/** `state` is that of a replica. */
export function databaseOf(state: unknown): Database {
  const { rows }: ServiceState<unknown> = Object(state)
  if (rows) return rows.database
  throw new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', 'the files hold no tables')
}

export class OfflineRehearsal {
  readonly #database: Database

  constructor(state: unknown) {
    this.#database = databaseOf(state)
    this.#database.rehearsal.includeAll()
  }

  /** Returns undefined until it has tried all rows. */
  advance(): Rehearsed | undefined {
    const database = this.#database
    const { rehearsal, store, limits } = database
    for (let count = 0; count < slicesPerCall && rehearsal.hasWork; count += 1) rehearsal.advance()
    if (rehearsal.hasWork) return undefined
    const bytes = { used: store.bytes, limit: limits.tableBytes }
    const status = rehearsal.status ?? {
      state: 'passed',
      isComplete: true,
      rows: 0,
      bytes,
      findings: [],
    }
    const notes = Object.values(undeclaredProblems(database)).filter((text) => text !== undefined)
    const outdated = findOutdatedTable(database)
    if (outdated === undefined) return { ...status, samples: samplesOf(database), notes }
    const { name: table, space, version } = outdated
    const message = `${labelOfTable(outdated)} has version ${version}, which this code does not know`
    const finding = {
      table,
      kind: 'migrate',
      isFailure: true,
      rows: store.count(space),
      keys: [],
      message,
    } as const
    return {
      ...status,
      state: 'failed',
      findings: [finding, ...status.findings],
      samples: [],
      notes,
    }
  }
}
