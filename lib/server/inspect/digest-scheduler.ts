/**
 * Decides when the primary sends its follower a state digest (docs/PROTOCOL.md#state-digests): every
 * `digestEvery` frames, and after `process` has thrown, since that may have left a change half done.
 * A service's state is also due some time after any frame, so that a quiet pair compares it too.
 *
 * A small state is digested at once, after the frame at which that is due. A large one is digested in
 * a *pass* of slices, which a timer spreads out so that neither member pauses. A version 1 follower
 * understands only whole digests, which are then not started if they are expected to be too slow.
 */

import { reasonOf } from '../../api/errors.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import type { ServerOptions } from '../../ports/server.js'
import { elapsed, type Instant, instant, millis } from '../../util/branded.js'
import type { Replica } from '../replica/replica.js'
import type { OutboundStream } from '../replication/outbound.js'
import type { SliceResult } from './state-digests.js'

/** The longest acceptable pause: half of a visible stall, a fifth of the default `hangAfterMs`. */
const maxDigestMs = 100
/** The rest after a digest as a multiple of its duration, so that digests take 1 % of the time. */
const restFactor = 99
/** Below this load a pass may take 5 % of the time, so that it finds a divergence sooner. */
const lightFramesPerMs = 20
const lightRestFactor = 19
const minRestMs = 1
/** The most that an ordinary slice counts for. */
const maxSliceMs = 1
/** A shared state is digested in slices once this many whole digests in a row were slow. */
const maxSlowDigests = 3
const slowDigestMs = 5
/** Estimated serialized bytes that a slow host digests in a millisecond. */
const digestBytesPerMs = 40_000
/** The rest after a slow or failed digest. It doubles each time, up to the maximum. */
const minRetryMs = 10_000
const maxRetryMs = 3_600_000

/** The default `digestEvery` stands for this long on a quiet pair: 250 ms. */
const quietMsPerFrame = 0.25
/** A quiet pair rests this many times as long as its last pass took. */
const quietRestFactor = 4

type DigestSource = Pick<
  Replica<unknown>,
  'frameNo' | 'lastFaultFrame' | 'digests' | 'markEqual' | 'machine'
>
type DigestTarget = Pick<
  OutboundStream,
  'digest' | 'compare' | 'comparesByValue' | 'mode' | 'epoch' | 'isReadyForSlice' | 'pump'
>
type DigestOptions = Pick<
  ServerOptions<unknown>,
  'clock' | 'digestEvery' | 'digestSliceWork' | 'ackTimeoutMs'
>

interface Pass {
  readonly outbound: DigestTarget
  readonly work: number
  /** The frames after which the first and the latest slice were computed. */
  startFrameNo: number
  lastFrameNo: number
  readonly startedAt: Instant
  lastAt: Instant
  nextIndex: number
  timer: Timer | undefined
}

export class DigestScheduler {
  /** The estimated size of the state, once it has been measured. */
  stateBytes: number = Number.POSITIVE_INFINITY
  readonly #replica: DigestSource
  readonly #options: DigestOptions
  readonly #clock: ClockPort
  readonly #maxMs: number
  #comparedAt = 0
  #pausedUntil: Instant = instant(0)
  #retryMs = minRetryMs
  #error: string | undefined
  #slowDigests = 0
  #isSliced = false
  #pass: Pass | undefined
  #lastPassMs = 0
  #quietTimer: Timer | undefined

  constructor(replica: DigestSource, options: DigestOptions) {
    this.#replica = replica
    this.#options = options
    this.#clock = options.clock
    this.#maxMs = Math.min(maxDigestMs, options.ackTimeoutMs / 4)
  }

  /** The frame of the last snapshot or whole digest, or at which the last complete pass began. */
  get comparedAt(): number {
    return this.#comparedAt
  }

  /** Why states are not being compared although `digestEvery` asks for it. */
  get failure(): string | undefined {
    const isStopped = this.#options.digestEvery > 0 && !this.#isSliced
    return (isStopped ? this.#tooSlow(this.#replica.digests.expectedMs) : undefined) ?? this.#error
  }

  /** A new stream starts after `frameNo`, where both states are equal. */
  begin(frameNo: number, acceptsSlices = false): void {
    this.cancelPass()
    if (this.#retryMs > minRetryMs) this.#pausedUntil = instant(0)
    this.#comparedAt = frameNo
    this.#slowDigests = 0
    this.#isSliced = acceptsSlices && this.#options.digestSliceWork !== undefined
  }

  /** Starts a pass at once, in place of the digest that the snapshot of a large state lacks. */
  verifyTransfer(outbound: DigestTarget): void {
    const { digestEvery, digestSliceWork } = this.#options
    if (digestEvery === 0 || digestSliceWork === undefined || !this.#isSliced) return
    this.#scheduleSlice(this.#beginPass(outbound, digestSliceWork), minRestMs)
  }

  /** Call when the stream or its link ends, because the follower may have missed a slice. */
  cancelPass(): void {
    this.#quietTimer?.clear()
    this.#quietTimer = undefined
    this.#pass?.timer?.clear()
    this.#pass = undefined
  }

  /**
   * Sends a digest of the frame just processed, if one is due. The rest is checked against the
   * start of the batch, which saves a clock read per frame.
   */
  afterFrame(outbound: DigestTarget | undefined, batchStartedAt: Instant): void {
    const { frameNo, lastFaultFrame } = this.#replica
    const { digestEvery } = this.#options
    if (outbound === undefined || digestEvery === 0) return
    if (this.#quietTimer === undefined) this.compareSoon(outbound)
    if (frameNo - this.#comparedAt < digestEvery && lastFaultFrame <= this.#comparedAt) return
    if (this.#pass === undefined && batchStartedAt >= this.#pausedUntil) this.#start(outbound)
  }

  /** Compares a service's state after the frames so far, even if no more follow. */
  compareSoon(outbound: DigestTarget): void {
    const { digestEvery } = this.#options
    if (outbound.mode !== 'results-after-ack' || digestEvery === 0) return
    const delayMs = Math.max(digestEvery * quietMsPerFrame, quietRestFactor * this.#lastPassMs, 10)
    const { frameNo } = this.#replica
    this.#quietTimer ??= this.#clock.setTimer(millis(delayMs), () => {
      this.#quietTimer = undefined
      const isResting = this.#pass !== undefined || this.#clock.now() < this.#pausedUntil
      if (this.#comparedAt < frameNo && !isResting && outbound.isReadyForSlice) {
        this.#start(outbound)
        outbound.pump()
      }
      if (this.#comparedAt < this.#replica.frameNo) this.compareSoon(outbound)
    })
  }

  #start(outbound: DigestTarget): void {
    const { digestSliceWork } = this.#options
    const { hasIncrementalDigest } = this.#replica.machine.traits
    const expectedMs = Math.min(
      this.#replica.digests.expectedMs / 2,
      this.stateBytes / digestBytesPerMs,
    )
    const isAffordable = expectedMs <= this.#maxMs
    // Such a digest also lets a transfer skip the unchanged pages.
    const prefersWhole = hasIncrementalDigest && isAffordable && this.#slowDigests < maxSlowDigests
    if (this.#isSliced && digestSliceWork !== undefined && !prefersWhole) {
      return this.#sendSlice(this.#beginPass(outbound, digestSliceWork))
    }
    if (isAffordable) this.#sendWhole(outbound, this.#clock.now())
  }

  #sendWhole(outbound: DigestTarget, startedAt: Instant): void {
    const { frameNo } = this.#replica
    try {
      outbound.digest({ frameNo, digest: this.#replica.digests.whole() })
      // Safe before the comparison: a follower whose digest differs does not set the same mark.
      this.#replica.markEqual(outbound.epoch)
      this.#comparedAt = frameNo
      this.#error = undefined
    } catch (error) {
      this.#error = reasonOf(error)
    }
    const tookMs = elapsed(startedAt, this.#clock.now())
    this.#replica.digests.estimate(tookMs)
    this.#slowDigests = tookMs > slowDigestMs ? this.#slowDigests + 1 : 0
    if (tookMs > this.#maxMs) this.#slowDigests = maxSlowDigests
    this.#rest(restFactor * tookMs)
  }

  #beginPass(outbound: DigestTarget, work: number): Pass {
    const { frameNo } = this.#replica
    const now = this.#clock.now()
    const times = { startFrameNo: frameNo, lastFrameNo: frameNo, startedAt: now, lastAt: now }
    this.#pass = { outbound, work, nextIndex: 0, timer: undefined, ...times }
    return this.#pass
  }

  #scheduleSlice(pass: Pass, delayMs: number): void {
    pass.timer = this.#clock.setTimer(millis(Math.max(minRestMs, delayMs)), () => {
      if (!pass.outbound.isReadyForSlice) return this.#scheduleSlice(pass, 10 * minRestMs)
      this.#sendSlice(pass)
      pass.outbound.pump()
    })
  }

  #sendSlice(pass: Pass): void {
    const { outbound, work, nextIndex: index } = pass
    const { frameNo } = this.#replica
    const startedAt = this.#clock.now()
    let result: SliceResult | undefined
    try {
      result = this.#replica.digests.slice({ index, work })
      if (outbound.comparesByValue && result?.isLast && index === 0)
        this.#replica.digests.journalWhole()
    } catch (error) {
      return this.#failPass(reasonOf(error))
    }
    const tookMs = elapsed(startedAt, this.#clock.now())
    // Listing the keys of a huge object cannot be sliced, so spare the follower that pause. Any other
    // slow slice met a garbage collection or a busy host.
    const isHuge = result === undefined || result.mostKeys > work
    if (result === undefined || (isHuge && tookMs > this.#maxMs)) {
      return this.#failPass(this.#tooSlow(tookMs))
    }
    if (index === 0) pass.startFrameNo = frameNo
    if (result.isLast) this.#pass = undefined
    const isSmall = result.isLast && index === 0
    if (outbound.comparesByValue) outbound.compare({ ...result, frameNo, scope: 'all', checkNo: 0 })
    else if (isSmall) return this.#sendWhole(outbound, startedAt)
    else outbound.digest({ frameNo, digest: result.digest, slice: { index, work } })
    const isLight =
      !isSmall && frameNo - pass.lastFrameNo <= lightFramesPerMs * (startedAt - pass.lastAt)
    const restMs =
      (isHuge ? tookMs : Math.min(tookMs, maxSliceMs)) * (isLight ? lightRestFactor : restFactor)
    Object.assign(pass, { nextIndex: index + 1, lastFrameNo: frameNo, lastAt: startedAt })
    if (!result.isLast) return this.#scheduleSlice(pass, restMs)
    this.#comparedAt = pass.startFrameNo
    this.#lastPassMs = elapsed(pass.startedAt, startedAt)
    this.#error = undefined
    this.#rest(restMs)
  }

  #failPass(reason: string | undefined): void {
    this.#pass = undefined
    this.#error = reason
    this.#rest(0)
  }

  /** One slow digest may be due to a pause of the host or a briefly large state, so it is retried. */
  #rest(restMs: number): void {
    const hasFailed = this.failure !== undefined
    this.#pausedUntil = instant(this.#clock.now() + (hasFailed ? this.#retryMs : restMs))
    this.#retryMs = hasFailed ? Math.min(maxRetryMs, 2 * this.#retryMs) : minRetryMs
  }

  #tooSlow(tookMs: number): string | undefined {
    if (tookMs <= this.#maxMs) return undefined
    return `a digest takes ${Math.ceil(tookMs)} ms, above the limit of ${this.#maxMs} ms`
  }
}
