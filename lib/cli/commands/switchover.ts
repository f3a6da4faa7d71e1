/**
 * `hotpair switchover`: has the other member rule, or says why that cannot be and what to wait for.
 */

import { createInterface } from 'node:readline'
import { ConfigError, isPairError } from '../../api/errors.js'
import type { Role } from '../../api/events.js'
import { oneOf, text } from '../../config/check.js'
import type { OperatorClient } from '../../operator/client.js'
import { keepsHistory, needsNoWord, refuseBeside } from '../../operator/http/force.js'
import {
  isSeen,
  type MemberStatus,
  type PairStatus,
  type UnreachableStatus,
} from '../../operator/status.js'
import { count, counted } from '../../operator/text/format.js'
import { type MemberId, peerOf } from '../../util/branded.js'
import { printableData } from '../../util/printable.js'
import { callOrRefuse, flagsIn, helpFlag, wholeNumber } from '../args.js'
import { inColumns, print, printError } from '../output.js'
import {
  answerOf,
  askFlags,
  askUsage,
  clientsOf,
  lookAt,
  nobodyAnswers,
  primariesOf,
  unanswered,
  whyNot,
} from '../query.js'

const usage = `usage: hotpair switchover [URL [URL]] [--to MEMBER] [--reason TEXT] [--deadline MS]
                          [--dry-run] [--json] [--token-file FILE]
       hotpair switchover [URL [URL]] --to MEMBER --force [--yes] [OPTION...]

The primary takes no further input, lets all that it has taken be delivered, and gives the rule to
the other member. Whichever of them is asked, the one that rules does it.

Where nobody rules, and the member that is down will not come back, --force has the other one begin
a new history over what it holds. What only the lost one held is lost, so it asks first. Where
the arbiter has lost its record, a member in sync writes that anew and keeps its history.

${askUsage}
  --to MEMBER        a or b: who shall rule; nothing is done if it does. Default: the other one
  --reason TEXT      stands in the events of the member, with who has asked
  --deadline MS      all must be delivered by then, else the primary rules on; default: 5000. With
                     --force: so long an arbiter is waited for
  --force            where nobody rules, or the record is lost: has the member of --to go on
  --yes              with --force: does not ask, for scripts
  --dry-run          only says whether it could be done now, and what would be waited for
  --json             one line of JSON

examples:
  hotpair switchover --dry-run
  hotpair switchover control-a control-b --reason "new disk in control-a"
  hotpair switchover control-b --to b --force --reason "control-a has burnt down"

exit codes: 0 that member rules, or could, 1 it does not: the sentence says why, 2 the call is
wrong, 3 no member answers`

/** As `member.switchover()` has it, but that no HTTP client waits for more than five minutes. */
export const deadlineBounds = { usual: 5_000, least: 1, most: 240_000 } as const
/** Beyond the deadline: the way there and back by way of the other member. */
export const marginMs = 25_000

interface Call {
  readonly clients: readonly OperatorClient[]
  readonly deadlineMs: number
  readonly to: MemberId | undefined
  readonly reason: string | undefined
  readonly isDryRun: boolean
  /** Who shall begin where nobody rules: `to`, if it is forced. */
  readonly forced: MemberId | undefined
  /** Whoever calls has been asked whether that is meant, or need not be. */
  readonly isSure: boolean
  readonly isJson: boolean
}

/** What to do about a refusal, by its code. */
const advice: Readonly<Record<string, string>> = {
  ERR_HOTPAIR_SWITCHOVER_STATE: "wait until 'hotpair status' says OK",
  ERR_HOTPAIR_SWITCHOVER_TIMEOUT:
    "see whether the receivers answer ('hotpair events'), or give a longer --deadline",
  ERR_HOTPAIR_SWITCHOVER_FAILED: "see 'hotpair events' for what became of the other member",
}

const adviceUnruled =
  "start the member that is down; if it will not come back: 'hotpair switchover --to MEMBER --force'"

/** Resolves when it is done, or was refused. */
export async function switchoverCommand(args: readonly string[]): Promise<void> {
  const call = callOrRefuse(() => callOf(args), usage)
  if (call === 'help') return console.log(usage)
  const { pair, failures, clients } = await lookAt(call.clients)
  const [first] = clients.values()
  // Who is forced says best itself whether that may be, and writes down who has asked.
  const client = (call.forced && clients.get(call.forced)) || first
  if (pair === undefined || client === undefined) {
    console.error(nobodyAnswers(failures))
    process.exitCode = unanswered
    return
  }
  try {
    const { reason, deadlineMs, isDryRun, forced } = call
    // Named, so that what two people wish at the same time is done once.
    const to = call.to ?? heirIn(pair)
    const limitMs = deadlineMs + marginMs
    if (forced !== undefined && !rulesAlready(pair, forced)) {
      await showForce(client, pair, { to: forced, limitMs })
      if (!isDryRun && !call.isSure) await confirmForce(call.clients, pair, forced)
    }
    // An older member refuses what it does not know: `force` is named only where it is meant.
    const wish = { to, reason, deadlineMs, isDryRun, ...(forced && { force: true }) }
    const answer = await client.switchover(wish, limitMs)
    print(call.isJson ? JSON.stringify(answer) : answer.says)
  } catch (error) {
    const refusal = await refusalOf(error, call.clients)
    if (call.isJson) print(JSON.stringify(refusal))
    else printError(refusal.says)
    process.exitCode = 1
  }
}

/** Who does not rule; undefined where that is not clear. */
function heirIn(pair: PairStatus): MemberId | undefined {
  const [ruler, another] = primariesOf(pair)
  return ruler === undefined || another !== undefined ? undefined : peerOf(ruler.member)
}

/** Why not, what can be done about it, and who rules after all. */
async function refusalOf(error: unknown, clients: readonly OperatorClient[]) {
  const code = isPairError(error) ? error.code : undefined
  const { pair } = await lookAt(clients)
  const now = pair === undefined ? 'nobody answers any more' : answerOf(pair).answer
  const isUnruled = code === 'ERR_HOTPAIR_SWITCHOVER_STATE' && pair?.outlook.state === 'down'
  const hint = isUnruled ? adviceUnruled : advice[code ?? '']
  const says = `${whyNot(error)}; now ${now}${hint === undefined ? '' : `: ${hint}`}`
  return { isDone: false, code, says }
}

function callOf(args: readonly string[]): Call | 'help' {
  const options = {
    ...askFlags,
    to: { type: 'string' },
    reason: { type: 'string' },
    deadline: { type: 'string' },
    'dry-run': { type: 'boolean', default: false },
    force: { type: 'boolean', default: false },
    yes: { type: 'boolean', default: false },
    ...helpFlag,
  } as const
  const { values, positionals } = flagsIn({ args: [...args], options, allowPositionals: true })
  if (values.help) return 'help'
  const { reason, json: isJson, force: isForced, yes: isSure, 'dry-run': isDryRun } = values
  const deadlineMs = wholeNumber('--deadline', values.deadline, deadlineBounds)
  if (reason !== undefined) text('--reason', reason, 0, 500)
  const to = values.to === undefined ? undefined : oneOf('--to', values.to, ['a', 'b'])
  if (isForced && to === undefined) {
    throw new ConfigError('--to', '--force needs --to MEMBER: who shall begin')
  }
  if (isSure && !isForced) throw new ConfigError('--yes', '--yes goes with --force')
  if (isForced && !isSure && !isDryRun && !hasTerminal()) {
    throw new ConfigError('--yes', '--force asks first, and there is no terminal: give --yes')
  }
  const clients = clientsOf(values, positionals, process.env)
  const forced = isForced ? to : undefined
  return { clients, to, deadlineMs, reason, isDryRun, forced, isSure, isJson }
}

/* MERGED force.ts:
 * Before a member is forced: nobody may be seen to rule, and whoever asks for it must see what may
 * be lost, and say once more whom they mean.
 */

/** Whether there is somebody who can be asked: who reads what stands there, and can answer. */
export function hasTerminal(): boolean {
  return process.stdin.isTTY === true && process.stderr.isTTY === true
}

/** Whether `to` rules and needs nobody's word for it: it will only say so. */
export function rulesAlready({ members }: PairStatus, to: MemberId): boolean {
  const own = members[to]
  return isSeen(own) && needsNoWord(own)
}

/** Shows on standard error what would be done to `pair`. Rejects where it cannot be. */
export async function showForce(
  client: OperatorClient,
  pair: PairStatus,
  { to, limitMs }: { readonly to: MemberId; readonly limitMs: number },
): Promise<void> {
  // Refused by the member itself, which knows best why, before anybody is asked anything.
  await client.switchover({ to, force: true, isDryRun: true }, limitMs)
  refuseIfRuled(pair, to)
  console.error(`${forceText(printableData(pair), to)}\n`)
}

/** Rejects when it is not wished after all, or when somebody has begun to rule meanwhile. */
export async function confirmForce(
  clients: readonly OperatorClient[],
  shown: PairStatus,
  to: MemberId,
): Promise<void> {
  const deed = keepsHistory(roleOf(shown, to)) ? 'write the record anew' : 'begin a new history'
  const answer = await answerTo(`Type ${to} to have member ${to} ${deed}: `)
  if (answer !== to) throw new Error(`nothing was begun: the answer was not ${to}`)
  const { pair } = await lookAt(clients)
  if (pair !== undefined) refuseIfRuled(pair, to)
}

/** The members ask each other too, but may not know where. One that rules says so by itself. */
function refuseIfRuled(pair: PairStatus, to: MemberId): void {
  const other = pair.members[peerOf(to)]
  if (isSeen(other) && !rulesAlready(pair, to)) refuseBeside(other, roleOf(pair, to))
}

function roleOf({ members }: PairStatus, id: MemberId): Role | undefined {
  const sight = members[id]
  return isSeen(sight) ? sight.role : undefined
}

/** One line of the terminal; empty when it was ended. */
async function answerTo(question: string): Promise<string> {
  process.stderr.write(question)
  const lines = createInterface({ input: process.stdin })
  try {
    for await (const line of lines) return line.trim()
    return ''
  } finally {
    // Else the terminal keeps this process alive.
    lines.close()
  }
}

/* MERGED force-text.ts:
 * What somebody must see who is about to force a member: what both are, and what may be lost. Pure.
 */

type Sight = MemberStatus | UnreachableStatus

/** Without a line end at the end. */
export function forceText(pair: PairStatus, to: MemberId): string {
  const { a, b } = pair.members
  const cell = (sight: Sight, of: (sight: MemberStatus) => string) =>
    isSeen(sight) ? of(sight) : '?'
  const holds = ({ counts }: MemberStatus) => counted(counts.whole, 'frame')
  return [
    `${pair.pair}: ${answerOf(pair).answer}`,
    '',
    ...inColumns([
      ['', 'a', 'b'],
      ['role', cell(a, ({ role }) => role), cell(b, ({ role }) => role)],
      ['holds', cell(a, holds), cell(b, holds)],
    ]),
    '',
    warningOf(pair.members, to),
  ].join('\n')
}

function warningOf(members: PairStatus['members'], to: MemberId): string {
  const other = peerOf(to)
  const [own, theirs] = [members[to], members[other]]
  if (!isSeen(theirs)) {
    const first = `WARNING: ${other} is not seen (${theirs.unseen}).`
    const then = 'If it rules, both will; what only it holds is lost. Make sure that it is down.'
    return `${first}\n${then}`
  }
  const held = theirs.counts.whole
  if (held === 0) return `${other} holds nothing that could be lost.`
  if (isSeen(own) && held <= own.counts.whole) return `What only ${other} holds will be lost.`
  const than = isSeen(own) ? `, ${to} ${count(own.counts.whole)}` : ''
  const first = `WARNING: ${other} holds more: ${counted(held, 'frame')}${than}.`
  return `${first}\nWhat only ${other} holds will be lost. Should it not be --to ${other}?`
}
