/**
 * S8: at every sample, each count that a member reports is within its configured limit, plus what
 * one turn may add.
 */

import type { Limits } from '#lib/api/options.js'
import type { SimMember } from '#lib/sim/member.js'
import type { State } from '../swarm/app.js'
import type { Findings } from './violation.js'

/** What a primary numbers before it processes, at most. */
const framesAtOnce = 128
/** The smallest input of a simulation. */
const minInputBytes = 8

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
    if (waiting * minInputBytes > queueBytes) {
      this.#findings.report('S8', `${id} as ${role} has ${waiting} inputs waiting`)
    }
    // A standby detects lag at one frame over the limit. A loading member may lag further, because
    // its primary limits the bytes.
    if (role === 'standby' && lag > lagFrames + 1) {
      this.#findings.report('S8', `${id} holds ${lag} frames that it has not processed`)
    }
    // The outbox has room for twice the limit. One turn's outputs may wait beside it, and are
    // included in a snapshot.
    if (used > outboxBytes * 2 + framesAtOnce * this.#burstBytes) {
      this.#findings.report('S8', `${id} as ${role} keeps ${used} bytes of outputs`)
    }
  }
}
