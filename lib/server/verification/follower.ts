/**
 * The follower's half of a `VerificationPolicy`. It compares results, states and outputs with the
 * primary's, as far as the stream's mode asks, and reports a difference as a fault. A method that returns
 * a `SyncLossReason` has found one after which the follower must resynchronize.
 */

import { PairError, reasonOf } from '../../api/errors.js'
import type { Compared } from '../../api/status.js'
import type { SyncLossReason } from '../../core/event.js'
import type { ClockPort } from '../../ports/clock.js'
import type { ServerEvents } from '../../ports/server.js'
import { type Epoch, elapsed, type Incarnation } from '../../util/branded.js'
import type { StateDigest } from '../../wire/message.js'
import type { FrameResults } from '../../wire/upgrade-messages.js'
import type { Comparison } from '../../wire/verification.js'
import type { ServerContext } from '../context.js'
import type { StatePass } from '../inspect/state-digests.js'
import type { LoggedFrame } from '../replica/frame-log.js'
import type { Replica } from '../replica/replica.js'
import type { OutputReport } from '../replication/inbound.js'
import { MixedOutputTracker, toLocalTimerFrame } from '../versions/mixed-version.js'
import type { VersionComparison } from '../versions/version-comparison.js'
import { Divergence } from './divergence.js'
import { comparesBeforeAck, expectsEqualState, type VerificationMode } from './policy.js'
import { ResultCheck } from './result-check.js'
import { ResultMonitor } from './result-monitor.js'

const divergenceAdvice =
  'the standby will resynchronize. Look for a clock, randomness or I/O in process().'

const otherKind = 'the kind of state (init or tables)'

/** What the mode of a stream keeps. */
type Checker =
  | { readonly mode: 'state-only' }
  | { readonly mode: 'results-after-ack'; readonly results: ResultMonitor }
  | { readonly mode: 'results-before-ack'; readonly results: ResultCheck }
  | { readonly mode: 'outputs-may-differ'; readonly outputs: MixedOutputTracker }

export class FollowerVerification<State> {
  /** The first result of other code that has differed, until the state is replaced or the peer restarts. */
  difference: string | undefined
  /** Why the last digest could not be computed here. */
  failure: string | undefined
  /** That of the stream which was followed last. */
  checker: Checker = { mode: 'state-only' }
  readonly divergence: Divergence<State>
  readonly #context: ServerContext<State>
  readonly #replica: Replica<State>
  readonly #clock: ClockPort
  readonly #versions: VersionComparison
  readonly #events: ServerEvents
  /** The incarnation at the other end of the most recent link. */
  #incarnation: Incarnation | undefined
  /** Equal code has lost sync over a difference, so a replay of the primary's files would not help. */
  #needsSnapshot = false
  #equalAt = 0
  #passStartedAt = 0
  /** Whether the primary's digests include the results since the stream began. */
  #hasResults = false
  /** The primary's check that is in progress. */
  #check: StatePass | undefined

  constructor(context: ServerContext<State>) {
    const { replica, options, versions, events } = context
    this.#context = context
    this.#replica = replica
    this.#clock = options.clock
    this.#versions = versions
    this.#events = events
    this.divergence = new Divergence(context)
  }

  /** The last frame after which a snapshot or a digest showed both states to be equal. */
  get equalAt(): number {
    return this.#equalAt
  }

  /** The last frame that may be acknowledged and answered. Infinite unless that waits for its results. */
  get ackLimit(): number {
    const { checker } = this
    return checker.mode === 'results-before-ack'
      ? checker.results.matched
      : Number.POSITIVE_INFINITY
  }

  /** The last frame that may count against the primary's disk. Infinite if all may. */
  get matched(): number {
    return Math.min(this.ackLimit, this.divergence.found?.matched ?? Number.POSITIVE_INFINITY)
  }

  get mixedOutputs(): MixedOutputTracker | undefined {
    return this.checker.mode === 'outputs-may-differ' ? this.checker.outputs : undefined
  }

  /** Undefined unless the primary runs other code. */
  get compared(): Compared | undefined {
    if (this.checker.mode !== 'results-before-ack') return this.mixedOutputs?.compared
    const { matched, startFrameNo } = this.checker.results
    const hasDiffered = this.difference !== undefined
    return {
      alike: matched - startFrameNo,
      otherwise: Number(hasDiffered),
      firstOtherwise: hasDiffered ? matched + 1 : undefined,
    }
  }

  // The start and end of a stream

  onLinkUp(incarnation: Incarnation): void {
    // A restarted peer may run other code.
    if (incarnation !== this.#incarnation) this.difference = undefined
    this.#incarnation = incarnation
    this.#announceDivergence()
  }

  /** Returns what the request for a transfer must take into account. */
  beforeTransfer(): 'other-results' | 'divergence' | undefined {
    const { policy, canTakeState } = this.#versions
    if (this.divergence.found) {
      // The member has lost sync for another reason before its repair was due.
      this.#context.durability.mark('altered')
      this.#needsSnapshot = true
    }
    // Code that can take the state does so once now, so that a failing `migrate` shows before the primary stops.
    if (policy.mode === 'transfer-only' && !canTakeState) this.difference = otherKind
    if (this.difference !== undefined) return 'other-results'
    return this.#needsSnapshot ? 'divergence' : undefined
  }

  /** A new stream starts after the last frame processed. */
  begin(): void {
    const { policy, peerNames } = this.#versions
    this.#replica.results.restart(comparesBeforeAck(policy.mode), peerNames)
    this.#replica.ledger.frameDigests = undefined
    this.checker = createChecker(policy.mode, this.#replica)
    this.difference = undefined
    this.#hasResults = this.#versions.peerSupports('results')
    this.#check = undefined
    this.divergence.begin()
  }

  /** Call after `begin`, if a transfer has led to it. */
  afterTransfer(epoch: Epoch, isReplayed: boolean): void {
    if (!isReplayed) this.#markEqual(epoch)
    this.#needsSnapshot = false
  }

  onSyncLost(reason: SyncLossReason): void {
    // The log still leads to a replica whose results differ, so a close can leave a snapshot.
    const isExplained = reason === 'lag' || this.difference !== undefined
    if (!isExplained) this.#context.durability.mark('altered')
    this.#needsSnapshot = !isExplained && (reason === 'state' || reason === 'divergence')
    this.#announceDivergence()
  }

  #announceDivergence(): void {
    if (this.#needsSnapshot && this.#versions.policy.handover === 'verified')
      this.#context.peer.send({ type: 'diverged' })
  }

  /** The stream has ended. */
  stop(): void {
    this.divergence.stop()
    this.#check = undefined
  }

  /** This member's state becomes the pair's. Returns `ResultMonitor.uncomparedFrames`. */
  onPromotion(): number {
    const { checker } = this
    if (checker.mode !== 'results-after-ack') return 0
    this.checker = { mode: 'state-only' }
    this.divergence.onPromotion()
    return checker.results.uncomparedFrames
  }

  // Results

  expect(frames: readonly FrameResults[]): void {
    if ('results' in this.checker) this.checker.results.expect(frames)
  }

  /** Returns the primary's frame in the form that this member's version must process. */
  toLocalFrame(frame: LoggedFrame): LoggedFrame {
    return expectsEqualState(this.checker.mode)
      ? frame
      : toLocalTimerFrame(frame, this.#replica.timers)
  }

  /** Compares the results of the frame just processed. */
  checkFrame(frameNo: number): SyncLossReason | undefined {
    if (this.checker.mode !== 'results-before-ack') return void this.checkDrainedFrame(frameNo)
    const found = this.checker.results.findDifference(frameNo)
    return found === undefined ? undefined : this.#refuse(found, frameNo)
  }

  /** As `checkFrame`, when there is nothing left to acknowledge. */
  checkDrainedFrame(frameNo: number): void {
    if (this.checker.mode !== 'results-after-ack') return
    const found = this.checker.results.findDifference(frameNo)
    if (found === undefined || this.divergence.found) return
    const cause = `${found} in frame ${frameNo} differs from the primary's`
    this.divergence.report({ cause, reason: 'divergence', matched: frameNo - 1 })
  }

  /** A frame has arrived that only the peer's kind of state can process. */
  refuseFrame(frameNo: number): SyncLossReason {
    return this.#refuse(otherKind, frameNo)
  }

  #refuse(difference: string, frameNo: number): SyncLossReason {
    this.#context.durability.mark('differing')
    this.reportDifference(difference, frameNo)
    return 'divergence'
  }

  reportDifference(difference: string, frameNo: number): void {
    this.difference = difference
    const error = new PairError('ERR_HOTPAIR_RESULTS_DIFFER', this.differenceText ?? '')
    this.#events.fault(error, frameNo)
  }

  /** Says why this member is out of sync and what helps, if its results have differed. */
  get differenceText(): string | undefined {
    const { difference } = this
    if (difference === undefined) return undefined
    const { policy, canTakeState } = this.#versions
    if (policy.mode === 'transfer-only' && !canTakeState)
      return 'the state has moved into tables, so this member is not in sync and does not take over; restart it with the code of the primary'
    const remedy = canTakeState
      ? 'switch over to it, which pauses calls while it copies the state, or restart it with the code of the primary'
      : 'it has no migrate function for the state of the primary, so restart it with one, or with the code of the primary'
    const option =
      policy.handover !== 'drained' && policy.mode !== 'transfer-only'
        ? ". To fail over anyway, set onResultsDiffer: 'continue' for a new version with migrate"
        : ''
    return `${difference} differs from the primary's, so this member is not in sync and does not take over while the primary is down; ${remedy}${option}`
  }

  // States

  /** Confirms a slice of the primary's check, unless that or anything before it has differed. */
  #answerCheck(comparison: Comparison): SyncLossReason | undefined {
    const { slice, scope, checkNo } = comparison
    const reason = this.divergence.onCheck()
    if (reason) return reason
    if (slice.index === 0) this.#check = this.#replica.digests.createPass(scope)
    let isEqual = false
    try {
      isEqual = this.#check?.matches(comparison) === true
    } catch (error) {
      this.failure = reasonOf(error)
      return 'state'
    }
    if (isEqual) return void this.#context.peer.send({ type: 'verified', checkNo })
    // Other code may store other values on purpose.
    if (expectsEqualState(this.checker.mode)) this.#onStatesDiffer()
    return 'state'
  }

  /** Records that both states are equal after the last frame processed. */
  #markEqual(epoch: Epoch): void {
    this.failure = undefined
    this.#equalAt = this.#replica.frameNo
    this.#replica.markEqual(epoch)
  }

  /** Compares the state with the primary's digest for the last frame processed. */
  checkState(expected: StateDigest | Comparison, epoch: Epoch): SyncLossReason | undefined {
    if ('checkNo' in expected && expected.checkNo > 0) return this.#answerCheck(expected)
    if (!expectsEqualState(this.checker.mode) || this.divergence.found) return undefined
    const { frameNo, digest, slice } = expected
    const guide = 'repeats' in expected ? expected.repeats : undefined
    let own: { readonly digest: bigint; readonly isLast: boolean } | undefined
    try {
      own = slice
        ? this.#replica.digests.slice(slice, guide)
        : { digest: this.#wholeDigest(), isLast: true }
      if (own?.isLast && slice?.index === 0) this.#replica.digests.journalWhole()
    } catch (error) {
      this.failure = reasonOf(error)
    }
    if (slice?.index === 0) this.#passStartedAt = frameNo
    if (own === undefined) return undefined
    if (
      (own.digest ^ BigInt(this.#hasResults && !guide ? this.#replica.results.total : 0)) ===
      digest
    ) {
      if (slice === undefined) this.#markEqual(epoch)
      else if (own.isLast) this.#onPassEqual()
      return undefined
    }
    return this.#onStatesDiffer()
  }

  #onStatesDiffer(): SyncLossReason | undefined {
    const { frameNo } = this.#replica
    if (this.checker.mode === 'results-after-ack') {
      const commands = this.checker.results.commandsSince(this.#equalAt)
      const suspects =
        commands.length > 0
          ? `command ${commands.join(' or ')}`
          : 'a timer, a message, a query or a replay of the log'
      const cause = `the state differs from the primary's at frame ${frameNo}, after ${suspects}`
      return void this.divergence.report({ cause, reason: 'state', matched: this.#equalAt })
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

  // Outputs

  /** Marks outputs as sent by the primary. All frames of the report must be processed. */
  applyReport({ processed, notices, said }: OutputReport): SyncLossReason | undefined {
    const { mixedOutputs } = this
    if (mixedOutputs === undefined) this.#replica.ledger.peerSent(notices)
    else if (said !== undefined) mixedOutputs.apply(said, processed)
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

function createChecker(
  mode: VerificationMode,
  { results, ledger, frameNo }: Replica<unknown>,
): Checker {
  switch (mode) {
    case 'state-only':
      return { mode }
    case 'results-after-ack':
      return { mode, results: new ResultMonitor(results) }
    case 'results-before-ack':
    case 'transfer-only':
      return { mode: 'results-before-ack', results: new ResultCheck(results, frameNo) }
    case 'outputs-may-differ':
      return { mode, outputs: new MixedOutputTracker(ledger, frameNo) }
  }
}
