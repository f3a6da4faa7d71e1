/**
 * Keeps a primary that has started without comparing the disks from using an output number twice
 * (docs/PROTOCOL.md#one-member-and-the-arbiter). Its disk may be an old copy, so later numbers may be
 * taken. The outputs that it has inherited are right in any case, and keep theirs.
 *
 * So new outputs begin a new series. They wait a little for the inherited ones, after which the series
 * need not be split.
 */

import type { ClockPort, Timer } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'
import type { RenumberEntry } from '../../wire/storage-entries.js'
import type { Channel } from './channels.js'
import type { Ledger } from './ledger.js'

interface SeriesChangeOptions {
  readonly clock: ClockPort
  readonly ledger: Ledger
  /** The last frame whose outputs are inherited. */
  readonly frameNo: number
  /** How long a channel waits for the inherited outputs of others. */
  readonly patienceMs: number
  /** Numbers the pending outputs from 1. None of them is inherited. */
  readonly renumber: () => void
  /** The same for the outputs after the given number of each channel. */
  readonly split: (kept: RenumberEntry['channels']) => void
  /** Resolves with whether the log has the renumbering. */
  readonly store: () => Promise<boolean>
  /** `released` would now return another result. */
  readonly changed: () => void
}

const retryMs = millis(100)

export class SeriesChange {
  readonly #options: SeriesChangeOptions
  /** `overdue`: a channel has waited long enough. `storing`: no output may start. */
  #phase: 'waiting' | 'overdue' | 'storing' | 'over' = 'waiting'
  #timer: Timer | undefined

  constructor(options: SeriesChangeOptions) {
    this.#options = options
  }

  /** The last frame whose outputs may start. Call between frames. */
  released(committed: number): number {
    if (this.#phase === 'waiting' || this.#phase === 'overdue') this.#check()
    if (this.#phase === 'over') return committed
    return this.#phase === 'storing' ? -1 : Math.min(committed, this.#options.frameNo)
  }

  /**
   * A follower is about to get the numbers, which must not change afterwards. With `isNeeded`, they
   * change now. Otherwise its disk has shown that none is taken.
   */
  settle(isNeeded: boolean): void {
    if (this.#phase === 'storing' || this.#phase === 'over') return
    if (isNeeded) return this.#begin()
    this.close()
    this.#options.changed()
  }

  close(): void {
    this.#phase = 'over'
    this.#timer?.clear()
  }

  #check(): void {
    const { ledger, frameNo, clock, patienceMs, changed } = this.#options
    const isWaiting = ({ pending }: Channel) => (pending.frameAt(0) ?? 0) > frameNo
    if (![...ledger.channels].some(isWaiting)) return
    if (this.#phase === 'overdue' || !this.#hasInherited) return this.#begin()
    this.#timer ??= clock.setTimer(millis(patienceMs), () => {
      this.#phase = 'overdue'
      changed()
    })
  }

  get #hasInherited(): boolean {
    const { ledger, frameNo } = this.#options
    return [...ledger.channels].some((each) => ledger.lastNumberAt(each, frameNo) > each.sent)
  }

  #begin(): void {
    const { ledger, frameNo, renumber, split } = this.#options
    this.#phase = 'storing'
    this.#timer?.clear()
    const keptOf = (each: Channel) => ({
      name: each.name,
      sent: ledger.lastNumberAt(each, frameNo),
    })
    if (this.#hasInherited) split(Array.from(ledger.channels, keptOf))
    else renumber()
    this.#store()
  }

  #store(): void {
    const { clock, store, changed } = this.#options
    void store().then((isStored) =>
      clock.defer(() => {
        if (this.#phase !== 'storing') return
        if (isStored) this.#phase = 'over'
        else this.#timer = clock.setTimer(retryMs, () => this.#store())
        changed()
      }),
    )
  }
}
