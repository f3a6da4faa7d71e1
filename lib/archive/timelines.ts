/**
 * Orders generations into *timelines*, in each of which the state only moves forward. A restore to an
 * earlier moment, a copy of the pair or a split brain begins another. It does no I/O.
 */

import type { Term } from '../ports/archive.js'
import type { Catalog, Generation } from './catalog.js'
import type { Point, Span } from './format.js'
import { hasSeen, hasStoppedAfter, type Run, runsOf } from './runs.js'

/** The moments that a generation can restore. */
export interface Coverage extends Span {
  readonly generation: Generation
}

/** It spans the time in which its pair ran. Its first snapshot may reach further back, and a clean stop further on. */
export interface Timeline extends Span {
  /** That of its first generation. */
  readonly id: string
  /** Those of its last state, since `init()`. */
  readonly frames: number
  readonly generations: readonly Generation[]
  readonly runs: readonly Run[]
  /** Of the generations that have a snapshot to start from. */
  readonly coverage: readonly Coverage[]
  /** The restorable moments. Between two spans is a gap. */
  readonly spans: readonly Span[]
}

export function shortIdOf({ id }: Pick<Generation, 'id'>): string {
  return id.slice(id.lastIndexOf('-') + 1)
}

/** Whether the state of `later` has every frame of `earlier`. */
export function precedes(earlier: Generation, later: Term): boolean {
  const { frameEpoch, frames } = earlier.end
  const { epochs } = later
  const [oldest] = epochs
  if (earlier.origin !== later.origin || oldest === undefined) return false
  if (earlier.history !== later.history && frames > later.formerFrames) return false
  // A state remembers a limited number of epochs.
  if (frameEpoch < oldest.epoch) return frames === oldest.at
  // A copy of the pair may use the same epoch numbers for other frames.
  const known = earlier.epochs.findLast(({ epoch }) => epoch <= frameEpoch)
  if (epochs.some(({ epoch, at }) => epoch === known?.epoch && at !== known.at)) return false
  const index = epochs.findIndex(({ epoch }) => epoch === frameEpoch)
  const end = epochs[index + 1]?.at ?? Math.max(later.startFrames, later.committed)
  return frames >= (epochs[index]?.at ?? Number.POSITIVE_INFINITY) && frames <= end
}

/** The oldest first. */
export function timelinesOf(catalog: Pick<Catalog, 'generations'>): readonly Timeline[] {
  const lines: { furthest: Generation; readonly all: Generation[] }[] = []
  const starts = new Map<string, Start | undefined>()
  for (const next of [...catalog.generations.values()].sort(byProgress)) {
    starts.set(next.id, startOf(next, starts.get(next.parent ?? '')))
    const line = lines
      .filter(({ furthest, all }) => precedes(furthest, next) && !isCopyOf(all, next))
      .sort((one, other) => one.furthest.end.frames - other.furthest.end.frames)
      .at(-1)
    if (line === undefined) lines.push({ furthest: next, all: [next] })
    else if (next.end.frames >= line.furthest.end.frames) line.furthest = next
    line?.all.push(next)
  }
  return lines.map(({ all }) => timelineOf(all, starts)).sort((one, other) => one.from - other.from)
}

/** Whether the pair of `line` was still running when `next` began from its backup or its files. */
function isCopyOf(line: readonly Generation[], next: Generation): boolean {
  if (line.some((each) => hasStoppedAfter(each, next))) return true
  const others = line.filter(({ history }) => history !== next.history)
  return next.isRestored === true && others.length === line.length && hasSeen(others, next)
}

/** Clocks may differ, but a later generation never has a lower epoch. */
function byProgress(one: Generation, other: Generation): number {
  return (
    (one.epochs.at(-1)?.epoch ?? 0) - (other.epochs.at(-1)?.epoch ?? 0) ||
    one.committed - other.committed ||
    one.end.frames - other.end.frames ||
    Number(one.parent === other.id) - Number(other.parent === one.id) ||
    // A primary may write several generations that end at one frame. Its last one notes the close.
    one.startedAt - other.startedAt ||
    Number(one.note?.closing !== undefined) - Number(other.note?.closing !== undefined)
  )
}

/** The earliest state that a generation can restore. */
type Start = Pick<Point, 'at' | 'frames'>

function startOf({ base, hasStart, snapshots }: Generation, parent: Start | undefined) {
  return hasStart && parent && parent.frames < base.frames ? base : snapshots[0]
}

function timelineOf(
  generations: readonly Generation[],
  starts: ReadonlyMap<string, Start | undefined>,
): Timeline {
  const runs = runsOf(generations)
  const coverage = runs.flatMap((run, index) => coverageOf(run, starts, runs[index + 1]?.from))
  const [first = { id: '', startedAt: 0 }] = generations
  const to = runs.reduce((at, { activeAt }) => Math.max(at, activeAt), first.startedAt)
  const frames = generations.reduce((most, { end }) => Math.max(most, end.frames), 0)
  const span = { from: first.startedAt, to }
  const spans = merged(coverage)
  return { id: shortIdOf(first), frames, ...span, generations, runs, coverage, spans }
}

/** It ends with the run: before a restore, the pair may have answered calls that the archive lacks. */
function coverageOf(
  run: Run,
  starts: ReadonlyMap<string, Start | undefined>,
  restoredAt: number = Number.POSITIVE_INFINITY,
): Coverage[] {
  const { generations } = run
  const startedAt = startTimesOf(generations)
  return run.generations.flatMap((generation, index) => {
    const { id, end, snapshots, note } = generation
    const startAt = starts.get(id)?.at
    if (startAt === undefined) return []
    const from = run.isRestored ? Math.max(startAt, run.from) : startAt
    const writtenTo = Math.max(from, end.at, snapshots.at(-1)?.at ?? 0)
    let to = writtenTo
    // Its last state holds until any later moment at which the pair had no more frames.
    if (generation.startFrames <= end.frames) to = Math.max(to, startedAt.get(id) ?? 0)
    // After a stop, a successor whose clock is behind may give the same moments other frames.
    const { isSolo = false, at: closedAt = 0 } = note?.closing ?? {}
    if (isSolo && generation === run.last && closedAt < restoredAt) to = Math.max(to, closedAt)
    for (const later of generations.slice(index + 1)) {
      const start = starts.get(later.id)
      if (start && start.frames <= end.frames) to = Math.max(to, start.at)
      if (later.startFrames <= end.frames) to = Math.max(to, startedAt.get(later.id) ?? 0)
      if (start && later.end.frames >= end.frames) break
    }
    // Further frames may lie anywhere after its last one, if the clock has gone back since.
    const isRefuted = generations.slice(index + 1).some(({ id: later }) => {
      const start = starts.get(later)
      return start !== undefined && start.frames > end.frames && start.at < to
    })
    return [{ generation, from, to: isRefuted ? writtenTo : to }]
  })
}

/** By ID. Leaves out a time that a successor with a slower clock may have given to other frames. */
function startTimesOf(generations: readonly Generation[]): ReadonlyMap<string, number> {
  const times = new Map<string, number>()
  let earliest = Number.POSITIVE_INFINITY
  for (const { id, startedAt } of generations.toReversed()) {
    if (startedAt > earliest) continue
    earliest = startedAt
    times.set(id, startedAt)
  }
  return times
}

/** In order, with overlapping ones joined. */
export function merged(spans: readonly Span[]): Span[] {
  const result: { from: number; to: number }[] = []
  for (const { from, to } of spans.toSorted((one, other) => one.from - other.from)) {
    const last = result.at(-1)
    if (last && from <= last.to) last.to = Math.max(last.to, to)
    else result.push({ from, to })
  }
  return result
}
