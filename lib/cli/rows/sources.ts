/** The two places from which `hotpair rows` reads: a running pair, and stored files. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { LineSink, RowQuery } from '../../api/rows.js'
import type { TableStatus } from '../../api/service-status.js'
import { fetchText, type OperatorClient } from '../../operator/client.js'
import { findMembers, type RowMember, silentMs } from './members.js'

/** A signal's listener runs only between turns. */
const rowsPerTurn = 16_384

export interface RowSource {
  readonly tables: readonly TableStatus[]
  export(query: RowQuery, sink: LineSink): Promise<void>
}

export async function openPair(clients: readonly OperatorClient[]): Promise<RowSource> {
  const members = await findMembers(clients)
  const [primary] = members
  return {
    tables: primary.tables,
    async export(query, sink) {
      // Before a switchover, only the standby has the new `migrate`.
      const versionAt = ({ tables }: RowMember) =>
        tables.find(({ name }) => name === query.table)?.declaredVersion ?? 0
      const isNewer = (each: RowMember) => versionAt(each) > versionAt(primary)
      const { client } = (query.failed && members.find(isNewer)) || primary
      const given = Object.entries(query).filter(([, value]) => value !== undefined)
      const search = new URLSearchParams(
        given.map(([name, value]): [string, string] => [name, String(value)]),
      )
      let rest = ''
      for await (const piece of fetchText(client, `/rows?${search}`, { silentMs })) {
        const end = piece.lastIndexOf('\n') + 1
        if (end > 0) await sink(rest + piece.slice(0, end))
        rest = end > 0 ? piece.slice(end) : rest + piece
      }
    },
  }
}

/** Only this needs the addon. */
export async function openStored(path: string): Promise<RowSource> {
  const { loadTables } = await import('../../replay/stored-tables.js')
  const { exportRows } = await import('../../service/rows/export.js')
  const { database, tables } = await loadTables(path)
  let count = 0
  const pace = { pause: () => (++count % rowsPerTurn === 0 ? nextTurn() : undefined) }
  return { tables, export: (query, sink) => exportRows({ database, pace }, query, sink) }
}
