/**
 * The log tail that a witness stores for `storage.copies: 2`: its requests, its replies and the blocks of
 * its files (docs/PROTOCOL.md#tail-format). Decoding never throws.
 *
 * The primary uploads *writes*, which are blocks of its log. A long write has several *pieces*, and the
 * witness stores each piece as one block, without reading it:
 *
 *     u32 magic and version │ u32 length of the rest │ u32 CRC-32C of the rest
 *     u48 number │ u48 number of the tail's first block │ point base │ piece
 *
 *     piece:  point from │ point end │ u16 index │ u8 flags (1: last piece, 2: open, 4: gap) │ bytes
 *     point:  u48 epoch │ u48 frames
 *
 * The *end note* names the last block that the witness has acknowledged:
 *
 *     u32 magic and version │ u48 number │ u32 CRC-32C of the preceding bytes
 */

import type { TailState } from '../core/state.js'
import type { LogPoint } from '../util/log-point.js'
import { BodyReader } from './body.js'
import { bitsOf } from './fields.js'
import type { PacketWriter } from './packet.js'

export const maxPieceBytes = 262_144
/** A reply has whole blocks up to this size, which exceeds that of any block. */
export const maxReadBytes = 1_048_576

export interface TailPiece {
  /** Where the tail must end before this write. */
  readonly from: LogPoint
  /** Where it ends once it has the last piece. */
  readonly end: LogPoint
  readonly index: number
  readonly isLast: boolean
  /** With this write, the tail has every committed frame since its base. See `TailState.isOpen`. */
  readonly isOpen: boolean
  /** The peer may lack frames before the base, because they were in a tail that is lost. */
  readonly hasGap: boolean
  readonly bytes: Uint8Array
}

/** A place in the witness's files: the number of a file's first block, and an offset in that file. */
export interface TailCursor {
  readonly file: number
  readonly offset: number
}

export type TailRequest =
  /** A primary gives the `epoch` of its record, which shows that it is alive. Any other member gives 0. */
  | { readonly type: 'state'; readonly epoch: number }
  /** As `state`, but if no tail is in use, the witness first tries whether it could store one. */
  | { readonly type: 'probe'; readonly epoch: number }
  /** With `restart`, the tail begins anew at `piece.from`. */
  | { readonly type: 'append' | 'restart'; readonly epoch: number; readonly piece: TailPiece }
  /** Without a cursor, the blocks begin no later than after `frames` frames, or at the base. */
  | { readonly type: 'read'; readonly frames: number; readonly cursor: TailCursor | undefined }

export interface TailReply extends TailState {
  /** That of the record, or 0 if there is none. */
  readonly epoch: number
  /** The record lets the sender append in its epoch. */
  readonly isWritable: boolean
  /** The piece was stored. */
  readonly isStored: boolean
  /** See `TailPiece.hasGap`. */
  readonly hasGap: boolean
  readonly bytes: number
  readonly quotaBytes: number
  /** The answer to `read`. */
  readonly blocks: Uint8Array
  /** Where further blocks are. */
  readonly cursor: TailCursor | undefined
}

export interface TailBlock extends TailPiece {
  readonly no: number
  readonly firstNo: number
  readonly base: LogPoint
}

const requestTypes = ['state', 'append', 'restart', 'read', 'probe'] as const
const magic = Buffer.from('hpt\x01')
const noteMagic = Buffer.from('hpe\x01')
const headerBytes = 12
const fieldBytes = 51

export function writePoint(writer: PacketWriter, { epoch, frames }: LogPoint): PacketWriter {
  return writer.u48(epoch).u48(frames)
}

export function readPoint(reader: BodyReader): LogPoint {
  return { epoch: reader.u48(), frames: reader.u48() }
}

export function writeTailRequest(writer: PacketWriter, request: TailRequest): void {
  writer.u8(requestTypes.indexOf(request.type))
  if (request.type === 'read') return writeCursor(writer.u48(request.frames), request.cursor)
  writer.u48(request.epoch)
  if (!('piece' in request)) return
  const { from, end, index, isLast, isOpen, hasGap, bytes } = request.piece
  writePoint(writePoint(writer, from), end).u16(index)
  writer.u8(bitsOf([isLast, isOpen, hasGap])).raw(bytes)
}

export function readTailRequest(reader: BodyReader): TailRequest | undefined {
  const [type, number] = [requestTypes[reader.u8()], reader.u48()]
  if (type === 'read') return { type, frames: number, cursor: readCursor(reader) }
  if (type === 'state' || type === 'probe') return { type, epoch: number }
  const piece = readPiece(reader)
  return type && piece.bytes.length <= maxPieceBytes ? { type, epoch: number, piece } : undefined
}

function readPiece(reader: BodyReader): TailPiece {
  const [from, end, index, flags] = [
    readPoint(reader),
    readPoint(reader),
    reader.u16(),
    reader.u8(),
  ]
  const [isLast, isOpen, hasGap] = [(flags & 1) > 0, (flags & 2) > 0, (flags & 4) > 0]
  return { from, end, index, isLast, isOpen, hasGap, bytes: reader.rest() }
}

export function writeTailReply(writer: PacketWriter, reply: TailReply): void {
  const { epoch, base, end, isOpen, isWritable, isStored, hasGap, bytes, quotaBytes } = reply
  writePoint(writePoint(writer.u48(epoch), base), end).u8(
    bitsOf([isOpen, isWritable, isStored, hasGap]),
  )
  writeCursor(writer.u48(bytes).u48(quotaBytes).u48(Math.floor(reply.silenceMs)), reply.cursor)
  writer.raw(reply.blocks)
}

export function readTailReply(reader: BodyReader): TailReply {
  const [epoch, base, end, flags] = [
    reader.u48(),
    readPoint(reader),
    readPoint(reader),
    reader.u8(),
  ]
  const [isOpen, isWritable, isStored] = [(flags & 1) > 0, (flags & 2) > 0, (flags & 4) > 0]
  const sizes = { bytes: reader.u48(), quotaBytes: reader.u48(), silenceMs: reader.u48() }
  const rest = { cursor: readCursor(reader), blocks: new Uint8Array(reader.rest()) }
  return {
    epoch,
    base,
    end,
    isOpen,
    isWritable,
    isStored,
    hasGap: (flags & 8) > 0,
    ...sizes,
    ...rest,
  }
}

/** Blocks are numbered from 1. */
function writeCursor(writer: PacketWriter, cursor: TailCursor | undefined): void {
  writer.u48(cursor?.file ?? 0).u48(cursor?.offset ?? 0)
}

function readCursor(reader: BodyReader): TailCursor | undefined {
  const cursor = { file: reader.u48(), offset: reader.u48() }
  return cursor.file === 0 ? undefined : cursor
}

type Crc32c = (data: Uint8Array) => number

export function tailBlockBytes({ bytes }: TailPiece): number {
  return headerBytes + fieldBytes + bytes.length
}

/** The result is a part of `spare`, if that is given. It must have `maxReadBytes`. */
export function encodeTailBlock(block: TailBlock, crc32c: Crc32c, spare?: Buffer): Uint8Array {
  const { no, firstNo, base, from, end } = block
  const size = tailBlockBytes(block)
  const bytes = spare?.subarray(0, size) ?? Buffer.allocUnsafe(size)
  const numbers = [
    no,
    firstNo,
    ...[base, from, end].flatMap(({ epoch, frames }) => [epoch, frames]),
  ]
  let at = headerBytes
  for (const number of numbers) at = bytes.writeUIntLE(number, at, 6)
  at = bytes.writeUInt8(
    bitsOf([block.isLast, block.isOpen, block.hasGap]),
    bytes.writeUInt16LE(block.index, at),
  )
  bytes.set(block.bytes, at)
  bytes.writeUInt32LE(bytes.length - headerBytes, magic.copy(bytes))
  bytes.writeUInt32LE(crc32c(bytes.subarray(headerBytes)), 8)
  return bytes
}

/** The intact blocks at the start of `bytes`. They are views of it. */
export function* decodeTailBlocks(bytes: Uint8Array, crc32c: Crc32c): Generator<TailBlock> {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = 0; at + headerBytes + fieldBytes <= buffer.length;) {
    const [start, length] = [at + headerBytes, buffer.readUInt32LE(at + 4)]
    const body = buffer.subarray(start, start + length)
    const isWhole = length >= fieldBytes && body.length === length
    if (!isWhole || magic.compare(buffer, at, at + magic.length) !== 0) return
    if (crc32c(body) !== buffer.readUInt32LE(at + 8)) return
    const reader = new BodyReader().of(body)
    yield { no: reader.u48(), firstNo: reader.u48(), base: readPoint(reader), ...readPiece(reader) }
    at = start + length
  }
}

/** Whether an intact block after number `no` begins anywhere in `bytes`. A row may contain an earlier one. */
export function hasTailBlock(bytes: Uint8Array, no: number, crc32c: Crc32c): boolean {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = buffer.indexOf(magic); at >= 0; at = buffer.indexOf(magic, at + 1)) {
    const [block] = decodeTailBlocks(buffer.subarray(at), crc32c)
    if (block && block.no > no) return true
  }
  return false
}

export const tailNoteBytes = 14

export function encodeTailNote(no: number, crc32c: Crc32c): Uint8Array {
  const bytes = Buffer.alloc(tailNoteBytes)
  const at = bytes.writeUIntLE(no, noteMagic.copy(bytes), 6)
  bytes.writeUInt32LE(crc32c(bytes.subarray(0, at)), at)
  return bytes
}

/** 0 if the note is torn or of another version. */
export function decodeTailNote(bytes: Uint8Array, crc32c: Crc32c): number {
  const buffer = Buffer.from(bytes)
  const no = buffer.length === tailNoteBytes ? buffer.readUIntLE(noteMagic.length, 6) : 0
  return buffer.equals(encodeTailNote(no, crc32c)) ? no : 0
}
