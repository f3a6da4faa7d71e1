/** The simulator notices, within one step, a member whose phases and frame counters disagree. */

import t from 'tap'
import { storedPair } from './scripted.js'

const frameAfter = (frameNo: number) => ({
  ...{ frameNo: frameNo + 1, stamp: 0, kind: 'timer' },
  ...{ source: 'none', seq: 0, data: new Uint8Array() },
})
const runFrame = ({ replica }) => replica.apply(frameAfter(replica.frameNo))

for (const [name, id, misuse, text] of [
  ['a frame that the primary has not numbered', 'a', runFrame, /numbered/],
  ['a frame outside the stream', 'b', runFrame, /backlog/],
  [
    'a frame that only the log has',
    'a',
    ({ storage }) => storage.append(frameAfter(1e6)),
    /the log has/,
  ],
  ['a primary that follows', 'a', ({ standby }) => standby.followFrom(1e6, 0), /primary follows/],
  [
    'a transfer beside a stream',
    'b',
    ({ standby }) => standby.receiver.request(1),
    /and a transfer/,
  ],
  ['input that no handover will release', 'a', ({ switchover }) => switchover.holdInput(), /held/],
]) {
  t.test(name, async (t) => {
    const world = await storedPair({ kind: 'plain' }, 20)
    t.same(world.findings.violations, [])
    misuse(world.pair.member(id).server)
    await world.run(0)
    t.match(world.findings.violations.splice(0)[0], { promise: 'invariants', text })
  })
}
