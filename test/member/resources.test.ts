/** The warnings about memory, timers and stalls. */

import t from 'tap'
import { Resources } from '#lib/member/resources.js'
import { AnnouncedBlocks } from '#lib/unit/announced-blocks.js'

/** Every limit is 1,000. */
function watch(changes = {}) {
  const given = {
    heap: 0,
    total: 0,
    data: 0,
    state: 0,
    timers: 0,
    starvedMs: 0,
    idleMs: 0,
    isInSync: true,
    ...changes,
  }
  let [now, next] = [0, { at: 0, fire() {} }]
  const setTimer = (ms: number, fire: () => void) => {
    next = { at: now + ms, fire }
  }
  const clock = Object({ now: () => now, setTimer })
  const blocks = new AnnouncedBlocks(clock, () => {})
  const usage = (used: number) => ({ used, limit: 1_000 })
  const resources = new Resources({
    clock,
    memory: () => ({
      ...{ heap: usage(given.heap), total: usage(given.total) },
      dataBytes: given.data,
    }),
    stateBytes: () => given.state,
    timers: () => usage(given.timers),
    hangAfterMs: () => 1_000,
    isInSync: () => given.isInSync,
    starvedMs: () => given.starvedMs,
    idleMs: () => given.idleMs,
    announcedMs: () => blocks.totalMs,
  })
  resources.start()
  const stall = (ms: number) => {
    now = next.at + ms
    next.fire()
  }
  /** Returns the kinds of the problems afterwards. */
  const run = (ms: number) => {
    for (const end = now + ms; now < end;) stall(0)
    return Object.keys(resources.problems)
  }
  /** The loop works for `ms`, and then waits for the next tick. Returns the length of that tick. */
  const work = (ms: number) => {
    const tickMs = next.at - now
    given.idleMs += Math.max(0, tickMs - ms)
    stall(Math.max(0, ms - tickMs))
    return tickMs
  }
  return { given, work, blocks, stall, run, longest: () => resources.status.stallMs.used }
}

for (const [name, given, kinds] of [
  ['a heap at two thirds', { heap: 660 }, []],
  ['a heap at three quarters', { heap: 750 }, ['heap-high']],
  ['timers at 80 %', { timers: 800 }, []],
  ['more timers', { timers: 801 }, ['many-timers']],
  ['garbage', { total: 850, data: 750, heap: 100, state: 50 }, []],
  ['garbage at the very limit', { total: 950, data: 850, heap: 100 }, ['memory-high']],
  ['a state with a small snapshot', { total: 600, data: 500, heap: 500, state: 100 }, []],
  ['a state that grew since a collection', { total: 500, data: 400, state: 400 }, ['memory-high']],
  ['an estimate above the whole heap', { total: 300, data: 200, heap: 200, state: 900 }, []],
] as const) {
  t.test(`${name}: ${kinds[0] ?? 'no warning'}`, async (t) =>
    t.same(watch(given).run(4_000), kinds),
  )
}

t.test('high memory is reported only while it lasts', async (t) => {
  const { given, run } = watch({ total: 950 })
  t.same([run(1_500), run(1_500)], [[], ['memory-high']])
  given.total = 100
  t.same(run(1_100), [])
})

t.test('one long stall is a figure, and three are a problem for ten minutes', async (t) => {
  const { stall, run, longest } = watch()
  for (const ms of [800, 400, 400, 600]) stall(ms)
  t.same([run(60_000), longest()], [[], 800])
  stall(600)
  t.same(run(1_000), ['loop-stalls'])
  t.same([run(550_000), longest()], [[], 600])
})

t.test(
  'a stall counts only beyond its announcement, and in a member that is in sync',
  async (t) => {
    const { blocks, stall, longest } = watch()
    const end = blocks.announce(30_000)
    stall(5_000)
    end()
    t.equal(longest(), 0)
    blocks.announce(200)
    stall(900)
    t.equal(longest(), 700)
    const starting = watch({ isInSync: false })
    starting.stall(900)
    t.equal(starting.longest(), 0)
  },
)

t.test('waits for a processor are a figure, and no problem', async (t) => {
  const { given, stall, run, longest } = watch()
  for (const ms of [600, 700, 800]) {
    given.starvedMs += 400
    stall(ms)
  }
  t.same([run(1_000), longest()], [[], 800])
})

t.test('an idle loop is woken half as often, and its stalls are measured as closely', async (t) => {
  const { work, longest } = watch()
  t.strictSame([0, 0, 0, 180, 0].map(work), [100, 200, 200, 200, 100])
  t.equal(longest(), 80)
  work(700)
  t.equal(longest(), 600)
})
