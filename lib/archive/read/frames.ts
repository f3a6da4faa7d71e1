/** Reads the frames of a span of time and what describes them, without a restore or the application. */

import { codeKey, hasTables, type Settings } from '../../wire/settings.js'
import type { InputEntry, StorageEntry } from '../../wire/storage-entries.js'
import { type Catalog, type Generation, listPieces, type StoredPiece } from '../catalog.js'
import {
  type ArchivePlace,
  Damage,
  decodeObject,
  padded,
  partsFolder,
  type Span,
} from '../format.js'
import { planOf } from '../plan.js'
import { prefetch } from '../prefetch.js'
import type { Timeline } from '../timelines.js'

const openingPieces = 3

/** The frames of one piece. */
export interface ArchivedFrames {
  readonly frames: readonly InputEntry[]
  readonly isService: boolean
}

/** Yields each frame once, in order, and a `Damage` in place of a piece that cannot be read. */
export async function* readFrames(
  place: ArchivePlace,
  timeline: Timeline,
  span: Span,
): AsyncGenerator<ArchivedFrames | Damage> {
  const load = async ({ key }: StoredPiece) => ({ key, bytes: await place.store.get(key) })
  let position = 0
  for await (const { key, bytes } of prefetch(await piecesIn(place, timeline, span), load)) {
    try {
      const entries = decodeObject(place, key, bytes).flatMap((block) => block.entries)
      const frames = entries
        .filter((entry) => entry.type === 'input')
        .filter((frame) => frame.position > position && isIn(span, frame.stamp))
      position = frames.at(-1)?.position ?? position
      const { settings = {} } = entries.find((entry) => entry.type === 'head') ?? {}
      yield { frames, isService: codeKey in settings || hasTables(settings) }
    } catch (error) {
      if (!(error instanceof Damage)) throw error
      yield error
    }
  }
}

export function isIn({ from, to }: Span, at: number): boolean {
  return Math.floor(at) >= from && Math.floor(at) <= to
}

/**
 * The settings of the process that wrote `generation`. Its first pieces may come from the logs of an
 * earlier one. Undefined if it has no object left. Rejects with `Damage`.
 */
export async function readSettings(
  place: ArchivePlace,
  generation: Generation,
): Promise<Settings | undefined> {
  const { id, snapshots, pieceCount } = generation
  const snapshot = snapshots.at(-1)
  let key = snapshot && partsFolder(id, snapshot.seq) + padded(0)
  for await (const piece of listPieces(place.store, generation, pieceCount - 1)) key = piece.key
  const entries = key === undefined ? [] : await readEntries(place, key)
  return entries.find((entry) => entry.type === 'head')?.settings
}

/** The keys of the objects that may describe the tables of a moment, oldest first. Rejects with `Damage`. */
export async function findCatalogObjects(
  catalog: Catalog,
  { generations }: Timeline,
  { at, frame }: { readonly at: number; readonly frame: number },
): Promise<{ readonly parts: readonly string[]; readonly pieces: readonly string[] }> {
  const last = generations.findLast(({ base, end }) => base.frames < frame && frame <= end.frames)
  if (last === undefined) return { parts: [], pieces: [] }
  const { parts, sections } = await planOf(catalog, last, { at })
  const all = sections.flatMap(({ pieces }) => pieces).filter(({ after, frames }) => frames > after)
  // A primary adds its tables in its first frames.
  const isOpening = ({ frameEpoch }: StoredPiece, index: number) =>
    frameEpoch !== all[index - openingPieces]?.frameEpoch
  return { parts: parts.map(({ key }) => key), pieces: all.filter(isOpening).map(({ key }) => key) }
}

/** Rejects with `Damage`. */
export async function readEntries(place: ArchivePlace, key: string): Promise<StorageEntry[]> {
  return decodeObject(place, key, await place.store.get(key)).flatMap((block) => block.entries)
}

async function piecesIn(
  { store }: ArchivePlace,
  { generations }: Timeline,
  { from, to }: Span,
): Promise<StoredPiece[]> {
  const pieces: StoredPiece[] = []
  for (const generation of generations.filter(({ base, end }) => base.at <= to && end.at >= from)) {
    const seq = generation.snapshots.findLast(({ at }) => at < from)?.seq ?? 0
    for await (const piece of listPieces(store, generation, seq)) {
      if (piece.firstAt > to) break
      if (piece.at >= from) pieces.push(piece)
    }
  }
  return pieces.sort((one, other) => one.after - other.after)
}
