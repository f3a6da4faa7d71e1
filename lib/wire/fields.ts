/** Field encodings that several formats share. */

import { type Epoch, epochOf, type HistoryId, historyId, type MemberId } from '../util/branded.js'
import type { BodyReader } from './body.js'

/** Indexed by the member byte. */
export const members: readonly MemberId[] = ['a', 'b']

const idBytes = 16
const idBuffer = Buffer.alloc(idBytes)
const noHistory = '0'.repeat(2 * idBytes)

/** The 16 bytes of a 128-bit ID that is given as 32 hex digits. */
export function idToBytes(hex: string): Uint8Array {
  idBuffer.write(hex, 'hex')
  return new Uint8Array(idBuffer)
}

/** The inverse of `idToBytes`. */
export function idFromBytes(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}

/** Encodes an absent history as 16 zeros. */
export function historyToBytes(history: HistoryId | undefined): Uint8Array {
  return idToBytes(history ?? noHistory)
}

/** Returns undefined for 16 zeros. */
export function historyFromBytes(bytes: Uint8Array): HistoryId | undefined {
  const hex = idFromBytes(bytes)
  return hex === noHistory ? undefined : historyId(hex)
}

/** Returns undefined if the history is absent or the body is truncated. */
export function readHistory(reader: BodyReader): HistoryId | undefined {
  const bytes = reader.raw(idBytes)
  return bytes.length === idBytes ? historyFromBytes(bytes) : undefined
}

/** A little-endian u64, or undefined if it exceeds 2^53 - 1. */
export function safeIntegerAt(view: DataView, offset: number): number | undefined {
  const value = view.getBigUint64(offset, true)
  return value > BigInt(Number.MAX_SAFE_INTEGER) ? undefined : Number(value)
}

export function epochAt(view: DataView, offset: number): Epoch | undefined {
  const value = safeIntegerAt(view, offset)
  return value === undefined ? undefined : epochOf(value)
}

/** Packs flags into a number, the first into the lowest bit. */
export function bitsOf(flags: readonly (boolean | undefined)[]): number {
  return flags.reduce((bits, isSet, at) => (isSet ? bits | (1 << at) : bits), 0)
}
