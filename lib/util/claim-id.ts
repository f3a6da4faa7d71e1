/**
 * The 128-bit ID of a claim (docs/PROTOCOL.md#20). A member with `storage` also puts the last epoch
 * on its disk there, because that is the only field of a record that every release leaves free.
 *
 *     32 bits "disk" │ 48 bits epoch │ 48 random bits
 */

import { type Epoch, epochOf } from './branded.js'

const diskTag = 0x6469_736bn

export function claimId(entropy: bigint, diskEpoch: Epoch | undefined): bigint {
  if (diskEpoch === undefined) return BigInt.asUintN(128, entropy)
  const epoch = BigInt.asUintN(48, BigInt(diskEpoch))
  return (diskTag << 96n) | (epoch << 48n) | BigInt.asUintN(48, entropy)
}

/** Undefined if the claimant had no storage, had stored nothing, or was an earlier release. */
export function diskEpochOf(claim: bigint): Epoch | undefined {
  return claim >> 96n === diskTag ? epochOf(Number(BigInt.asUintN(48, claim >> 48n))) : undefined
}
