/**
 * Keeps the library's own work within a call from counting as a hang (docs/PROTOCOL.md#hang-detection).
 *
 * The end of an announced block restarts the stall time. A loop around exempt work would therefore never be found,
 * so both the exempt time of a call and the rest of its time have a limit.
 */

import type { ClockPort } from '../ports/clock.js'
import { maxExemptMs } from '../server/replica/quarantine.js'

/** Exempt work slows the rest of its call too, by the blocks' own cost and by its garbage. */
const restFactor = 2

interface ExemptionParts {
  readonly clock: Pick<ClockPort, 'now'>
  /** Announces a block to the heartbeat thread and the watchdog. 0 ends it, and may be repeated. */
  setBlock(maxMs: number): void
  hangAfterMs(): number
}

export class HangExemption {
  /** The exempt time of all calls. */
  totalMs = 0
  readonly #parts: ExemptionParts
  /** Since the first exempt work of the running call. */
  #call: { readonly since: number; exemptMs: number } | undefined
  /** Set from before a block's start until after its end, since a query may be interrupted anywhere. */
  #isBlocked = false

  constructor(parts: ExemptionParts) {
    this.#parts = parts
  }

  run<Result>(work: () => Result): Result {
    if (this.#isBlocked) return work()
    const { clock, setBlock, hangAfterMs } = this.#parts
    const startedAt = clock.now()
    this.#call ??= { since: startedAt, exemptMs: 0 }
    const call = this.#call
    const leftMs = maxExemptMs - call.exemptMs
    const restMs = startedAt - call.since - call.exemptMs
    if (leftMs <= 0 || restMs >= restFactor * hangAfterMs()) return work()
    this.#isBlocked = true
    setBlock(leftMs)
    try {
      return work()
    } finally {
      const tookMs = Math.min(leftMs, clock.now() - startedAt)
      call.exemptMs += tookMs
      this.totalMs += tookMs
      this.#end()
    }
  }

  /** A call begins or ends. An interrupt may have skipped the end of its block. */
  reset(): void {
    this.#call = undefined
    this.#end()
  }

  #end(): void {
    if (this.#isBlocked) this.#parts.setBlock(0)
    this.#isBlocked = false
  }
}
