/** `hotpair rehearsal`: shows what the members have found in changed tables, or accepts it. */

import { ConfigError, isPairError } from '../../api/errors.js'
import { checkString } from '../../config/check.js'
import type { OperatorClient } from '../../operator/client.js'
import { isSeen, type PairStatus } from '../../operator/status.js'
import { printable } from '../../util/printable.js'
import { parseFlags, parseOrExit } from '../args.js'
import { print, printError, printJson } from '../output.js'
import {
  createClients,
  describeFailure,
  queryFlags,
  queryPair,
  queryUsage,
  reportUnreachable,
} from '../query.js'
import { rehearsalLines } from '../rehearsal-text.js'

const usage = `usage: hotpair rehearsal [URL [URL]] [OPTION...]

A member whose code changes a table first tries that on its own rows. Show what it has found. While
there are failures, a standby is not ready, and a primary begins no rewrite.

options:
${queryUsage}
  --accept           Go on in spite of the failures. Rows that migrate fails on stay as they are, and
                     cannot be read until a corrected one is deployed
  --reason TEXT      With --accept, record TEXT in the event log, up to 500 characters
  --json             Print the result as one line of JSON

examples:
  hotpair rehearsal
  hotpair rehearsal --accept --reason "the three rows are test data"

exit codes:
  0  no rehearsal has failed, or the failures are accepted
  1  a rehearsal has failed, or there was nothing to accept
  2  invalid arguments
  3  no member is reachable`

export async function rehearsalCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  const { pair, failures, clients } = await queryPair(options.clients)
  if (pair === undefined) return reportUnreachable(failures)
  if (options.accepts) await accept([...clients.values()], options)
  else show(pair, options.isJson)
}

function parseOptions(args: readonly string[]) {
  const { values, positionals } = parseFlags(args, {
    ...queryFlags,
    accept: { type: 'boolean', default: false },
    reason: { type: 'string' },
  })
  if (values.help) return 'help'
  const { accept: accepts, reason, json: isJson } = values
  if (positionals.includes('accept')) throw new ConfigError('--accept', 'did you mean --accept?')
  if (reason !== undefined && !accepts)
    throw new ConfigError('--reason', '--reason requires --accept')
  if (reason !== undefined) checkString('--reason', reason, 0, 500)
  return { accepts, reason, isJson, clients: createClients(values, positionals, process.env) }
}

function show({ members }: PairStatus, isJson: boolean): void {
  const reports = (['a', 'b'] as const).map((id) => {
    const status = members[id]
    const rehearsal = isSeen(status) ? status.service?.database?.rehearsal : undefined
    return { id, role: isSeen(status) ? status.role : 'unreachable', rehearsal }
  })
  if (reports.some(({ rehearsal }) => rehearsal?.state === 'failed')) process.exitCode = 1
  if (isJson)
    return printJson(Object.fromEntries(reports.map(({ id, rehearsal = null }) => [id, rehearsal])))
  for (const { id, role, rehearsal } of reports) {
    print(
      `member ${id} (${role})${rehearsal || role === 'unreachable' ? '' : ': nothing to rehearse'}`,
    )
    for (const line of rehearsal ? rehearsalLines(rehearsal) : []) print(`  ${printable(line)}`)
  }
}

/** Each reachable member is asked, because a member may not know its peer's address. */
async function accept(
  clients: readonly OperatorClient[],
  { reason, isJson }: { readonly reason: string | undefined; readonly isJson: boolean },
): Promise<void> {
  const accepted: string[] = []
  let failure: unknown
  for (const client of clients) {
    try {
      accepted.push(...(await client.acceptRehearsal({ reason })).accepted)
    } catch (error) {
      failure ??= error
    }
  }
  if (accepted.length > 0) {
    const text = `accepted the failures on ${accepted.map((id) => `member ${printable(id)}`).join(' and ')}`
    return isJson ? printJson({ accepted }) : print(text)
  }
  const message = describeFailure(failure)
  if (isJson) printJson({ code: isPairError(failure) ? failure.code : undefined, message })
  else printError(message)
  process.exitCode = 1
}
