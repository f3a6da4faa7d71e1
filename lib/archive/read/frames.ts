/** Reads the frames of a span of time, without a snapshot or the application. */

import { codeKey, hasTables } from '../../wire/settings.js'
import type { InputEntry } from '../../wire/storage-entries.js'
import { listPieces, type StoredPiece } from '../catalog.js'
import { type ArchivePlace, Damage, decodeObject } from '../format.js'
import { prefetch } from '../prefetch.js'
import type { Span, Timeline } from '../timelines.js'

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
        .filter(
          (frame) =>
            frame.position > position && frame.stamp >= span.from && frame.stamp <= span.to,
        )
      position = frames.at(-1)?.position ?? position
      const { settings = {} } = entries.find((entry) => entry.type === 'head') ?? {}
      yield { frames, isService: codeKey in settings || hasTables(settings) }
    } catch (error) {
      if (!(error instanceof Damage)) throw error
      yield error
    }
  }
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
