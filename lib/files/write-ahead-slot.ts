/**
 * The *slot* of a `WriteAheadFile`, and which of its two files has the current content. Pure.
 *
 *     u16 length │ content of FILE │ u16 length │ new content │ zeros │ u32 CRC-32C
 *
 * An unused slot is all zeros. A wrong checksum has two causes with opposite consequences: after a
 * torn write FILE is current, and after damage to a complete write it is outdated. A save that was torn
 * may count or not, so the new content counts whenever checksums prove it: as it is, or with one bit
 * inverted. Only damage cuts it off. Any other damage to it cannot be told from a tear.
 */

import { BodyReader } from '../wire/body.js'
import { crc32c, findFlippedBit } from '../wire/crc32c.js'
import { areSameBytes } from '../wire/record.js'

/** Room for two record files with the longest pair name. */
export const slotBytes = 1_024

/** Judges a content, which must have a CRC-32 of its own. `foreign` is never replaced. */
export type Classify = (content: Uint8Array) => 'intact' | 'damaged' | 'foreign'

export interface Inspection {
  /** Undefined if there is no file, or if damage has left no content that is certainly current. */
  readonly content: Uint8Array | undefined
  readonly isFileDamaged: boolean
  readonly isSlotDamaged: boolean
}

interface Found {
  readonly file: Uint8Array
  readonly slot: Uint8Array | undefined
  /** False if the last write of the slot is known to have completed. */
  readonly mayBeTorn: boolean
}

/** Returns undefined if the contents do not fit. */
export function encodeSlot(base: Uint8Array, next: Uint8Array): Uint8Array | undefined {
  if (base.length + next.length + 8 > slotBytes) return undefined
  const slot = Buffer.alloc(slotBytes)
  slot.set(base, slot.writeUInt16LE(base.length))
  slot.set(next, slot.writeUInt16LE(next.length, 2 + base.length))
  slot.writeUInt32LE(crc32c(slot.subarray(0, -4)), slotBytes - 4)
  return slot
}

export function inspect({ file, slot, mayBeTorn }: Found, classify: Classify): Inspection {
  const kind = classify(file)
  const isFileDamaged = kind === 'damaged'
  const ofFile = isFileDamaged ? undefined : file
  if (kind === 'foreign' || slot === undefined || isUnused(slot))
    return { content: ofFile, isFileDamaged, isSlotDamaged: false }
  const sealed = isSealed(slot) ? slot : undoFlippedBit(slot)
  const isShort = slot.length < slotBytes
  const isSlotDamaged = sealed !== slot && (sealed !== undefined || isShort || !mayBeTorn)
  const result = (content: Uint8Array | undefined) => ({ content, isFileDamaged, isSlotDamaged })
  const [base, next] = contentsOf(sealed ?? slot)
  if (next === undefined) return result(isShort && mayName(slot, file) ? undefined : ofFile)
  if (sealed === undefined && classify(next) !== 'intact') return result(ofFile)
  if (!isFileDamaged) return result(areSameBytes(base, file) ? next : file)
  // Otherwise FILE may have been replaced after the slot was written.
  const isNamed = differsInOneBit(file, base) || differsInOneBit(file, next)
  return result(sealed && isNamed ? next : undefined)
}

function isUnused(slot: Uint8Array): boolean {
  return slot.every((byte) => byte === 0)
}

function isSealed(slot: Uint8Array): boolean {
  if (slot.length !== slotBytes) return false
  return new BodyReader().of(slot.subarray(-4)).u32() === crc32c(slot.subarray(0, -4))
}

/** The second is undefined if the slot ends before it does. */
function contentsOf(slot: Uint8Array): [base: Uint8Array, next: Uint8Array | undefined] {
  const reader = new BodyReader().of(slot)
  const [base, next] = [reader.raw(reader.u16()), reader.raw(reader.u16())]
  return [base, reader.isValid ? next : undefined]
}

/**
 * Two intact contents differ in at least four bits, so such a file was a copy of `content`. Equal
 * checksums would prove nothing: a CRC over data that ends with its own CRC depends only on its length.
 */
function differsInOneBit(file: Uint8Array, content: Uint8Array): boolean {
  return (
    file.length === content.length && hasOneBit(file.map((byte, at) => byte ^ (content[at] ?? 0)))
  )
}

function hasOneBit(bytes: Uint8Array): boolean {
  const [only = 0, second] = bytes.filter((byte) => byte !== 0)
  return only !== 0 && second === undefined && (only & (only - 1)) === 0
}

/** The slot as it was written, if exactly one bit has changed since. */
function undoFlippedBit(slot: Uint8Array): Uint8Array | undefined {
  if (slot.length !== slotBytes) return undefined
  if (hasOneBit(slot)) return new Uint8Array(slotBytes)
  const bit = findFlippedBit(slot)
  if (bit === undefined) return undefined
  const original = new Uint8Array(slot)
  original[bit >> 3] = (slot[bit >> 3] ?? 0) ^ (1 << (bit & 7))
  return original
}

/** Whether a slot that begins with these bytes could have been written while FILE had `content`. */
function mayName(start: Uint8Array, content: Uint8Array): boolean {
  const head = Buffer.concat([Uint8Array.of(content.length & 0xff, content.length >> 8), content])
  return start.subarray(0, head.length).every((byte, at) => byte === head[at])
}
