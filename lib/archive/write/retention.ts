/**
 * Removes what no promised moment needs. A generation keeps the `keepDays` of its writer, and a
 * timeline keeps its last state, so that a copy of the pair cannot remove what the original relies on.
 */

import type { ObjectStore } from '../../ports/archive.js'
import { type Catalog, type Generation, listNumbers, listSorted } from '../catalog.js'
import { groupFolder, groupOf, isNote, manifestKey, parsePiece, partsFolder } from '../format.js'
import { type Section, sectionsOf } from '../plan.js'
import { loadAll } from '../prefetch.js'
import { timelinesOf } from '../timelines.js'

export const dayMs = 86_400_000

interface Policy {
  readonly keepDays: number
  /** This host's clock. */
  readonly wall: number
  /** Remembers the folders that are empty, because a versioned bucket may list them for ever. */
  readonly emptied?: Set<string>
}

/** Resolves with whether it has removed anything. It may be interrupted at any point. */
export async function removeExpired(catalog: Catalog, policy: Policy): Promise<boolean> {
  const needed = neededSections(catalog, policy)
  const store = skippingEmpty(catalog.store, policy.emptied ?? new Set())
  let hasRemoved = false
  const remove = async (objects: readonly { readonly key: string }[]) => {
    await loadAll(objects, ({ key }) => catalog.store.remove(key))
    hasRemoved ||= objects.length > 0
  }
  for (const generation of catalog.generations.values()) {
    const sections = needed.get(generation) ?? []
    for await (const objects of expiredObjects(store, generation, sections)) await remove(objects)
  }
  return hasRemoved
}

/** Only for the groups and parts before a snapshot, to which nothing is added. */
function skippingEmpty(store: ObjectStore, emptied: Set<string>): ObjectStore {
  async function list(folder: string): ReturnType<ObjectStore['list']> {
    const objects = emptied.has(folder) ? [] : await store.list(folder)
    if (objects.length === 0 && /\/\d{10}\/$/.test(folder)) emptied.add(folder)
    return objects
  }
  return { ...store, list }
}

function neededSections(catalog: Catalog, { keepDays, wall }: Policy): Map<Generation, Section[]> {
  const all = [...catalog.generations.values()]
  // One clock that is ahead must not expire everything.
  const now = Math.min(
    wall,
    all.reduce((at, each) => Math.max(at, each.modifiedAt), 0),
  )
  const needed = new Map<Generation, Section[]>()
  for (const { generations, coverage } of timelinesOf(catalog)) {
    const ends = new Map(coverage.map(({ generation, to }) => [generation, to]))
    const newest = coverage.toSorted((one, other) => one.to - other.to).at(-1)
    const newestIndex = newest ? generations.indexOf(newest.generation) : 0
    for (const [index, generation] of generations.entries()) {
      const at = now - dayMs * Math.max(keepDays, generation.keepDays)
      const endAt = Math.max(ends.get(generation) ?? 0, generation.modifiedAt)
      if (endAt < at && index < newestIndex) continue
      // An old stamp does not make an upload old, so the store's clock counts too.
      const snapshots = generation.snapshots.filter(({ modifiedAt }) => modifiedAt <= at)
      const sections = sectionsOf(catalog, generation, {
        at: Math.min(at, snapshots.at(-1)?.at ?? -1),
      })
      for (const section of sections) {
        const others = needed.get(section.generation) ?? []
        const isKnown = others.some(
          ({ snapshot, frames }) => snapshot === section.snapshot && frames === section.frames,
        )
        if (!isKnown) needed.set(section.generation, [...others, section])
      }
    }
  }
  return needed
}

/** A snapshot goes before its data, and the manifest last, so that the rest never looks damaged. */
async function* expiredObjects(
  store: ObjectStore,
  { id, snapshots, groups }: Generation,
  sections: readonly Section[],
): AsyncGenerator<readonly { readonly key: string }[]> {
  const firstSeqOf = ({ snapshot }: Section) => snapshot?.seq ?? 0
  const own = sections.find(({ frames }) => !Number.isFinite(frames))
  const keptFrom = own ? firstSeqOf(own) : Number.POSITIVE_INFINITY
  if (keptFrom === 0) return
  const isExpired = (seq: number) =>
    seq < keptFrom && sections.every(({ snapshot }) => snapshot?.seq !== seq)
  yield snapshots.filter(({ seq }) => isExpired(seq))
  for (const seq of (await listNumbers(store, `${id}/parts/`)).filter(isExpired)) {
    yield await listSorted(store, partsFolder(id, seq))
  }
  for (const group of groups.filter((each) => each <= groupOf(keptFrom))) {
    yield (await listSorted(store, groupFolder(id, group))).filter(({ name }) => {
      const piece = parsePiece(name)
      // An interrupted write to a folder leaves a temporary file.
      if (piece === undefined) return sections.length === 0
      return sections.every((each) => piece.seq < firstSeqOf(each) || piece.after >= each.frames)
    })
  }
  if (sections.length > 0) return
  yield (await listSorted(store, `${id}/`)).filter(({ name }) => isNote(name))
  yield [{ key: manifestKey(id) }]
}
