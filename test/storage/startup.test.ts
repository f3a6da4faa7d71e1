/** A state transfer that ends while the member is about to read its files again. */

import t from 'tap'
import { Startup } from '#lib/storage/startup.js'

for (const [isCancelled, expected] of [
  [false, ['position cleared', 'empty']],
  [true, []],
]) {
  t.test(
    `a reopening ${isCancelled ? 'that is cancelled keeps' : 'replaces'} the position`,
    async (t) => {
      const steps = []
      const startup = new Startup({
        context: {
          options: { clock: { defer: (act) => act() } },
          events: { recovered: ({ kind }) => steps.push(kind) },
          replica: { clearPosition: () => steps.push('position cleared') },
        },
        folder: { isEmpty: true, reopen: async () => {} },
        flags: {},
        watchFiles: () => {},
      })
      const reopened = startup.recoverReleased(async () => {})
      t.equal(startup.hasRecovered, false)
      if (isCancelled) startup.cancel()
      await reopened
      t.same([steps, startup.hasRecovered], [expected, true])
    },
  )
}
