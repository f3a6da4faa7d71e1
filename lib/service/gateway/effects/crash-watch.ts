/**
 * Finds the effects that end or hang their process (docs/HANGS.md#effects).
 *
 * A dying process cannot say why, so a primary notes each attempt of an effect that it has inherited
 * before it begins. A note that the next primary still finds counts as a crash. Other effects cost
 * nothing.
 *
 * An operator's kill leaves the same note. Before its last attempt an effect is therefore held for
 * longer than the former primary has lived. A failure in that time has another cause, and takes one
 * crash off the count. Without `strict`, so does a last attempt that far outlasts the one before.
 */

import type { Timer } from '../../../ports/clock.js'
import { millis } from '../../../util/branded.js'
import type { CrashNote } from '../../replicated/effects/pending.js'
import { type InputOptions, NoteWriter, pollMs } from './notes.js'

/** After so many crashes, effects start one after another, run one at a time, and are parked. */
const levels = { staggered: 3, alone: 4, parked: 5 } as const
/** The default of `retry.attempts`. Endless retries must not write notes without end. */
const maxWatchedAttempts = 5
/** What an attempt has left behind may end the process a little later. */
export const graceMs = 1_000
const staggeredHoldMs = 2_000
/** For a supervisor to restart the peer, and for the peer to sync. */
const maxStandbyWaitMs = 10_000
const minAloneHoldMs = 5_000
/** After the first start. The gaps shrink, so that a thousand starts take 8 s. */
const firstGapMs = 1_000
/** The bounds of the time between two notes of one attempt. The wall clock may jump. */
const [minRenewalMs, maxRenewalMs] = [1_000, 3_600_000]

export interface Suspect {
  readonly key: string
  crashes: number
  /** It is cleared once the process has survived this attempt. */
  readonly fatalAttempt: number
  /** The attempts that are running or within `graceMs` of their failure, in order. */
  readonly open: Map<number, Timer | undefined>
  /** Set while it is parked. */
  reason: string | undefined
  /** Its last attempt shows that the former crash had another cause if it runs for this long. */
  acquittalMs?: number
  /** Set while its note is due to be written again. */
  renewal?: Timer | undefined
}

export interface WatchOptions extends InputOptions {
  readonly isStrict?: boolean | undefined
  readonly compatibility?: '0.3' | undefined
}

export interface Inherited {
  readonly note: CrashNote | undefined
  /** The former primary has handed over, and has not failed. */
  readonly isPlanned: boolean
}

/** For one period as primary. */
export class CrashWatch {
  readonly #options: WatchOptions
  readonly #notes: NoteWriter
  readonly #since: number
  readonly #suspects = new Set<Suspect>()
  /** The held effects, each with what releases it. */
  readonly #withoutStandby = new Map<Suspect, () => void>()
  readonly #staggered = new Map<Suspect, () => void>()
  readonly #lone = new Map<Suspect, () => void>()
  /** While this one runs, no other held effect does. */
  #alone: Suspect | undefined
  /** On the monotonic clock. */
  #heldUntil = 0
  /** Set while all suspects wait for a standby. */
  #standbyPoll: Timer | undefined
  #releasedCount = 0
  #timer: Timer | undefined

  constructor(options: WatchOptions) {
    this.#options = options
    this.#notes = new NoteWriter(options)
    this.#since = options.clock.wall()
  }

  /** Undefined if nothing speaks against the effect. */
  inherit(key: string, { note, isPlanned }: Inherited, timeoutMs: number): Suspect | undefined {
    if (note === undefined && isPlanned) return undefined
    const { state = 'idle', attempt = 1, since = 0, until = Infinity, reason } = note ?? {}
    // One that is parked already may be fatal, so it still waits for an operator.
    if (this.#options.compatibility === '0.3' && reason === undefined) return undefined
    const crashes = (note?.crashes ?? 1) + Number(state === 'running' && !isPlanned)
    const suspect: Suspect = { key, crashes, fatalAttempt: attempt, open: new Map(), reason }
    this.#suspects.add(suspect)
    if (crashes >= levels.parked) {
      suspect.reason ??= `${crashes} primaries in a row crashed or hung while it was running`
    } else if (reason === undefined && crashes >= levels.staggered) {
      const endedAt = Math.min(this.#since, until)
      const livedMs = Math.min(endedAt - since, staggeredHoldMs + timeoutMs + graceMs)
      if (crashes === levels.alone && !this.#options.isStrict)
        suspect.acquittalMs = Math.max(minAloneHoldMs, 2 * (livedMs - staggeredHoldMs))
      const holdMs =
        crashes === levels.alone ? Math.max(minAloneHoldMs, 2 * livedMs) : staggeredHoldMs
      this.#heldUntil = Math.max(this.#heldUntil, this.#options.clock.now() + holdMs)
    }
    if (state === 'running') this.#write(suspect)
    return suspect
  }

  /** Holds all suspects for up to `maxStandbyWaitMs`. */
  awaitStandby(hasStandby: () => boolean): void {
    const { clock } = this.#options
    const deadline = clock.now() + maxStandbyWaitMs
    const poll = () => {
      const isOver = hasStandby() || clock.now() >= deadline
      this.#standbyPoll = isOver ? undefined : clock.setTimer(millis(pollMs), poll)
      if (!isOver) return
      for (const [suspect, release] of this.#withoutStandby) {
        if (!this.hold(suspect, release)) release()
      }
      this.#withoutStandby.clear()
    }
    this.#standbyPoll?.clear()
    poll()
  }

  /** Returns whether the next attempt must wait for `release`. */
  hold(suspect: Suspect, release: () => void): boolean {
    if (this.#standbyPoll) {
      this.#withoutStandby.set(suspect, release)
      return true
    }
    if (suspect.crashes < levels.staggered || suspect.open.size > 0) return false
    const queue = suspect.crashes === levels.staggered ? this.#staggered : this.#lone
    queue.set(suspect, release)
    this.#schedule()
    return true
  }

  /** Returns whether the attempt is watched. If so, it must wait for `start`. */
  begin(suspect: Suspect, attempt: number, start: () => void): boolean {
    if (attempt > maxWatchedAttempts) return false
    suspect.open.set(attempt, undefined)
    this.#write(suspect, start)
    return true
  }

  /** The attempt has failed in the ordinary way. */
  onFailure(suspect: Suspect, attempt: number): void {
    if (!suspect.open.has(attempt)) return
    const timer = this.#options.clock.setTimer(millis(graceMs), () => {
      suspect.open.delete(attempt)
      if (attempt >= suspect.fatalAttempt) suspect.crashes = 1
      this.#write(suspect)
      if (suspect.open.size === 0 || suspect.crashes === 1) this.#endTurn(suspect)
    })
    suspect.open.set(attempt, timer)
  }

  park(suspect: Suspect, reason: string): void {
    this.#withdraw(suspect)
    suspect.reason = reason
    this.#write(suspect)
  }

  /** For an operator's retry. One more crash parks a parked effect again; a held one is cleared. */
  pardon(suspect: Suspect): void {
    this.#withdraw(suspect)
    suspect.crashes = suspect.reason === undefined ? 1 : levels.alone
    suspect.reason = undefined
    delete suspect.acquittalMs
    this.#write(suspect)
  }

  /** Whether the next primary may not find the effect's newest note. */
  isWriting(key: string): boolean {
    return this.#notes.has(key)
  }

  /** The effect has a result. Its note goes with it, and still counts if the result is lost. */
  end(suspect: Suspect): void {
    this.#withdraw(suspect)
    this.#suspects.delete(suspect)
    this.#notes.drop(suspect.key)
  }

  /** `isClean` if the member is closing. After a cold start, nothing else would show that. */
  stop(isClean: boolean): void {
    for (const suspect of this.#suspects) {
      const wasRunning = suspect.open.size > 0
      this.#withdraw(suspect)
      if (!isClean) this.#notes.drop(suspect.key)
      else if (wasRunning) this.#write(suspect)
    }
    this.#timer?.clear()
    this.#standbyPoll?.clear()
    this.#notes.stop()
  }

  #write(suspect: Suspect, then?: () => void): void {
    const { key, crashes, fatalAttempt, open, reason } = suspect
    suspect.renewal?.clear()
    const common = { crashes, attempt: fatalAttempt, since: this.#since }
    let note: CrashNote | undefined
    if (reason !== undefined) note = { ...common, state: 'parked', reason }
    else if (open.size > 0)
      note = {
        ...common,
        state: 'running',
        attempt: Math.max(...open.keys()),
        ...this.#renewLater(suspect),
      }
    else if (crashes > 1)
      note = { ...common, state: 'idle', crashes: Math.min(crashes, levels.staggered) }
    this.#notes.write(key, note, then)
  }

  /**
   * The next primary may start after a long downtime, and then knows this one's lifetime only from the
   * note. The gaps grow, so that a long attempt writes few.
   */
  #renewLater(suspect: Suspect): Pick<CrashNote, 'until'> {
    const { clock } = this.#options
    const { crashes, acquittalMs } = suspect
    if (crashes === levels.alone && acquittalMs !== undefined) {
      suspect.renewal = clock.setTimer(millis(acquittalMs), () => {
        suspect.crashes = levels.staggered
        this.#write(suspect)
      })
    }
    if (crashes !== levels.staggered) return {}
    const gapMs = Math.max(minRenewalMs, Math.round((clock.wall() - this.#since) / 2))
    suspect.renewal = clock.setTimer(millis(Math.min(gapMs, maxRenewalMs)), () =>
      this.#write(suspect),
    )
    return { until: clock.wall() + gapMs }
  }

  #withdraw(suspect: Suspect): void {
    suspect.renewal?.clear()
    for (const timer of suspect.open.values()) timer?.clear()
    suspect.open.clear()
    this.#withoutStandby.delete(suspect)
    this.#staggered.delete(suspect)
    this.#lone.delete(suspect)
    this.#endTurn(suspect)
  }

  #endTurn(suspect: Suspect): void {
    if (this.#alone !== suspect) return
    this.#alone = undefined
    this.#schedule()
  }

  #schedule(): void {
    if (this.#alone || this.#lone.size + this.#staggered.size === 0) return
    const { clock } = this.#options
    this.#timer?.clear()
    this.#timer = clock.setTimer(millis(Math.max(0, this.#heldUntil - clock.now())), () => {
      const queue = this.#lone.size > 0 ? this.#lone : this.#staggered
      const [next] = queue
      if (next === undefined) return
      const [suspect, release] = next
      queue.delete(suspect)
      if (queue === this.#lone) this.#alone = suspect
      else this.#heldUntil = clock.now() + firstGapMs / ++this.#releasedCount
      release()
      this.#schedule()
    })
  }
}
