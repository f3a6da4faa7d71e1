/** Finds the members for `hotpair rows` and `hotpair import`, and reports the failures of both commands. */

import { isPairError, PairError, reasonOf } from '../../api/errors.js'
import type { TableList } from '../../api/rows.js'
import { fetchText, type OperatorClient, OperatorError } from '../../operator/client.js'
import { attempt } from '../../util/attempt.js'
import { printable } from '../../util/printable.js'
import { printError } from '../output.js'
import { describeFailure, unreachableExitCode } from '../query.js'

const listTimeoutMs = 2_000
export const silentMs = 30_000
const passingCodes = ['ERR_HOTPAIR_UNREACHABLE', 'ERR_HOTPAIR_EVICTED', 'ERR_HOTPAIR_OVERLOADED']

export interface RowMember extends TableList {
  readonly client: OperatorClient
}

/** Whether the same request may succeed soon, perhaps at the other member. */
export function isPassing(error: unknown): boolean {
  const status = error instanceof OperatorError ? (error.status ?? 503) : 0
  return status > 500 || (isPairError(error) && passingCodes.includes(error.code))
}

export async function jsonOf<Body>(pieces: AsyncIterable<string>): Promise<Partial<Body>> {
  let text = ''
  for await (const piece of pieces) text += piece
  return Object(attempt(() => JSON.parse(text)))
}

/** The members that have rows, with a primary first. Rejects if there is none, or none of the needed role. */
export async function findMembers(
  clients: readonly OperatorClient[],
  role?: 'primary',
): Promise<readonly [RowMember, ...RowMember[]]> {
  const errors: unknown[] = []
  const ask = async (client: OperatorClient): Promise<RowMember[]> => {
    const list = await jsonOf<TableList>(fetchText(client, '/rows', { silentMs: listTimeoutMs }))
    if (!Array.isArray(list.tables))
      throw new PairError(
        'ERR_HOTPAIR_OPERATOR',
        `${client.url.host} is not a hotpair operator server`,
      )
    if (role && list.role !== role)
      throw new PairError(
        'ERR_HOTPAIR_UNREACHABLE',
        `${client.url.host} is the standby; name both members`,
      )
    return [{ ...Object(list), client }]
  }
  const found = await Promise.all(
    clients.map((each) => ask(each).catch((error) => void errors.push(error))),
  )
  const [first, ...others] = found
    .flatMap((each) => each ?? [])
    .sort((one, other) => Number(other.role === 'primary') - Number(one.role === 'primary'))
  if (first) return [first, ...others]
  const text = `no ${role ?? 'member'} is reachable: ${errors.map(reasonOf).join('; ')}`
  throw errors.find((each) => !isPassing(each)) ?? new PairError('ERR_HOTPAIR_UNREACHABLE', text)
}

/** Prints `error`, and sets the exit code. */
export function reportFailure(error: unknown, outcome = ''): void {
  const code = isPairError(error) ? error.code : undefined
  printError(printable(`${describeFailure(error)}${outcome}${code ? ` (${code})` : ''}`))
  process.exitCode =
    code === 'ERR_HOTPAIR_UNREACHABLE' ? unreachableExitCode : code === 'ERR_HOTPAIR_CONFIG' ? 2 : 1
}
