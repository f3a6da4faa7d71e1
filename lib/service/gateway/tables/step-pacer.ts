/**
 * Lets the primary's builds and rewrites give way to calls, and leave them the witness's log tail.
 * Otherwise it takes a step in every batch.
 */

import type { ClockPort } from '../../../ports/clock.js'
import type { Maintenance } from '../../../tables/maintenance.js'
import type { Background } from '../load/background.js'
import type { Load } from '../load/load.js'
import type { ServiceMember, Submissions } from '../submissions.js'

interface PacerParts {
  readonly member: ServiceMember
  readonly clock: ClockPort
  readonly submissions: Submissions
  readonly background: Background
  readonly load: Pick<Load, 'isBehind'>
}

export class StepPacer {
  readonly #parts: PacerParts
  #startedAt = 0

  constructor(parts: PacerParts) {
    this.#parts = parts
  }

  beforeStep(): void {
    this.#startedAt = this.#parts.clock.now()
  }

  afterStep(): void {
    const { member, clock, background, load } = this.#parts
    const maintenance = member.current?.state.rows?.maintenance
    if (maintenance) maintenance.paused = this.#paused
    if (!load.isBehind || !maintenance || maintenance.isResting) return
    maintenance.isResting = true
    background.after(clock.now() - this.#startedAt, () => {
      maintenance.isResting = false
      this.#resume()
    })
  }

  /** Call periodically, outside a frame. */
  onInterval(): void {
    const maintenance = this.#parts.member.current?.state.rows?.maintenance
    if (maintenance?.paused === undefined) return
    maintenance.paused = this.#paused
    if (maintenance.hasWork) this.#resume()
  }

  get #paused(): Maintenance['paused'] {
    const { isHigh, isFull } = this.#parts.member.server.secondCopy ?? {}
    return isFull ? 'all' : isHigh ? 'unneeded' : undefined
  }

  /** The calls may have ended, and an idle primary looks for no step. */
  #resume(): void {
    const { member, submissions } = this.#parts
    if (member.role === 'primary') submissions.barrier({ onAnswer() {}, onLost() {} })
  }
}
