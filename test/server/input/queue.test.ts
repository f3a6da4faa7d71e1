/** The primary's input queue: when inputs are answered, and its limit. */

import t from 'tap'
import { InputQueue } from '#lib/server/input/queue.js'
import { forwardRefusedError } from '#lib/server/input/standby-buffer.js'
import { TestInput } from './test-input.js'

t.test('inputs are answered in order when their frames commit', (t) => {
  const queue = new InputQueue(10_000)
  const inputs = [new TestInput('s', 1), new TestInput('s', 2)]
  for (const input of inputs) queue.push(input)
  t.equal(queue.waitingCount, 2)
  t.equal(queue.waitingBytes, 2 * (8 + 128))
  for (const [index, input] of inputs.entries()) {
    t.equal(queue.shift(), input)
    queue.awaitCommit(input, index + 5)
  }
  t.equal(queue.shift(), undefined)
  t.equal(queue.waitingBytes, 0)
  queue.commit(4, 101)
  t.strictSame(inputs[0]?.answers, [])
  queue.commit(5, 101)
  t.strictSame(inputs[0]?.answers, [{ frameNo: 5, epoch: 101, duplicate: false }])
  t.strictSame(inputs[1]?.answers, [])
  queue.commit(9, 103)
  t.strictSame(inputs[1]?.answers, [{ frameNo: 6, epoch: 103, duplicate: false }])
  t.end()
})

t.test('a duplicate waits until the original commits', (t) => {
  const queue = new InputQueue(10_000)
  const first = new TestInput('s', 1)
  const again = new TestInput('s', 1)
  const older = new TestInput('s', 0)
  queue.awaitCommit(first, 5)
  queue.awaitDuplicate(again, 5, true)
  queue.awaitDuplicate(older, 5, false)
  t.strictSame(again.answers, [])
  queue.commit(5, 101)
  t.strictSame(again.answers, [{ frameNo: 5, epoch: 101, duplicate: true }])
  t.strictSame(older.answers, [{ frameNo: undefined, epoch: 101, duplicate: true }])
  t.end()
})

t.test('a rejection waits for the preceding frames, in case the primary was replaced', (t) => {
  const queue = new InputQueue(300)
  const [taken, early, another] = [
    new TestInput('s', 1),
    new TestInput('s', 3),
    new TestInput('s', 4, 99),
  ]
  let gap: Error | undefined = forwardRefusedError('ERR_HOTPAIR_INPUT_GAP', 2)
  queue.awaitCommit(taken, 5)
  queue.awaitRejection(early, 5, () => gap)
  queue.awaitRejection(another, 5, () => gap)
  t.strictSame(early.answers, [])
  t.match(another.answers, [{ code: 'ERR_HOTPAIR_QUEUE_FULL' }], 'pending rejections are bounded')
  queue.commit(5, 101)
  t.strictSame(early.answers, [gap])
  queue.awaitRejection(early, 6, () => gap)
  t.strictSame(queue.drain(), [early], 'drain returns it unanswered')

  queue.awaitRejection(early, 6, () => gap)
  gap = undefined
  queue.commit(6, 101)
  t.equal(queue.shift(), early, 'the gap is filled, so it is queued again')
  t.equal(early.answers.length, 1)
  t.end()
})

t.test('a full queue rejects an input and stays unchanged', (t) => {
  const queue = new InputQueue(300)
  const taken = new TestInput(undefined, 0, 100)
  const refused = new TestInput(undefined, 0, 100)
  queue.push(taken)
  queue.push(refused)
  t.match(refused.answers, [{ code: 'ERR_HOTPAIR_QUEUE_FULL', message: /300 bytes/ }])
  t.strictSame(taken.answers, [])
  t.equal(queue.waitingCount, 1)
  queue.shift()
  queue.push(new TestInput(undefined, 0, 100))
  t.equal(queue.waitingCount, 1, 'there is room again')
  t.end()
})

t.test('drain returns the unanswered inputs, oldest first', (t) => {
  const queue = new InputQueue(10_000)
  const [numbered, waiting] = [new TestInput('s', 1), new TestInput('s', 2)]
  queue.push(numbered)
  queue.push(waiting)
  queue.shift()
  queue.awaitCommit(numbered, 1)
  t.strictSame(queue.drain(), [numbered, waiting])
  t.strictSame(queue.drain(), [])
  t.equal(queue.waitingBytes, 0)
  queue.commit(9, 101)
  t.strictSame(numbered.answers, [], 'the caller answers it now')
  t.end()
})

t.test('a postponed input does not make a later one count among the earlier arrivals', (t) => {
  const queue = new InputQueue(10_000)
  const [held, early, late] = [1, 2, 3].map((seq) => new TestInput(undefined, seq))
  const gate = { admits: (input) => input !== held }
  for (const input of [held, early]) queue.push(input)
  const { arrivals } = queue
  queue.push(late)
  t.equal(queue.hasDueAmong(arrivals, gate), true)
  t.equal(queue.shift(gate), early)
  t.same([queue.hasDueAmong(arrivals, gate), queue.hasDue(gate)], [false, true])
  t.end()
})
