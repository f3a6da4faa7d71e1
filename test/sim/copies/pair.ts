/** A pair with two copies for scripted tests, under the checkers of `--copies`. */

import assert from 'node:assert/strict'
import { millis } from '#lib/util/branded.js'
import { storedPair } from '../scripted.js'
import { ids } from '../world.js'
import { TwoCopiesCheck } from './check.js'

export const twoCopies = {
  ...{ kind: 'service', tables: 'always', isStrict: true, sync: 'always' },
  ...{ hasArbiter: true, arbiterPushes: true, copies: 2 },
}

/** `a` is the primary. */
export async function open(options = {}) {
  const world = await storedPair({ ...twoCopies, ...options }, 100)
  const check = new TwoCopiesCheck(world)
  check.onSound()
  // The clock gives promises a fixed number of rounds per timer, and a lone member has few timers.
  const tick = () => world.clock.setTimer(millis(1), tick)
  tick()
  const serves = (withinMs = 10_000) => {
    const due = world.judge.acceptedCount + 10
    return world.until(() => world.judge.acceptedCount >= due, withinMs)
  }
  const end = async () => {
    world.arbiter.setDown(false)
    world.reconnect()
    world.start(...ids)
    assert.ok(await world.until(() => world.pair.isPaired), world.describe())
    await world.finish()
  }
  return { world, check, serves, end, of: (id) => world.pair.member(id) }
}

export function emptyWitness({ world, check }) {
  check.onLoss()
  world.arbiter.setDown(true)
  world.tail.disk.wipe()
  world.loseRecord()
  world.arbiter.setDown(false)
}

/** `a` is the primary, and `id` has one copy. */
export async function openMixed(id, sync = 'always', options = {}) {
  const pair = await open(options)
  const { world } = pair
  await world.close(id)
  world.copies[id] = 1
  world.syncs[id] = sync
  if (sync === 'interval') world.judge.excuses.intervalMember = id
  assert.ok(await world.pairUp())
  if (id === 'a') world.switchover(1_000)
  await world.run(500)
  assert.equal(world.pair.primary.id, 'a')
  return pair
}
