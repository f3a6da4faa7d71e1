/**
 * Runs reads of the state between frames, on this member alone (docs/PROTOCOL.md#reads). A read waits
 *
 * 1. for a round of `ReadIndex` that began after it arrived, and that it shares with others;
 * 2. for its turn to run;
 * 3. for the pair to accept the frames that its result depends on.
 *
 * If the epoch ends meanwhile, those frames may be lost, so the read starts again.
 */

import type { Epoch, HistoryId, Instant } from '../../util/branded.js'
import { Deque } from '../../util/deque.js'
import type { ServerContext } from '../context.js'
import { turnMs } from '../input/flow-control.js'
import { expectsEqualState } from '../verification/policy.js'
import { ReadIndex, type Sides } from './read-index.js'

export interface Read {
  /** Gets the pair time, and returns the last frame that the result depends on. Must not throw. */
  run(now: number): number
  /** The result of the last `run` may leave. */
  onAnswer(): void
  /** The read must go through the log instead. */
  onRefused(): void
}

export class Reads<State> {
  readonly index: ReadIndex<State>
  readonly #context: ServerContext<State>
  readonly #sides: Sides<State>
  #arrived: Read[] = []
  /** Those of the open round. */
  #confirming: Read[] = []
  readonly #confirmed = new Deque<Read>()
  #finished: { readonly read: Read; readonly frameNo: number }[] = []
  #count = 0
  /** In which the reads have come this far. */
  #epoch: Epoch | undefined
  #history: HistoryId | undefined
  #isScheduled = false
  /** The time that reads have run since they last yielded to the event loop. */
  #spentMs = 0

  constructor(context: ServerContext<State>, sides: Sides<State>) {
    this.#context = context
    this.#sides = sides
    this.index = new ReadIndex(context, sides)
  }

  get isIdle(): boolean {
    return this.#count === 0
  }

  /** False beside a peer that cannot confirm reads, or whose other code must give the same results. */
  get areAllowed(): boolean {
    const { versions } = this.#context
    const { primary } = this.#sides
    const hasPeer = this.index.needsPeer
      ? this.index.epoch !== undefined
      : primary.outbound !== undefined
    // With tables, a standby is in sync whatever its code, but only the primary's code may answer.
    const isServingCode = primary.isActive || versions.differences === undefined
    return (
      !hasPeer ||
      (expectsEqualState(versions.policy.mode) &&
        isServingCode &&
        versions.peerSupports('readIndex'))
    )
  }

  /** The last frame that this member knows to be accepted. On a follower it may be infinite. */
  get accepted(): number {
    const { primary, standby } = this.#sides
    return primary.isActive ? primary.accepted : standby.durableFrameNo
  }

  /** Whether frames are accepted only once this member's disk has them. */
  get awaitsDisk(): boolean {
    return Number.isFinite(this.#context.durability.durableFrameNo)
  }

  pairTime(now: Instant): number {
    const { replica, options } = this.#context
    const wall = options.clock.wall()
    return Math.max(Math.floor(wall + replica.clock.offsetFrom(now, wall)), replica.clock.last)
  }

  add(read: Read): void {
    this.#arrived.push(read)
    this.#count += 1
    this.#schedule()
  }

  /** Call after anything that a read, or the peer's request, may be waiting for. */
  update(): void {
    this.index.answer()
    if (!this.isIdle) this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    const { clock } = this.#context.options
    if (this.#spentMs < turnMs) return clock.defer(this.#turn)
    this.#spentMs = 0
    clock.nextTurn(this.#turn)
  }

  readonly #turn = (): void => {
    const { areAllowed } = this
    if (!areAllowed || !this.#isSameEpoch) this.#restart()
    if (areAllowed && this.#mayAnswer) {
      this.#confirm()
      this.#run()
    }
    this.#isScheduled = false
    if (!areAllowed) this.#end(this.#arrived.splice(0), 'onRefused')
    else if (this.#mayAnswer) {
      this.#release()
      const canConfirm = this.#arrived.length > 0 && this.#confirming.length === 0
      if (this.#confirmed.length > 0 || canConfirm) this.#schedule()
    }
  }

  get #isSameEpoch(): boolean {
    return this.#epoch === this.index.epoch && this.#history === this.#context.replica.heldHistory
  }

  get #mayAnswer(): boolean {
    const { primary, standby } = this.#sides
    if (this.#epoch === undefined || !this.#isSameEpoch) return false
    return primary.isActive
      ? this.#context.options.isGateOpen()
      : standby.verification.divergence.found === undefined
  }

  #restart(): void {
    const finished = this.#finished.splice(0).map(({ read }) => read)
    this.#arrived = [
      ...finished,
      ...this.#confirmed,
      ...this.#confirming.splice(0),
      ...this.#arrived,
    ]
    this.#confirmed.clear()
    this.index.cancel()
    this.#epoch = this.index.epoch
    this.#history = this.#context.replica.heldHistory
  }

  #confirm(): void {
    while (this.#epoch !== undefined) {
      if (this.#confirming.length === 0) this.#confirming = this.#arrived.splice(0)
      if (this.#confirming.length === 0 || !this.index.confirm(this.#epoch)) return
      for (const read of this.#confirming.splice(0)) this.#confirmed.push(read)
    }
  }

  #run(): void {
    const { options } = this.#context
    // A read may close the member.
    while (this.#spentMs < turnMs && this.#isSameEpoch) {
      const read = this.#confirmed.shift()
      if (read === undefined) return
      const startedAt = options.clock.now()
      this.#finished.push({ read, frameNo: read.run(this.pairTime(startedAt)) })
      this.#spentMs += options.clock.now() - startedAt
    }
  }

  #release(): void {
    const { accepted } = this
    const due = this.#finished.filter(({ frameNo }) => frameNo <= accepted)
    if (due.length === 0) return
    this.#finished = this.#finished.filter(({ frameNo }) => frameNo > accepted)
    this.#end(
      due.map(({ read }) => read),
      'onAnswer',
    )
  }

  #end(reads: readonly Read[], method: 'onAnswer' | 'onRefused'): void {
    this.#count -= reads.length
    for (const read of reads) read[method]()
    this.#sides.primary.drain.check()
  }
}
