/**
 * Evaluates a finished run.
 *
 * `compare.ts` checks the output stream. This module adds the output gap of each fault, and lists
 * problems: incorrect behaviour of the pair, even if it did not affect the stream.
 *
 * In the results, `silenceMs` is the longest gap between outputs at the sink during a fault.
 */

import { type Comparison, compare } from './compare.js'
import type { Fault } from './faults.js'
import { type FaultName, faultKinds } from './injectors.js'
import type { Sink, SinkCounts } from './sink.js'
import type { Source } from './source.js'

/** A takeover. `cause` is `none` if no injected fault explains it. */
export interface TakeoverResult {
  readonly cause: FaultName | 'none'
  readonly verdict: string
  readonly inDoubt: number
  readonly silenceMs: number
}

export interface SwitchoverResult {
  /** From the call until the peer was primary, as measured by the former primary. */
  readonly tookMs: number
  readonly silenceMs: number
}

export interface RunResult extends Comparison {
  readonly seed: number
  /** Accepted records, not counting skipped ones. */
  readonly frames: number
  /** The number of suspect frames that the members reported as skipped. */
  readonly skipped: number
  readonly outputs: number
  readonly takeovers: readonly TakeoverResult[]
  readonly standbyFaults: readonly { readonly fault: FaultName; readonly silenceMs: number }[]
  readonly switchovers: readonly SwitchoverResult[]
  /** Faults that killed only a unit. They must not change any role. */
  readonly unitFaults: readonly { readonly fault: FaultName; readonly silenceMs: number }[]
  /** Faults that stopped both members, which then restarted from their disks. */
  readonly coldStarts: readonly { readonly fault: FaultName; readonly silenceMs: number }[]
  readonly counts: SinkCounts
  /** Failures other than a stream mismatch, one sentence each. */
  readonly problems: readonly string[]
  /** The run passed: the stream is identical and there are no problems. */
  readonly isPerfect: boolean
}

/** Everything that was recorded during a run. */
export interface RunLog {
  readonly seed: number
  readonly sink: Sink
  readonly source: Source
  readonly faults: readonly Fault[]
  /** Takeovers that no injected fault explains. */
  readonly unplanned: readonly {
    readonly at: number
    readonly verdict: string
    readonly inDoubt: number
  }[]
  /** The `seq` of each record that was skipped in a takeover. */
  readonly skipped: ReadonlySet<number>
  readonly problems: readonly string[]
}

/** Evaluates a run. `expected` is the oracle's output for the records, without poison records. */
export function evaluateRun(log: RunLog, expected: readonly string[]): RunResult {
  const { seed, sink, source, skipped, unplanned } = log
  const faults = faultResults(log, expected.length)
  const { standbyFaults, switchovers, unitFaults, coldStarts } = faults
  const takeovers = [...faults.takeovers]
  for (const { at, verdict, inDoubt } of unplanned) {
    const silenceMs = round(sink.longestGap(at - 1000, at + 1000))
    takeovers.push({ cause: 'none', verdict, inDoubt, silenceMs })
  }
  const problems = [...log.problems, ...faults.problems, ...sinkProblems(sink)]
  const wronglySkipped = [...skipped].filter((seq) => !source.inserted.includes(seq))
  const releasedSeq = new Set(log.faults.map(({ releasedSeq }) => releasedSeq))
  const unreported = source.inserted.filter((seq) => !skipped.has(seq) && !releasedSeq.has(seq))
  if (wronglySkipped.length > 0) problems.push(`valid records were skipped: ${wronglySkipped}`)
  if (unreported.length > 0) problems.push(`poison records not reported as skipped: ${unreported}`)
  const { counts, delivered } = sink
  const comparison = compare(delivered, expected)
  const { lost, duplicated, reordered, identical } = comparison
  const isPerfect = identical && lost + duplicated + reordered + problems.length === 0
  const frames = source.accepted - skipped.size
  const totals = { seed, frames, skipped: skipped.size, outputs: delivered.length, ...comparison }
  const results = { takeovers, standbyFaults, switchovers, unitFaults, coldStarts }
  return { ...totals, ...results, counts, problems, isPerfect }
}

function faultResults({ sink, faults }: RunLog, outputs: number) {
  const takeovers: TakeoverResult[] = []
  const standbyFaults: { fault: FaultName; silenceMs: number }[] = []
  const switchovers: SwitchoverResult[] = []
  const unitFaults: { fault: FaultName; silenceMs: number }[] = []
  const coldStarts: { fault: FaultName; silenceMs: number }[] = []
  const problems: string[] = []
  for (const fault of faults) {
    const { name, member, takeover, tookMs } = fault
    const silenceMs = outputGapOf(sink, fault, outputs)
    if (fault.isMissed) continue
    if (name === 'unit-kill') unitFaults.push({ fault: name, silenceMs })
    else if (faultKinds[name].target === 'both') coldStarts.push({ fault: name, silenceMs })
    else if (faultKinds[name].target === 'standby') standbyFaults.push({ fault: name, silenceMs })
    else if (tookMs !== undefined) switchovers.push({ tookMs: round(tookMs), silenceMs })
    else if (takeover) takeovers.push({ cause: name, ...takeover, silenceMs })
    else problems.push(`no takeover followed the ${name} fault on member ${member}`)
    if (fault.hasChangedRoles) problems.push(`killing the unit of ${member} changed a role`)
    const staleOutputs = countStaleOutputs(sink, fault)
    if (staleOutputs > 1)
      problems.push(`member ${member} sent ${staleOutputs} outputs after it was resumed`)
  }
  return { takeovers, standbyFaults, switchovers, unitFaults, coldStarts, problems }
}

/** The longest output gap during a fault. Time after the last of all `outputs` does not count. */
export function outputGapOf(sink: Sink, { at, until }: Fault, outputs: number): number {
  const { delivered } = sink
  const end = delivered.length >= outputs ? (delivered.at(-1)?.at ?? at) : performance.now()
  return round(sink.longestGap(at, Math.min(until, Math.max(at, end))))
}

/**
 * Counts the outputs of an old epoch that arrived after a stopped member was resumed. One is
 * allowed: it may have been in mid-write at the SIGSTOP, and is then listed as in doubt.
 */
function countStaleOutputs(sink: Sink, { resumedAt = Infinity, until }: Fault): number {
  return sink.late.filter((at) => at >= resumedAt && at <= until).length
}

function sinkProblems({ counts }: Sink): string[] {
  const problems: string[] = []
  if (counts.fork > 0) problems.push(`the receiver detected ${counts.fork} forks`)
  if (counts.newHistory > 0) problems.push('the pair lost its state and began a new history')
  if (counts.malformed > 0) problems.push(`${counts.malformed} malformed envelopes arrived`)
  return problems
}

/** Rounds to a tenth of a millisecond. */
export function round(milliseconds: number): number {
  return Math.round(milliseconds * 10) / 10
}
