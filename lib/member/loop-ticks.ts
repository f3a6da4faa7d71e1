/**
 * Shows that the peer's event loop is blocked, even where that is no hang (docs/PROTOCOL.md#hang-detection).
 * Heartbeats carry a count that only the event loop advances.
 */

import type { Heartbeat, HeartbeatView } from '../native/heartbeat.js'

type PeerReading = Pick<HeartbeatView, 'peerIncarnation' | 'peerCounters' | 'heardAtMs'>

const counterBytes = 32

export class LoopTicks {
  /** Begins with the count, as a little-endian u32 that is 0 only before the first tick. */
  readonly #counters = Buffer.alloc(counterBytes)
  #count = 0
  /** The peer's last count, and when a heartbeat with it had arrived. */
  #seen = { of: 0n, count: 0, since: 0 }

  /** Call periodically, and in every role. */
  tick(heartbeat: Pick<Heartbeat, 'setCounters'>): void {
    this.#count = (this.#count % 0xffff_ffff) + 1
    this.#counters.writeUInt32LE(this.#count)
    heartbeat.setCounters(this.#counters)
  }

  /**
   * For how long the peer's heartbeats have had the same count, as far as calls of this method have seen.
   * Silence does not add to it, and neither does a pause of this process.
   */
  readPeer({ peerIncarnation: of, peerCounters, heardAtMs }: PeerReading): number {
    const count = Buffer.from(peerCounters).readUInt32LE()
    const isSame = count !== 0 && count === this.#seen.count && of === this.#seen.of
    if (!isSame) this.#seen = { of, count, since: heardAtMs }
    return heardAtMs - this.#seen.since
  }
}
