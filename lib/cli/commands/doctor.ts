/**
 * `hotpair doctor`: has both members measure their beats and hosts for a while, and says which beat
 * settings they bear.
 */

import { reasonOf } from '../../api/errors.js'
import type { OperatorClient } from '../../operator/client.js'
import type { Spans } from '../../operator/host-stats.js'
import { isSeen, type PairStatus, type UnreachableStatus } from '../../operator/status.js'
import { count, duration, percent, size } from '../../operator/text/format.js'
import { systemClock } from '../../runtime/clock.js'
import { type MemberId, peerOf } from '../../util/branded.js'
import { printable, printableData } from '../../util/printable.js'
import { callOrRefuse, flagsIn, helpFlag, wholeNumber } from '../args.js'
import { inColumns } from '../output.js'
import {
  askFlags,
  askUsage,
  clientsOf,
  type Look,
  lookAt,
  nobodyAnswers,
  unanswered,
} from '../query.js'
import {
  type BeatSettings,
  type Diagnosis,
  diagnosisOf,
  type Examined,
  isExamined,
} from './doctor-analysis.js'

const usage = `usage: hotpair doctor [URL [URL]] [--seconds N] [--json] [--token-file FILE]

Measures how the beats of a running pair fare, and both hosts with them, and says which heartbeatMs,
windowMs and hangAfterMs they bear. It changes nothing.

${askUsage}
  --seconds N        so long, up to 86400, a day; default: 30
  --json             one line of JSON

examples:
  hotpair doctor                                  after the installation
  hotpair doctor control-a control-b --seconds 3600   when the most is done there

exit codes: 0 all is well, 1 the present settings are too tight or something must be mended, 2 the
call is wrong, 3 no member answers`

interface Call {
  readonly clients: readonly OperatorClient[]
  readonly seconds: number
  readonly isJson: boolean
}

/** Resolves when it was measured and said. */
export async function doctorCommand(args: readonly string[]): Promise<void> {
  const call = callOrRefuse(() => callOf(args), usage)
  if (call === 'help') return console.log(usage)
  const look = await lookAt(call.clients)
  const { pair } = look
  if (pair === undefined) {
    console.error(nobodyAnswers(look.failures))
    process.exitCode = unanswered
    return
  }
  if (process.stderr.isTTY) process.stderr.write(`measuring for ${call.seconds} s\r`)
  const [a, b] = await Promise.all([
    examine('a', look, 1_000 * call.seconds),
    examine('b', look, 1_000 * call.seconds),
  ])
  const diagnosis = diagnosisOf(pair.pair, settingsOf(pair), { a, b })
  console.log(
    call.isJson ? printable(JSON.stringify(diagnosis)) : doctorText(printableData(diagnosis)),
  )
  process.exitCode = diagnosis.isWell ? 0 : 1
}

/** Asks the member itself, or through the other one where its own address is not known here. */
async function examine(
  member: MemberId,
  { clients }: Look,
  forMs: number,
): Promise<Examined | UnreachableStatus> {
  const own = clients.get(member)
  const client = own ?? clients.get(peerOf(member))
  if (client === undefined) return { unseen: 'nobody is left to ask' }
  try {
    const host = await client.host(forMs, { of: own === undefined ? 'peer' : 'self' })
    return { ...host, aheadMs: host.at - systemClock.wall() }
  } catch (error) {
    return { unseen: reasonOf(error) }
  }
}

/** They are alike on both: members that have others do not stand by each other. */
function settingsOf({ members: { a, b } }: PairStatus): BeatSettings {
  const settings = [a, b].find(isSeen)?.settings ?? {}
  const number = (key: keyof BeatSettings) => Number(settings[key])
  return {
    heartbeatMs: number('heartbeatMs'),
    windowMs: number('windowMs'),
    hangAfterMs: number('hangAfterMs'),
  }
}

function callOf(args: readonly string[]): Call | 'help' {
  const options = { ...askFlags, seconds: { type: 'string' }, ...helpFlag } as const
  const { values, positionals } = flagsIn({ args: [...args], options, allowPositionals: true })
  if (values.help) return 'help'
  const bounds = { usual: 30, least: 1, most: 86_400 }
  const seconds = wholeNumber('--seconds', values.seconds, bounds)
  const clients = clientsOf(values, positionals, process.env)
  return { clients, seconds, isJson: values.json }
}

/* MERGED doctor-text.ts:
 * A diagnosis as a person reads it: the answer, which settings the pair bears and what limits them,
 * then the evidence. Pure.
 */

export function doctorText(diagnosis: Diagnosis): string {
  const { pair, isWell, present, advice, limitedBy, wrong, slow, unusual, hosts } = diagnosis
  const seen = [hosts.a, hosts.b].filter(isExamined)
  const [first, ...others] = wrong
  const answer = isWell ? `OK  ${pair} bears ${inWords(present)}` : `MEND  ${pair}: ${first}`
  return [
    answer,
    ...others.map((says) => `      ${says}`),
    ...(slow.length === 0 ? [] : [`needlessly slow: ${slow.join(', ')}`]),
    ...(advice === undefined ? [] : [`advice: ${inWords(advice)}`]),
    ...(limitedBy === undefined ? [] : [`why not shorter: ${limitedBy}`]),
    ...(seen.length === 0 ? [] : ['', ...spansOf(seen), '', ...inColumns(hostRows(seen))]),
    ...(unusual.length === 0 ? [] : ['', 'unusual:', ...unusual.map((says) => `  ${says}`)]),
  ].join('\n')
}

function inWords({ heartbeatMs, windowMs, hangAfterMs }: BeatSettings): string {
  return `heartbeatMs ${heartbeatMs}, windowMs ${windowMs}, hangAfterMs ${hangAfterMs}`
}

function spansOf(seen: readonly Examined[]): readonly string[] {
  const rows = seen.flatMap((host) => {
    const { member, tookMs, links, silenceMs, latenessMs, loopMs } = host
    const row = (label: string, { count: number, p50, p99, max }: Spans) => {
      return [label, ...[p50, p99, max].map(duration), count(number)]
    }
    const linkRows = links.flatMap(({ udp, tcp, roundTripMs }, index) => {
      const name = links.length === 1 ? '' : `, link ${index + 1}`
      return [
        row(`round trip${name}`, roundTripMs),
        row(`off its time by UDP${name}`, udp.jitterMs),
        row(`off its time by TCP${name}`, tcp.jitterMs),
      ]
    })
    return [
      [`${member}, for ${duration(Math.round(tookMs))}`, 'p50', 'p99', 'most', 'of'],
      ...linkRows,
      row('nothing heard for', silenceMs),
      row('beat thread late by', latenessMs),
      row('event loop stood for', loopMs),
    ]
  })
  return rows.map(aligned)
}

function aligned([label = '', ...cells]: readonly string[]): string {
  return `${label.padEnd(28)}${cells.map((cell) => cell.padStart(10)).join('')}`
}

function hostRows(seen: readonly Examined[]): readonly (readonly string[])[] {
  const row = (label: string, of: (host: Examined) => string) => [label, ...seen.map(of)]
  const share = (of: number | undefined) => (of === undefined ? '?' : percent(of))
  return [
    row('', ({ member }) => member),
    row('lost by UDP', ({ links }) =>
      links.map(({ udp }) => `${count(udp.lost)} of ${count(udp.lost + udp.heard)}`).join(', '),
    ),
    row('real-time priority', ({ isRealtime }) => (isRealtime ? 'yes' : 'no')),
    row('processors', ({ processors: { count: number, busy, stolen } }) => {
      return `${number}, ${share(busy)} at work, ${share(stolen)} taken away`
    }),
    row('somebody waited for', ({ waited: { cpu, memory, io } }) => {
      return `processor ${share(cpu)}, memory ${share(memory)}, disk ${share(io)}`
    }),
    row('memory', ({ memory }) => `${size(memory.usedBytes)} of ${size(memory.mostBytes)}`),
    row('Node.js', ({ node }) => node),
  ]
}
