/**
 * The simulated application with its log and sums in a shared state. It computes the same as the
 * plain one, so the oracle and all checkers apply.
 *
 * Frames write to varying pages, so that pages get dirty during a transfer, and the side connection
 * breaks now and then.
 */

import type { PairError } from '#lib/api/errors.js'
import type { App } from '#lib/api/options.js'
import { SharedState, sharedState } from '#lib/api/shared-state.js'
import type { VirtualClock } from '#lib/sim/clock.js'
import type { SimMember } from '#lib/sim/member.js'
import type { SimPair } from '#lib/sim/pair.js'
import { millis } from '#lib/util/branded.js'
import type { World } from '../world.js'
import { makeApp, type State } from './app.js'
import type { Inputs } from './order.js'

/** More than a seed has inputs and timers. */
const maxFrames = 4_096
const minBallast = 65_536

/** The state of the plain application, over one region. */
function stateOf(ballastBytes: number): SharedState<State> {
  const plan = sharedState({
    sums: { u32: 2 },
    now: { f64: 1 },
    due: { f64: 1 },
    log: { u32: maxFrames },
    frames: { u32: maxFrames },
    ballast: { bytes: Math.max(ballastBytes, minBallast) },
  })
  const layout = { fields: [], bytes: plan.bytes, text: plan.digest }
  return new SharedState(layout, (buffer) => {
    const { state, canonicalise } = plan.open(buffer)
    const { sums, now, due, log, frames, ballast } = state
    return {
      state: { sums, now, due, log, frames, ballast, poison: undefined },
      canonicalise,
    }
  })
}

/** The application of one member. */
export function makeSharedApp(
  world: World<State>,
  inputs: Inputs,
  member: SimMember<State>,
): App<State> {
  const { init: _, ...plain } = makeApp(world, inputs, member)
  return {
    ...plain,
    state: stateOf(world.settings.ballastBytes),
    process(state, frame, ctx) {
      const place = Math.imul(frame.frameNo, 0x9e37_79b1) >>> 0
      state.ballast[place % state.ballast.length] = frame.frameNo
      plain.process(state, frame, ctx)
    },
  }
}

/** The latest time at which a side connection is broken. Most transfers are shorter. */
const breakMs = 15

/** Randomly breaks the side connection of the transfer that is starting. */
export function breakSide(
  pair: Pick<SimPair<State>, 'breakSide'>,
  clock: VirtualClock,
  random: () => number,
): void {
  if (random() < 0.4) clock.setTimer(millis(breakMs * random()), () => pair.breakSide())
}

/** Whether this failure is the expected result of such a break. */
export function isSideBroken({ code, message }: PairError): boolean {
  return (
    code === 'ERR_HOTPAIR_LOAD' &&
    /^the (transfer of the shared state failed|side conn)/.test(message)
  )
}
