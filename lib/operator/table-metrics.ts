/** The metrics of each table and index, in Prometheus's text format. */

import type { TableStatus } from '../api/service-status.js'
import { heading, quote } from './call-metrics.js'
import type { MemberStatus } from './status.js'

const gauges = [
  ['hotpair_table_rows', 'Rows of the table', 'rows'],
  ['hotpair_table_version', 'Version of the stored table', 'version'],
  [
    'hotpair_table_rewriting',
    'Whether rows have yet to be rewritten to that version',
    'isRewriting',
  ],
  ['hotpair_table_failed_rows', 'Rows for which migrate has failed', 'failedRows'],
] as const

const indexGauge = 'hotpair_table_index_ready'
const memoryGauge = 'hotpair_table_memory_bytes'

export function tableMetrics({ pair, member, service }: MemberStatus): string {
  if (service?.database === undefined) return ''
  const { tables, memoryBytes } = service.database
  const common = `pair=${quote(pair)},member="${member}"`
  const labelsOf = ({ name }: TableStatus) => `table=${quote(name)},${common}`
  return [
    ...gauges.flatMap(([name, help, field]) => [
      heading(name, { help, type: 'gauge' }),
      ...tables.map((table) => `${name}{${labelsOf(table)}} ${Number(table[field])}\n`),
    ]),
    heading(indexGauge, { help: 'Whether the index can be used', type: 'gauge' }),
    ...tables.flatMap((table) => indexSeries(table, labelsOf(table))),
    heading(memoryGauge, { help: 'Memory that all tables take', type: 'gauge' }),
    `${memoryGauge}{${common}} ${memoryBytes}\n`,
  ].join('')
}

/** While a deployment changes an index's fields, two indexes have its name. They share a series. */
function indexSeries({ indexes }: TableStatus, labels: string): string[] {
  return Array.from(new Set(indexes.map(({ name }) => name)), (name) => {
    const isReady = indexes.every((each) => each.name !== name || each.isReady)
    return `${indexGauge}{index=${quote(name)},${labels}} ${Number(isReady)}\n`
  })
}
