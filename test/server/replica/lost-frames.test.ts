/** Which frames a joining member would lose, and whether it may give them up by itself. */

import t from 'tap'
import { findLostFrames } from '#lib/server/replica/lost-frames.js'

const first = { epoch: 100, at: 0 }
const line = (frames, ...later) => ({ history: 'h', frames, epochs: [first, ...later] })
const solo = { ...line(30, { epoch: 103, at: 20 }), member: 'b', areAccepted: true }

t.test('a primary that has every frame loses none', async (t) => {
  t.equal(findLostFrames(solo, line(40, { epoch: 103, at: 20 }, { epoch: 104, at: 30 })), undefined)
})

t.test('accepted frames wait for an operator, unless somebody chose the older state', async (t) => {
  t.same(findLostFrames(solo, line(25, { epoch: 104, at: 20 })), { count: 10, needsOperator: true })
  const forced = line(25, { epoch: 104, at: 20, cause: 'override' })
  t.same(findLostFrames(solo, forced), { count: 10, needsOperator: false })
})

t.test('an epoch number that was used again after a lost disk is not a shared epoch', async (t) => {
  const reused = line(
    40,
    { epoch: 102, at: 20 },
    { epoch: 103, at: 22, cause: 'failover' },
    { epoch: 104, at: 25, cause: 'failover' },
  )
  t.same(findLostFrames(solo, reused), { count: 10, needsOperator: true })
})
