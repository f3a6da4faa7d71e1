/**
 * S1: once a standby has stopped acknowledging, its paired primary commits nothing beyond the last
 * frame that the standby knows it has acknowledged. A takeover and a clean close rely on that.
 */

import { peerOf } from '#lib/util/branded.js'
import type { World } from '../world.js'

export function checkFence({ pair, findings }: World): void {
  for (const { id, mode, state, server } of pair.members) {
    const peer = pair.member(peerOf(id))
    if (mode !== 'paired' || !peer || peer.incarnation !== state.mirror) continue
    const { acknowledgedEpoch, acked } = peer.server.standby
    if (acknowledgedEpoch !== undefined || server.counts.committed <= acked) continue
    findings.report('S1', `${id} has committed a frame after ${acked}, where ${peer.id} stopped`)
  }
}
