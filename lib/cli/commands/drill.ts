/** `hotpair drill`: switches a running pair over and back, and reports the timings. */

import { setTimeout as sleep } from 'node:timers/promises'
import { reasonOf } from '../../api/errors.js'
import { OperatorError, type SwitchoverAnswer } from '../../operator/client.js'
import { isSeen, type PairStatus } from '../../operator/status.js'
import { counted, duration } from '../../operator/text/format.js'
import { systemClock } from '../../runtime/clock.js'
import { elapsed, type MemberId, peerOf } from '../../util/branded.js'
import { printableData } from '../../util/printable.js'
import { integerFlag, parseFlags, parseOrExit } from '../args.js'
import { alignNumbers, printJson } from '../output.js'
import {
  createClients,
  primariesOf,
  type QueryResult,
  queryFlags,
  queryPair,
  queryUsage,
  reportUnreachable,
} from '../query.js'
import { stopCleanly, stopSignal } from '../signals.js'
import { deadlineBounds, requestMarginMs } from './switchover.js'

const usage = `usage: hotpair drill [URL [URL]] [OPTION...]

Switch a running pair over and back, and report the timings. The drill runs only while the standby
can take over. Ctrl-C stops it after the current round, which restores the original primary.

options:
${queryUsage}
  --rounds N         Number of rounds of two switchovers, up to 100000 (default: 1)
  --deadline MS      Time allowed for each switchover to deliver its outputs (default: 5000)
  --json             Print the report as one line of JSON

examples:
  hotpair drill
  hotpair drill control-a control-b --rounds 1000

exit codes:
  0  all rounds completed
  1  the drill was refused or stopped early
  2  invalid arguments
  3  no member is reachable`

/** Time that the members have to get back in sync between two switchovers. */
const syncTimeoutMs = 10_000
const syncPollMs = 10
/** Keeps the line of JSON readable; a drill can have 200,000 steps. */
const maxReportedSteps = 1_000

/** One switchover, as measured by the pair. */
export interface DrillStep {
  /** The new primary. */
  readonly to: MemberId
  readonly tookMs: number
  /** The part of `tookMs` without a primary, in which no output could be sent. */
  readonly silentMs: number
}

interface Percentiles {
  readonly p50: number
  readonly p90: number
  readonly p99: number
  readonly max: number
}

interface Timings {
  /** Until pending outputs were delivered. Inputs wait meanwhile. */
  readonly drainMs: Percentiles
  readonly silentMs: Percentiles
  readonly tookMs: Percentiles
  /** The first `maxReportedSteps` switchovers. */
  readonly steps: readonly DrillStep[]
}

/** The `--json` output. */
export interface DrillReport extends Timings {
  readonly pair: string
  readonly isDone: boolean
  /** Why the drill was refused or stopped early. */
  readonly because: string | undefined
  /** Completed rounds. */
  readonly rounds: number
  /** The primary after the drill. */
  readonly primary: MemberId | undefined
  /** Outputs that the drill may have caused to be sent twice; undefined if unknown. */
  readonly repeated: number | undefined
}

interface Plan {
  /** One member may be missing. Its peer then relays the requests. */
  readonly clients: QueryResult['clients']
  readonly rounds: number
  readonly deadlineMs: number
}

type Outcome = Pick<DrillReport, 'steps' | 'because'>

export async function drillCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  const { rounds, deadlineMs, isJson } = options
  const { pair, clients, failures } = await queryPair(options.clients)
  if (pair === undefined) return reportUnreachable(failures)
  const outcome = await runRounds(pair, { clients, rounds, deadlineMs })
  const report = reportOf(pair, outcome, (await queryPair(options.clients)).pair)
  if (isJson) printJson({ ...report, ruler: report.primary })
  else console.log(drillText(printableData(report)))
  process.exitCode = report.isDone ? 0 : 1
}

function parseOptions(args: readonly string[]) {
  const { values, positionals } = parseFlags(args, {
    ...queryFlags,
    rounds: { type: 'string' },
    deadline: { type: 'string' },
  })
  if (values.help) return 'help'
  const rounds = integerFlag('--rounds', values.rounds, { default: 1, min: 1, max: 100_000 })
  const deadlineMs = integerFlag('--deadline', values.deadline, deadlineBounds)
  const clients = createClients(values, positionals, process.env)
  return { clients, rounds, deadlineMs, isJson: values.json }
}

/** A signal takes effect between rounds, so that the original primary gets its role back. */
async function runRounds(pair: PairStatus, plan: Plan): Promise<Outcome> {
  const steps: DrillStep[] = []
  const [primary] = primariesOf(pair)
  if (primary === undefined) return { steps, because: 'no primary is reachable' }
  if (pair.outlook.state !== 'ok') return { steps, because: pair.outlook.because }
  const oneWay = findOneWayChange(pair)
  if (oneWay !== undefined) return { steps, because: oneWay }
  stopCleanly()
  try {
    for (let round = 1; round <= plan.rounds; round += 1) {
      if (process.stderr.isTTY) process.stderr.write(`\rround ${round} of ${plan.rounds}\r`)
      if (stopSignal.aborted) return { steps, because: 'interrupted' }
      for (const to of [peerOf(primary.member), primary.member]) {
        const { tookMs, silentMs } = await switchWhenReady(plan, to, `drill, round ${round}`)
        steps.push({ to, tookMs: tookMs ?? 0, silentMs: silentMs ?? tookMs ?? 0 })
      }
    }
    return { steps, because: undefined }
  } catch (error) {
    return { steps, because: reasonOf(error) }
  }
}

/** A primary raises a table's version for good, after which older code cannot have the role back. */
function findOneWayChange({ members }: PairStatus): string | undefined {
  const [a, b] = [members.a, members.b].map((each) =>
    isSeen(each) ? each.service?.database?.tables : undefined,
  )
  const isMixed = [members.a, members.b].some((each) => isSeen(each) && each.mixed)
  if (!a !== !b && isMixed)
    return "the members run different code, and the versions of one member's tables are unknown"
  const changed = a?.find(({ name, declaredVersion: own }) => {
    const other = b?.find((each) => each.name === name)?.declaredVersion
    return own !== undefined && other !== undefined && own !== other
  })
  return (
    changed &&
    `the members declare different versions of table ${JSON.stringify(changed.name)}, so the roles could not change back; finish the deployment first`
  )
}

async function switchWhenReady(
  { clients, deadlineMs }: Plan,
  to: MemberId,
  reason: string,
): Promise<SwitchoverAnswer> {
  const client = clients.get(peerOf(to)) ?? clients.get(to)
  if (client === undefined) throw new Error('no member is reachable')
  const timeoutMs = deadlineMs + requestMarginMs
  const start = systemClock.now()
  for (;;) {
    const { readiness } = await client.memberStatus()
    const isLate = elapsed(start, systemClock.now()) > syncTimeoutMs
    if (readiness.isReady) {
      try {
        const reply = await client.switchover({ to, deadlineMs, reason }, timeoutMs)
        if (reply.isDone) return reply
        throw new Error(`the roles changed during the drill: ${reply.says}`)
      } catch (error) {
        if (isLate || !isNotInSyncYet(error)) throw error
      }
    } else if (isLate) throw new Error(readiness.because)
    await sleep(syncPollMs)
  }
}

/** The switchover did not start, so it is safe to retry. */
function isNotInSyncYet(error: unknown): boolean {
  return error instanceof OperatorError && error.code === 'ERR_HOTPAIR_SWITCHOVER_STATE'
}

function reportOf(before: PairStatus, outcome: Outcome, after?: PairStatus): DrillReport {
  const { steps, because } = outcome
  const [start, end] = [repeatedOutputs(before), after && repeatedOutputs(after)]
  return {
    pair: before.pair,
    isDone: because === undefined,
    because,
    rounds: Math.floor(steps.length / 2),
    primary: after && primariesOf(after)[0]?.member,
    ...timingsOf(steps),
    repeated: start === undefined || end === undefined ? undefined : end - start,
  }
}

/** The total of both members; undefined unless both replied. */
function repeatedOutputs({ members: { a, b } }: PairStatus): number | undefined {
  return isSeen(a) && isSeen(b) ? a.counts.repeated + b.counts.repeated : undefined
}

export function timingsOf(steps: readonly DrillStep[]): Timings {
  return {
    drainMs: percentilesOf(steps.map(({ tookMs, silentMs }) => Math.max(0, tookMs - silentMs))),
    silentMs: percentilesOf(steps.map(({ silentMs }) => silentMs)),
    tookMs: percentilesOf(steps.map(({ tookMs }) => tookMs)),
    steps: steps.slice(0, maxReportedSteps),
  }
}

/** Nearest-rank percentiles; all 0 without values. */
export function percentilesOf(values: readonly number[]): Percentiles {
  const sorted = [...values].sort((one, other) => one - other)
  const at = (share: number) => sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? 0
  return { p50: at(0.5), p90: at(0.9), p99: at(0.99), max: at(1) }
}

export function drillText(report: DrillReport): string {
  const { pair, because, rounds, primary, repeated } = report
  const roles = primary === undefined ? 'no known primary' : `${primary} is primary`
  if (rounds === 0) return `REFUSED  ${pair}: no round completed; ${roles}: ${because}`
  const result = `${pair}: ${counted(rounds, 'round')} completed; ${roles}`
  return [
    because === undefined ? `OK  ${result}` : `STOPPED  ${result}: ${because}`,
    '',
    ...timingTable(report),
    '',
    `possible duplicates: ${repeated === undefined ? 'unknown' : counted(repeated, 'output')}`,
  ].join('\n')
}

/** One column per switchover for a single round, percentiles otherwise. */
function timingTable(timings: Timings): readonly string[] {
  const { steps } = timings
  const columns: readonly (readonly [title: string, Timings, keyof Percentiles])[] =
    steps.length <= 2
      ? steps.map((step) => [`to ${step.to}`, timingsOf([step]), 'max'])
      : (['p50', 'p90', 'p99', 'max'] as const).map((rank) => [rank, timings, rank])
  const row = (label: string, key: 'drainMs' | 'silentMs' | 'tookMs') => [
    label,
    ...columns.map(([, source, rank]) => duration(source[key][rank])),
  ]
  return alignNumbers([
    ['', ...columns.map(([title]) => title)],
    row('draining outputs', 'drainMs'),
    row('no primary', 'silentMs'),
    row('total', 'tookMs'),
  ])
}
