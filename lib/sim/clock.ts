/**
 * Virtual time: the global event queue, and the clocks that a host and a process derive from it.
 *
 * Everything in a simulation is an entry in one queue, ordered by time and then by insertion, so a
 * run depends only on its seed. Promises of the code under test settle between entries.
 */

import type { ClockPort, Timer, TimerKind } from '../ports/clock.js'
import { type Instant, instant, type Millis, millis } from '../util/branded.js'
import { Heap } from '../util/heap.js'

type EntryKind = TimerKind | 'quiet' | undefined

class Entry implements Timer {
  at: number
  readonly order: number
  readonly kind: EntryKind
  run: (() => void) | undefined

  constructor(at: number, order: number, kind: EntryKind, run: () => void) {
    this.at = at
    this.order = order
    this.kind = kind
    this.run = run
  }

  clear(): void {
    this.run = undefined
  }
}

/** Microtask rounds between two entries. Must exceed the longest chain of awaits in the library. */
const promiseRounds = 5
const settled = Promise.resolve()

export class VirtualClock implements ClockPort {
  readonly #entries = new Heap<Entry>(isBefore)
  #now = 0
  #order = 0
  #deferred: (() => void)[] = []
  /** Called between two entries, not counting quiet ones, once promises have settled. */
  onStep: (() => void) | undefined
  /** Unix time in milliseconds at virtual time 0. */
  readonly wallAtStart: number

  constructor(wallAtStart = 1_700_000_000_000) {
    this.wallAtStart = wallAtStart
  }

  /** The number of entries scheduled so far. */
  get count(): number {
    return this.#order
  }

  /** When the next entry is due. */
  get nextAt(): number {
    return this.#entries.first?.at ?? Number.POSITIVE_INFINITY
  }

  now(): Instant {
    return instant(this.#now)
  }

  wall(): number {
    return this.wallAtStart + this.#now
  }

  setTimer(delay: Millis, fire: () => void, kind?: TimerKind): Timer {
    return this.#schedule(this.#now + Math.max(delay, 0), fire, kind)
  }

  /**
   * A timer whose callback settles no promise and defers nothing, such as the tick of a native
   * thread. No microtask rounds follow it, which makes idle time cheap to simulate.
   */
  setQuietTimer(delay: Millis, fire: () => void): void {
    this.#schedule(this.#now + Math.max(delay, 0), fire, 'quiet')
  }

  /** Accounts for `ms` of computation by the caller. All entries due meanwhile run late. */
  spend(ms: Millis): void {
    this.#now += ms
  }

  /**
   * Moves time to `leadMs` before `until`, or before the first entry without a kind. The entries with a
   * kind are postponed by as much. Returns the skipped time.
   */
  skip(until: number, leadMs: Millis): number {
    const postponed: Entry[] = []
    for (let entry = this.#entries.first; entry; entry = this.#entries.first) {
      if (entry.run && entry.kind === undefined) break
      this.#entries.shift()
      if (entry.run) postponed.push(entry)
    }
    const ms = Math.max(0, Math.floor(Math.min(until, this.nextAt) - leadMs - this.#now))
    this.#now += ms
    for (const entry of postponed) {
      entry.at += ms
      this.#entries.push(entry)
    }
    return ms
  }

  defer(run: () => void): void {
    this.#deferred.push(run)
  }

  nextTurn(run: () => void): void {
    this.#schedule(this.#now, run, undefined)
  }

  /** Runs all entries up to the virtual time `until`, in milliseconds, or until `mustStop`. */
  run(until: number, mustStop?: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      let rounds = promiseRounds
      const pump = (): void => {
        try {
          if (this.#deferred.length > 0) this.#runDeferred()
          rounds -= 1
          const isDone = rounds === 0 && (mustStop?.() || !this.#runEntry(until))
          if (isDone) return resolve()
          if (rounds === 0) rounds = promiseRounds
          void settled.then(pump)
        } catch (error) {
          reject(error)
        }
      }
      void settled.then(pump)
    })
  }

  /** Runs entries up to and including the first that is not quiet. False if there is none. */
  #runEntry(until: number): boolean {
    this.onStep?.()
    for (;;) {
      const entry = this.#take(until)
      if (entry === undefined) break
      this.#now = Math.max(this.#now, entry.at)
      const { run } = entry
      if (run === undefined) continue
      run()
      if (entry.kind !== 'quiet') return true
    }
    this.#now = Math.max(this.#now, until)
    return false
  }

  #runDeferred(): void {
    const deferred = this.#deferred
    this.#deferred = []
    for (const run of deferred) run()
  }

  #schedule(at: number, run: () => void, kind: EntryKind): Entry {
    const entry = new Entry(at, this.#order, kind, run)
    this.#order += 1
    this.#entries.push(entry)
    return entry
  }

  #take(until: number): Entry | undefined {
    const { first } = this.#entries
    return first === undefined || first.at > until ? undefined : this.#entries.shift()
  }
}

function isBefore(one: Entry, other: Entry): boolean {
  return one.at < other.at || (one.at === other.at && one.order < other.order)
}

/** How the clocks of one host differ from virtual time. */
export interface Drift {
  /** Host milliseconds per virtual millisecond; 1 is an exact clock. */
  readonly rate: number
  /** How far the wall clock is ahead. */
  readonly wallOffsetMs: number
}

/**
 * The clocks of one host: virtual time with drift, and a wall clock that may jump. The protocol
 * must be correct for any two hosts, so simulated drift is somewhat larger than that of real
 * hardware.
 */
export class SimTime {
  readonly #clock: VirtualClock
  readonly #rate: number
  #wallOffsetMs: number

  constructor(clock: VirtualClock, { rate, wallOffsetMs }: Drift) {
    this.#clock = clock
    this.#rate = rate
    this.#wallOffsetMs = wallOffsetMs
  }

  now(): Instant {
    return instant(this.#clock.now() * this.#rate)
  }

  wall(): number {
    return this.#clock.wallAtStart + this.#clock.now() * this.#rate + this.#wallOffsetMs
  }

  /** Steps the wall clock, as an operator or NTP would. */
  stepWallClock(ms: number): void {
    this.#wallOffsetMs += ms
  }

  setTimer(delay: Millis, fire: () => void, kind?: TimerKind): Timer {
    return this.#clock.setTimer(millis(delay / this.#rate), fire, kind)
  }

  /** See `VirtualClock.setQuietTimer`. */
  setQuietTimer(delay: Millis, fire: () => void): void {
    this.#clock.setQuietTimer(millis(delay / this.#rate), fire)
  }
}

/** What `processClock` needs from a simulated process. */
interface Process {
  readonly act: (run: () => void) => void
  /** Host time at which the latest blocking call returns, or returned. */
  readonly callEndsAt: () => number
}

/** The clock of one process. Callbacks go through `act`, so they wait while it is blocked. */
export function processClock(
  clock: VirtualClock,
  time: SimTime,
  { act, callEndsAt }: Process,
): ClockPort {
  return {
    // Code that follows a blocking call in the same turn sees the time at which that call returns.
    now: () => instant(Math.max(time.now(), callEndsAt())),
    wall: () => time.wall(),
    setTimer: (delay, fire, kind) => {
      // A timer can still be cleared after it has expired and is waiting for a blocked event loop.
      let isSet = true
      const timer = time.setTimer(delay, () => act(() => isSet && fire()), kind)
      return {
        clear: () => {
          isSet = false
          timer.clear()
        },
      }
    },
    defer: (run) => clock.defer(() => act(run)),
    nextTurn: (run) => clock.nextTurn(() => act(run)),
  }
}
