/** Delivery: order within a channel, release, the `inFlight` limit and the gate. */

import t from 'tap'
import { Bench, history } from './delivery-fixture.js'

t.test('an output carries its full identity', async (t) => {
  const bench = new Bench()
  bench.produce('x', 5, 5)
  bench.delivery.open()
  bench.delivery.release(5)
  t.strictSame(bench.calls[0]?.output, {
    pair: 'p',
    history,
    epoch: 101,
    firstOfEpoch: 1,
    channel: 'x',
    number: 1,
    digest: 1_005,
    data: Uint8Array.of(5),
    frameNo: 5,
    isRepeat: false,
  })
  bench.calls[0]?.resolve()
  await bench.clock.run(1)
  t.strictSame(bench.sent, ['x 1'])
  t.equal(bench.delivery.count('pending'), 0)
})

t.test('nothing is begun before its frame is released, or with the gate shut', (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 3)
  bench.delivery.release(2)
  t.strictSame(bench.begun, [], 'the gate was never opened')
  bench.isGateOpen = false
  bench.delivery.open()
  t.strictSame(bench.begun, [], 'the native gate has expired')
  bench.isGateOpen = true
  bench.delivery.release(2)
  t.strictSame(bench.begun, ['x 1', 'x 2'], 'frame 3 is not held by both')
  bench.delivery.release(3)
  t.strictSame(bench.begun, ['x 1', 'x 2', 'x 3'])
  t.end()
})

t.test('started and waiting outputs are counted separately', (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 3)
  bench.delivery.open()
  bench.delivery.release(2)
  t.same([bench.delivery.count('pending'), bench.delivery.count('begun')], [3, 2])
  t.end()
})

t.test('answers may come in any order; outputs count as sent in theirs', async (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 3)
  bench.delivery.open()
  bench.delivery.release(3)
  bench.calls[2]?.resolve()
  bench.calls[1]?.resolve()
  await bench.clock.run(1)
  t.strictSame(bench.sent, [])
  t.equal(bench.delivery.count('pending'), 3)
  bench.calls[0]?.resolve()
  await bench.clock.run(2)
  t.strictSame(bench.sent, ['x 1', 'x 2', 'x 3'])
})

t.test('with a standby, nothing is begun more than inFlight past the last notice', async (t) => {
  const bench = new Bench(2)
  bench.produce('x', 1, 6)
  const channel = bench.channels.open('x')
  if (channel === undefined) throw new Error('no channel')
  bench.delivery.open()
  bench.delivery.isBoundByNotices = true
  bench.delivery.release(6)
  t.strictSame(bench.begun, ['x 1', 'x 2'])
  bench.calls[0]?.resolve()
  bench.calls[1]?.resolve()
  await bench.clock.run(1)
  t.strictSame(bench.begun, ['x 1', 'x 2'], 'sent is not noticed')
  bench.delivery.acknowledgeNotice(channel, 1)
  t.strictSame(bench.begun, ['x 1', 'x 2', 'x 3'])
  bench.delivery.acknowledgeNotice(channel, 1)
  t.strictSame(bench.begun.length, 3, 'a notice that is known changes nothing')
  bench.delivery.acknowledgeAllNotices()
  bench.delivery.isBoundByNotices = true
  bench.delivery.release(6)
  t.strictSame(bench.begun, ['x 1', 'x 2', 'x 3', 'x 4'], 'a snapshot covers all notices')
})

t.test('without a standby, inFlight counts from the last sent output', async (t) => {
  const bench = new Bench(2)
  bench.produce('x', 1, 4)
  bench.delivery.open()
  bench.delivery.release(4)
  t.strictSame(bench.begun, ['x 1', 'x 2'])
  bench.calls[0]?.resolve()
  await bench.clock.run(1)
  t.strictSame(bench.begun, ['x 1', 'x 2', 'x 3'])
})

t.test('ten thousand that resolve within their calls need no stack', (t) => {
  const bench = new Bench(64)
  bench.deliver = () => {}
  bench.produce('x', 1, 10_000)
  bench.delivery.open()
  bench.delivery.release(10_000)
  t.equal(bench.sent.length, 10_000)
  t.equal(bench.sent.at(-1), 'x 10000')
  t.end()
})

t.test('closing the gate aborts running deliveries without a fault', async (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 2)
  bench.delivery.open()
  bench.delivery.release(1)
  const first = bench.calls[0]
  bench.delivery.close()
  t.equal(first?.signal.aborted, true)
  t.match(first?.signal.reason, { code: 'ERR_HOTPAIR_DEMOTED' })
  first?.reject(first.signal.reason)
  bench.delivery.release(2)
  await bench.clock.run(500)
  t.equal(bench.calls.length, 1, 'nothing is begun')
  t.strictSame(bench.faults, [])
  bench.delivery.open()
  bench.delivery.open()
  await bench.clock.run(600)
  t.match(bench.calls[1], { output: { number: 1, isRepeat: true }, signal: { aborted: false } })
  t.match(bench.calls[2], { output: { number: 2, isRepeat: false } })
})

t.test('outputs inherited in doubt count as started, and are repeats', (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 3, true)
  const channel = bench.channels.open('x')
  const none = bench.channels.open('none')
  if (channel === undefined || none === undefined) throw new Error('no channel')
  t.strictSame(bench.delivery.initialMarks(channel), { begun: 3, sent: 0 })
  t.strictSame(bench.delivery.initialMarks(none), { begun: 0, sent: 0 })
  bench.delivery.open()
  bench.delivery.release(3)
  t.equal(bench.calls[0]?.output.isRepeat, true, 'in doubt: marked from the first')
  t.end()
})

t.test('a backlog is read from the outbox only when its turn comes', async (t) => {
  const bench = new Bench(4)
  bench.produce('x', 1, 100_000, true)
  bench.delivery.open()
  bench.delivery.release(100_000)
  t.strictSame(bench.begun, ['x 1', 'x 2', 'x 3', 'x 4'])
  t.equal(bench.reads, 2)
  t.equal(bench.delivery.count('pending'), 100_000)
})

t.test('outputs keep their order when some are queued and others read back', async (t) => {
  const bench = new Bench(4)
  const delivered: number[][] = []
  bench.deliver = ({ number, frameNo, digest }) => void delivered.push([number, frameNo, digest])
  bench.delivery.open()
  bench.produce('x', 1, 5_000)
  bench.delivery.release(4_000)
  bench.produce('x', 5_001, 6_000)
  bench.delivery.release(6_000)
  t.ok(bench.reads > 0, 'a long queue is left in the outbox')
  const { reads } = bench
  bench.produce('x', 6_001, 6_010)
  bench.delivery.release(6_010)
  t.equal(bench.reads, reads, 'a short one is not')
  t.equal(delivered.length, 6_010)
  t.ok(
    delivered.every(
      ([no, frameNo, digest], at) => no === at + 1 && frameNo === no && digest === 1_000 + no,
    ),
  )
})

t.test(
  'inputs wait for a channel that is held up by the standby, not by its receiver',
  async (t) => {
    const roomAfterRoundTrips = (count: number, deliver: Bench['deliver']) => {
      const bench = new Bench(64)
      bench.deliver = deliver
      bench.delivery.isBoundByNotices = true
      bench.delivery.open()
      bench.produce('x', 1, 10_000)
      bench.delivery.release(10_000)
      const [channel] = bench.channels
      if (channel === undefined) throw new Error('no channel')
      for (let trip = 0; trip < count; trip += 1)
        bench.delivery.acknowledgeNotice(channel, channel.sent)
      return bench.delivery.room
    }
    t.equal(
      roomAfterRoundTrips(1, () => {}),
      56,
      'a little less than the 64 that have left',
    )
    t.equal(
      roomAfterRoundTrips(2, () => {}),
      56,
      'unused room does not add up',
    )
    const stalls: Bench['deliver'] = ({ number }) =>
      number > 70 ? new Promise(() => {}) : undefined
    t.equal(roomAfterRoundTrips(2, stalls), Number.POSITIVE_INFINITY)
  },
)
