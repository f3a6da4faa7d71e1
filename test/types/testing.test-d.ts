/**
 * The types of `hotpair/testing`: the state has the application's type, members are `a` and `b`,
 * and results are read-only. Compiling this file is the test; it is never run.
 */

import { type SimulatedPair, simulatePair } from '#lib/testing/index.js'

export async function typed(): Promise<SimulatedPair<{ sum: number }>> {
  const pair = await simulatePair({
    app: {
      init: () => ({ sum: 0 }),
      process: (state, frame) => {
        state.sum += frame.data.length
      },
    },
  })
  const sum: number | undefined = pair.state('a')?.sum
  // @ts-expect-error a state has no such field.
  pair.state('a')?.total
  // @ts-expect-error there is no third member.
  pair.kill('c')
  // @ts-expect-error outputs are there to be read.
  pair.outputs().push(sum)
  // @ts-expect-error a way to the outside is no part of the options.
  await simulatePair({ app: { init: () => 0, process: () => {} }, arbiter: 'none' })
  return pair
}
