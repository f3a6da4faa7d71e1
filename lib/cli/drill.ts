/**
 * `hotpair drill`: a rehearsal on a running pair, and how long it took.
 */

import type { OperatorClient } from '../operator/client.js'
import { isSeen, type PairSight } from '../operator/status.js'
import { printable, printableData } from '../util/printable.js'
import { askFlags, askUsage, clientsOf } from './asked.js'
import { type DrillReport, drillText, timesOf } from './drill-report.js'
import { type Drilled, drill } from './drill-rounds.js'
import { flagsIn, helpFlag, wholeNumber } from './flags.js'
import { type Look, lookAt, nobodyAnswers, rulersOf, unanswered } from './look.js'
import { answerOf } from './outlook.js'
import { callOrRefuse } from './refuse.js'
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
  const [ruler] = pair === undefined ? [] : rulersOf(pair)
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

function reportOf(before: PairSight, { steps, because }: Drilled, { pair }: Look): DrillReport {
  const [ruler] = pair === undefined ? [] : rulersOf(pair)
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
function repeatedIn({ members: { a, b } }: PairSight): number | undefined {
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
