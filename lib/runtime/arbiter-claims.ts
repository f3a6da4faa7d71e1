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
import type { ArbiterNotice, ArbiterPort } from '../ports/arbiter.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'

/** Bounds of the exponential back-off between attempts. */
const firstPauseMs = 20
const longestPauseMs = 1_000

export interface ArbiterClaimsOptions {
  readonly arbiter: ArbiterPort
  readonly clock: ClockPort
  readonly post: (happening: CoreInput) => void
  /** Called once each time the arbiter becomes reachable or unreachable. */
  readonly reach: (sight: Extract<ArbiterNotice, { kind: 'reach' }>) => void
  /** Called after a swap that succeeded, or with the `error` of one that failed. */
  readonly claimed?: (error?: unknown) => void
}

interface Asked {
  /** The core has withdrawn the claim. */
  isUnwanted: boolean
  /** An attempt may have been applied, or still may be. */
  isInDoubt: boolean
}

export class ArbiterClaims {
  readonly #options: ArbiterClaimsOptions
  readonly #ending = new AbortController()
  readonly #pauses = new Set<Timer>()
  #unwatch: (() => void) | undefined
  #isReading = false
  #asked: Asked | undefined

  constructor(options: ArbiterClaimsOptions) {
    this.#options = options
  }

  /** Starts watching the arbiter and posting changes of its record. */
  open(): void {
    const { arbiter, post, reach } = this.#options
    this.#unwatch = arbiter.watch((sight) => {
      if (sight.kind === 'reach') reach(sight)
      else post({ type: 'kept', kept: sight.record })
    })
  }

  /** Stops watching and retrying. An unanswered claim may still be applied. Idempotent. */
  close(): void {
    this.#unwatch?.()
    this.#unwatch = undefined
    this.#ending.abort()
    for (const pause of this.#pauses) pause.clear()
    this.#pauses.clear()
  }

  read(): void {
    if (this.#isReading) return
    this.#isReading = true
    this.#until(
      (signal) => this.#options.arbiter.read(signal),
      (kept) => {
        this.#isReading = false
        this.#options.post({ type: 'kept', kept })
      },
    )
  }

  /** Swaps `expected` for `next`. `delay` precedes the first attempt. */
  claim(expected: ArbiterRecord | undefined, next: ArbiterRecord, delay: Millis): void {
    const { arbiter, post, claimed } = this.#options
    const { claim } = next
    const asked: Asked = { isUnwanted: false, isInDoubt: false }
    this.#asked = asked
    const swap = async (signal: AbortSignal) => {
      if (asked.isUnwanted && !asked.isInDoubt) return undefined
      try {
        const outcome = await arbiter.swap(expected, next, signal)
        if (outcome.isSwapped) claimed?.()
        return outcome
      } catch (error) {
        claimed?.(error)
        asked.isInDoubt ||= !isPairError(error) || error.code !== unreachable
        throw error
      }
    }
    const ask = () =>
      this.#until(swap, (outcome) => {
        if (outcome === undefined) return post({ type: 'withdrawn', claim })
        const isOurs = outcome.isSwapped || outcome.found?.claim === claim
        if (isOurs) post({ type: 'granted', claim })
        else post({ type: 'refused', claim, found: outcome.found })
      })
    if (delay === 0) ask()
    else this.#pause(delay, ask)
  }

  /** Drops the latest claim before its next attempt, unless an earlier attempt is in doubt. */
  withdraw(): void {
    if (this.#asked) this.#asked.isUnwanted = true
  }

  /** Repeats `request` until it is answered, or until this object or the arbiter is closed. */
  #until<Answer>(
    ask: (signal: AbortSignal) => Promise<Answer>,
    answered: (answer: Answer) => void,
    pauseMs: number = firstPauseMs,
  ): void {
    const { signal } = this.#ending
    if (signal.aborted) return
    ask(signal).then(
      (answer) => {
        if (!signal.aborted) answered(answer)
      },
      (error: unknown) => {
        if (signal.aborted || asPairError(error, 'ERR_HOTPAIR_ARBITER_UNKNOWN').code === closed)
          return
        const next = Math.min(longestPauseMs, 2 * pauseMs)
        this.#pause(millis(pauseMs), () => this.#until(ask, answered, next))
      },
    )
  }

  #pause(delay: Millis, then: () => void): void {
    const pause = this.#options.clock.setTimer(delay, () => {
      this.#pauses.delete(pause)
      then()
    })
    this.#pauses.add(pause)
  }
}

const closed = 'ERR_HOTPAIR_CLOSED'
/** The only error after which a swap is known not to have been applied: see `ArbiterPort`. */
const unreachable = 'ERR_HOTPAIR_ARBITER_UNREACHABLE'
