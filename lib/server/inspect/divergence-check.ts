/**
 * Compares a follower's state and outputs with the primary's, and reports a difference as a fault.
 * The states of different programs are not compared. If their outputs may differ too,
 * `MixedOutputTracker` interprets the reports.
 *
 * The follower of an `app` resynchronizes at once. A service may differ in every call, and would then
 * never have a standby. Its follower therefore stays able to take over until a *repair* is due
 * (docs/PROTOCOL.md#29).
 */

import { PairError, reasonOf } from '../../api/errors.js'
import type { SyncLossReason } from '../../core/event.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import type { ServerEvents } from '../../ports/server.js'
import { type Epoch, elapsed, millis } from '../../util/branded.js'
import type { StateDigest } from '../../wire/message.js'
import type { FrameResults } from '../../wire/upgrade-messages.js'
import type { Comparison } from '../../wire/verification.js'
import type { ServerContext } from '../context.js'
import type { LoggedFrame } from '../replica/frame-log.js'
import type { Replica } from '../replica/replica.js'
import type { OutputReport } from '../replication/inbound.js'
import { MixedOutputTracker, toLocalTimerFrame } from '../versions/mixed-version.js'
import type { VersionComparison } from '../versions/version-comparison.js'
import { ResultMonitor } from './result-monitor.js'
import type { StatePass } from './state-digests.js'

const divergenceAdvice =
  'the standby will resynchronize. Look for a clock, randomness or I/O in process().'

const serviceAdvice =
  'Look for a clock, randomness, a file, the environment or a module variable in the handler; ' +
  'strict: true replicates the first two'

/** A verdict on a failed primary comes within one window, and must find the standby in sync. */
const repairAfterWindows = 2
/** Between two repairs: long enough that the core does not count them as consecutive resyncs. */
const repairEveryWindows = 12
/** The rest after a repair as a multiple of its duration, so that repairs take 5 % of the time. */
const repairRestFactor = 19
const maxRepairRestMs = 600_000

export class DivergenceCheck<State> {
  /** Describes how the state of a service has come to differ, until it is replaced or takes over. */
  cause: string | undefined
  /** The last frame before that difference. */
  matched: number = Number.POSITIVE_INFINITY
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
  readonly #context: ServerContext<State>
  #monitor: ResultMonitor | undefined
  /** The primary's check that is in progress. */
  #check: StatePass | undefined
  #repairTimer: Timer | undefined
  #hasAskedForRepair = false
  #reason: SyncLossReason = 'divergence'
  #repairStartedAt: number | undefined
  #nextRepairAt = 0

  constructor(context: ServerContext<State>) {
    const { replica, options, versions, events } = context
    this.#context = context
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
    const { match } = this.#versions
    this.#isSameProgram = match === 'equal'
    this.#hasResults = this.#versions.peerSupports('results')
    this.#mixedOutputs = match === 'mixed' ? new MixedOutputTracker(ledger, frameNo) : undefined
    this.#monitor = this.#versions.isMonitored
      ? new ResultMonitor(this.#replica.results)
      : undefined
    this.#forgetCause()
    this.stop()
    if (this.#repairStartedAt === undefined) return
    const now = this.#clock.now()
    const restMs = Math.min(maxRepairRestMs, repairRestFactor * (now - this.#repairStartedAt))
    this.#nextRepairAt = now + repairEveryWindows * this.#context.agreed.current.windowMs + restMs
    this.#repairStartedAt = undefined
  }

  /** The stream has ended. */
  stop(): void {
    this.#repairTimer?.clear()
    this.#repairTimer = undefined
    this.#hasAskedForRepair = false
    this.#check = undefined
  }

  /** This member's state becomes the pair's. Returns `ResultMonitor.uncomparedFrames`. */
  onPromotion(): number {
    const { cause } = this
    const uncomparedFrames = this.#monitor?.uncomparedFrames ?? 0
    this.#forgetCause()
    this.#monitor = undefined
    if (cause === undefined) return uncomparedFrames
    const text = `this member has taken over although ${cause}; its state may contradict answers that clients were given`
    this.#events.fault(new PairError('ERR_HOTPAIR_DIVERGED', text))
    return uncomparedFrames
  }

  #forgetCause(): void {
    if (this.cause === undefined) return
    this.cause = undefined
    this.matched = Number.POSITIVE_INFINITY
    this.#events.diverged(false)
  }

  expect(frames: readonly FrameResults[]): void {
    this.#monitor?.expect(frames)
  }

  /** Compares the results of the frame just processed. */
  checkResults(frameNo: number): void {
    const found = this.#monitor?.findDifference(frameNo)
    if (found === undefined || this.cause !== undefined) return
    this.#onServiceDiverged(`${found} in frame ${frameNo} differs from the primary's`, 'divergence')
  }

  #onServiceDiverged(cause: string, reason: SyncLossReason): void {
    this.cause = cause
    this.#reason = reason
    this.matched = reason === 'state' ? this.#equalAt : this.#replica.frameNo - 1
    this.#context.durability.mark('differing')
    this.#events.diverged(true)
    this.#scheduleRepair()
    const text = `${cause}; the standby will resynchronize, and a failover until then keeps its own results. ${serviceAdvice}`
    this.#events.fault(new PairError('ERR_HOTPAIR_DIVERGED', text), this.#replica.frameNo)
  }

  /**
   * Asks for a check, whose arrival makes this member step down. The primary may have failed since its
   * last message, and this member must then still be in sync.
   */
  #scheduleRepair(): void {
    const minMs = repairAfterWindows * this.#context.agreed.current.windowMs
    const delayMs = Math.max(minMs, this.#nextRepairAt - this.#clock.now())
    this.#repairTimer = this.#clock.setTimer(millis(delayMs), () => {
      this.#scheduleRepair()
      if (!this.#context.canRejoin()) return
      this.#hasAskedForRepair = true
      this.#context.peer.send({ type: 'diverged' })
    })
  }

  /** Confirms a slice of the primary's check, unless that or anything before it has differed. */
  #answerCheck(comparison: Comparison): SyncLossReason | undefined {
    const { slice, scope, checkNo } = comparison
    if (this.#hasAskedForRepair) this.#repairStartedAt = this.#clock.now()
    if (this.cause !== undefined) return this.#reason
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
    if (this.#isSameProgram) this.#onStatesDiffer()
    return 'state'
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
  checkState(expected: StateDigest | Comparison, epoch: Epoch): SyncLossReason | undefined {
    if ('checkNo' in expected && expected.checkNo > 0) return this.#answerCheck(expected)
    if (!this.#isSameProgram || this.cause !== undefined) return undefined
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
      if (slice === undefined) this.markEqual(epoch)
      else if (own.isLast) this.#onPassEqual()
      return undefined
    }
    return this.#onStatesDiffer()
  }

  #onStatesDiffer(): SyncLossReason | undefined {
    const { frameNo } = this.#replica
    const commands = this.#monitor?.commandsSince(this.#equalAt)
    if (commands) {
      const suspects =
        commands.length > 0
          ? `command ${commands.join(' or ')}`
          : 'a timer, a message, a query or a replay of the log'
      const cause = `the state differs from the primary's at frame ${frameNo}, after ${suspects}`
      return void this.#onServiceDiverged(cause, 'state')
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
