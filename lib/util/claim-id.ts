/**
 * The 128-bit ID of a claim (docs/PROTOCOL.md#arbiter-record-and-messages). A member with `storage` also says there what is on
 * its disk, because that is the only field of a record that every release leaves free. The first word
 * names the layout:
 *
 *     32 bits "disk" │ 48 bits epoch │ 48 random bits
 *     32 bits "posn" │ 48 bits epoch │ 48 bits position
 *
 * With "dsk2" and "pos2", the record's primary also keeps two copies of what it commits. In "dsk2", an
 * epoch with all bits set stands for none.
 */

import { type Epoch, epochOf } from './branded.js'

const diskTags = [0x6469_736bn, 0x6473_6b32n] as const
const positionTags = [0x706f_736en, 0x706f_7332n] as const
const noEpoch = 2 ** 48 - 1

function layOut(tag: bigint, epoch: number, last: bigint): bigint {
  return (tag << 96n) | (BigInt.asUintN(48, BigInt(epoch)) << 48n) | BigInt.asUintN(48, last)
}

export function claimId(entropy: bigint, diskEpoch: Epoch | undefined, withTail = false): bigint {
  if (withTail) return layOut(diskTags[1], diskEpoch ?? noEpoch, entropy)
  return diskEpoch === undefined
    ? BigInt.asUintN(128, entropy)
    : layOut(diskTags[0], diskEpoch, entropy)
}

/** It is unique without random bits, because one primary writes it, and only to raise the position. */
export function positionId(diskEpoch: Epoch, position: number, withTail = false): bigint {
  return layOut(positionTags[withTail ? 1 : 0], diskEpoch, BigInt(position))
}

/**
 * 0 in the first record of a new pair. Undefined if the claimant had no storage, had stored nothing,
 * or was an earlier release.
 */
export function diskEpochOf(claim: bigint): Epoch | undefined {
  const epoch = Number(BigInt.asUintN(48, claim >> 48n))
  const isTagged = hasTag(claim, diskTags) || hasTag(claim, positionTags)
  return isTagged && epoch !== noEpoch ? epochOf(epoch) : undefined
}

/** How many frames since `init()` are known to be committed and on a disk. */
export function positionOf(claim: bigint): number {
  return hasTag(claim, positionTags) ? Number(BigInt.asUintN(48, claim)) : 0
}

/** Whether the witness's tail has every committed frame that a member may lack. */
export function hasTail(record: { readonly claim: bigint } | undefined): boolean {
  return record !== undefined && hasTag(record.claim, [diskTags[1], positionTags[1]])
}

function hasTag(claim: bigint, tags: readonly bigint[]): boolean {
  return tags.includes(claim >> 96n)
}
