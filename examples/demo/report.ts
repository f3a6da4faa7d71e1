/**
 * Formats the results, as text for people and as JSON for programs.
 *
 * The JSON keys are a stable interface. The text may change.
 */

import type { RunResult } from './judge.js'

/** The `--json` line for a single run. */
export function runJson(result: RunResult): string {
  const { frames, outputs, lost, duplicated, reordered, identical, seed } = result
  const { takeovers, standbyFaults, switchovers, unitFaults, coldStarts, skipped } = result
  const inDoubt = sum(takeovers.map((takeover) => takeover.inDoubt))
  const totals = {
    frames,
    outputs,
    lost,
    duplicated,
    reordered,
    inDoubt,
    identical,
    skipped,
    seed,
  }
  return JSON.stringify({
    ...totals,
    takeovers,
    standbyFaults,
    switchovers,
    unitFaults,
    coldStarts,
  })
}

/** The final report of a single run. */
export function runSummary(result: RunResult): string {
  const { frames, outputs, lost, duplicated, reordered, identical, counts, takeovers } = result
  const { switchovers, skipped, standbyFaults } = result
  const inDoubt = sum(takeovers.map((takeover) => takeover.inDoubt))
  const comparison = identical ? 'is byte for byte the same as' : 'DIFFERS from'
  const gaps = gapsByCause([result]).map(([cause, list]) => `    ${cause}: ${formatGaps(list)}`)
  const lines = [
    `Result: ${result.isPerfect ? 'PASS' : 'FAIL'}`,
    `  The output ${comparison} that of a single process without faults.`,
    `  Records:  ${frames} processed, ${skipped} skipped because the primary hung on them`,
    `  Outputs:  ${outputs} delivered, ` +
      `${lost} lost, ${duplicated} duplicated, ${reordered} reordered`,
    `  Faults:   ${plural(takeovers.length, 'takeover')}, ` +
      `${plural(switchovers.length, 'switchover')}, ` +
      `${plural(standbyFaults.length, 'standby fault')}`,
    `  Repeats:  ${plural(inDoubt, 'output')} in doubt (possibly sent) at a takeover, ` +
      `${plural(counts.known, 'repeat')} dropped by the sink`,
    ...(gaps.length > 0 ? ['  Longest gap between outputs during each fault:', ...gaps] : []),
    ...result.problems.map((problem) => `  Problem: ${problem}.`),
  ]
  return lines.join('\n')
}

/** A one-line summary, for `--runs`. */
export function runLine(result: RunResult): string {
  const outcome = result.isPerfect ? 'PASS' : 'FAIL'
  const list = gapsByCause([result]).map(([cause, values]) => `${cause} ${Math.max(...values)} ms`)
  const totals = `${result.outputs} outputs; longest output gap: ${list.join(', ') || 'no faults'}`
  return `seed ${result.seed}: ${outcome}; ${totals}`
}

/**
 * The `--json` line for several runs. Percentiles are nearest-rank; p99 needs about 200 samples.
 */
export function runsJson(results: readonly RunResult[]): string {
  const perfect = results.filter(({ isPerfect }) => isPerfect)
  const takeovers = results.flatMap((result) => result.takeovers)
  const silenceMs = gapsByCause(results).map(([cause, list]) => [
    cause,
    {
      n: list.length,
      p50: percentile(list, 0.5),
      p99: percentile(list, 0.99),
      max: Math.max(...list),
    },
  ])
  return JSON.stringify({
    runs: results.length,
    perfect: perfect.length,
    imperfectSeeds: results.filter(({ isPerfect }) => !isPerfect).map(({ seed }) => seed),
    frames: sum(results.map(({ frames }) => frames)),
    outputs: sum(results.map(({ outputs }) => outputs)),
    lost: sum(results.map(({ lost }) => lost)),
    duplicated: sum(results.map(({ duplicated }) => duplicated)),
    reordered: sum(results.map(({ reordered }) => reordered)),
    takeovers: takeovers.length,
    unplannedTakeovers: takeovers.filter(({ cause }) => cause === 'none').length,
    switchovers: sum(results.map(({ switchovers }) => switchovers.length)),
    skipped: sum(results.map(({ skipped }) => skipped)),
    inDoubt: sum(takeovers.map(({ inDoubt }) => inDoubt)),
    silenceMs: Object.fromEntries(silenceMs),
  })
}

/** The output gaps by fault name, in ascending order. */
function gapsByCause(results: readonly RunResult[]): [string, number[]][] {
  const byCause = new Map<string, number[]>()
  const add = (cause: string, silenceMs: number) =>
    byCause.set(
      cause,
      [...(byCause.get(cause) ?? []), silenceMs].sort((a, b) => a - b),
    )
  for (const { takeovers, standbyFaults, switchovers, unitFaults, coldStarts } of results) {
    for (const { cause, silenceMs } of takeovers) add(cause, silenceMs)
    for (const { silenceMs } of switchovers) add('switchover', silenceMs)
    for (const { fault, silenceMs } of [...standbyFaults, ...unitFaults, ...coldStarts])
      add(fault, silenceMs)
  }
  return [...byCause]
}

function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

function formatGaps(list: readonly number[]): string {
  return list.map((value) => `${value} ms`).join(', ')
}

function percentile(sorted: readonly number[], fraction: number): number | undefined {
  return sorted[Math.max(0, Math.ceil(fraction * sorted.length) - 1)]
}

function sum(list: readonly number[]): number {
  return list.reduce((total, value) => total + value, 0)
}
