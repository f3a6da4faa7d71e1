/** Chooses the timeline for a moment. It never guesses between two that may both have been the pair. */

import { PairError } from '../../api/errors.js'
import { type Catalog, readCatalog } from '../catalog.js'
import { type ArchivePlace, checkPair, ownerKey, type Span } from '../format.js'
import { beganBefore, isUnfinished, type Run, runUntil, supersedes } from '../runs.js'
import { shortIdOf, type Timeline, timelinesOf } from '../timelines.js'

export interface Archive extends Catalog {
  readonly pair: string
  readonly timelines: readonly [Timeline, ...Timeline[]]
}

export interface Moment {
  /** In pair time. Default: the latest. */
  readonly at?: number | undefined
  readonly timeline?: string | undefined
}

/** Rejects if there is nothing to restore, or if `expectedPair` is given and has not written it. */
export async function openArchive(place: ArchivePlace, expectedPair?: string): Promise<Archive> {
  const { store } = place
  const catalog = await readCatalog(place)
  const [first, ...others] = timelinesOf(catalog)
  const pair = first?.generations[0]?.pair
  if (first && pair !== undefined) {
    checkPair(store.url, { found: pair, expected: expectedPair ?? pair })
    return { ...catalog, pair, timelines: [first, ...others] }
  }
  const [damage] = catalog.damaged
  if (damage) throw new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', damage.message)
  const names = (await store.list('')).map(({ name }) => name).sort()
  const found =
    names.length === 0 ? 'it is empty or missing' : `it has ${names.slice(0, 8).join(', ')}`
  const text = names.includes(ownerKey)
    ? `the archive ${store.url} has no state yet`
    : `${store.url} is no archive: ${found}; use the URL of storage.archive, followed for a partition by the name of its pair`
  throw new PairError('ERR_HOTPAIR_ARCHIVE', text)
}

/** If no timeline has the moment, this is the nearest. Throws `ERR_HOTPAIR_ARCHIVE_MOMENT`. */
export function chooseTimeline({ timelines }: Archive, { at, timeline: id }: Moment): Timeline {
  const refuse = (problem: string, choices: readonly Timeline[]): never => {
    const text = `${problem}; pass --timeline with one of ${choices.map(describeTimeline).join(', ')}`
    throw new PairError('ERR_HOTPAIR_ARCHIVE_MOMENT', text)
  }
  if (id !== undefined) {
    const named = timelines.find(({ generations }) => generations.map(shortIdOf).includes(id))
    return named ?? refuse(`the archive has no timeline ${JSON.stringify(id)}`, timelines)
  }
  const begun = begunBy(timelines, at ?? Number.POSITIVE_INFINITY)
  const rivals = rivalsOf(begun, at).map(({ timeline }) => timeline)
  const [chosen = timelines[0], rival] = rivals
  // After the loss of both disks, a pair may have started empty before anyone restored it.
  const originOf = ({ generations }: Timeline) => generations[0]?.origin
  const larger = timelines.filter(
    (each) => originOf(each) !== originOf(chosen) && each.frames > chosen.frames,
  )
  if (rival !== undefined) {
    const text =
      'several timelines may be that of the pair: they ran at once, or one did not stop cleanly before a restore, or a clock was wrong'
    return refuse(text, rivals)
  }
  if (at === undefined && larger.length > 0)
    refuse('the pair has started again from an empty state', [...larger, chosen])
  return chosen
}

interface Candidate {
  readonly timeline: Timeline
  readonly runs: readonly Run[]
  /** The last of them. */
  readonly run: Run
}

/** Until a restored pair starts, the state is that of the pair before it. */
function begunBy(timelines: readonly Timeline[], at: number): Candidate[] {
  return timelines.flatMap((timeline) => {
    const runs = timeline.runs.flatMap((run) => runUntil(run, at) ?? [])
    const run = runs.at(-1)
    return run ? [{ timeline, runs, run }] : []
  })
}

function rivalsOf(begun: readonly Candidate[], at: number | undefined): readonly Candidate[] {
  const current = begun.filter(
    (one) =>
      !begun.some((other) => other !== one && other.runs.some((run) => supersedes(run, one.run))),
  )
  const running = begun.filter(({ runs }) =>
    runs.some(({ uptimes }) => uptimes.some(({ to }) => at !== undefined && to >= at)),
  )
  const [known] = running
  if (known === undefined) return current.length > 0 ? current : begun
  // Another pair may have been idle then, unless it is a later one that has stopped.
  const mayBeIdle = ({ run }: Candidate) => isUnfinished(run) || beganBefore(run, known.run)
  return begun.filter(
    (each) => running.includes(each) || (current.includes(each) && mayBeIdle(each)),
  )
}

/**
 * The runs that a restore of their last state has followed by `at`, without a known clean stop. The
 * archive cannot tell a lost site and its replacement from an idle pair and its copy.
 */
export function unfinishedRuns({ timelines }: Archive, at: number | undefined): Run[] {
  return begunBy(timelines, at ?? Number.POSITIVE_INFINITY).flatMap(({ runs }) =>
    runs.slice(0, -1).filter(({ last }) => last.note?.closing === undefined),
  )
}

export function describeTimeline(timeline: Timeline): string {
  return `${timeline.id} (${describeSpan(timeline)}, up to frame ${timeline.frames})`
}

export function describeSpan({ from, to }: Span): string {
  return `${isoTime(from)} to ${isoTime(to)}`
}

export function isoTime(at: number): string {
  return new Date(at).toISOString()
}
