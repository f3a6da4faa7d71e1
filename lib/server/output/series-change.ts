/**
 * Keeps a primary that has started without comparing the disks from using an output number twice
 * (docs/PROTOCOL.md#one-member-and-the-arbiter). Its disk may be an old copy, so later numbers may be
 * taken. The outputs that it has inherited are right in any case, and keep theirs.
 *
 * So new outputs begin a new series. They wait a little for the inherited ones, after which the series
 * need not be split. The log notes that they wait, so a later process does not take them for inherited.
 */

import type { ClockPort, Timer } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'
import type { RenumberEntry } from '../../wire/storage-entries.js'
import type { Channel } from './channels.js'
import type { Ledger } from './ledger.js'

export type SeriesStart = Pick<RenumberEntry, 'kind' | 'channels'>

/** The part of `Durability` that is needed here. */
interface SeriesLog {
  readonly isWithholdingOnDisk: boolean
  setWithholding(isWithholding: boolean): void
  flush(): void
  checkpoint(): Promise<boolean>
}

interface SeriesChangeOptions {
  readonly clock: ClockPort
  readonly ledger: Ledger
  /** The last frame whose outputs are inherited. */
  readonly frameNo: number
  /** How long a channel waits for the inherited outputs of others. */
  readonly patienceMs: number
  readonly durability: SeriesLog
  /** Logs and applies the change. */
  readonly renumber: (change: SeriesStart) => void
  /** `released` would now return another result. */
  readonly changed: () => void
}

const retryMs = millis(100)

/** The change after which only the outputs of frames after `frameNo` count from 1. */
export function seriesAfter(ledger: Ledger, frameNo: number): SeriesStart {
  if (!hasOutputsUpTo(ledger, frameNo)) return { kind: 'series', channels: [] }
  const keptOf = (each: Channel) => ({ name: each.name, sent: ledger.lastNumberAt(each, frameNo) })
  return { kind: 'split', channels: Array.from(ledger.channels, keptOf) }
}

export function hasOutputsAfter(ledger: Ledger, frameNo: number): boolean {
  return [...ledger.channels].some(
    (each) => ledger.lastNumberAt(each, frameNo) < each.produced + each.waiting,
  )
}

function hasOutputsUpTo(ledger: Ledger, frameNo: number): boolean {
  return [...ledger.channels].some((each) => ledger.lastNumberAt(each, frameNo) > each.sent)
}

export class SeriesChange {
  readonly #options: SeriesChangeOptions
  /** `overdue`: a channel has waited long enough. `storing`: no output may start. */
  #phase: 'waiting' | 'overdue' | 'storing' | 'over' = 'waiting'
  #timer: Timer | undefined

  constructor(options: SeriesChangeOptions) {
    this.#options = options
    options.durability.setWithholding(true)
  }

  /** The last frame whose outputs may start. Call between frames. */
  released(committed: number): number {
    if (this.#phase === 'waiting' || this.#phase === 'overdue') this.#check()
    const { durability, frameNo } = this.#options
    if (this.#phase === 'over' && !durability.isWithholdingOnDisk) return committed
    return this.#phase === 'storing' ? -1 : Math.min(committed, frameNo)
  }

  /**
   * A follower is about to get the numbers, which must not change afterwards. With `isNeeded`, they
   * change now. Otherwise its disk has shown that none is taken.
   */
  settle(isNeeded: boolean): void {
    if (this.#phase === 'storing' || this.#phase === 'over') return
    if (isNeeded) return this.#begin()
    const { durability, changed } = this.#options
    this.close()
    durability.setWithholding(false)
    durability.flush()
    changed()
  }

  close(): void {
    this.#phase = 'over'
    this.#timer?.clear()
  }

  #check(): void {
    const { ledger, frameNo, clock, patienceMs, changed } = this.#options
    const isWaiting = ({ pending }: Channel) => (pending.frameAt(0) ?? 0) > frameNo
    if (![...ledger.channels].some(isWaiting)) return
    if (this.#phase === 'overdue' || !hasOutputsUpTo(ledger, frameNo)) return this.#begin()
    this.#timer ??= clock.setTimer(millis(patienceMs), () => {
      this.#phase = 'overdue'
      changed()
    })
  }

  #begin(): void {
    const { ledger, frameNo, renumber, durability } = this.#options
    this.#phase = 'storing'
    this.#timer?.clear()
    renumber(seriesAfter(ledger, frameNo))
    durability.setWithholding(false)
    this.#store()
  }

  #store(): void {
    const { clock, durability, changed } = this.#options
    void durability.checkpoint().then((isStored) =>
      clock.defer(() => {
        if (this.#phase !== 'storing') return
        if (isStored) this.#phase = 'over'
        else this.#timer = clock.setTimer(retryMs, () => this.#store())
        changed()
      }),
    )
  }
}
