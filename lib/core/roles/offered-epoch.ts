/**
 * Recognizes an epoch that the peer has offered to this member in a switchover
 * (docs/PROTOCOL.md#switchover). Such an epoch has this member's parity. Used by every role that can
 * receive or miss a hand-over.
 */

import { type Epoch, nextEpoch, peerOf } from '../../util/branded.js'
import type { CoreConfig, PeerView } from '../state.js'

/** Whether `epoch` has this member's parity. */
function hasOwnParity(epoch: Epoch, config: CoreConfig): boolean {
  return nextEpoch(epoch, peerOf(config.self)) === epoch + 1
}

/**
 * The epoch above `epoch` that the peer has offered to this member, if any. The peer is standby in
 * that epoch, or was until it stepped down.
 */
export function offeredEpoch(
  peer: PeerView | undefined,
  epoch: Epoch,
  config: CoreConfig,
): Epoch | undefined {
  if (peer === undefined || !isOffer(peer.presence.epoch, epoch, config)) return undefined
  const { presence } = peer
  const isOffered = presence.role === 'standby' || presence.renounced >= presence.epoch
  return isOffered ? presence.epoch : undefined
}

/**
 * Whether `epoch`, received from the peer, is an offer: above `own` and of this member's parity.
 */
export function isOffer(epoch: Epoch, own: Epoch, config: CoreConfig): boolean {
  return epoch > own && hasOwnParity(epoch, config)
}
