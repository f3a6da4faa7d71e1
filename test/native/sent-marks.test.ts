/** The delivery marks that JavaScript writes for the unit to read. */

import t from 'tap'
import type { SentMarksFacts } from '#lib/native/binding.js'
import { loadBinding } from '#lib/native/load.js'
import { readPeerMarks, SentMarks } from '#lib/native/sent-marks.js'
import { maxMarkedChannels } from '#lib/server/takeover.js'

const facts: SentMarksFacts = loadBinding().facts.sentMarks
const bytes = facts.lane + facts.laneBytes * facts.mostLanes

function open() {
  const buffer = new ArrayBuffer(bytes)
  const data = new DataView(buffer)
  const number = (at: number) => data.getFloat64(at, true)
  const lane = (index: number) => {
    const at = facts.lane + index * facts.laneBytes
    return { begun: number(at + facts.begun), sent: number(at + facts.sent) }
  }
  const marks = new SentMarks(buffer, facts)
  const spoilLanes = (count: number) => data.setFloat64(facts.lanes, count, true)
  return {
    marks,
    lane,
    spoilLanes,
    epoch: () => number(facts.epoch),
    lanes: () => number(facts.lanes),
  }
}

t.test('both sides know the same bound', async (t) => {
  t.equal(maxMarkedChannels, facts.mostLanes)
})

/** Initial marks with no output in doubt. */
const settled = (...sent: number[]) => sent.map((number) => ({ begun: number, sent: number }))

t.test('an epoch begins with what was sent before it, and what is in doubt', async (t) => {
  const { marks, lane, epoch, lanes } = open()
  marks.beginEpoch(1001, [...settled(4), { begun: 9, sent: 7 }])
  t.equal(epoch(), 1001)
  t.equal(lanes(), 2)
  t.same(lane(0), { begun: 4, sent: 4 })
  t.same(lane(1), { begun: 9, sent: 7 })
})

t.test('begun never decreases, and survives a change of epoch', async (t) => {
  const { marks, lane, epoch } = open()
  marks.beginEpoch(1001, settled(4))
  marks.begun(0, 6)
  marks.begun(0, 5)
  marks.sent(0, 5)
  marks.beginEpoch(1003, settled(5))
  t.equal(epoch(), 1003)
  t.same(lane(0), { begun: 6, sent: 5 })
})

t.test('outputs that a receiver confirms count as started', async (t) => {
  const { marks, lane } = open()
  marks.beginEpoch(1001, settled(4))
  marks.sent(0, 6)
  t.same(lane(0), { begun: 6, sent: 6 })
})

t.test('a channel that is opened later has a lane from its first output on', async (t) => {
  const { marks, lane, lanes } = open()
  marks.beginEpoch(1001, [])
  marks.begun(2, 1)
  t.equal(lanes(), 3)
  t.same(lane(1), { begun: 0, sent: 0 })
  t.same(lane(2), { begun: 1, sent: 0 })
})

t.test('a channel beyond the last lane has none, and end() clears the epoch', async (t) => {
  const { marks, lanes, epoch } = open()
  marks.beginEpoch(1001, settled(...Array<number>(facts.mostLanes + 5).fill(1)))
  t.equal(lanes(), facts.mostLanes)
  marks.begun(facts.mostLanes, 9)
  t.equal(lanes(), facts.mostLanes)
  marks.end()
  t.equal(epoch(), 0)
})

t.test('a broken unit cannot keep a server in a loop', async (t) => {
  const { marks, lane, spoilLanes } = open()
  marks.beginEpoch(1001, [])
  spoilLanes(-1e300)
  marks.begun(1, 3)
  t.same(lane(1), { begun: 3, sent: 0 })
})

t.test('marks can be copied to another buffer', async (t) => {
  const from = open()
  const to = open()
  from.marks.beginEpoch(1001, settled(3))
  from.marks.begun(0, 5)
  to.marks.restore(from.marks.copy())
  t.equal(to.epoch(), 1001)
  t.same(to.lane(0), { begun: 5, sent: 3 })
})

t.test('the peer marks are decoded, if there are any', async (t) => {
  t.equal(readPeerMarks(new BigUint64Array()), undefined)
  t.same(readPeerMarks(BigUint64Array.of(7n, 1001n, 5n, 3n, 2n, 2n)), {
    incarnation: 7n,
    epoch: 1001,
    channels: [
      { begun: 5, sent: 3 },
      { begun: 2, sent: 2 },
    ],
  })
})
