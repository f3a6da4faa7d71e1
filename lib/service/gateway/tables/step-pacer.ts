/** Lets the primary's builds and rewrites give way to calls. Otherwise it takes a step in every batch. */

import type { ClockPort } from '../../../ports/clock.js'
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
    const { member, clock, submissions, background, load } = this.#parts
    const maintenance = member.current?.state.rows?.maintenance
    if (!load.isBehind || !maintenance || maintenance.isResting) return
    maintenance.isResting = true
    background.after(clock.now() - this.#startedAt, () => {
      maintenance.isResting = false
      // The calls may have ended, and an idle primary looks for no step.
      if (member.role === 'primary') submissions.barrier({ onAnswer() {}, onLost() {} })
    })
  }
}
