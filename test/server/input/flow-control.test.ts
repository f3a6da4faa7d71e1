/** How many frames a primary takes at once, and when it yields to the event loop. */

import t from 'tap'
import { FlowControl, turnMs } from '#lib/server/input/flow-control.js'
import type { Ledger } from '#lib/server/output/ledger.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { millis } from '#lib/util/branded.js'

t.test('a slow application gets smaller batches, a fast one at most 128 frames', (t) => {
  const bounds = { outboxBytes: 4_000_000, unacknowledgedBytes: 4_000_000 }
  const flow = new FlowControl({ ...bounds, clock: new VirtualClock() }, {} as Ledger)
  t.equal(flow.maxPerBatch, 16, 'initially')
  flow.recordBatch(16, 0, millis(0))
  t.equal(flow.maxPerBatch, 128)
  flow.recordBatch(64, 0, millis(64 * 2))
  t.equal(flow.maxPerBatch, turnMs / 2, '2 ms a frame')
  flow.recordBatch(5, 0, millis(5 * 1_000))
  t.equal(flow.maxPerBatch, 1)
  t.equal(
    flow.framesForTurn(Number.POSITIVE_INFINITY),
    512,
    'the limit per turn depends only on the outputs',
  )
  flow.recordBatch(10, 0, millis(1), 40)
  t.strictSame(
    [-3, 0, 1, 64].map((room) => flow.framesForTurn(room)),
    [0, 0, 1, 16],
  )
  t.end()
})

t.test('the event loop is starved after a turn without an iteration', async (t) => {
  const clock = new VirtualClock()
  const flow = new FlowControl({ outboxBytes: 1, unacknowledgedBytes: 1, clock }, {} as Ledger)
  clock.spend(millis(turnMs))
  t.equal(flow.isLoopStarved, false)
  clock.spend(millis(turnMs / 2 - 1))
  t.equal(flow.isLoopStarved, false)
  clock.spend(millis(1))
  t.equal(flow.isLoopStarved, true)
  await clock.run(clock.now())
  t.equal(flow.isLoopStarved, false, 'the loop has completed an iteration')
})
