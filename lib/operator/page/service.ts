/** The section on the pair's service: connections, the usage of its tables, and calls. */

import type { PairStatus } from '#lib/operator/status.js'
import { counted } from '../text/format.js'
import { summarizeService } from '../text/service.js'
import { find, setBars, setRows, setText } from './dom.js'

const maxCalls = 20

export function showService(pair: PairStatus): void {
  const section = find(document, '#service')
  const summary = summarizeService(pair, maxCalls)
  section.hidden = summary === undefined
  if (summary === undefined) return
  const { figures, tables, database, calls, omittedCount } = summary
  setRows(find(section, '#connections tbody'), figures)
  setBars(
    find(section, '.queues ul'),
    tables.map((table) => ({ ...table, usage: table.used / table.limit })),
  )
  find(section, '#tables').hidden = database.length === 0
  setRows(find(section, '#tables tbody'), database)
  setRows(find(section, '#calls tbody'), calls)
  const omitted =
    omittedCount === 0 ? '' : `The metrics have ${counted(omittedCount, 'more name')}.`
  setText(find(section, '#calls .hint'), calls.length === 0 ? 'No calls yet.' : omitted)
}
