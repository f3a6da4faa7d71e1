/**
 * Keys and digests derived from the pair's name, secrets and settings. The labels are part of the
 * protocol.
 *
 * Each direction has its own heartbeat key, so a heartbeat cannot be reflected to its sender.
 * Freshness comes from echoing the receiver's incarnation, so one key serves all sessions and
 * heartbeats need no handshake. Without a secret (loopback only), the key merely separates pairs.
 */

import { createHash } from 'node:crypto'
import { hkdfOf } from '../util/key-derivation.js'

/**
 * Returns 32 bytes per secret: the SipHash key for heartbeats from a to b, then the one from b to
 * a. No secret is treated as one empty secret.
 */
export function heartbeatKeys(pair: string, secrets: readonly string[]): Uint8Array {
  const each = secrets.length === 0 ? [''] : secrets
  return Buffer.concat(each.map((secret) => hkdfOf({ secret, pair }, 'hotpair beat keys 1', 32)))
}

/** The 16-byte key of the digests that compare pages of a shared state. */
export function regionKey(pair: string, secret: string | undefined): Uint8Array {
  return new Uint8Array(hkdfOf({ secret: secret ?? '', pair }, 'hotpair region key 1', 16))
}

/** The 64-bit digest that identifies the pair in each heartbeat. */
export function pairDigest(pair: string): bigint {
  return digest64(`hotpair pair ${pair}`)
}

/** The 64-bit digest of the settings on which both members must agree. */
export function settingsDigest(settings: Readonly<Record<string, string>>): bigint {
  return digest64(
    JSON.stringify(Object.entries(settings).sort(([one], [other]) => (one < other ? -1 : 1))),
  )
}

function digest64(text: string): bigint {
  return createHash('sha256').update(text).digest().readBigUInt64LE(0)
}
