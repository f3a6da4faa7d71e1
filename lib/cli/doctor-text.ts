/**
 * A diagnosis as a person reads it: the answer, which settings the pair bears and what limits them,
 * then the evidence. Pure.
 */

import type { Spans } from '../operator/host-stats.js'
import type { BeatSettings } from './beat-advice.js'
import { inColumns } from './columns.js'
import { type Diagnosis, type Examined, isExamined } from './diagnosis.js'
import { count, duration, percent, size } from './quantities.js'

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
