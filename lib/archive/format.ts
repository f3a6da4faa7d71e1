/**
 * The names and the contents of an archive's objects (docs/PROTOCOL.md#archive-format). A *generation* is
 * what one process has archived without a break. Nobody else writes to its folder.
 *
 *     archive.json
 *     archive.id
 *     EPOCH-HISTORY-RANDOM/manifest
 *                          SEQ.note
 *                          SEQ-EPOCH-FRAMEEPOCH-FRAMES-TIME-PARTS.snapshot
 *                          parts/SEQ/INDEX
 *                          log/GROUP/SEQ-FRAMEEPOCH-AFTER-FRAMES-FIRSTTIME-TIME-CHECKSUM.log
 *
 * All but the first two hold blocks of the storage format, and end with an entry that has their key.
 */

import { PairError } from '../api/errors.js'
import { bodyOf } from '../files/log-file.js'
import type { ListedObject, ObjectStore, Term, TermEnd } from '../ports/archive.js'
import type { FileBlock } from '../storage/read-blocks.js'
import { attempt } from '../util/attempt.js'
import type { MemberId } from '../util/branded.js'
import { blockHeader } from '../wire/journal.js'
import {
  type LogPosition,
  type StorageEntry,
  storageBlocks,
  storageStart,
} from '../wire/storage-entries.js'

/** Increment this when an older reader would misread the format. */
export const archiveVersion = 1
/** Of the additions that a reader of that version may ignore: `Lineage` and notes. */
export const lineageVersion = 1

export const ownerKey = 'archive.json'
export const idKey = 'archive.id'
/** An object ends with the block that reaches this size. */
export const objectBytes = 4_194_304
/** One page of an S3 listing. */
const groupSize = 1_000

export interface ArchivePlace {
  readonly store: ObjectStore
  readonly crc32c: (data: Uint8Array) => number
}

/** In pair time, with both ends. */
export interface Span {
  readonly from: number
  readonly to: number
}

/** The end of a sequence of frames. */
export interface Point extends Pick<LogPosition, 'frameEpoch' | 'frames'> {
  /** The pair time of the last frame, or 0 if it is unknown. */
  readonly at: number
  /** Of the last frame and the program that has logged it, or 0. */
  readonly checksum: number
}

/** What a writer has found in the archive. It orders the runs of a pair without a clock. */
export interface Lineage {
  readonly version: number
  /** The histories of all generations. */
  readonly seen: readonly string[]
}

/** Written when a writer finds another history, and when its term ends. */
export interface Note extends Lineage, TermEnd {}

export interface Manifest extends Term {
  readonly version: number
  readonly pair: string
  readonly member: MemberId
  readonly keepDays: number
  /** Where its log begins. */
  readonly base: Point
  /** The generation that has the frames up to `base`. Without one, snapshot 0 has them. */
  readonly parent?: string | undefined
  /** As of its start. A generation of 0.5.0 has none, and no notes. */
  readonly lineage?: Lineage | undefined
  /** Its writer has found that an earlier object is missing. */
  readonly followsDamage?: true | undefined
}

/** A part of a generation's log. */
export interface Piece extends Point {
  readonly seq: number
  /** The frames before it. */
  readonly after: number
  /** The time of its first frame, or `at` if it has none. */
  readonly firstAt: number
}

/** The state before the piece `seq`. */
export interface Snapshot extends LogPosition, Pick<Point, 'at'> {
  readonly seq: number
  readonly parts: number
}

export interface StoredObject extends ListedObject {
  readonly key: string
}

/** An object is missing or damaged. */
export class Damage extends Error {
  /** The piece, snapshot or manifest that cannot be used. */
  readonly key: string

  constructor(key: string, message: string) {
    super(message)
    this.key = key
  }
}

export function padded(number: number): string {
  return String(number).padStart(10, '0')
}

export function generationId({ epochs, history }: Term, random: string): string {
  return `${String(epochs.at(-1)?.epoch ?? 0).padStart(15, '0')}-${history}-${random}`
}

/** Undefined if `name` is not that of a generation. */
export function epochOfGeneration(name: string): number | undefined {
  return /^\d{15}-[0-9a-f]{32}-[0-9a-f]+$/.test(name) ? Number.parseInt(name, 10) : undefined
}

export function historyOfGeneration(id: string): string {
  return id.split('-')[1] ?? ''
}

export function noteKey(id: string, seq: number): string {
  return `${id}/${padded(seq)}.note`
}

export function isNote(name: string): boolean {
  return /^\d{10}\.note$/.test(name)
}

export function manifestKey(id: string): string {
  return `${id}/manifest`
}

export function groupOf(seq: number): number {
  return Math.floor(seq / groupSize)
}

export function groupFolder(id: string, group: number): string {
  return `${id}/log/${padded(group)}/`
}

export function partsFolder(id: string, seq: number): string {
  return `${id}/parts/${padded(seq)}/`
}

export function pieceKey(id: string, piece: Piece): string {
  const { seq, frameEpoch, after, frames, firstAt, at, checksum } = piece
  const name = [padded(seq), frameEpoch, after, frames, firstAt, at, checksum].join('-')
  return `${groupFolder(id, groupOf(seq))}${name}.log`
}

export function parsePiece(name: string): Piece | undefined {
  if (!/^\d+(-\d+){6}\.log$/.test(name)) return undefined
  const [seq = 0, frameEpoch = 0, after = 0, frames = 0, firstAt = 0, at = 0, checksum = 0] =
    numbersIn(name)
  return { seq, frameEpoch, after, frames, firstAt, at, checksum }
}

export function snapshotKey(id: string, snapshot: Snapshot): string {
  const { seq, epoch, frameEpoch, frames, at, parts } = snapshot
  return `${id}/${[padded(seq), epoch, frameEpoch, frames, at, parts].join('-')}.snapshot`
}

export function parseSnapshot(name: string): Snapshot | undefined {
  if (!/^\d+(-\d+){5}\.snapshot$/.test(name)) return undefined
  const [seq = 0, epoch = 0, frameEpoch = 0, frames = 0, at = 0, parts = 0] = numbersIn(name)
  return { seq, epoch, frameEpoch, frames, at, parts }
}

function numbersIn(name: string): number[] {
  return name.split('-').map((digits) => Number.parseInt(digits, 10))
}

/** Whether a block with this first entry only describes a member's own file. */
export function isFraming(entry: StorageEntry | undefined): boolean {
  return entry?.type === 'link' || entry?.type === 'mark' || entry?.type === 'end'
}

/** The other `part` entries of a log begin with the position 0. */
export function isResults(entry: StorageEntry): entry is Extract<StorageEntry, { type: 'part' }> {
  return entry.type === 'part' && entry.bytes.subarray(0, 6).some((byte) => byte !== 0)
}

export function bodyOfAll(entries: readonly StorageEntry[]): Uint8Array {
  return Buffer.concat(entries.map(bodyOf))
}

export function writeObject(
  { store, crc32c }: ArchivePlace,
  key: string,
  bodies: readonly Uint8Array[],
): Promise<void> {
  const all = [...bodies, bodyOf({ type: 'end', reason: key })]
  const blocks = all.flatMap((body) => [blockHeader(body, crc32c(body)), body])
  return store.put(key, Buffer.concat([storageStart, ...blocks]))
}

/** The blocks in the `bytes` that the store has returned for `key`. Throws `Damage`. */
export function decodeObject(
  { store, crc32c }: ArchivePlace,
  key: string,
  bytes: Uint8Array | undefined,
): readonly FileBlock[] {
  const path = `${store.url}/${key}`
  if (bytes === undefined) throw new Damage(key, `${path} is missing`)
  const reader = storageBlocks(crc32c)
  const blocks: FileBlock[] = []
  reader.push(bytes.subarray(storageStart.length))
  for (let block = reader.next(); block; block = reader.next()) blocks.push({ path, ...block })
  const last = blocks.pop()?.entries[0]
  const hasStart = Buffer.compare(bytes.subarray(0, storageStart.length), storageStart) === 0
  if (!hasStart || last?.type !== 'end' || reader.offset !== bytes.length) {
    throw new Damage(key, `${path} is damaged at offset ${hasStart ? reader.offset : 0}`)
  }
  if (last.reason !== key) throw new Damage(key, `${path} has the contents of another object`)
  return blocks
}

export function writeJson(place: ArchivePlace, key: string, value: Manifest | Note): Promise<void> {
  const bytes = Buffer.from(JSON.stringify(value))
  return writeObject(place, key, [bodyOf({ type: 'part', bytes })])
}

/** Undefined if it is damaged, so that its generation counts as unfinished. */
export async function readNote(place: ArchivePlace, key: string): Promise<Note | undefined> {
  const bytes = await place.store.get(key)
  const entry = attempt(() => decodeObject(place, key, bytes))?.[0]?.entries[0]
  const note = entry?.type === 'part' && attempt(() => JSON.parse(`${Buffer.from(entry.bytes)}`))
  return note?.version === lineageVersion ? note : undefined
}

/** Rejects with `Damage` or `ERR_HOTPAIR_STORAGE_FORMAT`. */
export async function readManifest(place: ArchivePlace, id: string): Promise<Manifest> {
  const key = manifestKey(id)
  const path = `${place.store.url}/${key}`
  const entry = decodeObject(place, key, await place.store.get(key))[0]?.entries[0]
  const manifest = entry?.type === 'part' ? parseVersioned<Manifest>(path, entry.bytes) : undefined
  if (manifest === undefined) throw new Damage(key, `${path} is no manifest`)
  return manifest
}

/** Empty if it has none, as long as only 0.5.0 has written to it. */
export async function readArchiveId(store: ObjectStore): Promise<string> {
  const bytes = await store.get(idKey)
  const id = bytes && attempt(() => JSON.parse(`${Buffer.from(bytes)}`).id)
  return typeof id === 'string' && /^[0-9a-f]{1,64}$/.test(id) ? id : ''
}

/**
 * Makes the archive that of `pair`, unless it has an owner. Rejects if that is another, and otherwise
 * resolves with the contents of `ownerKey`.
 */
export async function claimArchive(store: ObjectStore, pair: string): Promise<Uint8Array> {
  let bytes = await store.get(ownerKey)
  if (bytes === undefined) {
    const owner = { format: 'hotpair archive', version: archiveVersion, pair }
    await store.put(ownerKey, Buffer.from(`${JSON.stringify(owner)}\n`))
    bytes = await store.get(ownerKey)
  }
  const path = `${store.url}/${ownerKey}`
  const owner = bytes && parseVersioned<Pick<Manifest, 'version' | 'pair'>>(path, bytes)
  if (owner) checkPair(store.url, { found: owner.pair, expected: pair })
  if (owner && bytes) return bytes
  const text = `${path} is damaged, or belongs to another program; delete it, or use another URL`
  throw new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', text)
}

export function checkPair(
  url: string,
  { found, expected }: { readonly found: string; readonly expected: string },
): void {
  if (found === expected) return
  const text = `the archive ${url} belongs to the pair ${JSON.stringify(found)}, not ${JSON.stringify(expected)}; each pair needs a URL of its own`
  throw new PairError('ERR_HOTPAIR_STORAGE_FOREIGN', text)
}

function parseVersioned<Value>(path: string, bytes: Uint8Array): Value | undefined {
  const value = attempt(() => JSON.parse(Buffer.from(bytes).toString()))
  if (typeof value?.pair !== 'string' || typeof value.version !== 'number') return undefined
  if (value.version <= archiveVersion) return value
  const text = `${path} has format version ${value.version}, but this release reads only version ${archiveVersion}; upgrade hotpair`
  throw new PairError('ERR_HOTPAIR_STORAGE_FORMAT', text)
}
