/**
 * Recognizes an epoch that the peer has offered to this member in a switchover
 * (docs/PROTOCOL.md#17). Such an epoch has this member's parity. Used by every role that can
 * receive or miss a hand-over.
 */

import { type Epoch, nextEpoch, peerOf } from '../../util/branded.js'
import type { CoreConfig, PeerView } from '../state.js'

/** Whether `epoch` has this member's parity. */
function isOwn(epoch: Epoch, config: CoreConfig): boolean {
  return nextEpoch(epoch, peerOf(config.self)) === epoch + 1
}

/**
 * The epoch above `epoch` that the peer has offered to this member, if any. The peer is standby in
 * that epoch, or was until it stepped down.
 */
export function grantedEpoch(
  peer: PeerView | undefined,
  epoch: Epoch,
  config: CoreConfig,
): Epoch | undefined {
  if (peer === undefined || !isNamedFor(peer.presence.epoch, epoch, config)) return undefined
  const { presence } = peer
  const isGiven = presence.role === 'standby' || presence.renounced >= presence.epoch
  return isGiven ? presence.epoch : undefined
}

/**
 * Whether `epoch`, received from the peer, is an offer: above `own` and of this member's parity.
 */
export function isNamedFor(epoch: Epoch, own: Epoch, config: CoreConfig): boolean {
  return epoch > own && isOwn(epoch, config)
}
