/** Chooses the timeline for a moment. It never guesses between two that ran at the same time. */

import { PairError } from '../../api/errors.js'
import { type Catalog, readCatalog } from '../catalog.js'
import { type ArchivePlace, checkPair, ownerKey } from '../format.js'
import { type Span, shortIdOf, type Timeline, timelinesOf } from '../timelines.js'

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
  const moment = at ?? Math.max(...timelines.map(({ to }) => to))
  // Until a restored pair starts, the state is that of the pair before it.
  const begun = timelines.filter(({ from }) => from <= moment)
  const chosen = begun.toSorted((one, other) => one.to - other.to).at(-1) ?? timelines[0]
  // The older timeline may be that of an idle or lost original, and the newer that of its copy.
  const rivals = begun.filter(
    (each) =>
      each === chosen || each.to >= moment || (each.from < chosen.from && each.to > chosen.from),
  )
  // After the loss of both disks, a pair may have started empty before anyone restored it.
  const originOf = ({ generations }: Timeline) => generations[0]?.origin
  const larger = begun.filter(
    (each) => originOf(each) !== originOf(chosen) && each.frames > chosen.frames,
  )
  if (at === undefined && larger.length > 0)
    refuse('the pair has started again from an empty state', [...larger, chosen])
  if (rivals.length <= 1) return chosen
  return refuse(
    'several primaries have used this archive at once, as a copy of the pair or in a split brain',
    rivals,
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
