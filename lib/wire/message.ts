/**
 * The messages of the data link and their writer. `read-message.ts` has the reader, and
 * docs/PROTOCOL.md#data-link-messages the layouts.
 *
 * A receiver drops messages from a lower epoch. Frame numbers, output numbers and epochs are u48,
 * and timestamps are f64 milliseconds. In message names, `load` is a state transfer, and the field
 * `ask` is the number of the follower's request for one.
 */

import { type ProblemMessages, problemKinds } from '../api/problems.js'
import type { Epoch, HistoryId, Incarnation } from '../util/branded.js'
import { historyToBytes } from './fields.js'
import { isLongMessage, type LongMessage, writeLongMessage } from './long-queries.js'
import { type MixedMessage, writeMixed } from './mixed-version.js'
import type { PacketWriter } from './packet.js'
import { type IndexMessage, isIndexMessage, writeIndexMessage } from './read-index.js'
import { type StorageMessage, writeStorageMessage } from './storage-messages.js'
import { isUpgradeMessage, type UpgradeMessage, writeUpgradeMessage } from './upgrade-messages.js'
import {
  isVerificationMessage,
  type VerificationMessage,
  writeVerificationMessage,
} from './verification.js'

/**
 * Type bytes, from `firstLinkType` on; `storage-messages.ts` has 36 to 40, 46, 47 and 52, and `upgrade-messages.ts`
 * 41 to 45. Append only: a number never changes its meaning.
 */
export const messageType = {
  frame: 16,
  acknowledge: 17,
  progress: 18,
  askLoad: 19,
  beginLoad: 20,
  chunk: 21,
  refuseLoad: 22,
  inSync: 23,
  askResume: 24,
  resume: 25,
  refuseResume: 26,
  forward: 27,
  refuseForward: 28,
  digest: 29,
  handOver: 30,
  beginPages: 31,
  said: 32,
  numbers: 33,
  problems: 34,
  digestSlice: 35,
} as const

/**
 * The messages that a standby's thread may acknowledge past. None of them ends a stream or changes a
 * role. The numbers are `results`, `compare`, `turn`, `ask-index`, `index`, `long-queries`, `long-claim` and `archive`.
 */
export const streamTypes: readonly number[] = [
  messageType.frame,
  messageType.progress,
  messageType.digest,
  messageType.digestSlice,
  messageType.said,
  messageType.problems,
  ...[41, 48, 52, 53, 54, 57, 58, 59],
]

/** The maximum length of an error code or reason, in UTF-8 bytes. */
export const maxReasonBytes = 1_024

/**
 * Frame kinds, indexed by the byte on the wire: an input, an expired timer, or an input that keeps
 * its number but is not processed. Append only.
 */
export const frameKinds = ['input', 'timer', 'skip'] as const
export type FrameKind = (typeof frameKinds)[number]

/** A numbered input or expired timer. The field names are public in the `orphaned` event. */
export interface LoggedFrame {
  readonly frameNo: number
  /** Pair time, in milliseconds since the Unix epoch. */
  readonly stamp: number
  /** `skip` is an input that keeps its number but is not processed. */
  readonly kind: FrameKind
  /** An input's source (empty if it has none), or a timer's name. */
  readonly source: string
  /** An input's sequence number, or a timer's setting number. */
  readonly seq: number
  readonly data: Uint8Array
  /** What the handlers of a service with tables have done with `data` on the primary. */
  readonly outcome?: Uint8Array | undefined
}

/** A frame replicated to the follower. */
export interface FrameMessage extends LoggedFrame {
  readonly type: 'frame'
  readonly epoch: Epoch
  /** A view of the packet. Copy it to keep it. */
  readonly data: Uint8Array
}

/** The follower has all frames up to `frameNo` and all progress messages up to `progressNo`. */
export interface AcknowledgeMessage {
  readonly type: 'acknowledge'
  readonly epoch: Epoch
  readonly frameNo: number
  readonly progressNo: number
}

/** The notice that the primary delivered one output. */
export interface SentNotice {
  readonly channel: number
  readonly number: number
  readonly bytes: number
  /** The CRC-32C of the output. */
  readonly digest: number
}

/**
 * The primary has processed all frames up to `done`, and delivered `sent` since its last report.
 */
export interface ProgressMessage {
  readonly type: 'progress'
  readonly epoch: Epoch
  /** Consecutive from 1 on each link. */
  readonly progressNo: number
  readonly done: number
  readonly sent: readonly SentNotice[]
}

/** The snapshot at `frameNo` follows in chunks, then every frame from `frameNo` + 1. */
export interface BeginLoadMessage {
  readonly type: 'begin-load'
  readonly epoch: Epoch
  readonly history: HistoryId
  readonly frameNo: number
  readonly snapshotBytes: number
  /** The request that this transfer answers. */
  readonly ask: number
}

/** A part of the snapshot, prefixed with its offset, length and checksum. */
export interface ChunkMessage {
  readonly type: 'chunk'
  /** A view of the packet. Copy it to keep it. */
  readonly bytes: Uint8Array
}

/** One step of a pass over a large state. Protocol version 2. */
export interface DigestSlice {
  /** Consecutive from 0 in each pass. */
  readonly index: number
  /** About how many values the step hashes. */
  readonly work: number
}

/** The digest of the state after `frameNo` or, with `slice`, of a pass up to that slice. */
export interface StateDigest {
  readonly frameNo: number
  readonly digest: bigint
  readonly slice?: DigestSlice
}

export type Message =
  | FrameMessage
  | AcknowledgeMessage
  | ProgressMessage
  | VerificationMessage
  | IndexMessage
  | LongMessage
  /**
   * Requests a state transfer. The follower numbers its requests in `ask`, which the replies
   * repeat. `highest` is the highest epoch that it knows of or may have used.
   */
  | { readonly type: 'ask-load'; readonly ask: number; readonly highest: Epoch }
  /**
   * The transfer starts with the pages of a shared region, on a side connection
   * (docs/PROTOCOL.md#shared-state-transfer). `begin-load` follows once they have all arrived.
   */
  | { readonly type: 'begin-pages'; readonly ask: number }
  | BeginLoadMessage
  | ChunkMessage
  /**
   * From the primary: the transfer is refused or abandoned. From the follower: it rejected the
   * snapshot.
   */
  | { readonly type: 'refuse-load'; readonly ask: number; readonly reason: string }
  | { readonly type: 'in-sync'; readonly epoch: Epoch; readonly incarnation: Incarnation }
  /** The standby has all frames of this epoch up to `frameNo`, and asks to continue from there. */
  | {
      readonly type: 'ask-resume'
      readonly epoch: Epoch
      readonly history: HistoryId
      readonly frameNo: number
    }
  /** Frames from `frameNo` + 1 follow, and `progressNo` restarts. */
  | { readonly type: 'resume'; readonly epoch: Epoch; readonly frameNo: number }
  | { readonly type: 'refuse-resume' }
  /** A whole digest is sent before the follower may process its frame, a slice before the next. */
  | ({ readonly type: 'digest'; readonly epoch: Epoch } & StateDigest)
  /** An input that only the follower received. */
  | {
      readonly type: 'forward'
      readonly source: string
      readonly seq: number
      readonly data: Uint8Array
    }
  | {
      readonly type: 'refuse-forward'
      readonly source: string
      readonly seq: number
      readonly code: string
      /** The next `seq` expected from the source, or 0 if the refusal has another cause. */
      readonly expected: number
    }
  /** All current problems of the sender. Protocol version 2. */
  | { readonly type: 'problems'; readonly causes: ProblemMessages }
  | HandOverMessage
  | MixedMessage
  | StorageMessage
  | UpgradeMessage

/** Transfers the primary role in a switchover: the epoch's last message (docs/PROTOCOL.md#switchover). */
export interface HandOverMessage {
  readonly type: 'hand-over'
  /** The epoch that ends. */
  readonly former: Epoch
  /** The epoch in which the receiver becomes primary. */
  readonly epoch: Epoch
  readonly history: HistoryId
  /** The last frame of the former epoch. */
  readonly frameNo: number
  /** The total number of outputs up to that frame, all of them delivered. */
  readonly outputs: number
  /** The latest state transfer request number of the sender, which becomes the standby. */
  readonly ask: number
}

/** @throws RangeError if the message exceeds the writer's limit. */
export function writeMessage(writer: PacketWriter, message: Message): void {
  switch (message.type) {
    case 'frame':
      writeFrame(writer, message.epoch, message)
      return
    case 'acknowledge':
      writer.begin(messageType.acknowledge).u48(message.epoch)
      writer.u48(message.frameNo).u48(message.progressNo).end()
      return
    case 'progress':
      writeProgress(writer, message)
      return
    case 'ask-load':
      writer.begin(messageType.askLoad).u48(message.ask).u48(message.highest).end()
      return
    case 'begin-pages':
      writer.begin(messageType.beginPages).u48(message.ask).end()
      return
    case 'begin-load':
      writer.begin(messageType.beginLoad).u48(message.epoch).raw(historyToBytes(message.history))
      writer.u48(message.frameNo).u48(message.snapshotBytes).u48(message.ask).end()
      return
    case 'chunk':
      writer.begin(messageType.chunk).raw(message.bytes).end()
      return
    case 'refuse-load':
      writer.begin(messageType.refuseLoad).u48(message.ask).string(truncate(message.reason)).end()
      return
    case 'in-sync':
      writer.begin(messageType.inSync).u48(message.epoch).u64(message.incarnation).end()
      return
    case 'ask-resume':
      writer.begin(messageType.askResume).u48(message.epoch)
      writer.raw(historyToBytes(message.history)).u48(message.frameNo).end()
      return
    case 'resume':
      writer.begin(messageType.resume).u48(message.epoch).u48(message.frameNo).end()
      return
    case 'refuse-resume':
      writer.begin(messageType.refuseResume).end()
      return
    case 'digest':
      writer.begin(message.slice ? messageType.digestSlice : messageType.digest).u48(message.epoch)
      writeDigest(writer, message).end()
      return
    case 'forward':
      writer.begin(messageType.forward).string(message.source).u48(message.seq)
      writer.raw(message.data).end()
      return
    case 'hand-over':
      writer.begin(messageType.handOver).u48(message.former).u48(message.epoch)
      writer.raw(historyToBytes(message.history)).u48(message.frameNo)
      writer.u48(message.outputs).u48(message.ask).end()
      return
    case 'refuse-forward':
      writer.begin(messageType.refuseForward).string(message.source).u48(message.seq)
      writer.string(message.code).u48(message.expected).end()
      return
    case 'problems':
      return writeProblems(writer, message.causes)
    case 'said':
    case 'numbers':
      writer.begin(messageType[message.type])
      writeMixed(writer, message)
      return void writer.end()
    default:
      if (isIndexMessage(message)) return writeIndexMessage(writer, message)
      if (isLongMessage(message)) return writeLongMessage(writer, message)
      if (isVerificationMessage(message)) return writeVerificationMessage(writer, message)
      if (isUpgradeMessage(message)) writeUpgradeMessage(writer, message)
      else writeStorageMessage(writer, message)
  }
}

/** Writes a frame without allocating a message object, since it runs for every input. */
export function writeFrame(
  writer: PacketWriter,
  epoch: Epoch,
  frame: Omit<FrameMessage, 'type' | 'epoch'>,
): void {
  writer.begin(messageType.frame).u48(epoch).u48(frame.frameNo).f64(frame.stamp)
  writeFrameContent(writer.u8(kindByteOf(frame)), frame)
}

type FrameContent = Omit<LoggedFrame, 'frameNo' | 'stamp'>

/** In the byte of a frame's kind: an outcome precedes the data. */
export const outcomeBit = 0x80

export function kindByteOf({ kind, outcome }: FrameContent): number {
  return frameKinds.indexOf(kind) | (outcome ? outcomeBit : 0)
}

/** Ends a frame, on the link or in a log. */
export function writeFrameContent(writer: PacketWriter, frame: FrameContent): void {
  writer.string(frame.source).u48(frame.seq)
  if (frame.outcome) writer.bytes(frame.outcome)
  writer.raw(frame.data).end()
}

export function writeDigest(
  writer: PacketWriter,
  { frameNo, digest, slice }: StateDigest,
): PacketWriter {
  writer.u48(frameNo).u64(digest)
  return slice ? writer.u32(slice.index).u32(slice.work) : writer
}

function writeProgress(writer: PacketWriter, message: ProgressMessage): void {
  writer.begin(messageType.progress).u48(message.epoch).u48(message.progressNo).u48(message.done)
  writer.u32(message.sent.length)
  for (const { channel, number, bytes, digest } of message.sent) {
    writer.u16(channel).u48(number).u32(bytes).u32(digest)
  }
  writer.end()
}

function writeProblems(writer: PacketWriter, causes: ProblemMessages): void {
  const present = problemKinds.filter((kind) => causes[kind] !== undefined)
  writer.begin(messageType.problems).u8(present.length)
  for (const kind of present) writer.string(kind).string(truncate(String(causes[kind])))
  writer.end()
}

// A UTF-16 code unit takes at most 3 bytes in UTF-8, so the result is within the limit.
function truncate(reason: string): string {
  return reason.slice(0, maxReasonBytes / 4)
}
