/** Lists what an archive holds. Of a long log, it lists only the groups that are asked for. */

import type { ObjectStore } from '../ports/archive.js'
import {
  type ArchivePlace,
  Damage,
  epochOfGeneration,
  groupFolder,
  groupOf,
  isNote,
  type Manifest,
  manifestKey,
  type Note,
  type Piece,
  type Point,
  parsePiece,
  parseSnapshot,
  readManifest,
  readNote,
  type Snapshot,
  type StoredObject,
} from './format.js'
import { loadAll, prefetch } from './prefetch.js'

export type StoredPiece = Piece & StoredObject
export type StoredSnapshot = Snapshot & StoredObject

export interface Generation extends Manifest {
  readonly id: string
  /** The complete ones, oldest first. */
  readonly snapshots: readonly StoredSnapshot[]
  readonly groups: readonly number[]
  /** Retention has not removed its first piece. */
  readonly hasStart: boolean
  /** The number of pieces that were written. */
  readonly pieceCount: number
  readonly end: Point
  /** The times of its manifest and of its last upload, on the store's clock. */
  readonly createdAt: number
  readonly modifiedAt: number
  /** The last one. */
  readonly note: Note | undefined
}

export interface Catalog extends ArchivePlace {
  readonly generations: ReadonlyMap<string, Generation>
  /** The manifests of the generations that are left out. */
  readonly damaged: readonly Damage[]
}

/** The generations, by their first epoch. */
export async function listGenerations(store: ObjectStore): Promise<string[]> {
  const names = (await listSorted(store, '')).map(({ name }) => name)
  return names.filter((name) => epochOfGeneration(name) !== undefined)
}

/** Rejects with `ERR_HOTPAIR_STORAGE_FORMAT`, or as the store does. */
export async function readCatalog(place: ArchivePlace, ids?: readonly string[]): Promise<Catalog> {
  const found = await loadAll(ids ?? (await listGenerations(place.store)), (id) =>
    readGeneration(place, id),
  )
  const generations = new Map<string, Generation>()
  const damaged: Damage[] = []
  for (const each of found) {
    if (each instanceof Damage) damaged.push(each)
    else if (each) generations.set(each.id, each)
  }
  return { store: place.store, crc32c: place.crc32c, generations, damaged }
}

async function readGeneration(
  place: ArchivePlace,
  id: string,
): Promise<Generation | Damage | undefined> {
  const { store } = place
  // In the opposite order of the writes, because the generation may be growing.
  const objects = await listSorted(store, `${id}/`)
  const groups = await listNumbers(store, `${id}/log/`)
  const snapshots = parsed(objects, parseSnapshot)
  let last: readonly StoredPiece[] = []
  // A versioned bucket may list expired groups for ever. Without a manifest, any piece is damage.
  const lastSeq = (snapshots.at(-1)?.seq ?? 0) - 1
  const createdAt = objects.find(({ key }) => key === manifestKey(id))?.modifiedAt
  const needed =
    createdAt === undefined ? groups.slice(-1) : groups.filter((each) => each >= groupOf(lastSeq))
  for (const group of needed.toReversed()) {
    if (last.length === 0) last = await listGroup(store, id, group)
  }
  const piece = last.at(-1)
  const first = groups[0] === 0 && groups.length > 1 ? await listGroup(store, id, 0) : last
  try {
    const manifest = await readManifest(place, id)
    const snapshot = snapshots.at(-1)
    const pieceCount = Math.max((piece?.seq ?? -1) + 1, snapshot?.seq ?? 0)
    const logged = piece ?? manifest.base
    const end = snapshot && snapshot.frames > logged.frames ? { ...snapshot, checksum: 0 } : logged
    const modifiedAt = [...objects, ...last].reduce((at, each) => Math.max(at, each.modifiedAt), 0)
    const hasStart = pieceCount === 0 || first[0]?.seq === 0
    const lastNote = objects.findLast(({ name }) => isNote(name))
    const note = lastNote && (await readNote(place, lastNote.key))
    const times = { createdAt: createdAt ?? modifiedAt, modifiedAt }
    return { ...manifest, ...times, id, snapshots, groups, hasStart, pieceCount, end, note }
  } catch (error) {
    if (!(error instanceof Damage)) throw error
    // Some stores keep empty folders.
    return piece || snapshots.length > 0 ? error : undefined
  }
}

/** The pieces from `seq` on, up to the end that the catalog has found. */
export async function* listPieces(
  store: ObjectStore,
  { id, groups, pieceCount }: Pick<Generation, 'id' | 'groups' | 'pieceCount'>,
  seq: number,
): AsyncGenerator<StoredPiece> {
  const later = groups.filter((group) => group >= groupOf(seq))
  for await (const pieces of prefetch(later, (group) => listGroup(store, id, group))) {
    yield* pieces.filter((piece) => piece.seq >= seq && piece.seq < pieceCount)
  }
}

async function listGroup(store: ObjectStore, id: string, group: number): Promise<StoredPiece[]> {
  return parsed(await listSorted(store, groupFolder(id, group)), parsePiece)
}

/** Of the names in `folder` that are numbers. */
export async function listNumbers(store: ObjectStore, folder: string): Promise<number[]> {
  const objects = await listSorted(store, folder)
  return objects.filter(({ name }) => /^\d{10}$/.test(name)).map(({ name }) => Number(name))
}

export async function listSorted(store: ObjectStore, folder: string): Promise<StoredObject[]> {
  const objects = (await store.list(folder)).map((each) => ({ ...each, key: folder + each.name }))
  return objects.sort((one, other) => (one.name < other.name ? -1 : 1))
}

function parsed<Fields>(
  objects: readonly StoredObject[],
  parse: (name: string) => Fields | undefined,
): (Fields & StoredObject)[] {
  return objects.flatMap((object) => {
    const fields = parse(object.name)
    return fields ? [{ ...fields, ...object }] : []
  })
}
