/**
 * Compares a follower's state and outputs with the primary's, and reports a difference as a fault.
 * The states of different programs are not compared. If their outputs may differ too,
 * `MixedOutputTracker` interprets the reports.
 */

import { PairError, reasonOf } from '../../api/errors.js'
import type { SyncLossReason } from '../../core/event.js'
import type { ClockPort } from '../../ports/clock.js'
import type { ServerEvents } from '../../ports/server.js'
import { type Epoch, elapsed } from '../../util/branded.js'
import type { StateDigest } from '../../wire/message.js'
import type { ServerContext } from '../context.js'
import { MixedOutputTracker, toLocalTimerFrame } from '../mixed-version.js'
import type { LoggedFrame } from '../replica/frame-log.js'
import type { Replica } from '../replica/replica.js'
import type { OutputReport } from '../replication/inbound.js'
import type { VersionComparison } from '../version-comparison.js'

const divergenceAdvice =
  'the standby will resynchronize. Look for a clock, randomness or I/O in process().'

export class DivergenceCheck<State> {
  /** Why the last digest could not be computed here. */
  failure: string | undefined
  readonly #replica: Replica<State>
  readonly #clock: ClockPort
  readonly #versions: VersionComparison
  readonly #events: ServerEvents
  #equalAt = 0
  #passStartedAt = 0
  #mixedOutputs: MixedOutputTracker | undefined
  #isSameProgram = true
  /** Whether the primary's digests include the results since the stream began. */
  #hasResults = false

  constructor({ replica, options, versions, events }: ServerContext<State>) {
    this.#replica = replica
    this.#clock = options.clock
    this.#versions = versions
    this.#events = events
  }

  /** The last frame after which a snapshot or a digest showed both states to be equal. */
  get equalAt(): number {
    return this.#equalAt
  }

  /** Undefined unless the primary that was followed last runs a different version. */
  get mixedOutputs(): MixedOutputTracker | undefined {
    return this.#mixedOutputs
  }

  /** A new stream starts after the last frame processed. */
  begin(): void {
    const { ledger, frameNo } = this.#replica
    ledger.frameDigests = undefined
    const { match, peerProtocol } = this.#versions
    this.#isSameProgram = match === 'equal'
    this.#hasResults = peerProtocol >= 3
    this.#mixedOutputs = match === 'mixed' ? new MixedOutputTracker(ledger, frameNo) : undefined
  }

  /** Returns the primary's frame in the form that this member's version must process. */
  toLocalFrame(frame: LoggedFrame): LoggedFrame {
    return this.#isSameProgram ? frame : toLocalTimerFrame(frame, this.#replica.timers)
  }

  /** Records that both states are equal after the last frame processed. */
  markEqual(epoch: Epoch): void {
    this.failure = undefined
    this.#equalAt = this.#replica.frameNo
    this.#replica.markEqual(epoch)
  }

  /** Compares the state with the primary's digest for the last frame processed. */
  checkState({ frameNo, digest, slice }: StateDigest, epoch: Epoch): SyncLossReason | undefined {
    if (!this.#isSameProgram) return undefined
    let own: { readonly digest: bigint; readonly isLast: boolean } | undefined
    try {
      own = slice
        ? this.#replica.digests.slice(slice)
        : { digest: this.#wholeDigest(), isLast: true }
    } catch (error) {
      this.failure = reasonOf(error)
    }
    if (slice?.index === 0) this.#passStartedAt = frameNo
    if (own === undefined) return undefined
    if ((own.digest ^ BigInt(this.#hasResults ? this.#replica.results.total : 0)) === digest) {
      if (slice === undefined) this.markEqual(epoch)
      else if (own.isLast) this.#onPassEqual()
      return undefined
    }
    const text =
      `the states or replies of the members differ after frame ${frameNo} ` +
      `but were equal after ${this.#equalAt}; ${divergenceAdvice}`
    this.#events.fault(new PairError('ERR_HOTPAIR_DIVERGED', text), frameNo)
    return 'state'
  }

  #wholeDigest(): bigint {
    const startedAt = this.#clock.now()
    const digest = this.#replica.digests.whole()
    this.#replica.digests.estimate(elapsed(startedAt, this.#clock.now()))
    return digest
  }

  #onPassEqual(): void {
    this.failure = undefined
    this.#equalAt = this.#passStartedAt
  }

  /** Marks outputs as sent by the primary. All frames of the report must be processed. */
  applyReport({ processed, notices, said }: OutputReport): SyncLossReason | undefined {
    if (this.#mixedOutputs === undefined) this.#replica.ledger.peerSent(notices)
    else if (said !== undefined) this.#mixedOutputs.apply(said, processed)
    return this.checkOutputs()
  }

  /** Reports an output that differs from the one that the primary sent under the same number. */
  checkOutputs(): SyncLossReason | undefined {
    const { divergence } = this.#replica.ledger
    if (divergence === undefined) return undefined
    const { channel, number, frameNo } = divergence
    const origin = frameNo === undefined ? 'not produced here' : `of frame ${frameNo}`
    const text =
      `output ${number} of channel ${JSON.stringify(channel)}, ${origin}, ` +
      `differs between the members; ${divergenceAdvice}`
    const error = new PairError('ERR_HOTPAIR_DIVERGED', text)
    this.#events.fault(error, frameNo ?? this.#replica.frameNo, channel)
    return 'divergence'
  }
}
