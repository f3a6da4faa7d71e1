/** Transfers a plain state as one snapshot. Serializing it pauses the primary. */

import { asPairError } from '../../api/errors.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'
import { supports } from '../../wire/capabilities.js'
import { turnMs } from '../input/flow-control.js'
import type { Replica } from '../replica/replica.js'
import type { SnapshotSource, Transfer, TransferMethod } from './method.js'

const slowSnapshotMs = 50

/** After the second snapshot, further ones take at most a twentieth of the primary's time. */
const backOffFactor = 19
const maxBackOffMs = 60_000
/** A state that could not be serialized is tried again after this long, or once it has changed. */
const unchangedBackOffMs = 10_000

export class SnapshotSender implements TransferMethod {
  readonly copiesState = true
  readonly #snapshots: SnapshotSource
  readonly #clock: ClockPort
  #timer: Timer | undefined

  constructor(snapshots: SnapshotSource, clock: ClockPort) {
    this.#snapshots = snapshots
    this.#clock = clock
  }

  start(transfer: Transfer): void {
    const snapshot = this.#snapshots.take(transfer)
    if (snapshot === undefined) return
    transfer.captured()
    if (this.#snapshots.lastMs < slowSnapshotMs) return transfer.done(snapshot)
    // Answer the inputs that have waited first, because sending starts a garbage collection.
    this.#timer = this.#clock.setTimer(millis(turnMs), () => transfer.done(snapshot))
  }

  cancel(): void {
    this.#timer?.clear()
  }
}

/** Takes the snapshots for one follower, and limits how often they pause the primary. */
export class Snapshots implements SnapshotSource {
  lastMs = 0
  readonly #replica: Replica<unknown>
  readonly #clock: ClockPort
  #count = 0
  #endedAt = 0
  /** The frame at which serialization last failed. */
  #failedFrameNo: number | undefined

  constructor(replica: Replica<unknown>, clock: ClockPort) {
    this.#replica = replica
    this.#clock = clock
  }

  /** Whether it is too early for another snapshot. */
  get isBackingOff(): boolean {
    const waitedMs = this.#clock.now() - this.#endedAt
    if (this.#count < 2) return false
    if (this.#replica.frameNo === this.#failedFrameNo && waitedMs < unchangedBackOffMs) return true
    return waitedMs < Math.min(maxBackOffMs, backOffFactor * this.lastMs)
  }

  take(transfer: Transfer): Uint8Array | undefined {
    try {
      const snapshot = this.#serialize(supports(transfer.link.hello, 'snapshotV6') ? 6 : 5)
      // For a version 1 peer, the digest accounts for about half of that time.
      this.#replica.digests.estimate(this.lastMs / 2)
      this.#replica.expectCollections(this.lastMs)
      return snapshot
    } catch (error) {
      this.#failedFrameNo = this.#replica.frameNo
      transfer.failed(asPairError(error, 'ERR_HOTPAIR_STATE'))
      return undefined
    }
  }

  #serialize(maxVersion: 5 | 6): Uint8Array {
    const replica = this.#replica
    const startedAt = this.#clock.now()
    this.#count += 1
    // Timers run on pair time, which must advance even when there are no frames.
    replica.clock.stamp(startedAt, this.#clock.wall())
    try {
      return replica.snapshot(replica.epoch, (each) => replica.ledger.pending(each), maxVersion)
    } finally {
      this.#endedAt = this.#clock.now()
      this.lastMs = this.#endedAt - startedAt
    }
  }
}
