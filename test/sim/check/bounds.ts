/**
 * S8: every count that a member shows stays within the limit that it was given, at every look.
 *
 * Knows the limits and the counts, and what one turn may add beside them.
 */

import type { Limits } from '#lib/api/options.js'
import type { SimMember } from '#lib/sim/member.js'
import type { State } from '../swarm/app.js'
import type { Findings } from './violation.js'

/** What a primary numbers before it processes, at most. */
const framesAtOnce = 128
/** The smallest input of a simulation. */
const leastInputBytes = 8

export class BoundCheck {
  readonly #findings: Findings
  readonly #limits: Limits
  readonly #burstBytes: number
  looks = 0

  /** `burstBytes`: what one input sends at most, if that is much. */
  constructor(findings: Findings, limits: Limits, burstBytes: number) {
    this.#findings = findings
    this.#limits = limits
    this.#burstBytes = burstBytes
  }

  look(members: readonly SimMember<State>[]): void {
    for (const member of members) this.#lookAt(member)
  }

  #lookAt({ id, role, server }: SimMember<State>): void {
    this.looks += 1
    const { queueBytes, outboxBytes, lagFrames } = this.#limits
    const { heldBytes, outboxBytes: used, lag, waiting } = server.counts
    if (heldBytes > queueBytes) {
      this.#findings.report('S8', `${id} as ${role} holds ${heldBytes} bytes of inputs`)
    }
    if (waiting * leastInputBytes > queueBytes) {
      this.#findings.report('S8', `${id} as ${role} has ${waiting} inputs waiting`)
    }
    // One more shows that it is out of step. Whoever loads may lag: its primary bounds the bytes.
    if (role === 'standby' && lag > lagFrames + 1) {
      this.#findings.report('S8', `${id} holds ${lag} frames that it has not processed`)
    }
    // There is room for twice the limit. What one turn produces may wait beside it, and goes along
    // in a load.
    if (used > outboxBytes * 2 + framesAtOnce * this.#burstBytes) {
      this.#findings.report('S8', `${id} as ${role} keeps ${used} bytes of outputs`)
    }
  }
}
