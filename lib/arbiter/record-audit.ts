/**
 * Finds an arbiter that has lost its record while the pair is whole, as a witness does whose disk
 * was not mounted, or an etcd that was put back from a copy.
 *
 * The rules find that out when they claim something, which is when a member has died: too late for
 * an operator. A watch may be behind what a member was granted, so what it shows only raises the
 * question, and a read answers it. Only tells: no right rests on it.
 */

import type { ArbiterNotice, ArbiterPort } from '../ports/arbiter.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'

/** After a read that has failed. People wait for it, no takeover does. */
const againMs = millis(1_000)

export interface RecordAuditOptions {
  readonly arbiter: Pick<ArbiterPort, 'read' | 'watch'>
  readonly clock: ClockPort
  /** The highest reign that the arbiter is known to have kept; 0: none. */
  readonly known: () => number
  /** Whether it keeps less than that. The same may be said again. */
  readonly found: (isLost: boolean) => void
}

export class RecordAudit {
  readonly #options: RecordAuditOptions
  readonly #unwatch: () => void
  /** The read whose answer counts: whatever is seen after it was begun may be newer. */
  #reading: Promise<unknown> | undefined
  #again: Timer | undefined

  constructor(options: RecordAuditOptions) {
    this.#options = options
    this.#unwatch = options.arbiter.watch((sight) => this.#see(sight))
  }

  /** Idempotent. */
  close(): void {
    this.#unwatch()
    this.#forget()
  }

  #see(sight: ArbiterNotice): void {
    const { known, found } = this.#options
    this.#forget()
    if (sight.kind === 'reach') {
      // A watch says nothing of a record that has come and gone between two of its looks.
      if (sight.isReachable && known() > 0) this.#read()
    } else if ((sight.record?.epoch ?? 0) < known()) this.#read()
    else found(false)
  }

  #read(): void {
    const { arbiter, clock, known, found } = this.#options
    const least = known()
    const reading = arbiter.read()
    this.#reading = reading
    reading.then(
      (record) => {
        if (this.#reading === reading) found((record?.epoch ?? 0) < least)
      },
      () => {
        if (this.#reading === reading) this.#again = clock.setTimer(againMs, () => this.#read())
      },
    )
  }

  #forget(): void {
    this.#reading = undefined
    this.#again?.clear()
  }
}
