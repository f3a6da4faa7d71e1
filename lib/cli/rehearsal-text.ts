/** The report of a rehearsal as text, for `hotpair rehearsal` and `hotpair replay`. */

import type { RehearsalFinding, RehearsalStatus } from '../api/service-status.js'
import { count, counted, size } from '../operator/text/format.js'

const verdicts: Readonly<Record<RehearsalStatus['state'], string>> = {
  running: 'has found no failure',
  passed: 'has passed',
  failed: 'has FAILED',
  accepted: 'has failures, which an operator has accepted',
}

export function rehearsalLines(status: RehearsalStatus): readonly string[] {
  const { state, isComplete, rows, bytes, findings } = status
  const tried = `The rehearsal has tried ${counted(rows, 'row')}, and ${verdicts[state]}`
  return [
    isComplete
      ? `${tried}. The tables would take ${size(bytes.used)} of ${size(bytes.limit)}.`
      : `${tried}. It is still running.`,
    ...findings.flatMap(findingLines),
  ]
}

function findingLines({
  table,
  isFailure,
  rows,
  keys,
  message,
}: RehearsalFinding): readonly string[] {
  const kind = isFailure ? 'failure' : 'warning'
  if (table === undefined) return [`  ${kind}: ${message}`]
  const more = rows > keys.length ? ` and ${count(rows - keys.length)} more` : ''
  return [
    `  ${kind} in ${counted(rows, 'row')} of table ${JSON.stringify(table)}: ${message}`,
    ...(keys.length === 0 ? [] : [`    keys: ${keys.join(', ')}${more}`]),
  ]
}
