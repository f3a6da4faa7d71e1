/**
 * `hotpair drill`: a rehearsal on a running pair, and how long it took.
 */

import { reasonOf } from '../../api/errors.js'
import { type OperatorClient, OperatorError, type SwitchoverAnswer } from '../../operator/client.js'
import { isSeen, type PairStatus } from '../../operator/status.js'
import { counted, duration } from '../../operator/text/format.js'
import { systemClock } from '../../runtime/clock.js'
import { elapsed, type MemberId, millis, peerOf } from '../../util/branded.js'
import { printable, printableData } from '../../util/printable.js'
import { callOrRefuse, flagsIn, helpFlag, wholeNumber } from '../args.js'
import {
  answerOf,
  askFlags,
  askUsage,
  clientsOf,
  type Look,
  lookAt,
  nobodyAnswers,
  primariesOf,
  unanswered,
} from '../query.js'
import { deadlineBounds, marginMs } from './switchover.js'

const usage = `usage: hotpair drill [URL [URL]] [--rounds N] [--deadline MS] [--json]
                     [--token-file FILE]

Gives the rule to the other member and takes it back, on the pair that runs, and tells how long
that took. It is not begun, and does not go on, while the standby could not take over. Ctrl-C ends
it after the round that is under way.

${askUsage}
  --rounds N         so often there and back, up to 100,000; default: 1
  --deadline MS      for each delivery that is waited for; default: 5000
  --json             one line of JSON

examples:
  hotpair drill                                once, before you rely on it
  hotpair drill control-a control-b --rounds 1000

exit codes: 0 every round was done, 1 it was refused or has ended before, 2 the call is wrong, 3 no
member answers`

interface Call {
  readonly clients: readonly OperatorClient[]
  readonly rounds: number
  readonly deadlineMs: number
  readonly isJson: boolean
}

/** Resolves when the rule is back, or cannot come back. */
export async function drillCommand(args: readonly string[]): Promise<void> {
  const call = callOrRefuse(() => callOf(args), usage)
  if (call === 'help') return console.log(usage)
  const look = await lookAt(call.clients)
  if (look.pair === undefined) {
    console.error(nobodyAnswers(look.failures))
    process.exitCode = unanswered
    return
  }
  const drilled = await begin(look, call)
  const report = reportOf(look.pair, drilled, await lookAt(call.clients))
  console.log(call.isJson ? printable(JSON.stringify(report)) : drillText(printableData(report)))
  process.exitCode = report.isDone ? 0 : 1
}

async function begin({ pair, clients }: Look, call: Call): Promise<Drilled> {
  const [ruler] = pair === undefined ? [] : primariesOf(pair)
  if (pair === undefined || ruler === undefined) {
    return { steps: [], because: 'the primary cannot be asked' }
  }
  const { state, because } = answerOf(pair)
  if (state !== 'ok') return { steps: [], because: because ?? state }
  let isEnded = false
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => {
      isEnded = true
    })
  }
  const { rounds, deadlineMs } = call
  const limitMs = deadlineMs + marginMs
  const plan = { clients, ruler: ruler.member, rounds, deadlineMs, limitMs }
  return drill(plan, (round) => {
    if (process.stderr.isTTY) process.stderr.write(`\rround ${round} of ${rounds}\r`)
    return isEnded
  })
}

function reportOf(before: PairStatus, { steps, because }: Drilled, { pair }: Look): DrillReport {
  const [ruler] = pair === undefined ? [] : primariesOf(pair)
  const sent = pair && repeatedIn(pair)
  const sentBefore = repeatedIn(before)
  return {
    pair: before.pair,
    isDone: because === undefined,
    because,
    rounds: Math.floor(steps.length / 2),
    ruler: ruler?.member,
    ...timesOf(steps),
    repeated: sent === undefined || sentBefore === undefined ? undefined : sent - sentBefore,
  }
}

/** Of both members; undefined where one is not seen. */
function repeatedIn({ members: { a, b } }: PairStatus): number | undefined {
  return isSeen(a) && isSeen(b) ? a.counts.repeated + b.counts.repeated : undefined
}

function callOf(args: readonly string[]): Call | 'help' {
  const options = {
    ...askFlags,
    rounds: { type: 'string' },
    deadline: { type: 'string' },
    ...helpFlag,
  } as const
  const { values, positionals } = flagsIn({ args: [...args], options, allowPositionals: true })
  if (values.help) return 'help'
  const rounds = wholeNumber('--rounds', values.rounds, { usual: 1, least: 1, most: 100_000 })
  const deadlineMs = wholeNumber('--deadline', values.deadline, deadlineBounds)
  const clients = clientsOf(values, positionals, process.env)
  return { clients, rounds, deadlineMs, isJson: values.json }
}

/* MERGED drill-rounds.ts:
 * A rehearsal on a running pair: the rule goes to the other member and comes back, as often as is
 * wished, and never while the standby could not take over.
 */

/** From one switchover to the next both members have this long to be in sync again. */
const patienceMs = 10_000
/** Between two looks whether they are: longer than one takes, and short beside a person's wait. */
const lookMs = millis(10)

export interface Drill {
  /** By the member that each asks; one may be missing. */
  readonly clients: ReadonlyMap<MemberId, OperatorClient>
  /** Who rules, and will again after each round. */
  readonly ruler: MemberId
  readonly rounds: number
  readonly deadlineMs: number
  /** How long the answer may take. */
  readonly limitMs: number
}

/** One change of the rule, as the pair itself has measured it. */
export interface DrillStep {
  /** Who ruled then. */
  readonly to: MemberId
  readonly tookMs: number
  readonly silentMs: number
}

export interface Drilled {
  readonly steps: readonly DrillStep[]
  /** Why it has ended before its time. */
  readonly because: string | undefined
}

/** `isEnded` is asked before each round: a round that is begun is finished. */
export async function drill(plan: Drill, isEnded: (round: number) => boolean): Promise<Drilled> {
  const steps: DrillStep[] = []
  try {
    for (let round = 1; round <= plan.rounds; round += 1) {
      if (isEnded(round)) return { steps, because: 'it was ended' }
      for (const from of [plan.ruler, peerOf(plan.ruler)]) {
        const { tookMs, silentMs } = await step(plan, from, `drill, round ${round}`)
        steps.push({ to: peerOf(from), tookMs: tookMs ?? 0, silentMs: silentMs ?? tookMs ?? 0 })
      }
    }
    return { steps, because: undefined }
  } catch (error) {
    return { steps, because: reasonOf(error) }
  }
}

/** Waits until the standby could take over, and only then gives it the rule. */
async function step(plan: Drill, from: MemberId, reason: string): Promise<SwitchoverAnswer> {
  const { clients, deadlineMs, limitMs } = plan
  const to = peerOf(from)
  const client = clients.get(from) ?? clients.get(to)
  if (client === undefined) throw new Error('nobody is left to ask')
  const began = systemClock.now()
  for (;;) {
    const { readiness } = await client.memberStatus()
    const isLate = elapsed(began, systemClock.now()) > patienceMs
    if (readiness.isReady) {
      try {
        const answer = await client.switchover({ to, deadlineMs, reason }, limitMs)
        if (answer.isDone) return answer
        throw new Error(`somebody else has changed the roles: ${answer.says}`)
      } catch (error) {
        if (isLate || !isTooEarly(error)) throw error
      }
    } else if (isLate) throw new Error(readiness.because)
    await new Promise<void>((resolve) => systemClock.setTimer(lookMs, resolve))
  }
}

/** Nothing was begun: the members are about to be in sync again. */
function isTooEarly(error: unknown): boolean {
  return error instanceof OperatorError && error.code === 'ERR_HOTPAIR_SWITCHOVER_STATE'
}

/* MERGED drill-report.ts:
 * What a drill has shown: how long each part of a switchover took, half of the times, nearly always
 * and at worst. Pure.
 */

export interface Spread {
  readonly p50: number
  readonly p90: number
  readonly p99: number
  readonly max: number
}

export interface DrillReport {
  readonly pair: string
  /** Whether all rounds were done. */
  readonly isDone: boolean
  /** Why not. */
  readonly because: string | undefined
  /** There and back. */
  readonly rounds: number
  readonly ruler: MemberId | undefined
  /** Until all that was taken in was delivered; inputs wait, outputs go on. */
  readonly drainMs: Spread
  /** Nobody ruled: no output could leave. */
  readonly silentMs: Spread
  readonly tookMs: Spread
  /** Each change by itself; of more than a thousand the first ones. */
  readonly steps: readonly DrillStep[]
  /** Outputs begun again by it that may have been sent before; undefined: not known. */
  readonly repeated: number | undefined
}

/** Of nothing all is 0. */
export function spreadOf(values: readonly number[]): Spread {
  const sorted = [...values].sort((one, other) => one - other)
  const at = (share: number) => sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? 0
  return { p50: at(0.5), p90: at(0.9), p99: at(0.99), max: at(1) }
}

/** Enough to look at; a line of JSON with 200,000 is not. */
const mostSteps = 1_000

const drainOf = ({ tookMs, silentMs }: DrillStep) => Math.max(0, tookMs - silentMs)
const silenceOf = ({ silentMs }: DrillStep) => silentMs
const wholeOf = ({ tookMs }: DrillStep) => tookMs

/** Each change, and of all of them each part of a switchover. */
export function timesOf(
  steps: readonly DrillStep[],
): Pick<DrillReport, 'drainMs' | 'silentMs' | 'tookMs' | 'steps'> {
  return {
    drainMs: spreadOf(steps.map(drainOf)),
    silentMs: spreadOf(steps.map(silenceOf)),
    tookMs: spreadOf(steps.map(wholeOf)),
    steps: steps.slice(0, mostSteps),
  }
}

export function drillText(report: DrillReport): string {
  const { pair, because, rounds, ruler, repeated } = report
  const now = ruler === undefined ? 'nobody is known to rule' : `${ruler} is primary`
  if (rounds === 0) return `REFUSED  ${pair}: no drill; ${now}: ${because}`
  const done = `${pair}: the rule went there and back ${counted(rounds, 'time')}`
  const sent = repeated === undefined ? 'not known' : counted(repeated, 'output')
  return [
    because === undefined ? `OK  ${done}; ${now}` : `STOPPED  ${done}; ${now}: ${because}`,
    '',
    ...rowsOf(report).map(aligned),
    '',
    `sent again: ${sent}`,
  ].join('\n')
}

/** Of two changes each is shown, of more how they spread. */
function rowsOf({ steps, drainMs, silentMs, tookMs }: DrillReport): readonly (readonly string[])[] {
  const each = (of: (step: DrillStep) => number) => steps.map((step) => duration(of(step)))
  if (steps.length <= 2) {
    return [
      ['', ...steps.map(({ to }) => `to ${to}`)],
      ['waited for deliveries', ...each(drainOf)],
      ['nobody ruled', ...each(silenceOf)],
      ['in all', ...each(wholeOf)],
    ]
  }
  return [
    ['', 'p50', 'p90', 'p99', 'most'],
    row('waited for deliveries', drainMs),
    row('nobody ruled', silentMs),
    row('in all', tookMs),
  ]
}

function row(label: string, { p50, p90, p99, max }: Spread): readonly string[] {
  return [label, ...[p50, p90, p99, max].map(duration)]
}

function aligned([label = '', ...cells]: readonly string[]): string {
  return `${label.padEnd(21)}${cells.map((cell) => cell.padStart(11)).join('')}`
}
