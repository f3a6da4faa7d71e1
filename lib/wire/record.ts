/**
 * The encoding of the pair's record, as stored by an arbiter or in a file.
 *
 * It is canonical: two records are equal exactly when their bytes are, so etcd and the witness can
 * compare them without decoding. The in-sync members are therefore sorted and unique, and decoding
 * rejects any other order.
 *
 *      0 u8 version       1 u8 primary (0 a, 1 b)   2 u8 count of members in sync   3 u8 zero
 *      4 u32 zero         8 u64 epoch              16 16 bytes history
 *     32 16 bytes claim
 *     48 count × ( u64 incarnation, u8 member, 7 bytes zero ), sorted by member, then incarnation
 *      … in version 2, which only members with two copies write: 3 × u64 folder epochs
 *      … u32 CRC-32C of all preceding bytes
 *
 * Little-endian, except for history and claim, which are big-endian.
 */

import type { ArbiterRecord, InSyncMember } from '../core/state.js'
import { historyId, incarnationOf } from '../util/branded.js'
import { folderParties, readFolderEpochs } from '../util/folder-epochs.js'
import { crc32c } from './crc32c.js'
import { epochAt, idFromBytes, idToBytes, members } from './fields.js'

export type { ArbiterRecord } from '../core/state.js'

/** The maximum number of in-sync incarnations. A pair needs two; the limit bounds forged input. */
export const maxHolders = 8

const plainVersion = 1
const foldersVersion = 2
const foldersBytes = 8 * folderParties.length
const headerBytes = 48
const holderBytes = 16
const checksumBytes = 4

export const maxRecordBytes: number =
  headerBytes + maxHolders * holderBytes + foldersBytes + checksumBytes

/**
 * The order of `inSync` does not affect the result.
 *
 * @throws RangeError for more than `maxHolders` in-sync incarnations, or a claim outside 128 bits.
 */
export function encodeRecord(record: ArbiterRecord): Uint8Array {
  const holders = canonicalOrder(record.inSync)
  if (holders.length > maxHolders)
    throw new RangeError(
      `a record holds at most ${maxHolders} in-sync members, not ${holders.length}`,
    )
  if (record.claim < 0n || record.claim >= 1n << 128n)
    throw new RangeError(`a claim must be 0 to 2^128 - 1, not ${record.claim}`)
  const { folders } = record
  const foldersAt = headerBytes + holders.length * holderBytes
  const bytes = new Uint8Array(foldersAt + (folders ? foldersBytes : 0) + checksumBytes)
  const view = new DataView(bytes.buffer)
  view.setUint8(0, folders ? foldersVersion : plainVersion)
  view.setUint8(1, members.indexOf(record.primary))
  view.setUint8(2, holders.length)
  view.setBigUint64(8, BigInt(record.epoch), true)
  bytes.set(idToBytes(record.history), 16)
  bytes.set(idToBytes(record.claim.toString(16).padStart(32, '0')), 32)
  holders.forEach(({ member, incarnation }, index) => {
    const at = headerBytes + index * holderBytes
    view.setBigUint64(at, incarnation, true)
    view.setUint8(at + 8, members.indexOf(member))
  })
  for (const [index, party] of folderParties.entries())
    if (folders) view.setBigUint64(foldersAt + 8 * index, BigInt(folders[party]), true)
  const end = bytes.length - checksumBytes
  view.setUint32(end, crc32c(bytes.subarray(0, end)), true)
  return bytes
}

/** Returns undefined if `bytes` is not a canonical record of a known version. Never throws. */
export function decodeRecord(bytes: Uint8Array): ArbiterRecord | undefined {
  const hasFolders = bytes[0] === foldersVersion
  const foldersAt = bytes.length - checksumBytes - (hasFolders ? foldersBytes : 0)
  const count = (foldersAt - headerBytes) / holderBytes
  if (!Number.isInteger(count) || count < 0 || count > maxHolders) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const end = bytes.length - checksumBytes
  if (view.getUint32(end, true) !== crc32c(bytes.subarray(0, end))) return undefined
  const primary = members[view.getUint8(1)]
  const epoch = epochAt(view, 8)
  const inSync = holdersAt(view, count)
  if ((!hasFolders && bytes[0] !== plainVersion) || view.getUint8(2) !== count) return undefined
  if (view.getUint8(3) !== 0 || view.getUint32(4) !== 0) return undefined
  if (primary === undefined || epoch === undefined || inSync === undefined) return undefined
  const claim = BigInt(`0x${idFromBytes(bytes.subarray(32, 48))}`)
  const history = historyId(idFromBytes(bytes.subarray(16, 32)))
  const record = { history, epoch, primary, inSync, claim }
  if (!hasFolders) return record
  const folders = readFolderEpochs((index) => epochAt(view, foldersAt + 8 * index) ?? -1)
  return folderParties.every((party) => folders[party] >= 0) ? { ...record, folders } : undefined
}

/** Whether the records are equal, or both absent. */
export function areSameRecords(
  one: ArbiterRecord | undefined,
  other: ArbiterRecord | undefined,
): boolean {
  if (one === other || one === undefined || other === undefined) return one === other
  return one.claim === other.claim && areSameBytes(encodeRecord(one), encodeRecord(other))
}

export function areSameBytes(one: Uint8Array, other: Uint8Array): boolean {
  return Buffer.compare(one, other) === 0
}

function canonicalOrder(holders: readonly InSyncMember[]): readonly InSyncMember[] {
  if (holders.length < 2) return holders
  const sorted = [...holders].sort((one, other) => (isBefore(one, other) ? -1 : 1))
  return sorted.filter((holder, index) => {
    const previous = sorted[index - 1]
    return previous === undefined || isBefore(previous, holder)
  })
}

function isBefore(one: InSyncMember, other: InSyncMember): boolean {
  if (one.member !== other.member) return one.member < other.member
  return one.incarnation < other.incarnation
}

// Undefined if a field is invalid or the order is not canonical.
function holdersAt(view: DataView, count: number): readonly InSyncMember[] | undefined {
  const holders: InSyncMember[] = []
  for (let index = 0; index < count; index++) {
    const at = headerBytes + index * holderBytes
    const number = view.getBigUint64(at, true)
    const member = members[view.getUint8(at + 8)]
    const isPadded = view.getUint32(at + 8, true) < 256 && view.getUint32(at + 12) === 0
    if (number === 0n || member === undefined || !isPadded) return undefined
    const holder = { member, incarnation: incarnationOf(number) }
    const previous = holders.at(-1)
    if (previous !== undefined && !isBefore(previous, holder)) return undefined
    holders.push(holder)
  }
  return holders
}
