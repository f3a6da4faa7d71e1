/**
 * Decides whether the faults so far explain the loss of an accepted input. They do only if every
 * member that had the input has lost it: with its disk or, with `'interval'`, by dying before it
 * could write it. One kill, or any number of stalls, explains nothing while the peer has the input.
 */

import type { VirtualClock } from '#lib/sim/clock.js'
import type { MemberId } from '#lib/util/branded.js'

/** The pair accepted the input at some moment between its sending and its answer. */
export interface Acceptance {
  readonly from: number
  readonly to: number
  holders: readonly MemberId[]
}

/** `recorded-disk`: the arbiter or a folder can tell that the disk is lost. */
type Excuse = 'crash' | 'disk' | 'recorded-disk'

interface Period {
  readonly id: MemberId
  readonly excuse: Excuse
  readonly from: number
  readonly to: number
}

/** The retry of a write and, after a gap, the next snapshot come later than the disk's repair. */
export const diskRecoveryMs = 3_500

export class Excuses {
  /** The members may be unable to tell that nothing is lost. */
  isInDoubt = false
  /** A member that runs with `'interval'` in a world with `'always'`. */
  intervalMember: MemberId | undefined
  readonly #clock: VirtualClock
  /** Without storage, the faults spare the last copy, so no crash is an excuse either. */
  readonly #isAlways: boolean
  /** The interval, and the steps of the write that is running and of the next. */
  readonly #lossMs: number
  #periods: Period[] = []
  /** Until `to`, the member's disk may lack what was accepted since `from`. */
  readonly #behind = { a: { from: 0, to: -1 }, b: { from: 0, to: -1 } }
  readonly #failingSince = { a: -1, b: -1 }
  readonly #failingUntil = { a: -1, b: -1 }

  constructor(clock: VirtualClock, { sync, diskMs }: { sync: string; diskMs: number }) {
    this.#clock = clock
    this.#isAlways = sync !== 'interval'
    this.#lossMs = 100 + 40 * diskMs
  }

  /** Whether even what a member has tried to sync may be gone. */
  get hasDiskFailed(): boolean {
    const isLost = ({ id, excuse, from }: Period) =>
      excuse !== 'crash' || from <= this.#failingUntil[id]
    return this.#periods.some(isLost)
  }

  get hasCrashedWithInterval(): boolean {
    return this.#periods.some(({ excuse }) => excuse === 'crash')
  }

  get hasLostDisk(): boolean {
    return this.#periods.some(({ excuse }) => excuse !== 'crash')
  }

  /** The process writes nothing for `ms`. That loses nothing unless it also dies. */
  onStall(id: MemberId, ms: number): void {
    const to = Math.max(this.#behind[id].to, this.#clock.now() + ms + this.#lossMs)
    this.#behind[id] = { from: this.#unwrittenSince(id), to }
  }

  onDiskFault(id: MemberId, ms: number): void {
    if (this.#clock.now() > this.#failingUntil[id]) this.#failingSince[id] = this.#clock.now()
    this.onStall(id, ms + diskRecoveryMs)
    this.#failingUntil[id] = this.#behind[id].to
  }

  /**
   * A clean stop saves everything, unless the disk is failing. `stoppedAt` is when it began to write the
   * rest of the log, which may be seconds before the exit if the archive is down.
   */
  onExit(id: MemberId, stoppedAt: number | undefined): void {
    const to = this.#clock.now()
    const isFailingAt = (at: number) => this.#failingSince[id] <= at && at <= this.#failingUntil[id]
    const isSaved = stoppedAt !== undefined && !isFailingAt(stoppedAt) && !isFailingAt(to)
    if ((this.#isAlways && id !== this.intervalMember) || isSaved) return
    // STORAGE.md: "The last 100 ms plus one write, or more with failing disks"
    this.isInDoubt = true
    this.#periods.push({ id, excuse: 'crash', from: this.#unwrittenSince(id, stoppedAt), to })
  }

  /** The disk was wiped, damaged or replaced by an old copy. */
  onDiskLost(id: MemberId, isRecorded = false): void {
    const excuse = isRecorded ? 'recorded-disk' : 'disk'
    // STORAGE.md: "If they are lost, force the member with the better state, or restore a backup. Later
    // calls are then lost."
    // STORAGE.md: "Without either, a member continues beside an empty disk"
    this.isInDoubt = true
    this.#periods.push({ id, excuse, from: 0, to: this.#clock.now() })
  }

  /** Both disks have everything that is older than an interval. */
  clear(): void {
    this.#periods = []
    this.isInDoubt = false
  }

  /**
   * Undefined if a holder has no excuse. No record can tell that the disk of a member which was in
   * sync lacks its last interval, so a crash of one holder decides.
   */
  find({ from, to, holders }: Acceptance): Excuse | undefined {
    const periods = this.#periods.filter((period) => period.from <= to && from <= period.to)
    const order = ['crash', 'disk', 'recorded-disk'] as const
    const ranks = holders.map((id) =>
      order.findIndex((excuse) => periods.some((each) => each.id === id && each.excuse === excuse)),
    )
    return order[Math.min(...ranks)]
  }

  #unwrittenSince(id: MemberId, now = this.#clock.now()): number {
    return now <= this.#behind[id].to ? this.#behind[id].from : now - this.#lossMs
  }
}
