/**
 * `hotpair status`: both members at a glance, once or again and again.
 */

import type { OperatorClient } from '../operator/client.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import { printable, printableData } from '../util/printable.js'
import { askFlags, askUsage, clientsOf } from './asked.js'
import { flagsIn, helpFlag } from './flags.js'
import { type Look, lookAt, nobodyAnswers, unanswered } from './look.js'
import { answerOf } from './outlook.js'
import { endWithReader } from './reader.js'
import { callOrRefuse } from './refuse.js'
import { statusText } from './status-text.js'

const usage = `usage: hotpair status [URL [URL]] [--config FILE] [--watch] [--json] [--token-file FILE]

${askUsage}
  --watch            looks again every second, until it is ended
  --json             one line of JSON: what both members say of themselves

examples:
  hotpair status                               the member on this host, and the other one through it
  hotpair status control-a:7480 control-b:7480 each of them, also when the other one is down
  hotpair status --config a.jsonc              the same, with addresses and token from the settings
  hotpair status >/dev/null || page-somebody   the exit code is the answer

exit codes: 0 a takeover would succeed now, 1 it would not, 2 the call is wrong, 3 no member
answers`

/** Between two looks: as fast as a person reads, and no load for a member. */
const againMs = millis(1_000)
/** Back to the corner, and nothing left of what stood there. */
const home = '\x1b[H\x1b[J'

interface Call {
  readonly clients: readonly OperatorClient[]
  readonly isWatching: boolean
  readonly isJson: boolean
}

/** Resolves when it was shown; with `--watch` only where a member refuses the token. */
export async function statusCommand(args: readonly string[]): Promise<void> {
  const call = callOrRefuse(() => callOf(args), usage)
  if (call === 'help') return console.log(usage)
  endWithReader()
  const isScreen = process.stdout.isTTY === true
  const hasColour = isScreen && !process.env['NO_COLOR']
  for (;;) {
    const look = await lookAt(call.clients)
    process.exitCode = codeOf(look)
    const says = call.isJson ? printable(json(look)) : text(look, hasColour)
    // Whoever reads JSON reads it where it always comes.
    if (!call.isWatching || look.isRefused)
      return look.pair || call.isJson ? console.log(says) : console.error(says)
    console.log(isScreen && !call.isJson ? `${home}${says}` : says)
    await new Promise<void>((resolve) => systemClock.setTimer(againMs, resolve))
  }
}

function callOf(args: readonly string[]): Call | 'help' {
  const options = { ...askFlags, watch: { type: 'boolean', default: false }, ...helpFlag } as const
  const { values, positionals } = flagsIn({ args: [...args], options, allowPositionals: true })
  if (values.help) return 'help'
  const clients = clientsOf(values, positionals, process.env)
  return { clients, isWatching: values.watch, isJson: values.json }
}

function codeOf({ pair }: Look): number {
  if (pair === undefined) return unanswered
  return answerOf(pair).state === 'ok' ? 0 : 1
}

function json({ pair, failures }: Look): string {
  return JSON.stringify({ ...(pair && { ...answerOf(pair), ...pair }), failures })
}

function text({ pair, failures }: Look, hasColour: boolean): string {
  if (pair === undefined) return nobodyAnswers(failures)
  return statusText(printableData(pair), { failures: failures.map(printable), hasColour })
}
