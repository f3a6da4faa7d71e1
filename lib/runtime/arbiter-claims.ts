/**
 * Sends the core's reads and claims to the arbiter, retries until they are answered, and posts the
 * replies as inputs.
 *
 * A swap whose reply was lost may have been applied, or still may be. Repeating it is safe, because
 * at most one swap from a given record succeeds. Only a claim that certainly never arrived can be
 * withdrawn.
 */

import { asPairError, isPairError } from '../api/errors.js'
import type { CoreInput } from '../core/event.js'
import type { ArbiterRecord } from '../core/state.js'
import type {
  ArbiterNotice,
  ArbiterPort,
  SwapOutcome,
  TailReply,
  TailRequest,
} from '../ports/arbiter.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'
import type { LogPoint } from '../util/log-point.js'
import { HeadStart } from './head-start.js'
import { type PositionSwap, PositionWriter } from './position-writer.js'
import { RecordAudit } from './record-audit.js'
import { WriteCheck } from './write-check.js'

/** Bounds of the exponential back-off between attempts. */
const minBackOffMs = 20
const maxBackOffMs = 1_000

export interface ArbiterClaimsOptions {
  readonly arbiter: ArbiterPort
  readonly clock: ClockPort
  readonly post: (input: CoreInput) => void
  /** Called once for each change of the arbiter's reachability. */
  readonly reach: (notice: Extract<ArbiterNotice, { kind: 'reach' }>) => void
  /** Given with `storage`. See `positionSwap`. */
  readonly positionSwap?: (() => PositionSwap | undefined) | undefined
  /** Called with each result of the audit. */
  readonly audited?: (isRecordLost: boolean) => void
}

interface PendingClaim {
  readonly id: bigint
  /** The core has withdrawn the claim. */
  isWithdrawn: boolean
  /** No attempt has begun. */
  isDelayed: boolean
  /** An attempt may have been applied, or still may be. */
  isInDoubt: boolean
  /** Makes one more attempt at once. Undefined once the claim is answered. */
  repeat?: (() => void) | undefined
}

export class ArbiterClaims {
  readonly headStart: HeadStart
  readonly #options: ArbiterClaimsOptions
  readonly #closing = new AbortController()
  readonly #timers = new Set<Timer>()
  readonly #audit: RecordAudit
  #unwatch: (() => void) | undefined
  #isReading = false
  #lastClaim: PendingClaim | undefined
  #writeCheck: WriteCheck | undefined
  #positions: PositionWriter | undefined
  #isReachable = true
  /** What the core was last told. */
  #canGrant: boolean | undefined

  constructor(options: ArbiterClaimsOptions) {
    this.#options = options
    this.headStart = new HeadStart(options.arbiter, options.clock)
    this.#audit = new RecordAudit({
      ...options,
      onResult: (found, newest) => {
        options.audited?.(newest !== undefined)
        if (newest) options.post({ type: 'record-lost', found, newest })
      },
    })
  }

  /** Why the arbiter cannot write, although it answers reads. */
  get writeFailure(): string | undefined {
    return this.#writeCheck?.failure
  }

  /** Starts watching the arbiter and posting changes of its record. */
  open(): void {
    const { arbiter, clock, post, reach, positionSwap: nextSwap } = this.#options
    this.#writeCheck = new WriteCheck(arbiter, clock, () => this.#reportAbility())
    const onStored = ({ expected, next }: PositionSwap) => {
      // The watch may be late, and the next claim should not be refused for that.
      if (nextSwap?.()?.expected === expected) post({ type: 'kept', kept: next })
    }
    this.#positions = nextSwap && new PositionWriter({ arbiter, clock, nextSwap, onStored })
    this.#unwatch = arbiter.watch((notice) => {
      this.#audit.onNotice(notice)
      const last = this.#lastClaim
      // A record with this claim is its grant. Waiting for the reply would cost a step of the core.
      if (last?.repeat && notice.kind === 'record' && notice.record?.claim === last.id) {
        last.repeat = undefined
        return post({ type: 'granted', claim: last.id })
      }
      // The arbiter is back. An open claim keeps the member from storing a permit.
      if (last?.isInDoubt && (notice.kind === 'record' || notice.isReachable)) last.repeat?.()
      if (notice.kind === 'record') return post({ type: 'kept', kept: notice.record })
      // The answer to a ping may have been lost with the connection.
      this.headStart.reset()
      reach(notice)
      this.#isReachable = notice.isReachable
      this.#canGrant ??= !notice.isReachable
      this.#reportAbility()
    })
  }

  /** To the core, an arbiter that cannot grant a claim is down, whatever the reason. */
  #reportAbility(): void {
    const canGrant = this.#isReachable && this.writeFailure === undefined
    if (canGrant === (this.#canGrant ?? true)) return
    this.#canGrant = canGrant
    this.#options.post({ type: 'arbiter-reach', isReachable: canGrant })
  }

  /** Stops watching and retrying. An unanswered claim may still be applied. Idempotent. */
  close(): void {
    this.#unwatch?.()
    this.#unwatch = undefined
    this.#closing.abort()
    this.#audit.close()
    this.#writeCheck?.close()
    this.#positions?.close()
    for (const timer of this.#timers) timer.clear()
    this.#timers.clear()
  }

  read(): void {
    if (this.#isReading) return
    this.#isReading = true
    this.#retry(
      (signal) => this.#options.arbiter.read(signal),
      (kept) => {
        this.#isReading = false
        this.#audit.onRecord(kept)
        this.#options.post({ type: 'kept', kept })
      },
    )
  }

  /** Makes one attempt. Undefined if the arbiter stores no tail. */
  tail(request: TailRequest): Promise<TailReply> | undefined {
    return this.#options.arbiter.tail?.(request, this.#closing.signal)
  }

  /** See `RecordAudit.expect`. */
  expect(record: ArbiterRecord): void {
    this.#audit.expect(record)
  }

  /** Swaps `expected` for `next`. `delay` is the peer's head start, and `log` as in `ArbiterPort.swap`. */
  claim(
    expected: ArbiterRecord | undefined,
    next: ArbiterRecord,
    delay: Millis,
    log?: LogPoint,
  ): void {
    const { arbiter, post } = this.#options
    const { claim } = next
    const pending: PendingClaim = {
      id: claim,
      isWithdrawn: false,
      isDelayed: true,
      isInDoubt: false,
    }
    this.#lastClaim = pending
    const swap = async (signal: AbortSignal) => {
      if (!pending.repeat || (pending.isWithdrawn && !pending.isInDoubt)) return undefined
      try {
        const outcome = await arbiter.swap(expected, next, signal, log)
        if (outcome.isSwapped) this.#writeCheck?.onClaimResult()
        return outcome
      } catch (error) {
        if (pending.repeat !== undefined) this.#writeCheck?.onClaimResult(error)
        // Only this code proves that the swap was not applied: see `ArbiterPort`.
        pending.isInDoubt ||=
          !isPairError(error) || error.code !== 'ERR_HOTPAIR_ARBITER_UNREACHABLE'
        throw error
      }
    }
    const { signal } = this.#closing
    const onReply = (outcome: SwapOutcome | undefined) => {
      if (!pending.repeat || signal.aborted) return
      pending.repeat = undefined
      if (outcome === undefined) return post({ type: 'withdrawn', claim })
      const isOurs = outcome.isSwapped || outcome.found?.claim === claim
      this.#audit.onRecord(isOurs ? next : outcome.found)
      if (isOurs) post({ type: 'granted', claim })
      else post({ type: 'refused', claim, found: outcome.found })
    }
    pending.repeat = () => void swap(signal).then(onReply, () => {})
    const start = () => {
      pending.isDelayed = false
      this.#retry(swap, onReply)
    }
    if (delay === 0) start()
    else this.#afterHeadStart(delay, start)
  }

  #afterHeadStart(length: Millis, start: () => void): void {
    const passed = this.headStart.passed(length)
    if (passed === length) return start()
    this.#after(millis(length - passed), () => {
      const hasAnswered = this.headStart.passed(length) < passed
      if (hasAnswered) this.#after(passed, start)
      else start()
    })
  }

  /**
   * Drops the latest claim before its next attempt, unless an earlier attempt is in doubt.
   * With `endsDelay`, one that waits for its first attempt is dropped at once.
   */
  withdraw(endsDelay = false): void {
    const last = this.#lastClaim
    if (last === undefined) return
    last.isWithdrawn = true
    if (endsDelay && last.isDelayed) last.repeat?.()
  }

  /** Repeats `request` until it is answered, or until this object or the arbiter is closed. */
  #retry<Reply>(
    request: (signal: AbortSignal) => Promise<Reply>,
    onReply: (reply: Reply) => void,
    backOffMs: number = minBackOffMs,
  ): void {
    const { signal } = this.#closing
    if (signal.aborted) return
    request(signal).then(
      (reply) => {
        if (!signal.aborted) onReply(reply)
      },
      (error: unknown) => {
        if (signal.aborted) return
        if (asPairError(error, 'ERR_HOTPAIR_ARBITER_UNKNOWN').code === 'ERR_HOTPAIR_CLOSED') return
        const next = Math.min(maxBackOffMs, 2 * backOffMs)
        this.#after(millis(backOffMs), () => this.#retry(request, onReply, next))
      },
    )
  }

  #after(delay: Millis, run: () => void): void {
    const timer = this.#options.clock.setTimer(delay, () => {
      this.#timers.delete(timer)
      run()
    })
    this.#timers.add(timer)
  }
}
