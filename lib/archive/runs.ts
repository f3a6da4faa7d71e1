/**
 * A *run* is the life of one pair, from its first start or a restore, through failovers and restarts.
 * This orders runs by what their writers have seen, and by pair time only where that says nothing
 * (docs/PROTOCOL.md#archive-format). It does no I/O.
 */

import type { Generation } from './catalog.js'
import type { Span } from './format.js'

/** An idle primary finds another history within an hour. */
const maxUnseenMs = 7_200_000
/** Between pair time and the store's clock. */
const maxSkewMs = 300_000

export interface Run {
  readonly generations: readonly Generation[]
  readonly first: Generation
  readonly last: Generation
  readonly isRestored: boolean
  readonly from: number
  /** Its last frame or start. An idle pair may have run on. */
  readonly activeAt: number
  /** Its last upload, on the store's clock. */
  readonly modifiedAt: number
  /** The times in which it is known to have run. */
  readonly uptimes: readonly Span[]
}

/** `generations` are those of one timeline, in order. */
export function runsOf(generations: readonly Generation[]): Run[] {
  const groups: [Generation, ...Generation[]][] = []
  for (const next of generations) {
    const group = groups.at(-1)
    const isNew = next.isRestored && !group?.some(({ history }) => history === next.history)
    if (group && !isNew) group.push(next)
    else groups.push([next])
  }
  return groups.map(runOf)
}

/** The part that had begun by `at`, if any. */
export function runUntil(run: Run, at: number): Run | undefined {
  const uptimes = run.uptimes.filter(({ from }) => from <= at)
  const end = uptimes.at(-1)?.to
  if (end === undefined) return undefined
  const [first = run.first, ...others] = run.generations.filter((each) => each.startedAt <= end)
  return { ...runOf([first, ...others]), modifiedAt: run.modifiedAt }
}

function runOf(generations: readonly [Generation, ...Generation[]]): Run {
  const [first] = generations
  const uptimes: { readonly from: number; to: number }[] = []
  let [last, activeAt] = [first, first.startedAt]
  for (const generation of generations) {
    const { startedAt, end, snapshots, note, history } = generation
    activeAt = Math.max(activeAt, startedAt, end.at, snapshots.at(-1)?.at ?? 0)
    const to = Math.max(activeAt, note?.closing?.at ?? 0)
    const uptime = uptimes.at(-1)
    if (uptime && history === last.history && !last.note?.closing) uptime.to = to
    else uptimes.push({ from: startedAt, to })
    last = generation
  }
  const isRestored = first.isRestored === true
  const times = { from: first.startedAt, activeAt, modifiedAt: last.modifiedAt, uptimes }
  return { generations, first, last, isRestored, ...times }
}

/** Whether one of `generations` was written to after the history of `other` had begun. */
export function hasSeen(generations: readonly Generation[], { history }: Generation): boolean {
  return generations.some(({ lineage, note }) => (note ?? lineage)?.seen.includes(history))
}

/** Whether the run would have recorded a clean stop, and has not. */
export function isUnfinished({ last }: Run): boolean {
  return last.lineage !== undefined && last.note?.closing === undefined
}

/** Whether a solo primary has stopped only after `next` began, by both clocks. So `next` is another pair. */
export function hasStoppedAfter({ note, modifiedAt }: Generation, next: Generation): boolean {
  const { isSolo = false, at = 0 } = note?.closing ?? {}
  return isSolo && at > next.startedAt && modifiedAt > next.createdAt
}

export function beganBefore(one: Run, other: Run): boolean {
  const [isFirst, isSecond] = [wasSeenAtStart(one, other), wasSeenAtStart(other, one)]
  // Both hold if the history of one has been resumed after the other began.
  if (areRelated(one, other) || (isFirst && isSecond)) return one.from < other.from
  return isFirst ?? (isSecond === undefined ? one.from < other.from : !isSecond)
}

/** Undefined if 0.5.0 has written the start of `by`. */
function wasSeenAtStart({ first }: Run, by: Run): boolean | undefined {
  return by.first.lineage?.seen.includes(first.history)
}

/** Whether `one` is the pair and `other` is not. */
export function supersedes(one: Run, other: Run): boolean {
  if (hasYieldedTo(one, other)) return false
  if (hasYieldedTo(other, one)) return true
  return beganBefore(one, other) ? hasOutlived(one, other) : hasReplaced(one, other)
}

/** After a split brain, or beside a forced member, the last primary of `run` has followed its peer. */
function hasYieldedTo(run: Run, other: Run): boolean {
  const hasMet = areRelated(run, other) || (!other.isRestored && hasFound(run, other))
  return run.last.note?.hasYielded === true && hasMet
}

/** Whether `run` was still writing when `other` had begun after it. */
function hasFound(run: Run, other: Run): boolean {
  return hasSeen(run.generations, other.first) && !wasSeenAtStart(other, run)
}

function hasOutlived(original: Run, copy: Run): boolean {
  // With a clock that is behind, a successor would look like a copy that has ended.
  const hasRunOn = hasFound(original, copy) || areRelated(original, copy) || !original.last.lineage
  // Old hosts that merely start once more must not win against an idle successor.
  const lastFrameAt = original.generations.reduce((at, { end }) => Math.max(at, end.at), 0)
  const activeAt = isUnfinished(copy) ? lastFrameAt : original.activeAt
  return hasRunOn && activeAt > copy.activeAt && !isAhead(original, copy)
}

function hasReplaced(later: Run, earlier: Run): boolean {
  const isInOrder = earlier.activeAt <= later.from && !isAhead(later, earlier)
  if (earlier.last.lineage === undefined) return isInOrder
  const isRelated = areRelated(later, earlier)
  const isClosed = !isUnfinished(earlier)
  const hasOverlapped = isRelated
    ? hasStoppedAfter(earlier.last, later.first)
    : hasSeen(earlier.generations, later.first)
  const since = Math.max(later.first.createdAt, earlier.modifiedAt)
  const hasWaited = later.modifiedAt - since > maxUnseenMs
  if (resumesBefore(later, earlier))
    return hasWaited || (isClosed && !hasStoppedAfter(earlier.last, later.first))
  if (hasOverlapped && isClosed) return hasWaited
  if (isRelated) return isInOrder
  if (later.isRestored) return !hasOverlapped && (isClosed || hasWaited)
  return isInOrder || (!hasOverlapped && (isClosed || hasWaited))
}

/** Whether `later` has started from disks that were in use before `restored` began. */
function resumesBefore(later: Run, restored: Run): boolean {
  const { epochs } = later.first
  const { epoch: own = 0 } = restored.first.epochs.at(-1) ?? {}
  const lacksIt =
    epochs.some(({ epoch }) => epoch < own) && !epochs.some(({ epoch }) => epoch === own)
  return restored.isRestored && !later.isRestored && lacksIt
}

/** They share a history, as after a split brain, so each has seen the other's. */
function areRelated(one: Run, other: Run): boolean {
  const has = ({ generations }: Run, { first }: Run) =>
    generations.some(({ history }) => history === first.history)
  return has(one, other) || has(other, one)
}

/** Copying an archive only makes the store's times later, so only a lead of pair time counts. */
function isAhead(one: Run, other: Run): boolean {
  const leadOf = ({ activeAt, last }: Run) => activeAt - last.modifiedAt
  return leadOf(one) > Math.max(0, leadOf(other)) + maxSkewMs
}
