/** The copies of inputs that a member buffers while it is not primary. */

import t from 'tap'
import type { Input } from '#lib/server/input/queue.js'
import { forwardRefusedError, StandbyBuffer } from '#lib/server/input/standby-buffer.js'
import { instant } from '#lib/util/branded.js'
import { TestInput } from './test-input.js'

const now = instant(0)
const keys = (inputs: readonly Input[]) => inputs.map(({ source, seq }) => `${source}${seq}`)

function bufferOf(...inputs: readonly TestInput[]): StandbyBuffer {
  const buffer = new StandbyBuffer(100_000)
  for (const input of inputs) buffer.add(input, input.source ?? '', now)
  return buffer
}

t.test('a copy is answered when its frame arrives, and older ones with it', (t) => {
  const inputs = [new TestInput('s', 1), new TestInput('s', 2), new TestInput('s', 3)]
  const buffer = bufferOf(...inputs)
  buffer.resolve('s', 2, 9, 101)
  t.strictSame(inputs[0]?.answers, [{ frameNo: undefined, epoch: 101, duplicate: true }])
  t.strictSame(inputs[1]?.answers, [{ frameNo: 9, epoch: 101, duplicate: false }])
  t.strictSame(inputs[2]?.answers, [])
  buffer.resolve('s', 3, 10, 101)
  t.equal(buffer.bytes, 0)
  buffer.resolve('s', 4, 11, 101)
  buffer.resolve('other', 1, 12, 101)
  t.equal(inputs[2]?.answers.length, 1)
  t.end()
})

t.test('a second copy is answered with the first, and the source continues after it', (t) => {
  const [first, second, third] = [
    new TestInput('s', 1),
    new TestInput('s', 2),
    new TestInput('s', 3),
  ]
  const [again, after] = [new TestInput('s', 1), new TestInput('s', 4)]
  const buffer = bufferOf(first, second, third, again, after)
  t.strictSame(after.answers, [], 'a retry does not rewind the source')
  buffer.resolve('s', 1, 7, 101)
  t.strictSame(first.answers, [{ frameNo: 7, epoch: 101, duplicate: false }])
  t.strictSame(again.answers, first.answers)
  t.strictSame(keys(buffer.drain()), ['s2', 's3', 's4'])
  t.equal(buffer.bytes, 0)
  t.end()
})

t.test('second copies count against the limit too', (t) => {
  const buffer = new StandbyBuffer(1_000)
  const copies = Array.from({ length: 10 }, () => new TestInput('s', 1))
  for (const copy of copies) buffer.add(copy, 's', now)
  t.ok(buffer.bytes <= 1_000)
  t.match(copies.at(-1)?.answers, [{ code: 'ERR_HOTPAIR_QUEUE_FULL' }])
  buffer.reject('s', 1, new Error('no'))
  t.equal(buffer.bytes, 0)
  t.match(copies[1]?.answers, [{ message: 'no' }])
  t.end()
})

t.test('a late input is inserted in order', (t) => {
  const buffer = bufferOf(
    new TestInput('s', 7),
    new TestInput('x', 1),
    new TestInput('s', 6),
    new TestInput('s', 8),
  )
  t.strictSame(keys(buffer.drain()), ['s6', 'x1', 's7', 's8'])
  t.end()
})

// An isolated member buffers 1. The primary accepts 1 to 4, so the sender discards them.
t.test('inputs that only the primary received leave no gap (D3)', (t) => {
  const [first, fifth, sixth] = [
    new TestInput('s', 1),
    new TestInput('s', 5),
    new TestInput('s', 6),
  ]
  const buffer = bufferOf(first, fifth, sixth)
  t.strictSame([...fifth.answers, ...sixth.answers], [])
  buffer.resolve('s', 4, 9, 101)
  t.strictSame(first.answers, [{ frameNo: undefined, epoch: 101, duplicate: true }])
  t.strictSame(keys(buffer.overdue(now, now, 10_000)), ['s5', 's6'], 'they are forwarded')
  buffer.resolve('s', 5, 10, 101)
  t.strictSame(fifth.answers, [{ frameNo: 10, epoch: 101, duplicate: false }])
  t.end()
})

t.test('a gap is rejected when the primary reports it, unless it was filled meanwhile', (t) => {
  const [first, third, fourth] = [
    new TestInput('s', 1),
    new TestInput('s', 3),
    new TestInput('s', 4),
  ]
  const buffer = bufferOf(first, third, fourth)
  buffer.resolve('s', 1, 9, 101)
  const missing = forwardRefusedError('ERR_HOTPAIR_INPUT_GAP', 2)
  buffer.reject('s', 3, missing)
  t.match(third.answers, [{ code: 'ERR_HOTPAIR_INPUT_GAP', expectedSeq: 2 }])
  buffer.add(new TestInput('s', 2), 's', now)
  buffer.add(new TestInput('s', 3), 's', now)
  buffer.reject('s', 4, missing)
  t.strictSame(fourth.answers, [], 'the gap is filled')
  t.strictSame(keys(buffer.drain()), ['s2', 's3', 's4'])
  t.end()
})

t.test('a full buffer rejects a copy from any source', (t) => {
  const buffer = new StandbyBuffer(500)
  buffer.add(new TestInput('s', 1, 100), 's', now)
  const refused = new TestInput('x', 1, 200)
  buffer.add(refused, 'x', now)
  t.match(refused.answers, [{ code: 'ERR_HOTPAIR_QUEUE_FULL' }])
  t.end()
})

t.test('a refusal applies only to the first buffered input of its source', (t) => {
  const [first, second] = [new TestInput('s', 1), new TestInput('s', 2)]
  const buffer = bufferOf(first, second)
  buffer.reject('s', 2, new Error('not the first'))
  buffer.reject('x', 1, new Error('unknown'))
  t.strictSame(second.answers, [])
  buffer.reject('s', 1, new Error('no'))
  t.match(first.answers, [{ message: 'no' }])
  t.strictSame(keys(buffer.drain()), ['s2'])
  t.end()
})

t.test('overdue inputs are forwarded once per window, in limited amounts (D2)', (t) => {
  const buffer = new StandbyBuffer(10_000)
  buffer.add(new TestInput('s', 1), 's', instant(0))
  buffer.add(new TestInput('s', 2), 's', instant(10))
  buffer.add(new TestInput('x', 1), 'x', instant(20))
  const due = (before: number, at: number, maxBytes = 10_000) =>
    keys(buffer.overdue(instant(before), instant(at), maxBytes))
  t.strictSame(due(0, 100), ['s1'])
  t.strictSame(due(50, 150), ['s2', 'x1'], 's1 was forwarded too recently')
  t.strictSame(due(120, 200), ['s1'])
  t.strictSame(due(160, 210), ['s2', 'x1'])
  t.strictSame(due(160, 210), [])
  t.strictSame(due(300, 400, 300), ['s1', 's2'], 'about as many bytes as requested')
  t.strictSame(due(300, 410, 300), ['x1'])
  t.end()
})

t.test('thousands of inputs can be inserted ahead of thousands of others', (t) => {
  const buffer = new StandbyBuffer(1_000_000_000)
  const refused: Error[] = []
  const add = (seq: number) => {
    const answer = { resolve: () => {}, reject: (error: Error) => void refused.push(error) }
    buffer.add({ data: new Uint8Array(), source: 's', seq, answer }, 's', instant(0))
  }
  const count = 20_000
  for (let seq = count + 1; seq <= 2 * count; seq += 1) add(seq)
  for (let seq = 1; seq <= count; seq += 1) add(seq)
  add(count / 2)
  t.strictSame(refused, [])
  const seqs = buffer.drain().map(({ seq }) => seq)
  t.equal(seqs.length, 2 * count, 'a second copy is answered with the first')
  t.ok(seqs.every((seq, index) => seq === index + 1))
  t.end()
})
