/**
 * Forgeries of a captured heartbeat: it claims another epoch, asks for a step-down or reports one,
 * with the MAC unchanged or computed with the key of a pair without a secret.
 */

import { loadBinding } from '#lib/native/load.js'
import { heartbeatKeys } from '#lib/unit/keys.js'

// As `native/heartbeat/beat_layout.hpp` has them.
const senderAt = 6
const presenceAt = 80
const macAt = 264

/** Each of the three claims of `epoch`, twice. */
export function forgeriesOf(heard: Buffer, pair: string, epoch: bigint): Buffer[] {
  const { facts, siphash } = loadBinding()
  const { epoch: epochAt, renounced, askRenounce } = facts.presence
  return [epochAt, renounced, askRenounce].flatMap((at) => {
    const claim = Buffer.from(heard)
    claim.writeBigUInt64LE(epoch, presenceAt + at)
    const guessed = Buffer.from(claim)
    const from = 16 * (guessed[senderAt] ?? 0)
    const key = heartbeatKeys(pair, []).subarray(from, from + 16)
    guessed.writeBigUInt64LE(siphash(key, guessed.subarray(0, macAt)), macAt)
    return [claim, guessed]
  })
}
