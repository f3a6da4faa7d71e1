/** Pair time: monotonic across takeovers, and slewed towards the wall clock. */

import t from 'tap'
import { PairClock } from '#lib/server/replica/pair-clock.js'
import { instant } from '#lib/util/branded.js'

t.test('pair time begins at the wall clock and never goes back (D5)', (t) => {
  const clock = new PairClock()
  t.equal(clock.last, 0)
  t.equal(clock.stamp(instant(100), 1_000_000.7), 1_000_000)
  t.equal(clock.stamp(instant(200), 1_000_100), 1_000_100)
  t.equal(clock.stamp(instant(200), 900_000), 1_000_100, 'the wall clock went back')
  t.equal(clock.last, 1_000_100)
  t.end()
})

t.test('a jump of the wall clock is followed at 0.5 ms per second', (t) => {
  const clock = new PairClock()
  clock.stamp(instant(0), 1_000_000)
  t.equal(clock.stamp(instant(10_000), 1_015_000), 1_010_005, '5 s ahead: 5 ms after 10 s')
  t.equal(clock.stamp(instant(20_000), 1_015_000), 1_020_000, '5 s behind: back by 5 ms')
  const ahead = clock.stamp(instant(20_000_000), 21_000_000)
  t.equal(ahead, 21_000_000, 'in time it is reached, and not passed')
  t.end()
})

t.test('a new primary continues from the timestamps of the former one', (t) => {
  const clock = new PairClock()
  clock.observe(5_000, instant(100))
  t.equal(clock.stamp(instant(150), 9_000_000), 5_050, 'its own wall clock is an hour ahead')
  const behind = new PairClock()
  behind.observe(5_000, instant(100))
  behind.observe(4_990, instant(101))
  t.equal(behind.last, 5_000, 'an older stamp does not move it back')
  t.equal(behind.stamp(instant(101), 0), 5_000)
  t.end()
})

t.test('after a state transfer, pair time continues from the snapshot', (t) => {
  const clock = new PairClock()
  clock.reset(7_000, instant(50))
  t.equal(clock.stamp(instant(60), 1), 7_009, 'slewed towards its wall clock')
  clock.reset(0, instant(50))
  t.equal(clock.stamp(instant(60), 123_456), 123_456, 'no frame yet: the wall clock')
  t.end()
})
