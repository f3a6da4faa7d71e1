/** A link's path is dead when heartbeats arrive on another path and none on its own. */

import t from 'tap'
import { DataPath } from '#lib/peer/data-path.js'
import { millis } from '#lib/util/branded.js'
import { HandClock } from './hand-clock.js'

/** Watches path 0 and returns the paths reported dead, given the heartbeats in each window. */
function windows(...received: readonly (readonly number[])[]): number[] {
  const clock = new HandClock()
  const heard = [100, 100]
  const left: number[] = []
  const dead = (path: number) => void left.push(path)
  const path = new DataPath({
    clock,
    windowMs: 500,
    heartbeatCounts: () => [...heard],
    onDead: dead,
  })
  path.watch(0)
  for (const counts of received) {
    counts.forEach((count, index) => {
      heard[index] = (heard[index] ?? 0) + count
    })
    clock.move(millis(500))
  }
  return left
}

t.test('a path on which nothing comes is left when another one lives', async (t) => {
  t.same(windows([10, 10], [0, 10]), [0])
  t.same(windows([0, 3]), [0], 'three heartbeats prove the other path alive')
})

t.test('a path is abandoned once, and no longer watched', async (t) => {
  t.same(windows([0, 10], [0, 10], [0, 10]), [0])
})

t.test('a path on which anything comes is kept', async (t) => {
  t.same(windows([1, 10], [10, 10], [1, 0]), [])
})

t.test('when nothing comes on any path it is no matter of paths', async (t) => {
  t.same(windows([0, 0], [0, 2], [0, 0]), [])
})

t.test('heartbeat counters that restart with a new process do not count as silence', async (t) => {
  t.same(windows([-100, -90]), [])
})

t.test('without a link nothing is watched', async (t) => {
  const clock = new HandClock()
  const dead = () => t.fail('there is no link')
  const path = new DataPath({ clock, windowMs: 500, heartbeatCounts: () => [0, 0], onDead: dead })
  path.watch(1)
  path.stop()
  t.same(clock.delays, [])
})
