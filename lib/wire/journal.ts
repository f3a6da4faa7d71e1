/**
 * The journal format and its writer. A journal records the frames that a member processed and their
 * results. `read-journal.ts` has the reader.
 *
 *     file   8 bytes magic │ u32 version │ blocks
 *     block  u32 length │ u32 CRC-32C of the body │ body: one packet (`packet.ts`) per entry
 *
 * The first entry is the head. Each segment starts with a `begin` entry and the parts of its
 * snapshot, and continues frame by frame. Outputs are listed in order, a few frames after the one
 * that produced them. `writeEntry` defines the order of the fields.
 */

import type { HistoryId, Incarnation, MemberId } from '../util/branded.js'
import { historyToBytes, members } from './fields.js'
import type { LoggedFrame } from './message.js'
import { frameKinds, type SentNotice, type StateDigest, writeDigest } from './message.js'
import type { PacketWriter } from './packet.js'

/** Increment this when an older reader would misread the format. */
const version = 1

/** The magic and version at the start of every journal file. */
export const journalStart: Uint8Array = Buffer.concat([
  Buffer.from('hotpairj'),
  Uint8Array.of(version, 0, 0, 0),
])

/** Identifies the member, and the versions and limits that it ran with. */
export interface JournalHead {
  readonly type: 'head'
  readonly pair: string
  readonly member: MemberId
  readonly incarnation: Incarnation
  /** When the file was created, in Unix milliseconds on the member's wall clock. */
  readonly begunAt: number
  /** The settings of the member's hello. */
  readonly settings: Readonly<Record<string, string>>
}

/**
 * The initial state of a segment, indexed by the byte on disk. `image`: a snapshot follows in
 * parts. `init`: the result of `init()`. `unknown`: the state was not recorded.
 */
export const segmentCauses = ['image', 'init', 'unknown'] as const
export type SegmentCause = (typeof segmentCauses)[number]

/** Starts a segment. Its first frame is `frameNo` + 1 or later. */
export interface JournalBegin {
  readonly type: 'begin'
  readonly state: SegmentCause
  readonly history: HistoryId
  readonly frameNo: number
  /** The size of the snapshot in the `part` entries that follow. */
  readonly snapshotBytes: number
}

/** The immediate result of processing a frame. */
export interface FrameOutcome {
  /** The frame kept its number, but `process` was not called. */
  readonly isSkipped: boolean
  /** The outputs themselves follow in a later `outputs` entry. */
  readonly outputCount: number
  /** The error code, or empty if processing succeeded. */
  readonly fault: string
}

export interface JournalOutput extends SentNotice {
  readonly frameNo: number
}

export type JournalEntry =
  | JournalHead
  | JournalBegin
  | { readonly type: 'part'; readonly bytes: Uint8Array }
  /** The state continues in another history, and each channel after the given output number. */
  | {
      readonly type: 'rename'
      readonly history: HistoryId
      readonly channels: readonly { readonly name: string; readonly number: number }[]
    }
  | ({ readonly type: 'frame' } & LoggedFrame & FrameOutcome)
  /** Names a channel before its first output in a segment. */
  | { readonly type: 'channel'; readonly index: number; readonly name: string }
  | { readonly type: 'outputs'; readonly outputs: readonly JournalOutput[] }
  | ({ readonly type: 'digest' } & StateDigest)
  /** Why recording stopped. The reason is empty if the member was closed. */
  | { readonly type: 'end'; readonly reason: string }

/** The largest entry that the u32 length can describe. */
export const maxEntryBytes = 0xffff_ffff

/** Type bytes. Append only. */
export const entryType = {
  head: 1,
  begin: 2,
  part: 3,
  rename: 4,
  frame: 5,
  channel: 6,
  outputs: 7,
  digest: 8,
  end: 9,
  digestSlice: 10,
} as const

export function writeEntry(writer: PacketWriter, entry: JournalEntry): void {
  writer.begin(entryType['slice' in entry ? 'digestSlice' : entry.type])
  switch (entry.type) {
    case 'head':
      writeHead(writer, entry)
      break
    case 'begin':
      writer.u8(segmentCauses.indexOf(entry.state)).raw(historyToBytes(entry.history))
      writer.u48(entry.frameNo).u48(entry.snapshotBytes)
      break
    case 'part':
      writer.raw(entry.bytes)
      break
    case 'rename':
      writer.raw(historyToBytes(entry.history)).u16(entry.channels.length)
      for (const { name, number } of entry.channels) writer.string(name).u48(number)
      break
    case 'frame':
      writeFrameFields(writer, entry, entry)
      break
    case 'channel':
      writer.u16(entry.index).string(entry.name)
      break
    case 'outputs':
      writer.u32(entry.outputs.length)
      for (const { frameNo, channel, number, bytes, digest } of entry.outputs)
        writer.u48(frameNo).u16(channel).u48(number).u32(bytes).u32(digest)
      break
    case 'digest':
      writeDigest(writer, entry)
      break
    case 'end':
      writer.string(entry.reason)
      break
  }
  writer.end()
}

/** Writes a `frame` entry without allocating an entry object, since it runs for every input. */
export function writeJournalFrame(
  writer: PacketWriter,
  frame: LoggedFrame,
  outcome: FrameOutcome,
): void {
  writer.begin(entryType.frame)
  writeFrameFields(writer, frame, outcome)
  writer.end()
}

function writeFrameFields(writer: PacketWriter, frame: LoggedFrame, outcome: FrameOutcome): void {
  writer.u48(frame.frameNo).f64(frame.stamp).u8(frameKinds.indexOf(frame.kind))
  writer.u8(outcome.isSkipped ? 1 : 0)
  writer.u32(outcome.outputCount).string(outcome.fault)
  writer.string(frame.source).u48(frame.seq).raw(frame.data)
}

function writeHead(writer: PacketWriter, head: JournalHead): void {
  writer.string(head.pair).u8(members.indexOf(head.member))
  writer.u64(head.incarnation).f64(head.begunAt)
  const settings = Object.entries(head.settings)
  writer.u16(settings.length)
  for (const [key, value] of settings) writer.string(key).string(value)
}

export const blockHeaderBytes = 8

/** `digest` is the CRC-32C of `body`. */
export function blockHeader(body: Uint8Array, digest: number): Uint8Array {
  const header = Buffer.alloc(blockHeaderBytes)
  header.writeUInt32LE(body.length, 0)
  header.writeUInt32LE(digest, 4)
  return header
}
