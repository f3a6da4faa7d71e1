/** HMAC and HKDF with SHA-256, in a form that a FIPS provider accepts for short texts too. */

import { createHmac, hkdfSync } from 'node:crypto'

/** FIPS requires 112 bits. */
const minKeyBytes = 14

/** HMAC pads its key with zeros anyway, so the result stays the same. */
function padded(text: string): Buffer {
  const bytes = Buffer.from(text)
  return Buffer.concat([bytes], Math.max(minKeyBytes, bytes.length))
}

export function hmacOf({ key, text }: Record<'key' | 'text', string>): Buffer {
  return createHmac('sha256', padded(key)).update(text).digest()
}

/** The pair's name is the salt, which HKDF uses as the key of an HMAC. */
export function hkdfOf(
  { secret, pair }: Record<'secret' | 'pair', string>,
  label: string,
  bytes: number,
): Buffer {
  return Buffer.from(hkdfSync('sha256', secret, padded(pair), label, bytes))
}
