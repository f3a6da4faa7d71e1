/**
 * Waits for a run as long as it goes on, however long that takes: a journal may have millions of
 * frames, but one frame that `process` does not come back from is enough.
 *
 * After each span it asks the lookout of the run where that is. Two answers without any frame
 * between them, and the run is stuck.
 */

import type { Duplex } from 'node:stream'
import type { Timer } from '../ports/clock.js'
import { systemClock } from '../runtime/clock.js'
import type { Millis } from '../util/branded.js'
import type { Glimpse } from './progress.js'

/** Told the frame in which the run is stuck; 0: it is in none. */
type Stuck = (frameNo: number) => void

export class ProgressTimeout {
  readonly #lookout: Duplex
  readonly #span: Millis
  #stuck: Stuck | undefined
  #timer: Timer | undefined
  #isAsking = false
  /** At the last answer. */
  #marks: number | undefined

  constructor(lookout: Duplex, span: Millis) {
    this.#lookout = lookout
    this.#span = span
    lookout.on('data', (text) => this.#seen(JSON.parse(String(text))))
    // That the run has ended is told by its process.
    lookout.on('error', () => {})
  }

  /** The run has something to do. */
  begin(stuck: Stuck): void {
    this.#stuck = stuck
    this.#marks = undefined
    if (!this.#isAsking) this.#wait()
  }

  /** It is done. */
  end(): void {
    this.#stuck = undefined
    this.#timer?.clear()
  }

  #wait(): void {
    this.#timer = systemClock.setTimer(this.#span, () => {
      this.#isAsking = true
      this.#lookout.write('?')
    })
  }

  #seen({ frameNo, marks }: Glimpse): void {
    this.#isAsking = false
    if (this.#stuck === undefined) return
    if (marks === this.#marks) return this.#stuck(frameNo)
    this.#marks = marks
    this.#wait()
  }
}
