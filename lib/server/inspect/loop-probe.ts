/**
 * Asks the standby's event loop for an answer (docs/PROTOCOL.md#the-native-link). Acknowledgements do not show
 * that it runs, because the link's thread sends them. Heartbeats show a stall only after a quarter of
 * `hangAfterMs`, and never during an announced block.
 *
 * A *probe* is a check of nothing, which release 0.4.0 answers too. Unlike most other packets, it does
 * not halt the link's thread.
 */

import type { Instant } from '../../util/branded.js'
import { firstProbeNo, type PassSlice } from '../../wire/verification.js'
import type { ServerContext } from '../context.js'
import type { Primary } from '../primary.js'
import type { OutboundStream } from '../replication/outbound.js'
import { defaultSliceWork } from './state-digests.js'

/** A probe can be lost with its link, or be replaced by a digest before it is written. */
const repeatAfterMs = 200

/** What is known of the follower of one stream. */
interface Exchange {
  readonly outbound: OutboundStream
  sentNo: number
  sentAt: number
  answeredNo: number
  /** When a probe or a slice of a check was last confirmed. */
  answeredAt: number
  waitingSince: Instant | undefined
}

export class LoopProbe<State> {
  /** Called when a probe is answered. */
  onAnswered: (() => void) | undefined
  readonly #context: ServerContext<State>
  readonly #primary: Primary<State>
  #nextNo = firstProbeNo
  #last: Exchange | undefined
  #emptySlice: PassSlice | undefined

  constructor(context: ServerContext<State>, primary: Primary<State>) {
    this.#context = context
    this.#primary = primary
  }

  /** False without a link to a follower, and beside a release before 0.4.0. */
  get canAsk(): boolean {
    const hasLink = this.#primary.outbound?.hasLink === true
    return hasLink && this.#context.versions.peerSupports('verification')
  }

  /** The number of the next probe. Its answer, or a later one, cannot have been given before now. */
  get nextNo(): number {
    return this.#nextNo
  }

  /** Whether an answer has been awaited for longer than `ackTimeoutMs`. */
  get isOverdue(): boolean {
    const since = this.#exchange?.waitingSince
    return since !== undefined && this.#isLongAgo(since)
  }

  /** Whether probe `no` or a later one is answered, and the last answer is recent. If not, it asks. */
  confirm(no: number): boolean {
    const exchange = this.#exchange
    if (exchange === undefined) return false
    if (exchange.answeredNo >= no && !this.#isLongAgo(exchange.answeredAt)) return true
    this.#ask(exchange, exchange.sentNo < no)
    return false
  }

  /**
   * Call periodically. Asks if `isWanted` or an answer is missing, unless the follower could be a
   * diverged one that takes any check as its signal to step down.
   */
  watch(isWanted: boolean): void {
    const { versions } = this.#context
    const exchange = this.#exchange
    if (exchange === undefined || (!isWanted && exchange.waitingSince === undefined)) return
    if (versions.policy.mode !== 'results-after-ack' || versions.peerSupports('loopProbes'))
      this.#ask(exchange, false)
  }

  /** Takes every `verified` message. */
  onVerified(checkNo: number): void {
    const exchange = this.#exchange
    if (exchange === undefined) return
    exchange.answeredAt = this.#context.options.clock.now()
    exchange.waitingSince = undefined
    if (checkNo < firstProbeNo || checkNo > exchange.sentNo) return
    exchange.answeredNo = checkNo
    this.onAnswered?.()
  }

  /** The answer may be lost with the link. */
  onLinkDown(): void {
    this.#last = undefined
  }

  get #exchange(): Exchange | undefined {
    const { outbound } = this.#primary
    if (outbound === undefined || !this.canAsk) this.#last = undefined
    else if (this.#last?.outbound !== outbound) {
      const never = Number.NEGATIVE_INFINITY
      const times = { sentAt: never, answeredAt: never, waitingSince: undefined }
      this.#last = { outbound, sentNo: 0, answeredNo: 0, ...times }
    }
    return this.#last
  }

  #isLongAgo(at: number): boolean {
    const { clock, ackTimeoutMs } = this.#context.options
    return clock.now() - at > ackTimeoutMs
  }

  #ask(exchange: Exchange, isUrgent: boolean): void {
    const { replica, options } = this.#context
    const { outbound, sentNo, answeredNo, sentAt } = exchange
    const now = options.clock.now()
    if (!isUrgent && answeredNo < sentNo && now - sentAt < repeatAfterMs) return
    exchange.waitingSince ??= now
    // A follower of 0.4.0 would abandon its half of a running check, and then find a difference.
    if (!outbound.isReadyForSlice || this.#primary.verification.check.isRunning) return
    this.#emptySlice ??= replica.digests.createPass('none').advance(defaultSliceWork)
    const checkNo = this.#nextNo++
    exchange.sentNo = checkNo
    exchange.sentAt = now
    outbound.compare({ ...this.#emptySlice, frameNo: replica.frameNo, scope: 'none', checkNo })
    outbound.pump()
  }
}
