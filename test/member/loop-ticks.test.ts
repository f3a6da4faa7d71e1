/** The count in heartbeats that shows a blocked event loop. */

import t from 'tap'
import { LoopTicks } from '#lib/member/loop-ticks.js'

function setUp() {
  const [own, peer] = [new LoopTicks(), new LoopTicks()]
  const view = { peerIncarnation: 1n, peerCounters: new Uint8Array(32) }
  return {
    view,
    tick: () => peer.tick({ setCounters: (bytes) => view.peerCounters.set(bytes) }),
    heardAt: (heardAtMs) => own.readPeer({ ...view, heardAtMs }),
  }
}

t.test('a block lasts from the first heartbeat with a count to the last one', async (t) => {
  const { tick, heardAt } = setUp()
  tick()
  t.same([100, 900, 900, 5_000].map(heardAt), [0, 800, 800, 4_900])
  tick()
  t.same([5_100, 5_300].map(heardAt), [0, 200])
})

t.test('a peer without a count, or a new one with the same count, is not blocked', async (t) => {
  const { view, tick, heardAt } = setUp()
  t.same([100, 5_000].map(heardAt), [0, 0])
  tick()
  heardAt(6_000)
  view.peerIncarnation = 2n
  t.equal(heardAt(9_000), 0)
})
