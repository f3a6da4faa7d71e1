/**
 * Bounds the use of a stream link's TLS keys (docs/PROTOCOL.md#key-renewal). Node.js cannot update them,
 * so member `b` opens a second connection, which replaces the first once it is authenticated.
 */

import type { PacketSocket } from './packet-socket.js'

/** TLS 1.3 allows about 360 GiB for one AES-GCM key (RFC 8446, section 5.5). */
const defaultRenewalBytes = 32 * 2 ** 30
/** While the link stays, another attempt follows after this share of those bytes. */
const retryShare = 1 / 32
/** At four times those bytes, the link is closed. A dialer of release 0.4.0 never replaces it. */
const maxRetries = 96

interface Renewal {
  readonly bytes: number | undefined
  replace(): void
  close(): void
}

export function renewKeysOf(connection: PacketSocket, renewal: Renewal): void {
  const { bytes = defaultRenewalBytes } = renewal
  let retries = 0
  const onUsed = (): void => {
    if (retries++ === maxRetries) return renewal.close()
    connection.afterBytes(bytes * retryShare, onUsed)
    renewal.replace()
  }
  connection.afterBytes(bytes, onUsed)
}
