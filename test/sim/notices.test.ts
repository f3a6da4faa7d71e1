/**
 * A primary starts at most `inFlight` outputs per channel past the last acknowledged notice. The
 * limit must apply from the start of pairing, not from the next commit: otherwise a solo primary
 * working off a backlog starts an output that its successor does not know to be in doubt.
 */

import t from 'tap'
import { withApp } from './scripted.js'

t.test('the inFlight limit applies as soon as pairing begins, even without inputs', async (t) => {
  const begun: string[] = []
  const settle: (() => void)[] = []
  const world = withApp<object>({
    seed: 1,
    inFlight: 1,
    app: ({ id }) => ({
      init: () => ({}),
      process: (_state, frame, ctx) => ctx.send(frame.data),
      deliver: ({ number }) => {
        begun.push(`${id} ${number}`)
        return new Promise((resolve) => settle.push(resolve))
      },
    }),
  })
  const { pair } = world
  pair.start('a')
  while (pair.primary === undefined) await world.run(5)
  for (let i = 0; i < 3; i += 1) world.workload.feed()
  await world.run(1)
  t.strictSame(begun, ['a 1'], 'solo, with a backlog')
  await world.pairUp()
  settle.shift()?.()
  // Every promise settles, and no time passes: nothing of it has reached the standby.
  await world.run(0)
  t.strictSame(begun, ['a 1'], 'the standby does not know that 1 is sent')
  await world.run(5)
  t.strictSame(begun, ['a 1', 'a 2'], 'the standby has acknowledged the notice')
})
