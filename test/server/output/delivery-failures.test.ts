/** Deliveries that fail, hang or return odd values: retries, timeouts and late results. */

import { MessageChannel } from 'node:worker_threads'
import t from 'tap'
import { createOutputItem } from '#lib/server/output/channel-queue.js'
import { millis } from '#lib/util/branded.js'
import { Bench } from './delivery-fixture.js'

t.test('a failure pauses only its channel, and is retried with backoff', async (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 2)
  bench.produce('y', 1, 1)
  bench.delivery.open()
  bench.delivery.release(2)
  t.strictSame(bench.begun, ['x 1', 'x 2', 'y 1'])
  bench.calls[1]?.resolve()
  await bench.clock.run(0)
  bench.calls[0]?.reject(new Error('refused'))
  bench.calls[2]?.resolve()
  await bench.clock.run(9)
  t.strictSame(bench.sent, ['y 1'], 'the other channel goes on')
  t.match(bench.faults[0], {
    code: 'ERR_HOTPAIR_DELIVER',
    message: /output 1 of channel "x".*refused/,
  })
  t.equal(bench.calls.length, 3, 'not yet')
  const pauses = [10, 20, 40, 80, 160, 320, 640, 1_000, 1_000]
  let due = 0
  for (const [index, pause] of pauses.entries()) {
    due += pause
    await bench.clock.run(due)
    const call = bench.calls[3 + index]
    t.match(call, { at: due, output: { number: 1, isRepeat: true } }, `after ${pause} ms`)
    call?.reject('no error object')
    await bench.clock.run(due)
  }
  t.match(bench.faults.at(-1)?.message, /no error object/)
  await bench.clock.run(due + 1_000)
  bench.calls.at(-1)?.resolve()
  await bench.clock.run(due + 1_001)
  t.strictSame(bench.sent, ['y 1', 'x 1', 'x 2'])
})

t.test('an unreachable receiver is reported once, and again each minute', async (t) => {
  const bench = new Bench()
  let reason = 'ECONNREFUSED'
  bench.deliver = () => Promise.reject(new Error(reason))
  bench.produce('x', 1, 64)
  bench.delivery.open()
  bench.delivery.release(64)
  await bench.clock.run(59_000)
  t.equal(bench.faults.length, 1)
  await bench.clock.run(62_000)
  t.equal(bench.faults.length, 2, 'it lasts')
  reason = 'ETIMEDOUT'
  await bench.clock.run(64_000)
  t.match(bench.faults.slice(2), [{ message: /ETIMEDOUT/ }], 'for another reason')
  bench.deliver = ({ number }) => {
    if (number === 64) throw new Error('ETIMEDOUT')
  }
  await bench.clock.run(66_000)
  t.equal(bench.faults.length, 3, 'but not because other outputs were delivered meanwhile')
})

t.test('several that failed are begun again in order, before anything new', async (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 5)
  bench.delivery.open()
  bench.delivery.release(3)
  for (const call of bench.calls) call.reject(new Error('refused'))
  await bench.clock.run(1)
  bench.delivery.release(5)
  t.equal(bench.calls.length, 3, 'the channel waits')
  const again: number[] = []
  // A receiver that resolves within the call: what is behind moves up while the list is walked.
  bench.deliver = ({ number }) => {
    again.push(number)
  }
  await bench.clock.run(10)
  t.strictSame(again, [1, 2, 3, 4, 5])
  t.strictSame(bench.sent, ['x 1', 'x 2', 'x 3', 'x 4', 'x 5'])
})

t.test('a receiver that throws within the call is a failure like another', async (t) => {
  const bench = new Bench()
  let tries = 0
  bench.deliver = () => {
    tries += 1
    if (tries < 3) throw new Error('thrown')
  }
  bench.produce('x', 1, 2)
  bench.delivery.open()
  bench.delivery.release(2)
  t.equal(tries, 1, 'the second waits behind the first')
  await bench.clock.run(30)
  t.strictSame(bench.sent, ['x 1', 'x 2'])
  t.equal(tries, 4)
})

t.test('any return value that is not a promise counts as success', async (t) => {
  const bench = new Bench()
  const returned: unknown[] = [true, 0, '', null, {}, () => {}]
  let calls = 0
  // As from JavaScript: `deliver: ({ data }) => socket.write(data)` returns true.
  bench.deliver = () => returned[calls++] as never
  bench.produce('x', 1, returned.length)
  bench.delivery.open()
  bench.delivery.release(returned.length)
  await bench.clock.run(5_000)
  t.equal(calls, returned.length, 'each is delivered once')
  t.equal(bench.sent.length, returned.length)
  t.strictSame(bench.faults, [])
})

t.test('a promise of a library is waited for like another, a callable one too', async (t) => {
  const bench = new Bench()
  const ends: (() => void)[] = []
  const then = (end: () => void) => void ends.push(end)
  const promises = [{ then }, Object.assign(() => {}, { then })]
  // As from JavaScript: `deliver` is declared to return a promise of the language.
  bench.deliver = ({ number }) => promises[number - 1] as never
  bench.produce('x', 1, 2)
  bench.delivery.open()
  bench.delivery.release(2)
  await bench.clock.run(1)
  t.strictSame(bench.sent, [])
  for (const end of ends) end()
  await bench.clock.run(2)
  t.strictSame(bench.sent, ['x 1', 'x 2'])
})

t.test('a receiver that gives its output to another thread leaves the bytes here', async (t) => {
  const bench = new Bench()
  const { port1 } = new MessageChannel()
  t.teardown(() => port1.close())
  const { buffer } = Uint8Array.of(1, 2, 3)
  const channel = bench.channels.open('x')
  if (channel === undefined) throw new Error('no channel')
  for (const number of [1, 2, 3]) {
    bench.channels.produce(channel, { frameNo: 1, digest: 0 })
    const data = new Uint8Array(buffer, number - 1, 1)
    bench.delivery.enqueue(createOutputItem(channel, { number, frameNo: 1, digest: 0, data }))
  }
  const given: number[][] = []
  bench.deliver = ({ data }) => {
    given.push([...data])
    // Node 20 sends a copy, later ones throw.
    port1.postMessage(data, [data.buffer as ArrayBuffer])
    throw new Error('not confirmed')
  }
  bench.delivery.open()
  bench.delivery.release(1)
  await bench.clock.run(10)
  t.strictSame(given, [[1], [1]], 'a retry has them')
  bench.deliver = ({ data }) => {
    given.push([...data])
  }
  await bench.clock.run(100)
  t.strictSame(given.slice(2), [[1], [2], [3]], 'and so have its neighbours')
})

t.test('one that does not settle in time has failed, and may settle late', async (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 1)
  bench.delivery.open()
  bench.delivery.release(1)
  await bench.clock.run(999)
  t.equal(bench.calls.length, 1)
  await bench.clock.run(1_300)
  t.match(bench.faults[0]?.message, /did not settle within 1000 ms/)
  t.match(bench.calls[1]?.output, { number: 1, isRepeat: true })
  bench.calls[0]?.resolve()
  await bench.clock.run(1_301)
  t.strictSame(bench.sent, ['x 1'], 'the late answer is an answer')
  bench.calls[1]?.resolve()
  await bench.clock.run(1_302)
  t.strictSame(bench.sent, ['x 1'], 'and counts once')
})

t.test(
  'a delivery is aborted after its timeout, and its rejection is not a second fault',
  async (t) => {
    const bench = new Bench()
    const aborted: string[] = []
    // As a good receiver does: it stops, which takes it a while, and then rejects.
    bench.deliver = ({ number, isRepeat }, { signal }) =>
      new Promise((_, reject) => {
        const begunAt = bench.clock.now()
        signal.addEventListener('abort', () => {
          aborted.push(`${number} after ${bench.clock.now() - begunAt}`)
          t.match(signal.reason, { code: 'ERR_HOTPAIR_DELIVER', message: /within 1000 ms/ })
          bench.clock.setTimer(millis(isRepeat ? 0 : 50), () => reject(signal.reason))
        })
      })
    bench.delivery.open()
    bench.produce('x', 1, 2)
    bench.delivery.release(1)
    await bench.clock.run(249)
    bench.delivery.release(2)
    await bench.clock.run(1_249)
    t.strictSame(aborted, [])
    await bench.clock.run(2_400)
    t.strictSame(aborted, ['1 after 1250', '2 after 1001'], 'those of an interval together')
    t.equal(bench.faults.length, 1, 'reported once')
    t.equal(bench.delivery.repeatCount, 2, 'and one more attempt, which goes on')
    await bench.clock.run(2_600)
    t.strictSame(aborted.slice(2), ['1 after 1240', '2 after 1240'], 'until it is overdue, too')
    t.strictSame(bench.stuck, [false, false], 'rejecting on abort is not progress')
  },
)

t.test(
  'a repeat that still runs when the first attempt has answered is stopped, too',
  async (t) => {
    const bench = new Bench()
    bench.produce('x', 1, 1)
    bench.delivery.open()
    bench.delivery.release(1)
    await bench.clock.run(1_300)
    const [first, repeat] = bench.calls
    t.strictSame([first?.signal.aborted, repeat?.signal.aborted], [true, false])
    first?.resolve()
    await bench.clock.run(2_400)
    t.strictSame([bench.sent, repeat?.signal.aborted], [['x 1'], false])
    await bench.clock.run(2_600)
    t.equal(repeat?.signal.aborted, true)
    t.equal(bench.faults.length, 1)
  },
)

t.test('a receiver that hangs never has more than inFlight deliveries that go on', async (t) => {
  const bench = new Bench(64)
  let calls = 0
  let open = 0
  let maxOpen = 0
  bench.deliver = (_, { signal }) => {
    calls += 1
    open += 1
    maxOpen = Math.max(maxOpen, open)
    signal.addEventListener('abort', () => {
      open -= 1
    })
    return new Promise(() => {})
  }
  bench.produce('x', 1, 64)
  bench.delivery.open()
  bench.delivery.release(64)
  await bench.clock.run(60_000)
  t.ok(calls > 2_000, `${calls} attempts`)
  t.equal(maxOpen, 64)
  bench.delivery.close()
  t.equal(open, 0)
})

t.test('where all have settled, the signal stays silent until the gate shuts', async (t) => {
  const bench = new Bench()
  const signals: AbortSignal[] = []
  bench.deliver = (_, { signal }) => {
    signals.push(signal)
    return Promise.resolve()
  }
  bench.delivery.open()
  for (let frameNo = 1; frameNo <= 20; frameNo += 1) {
    bench.produce('x', frameNo, frameNo)
    bench.delivery.release(frameNo)
    await bench.clock.run(frameNo * 250)
  }
  t.equal(new Set(signals).size, 20, 'one for each interval')
  t.notOk(signals.some(({ aborted }) => aborted))
  bench.delivery.close()
  t.ok(signals.at(-1)?.aborted)
})

t.test('a native gate that has expired holds a retry back, too', async (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 1)
  bench.delivery.open()
  bench.delivery.release(1)
  bench.calls[0]?.reject(new Error('refused'))
  bench.isGateOpen = false
  await bench.clock.run(100)
  t.equal(bench.calls.length, 1)
  bench.isGateOpen = true
  await bench.clock.run(120)
  t.equal(bench.calls.length, 2)
})

t.test('a channel of which nothing settles for a timeout is stuck', async (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 2)
  bench.produce('y', 1, 2)
  bench.delivery.open()
  bench.delivery.release(2)
  const [, , first] = bench.calls
  await bench.clock.run(900)
  first?.resolve()
  await bench.clock.run(1_600)
  t.strictSame(bench.stuck, [false], 'x is, y has delivered a moment ago')
  bench.calls.findLast(({ output }) => output.channel === 'y')?.reject(new Error('refused'))
  await bench.clock.run(1_700)
  t.strictSame(bench.stuck, [false], 'a refusal is an end, too')
  await bench.clock.run(2_600)
  t.strictSame(bench.stuck, [false, false], 'tried again, x is stuck again')
  for (const call of bench.calls) call.resolve()
  bench.produce('y', 3, 3)
  bench.delivery.release(3)
  await bench.clock.run(4_200)
  t.strictSame(bench.stuck, [false, false, true], 'y has delivered in this epoch')
})

t.test('late results are ignored after clear()', async (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 2)
  bench.delivery.open()
  bench.delivery.release(2)
  bench.delivery.clear()
  t.equal(bench.delivery.count('pending'), 0)
  bench.calls[0]?.resolve()
  bench.calls[1]?.reject(new Error('late'))
  await bench.clock.run(2_000)
  t.strictSame(bench.sent, [])
  t.strictSame(bench.faults, [])
  t.equal(bench.calls.length, 2, 'and nothing is tried again')
})

t.test('clear() cancels a scheduled retry', async (t) => {
  const bench = new Bench()
  bench.produce('x', 1, 1)
  bench.delivery.open()
  bench.delivery.release(1)
  bench.calls[0]?.reject(new Error('refused'))
  await bench.clock.run(1)
  bench.delivery.clear()
  await bench.clock.run(100)
  t.equal(bench.calls.length, 1)
})
