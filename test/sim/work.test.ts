/**
 * The effect of the application's own work on a pair: bursts of large outputs, and frames that
 * outlast the timers they set.
 */

import t, { type Test } from 'tap'
import type { App } from '#lib/api/options.js'
import { millis } from '#lib/util/branded.js'
import { Play, windowMs } from './play.js'

interface State {
  /** What each frame was, in order. */
  readonly log: string[]
}

/** Three of these find room in the outbox before deliveries begin. */
const largeBytes = 600_000

/** `large` inputs are answered with many bytes; `slow` ones set a timer that is due amid them. */
function play(delivered: number[]): Play<State> {
  const app = (): App<State> => ({
    init: () => ({ log: [] }),
    process(state, frame, ctx) {
      const what = frame.timer ?? Buffer.from(frame.data).toString().split(':')[1] ?? ''
      state.log.push(what)
      if (what === 'slow') {
        ctx.setTimer('soon', 2)
        made.clock.spend(millis(5))
      }
      ctx.send(new Uint8Array(what === 'large' ? largeBytes : 10))
    },
    deliver: ({ number }) => void delivered.push(number),
  })
  const made: Play<State> = new Play<State>({ seed: 1, app })
  return made
}

async function begin(made: Play<State>, isAlone: boolean): Promise<void> {
  made.pair.start('a')
  await made.run(3 * windowMs)
  if (!isAlone) await made.whole()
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
    const made = play(delivered)
    await begin(made, isAlone)
    // Small ones, by which the next turn is thought to have room for many frames.
    for (let given = 0; given < 600; given += 1) {
      made.feed('small')
      if (given % 20 === 0) await made.run(1)
    }
    await made.run(50)
    for (let given = 0; given < 60; given += 1) made.feed('large')
    await made.run(100)
    made.feed('small')
    await made.run(2_000)
    t.equal(made.accepted.size, 661)
    checkNumbers(t, delivered, 661)
    t.equal(made.pair.isPaired, !isAlone, 'a standby that overflowed has resynchronized')
  })

  t.test(`${who}: a timer that is due when its frame ends fires at once`, async (t) => {
    const delivered: number[] = []
    const made = play(delivered)
    await begin(made, isAlone)
    made.feed('slow')
    await made.run(30)
    t.strictSame(made.state()?.log, ['slow', 'soon'])
    checkNumbers(t, delivered, 2)
  })
}
