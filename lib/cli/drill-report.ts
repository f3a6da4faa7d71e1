/**
 * What a drill has shown: how long each part of a switchover took, half of the times, nearly always
 * and at worst. Pure.
 */

import type { MemberId } from '../util/branded.js'
import type { DrillStep } from './drill-rounds.js'
import { counted, duration } from './quantities.js'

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
