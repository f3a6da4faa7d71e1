/**
 * The types of a benchmark's results: figures, targets, and skipped comparisons with the reason.
 *
 * A ratio always compares two subjects of the same run, because an absolute figure says more about
 * the machine than about the program.
 */

import type { Summary } from './statistics.js'

export type Unit = 'ms' | 'µs' | 'ns' | '/s' | 'MiB' | 'bytes' | 'count'

/** One subject in one case. */
export interface Row extends Summary {
  /** `hotpair`, a peer, or a floor: the least that any program can do. */
  readonly subject: string
  /** What happened: the fault, the size, the settings. */
  readonly case: string
  readonly unit: Unit
  /** Only where the tail is the subject of the benchmark. */
  readonly p999?: number
}

/** One figure beside what it should be. */
export interface Target {
  readonly what: string
  readonly figure: number
  /** In words, with unit and bound. */
  readonly target: string
  readonly isMet: boolean
}

export function atMost(what: string, figure: number, bound: number): Target {
  return { what, figure, target: `≤ ${bound}`, isMet: figure <= bound }
}

export function atLeast(what: string, figure: number, bound: number): Target {
  return { what, figure, target: `≥ ${bound}`, isMet: figure >= bound }
}

/** A peer that took no part. */
export interface Skipped {
  readonly subject: string
  readonly reason: string
}

/** The CPU time of one call in µs, as text. It is empty for a process that was not measured. */
export interface CpuRow extends Pick<Row, 'case' | 'subject'> {
  /** Of the client, the primary and the standby. */
  readonly times: readonly string[]
}

export interface Findings {
  readonly rows: readonly Row[]
  readonly cpu?: readonly CpuRow[]
  readonly targets: readonly Target[]
  readonly skipped: readonly Skipped[]
  /** What a reader of the figures must know; sentences. */
  readonly notes: readonly string[]
}

export type Part = Pick<Findings, 'rows' | 'targets'>

export function joined(parts: readonly Part[]): Part {
  return {
    rows: parts.flatMap(({ rows }) => rows),
    targets: parts.flatMap(({ targets }) => targets),
  }
}

/** How much is measured. */
export interface Scale {
  /** Values a case, where the benchmark counts values; its default when undefined. */
  readonly n: number | undefined
  /** Length, where the benchmark lasts for a time; its default when undefined. */
  readonly seconds: number | undefined
  /** Only as much as shows that the benchmark runs. */
  readonly isQuick: boolean
}

export interface Benchmark {
  readonly name: string
  /** What is measured, for the list of names. */
  readonly what: string
  run(scale: Scale, signal: AbortSignal): Promise<Findings>
}

/** `n` of the scale: what was asked for, else the default or the quick one. */
export function countOf(scale: Scale, usual: number, quick: number): number {
  return scale.n ?? (scale.isQuick ? quick : usual)
}
