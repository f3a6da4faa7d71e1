/** Finds the objects that make up the state at one moment: a snapshot, and the pieces after it. */

import {
  type Catalog,
  type Generation,
  listPieces,
  listSorted,
  type StoredPiece,
  type StoredSnapshot,
} from './catalog.js'
import {
  Damage,
  groupFolder,
  groupOf,
  manifestKey,
  padded,
  partsFolder,
  type StoredObject,
} from './format.js'

/** What one generation contributes. */
export interface Section {
  readonly generation: Generation
  /** Set in the first section. The others begin with their first piece. */
  readonly snapshot: StoredSnapshot | undefined
  /** The next section continues after so many frames. Infinite in the last. */
  readonly frames: number
}

export interface Plan {
  /** No later frame belongs to the state. It may be infinite. */
  readonly at: number
  readonly snapshot: StoredSnapshot
  readonly parts: readonly StoredObject[]
  readonly sections: readonly (Section & { readonly pieces: readonly StoredPiece[] })[]
}

interface Request {
  readonly at: number
  /** The objects that cannot be used, by key. */
  readonly damaged?: ReadonlyMap<string, Damage>
  /** Called with the time of the last frame before a piece that cannot be used. */
  readonly onBreak?: (at: number) => void
}

/** Follows the parents back to the newest snapshot that will do, or as far as they exist. */
export function sectionsOf(
  catalog: Catalog,
  last: Generation,
  { at, damaged }: Request,
): Section[] {
  const sections: Section[] = []
  let frames = Number.POSITIVE_INFINITY
  for (
    let next: Generation | undefined = last;
    next && sections.length < catalog.generations.size;
  ) {
    // A snapshot at the frame where a child continues may hold what only this member did after it.
    const snapshot: StoredSnapshot | undefined = next.snapshots.findLast(
      (each) => (next !== last || each.at <= at) && each.frames < frames && !damaged?.has(each.key),
    )
    sections.unshift({ generation: next, snapshot, frames })
    frames = next.base.frames
    next = snapshot ? undefined : catalog.generations.get(next.parent ?? '')
  }
  return sections
}

/** Reads no object. Rejects with `Damage` if one is missing or known to be damaged. */
export async function planOf(catalog: Catalog, last: Generation, request: Request): Promise<Plan> {
  const { store } = catalog
  const found = sectionsOf(catalog, last, request)
  const { snapshot, generation = last } = found[0] ?? {}
  const { id, parent } = generation
  if (snapshot === undefined) {
    const key = parent === undefined ? `${id}/${padded(0)}-*.snapshot` : manifestKey(parent)
    const known = catalog.damaged.find((each) => each.key === key)
    throw known ?? new Damage(key, `${store.url}/${key} is missing`)
  }
  const folder = partsFolder(id, snapshot.seq)
  const listed = new Map((await listSorted(store, folder)).map((each) => [each.name, each]))
  const parts: StoredObject[] = []
  while (parts.length < snapshot.parts) {
    const name = padded(parts.length)
    const part = listed.get(name)
    if (!part) throw new Damage(snapshot.key, `${store.url}/${folder}${name} is missing`)
    parts.push(part)
  }
  const sections: Plan['sections'][number][] = []
  for (const section of found) {
    sections.push({ ...section, pieces: await piecesOf(catalog, section, request) })
  }
  return { at: request.at, snapshot, parts, sections }
}

async function piecesOf(
  { store }: Catalog,
  { generation, snapshot, frames }: Section,
  { at, damaged, onBreak }: Request,
): Promise<StoredPiece[]> {
  const pieces: StoredPiece[] = []
  const isLast = !Number.isFinite(frames)
  const start = snapshot ?? generation.base
  let seq = snapshot?.seq ?? 0
  let damage: Damage | undefined
  for await (const piece of listPieces(store, generation, seq)) {
    if (piece.seq !== seq) break
    if (isLast ? piece.firstAt > at : piece.after >= frames) return pieces
    damage = damaged?.get(piece.key)
    if (damage) break
    pieces.push(piece)
    seq += 1
  }
  const end = pieces.at(-1) ?? start
  const endAt = Math.max(start.at, end.at)
  if (isLast ? seq === generation.pieceCount || endAt >= at : end.frames >= frames) return pieces
  onBreak?.(endAt)
  const key = `${groupFolder(generation.id, groupOf(seq))}${padded(seq)}-*.log`
  throw damage ?? new Damage(key, `${store.url}/${key} is missing`)
}

/** The state has at least this many frames. Only the content of its last piece tells how many more. */
export function leastFramesOf({ at, snapshot, sections }: Plan): number {
  const ends = sections.map(({ pieces, frames }) => {
    const last = pieces.at(-1)
    return last ? Math.min(frames, last.frames, last.at <= at ? Infinity : last.after + 1) : 0
  })
  return Math.max(snapshot.frames, ...ends)
}

/** The bounds on the time of the frame after `frames` others, from the objects that are left. */
export async function timeOfNextFrame(
  { store }: Catalog,
  generation: Generation,
  frames: number,
): Promise<{ readonly earliest: number; readonly latest: number }> {
  const { startFrames, startedAt, base, end } = generation
  const earliest = startFrames <= frames ? startedAt : base.at
  for await (const piece of listPieces(store, generation, 0)) {
    if (piece.frames <= frames) continue
    if (piece.after === frames) return { earliest: piece.firstAt, latest: piece.firstAt }
    return { earliest, latest: piece.after > frames ? piece.firstAt : piece.at }
  }
  return { earliest, latest: end.at }
}

export function bytesOf(objects: readonly StoredObject[]): number {
  return objects.reduce((sum, { bytes }) => sum + bytes, 0)
}
