/**
 * The format of the files in a storage folder (docs/PROTOCOL.md#storage-format). They have the blocks of a
 * journal (`journal.ts`) and its `head`, `begin`, `part` and `end` entries, under another magic.
 *
 * A journal records a frame after processing it, with its results. Storage must have it before it is
 * acknowledged, so it has an entry without results, and others for what happens between frames.
 */

import type { HistoryId } from '../util/branded.js'
import { BodyReader } from './body.js'
import { bitsOf, historyToBytes, readHistory } from './fields.js'
import { blockHeaderBytes, type JournalEntry, writeEntry } from './journal.js'
import { maxSourceNameBytes } from './limits.js'
import type { LoggedFrame } from './message.js'
import { frameKinds, kindByteOf, outcomeBit, writeFrameContent } from './message.js'
import type { PacketWriter } from './packet.js'
import { BlockReader, readJournalEntry } from './read-journal.js'

/** Increment this when an older reader would misread the format. */
export const storageVersion = 1

const magic = Buffer.from('hotpairs')

/** The magic and version at the start of every file. */
export const storageStart: Uint8Array = Buffer.concat([
  magic,
  Uint8Array.of(storageVersion, 0, 0, 0),
])

/** The version of a file that starts with `bytes`; undefined if it lacks the magic. */
export function storageVersionOf(bytes: Uint8Array): number | undefined {
  const start = Buffer.from(bytes.subarray(0, storageStart.length))
  const hasMagic = start.length === storageStart.length && start.indexOf(magic) === 0
  return hasMagic ? start.readUInt32LE(magic.length) : undefined
}

/** A point in a log. */
export interface LogPosition {
  readonly epoch: number
  /** The epoch of the last frame. */
  readonly frameEpoch: number
  /** The number of frames since `init()`. */
  readonly frames: number
}

/** What a log claims about the pair; see `RecoveredState`. */
export interface LogFlags {
  readonly isSolo: boolean
  readonly isComplete: boolean
  /** The member was closed, so the log also has every delivery that was confirmed. */
  readonly isClosed: boolean
  /** The member was a standby, or a primary that had committed every frame. */
  readonly areAccepted?: boolean
  /** The member followed other code and was not in sync, so its last results may differ. */
  readonly isUnmatched?: boolean
  /** No output of a frame since the last uncompared start has begun, because it awaits a new series. */
  readonly isWithholding?: boolean
  /** Set with `isUnmatched` if the log may have answered calls that the primary's disk lacks. */
  readonly hasDiverged?: boolean
}

/** Ends each write, in a block of its own. */
export interface MarkEntry extends LogPosition, LogFlags {
  readonly type: 'mark'
  /** The offset of its own block. */
  readonly at: number
  /** The file was on the disk up to here before this write began. */
  readonly syncedBytes: number
  /** Every frame up to here had run to its end before this write began. */
  readonly isProcessed?: boolean
}

/** Follows the head of a log, with the position at which that begins. */
export interface LinkEntry extends LogPosition {
  readonly type: 'link'
  /** Where the previous log ends; 0 if the state was replaced in between. */
  readonly previousBytes: number
}

export interface InputEntry extends Omit<LoggedFrame, 'frameNo'> {
  readonly type: 'input'
  /** The number of frames since `init()`, including this one. */
  readonly position: number
  /** It came from a primary of another version, whose timer settings differ. */
  readonly isMixed: boolean
}

/** A channel's last delivered output, with its CRC-32C or 0. */
export interface SentMark {
  readonly channel: number
  readonly number: number
  readonly digest: number
}

/**
 * Output numbers change. With `history` and `series`, the pending outputs are numbered from 1 under
 * a new history or only a new series. With `adopt`, each channel continues after the given number.
 * With `split`, a series begins in each channel after the given number, and earlier outputs keep theirs.
 */
export interface RenumberEntry {
  readonly type: 'renumber'
  readonly kind: (typeof renumberKinds)[number]
  readonly id: HistoryId
  readonly channels: readonly { readonly name: string; readonly sent: number }[]
}

export type StorageEntry =
  | JournalEntry
  | LinkEntry
  | InputEntry
  | { readonly type: 'epoch'; readonly epoch: number }
  | { readonly type: 'sent'; readonly epoch: number; readonly marks: readonly SentMark[] }
  | RenumberEntry
  | MarkEntry
  /** Bytes of a shared state. Those of no entry are zero. */
  | { readonly type: 'pages'; readonly offset: number; readonly bytes: Uint8Array }
  /** A page of a service's tables. */
  | { readonly type: 'rows'; readonly bytes: Uint8Array }

const renumberKinds = ['history', 'series', 'adopt', 'split'] as const

/** Type bytes, clear of the journal's. Append only. */
const entryType = {
  link: 32,
  input: 33,
  epoch: 34,
  sent: 35,
  renumber: 36,
  mark: 37,
  pages: 38,
  rows: 39,
}

export function writeStorageEntry(writer: PacketWriter, entry: StorageEntry): void {
  switch (entry.type) {
    case 'input':
      return writeInput(writer, entry, entry.position, entry.isMixed)
    case 'link':
      writePosition(writer.begin(entryType.link), entry).u48(entry.previousBytes)
      break
    case 'epoch':
      writer.begin(entryType.epoch).u48(entry.epoch)
      break
    case 'sent':
      writer.begin(entryType.sent).u48(entry.epoch).u16(entry.marks.length)
      for (const { channel, number, digest } of entry.marks) {
        writer.u16(channel).u48(number).u32(digest)
      }
      break
    case 'renumber':
      writer.begin(entryType.renumber).u8(renumberKinds.indexOf(entry.kind))
      writer.raw(historyToBytes(entry.id)).u16(entry.channels.length)
      for (const { name, sent } of entry.channels) writer.string(name).u48(sent)
      break
    case 'mark':
      writePosition(writer.begin(entryType.mark), entry).u48(entry.at).u48(entry.syncedBytes)
      writer.u8(flagBitsOf(entry))
      break
    case 'pages':
      writer.begin(entryType.pages).u48(entry.offset).raw(entry.bytes)
      break
    case 'rows':
      writer.begin(entryType.rows).raw(entry.bytes)
      break
    default:
      return writeEntry(writer, entry)
  }
  writer.end()
}

/** Writes an `input` entry without allocating an entry object, since it runs for every frame. */
export function writeInput(
  writer: PacketWriter,
  frame: Omit<LoggedFrame, 'frameNo'>,
  position: number,
  isMixed: boolean,
): void {
  writer.begin(entryType.input).u48(position).f64(frame.stamp)
  writeFrameContent(writer.u8(kindByteOf(frame)).u8(Number(isMixed)), frame)
}

/** The length and the type of an entry. */
export const entryHeadBytes = 5

/** Makes a `rows` entry of the page that follows `entryHeadBytes` in `buffer`, without a copy. */
export function rowsEntryIn(buffer: Buffer, pageBytes: number): Uint8Array {
  buffer.writeUInt8(entryType.rows, buffer.writeUInt32LE(1 + pageBytes))
  return buffer.subarray(0, entryHeadBytes + pageBytes)
}

/**
 * The digests of the results of consecutive frames, from the position `first` on. They are stored in
 * a `part` entry outside a snapshot, which release 0.2.0 ignores.
 *
 *     u48 first │ u16 count │ count × (u8 length │ length × u32 digest)
 */
export function encodeResults(first: number, frames: readonly (readonly number[])[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(frames.reduce((sum, { length }) => sum + 1 + 4 * length, 8))
  let at = bytes.writeUInt16LE(frames.length, bytes.writeUIntLE(first, 0, 6))
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  for (const digests of frames) {
    bytes[at++] = digests.length
    for (let index = 0; index < digests.length; index += 1, at += 4)
      view.setUint32(at, digests[index] as number, true)
  }
  return bytes
}

export function decodeResults(bytes: Uint8Array): { first: number; frames: number[][] } {
  const reader = new BodyReader().of(bytes)
  const first = reader.u48()
  const readFrame = () => reader.list(reader.u8(), () => reader.u32())
  return { first, frames: reader.list(reader.u16(), readFrame) }
}

function flagBitsOf(mark: MarkEntry): number {
  const { isSolo, isComplete, isClosed, areAccepted, isProcessed, isUnmatched } = mark
  const flags = [isSolo, isComplete, isClosed, areAccepted, isProcessed, isUnmatched]
  return bitsOf([...flags, mark.isWithholding, mark.hasDiverged])
}

function writePosition(writer: PacketWriter, position: LogPosition): PacketWriter {
  return writer.u48(position.epoch).u48(position.frameEpoch).u48(position.frames)
}

/** A reader for the blocks of a storage file from `offset` on. */
export function storageBlocks(
  crc32c: (data: Uint8Array) => number,
  offset: number = storageStart.length,
): BlockReader<StorageEntry> {
  return new BlockReader(readStorageEntry, crc32c, offset)
}

function readStorageEntry(type: number, reader: BodyReader): StorageEntry | undefined {
  switch (type) {
    case entryType.input:
      return readInput(reader)
    case entryType.link:
      return { type: 'link', ...readPosition(reader), previousBytes: reader.u48() }
    case entryType.epoch:
      return { type: 'epoch', epoch: reader.u48() }
    case entryType.sent: {
      const epoch = reader.u48()
      const read = () => ({ channel: reader.u16(), number: reader.u48(), digest: reader.u32() })
      return { type: 'sent', epoch, marks: Array.from({ length: reader.u16() }, read) }
    }
    case entryType.renumber:
      return readRenumber(reader)
    case entryType.mark:
      return readMark(reader)
    case entryType.pages:
      return { type: 'pages', offset: reader.u48(), bytes: reader.rest() }
    case entryType.rows:
      return { type: 'rows', bytes: reader.rest() }
    default:
      return readJournalEntry(type, reader)
  }
}

function readPosition(reader: BodyReader): LogPosition {
  return { epoch: reader.u48(), frameEpoch: reader.u48(), frames: reader.u48() }
}

function readInput(reader: BodyReader): InputEntry | undefined {
  const position = reader.u48()
  const stamp = reader.f64()
  const kindByte = reader.u8()
  const kind = frameKinds[kindByte & ~outcomeBit]
  const isMixed = reader.u8() === 1
  const source = reader.string(maxSourceNameBytes)
  const seq = reader.u48()
  const outcome = kindByte & outcomeBit ? reader.raw(reader.u32()) : undefined
  const data = reader.rest()
  if (kind === undefined) return undefined
  if (outcome) return { type: 'input', position, stamp, kind, isMixed, source, seq, data, outcome }
  return { type: 'input', position, stamp, kind, isMixed, source, seq, data }
}

function readRenumber(reader: BodyReader): RenumberEntry | undefined {
  const kind = renumberKinds[reader.u8()]
  const id = readHistory(reader)
  const read = () => ({ name: reader.string(0xffff), sent: reader.u48() })
  const channels = Array.from({ length: reader.u16() }, read)
  return kind && id && { type: 'renumber', kind, id, channels }
}

function readMark(reader: BodyReader): MarkEntry {
  const place = { ...readPosition(reader), at: reader.u48(), syncedBytes: reader.u48() }
  const flags = reader.u8()
  const has = (bit: number) => (flags & bit) > 0
  const claims = { isSolo: has(1), isComplete: has(2), isClosed: has(4) }
  return {
    type: 'mark',
    ...place,
    ...claims,
    ...(has(8) && { areAccepted: true }),
    ...(has(32) && { isUnmatched: true }),
    ...(has(64) && { isWithholding: true }),
    ...(has(128) && { hasDiverged: true }),
    ...(has(16) && { isProcessed: true }),
  }
}

/** The body of a mark's block starts with the length and type of its entry. */
const markStart = Uint8Array.of(32, 0, 0, 0, entryType.mark)
const markBlockBytes = blockHeaderBytes + 4 + 32

/**
 * Finds the last intact mark in `bytes`, which are at `offset` in their file. It needs no intact
 * block before it.
 */
export function findLastMark(
  bytes: Uint8Array,
  offset: number,
  crc32c: (data: Uint8Array) => number,
): MarkEntry | undefined {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  let found = buffer.lastIndexOf(markStart)
  for (; found >= blockHeaderBytes; found = buffer.lastIndexOf(markStart, found - 1)) {
    const at = found - blockHeaderBytes
    const blocks = storageBlocks(crc32c)
    blocks.push(bytes.subarray(at, at + markBlockBytes))
    const [entry] = blocks.next()?.entries ?? []
    // An input may contain a copy of a mark, but hardly with its own offset.
    if (entry?.type === 'mark' && entry.at === offset + at) return entry
  }
  return undefined
}
