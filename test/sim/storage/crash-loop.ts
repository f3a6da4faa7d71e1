/**
 * One member dies during each recovery and is restarted at once, as when its state exceeds a memory
 * limit. Its peer has run alone, and restarts meanwhile.
 *
 * Each death begins a new window of S9, so this fault has its own deadline.
 */

import { type MemberId, peerOf } from '#lib/util/branded.js'
import { boundOf } from '../check/availability.js'
import { ids, type World } from '../world.js'
import type { Dice } from './dice.js'

interface Life {
  readonly id: MemberId
  /** The recovery stops advancing only after the member has announced the end of its log. */
  readonly readsEnd: boolean
}

/** For the log and the arbiter's record to say solo. */
const soloMs = 400

/** Begins in a sound pair, and ends with both members running. */
export async function injectCrashLoop(world: World, dice: Dice): Promise<void> {
  const { pair, clock, judge, availability, largest } = world
  const failing = dice.oneOf(...ids)
  const id = peerOf(failing)
  const readsEnd = dice.oneOf(false, true)
  const live = () => liveBriefly(world, dice, { id: failing, readsEnd })
  world.note(`crash loop of ${failing}`)
  await world[dice.oneOf('close', 'kill', 'cutPower')](failing)
  await world.until(() => pair.member(id)?.mode === 'solo')
  await world.run(soloMs)
  if (dice.oneOf(false, true)) await live()
  // After a crash, the replay of such a service may differ.
  const mayCrash = !largest.deploys && largest.hiddenInput === undefined
  await world[mayCrash ? dice.oneOf('close', 'kill', 'cutPower') : 'close'](id)
  await world.run(dice.upTo(20, 200))
  world.start(id)
  const withinMs = boundOf(largest) + 10 * largest.windowMs
  let dueAt = clock.now() + withinMs
  while (pair.primary === undefined && clock.now() < dueAt) {
    await live()
    if (availability.health.isReplaying(id)) dueAt = clock.now() + withinMs
  }
  if (pair.primary === undefined)
    judge.report('S9', `${id} waits for a peer in a crash loop: ${world.describe()}`)
  await live()
  world.start(failing)
}

async function liveBriefly(world: World, dice: Dice, { id, readsEnd }: Life): Promise<void> {
  const { diskMs, windowMs } = world.largest
  const isDue = ({ isBegun, state: { stored } }) =>
    isBegun && (!readsEnd || stored?.end !== undefined || stored?.kind !== 'recovering')
  world.start(id)
  await world.until(() => isDue(world.pair.member(id)), 1_000, diskMs / 2)
  world.failDisk(id, 'stalled')
  await world.run((0.2 + dice.upTo(0.2, 2)) * windowMs)
  world.kill(id)
  world.failDisk(id, undefined)
  await world.run(dice.upTo(0.2, 1) * windowMs)
}
