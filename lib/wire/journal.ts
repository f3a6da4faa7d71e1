/**
 * The entries of a journal, what a member has written down of the frames that it processed and of
 * what came of them: what they are and how they are written. `read-journal.ts` reads them.
 *
 *     file   8 bytes magic │ u32 version │ blocks
 *     block  u32 length │ u32 CRC-32C of the body │ body: packets (`packet.ts`), one an entry
 *
 * The first entry is the head. A stretch begins with a state, whose image follows in parts, and
 * goes on frame by frame; outputs are listed in their order, some frames behind the one that
 * produced them. Fields stand in the order of the interfaces below. Pure: values to bytes.
 */

import type { HistoryId, Incarnation, MemberId } from '../util/branded.js'
import { type FrameKind, frameKinds, type SentNotice } from './message.js'
import type { PacketWriter } from './packet.js'
import { historyToBytes } from './presence.js'

/** Raised when an older reader would misunderstand. */
const version = 1

/** What every journal of this version begins with. */
export const journalStart: Uint8Array = Buffer.concat([
  Buffer.from('hotpairj'),
  Uint8Array.of(version, 0, 0, 0),
])

/** Whose journal it is, and the versions and bounds by which that member processed. */
export interface JournalHead {
  readonly type: 'head'
  readonly pair: string
  readonly member: MemberId
  readonly incarnation: Incarnation
  /** When the file was begun, by the wall clock of its host: milliseconds since the epoch. */
  readonly begunAt: number
  /** As the members compare them at the handshake. */
  readonly settings: Readonly<Record<string, string>>
}

/**
 * What is known of the state in which a stretch begins: its image follows in parts; it is what
 * `init()` makes; or it came from elsewhere and was not written down.
 */
export const beginnings = ['image', 'init', 'unknown'] as const
export type SegmentCause = (typeof beginnings)[number]

/** A stretch begins: the next frame is `frameNo` + 1, or a later one. */
export interface JournalBegin {
  readonly type: 'begin'
  readonly state: SegmentCause
  readonly history: HistoryId
  readonly frameNo: number
  /** In parts behind this entry. */
  readonly imageBytes: number
}

/** A frame as it was processed. */
export interface JournalFrame {
  readonly frameNo: number
  /** Pair time in milliseconds since the epoch. */
  readonly stamp: number
  readonly kind: FrameKind
  readonly source: string
  readonly seq: number
  readonly data: Uint8Array
}

/** What came of it at once. */
export interface FrameOutcome {
  /** It kept its number and was not processed. */
  readonly isSkipped: boolean
  /** How many outputs it has produced: they are listed later. */
  readonly outputCount: number
  /** The code of what went wrong; empty: nothing did. */
  readonly fault: string
}

/** One output that was produced. */
export interface JournalOutput extends SentNotice {
  readonly frameNo: number
}

export type JournalEntry =
  | JournalHead
  | JournalBegin
  | { readonly type: 'part'; readonly bytes: Uint8Array }
  /** The state goes on under another history, and each channel behind the number that it has. */
  | {
      readonly type: 'rename'
      readonly history: HistoryId
      readonly channels: readonly { readonly name: string; readonly number: number }[]
    }
  | ({ readonly type: 'frame' } & JournalFrame & FrameOutcome)
  /** The name of a channel, before its first output of a stretch. */
  | { readonly type: 'channel'; readonly index: number; readonly name: string }
  | { readonly type: 'outputs'; readonly outputs: readonly JournalOutput[] }
  /** Of the state and the timers after that frame. */
  | { readonly type: 'digest'; readonly frameNo: number; readonly digest: bigint }
  /** Nothing more was written, and why; empty: the member was closed. */
  | { readonly type: 'end'; readonly reason: string }

/** The longest entry that its length can tell. */
export const entryBytes = 0xffff_ffff

/** Type bytes. Appended only. */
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
} as const

/** By the byte on disk. */
export const members: readonly MemberId[] = ['a', 'b']

/** Puts one entry into `to`. */
export function writeEntry(to: PacketWriter, entry: JournalEntry): void {
  to.begin(entryType[entry.type])
  switch (entry.type) {
    case 'head':
      writeHead(to, entry)
      break
    case 'begin':
      to.u8(beginnings.indexOf(entry.state)).raw(historyToBytes(entry.history))
      to.u48(entry.frameNo).u48(entry.imageBytes)
      break
    case 'part':
      to.raw(entry.bytes)
      break
    case 'rename':
      to.raw(historyToBytes(entry.history)).u16(entry.channels.length)
      for (const { name, number } of entry.channels) to.string(name).u48(number)
      break
    case 'frame':
      writeFields(to, entry, entry)
      break
    case 'channel':
      to.u16(entry.index).string(entry.name)
      break
    case 'outputs':
      to.u32(entry.outputs.length)
      for (const { frameNo, channel, number, bytes, digest } of entry.outputs)
        to.u48(frameNo).u16(channel).u48(number).u32(bytes).u32(digest)
      break
    case 'digest':
      to.u48(entry.frameNo).u64(entry.digest)
      break
    case 'end':
      to.string(entry.reason)
      break
  }
  to.end()
}

/** A frame, without an object around it: this is done for every input. */
export function writeJournalFrame(
  to: PacketWriter,
  frame: JournalFrame,
  outcome: FrameOutcome,
): void {
  to.begin(entryType.frame)
  writeFields(to, frame, outcome)
  to.end()
}

function writeFields(to: PacketWriter, frame: JournalFrame, outcome: FrameOutcome): void {
  to.u48(frame.frameNo).f64(frame.stamp).u8(frameKinds.indexOf(frame.kind))
  to.u8(outcome.isSkipped ? 1 : 0)
  to.u32(outcome.outputCount).string(outcome.fault)
  to.string(frame.source).u48(frame.seq).raw(frame.data)
}

function writeHead(to: PacketWriter, head: JournalHead): void {
  to.string(head.pair).u8(members.indexOf(head.member))
  to.u64(head.incarnation).f64(head.begunAt)
  const settings = Object.entries(head.settings)
  to.u16(settings.length)
  for (const [key, value] of settings) to.string(key).string(value)
}

/** Bytes before the body of each block. */
export const blockHeaderBytes = 8

/** What stands before a block: `digest` is the CRC-32C of its body. */
export function blockHeader(body: Uint8Array, digest: number): Uint8Array {
  const header = Buffer.alloc(blockHeaderBytes)
  header.writeUInt32LE(body.length, 0)
  header.writeUInt32LE(digest, 4)
  return header
}
