/**
 * Guards what a long query's run leaves behind if it may have a twin on the peer: because it was cut short, or
 * because it repeats such a run (docs/PROTOCOL.md#long-queries). Both twins would otherwise fail in the same callback.
 */

import { asPairError, PairError } from '../../../api/errors.js'
import {
  type FollowedTimer,
  type Following,
  type LongGuard,
  labelOf,
  type NamedCall,
} from '../../../api/program.js'
import type { ClockPort } from '../../../ports/clock.js'
import { outsideRequests } from '../../../runtime/async-context.js'
import { type Millis, millis } from '../../../util/branded.js'

/** The repetition waits for timeouts up to this. For longer ones, it would miss its own deadline. */
const shortMs = 5_000
/** The first run's timers fire at least so much earlier, so that the peer learns of a failure in time. */
const leadMs = millis(1_000)
const pollMs = millis(200)
/** A peer that was only slow is cleared of suspicion within this time. */
const maxHeldMs = 60_000
/** After this, an interval or a connection that the run has started belongs to the application. */
const guardMs = 600_000

interface Parts {
  readonly call: NamedCall
  readonly clock: ClockPort
  readonly guard: LongGuard
  isClosed(): boolean
  report(error: PairError): void
  /** Called while the same call is known to have hung or crashed a member. */
  onBlamed(): void
}

export class TwinRun {
  readonly #parts: Parts
  readonly #following: Following
  /** With what runs each, in the order in which they became due. */
  readonly #held = new Map<FollowedTimer, () => unknown>()
  #blamedAt: number | undefined
  #guardsUntil = Infinity
  #isCutShort = false

  constructor(following: Following, parts: Parts) {
    this.#following = following
    this.#parts = parts
    if (!parts.guard.hasPeerRun(parts.call)) return
    following.interceptTimers((timer, run) => {
      // Both twins may have computed their delay from one deadline.
      if (timer.delayMs <= shortMs || timer.isInterval) this.#onDue(timer, run)
      else this.#after(leadMs, () => this.#onDue(timer, run))
    })
  }

  onEnd(isCutShort: boolean): void {
    const { clock } = this.#parts
    this.#guardsUntil = Math.min(this.#guardsUntil, clock.now() + guardMs)
    if (!isCutShort) return
    this.#isCutShort = true
    this.#following.interceptTimers((timer, run) => this.#onDue(timer, run))
    this.#following.catchErrors((error) => {
      const isGuarded = clock.now() < this.#guardsUntil && !this.#parts.isClosed()
      if (isGuarded) this.#reportThrown(error)
      return isGuarded
    })
  }

  /** Resolves when the peer may repeat the run. */
  async untilRepeatable(): Promise<void> {
    const sleep = (ms: Millis) => new Promise<void>((resolve) => this.#after(ms, resolve))
    const has = (test: (timer: FollowedTimer) => boolean) =>
      !this.#parts.isClosed() && this.#following.timers.some(test)
    while (has((timer) => timer.delayMs <= shortMs && timer.hasRef && !timer.isInterval))
      await sleep(pollMs)
    if (has((timer) => timer.delayMs <= shortMs || timer.isInterval)) await sleep(leadMs)
  }

  close(): void {
    this.#following.close()
  }

  #onDue(timer: FollowedTimer, run: () => unknown): void {
    const isPolling = this.#held.size > 0
    this.#held.set(timer, run)
    if (!isPolling) this.#runHeld()
  }

  #runHeld(): void {
    const { call, clock, guard } = this.#parts
    const now = clock.now()
    const suspicion = this.#parts.isClosed() ? undefined : guard.suspicionOf(call)
    this.#blamedAt = suspicion === 'blamed' ? (this.#blamedAt ?? now) : undefined
    if (suspicion === 'blamed') this.#parts.onBlamed()
    if (now - (this.#blamedAt ?? now) > maxHeldMs) return this.#clearHeld()
    if (suspicion) return this.#after(pollMs, () => this.#runHeld())
    const [next] = this.#held
    if (next === undefined) return
    this.#held.delete(next[0])
    if (this.#held.size > 0) this.#after(millis(0), () => this.#runHeld())
    this.#run(...next)
  }

  #run(timer: FollowedTimer, run: () => unknown): void {
    const now = this.#parts.clock.now()
    if (now > this.#guardsUntil) this.#following.stopIntercepting()
    // For the promises of a timer that has outlasted the guard.
    if (!timer.isInterval && timer.delayMs > shortMs)
      this.#guardsUntil = Math.max(this.#guardsUntil, now + leadMs)
    if (!this.#isCutShort) return void run()
    // The application's listeners must not get this error, because they may shut both members down.
    new Promise((resolve) => resolve(run())).catch((error: unknown) => {
      timer.clear()
      this.#reportThrown(error)
    })
  }

  #clearHeld(): void {
    for (const timer of this.#held.keys()) timer.clear()
    this.#held.clear()
    const text = `a timer of ${labelOf(this.#parts.call)} was cleared, because the same call has hung or crashed a member`
    this.#parts.report(new PairError('ERR_HOTPAIR_SUSPECT', text))
  }

  #reportThrown(error: unknown): void {
    const { message } = asPairError(error, 'ERR_HOTPAIR_HANDLER')
    const text = `a callback of an abandoned ${labelOf(this.#parts.call)} has failed: ${message}`
    this.#parts.report(new PairError('ERR_HOTPAIR_HANDLER', text, { cause: error }))
  }

  /** Such a timer must not count as the query's own. */
  readonly #after = outsideRequests((ms: Millis, onDue: () => void): void => {
    this.#parts.clock.setTimer(ms, onDue)
  })
}
