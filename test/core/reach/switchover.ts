/** The servers' part of a switchover, in the two-member model. */

import type { Effect } from '#lib/core/effect.js'
import type { CoreInput } from '#lib/core/event.js'
import { epochOf, type Incarnation } from '#lib/util/branded.js'
import { promote } from './properties.js'
import { type Packet, push, type Side, sideOf, type World } from './world.js'

export function demote(side: Side): void {
  side.primaryEpoch = undefined
  side.feed = undefined
  side.isHolding = false
}

export function handOver(
  world: World,
  index: number,
  { former, epoch }: Extract<Effect, { type: 'hand-over' }>,
): void {
  const side = sideOf(world, index)
  demote(side)
  side.follow = { epoch, mayAcknowledge: true }
  side.awaited = undefined
  const { log, asked } = side
  push(world, index, { type: 'hand-over', former, epoch, frames: log.length, ask: asked })
}

/** The core input for a `hand-over` that `side` reads. */
export function handedOver(
  side: Side,
  incarnation: Incarnation,
  { former, epoch, frames, ask }: Extract<Packet, { type: 'hand-over' }>,
): CoreInput {
  side.askOfFormer = ask
  const isExact = side.follow?.epoch === former && side.log.length === frames
  const epochs = { former: epochOf(former), epoch: epochOf(epoch) }
  return { type: 'handed-over', incarnation, ...epochs, isExact }
}

export function succeed(
  world: World,
  index: number,
  { epoch, standby }: Extract<Effect, { type: 'accept-hand-over' }>,
): void {
  const side = sideOf(world, index)
  const frames = side.log.length
  const basis = { to: standby, ask: side.askOfFormer, epoch }
  side.feed = { ...basis, sent: frames, acked: frames, isNear: true, barrier: undefined }
  promote(world, side, epoch, 'acknowledged')
  if (side.link === standby) push(world, index, { type: 'resume', epoch, frames })
}

/**
 * Whether the `handover` timer may fire. A former primary uses it to request a step-down. For the
 * receiver of an offer, the verdict on a dead sender comes first.
 */
export function mayMissHandover({ state }: Side, twin: Side): boolean {
  return twin.life !== 'dead' || (state.role === 'standby' && state.handover !== undefined)
}
