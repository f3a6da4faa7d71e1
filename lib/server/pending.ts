/**
 * Outputs that are not sent, on their way from one ledger to another: into a load and out of it, or
 * from one history to the next.
 */

import type { Channel } from './channels.js'
import type { PendingEntry } from './image.js'
import type { Ledger } from './ledger.js'

/** What a load takes of them, in order by channel. `unsent`: those in the outbox. */
export function* pendingIn(
  ledger: Ledger,
  unsent: (channel: Channel) => Iterable<{ readonly frameNo: number; readonly data: Uint8Array }>,
): Generator<PendingEntry> {
  for (const channel of ledger.channels) {
    for (const { frameNo, data } of unsent(channel)) {
      yield { channel: channel.name, frameNo, data }
    }
  }
  // The outbox may be full: what waits for room comes behind what has found some.
  for (const { owner, frameNo, data } of ledger.waiting) {
    yield { channel: owner.name, frameNo, data }
  }
}

/** Puts into `ledger` what a load has brought. */
export function adoptPending(ledger: Ledger, pending: Iterable<PendingEntry>): void {
  for (const { channel, frameNo, data } of pending) {
    ledger.add(frameNo, [{ channel, data }])
    if (ledger.isBatchLarge) ledger.store()
  }
  ledger.store()
}
