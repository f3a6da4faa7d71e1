/**
 * The 128-bit ID of a claim (docs/PROTOCOL.md#arbiter-record-and-messages). A member with `storage` also says there what is on
 * its disk, because that is the only field of a record that every release leaves free. The first word
 * names the layout:
 *
 *     32 bits "disk" │ 48 bits epoch │ 48 random bits
 *     32 bits "posn" │ 48 bits epoch │ 48 bits position
 */

import { type Epoch, epochOf } from './branded.js'

const diskTag = 0x6469_736bn
const positionTag = 0x706f_736en

function layOut(tag: bigint, epoch: Epoch, last: bigint): bigint {
  return (tag << 96n) | (BigInt.asUintN(48, BigInt(epoch)) << 48n) | BigInt.asUintN(48, last)
}

export function claimId(entropy: bigint, diskEpoch: Epoch | undefined): bigint {
  return diskEpoch === undefined
    ? BigInt.asUintN(128, entropy)
    : layOut(diskTag, diskEpoch, entropy)
}

/** It is unique without random bits, because one primary writes it, and only to raise the position. */
export function positionId(diskEpoch: Epoch, position: number): bigint {
  return layOut(positionTag, diskEpoch, BigInt(position))
}

/**
 * 0 in the first record of a new pair. Undefined if the claimant had no storage, had stored nothing,
 * or was an earlier release.
 */
export function diskEpochOf(claim: bigint): Epoch | undefined {
  const tag = claim >> 96n
  if (tag !== diskTag && tag !== positionTag) return undefined
  return epochOf(Number(BigInt.asUintN(48, claim >> 48n)))
}

/** How many frames since `init()` are known to be committed and on a disk. */
export function positionOf(claim: bigint): number {
  return claim >> 96n === positionTag ? Number(BigInt.asUintN(48, claim)) : 0
}
