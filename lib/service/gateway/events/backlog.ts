/**
 * Bounds the memory of large events and HTTP results that are written and have not left yet. Each
 * reader has its own copy, and the network may be much slower than this member.
 */

import type { ClockPort, Timer } from '../../../ports/clock.js'
import { millis } from '../../../util/branded.js'
import { smallBytes } from '../turn-budget.js'

const maxBytes = 128 * 1_048_576
const checkEveryMs = millis(10)
/** A reader that keeps the others waiting for this long is disconnected. It resumes by itself. */
const maxStallMs = 10_000

export interface Reader {
  readonly unsentBytes: number
  drop(): void
}

export class Backlog {
  readonly #clock: ClockPort
  /** With the time of the last large write. */
  readonly #readers = new Map<Reader, number>()
  readonly #waiting = new Set<() => void>()
  /** An upper bound, which is corrected only when it reaches the limit. */
  #bytes = 0
  #timer: Timer | undefined

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  get isFull(): boolean {
    return this.#bytes >= maxBytes
  }

  /** Call after each write. */
  add(reader: Reader, bytes: number): void {
    if (bytes <= smallBytes) return
    this.#readers.set(reader, this.#clock.now())
    this.#bytes += bytes
    if (this.isFull && this.#timer === undefined) this.#measure()
  }

  /** Calls `work` now, or once there is room. */
  run(work: () => void): void {
    if (this.isFull) this.#waiting.add(work)
    else work()
  }

  close(): void {
    this.#timer?.clear()
  }

  #measure(): void {
    this.#bytes = 0
    for (const reader of this.#readers.keys()) {
      if (reader.unsentBytes > smallBytes) this.#bytes += reader.unsentBytes
      else this.#readers.delete(reader)
    }
    this.#timer = this.isFull ? this.#clock.setTimer(checkEveryMs, this.#check) : undefined
  }

  readonly #check = (): void => {
    const now = this.#clock.now()
    this.#measure()
    for (const [reader, at] of this.isFull ? this.#readers : []) {
      if (now - at > maxStallMs && this.#readers.delete(reader)) reader.drop()
    }
    for (const work of this.#waiting) {
      if (this.isFull) break
      this.#waiting.delete(work)
      work()
    }
  }
}
