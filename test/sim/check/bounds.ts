/**
 * S8: at every sample, each count that a member reports is within its configured limit, plus what
 * one turn may add.
 */

import type { SimMember } from '#lib/sim/member.js'
import type { World } from '../world.js'

/** What a primary numbers before it processes, at most. */
const framesAtOnce = 128
/** The smallest input of a simulation. */
const minInputBytes = 8

export class BoundCheck {
  readonly #world: World
  samples = 0

  constructor(world: World) {
    this.#world = world
  }

  sample(): void {
    for (const member of this.#world.pair.members) this.#check(member)
  }

  #check({ id, role, server }: SimMember<unknown>): void {
    this.samples += 1
    const { findings, largest } = this.#world
    const { queueBytes, outboxBytes, lagFrames, burstBytes } = largest
    const { heldBytes, outboxBytes: used, lag, waiting } = server.counts
    if (heldBytes > queueBytes) {
      findings.report('S8', `${id} as ${role} holds ${heldBytes} bytes of inputs`)
    }
    if (waiting * minInputBytes > queueBytes) {
      findings.report('S8', `${id} as ${role} has ${waiting} inputs waiting`)
    }
    // A standby detects lag at one frame over the limit. A loading member may lag further, because
    // its primary limits the bytes.
    if (role === 'standby' && lag > lagFrames + 1) {
      findings.report('S8', `${id} holds ${lag} frames that it has not processed`)
    }
    // The outbox has room for twice the limit. One turn's outputs may wait beside it, and are
    // included in a snapshot.
    if (used > outboxBytes * 2 + framesAtOnce * burstBytes) {
      findings.report('S8', `${id} as ${role} keeps ${used} bytes of outputs`)
    }
  }
}
