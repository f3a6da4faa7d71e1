/**
 * Formats the result of a nemesis run: a table by fault for people, and two JSON lines.
 *
 * The keys of the last line are a stable interface. Everything else may change, including the line
 * of details before it.
 */

import type { FaultResult, NemesisFault, Outcome } from './run.js'

/** At most this many violations are listed. */
const maxListed = 50

/** The summary, printed last. */
export function outcomeJson(minutes: number, outcome: Outcome): string {
  const { faults, takeovers, outputs, lost, duplicated, twoOpenGates, longestSilenceMs } = outcome
  const counts = { minutes, faults: faults.length, takeovers, outputs, lost, duplicated }
  const violations = outcome.violations.slice(0, maxListed)
  return JSON.stringify({ ...counts, twoOpenGates, longestSilenceMs, violations })
}

/** The details, printed before the summary. */
export function detailsJson({ splits, missed, unjudged, excused }: Outcome): string {
  return JSON.stringify({ splits, missed, unjudged, excused })
}

export function outcomeSummary(outcome: Outcome): string {
  const { faults, violations } = outcome
  const names = [...new Set(faults.map(({ name }) => name))].sort()
  return [
    ...(outcome.excused === undefined ? streamTotals(outcome) : serviceTotals(outcome)),
    'fault              n    gap p50   gap max  sync p50  sync max (ms)',
    ...names.map((name) => row(name, faults)),
    violations.length === 0 ? 'No violations.' : `${violations.length} VIOLATIONS:`,
    ...violations.slice(0, maxListed).map((violation) => `  ${violation}`),
  ].join('\n')
}

function streamTotals(outcome: Outcome): string[] {
  const { faults, outputs, splits, longestSilenceMs, missed, unjudged } = outcome
  const orphans = splits.reduce((sum, split) => sum + split.orphans, 0)
  const splitBrains = splits.filter(({ bothRuled }) => bothRuled).length
  return [
    `${faults.length} faults, ${outputs} outputs; longest output gap ${longestSilenceMs} ms`,
    `${splits.length} partitions without an arbiter, ${splitBrains} of them with a split brain`,
    `${orphans} frames discarded and reported in split-brain resolution`,
    `${missed} faults not counted because the standby was out of sync`,
    `${unjudged} network faults during CPU overload, for which only the output was checked`,
  ]
}

function serviceTotals({ faults, outputs, longestSilenceMs, missed, excused }: Outcome): string[] {
  return [
    `${faults.length} rounds, ${outputs} answers; longest gap between answers ${longestSilenceMs} ms`,
    `${excused} answered calls undone by reported crashes, as sync 'interval' allows`,
    `${missed} switchovers refused without another fault`,
  ]
}

function row(name: NemesisFault, faults: readonly FaultResult[]): string {
  const matching = faults.filter((inject) => inject.name === name)
  const gaps = matching.map(({ silenceMs }) => silenceMs).sort((a, b) => a - b)
  const times = matching.map(({ tookMs }) => tookMs).sort((a, b) => a - b)
  const figures = [median(gaps), gaps.at(-1), median(times), times.at(-1)]
  const columns = figures.map((figure) => `${figure}`.padStart(10))
  return `${name.padEnd(18)}${`${matching.length}`.padStart(2)} ${columns.join('')}`
}

function median(sorted: readonly number[]): number | undefined {
  return sorted[Math.ceil(sorted.length / 2) - 1]
}
