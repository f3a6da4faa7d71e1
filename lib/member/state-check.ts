/**
 * Checks in the background that the primary's state could still be transferred. Both members of a
 * healthy pair build the state themselves, so nothing else would notice before a restart.
 */

import { serialize } from 'node:v8'
import { reasonOf } from '../api/errors.js'
import type { ProblemMessages } from '../api/problems.js'
import type { InstanceLookup } from '../api/program.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { StateScan } from '../server/inspect/state-scan.js'
import { millis } from '../util/branded.js'

interface StateCheckOptions {
  readonly clock: ClockPort
  readonly intervalMs: number
  readonly maxBytes: number
  /** Undefined unless this member is the primary. */
  readonly current: () => { readonly state: unknown; readonly frameNo: number } | undefined
  /** What a snapshot would hold in place of `state`. Called once per scan. Default: `state`. */
  readonly dataOf?: (state: unknown) => unknown
  /** See `Traits.userKey`. */
  readonly userKey?: string | undefined
  /** With these, the scan reads the live state. */
  readonly instances?: InstanceLookup | undefined
  /** Describes what `restore(snapshot(state))` loses. It cannot be sliced, and does not throw. */
  readonly findDataLoss?: () => string | undefined
  readonly announceBlock: (atMostMs: number) => () => void
  /** Called with the size of a state that can be transferred. */
  readonly measured: (estimatedBytes: number) => void
}

/** The scan runs for `sliceMs`, then leaves the event loop alone for `gapMs`. */
const sliceMs = 0.25
const gapMs = 1
const valuesPerStep = 128
/** Listing the keys of one huge object cannot be sliced. Such pauses get 2 % of the time. */
const restFactor = 50
const maxRestMs = 10_000
/** Measuring a state that is known to be too large gets 0.1 % of the time. */
const remeasureFactor = 1_000
/** The search for lost data gets 1 % of the time, and runs hourly if its pause is a long one. */
const lossRestFactor = 100
const longPauseMs = 250
const hourMs = 3_600_000
/** The block that is announced for each slice, so that a long one does not count as a hang. */
const maxBlockMs = 30_000

export class StateCheck {
  readonly #options: StateCheckOptions
  /** The result of the last complete scan. */
  #scanProblems: ProblemMessages = {}
  /** Kept when a later state loses nothing, because the code that lost the data is the same. */
  #loss: string | undefined
  #lossFrameNo: number | undefined
  #findLossAt = 0
  #timer: Timer | undefined
  #scan: StateScan | undefined
  #scannedFrameNo: number | undefined
  #longestSliceMs = 0
  /** By how many bytes the estimate was too high when the size was last measured. */
  #overestimate = 0
  #isTooLarge = false
  #remeasureAt = 0

  constructor(options: StateCheckOptions) {
    this.#options = options
    this.#schedule(options.intervalMs)
  }

  get problems(): ProblemMessages {
    const found = [this.#scanProblems['state-altered-by-transfer'], this.#loss].filter(Boolean)
    return { ...this.#scanProblems, 'state-altered-by-transfer': found.join('; ') || undefined }
  }

  close(): void {
    this.#timer?.clear()
  }

  #schedule(ms: number): void {
    this.#timer = this.#options.clock.setTimer(millis(ms), () => this.#run())
  }

  #run(): void {
    const { current, intervalMs, announceBlock } = this.#options
    const replica = current()
    if (replica === undefined) {
      this.#scanProblems = {}
      this.#loss = undefined
      this.#lossFrameNo = undefined
      this.#scan = undefined
      this.#scannedFrameNo = undefined
    } else if (this.#scan || replica.frameNo !== this.#scannedFrameNo) {
      if (this.#scan === undefined) this.#scannedFrameNo = replica.frameNo
      const endBlock = announceBlock(maxBlockMs)
      try {
        this.#slice(replica.state)
      } catch (error) {
        this.#scan = undefined
        this.#scanProblems = { 'state-not-transferable': notTransferable(reasonOf(error)) }
      }
      endBlock()
    }
    if (this.#scan) return this.#schedule(gapMs)
    if (replica !== undefined) this.#findLoss(replica.frameNo)
    this.#schedule(Math.max(intervalMs, Math.min(maxRestMs, restFactor * this.#longestSliceMs)))
    this.#longestSliceMs = 0
  }

  #findLoss(frameNo: number): void {
    const { clock, findDataLoss, announceBlock } = this.#options
    const startedAt = clock.now()
    if (!findDataLoss || frameNo === this.#lossFrameNo || startedAt < this.#findLossAt) return
    this.#lossFrameNo = frameNo
    const endBlock = announceBlock(maxBlockMs)
    this.#loss = findDataLoss() ?? this.#loss
    endBlock()
    const tookMs = clock.now() - startedAt
    this.#findLossAt = startedAt + (tookMs > longPauseMs ? hourMs : lossRestFactor * tookMs)
  }

  #slice(state: unknown): void {
    const { clock, measured, instances, userKey, dataOf = (same) => same } = this.#options
    const startedAt = clock.now()
    const scan =
      this.#scan ?? new StateScan(instances ? state : dataOf(state), { instances, userKey })
    let isDone = false
    do isDone = scan.advance(valuesPerStep)
    while (!isDone && clock.now() - startedAt < sliceMs)
    this.#longestSliceMs = Math.max(this.#longestSliceMs, clock.now() - startedAt)
    this.#scan = isDone ? undefined : scan
    if (!isDone) return
    const { refused, altered, bytes } = scan
    if (refused === undefined) measured(bytes)
    const reason = refused ? `it holds ${refused}` : this.#oversize(() => dataOf(state), bytes)
    this.#scanProblems = {
      'state-not-transferable': reason && notTransferable(reason),
      'state-altered-by-transfer':
        altered && `the state holds ${altered}, which a transfer does not preserve`,
    }
  }

  /** The estimate can be far too high, so a real serialization confirms it. */
  #oversize(data: () => unknown, estimate: number): string | undefined {
    const { clock, maxBytes } = this.#options
    const startedAt = clock.now()
    if (estimate <= maxBytes) this.#overestimate = Math.min(0, this.#overestimate)
    const exceeds = () => estimate - this.#overestimate > maxBytes
    if (exceeds() && (!this.#isTooLarge || startedAt >= this.#remeasureAt)) {
      this.#overestimate = estimate - serialize(data()).length
      this.#remeasureAt = startedAt + remeasureFactor * (clock.now() - startedAt)
    } else if (exceeds()) this.#scannedFrameNo = undefined
    this.#isTooLarge = exceeds()
    return this.#isTooLarge ? `it is larger than limits.stateBytes = ${maxBytes}` : undefined
  }
}

function notTransferable(reason: string): string {
  return `the state cannot be transferred to a restarted member: ${reason}`
}
