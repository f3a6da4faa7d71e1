/** A claim whose attempts the arbiter has not answered. */

import t from 'tap'
import { PairError } from '#lib/api/errors.js'
import { ArbiterClaims } from '#lib/runtime/arbiter-claims.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { recordOf } from '../core/states.js'

t.test('a claim in doubt is repeated when the arbiter returns, and answered once', async (t) => {
  const clock = new VirtualClock()
  const [swaps, listeners, posted, errors] = [[], [], [], []]
  const claims = new ArbiterClaims({
    arbiter: {
      swap: () => new Promise((resolve, reject) => swaps.push({ resolve, reject })),
      watch: (listener) => listeners.push(listener),
    },
    clock,
    post: ({ type }) => posted.push(type),
    claimed: (error) => error && errors.push(error),
    reach() {},
  })
  const pass = () => clock.run(clock.now() + 5_000)
  const lost = new PairError('ERR_HOTPAIR_ARBITER_UNKNOWN', 'no answer')
  claims.open()
  claims.claim(undefined, { ...recordOf('a', 5), claim: 1n }, 0)
  swaps[0].reject(lost)
  await pass()
  listeners[0]({ kind: 'reach', isReachable: true })
  swaps[2].resolve({ isSwapped: true })
  await pass()
  swaps[1].reject(lost)
  await pass()
  t.same([posted, swaps.length, errors.length], [['arbiter-reach', 'granted'], 3, 1])
})
