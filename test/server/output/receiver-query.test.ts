/** Querying the receiver about in-doubt outputs after a takeover (`inDoubt: 'ask'`). */

import t from 'tap'
import { Bench, history } from './delivery-fixture.js'

/** Five outputs of x that a former primary may have begun, three of them to be asked about. */
function inDoubt(): Bench {
  const bench = new Bench(8)
  bench.produce('x', 1, 5, true)
  const channel = bench.channels.open('x')
  if (channel === undefined) throw new Error('no channel')
  bench.delivery.queryBeforeSending(channel, 3)
  return bench
}

t.test('only outputs that the receiver lacks are sent again, in order', async (t) => {
  const bench = inDoubt()
  const queried: number[] = []
  bench.wasReceived = ({ number, isRepeat }) => {
    t.ok(isRepeat)
    queried.push(number)
    return Promise.resolve(number !== 2)
  }
  bench.delivery.release(5)
  t.strictSame(queried, [], 'nobody is asked behind a shut gate')
  bench.delivery.open()
  t.strictSame(queried, [1, 2, 3], 'all at once')
  t.strictSame(bench.begun, [], 'and nothing leaves before the answers')
  await bench.clock.run(1)
  t.strictSame(bench.sent, ['x 1'])
  t.strictSame(bench.begun, ['x 2', 'x 4', 'x 5'])
  for (const call of bench.calls) call.resolve()
  await bench.clock.run(2)
  t.strictSame(bench.sent, ['x 1', 'x 2', 'x 3', 'x 4', 'x 5'])
  t.strictSame(bench.faults, [])
})

t.test('a receiver that does not answer in time has nothing', async (t) => {
  const bench = inDoubt()
  bench.wasReceived = ({ number }) =>
    number === 1 ? Promise.resolve(true) : new Promise<boolean>(() => {})
  bench.delivery.open()
  bench.delivery.release(5)
  await bench.clock.run(499)
  t.strictSame(bench.begun, [])
  await bench.clock.run(501)
  t.strictSame(bench.begun, ['x 2', 'x 3', 'x 4', 'x 5'])
  t.match(bench.faults, [{ code: 'ERR_HOTPAIR_DELIVER', message: /wasReceived.*within 500 ms/ }])
})

t.test('a failed query, a late answer and an invalid answer count as not received', async (t) => {
  const bench = inDoubt()
  let late: (isReceived: boolean) => void = () => {}
  bench.wasReceived = ({ number }) => {
    if (number === 1) throw new Error('no such table')
    if (number === 3) return Object('yes')
    return new Promise((resolve) => {
      late = resolve
    })
  }
  bench.delivery.open()
  bench.delivery.release(5)
  await bench.clock.run(501)
  t.equal(bench.begun.length, 5)
  late(true)
  await bench.clock.run(510)
  t.strictSame(bench.sent, [], 'what was sent again waits for its own end')
  t.match(bench.faults, [{ message: /no such table|within 500 ms/ }])
})

t.test('a non-boolean answer counts as not received, and is reported', async (t) => {
  const bench = inDoubt()
  // As from JavaScript: a count where a boolean is expected.
  bench.wasReceived = ({ number }) => (number === 1 ? (1 as never) : true)
  bench.delivery.open()
  bench.delivery.release(5)
  await bench.clock.run(1)
  t.strictSame(bench.begun, ['x 1', 'x 4', 'x 5'])
  t.match(bench.faults, [{ code: 'ERR_HOTPAIR_DELIVER', message: /neither true nor false/ }])
})

t.test('answers are ignored after clear()', async (t) => {
  const bench = inDoubt()
  bench.wasReceived = () => Promise.resolve(true)
  bench.delivery.open()
  bench.delivery.release(5)
  bench.delivery.clear()
  await bench.clock.run(2_000)
  t.strictSame([bench.begun, bench.sent, bench.faults], [[], [], []])
})

t.test('in a split series, each part is queried and sent after the one before', async (t) => {
  const bench = inDoubt()
  const next = 'b'.repeat(32)
  const identityOf = ({ history, number }) => `${history === next ? 'next' : 'former'} ${number}`
  const queried: string[] = []
  bench.channels.series = history
  bench.channels.split(next, [{ name: 'x', sent: 2 }])
  bench.wasReceived = (output) => Promise.resolve(queried.push(identityOf(output)) !== 2)
  bench.delivery.open()
  bench.delivery.release(5)
  await bench.clock.run(1)
  const begun = () => bench.calls.map(({ output }) => identityOf(output))
  t.strictSame([queried, begun()], [['former 1', 'former 2'], ['former 2']])
  bench.calls[0]?.resolve()
  await bench.clock.run(2)
  t.strictSame([queried.slice(2), begun().slice(1)], [['next 1'], ['next 2', 'next 3']])
})
