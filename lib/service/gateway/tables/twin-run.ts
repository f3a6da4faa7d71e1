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
  type OnDue,
} from '../../../api/program.js'
import type { ClockPort } from '../../../ports/clock.js'
import { millis } from '../../../util/branded.js'
import { isThenable } from '../../../util/thenable.js'

/** The repetition waits for timeouts up to this. For longer ones, it would miss its own deadline. */
const shortMs = 5_000
/** The standby's timers fire at least so much later than their twins on the primary. */
const lagMs = 10_000
const pollMs = millis(200)
/** A peer that was only slow is cleared of suspicion within this time. */
const maxBlamedMs = 60_000
/** After this, an interval or a connection that the run has started belongs to the application. */
const guardMs = 600_000
const maxFaults = 10

interface Parts {
  readonly call: NamedCall
  readonly clock: ClockPort
  readonly guard: LongGuard
  isPrimary(): boolean
  isClosed(): boolean
  report(error: PairError): void
  /** Called while the same call is known to have hung or crashed a member. */
  onBlamed(): void
}

export class TwinRun {
  readonly #parts: Parts
  readonly #following: Following
  readonly #startedAt: number
  readonly #peer: LongGuard['peer']
  readonly #dueSince = new WeakMap<FollowedTimer, number>()
  /** For how long a standby postpones each timer. It is 0 until the run is over. */
  #lagMs = 0
  #blamedAt: number | undefined
  #guardsUntil = Infinity
  #isCutShort = false
  #isCatching = false
  #hasSeenTwin = false
  #faultCount = 0

  constructor(following: Following, parts: Parts) {
    this.#following = following
    this.#parts = parts
    this.#startedAt = parts.clock.now()
    this.#peer = parts.guard.peer
    if (parts.guard.hasPeerRun(parts.call)) following.interceptTimers(this.#onDue)
  }

  onEnd(isCutShort: boolean): void {
    this.#guardsUntil = this.#parts.clock.now() + guardMs
    this.#isCutShort = isCutShort
    this.#guardIfRepeated()
  }

  /** Call once the code of a run that was cut short has ended. Resolves when the peer may repeat it. */
  async untilRepeatable(): Promise<void> {
    const { clock, isClosed } = this.#parts
    const endedAt = clock.now()
    // Each counts for one delay, because a poller renews its timer for ever.
    const isAwaited = ({ delayMs, hasRef, isInterval }: FollowedTimer) =>
      delayMs <= shortMs && hasRef && !isInterval && clock.now() <= endedAt + delayMs
    while (!isClosed() && this.#following.timers.some(isAwaited))
      await new Promise<void>((resolve) => clock.setTimer(pollMs, resolve))
    // The repetition begins only now, and may be slower.
    this.#lagMs = lagMs + 2 * (clock.now() - this.#startedAt)
    this.#guardIfRepeated()
  }

  close(): void {
    this.#guardIfRepeated()
    this.#following.close()
  }

  /** The role may change a moment after the client has left. A caller who only gives up causes no twin. */
  #guardIfRepeated(): void {
    const { call, clock, guard, isPrimary, isClosed } = this.#parts
    if (!this.#isCutShort || this.#isCatching || isClosed()) return
    if (isPrimary() && !guard.hasPeerRun(call)) return
    this.#isCatching = true
    this.#following.interceptTimers(this.#onDue)
    this.#following.catchErrors((error) => {
      const isGuarded = clock.now() < this.#guardsUntil && !isClosed()
      if (isGuarded) this.#reportThrown(error)
      return isGuarded
    })
  }

  /** A peer that stays in contact sends the repetition here. */
  get #mayHaveTwin(): boolean {
    const { call, guard } = this.#parts
    this.#hasSeenTwin ||= guard.hasPeerRun(call)
    return this.#hasSeenTwin || this.#peer === undefined || this.#peer !== guard.peer
  }

  readonly #onDue: OnDue = (timer, run) => {
    const { call, clock, guard, isPrimary, isClosed } = this.#parts
    if (isClosed()) return void (this.#blamedAt === undefined ? timer.call() : timer.clear())
    const now = clock.now()
    const suspicion = guard.suspicionOf(call)
    this.#blamedAt = suspicion === 'blamed' ? (this.#blamedAt ?? now) : undefined
    if (suspicion === 'blamed') this.#parts.onBlamed()
    if (now - (this.#blamedAt ?? now) > maxBlamedMs) return this.#clear(timer)
    const dueSince = this.#dueSince.get(timer) ?? now
    const isLagging =
      this.#lagMs > 0 &&
      !isPrimary() &&
      this.#mayHaveTwin &&
      (suspicion || now < dueSince + this.#lagMs)
    if (suspicion === 'blamed' || isLagging) {
      this.#dueSince.set(timer, dueSince)
      return timer.postpone(pollMs)
    }
    this.#dueSince.delete(timer)
    if (now > this.#guardsUntil) this.#following.stopIntercepting()
    const isLong = timer.delayMs > shortMs && !timer.isInterval
    if (isLong) this.#guardsUntil = Math.max(this.#guardsUntil, now + shortMs)
    // Following slows every promise, so a short timer that returns none does not keep it on.
    const work = () => (isThenable(timer.call()) || isLong ? shortMs : 0)
    if (!this.#isCatching) return run(work)
    try {
      run(work)
    } catch (error) {
      // The application's listeners must not get it, because they may have shut the peer down for its twin.
      this.#reportThrown(error)
    }
  }

  #clear(timer: FollowedTimer): void {
    timer.clear()
    const text = `a timer of ${labelOf(this.#parts.call)} was cleared, because the same call has hung or crashed a member`
    this.#report(new PairError('ERR_HOTPAIR_SUSPECT', text))
  }

  #reportThrown(error: unknown): void {
    const { message } = asPairError(error, 'ERR_HOTPAIR_HANDLER')
    const text = `a callback of an abandoned ${labelOf(this.#parts.call)} has failed: ${message}`
    this.#report(new PairError('ERR_HOTPAIR_HANDLER', text, { cause: error }))
  }

  #report(error: PairError): void {
    if (++this.#faultCount <= maxFaults) this.#parts.report(error)
  }
}
