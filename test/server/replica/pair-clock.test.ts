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
  t.equal(behind.stamp(instant(101), 0), 5_001)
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

/** The wall clock of a host whose monotonic clock shows `now`. Pair time is meant to equal it. */
const wallAt = (now: number) => 1_000_000_000 + now
const lagAt = (clock: PairClock, now: number, skewMs = 0) =>
  wallAt(now) - clock.stamp(instant(now), wallAt(now) + skewMs)
const hourMs = 3_600_000

t.test('frames that have waited for a blocked follower do not set the time back', (t) => {
  for (const idleMs of [0, 24 * hourMs]) {
    const clock = new PairClock()
    clock.observe(wallAt(0), instant(0))
    for (let round = 0, now = idleMs; round < 100; round += 1, now += idleMs + 3_000) {
      // The backlog takes several turns.
      for (let turn = 0; turn < 50; turn += 1)
        clock.observe(wallAt(now + turn), instant(now + 2_500 + turn))
      if (lagAt(clock, now + 2_600) !== 0) t.fail(`round ${round} after ${idleMs} ms`)
    }
  }
  for (const skewMs of [-hourMs, hourMs]) {
    const clock = new PairClock()
    clock.observe(wallAt(0), instant(0))
    clock.observe(wallAt(10), instant(2_500))
    t.ok(Math.abs(lagAt(clock, 2_600, skewMs)) <= 2, `with a wall clock that is ${skewMs} ms off`)
  }
  t.end()
})

t.test('a follower keeps up with a primary that slews back, but not with its own lag', (t) => {
  const [slewing, lagging] = [new PairClock(), new PairClock()]
  for (let now = 0; now <= hourMs; now += 100)
    slewing.observe(wallAt(now - now / 2_000), instant(now))
  t.ok(Math.abs(lagAt(slewing, hourMs) - 1_800) <= 5)
  for (let now = 0; now <= 20_000; now += 100) lagging.observe(wallAt(now / 2), instant(now))
  t.ok(lagAt(lagging, 20_000) <= 20)
  t.end()
})

t.test('a slow transfer neither sets the time back nor adopts a differing wall clock', (t) => {
  for (const [skewMs, lagMs] of [
    [0, 0],
    [hourMs, 300],
    [-hourMs, 300],
  ] as const) {
    const clock = new PairClock()
    clock.observe(wallAt(-hourMs), instant(-2 * hourMs))
    clock.reset(wallAt(1), instant(4_000))
    clock.synchronize(wallAt(1), { requestedAt: 0, arrivedAt: 301 })
    clock.observe(wallAt(500), instant(4_100))
    t.ok(Math.abs(lagAt(clock, 4_200, skewMs) - lagMs) <= 3, `${skewMs} ms off`)
  }
  t.end()
})

t.test('samples replace the estimate from a transfer', (t) => {
  const clock = new PairClock()
  clock.synchronize(wallAt(3_000), { requestedAt: 0, arrivedAt: 3_000 })
  for (let now = 3_000; now <= 9_000; now += 100) clock.observe(wallAt(now), instant(now))
  t.equal(lagAt(clock, 9_000, 2_000), 0)
  t.end()
})
