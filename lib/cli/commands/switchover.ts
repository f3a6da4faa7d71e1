/** `hotpair switchover`: exchanges the roles, or with `--force` promotes a member on its own. */

import { createInterface } from 'node:readline'
import { ConfigError, isPairError } from '../../api/errors.js'
import type { Role } from '../../api/events.js'
import { checkOneOf, checkString } from '../../config/check.js'
import type { OperatorClient } from '../../operator/client.js'
import { checkForceAllowed, isAlreadyPrimary, keepsHistory } from '../../operator/http/force.js'
import { heldFrames, isSeen, type MemberStatus, type PairStatus } from '../../operator/status.js'
import { count, counted } from '../../operator/text/format.js'
import { type MemberId, peerOf } from '../../util/branded.js'
import { printableData } from '../../util/printable.js'
import { type Bounds, integerFlag, parseFlags, parseOrExit } from '../args.js'
import { alignColumns, print, printError, printJson } from '../output.js'
import {
  createClients,
  describeFailure,
  primariesOf,
  queryFlags,
  queryPair,
  queryUsage,
  reportUnreachable,
  summarize,
} from '../query.js'

const usage = `usage: hotpair switchover [URL [URL]] [OPTION...]
       hotpair switchover [URL [URL]] --to MEMBER --force [--yes] [OPTION...]

Make the standby primary. The primary pauses its inputs, delivers its pending outputs and steps
down. The request may be sent to either member.

If there is no primary and the failed member will not return, --force promotes the survivor and
starts a new history from its state. Data that only the failed member had is lost. If the arbiter
has lost its record, or is down while the peer restarts, an in-sync member keeps its history.

options:
${queryUsage}
  --to MEMBER        The new primary, a or b; no change if it is primary (default: the standby)
  --reason TEXT      Record TEXT in the event log, up to 500 characters
  --deadline MS      Cancel if the outputs are not delivered in time. With --force, how long to
                     wait for the arbiter (default: 5000)
  --force            Promote the member named by --to, after a confirmation
  --yes              Skip the confirmation of --force
  --dry-run          Only report whether it is possible now
  --json             Print the result as one line of JSON

examples:
  hotpair switchover --dry-run
  hotpair switchover control-a control-b --reason "new disk in control-a"
  hotpair switchover control-b --to b --force --reason "control-a is destroyed"

exit codes:
  0  the member is primary (with --force: and answers calls), or the dry run succeeded
  1  the switchover was refused or failed
  2  invalid arguments
  3  no member is reachable`

/** The default of `member.switchover()`. The maximum keeps a request below `fetch`'s 5 minutes. */
export const deadlineBounds: Bounds = { default: 5_000, min: 1, max: 240_000 }
/** Added to the deadline to get the HTTP timeout: the request may be relayed by the peer. */
export const requestMarginMs = 25_000

/** Remedies by error code. */
const hints: Readonly<Record<string, string>> = {
  ERR_HOTPAIR_SWITCHOVER_STATE: "wait until 'hotpair status' shows OK",
  ERR_HOTPAIR_SWITCHOVER_TIMEOUT:
    "check the receivers and the arbiter with 'hotpair events', or use a longer --deadline",
  ERR_HOTPAIR_SWITCHOVER_FAILED: "check the state of the peer with 'hotpair events'",
}

const noPrimaryHint =
  "start the member that is down; if it is lost, use 'hotpair switchover --to MEMBER --force'"

export async function switchoverCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  const { reason, deadlineMs, isDryRun, forced, isConfirmed, isJson } = options
  const { pair, failures, clients } = await queryPair(options.clients)
  const [first] = clients.values()
  // A forced member is contacted directly, so that it checks the request and logs its sender.
  const client = (forced && clients.get(forced)) || first
  if (pair === undefined || client === undefined) return reportUnreachable(failures)
  try {
    // With an explicit target, two concurrent requests cause one switchover rather than two.
    const to = options.to ?? standbyOf(pair)
    const timeoutMs = deadlineMs + requestMarginMs
    if (forced !== undefined && !isForceRedundant(pair, forced)) {
      // The dry run lets the member refuse, with its own reason, before the operator is prompted.
      await client.switchover({ to: forced, force: true, isDryRun: true }, timeoutMs)
      checkPeerInactive(pair, forced)
      console.error(`${forceText(printableData(pair), forced)}\n`)
      if (!isDryRun && !isConfirmed) await confirmForce(options.clients, pair, forced)
    }
    // An older member rejects unknown keys, so `force` is sent only when it is set.
    const request = { to, reason, deadlineMs, isDryRun, ...(forced && { force: true }) }
    const reply = await client.switchover(request, timeoutMs)
    if (isJson) printJson({ ...reply, message: reply.says })
    else print(reply.says)
  } catch (error) {
    const failure = await explainFailure(error, options.clients)
    if (isJson) printJson(failure)
    else printError(failure.message)
    process.exitCode = 1
  }
}

function parseOptions(args: readonly string[]) {
  const { values, positionals } = parseFlags(args, {
    ...queryFlags,
    to: { type: 'string' },
    reason: { type: 'string' },
    deadline: { type: 'string' },
    'dry-run': { type: 'boolean', default: false },
    force: { type: 'boolean', default: false },
    yes: { type: 'boolean', default: false },
  })
  if (values.help) return 'help'
  const { reason, json: isJson, force: isForced, yes: isConfirmed, 'dry-run': isDryRun } = values
  const deadlineMs = integerFlag('--deadline', values.deadline, deadlineBounds)
  if (reason !== undefined) checkString('--reason', reason, 0, 500)
  const to = values.to === undefined ? undefined : checkOneOf('--to', values.to, ['a', 'b'])
  if (isForced && to === undefined) throw new ConfigError('--to', '--force requires --to MEMBER')
  if (isConfirmed && !isForced) throw new ConfigError('--yes', '--yes requires --force')
  const hasTerminal = process.stdin.isTTY === true && process.stderr.isTTY === true
  if (isForced && !isConfirmed && !isDryRun && !hasTerminal) {
    throw new ConfigError('--yes', '--force needs a terminal for its confirmation; or pass --yes')
  }
  const clients = createClients(values, positionals, process.env)
  const forced = isForced ? to : undefined
  return { clients, to, deadlineMs, reason, isDryRun, forced, isConfirmed, isJson } as const
}

/** Undefined unless there is exactly one primary. */
function standbyOf(pair: PairStatus): MemberId | undefined {
  const [primary, second] = primariesOf(pair)
  return primary === undefined || second !== undefined ? undefined : peerOf(primary.member)
}

/** The `--json` result of a failure. `message` has the cause, the current roles and a remedy. */
async function explainFailure(error: unknown, clients: readonly OperatorClient[]) {
  const code = isPairError(error) ? error.code : undefined
  const { pair } = await queryPair(clients)
  const roles = pair === undefined ? 'no member is reachable' : summarize(pair).answer
  const lacksPrimary = pair?.outlook.state === 'down' && pair.outlook.primary === undefined
  const isDown = code === 'ERR_HOTPAIR_SWITCHOVER_STATE' && lacksPrimary
  const hint = isDown ? noPrimaryHint : hints[code ?? '']
  const message = `${describeFailure(error)}; now ${roles}${hint === undefined ? '' : `; ${hint}`}`
  return { isDone: false, code, message, says: message }
}

/** Whether forcing `to` would change nothing, so that no confirmation is needed. */
function isForceRedundant({ members }: PairStatus, to: MemberId): boolean {
  const target = members[to]
  return isSeen(target) && isAlreadyPrimary(target)
}

/**
 * Throws if the peer of `to` is or may become primary. The member checks this too, but it may not
 * know the endpoint of its peer.
 */
function checkPeerInactive(pair: PairStatus, to: MemberId): void {
  const peer = pair.members[peerOf(to)]
  if (isSeen(peer) && !isForceRedundant(pair, to)) checkForceAllowed(peer, roleOf(pair, to))
}

function roleOf({ members }: PairStatus, id: MemberId): Role | undefined {
  const status = members[id]
  return isSeen(status) ? status.role : undefined
}

/** Rejects unless the operator types the member's name and the peer is still inactive then. */
async function confirmForce(
  clients: readonly OperatorClient[],
  shown: PairStatus,
  to: MemberId,
): Promise<void> {
  const action = keepsHistory(roleOf(shown, to)) ? 'continue alone' : 'begin a new history'
  const typed = await prompt(`Type ${to} to have member ${to} ${action}: `)
  if (typed !== to) throw new Error(`cancelled: the confirmation was not ${to}`)
  const { pair } = await queryPair(clients)
  if (pair !== undefined) checkPeerInactive(pair, to)
}

/** Reads one line from the terminal; empty at the end of input. */
async function prompt(question: string): Promise<string> {
  process.stderr.write(question)
  const lines = createInterface({ input: process.stdin })
  try {
    for await (const line of lines) return line.trim()
    return ''
  } finally {
    // An open terminal would keep the process alive.
    lines.close()
  }
}

/** What each member has and what forcing `to` may lose, without a final newline. */
export function forceText(pair: PairStatus, to: MemberId): string {
  const { a, b } = pair.members
  const row = (label: string, cell: (status: MemberStatus) => string) => [
    label,
    ...[a, b].map((status) => (isSeen(status) ? cell(status) : '?')),
  ]
  return [
    `${pair.pair}: ${summarize(pair).answer}`,
    '',
    ...alignColumns([
      ['', 'a', 'b'],
      row('role', ({ role }) => role),
      row('state', (status) => counted(heldFrames(status), 'frame')),
    ]),
    '',
    ...lossWarning(pair, to),
    ...tailWarning(pair, to),
  ].join('\n')
}

function tailWarning({ members }: PairStatus, to: MemberId): readonly string[] {
  const target = members[to]
  const hasTwoCopies = Object.values(members).some(
    (each) => isSeen(each) && each.storage?.secondCopy,
  )
  const mayLackTail = hasTwoCopies && isSeen(target) && target.role === 'starting'
  return mayLackTail ? ["Calls that only the witness's log tail has will be lost."] : []
}

function lossWarning({ members }: PairStatus, to: MemberId): readonly string[] {
  const id = peerOf(to)
  const [target, peer] = [members[to], members[id]]
  const loss = `Data that only ${id} has will be lost.`
  if (!isSeen(peer)) {
    return [
      `WARNING: no status from ${id} (${peer.unseen}).`,
      `If ${id} is still primary, this causes split brain. Make sure that it is down.`,
      loss,
    ]
  }
  const frames = heldFrames(peer)
  const [own, other] = [isSeen(target) ? target.storage : undefined, peer.storage]
  if (own?.logEnd && other?.logEnd && [own.state, other.state].includes('unusable')) {
    const lead = other.logEnd.epoch - own.logEnd.epoch || other.logEnd.frames - own.logEnd.frames
    return lead > 0
      ? [`WARNING: the log of ${id} is newer.`, `${loss} Did you mean --to ${id}?`]
      : [loss]
  }
  if (peer.storage?.state === 'unusable') return [`${id} cannot use its stored state. ${loss}`]
  if (peer.storage?.state === 'empty') {
    return [`${id} has an empty disk. If its volume is not mounted, mount it instead. ${loss}`]
  }
  if (frames === 0) return [`${id} has no data to lose.`]
  if (isSeen(target) && frames <= heldFrames(target)) return [loss]
  const versus = isSeen(target) ? ` against ${count(heldFrames(target))} on ${to}` : ''
  return [
    `WARNING: ${id} has more data: ${counted(frames, 'frame')}${versus}.`,
    `${loss} Did you mean --to ${id}?`,
  ]
}
