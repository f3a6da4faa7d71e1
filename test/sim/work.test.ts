/**
 * The effect of the application's own work on a pair: bursts of large outputs, and frames that
 * outlast the timers they set.
 */

import t, { type Test } from 'tap'
import type { App } from '#lib/api/options.js'
import { millis } from '#lib/util/branded.js'
import { windowMs, withApp } from './scripted.js'
import type { World } from './world.js'

interface State {
  /** What each frame was, in order. */
  readonly log: string[]
}

/** Three of these find room in the outbox before deliveries begin. */
const largeBytes = 600_000

/** `large` inputs are answered with many bytes; `slow` ones set a timer that is due amid them. */
function setUp(delivered: number[]): World<State> {
  const app = (): App<State> => ({
    init: () => ({ log: [] }),
    process(state, frame, ctx) {
      const what = frame.timer ?? Buffer.from(frame.data).toString().split(':')[1] ?? ''
      state.log.push(what)
      if (what === 'slow') {
        ctx.setTimer('soon', 2)
        world.clock.spend(millis(5))
      }
      ctx.send(new Uint8Array(what === 'large' ? largeBytes : 10))
    },
    deliver: ({ number }) => void delivered.push(number),
  })
  const world: World<State> = withApp<State>({ app, burstBytes: largeBytes })
  return world
}

async function begin(world: World<State>, isAlone: boolean): Promise<void> {
  world.start('a')
  await world.run(3 * windowMs)
  if (!isAlone) await world.pairUp()
}

/** Each output once, in order, `count` of them. */
function checkNumbers(t: Test, delivered: readonly number[], count: number): void {
  t.strictSame(
    delivered,
    Array.from({ length: count }, (_, index) => index + 1),
  )
}

for (const isAlone of [true, false]) {
  const who = isAlone ? 'a solo primary' : 'a pair'
  t.test(`${who}: outputs that do not fit in the outbox are sent once there is room`, async (t) => {
    const delivered: number[] = []
    const world = setUp(delivered)
    await begin(world, isAlone)
    // Small ones, by which the next turn is thought to have room for many frames.
    for (let given = 0; given < 600; given += 1) {
      world.workload.feed('small')
      if (given % 20 === 0) await world.run(1)
    }
    await world.run(50)
    for (let given = 0; given < 60; given += 1) world.workload.feed('large')
    await world.run(100)
    world.workload.feed('small')
    await world.run(2_000)
    t.equal(world.workload.accepted.size, 661)
    checkNumbers(t, delivered, 661)
    t.equal(world.pair.isPaired, !isAlone, 'a standby that overflowed has resynchronized')
  })

  t.test(`${who}: a timer that is due when its frame ends fires at once`, async (t) => {
    const delivered: number[] = []
    const world = setUp(delivered)
    await begin(world, isAlone)
    world.workload.feed('slow')
    await world.run(30)
    t.strictSame(world.stateOf()?.log, ['slow', 'soon'])
    checkNumbers(t, delivered, 2)
  })
}
