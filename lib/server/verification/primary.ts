/** The primary's half of a `VerificationPolicy`: what it tells its follower, and when it has that verified. */

import type { Instant } from '../../util/branded.js'
import type { ServerContext } from '../context.js'
import { DigestScheduler } from '../inspect/digest-scheduler.js'
import { FrameDigests } from '../output/frame-digests.js'
import type { OutboundStream } from '../replication/outbound.js'
import { FollowerCheck } from './follower-check.js'
import { comparesBeforeAck, expectsEqualState } from './policy.js'

export class PrimaryVerification<State> {
  readonly digests: DigestScheduler
  readonly check: FollowerCheck
  readonly #context: ServerContext<State>

  constructor(context: ServerContext<State>) {
    const { replica, options } = context
    this.#context = context
    this.digests = new DigestScheduler(replica, options)
    this.check = new FollowerCheck(replica, this.digests, options)
  }

  /** A stream begins after the last frame processed. */
  begin({ mode, acked }: OutboundStream): void {
    const { replica, versions } = this.#context
    replica.results.restart(comparesBeforeAck(mode), versions.peerNames)
    replica.ledger.frameDigests =
      mode === 'outputs-may-differ' ? new FrameDigests(acked) : undefined
    this.digests.begin(acked, versions.peerSupports('slices'))
    this.check.cancel()
    this.check.verifiedAt = -1
  }

  /** Call when the link ends, because a slice or its answer may be lost. */
  interrupt(): void {
    this.digests.cancelPass()
    this.check.cancel()
  }

  end(): void {
    this.interrupt()
    this.#context.replica.results.recordsAll = false
  }

  afterFrame(outbound: OutboundStream, batchStartedAt: Instant): void {
    const { frameNo, results } = this.#context.replica
    if (comparesBeforeAck(outbound.mode)) return outbound.results(frameNo, results.allDigests)
    if (outbound.mode === 'results-after-ack') outbound.results(frameNo, results.allDigests)
    if (!this.check.isRunning) this.digests.afterFrame(outbound, batchStartedAt)
  }

  afterSnapshot(outbound: OutboundStream): void {
    if (this.#context.replica.machine.hasOmittedDigest) this.#compareOnce(outbound)
  }

  /** The follower has built its state from the log. */
  afterReplay(outbound: OutboundStream): void {
    if (outbound.mode !== 'results-after-ack') return this.#compareOnce(outbound)
    outbound.awaitsVerification = true
    this.check.start(outbound, 'all')
  }

  /** Whether `afterOldFrames` can compare the states. Another version has another format. */
  get canCompareOtherCode(): boolean {
    const { versions, replica, options } = this.#context
    const isSupported = versions.policy.handover === 'verified'
    const hasSameFormat = versions.peerProgram.version === undefined
    return isSupported && hasSameFormat && replica.digests.allowsPass(options.digestEvery)
  }

  /** Other code has repeated calls of the past. Equal replies do not show that it stored the same. */
  afterOldFrames(outbound: OutboundStream): void {
    outbound.awaitsVerification = true
    this.check.start(outbound, 'state')
  }

  #compareOnce(outbound: OutboundStream): void {
    if (!comparesBeforeAck(outbound.mode)) this.digests.verifyTransfer(outbound)
  }

  /** A follower that is still in sync steps down when the check reaches it. */
  onDiverged(outbound: OutboundStream): void {
    if (outbound.mode === 'results-after-ack' && !this.check.isRunning)
      this.check.start(outbound, 'none')
  }

  /** Has the follower confirm all results so far and, if `withState`, what it can of the state. */
  beforeHandover(outbound: OutboundStream, withState: boolean): void {
    const { policy, peerProgram } = this.#context.versions
    // Other code may set other timers, and another version has another format.
    const ofOtherCode = peerProgram.version === undefined ? 'state' : 'none'
    const scope = expectsEqualState(policy.mode) ? 'data' : ofOtherCode
    this.check.start(outbound, withState ? scope : 'none')
  }
}
