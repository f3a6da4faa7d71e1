/**
 * What a replayed replica has in place of memory of its own: an outbox that keeps nothing, and the
 * bytes of a shared state.
 *
 * In plain TypeScript, so that a journal can be replayed where the addon has no binary.
 */

import type { OutboxPort } from '../ports/outbox.js'
import type { StateMemory } from '../server/replica/state-store.js'
import { Hash64 } from '../util/hash64.js'
import { crc32c } from '../wire/crc32c.js'

/** Takes every output, says its digest, and forgets it. */
export const sink: OutboxPort = {
  limitBytes: Number.POSITIVE_INFINITY,
  bytes: 0,
  produce: (records) => ({
    status: 'ok',
    digests: Uint32Array.from(records, ({ data }) => crc32c(data)),
  }),
  peerSent: () => ({ status: 'ok' }),
  sent: () => {},
  divergence: () => undefined,
  pending: () => [],
  reset: () => {},
  clear: () => {},
  close: () => {},
}

/** Memory of `bytes` for a shared state, all zeros. */
export function memoryFor(bytes: number): StateMemory {
  const buffer = new ArrayBuffer(bytes)
  return {
    buffer,
    digest() {
      const hash = new Hash64()
      hash.bytes(new Uint8Array(buffer))
      return hash.digest()
    },
    mark: () => {},
  }
}
