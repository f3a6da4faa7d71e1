/**
 * Writes down who was turned away, but not each time: somebody who asks in vain must not crowd what
 * has happened to the pair out of the chronicle.
 *
 * The first is told at once. What comes after it is one entry at the end of a quiet time, with how
 * many there were and who was the last. That time doubles until nobody has come for an hour: a
 * program with a wrong token asks for weeks if nobody looks, and a thousand entries are kept.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import { type Instant, type Millis, millis } from '../util/branded.js'
import type { Chronicle } from './chronicle.js'

/** From one entry to the next at least. */
const shortestQuietMs: Millis = millis(60_000)
/** At most: 24 entries a day, so that those of the pair stay for a month beside them. */
const longestQuietMs: Millis = millis(3_600_000)

interface Refused {
  readonly by: string | undefined
  readonly reason: string
}

export class Refusals {
  readonly #chronicle: Pick<Chronicle, 'act'>
  readonly #clock: ClockPort
  /** How long it is quiet after the next entry. */
  #quietMs = shortestQuietMs
  /** Set while it is quiet. */
  #timer: Timer | undefined
  /** Since the last entry. */
  #count = 0
  #last: Refused | undefined
  #lastAt: Instant

  constructor(chronicle: Pick<Chronicle, 'act'>, clock: ClockPort) {
    this.#chronicle = chronicle
    this.#clock = clock
    this.#lastAt = clock.now()
  }

  note(refused: Refused): void {
    const now = this.#clock.now()
    // Not sooner: who asks once a minute would be new each time.
    if (now - this.#lastAt > longestQuietMs) this.#quietMs = shortestQuietMs
    this.#lastAt = now
    this.#last = refused
    this.#count += 1
    if (this.#timer === undefined) this.#tell()
  }

  close(): void {
    this.#timer?.clear()
  }

  /** Says what has come since the last entry, if anything has. */
  #tell(): void {
    this.#timer = undefined
    if (this.#last === undefined) return
    const act = { what: 'refused', count: this.#count, ...this.#last } as const
    this.#last = undefined
    this.#count = 0
    this.#timer = this.#clock.setTimer(this.#quietMs, () => this.#tell())
    this.#quietMs = millis(Math.min(2 * this.#quietMs, longestQuietMs))
    this.#chronicle.act({ at: this.#clock.wall(), ...act })
  }
}
