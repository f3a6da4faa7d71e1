/** Which frames a joining member would lose, and whether it may give them up by itself. */

import t from 'tap'
import { findLostFrames, findOlderPrimary } from '#lib/server/replica/lost-frames.js'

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

const uncompared = { cause: 'override', isUncompared: true }
const alone = line(22, { epoch: 105, at: 20, ...uncompared })

for (const member of ['a', 'b']) {
  const held = (committed) => ({ ...line(21), member, areAccepted: member === 'a', committed })

  t.test(`a start by permit does not let ${member} give up a committed frame`, async (t) => {
    t.same(findLostFrames(held(21), alone), { count: 1, needsOperator: true })
    t.same(findOlderPrimary(held(21), alone), { common: 20, hasCommitted: true })
  })

  t.test(`a frame of ${member} that is not known to be committed is set aside`, async (t) => {
    t.same(findLostFrames(held(20), alone), { count: 1, needsOperator: false })
    t.equal(findLostFrames(held(20), line(22, { epoch: 105, at: 20 })), undefined, 'compared')
    t.same(findOlderPrimary(held(20), alone), { common: 20, hasCommitted: false })
    t.equal(findOlderPrimary({ ...held(20), isUnread: true }, alone), undefined)
    t.equal(findOlderPrimary(held(20), line(22, { epoch: 105, at: 20 })), undefined)
  })
}

t.test('with an arbiter, a failover past solo frames needs an operator', async (t) => {
  const failover = line(25, { epoch: 104, at: 20, cause: 'failover' })
  t.same(findLostFrames(solo, failover), { count: 10, needsOperator: false })
  t.same(findLostFrames({ ...solo, hasArbiter: true }, failover), {
    count: 10,
    needsOperator: true,
  })
})

t.test('a primary does not give way against the choice of an operator', async (t) => {
  t.equal(findOlderPrimary(solo, line(20, { epoch: 104, at: 20, cause: 'override' })), undefined)
  t.equal(findOlderPrimary(solo, line(20, { epoch: 104, at: 20 })).common, 20)
})
