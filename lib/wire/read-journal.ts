/**
 * Decodes a journal up to its last intact block.
 *
 * A crash or power failure may end a journal anywhere and leave arbitrary bytes behind. Reading
 * therefore stops at the first block with a wrong checksum. The caller supplies the I/O.
 */

import { incarnationOf } from '../util/branded.js'
import { BodyReader } from './body.js'
import { crc32c } from './crc32c.js'
import { members, readHistory } from './fields.js'
import {
  blockHeaderBytes,
  entryType,
  type JournalEntry,
  type JournalOutput,
  journalStart,
  segmentCauses,
} from './journal.js'
import { maxSourceNameBytes } from './limits.js'
import { frameKinds } from './message.js'
import { PacketDecoder } from './packet.js'
import { readDigest } from './read-message.js'

/** Strings are limited only by their u16 length. */
const maxTextBytes = 0xffff

const readBytes = 262_144

/**
 * A longer block is verified before it is buffered, because its length may be damaged. That reads it
 * twice, so the limit is well above any block under the default `limits.inputBytes`.
 */
export const maxUnverifiedBytes = 4_194_304

const sharedReader = new BodyReader()

/** Reads up to `length` bytes at offset `at`. The returned bytes must not be overwritten later. */
export type ReadAt = (at: number, length: number) => Uint8Array

/** Why a file with this magic and version cannot be read, or undefined if it can. */
export function checkJournalStart(start: Uint8Array): string | undefined {
  const magicBytes = journalStart.length - 4
  if (!areEqual(start.subarray(0, magicBytes), journalStart.subarray(0, magicBytes)))
    return 'it is not a hotpair journal'
  if (areEqual(start, journalStart)) return undefined
  const [found, supported] = [start, journalStart].map((bytes) =>
    new BodyReader().of(bytes.subarray(magicBytes)).u32(),
  )
  return `it has format version ${found}, but only version ${supported} is supported`
}

/**
 * Yields the entries of a file whose start has been checked. Returns the offset at which the last
 * intact block ends. Anything after it is truncated, damaged or of an unknown format.
 */
export function* readJournalEntries(read: ReadAt): Generator<JournalEntry, number> {
  const blocks = new BlockReader(readJournalEntry, crc32c, journalStart.length)
  for (let at = blocks.offset; !blocks.isDamaged;) {
    const bytes = read(at, readBytes)
    if (bytes.length === 0) break
    at += bytes.length
    blocks.push(bytes)
    for (let block = blocks.next(); block; block = blocks.next()) yield* block.entries
    const long = blocks.takeLongBlock()
    if (long !== undefined && !isIntact(long, read)) break
  }
  return blocks.offset
}

function isIntact(block: LongBlock, read: ReadAt): boolean {
  if (read(block.end - 1, 1).length === 0) return false
  for (const { at, length } of block.pieces()) block.add(read(at, length))
  return block.isIntact
}

/** Verifies the checksum of a block piece by piece, without keeping its body in memory. */
export class LongBlock {
  /** The offset after the block, according to its header. */
  readonly end: number
  readonly #start: number
  readonly #digest: number
  #crc = 0

  constructor(offset: number, { length, digest }: BlockHeader) {
    this.#start = offset + blockHeaderBytes
    this.end = this.#start + length
    this.#digest = digest
  }

  /** The parts of the file to pass to `add`, in order. */
  *pieces(): Generator<{ readonly at: number; readonly length: number }> {
    for (let at = this.#start; at < this.end; at += readBytes)
      yield { at, length: Math.min(readBytes, this.end - at) }
  }

  add(piece: Uint8Array): void {
    this.#crc = crc32c(piece, this.#crc)
  }

  get isIntact(): boolean {
    return this.#crc === this.#digest
  }
}

interface BlockHeader {
  readonly length: number
  readonly digest: number
}

/** An intact block. Its entries are views of `body`. */
export interface Block<Entry> {
  readonly offset: number
  readonly body: Uint8Array
  readonly entries: readonly Entry[]
}

type ReadFields<Entry> = (type: number, reader: BodyReader) => Entry | undefined

/** Splits the bytes of a log into blocks, and checks them. */
export class BlockReader<Entry> {
  /** Where the next block begins. */
  offset: number
  /** The next block has a wrong checksum or an invalid entry, so nothing more can be read. */
  isDamaged = false
  readonly #readFields: ReadFields<Entry>
  readonly #crc32c: (data: Uint8Array) => number
  #chunks: Uint8Array[] = []
  #bufferedBytes = 0
  /** The offset of the block that `takeLongBlock` last returned. */
  #longOffset = -1

  constructor(readFields: ReadFields<Entry>, crc: (data: Uint8Array) => number, offset: number) {
    this.#readFields = readFields
    this.#crc32c = crc
    this.offset = offset
  }

  /** `bytes` must not be overwritten later. */
  push(bytes: Uint8Array): void {
    this.#chunks.push(bytes)
    this.#bufferedBytes += bytes.length
  }

  /** Returns undefined if the next block is incomplete or damaged. */
  next(): Block<Entry> | undefined {
    const header = this.#header()
    if (header === undefined) return undefined
    const { length, digest } = header
    const end = blockHeaderBytes + length
    const bytes = this.#peek(end)
    if (bytes === undefined) return undefined
    const body = bytes.subarray(blockHeaderBytes, end)
    const entries = this.#crc32c(body) === digest ? this.#entriesOf(body) : undefined
    this.isDamaged = entries === undefined
    if (entries === undefined) return undefined
    this.#chunks[0] = bytes.subarray(end)
    this.#bufferedBytes -= end
    this.offset += end
    return { offset: this.offset - end, body, entries }
  }

  /**
   * Returns the next block, once, if it is longer than `maxUnverifiedBytes`. A reader of a file calls
   * this when `next` has returned undefined, and pushes more only if that block is intact.
   */
  takeLongBlock(): LongBlock | undefined {
    const header = this.#longOffset === this.offset ? undefined : this.#header()
    if (header === undefined || header.length <= maxUnverifiedBytes) return undefined
    this.#longOffset = this.offset
    return new LongBlock(this.offset, header)
  }

  #header(): BlockHeader | undefined {
    const bytes = this.#peek(blockHeaderBytes)
    return bytes && { length: sharedReader.of(bytes).u32(), digest: sharedReader.u32() }
  }

  /** The buffered bytes in one piece of at least `length`, if there are that many. */
  #peek(length: number): Uint8Array | undefined {
    const [first] = this.#chunks
    if (first === undefined || this.#bufferedBytes < length) return undefined
    if (first.length >= length) return first
    const joined = Buffer.concat(this.#chunks)
    this.#chunks = [joined]
    return joined
  }

  /** Undefined if an entry is invalid or the block is empty, as zeros left by a crash would be. */
  #entriesOf(body: Uint8Array): readonly Entry[] | undefined {
    const entries: Entry[] = []
    let isValid = true
    const decoder = new PacketDecoder(body.length)
    const fault = decoder.push(body, (packet) => {
      const reader = sharedReader.of(packet)
      const entry = this.#readFields(reader.u8(), reader)
      if (entry !== undefined && reader.isComplete) entries.push(entry)
      else isValid = false
    })
    const isWhole = fault === undefined && decoder.bufferedBytes === 0
    return isValid && isWhole && entries.length > 0 ? entries : undefined
  }
}

function areEqual(one: Uint8Array, other: Uint8Array): boolean {
  return Buffer.compare(one, other) === 0
}

/** Reads the fields that follow the type byte. */
export function readJournalEntry(type: number, reader: BodyReader): JournalEntry | undefined {
  switch (type) {
    case entryType.head:
      return readHead(reader)
    case entryType.begin:
      return readBegin(reader)
    case entryType.part:
      return { type: 'part', bytes: reader.rest() }
    case entryType.rename:
      return readRename(reader)
    case entryType.frame:
      return readFrame(reader)
    case entryType.channel:
      return { type: 'channel', index: reader.u16(), name: reader.string(maxTextBytes) }
    case entryType.outputs:
      return readOutputs(reader)
    case entryType.digest:
    case entryType.digestSlice:
      return { type: 'digest', ...readDigest(reader, type === entryType.digestSlice) }
    case entryType.end:
      return { type: 'end', reason: reader.string(maxTextBytes) }
    default:
      return undefined
  }
}

function readHead(reader: BodyReader): JournalEntry | undefined {
  const pair = reader.string(maxTextBytes)
  const member = members[reader.u8()]
  const incarnation = reader.u64()
  const begunAt = reader.f64()
  const count = reader.u16()
  const settings: [string, string][] = []
  for (let index = 0; index < count && reader.isValid; index += 1)
    settings.push([reader.string(maxTextBytes), reader.string(maxTextBytes)])
  if (member === undefined || incarnation === 0n) return undefined
  return {
    type: 'head',
    pair,
    member,
    incarnation: incarnationOf(incarnation),
    begunAt,
    settings: Object.fromEntries(settings),
  }
}

function readBegin(reader: BodyReader): JournalEntry | undefined {
  const state = segmentCauses[reader.u8()]
  const history = readHistory(reader)
  const frameNo = reader.u48()
  const snapshotBytes = reader.u48()
  if (state === undefined || history === undefined) return undefined
  return { type: 'begin', state, history, frameNo, snapshotBytes }
}

function readRename(reader: BodyReader): JournalEntry | undefined {
  const history = readHistory(reader)
  const count = reader.u16()
  const channels: { name: string; number: number }[] = []
  for (let index = 0; index < count && reader.isValid; index += 1)
    channels.push({ name: reader.string(maxTextBytes), number: reader.u48() })
  return history && { type: 'rename', history, channels }
}

function readFrame(reader: BodyReader): JournalEntry | undefined {
  const frameNo = reader.u48()
  const stamp = reader.f64()
  const kind = frameKinds[reader.u8()]
  const skipped = reader.u8()
  const outputCount = reader.u32()
  const fault = reader.string(maxTextBytes)
  const source = reader.string(maxSourceNameBytes)
  const seq = reader.u48()
  const data = reader.rest()
  if (kind === undefined || skipped > 1) return undefined
  const isSkipped = skipped === 1
  return { type: 'frame', frameNo, stamp, kind, isSkipped, outputCount, fault, source, seq, data }
}

function readOutputs(reader: BodyReader): JournalEntry {
  const count = reader.u32()
  const outputs: JournalOutput[] = []
  for (let index = 0; index < count && reader.isValid; index += 1) {
    const place = { frameNo: reader.u48(), channel: reader.u16(), number: reader.u48() }
    outputs.push({ ...place, bytes: reader.u32(), digest: reader.u32() })
  }
  return { type: 'outputs', outputs }
}
