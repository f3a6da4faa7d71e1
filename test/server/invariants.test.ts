/** A running member reports a broken invariant of its data path. */

import t from 'tap'
import { InvariantWatch } from '#lib/assembly/invariant-watch.js'
import { VirtualClock } from '#lib/sim/clock.js'

t.test(
  'a violation that deferred work repairs is ignored, and a lasting one reported once',
  async (t) => {
    const clock = new VirtualClock()
    const codes: string[] = []
    let broken: string | undefined = 'work is deferred'
    const watch = new InvariantWatch(clock, {
      brokenInvariant: () => broken,
      fault: ({ code }) => codes.push(code),
    })
    clock.defer(() => {
      broken = undefined
    })
    watch.check()
    await clock.run(10)
    t.same(codes, [])
    broken = 'it lasts'
    for (const until of [20, 30]) {
      watch.check()
      watch.check()
      await clock.run(until)
    }
    t.same(codes, ['ERR_HOTPAIR_INVARIANT_WARNING'])
  },
)
