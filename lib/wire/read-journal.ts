/**
 * Reads a journal: bytes to entries, as far as they are whole.
 *
 * A journal may end anywhere, for its writer was killed or the power was cut, and what lies behind
 * its end may be anything. So a block is taken only when its checksum is right, and all that comes
 * behind one that is not is nothing. Whoever reads files hands in what it has of them. Pure.
 */

import { type HistoryId, incarnationOf } from '../util/branded.js'
import { BodyReader } from './body.js'
import { crc32c } from './crc32c.js'
import {
  beginnings,
  blockHeaderBytes,
  entryType,
  type JournalEntry,
  type JournalOutput,
  journalStart,
  members,
} from './journal.js'
import { sourceNameBytes } from './limits.js'
import { frameKinds } from './message.js'
import { PacketDecoder } from './packet.js'
import { historyFromBytes } from './presence.js'

/** Longest name or sentence, in bytes: a value of the settings, a reason. */
const textBytes = 0xffff

/** Part of a file: `length` bytes from `at` on, or as many as there are. Never written again. */
export type ReadAt = (at: number, length: number) => Uint8Array

/** Why a file that begins with `start` cannot be read, in words; undefined: it can. */
export function refusalOf(start: Uint8Array): string | undefined {
  const magic = journalStart.length - 4
  if (!areSame(start.subarray(0, magic), journalStart.subarray(0, magic)))
    return 'it is no journal of hotpair'
  if (areSame(start, journalStart)) return undefined
  const [found, known] = [start, journalStart].map((bytes) =>
    new BodyReader().of(bytes.subarray(magic)).u32(),
  )
  return `it has version ${found} of its layout, known is ${known}`
}

/**
 * The entries of a file whose start is right, block by block. Returns where the last whole block
 * ends: what lies behind it is torn, damaged or not understood.
 */
export function* entriesOf(read: ReadAt): Generator<JournalEntry, number> {
  let at = journalStart.length
  for (;;) {
    const header = reader.of(read(at, blockHeaderBytes))
    const length = header.u32()
    const digest = header.u32()
    if (!header.isSound) return at
    const body = read(at + blockHeaderBytes, length)
    if (body.length < length || crc32c(body) !== digest) return at
    const entries = readEntries(body)
    if (entries === undefined) return at
    at += blockHeaderBytes + length
    yield* entries
  }
}

/** Undefined when one of them is not understood, or there is none: a disk may leave zeros. */
function readEntries(body: Uint8Array): readonly JournalEntry[] | undefined {
  const entries: (JournalEntry | undefined)[] = []
  const decoder = new PacketDecoder(body.length)
  const fault = decoder.push(body, (packet) => entries.push(readEntry(packet)))
  if (fault !== undefined || decoder.heldBytes > 0) return undefined
  const known = entries.filter((entry) => entry !== undefined)
  return known.length > 0 && known.length === entries.length ? known : undefined
}

function areSame(one: Uint8Array, other: Uint8Array): boolean {
  return Buffer.compare(one, other) === 0
}

const reader = new BodyReader()

function readEntry(packet: Uint8Array): JournalEntry | undefined {
  const from = reader.of(packet)
  const entry = readFields(from.u8(), from)
  return entry !== undefined && from.isComplete ? entry : undefined
}

function readFields(type: number, from: BodyReader): JournalEntry | undefined {
  switch (type) {
    case entryType.head:
      return readHead(from)
    case entryType.begin:
      return readBegin(from)
    case entryType.part:
      return { type: 'part', bytes: from.rest() }
    case entryType.rename:
      return readRename(from)
    case entryType.frame:
      return readFrame(from)
    case entryType.channel:
      return { type: 'channel', index: from.u16(), name: from.string(textBytes) }
    case entryType.outputs:
      return readOutputs(from)
    case entryType.digest:
      return { type: 'digest', frameNo: from.u48(), digest: from.u64() }
    case entryType.end:
      return { type: 'end', reason: from.string(textBytes) }
    default:
      return undefined
  }
}

function readHead(from: BodyReader): JournalEntry | undefined {
  const pair = from.string(textBytes)
  const member = members[from.u8()]
  const incarnation = from.u64()
  const begunAt = from.f64()
  const count = from.u16()
  const settings: [string, string][] = []
  for (let index = 0; index < count && from.isSound; index += 1)
    settings.push([from.string(textBytes), from.string(textBytes)])
  if (member === undefined || incarnation === 0n) return undefined
  const who = { pair, member, incarnation: incarnationOf(incarnation) }
  return { type: 'head', ...who, begunAt, settings: Object.fromEntries(settings) }
}

function readBegin(from: BodyReader): JournalEntry | undefined {
  const state = beginnings[from.u8()]
  const history = readHistory(from)
  const frameNo = from.u48()
  const imageBytes = from.u48()
  if (state === undefined || history === undefined) return undefined
  return { type: 'begin', state, history, frameNo, imageBytes }
}

function readRename(from: BodyReader): JournalEntry | undefined {
  const history = readHistory(from)
  const count = from.u16()
  const channels: { name: string; number: number }[] = []
  for (let index = 0; index < count && from.isSound; index += 1)
    channels.push({ name: from.string(textBytes), number: from.u48() })
  return history && { type: 'rename', history, channels }
}

function readFrame(from: BodyReader): JournalEntry | undefined {
  const frameNo = from.u48()
  const stamp = from.f64()
  const kind = frameKinds[from.u8()]
  const skipped = from.u8()
  const outputCount = from.u32()
  const fault = from.string(textBytes)
  const source = from.string(sourceNameBytes)
  const seq = from.u48()
  const data = from.rest()
  if (kind === undefined || skipped > 1) return undefined
  const outcome = { isSkipped: skipped === 1, outputCount, fault }
  return { type: 'frame', frameNo, stamp, kind, ...outcome, source, seq, data }
}

function readOutputs(from: BodyReader): JournalEntry {
  const count = from.u32()
  const outputs: JournalOutput[] = []
  for (let index = 0; index < count && from.isSound; index += 1) {
    const place = { frameNo: from.u48(), channel: from.u16(), number: from.u48() }
    outputs.push({ ...place, bytes: from.u32(), digest: from.u32() })
  }
  return { type: 'outputs', outputs }
}

function readHistory(from: BodyReader): HistoryId | undefined {
  const bytes = from.raw(16)
  return bytes.length === 16 ? historyFromBytes(bytes) : undefined
}
