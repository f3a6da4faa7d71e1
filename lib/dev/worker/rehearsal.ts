/** Tries the loaded code on the kept rows, as the standby of a deployment would. */

import { describeFinding } from '../../service/gateway/tables/problems.js'
import type { Database } from '../../tables/database.js'
import { Rehearsal } from '../../tables/rehearsal.js'

/** Returns a message for each finding. It changes no row, and decides nothing. */
export function rehearse(database: Database): readonly string[] {
  const rehearsal = new Rehearsal(database)
  rehearsal.includeAll()
  while (rehearsal.hasWork) rehearsal.advance()
  const findings = rehearsal.status?.findings ?? []
  rehearsal.close()
  return findings.map(
    (each) =>
      `a deployment would ${each.isFailure ? 'stop at' : 'warn of'} this: ${describeFinding(each)}`,
  )
}
