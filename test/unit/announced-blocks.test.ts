/**
 * Overlapping announced blocks: the heartbeat thread learns only the latest deadline.
 */

import t from 'tap'
import { VirtualClock } from '#lib/sim/clock.js'
import { AnnouncedBlocks } from '#lib/unit/announced-blocks.js'

t.test('the latest deadline counts, and each block ends independently', async (t) => {
  const clock = new VirtualClock()
  const said: number[] = []
  const blocks = new AnnouncedBlocks(clock, (ms) => said.push(ms))
  const endLong = blocks.announce(1_000)
  await clock.run(100)
  const endShort = blocks.announce(50)
  t.same(said, [1_000, 900], 'a shorter one inside changes nothing')
  endShort()
  endShort()
  t.same(said, [1_000, 900, 900], 'nor does ending it, even twice')
  endLong()
  t.same(said.at(-1), 0, 'ending the last block clears the deadline')
  t.end()
})

t.test('a block that is never ended expires at its deadline', async (t) => {
  const clock = new VirtualClock()
  const said: number[] = []
  const blocks = new AnnouncedBlocks(clock, (ms) => said.push(ms))
  const endFirst = blocks.announce(100)
  await clock.run(150)
  const endSecond = blocks.announce(20)
  t.same(said, [100, 20], 'it no longer counts')
  endSecond()
  endFirst()
  t.same(said, [100, 20, 0], 'and ending it has no effect')
  t.end()
})
