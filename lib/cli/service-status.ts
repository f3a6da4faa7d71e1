/** What `hotpair status` prints about a service. */

import type { MemberStatus } from '../operator/status.js'
import { counted, percent } from '../operator/text/format.js'
import { isScarce, resourcesOf, type ServiceSummary } from '../operator/text/service.js'
import { alignColumns } from './output.js'

export function serviceLines({
  figures,
  calls,
  omittedCount,
  tables,
  database,
}: ServiceSummary): readonly string[] {
  const used = tables
    .filter(({ used, limit }) => used >= 0.01 * limit)
    .map(({ name, used, limit }) => `${name} ${percent(used / limit)}`)
  return [
    '',
    ...alignColumns([['service', 'a', 'b'], ...figures]),
    `bookkeeping usage: ${used.join(', ') || 'all below 1 %'}`,
    ...(database.length === 0
      ? []
      : ['', ...alignColumns([['table', 'rows', 'version', 'indexes'], ...database])]),
    ...(calls.length === 0
      ? []
      : ['', ...alignColumns([['', 'calls', 'errors', 'mean', 'p99'], ...calls])]),
    ...(omittedCount === 0 ? [] : [`--json has ${counted(omittedCount, 'more name')}`]),
  ]
}

/** Each line follows the member's name. The certificate's expiry and `tableBytes` are among the problems. */
export function serviceWarnings({ service }: MemberStatus): readonly string[] {
  if (service === undefined) return []
  const { certificate } = service
  const lines = resourcesOf(service)
    .filter(([name, usage]) => name !== 'tableBytes' && isScarce(name, usage))
    .map(([name, { used, limit }]) => `is at ${percent(used / limit)} of a service limit: ${name}`)
  if (certificate?.isFailing)
    lines.push(`cannot reload its service's certificate ${certificate.path}`)
  return lines
}
