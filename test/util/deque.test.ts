/** The deque, checked against an array. */

import t from 'tap'
import { Deque } from '#lib/util/deque.js'

t.test('a deque keeps its order through pushes, shifts and inserts', (t) => {
  const queue = new Deque<number>()
  const expected: number[] = []
  let next = 0
  for (let round = 0; round < 400; round += 1) {
    for (let count = 0; count < round % 7; count += 1) {
      queue.push(next)
      expected.push(next)
      next += 1
    }
    for (let count = 0; count < round % 5; count += 1) t.ok(queue.shift() === expected.shift())
    // At each place in turn, the front and the end among them.
    const place = (round * 7) % (expected.length + 2)
    queue.insert(place, -round)
    expected.splice(place, 0, -round)
    if (queue.length !== expected.length) t.fail(`${queue.length}, not ${expected.length}`)
  }
  t.strictSame([...queue], expected)
  t.equal(queue.first, expected[0])
  t.equal(queue.last, expected.at(-1))
  t.equal(queue.at(3), expected[3])
  t.equal(queue.at(queue.length), undefined)
  queue.clear()
  t.strictSame(
    [queue.length, queue.first, queue.last, queue.shift()],
    [0, undefined, undefined, undefined],
  )
  t.end()
})

t.test('a deque keeps its last items when it shrinks', (t) => {
  const queue = new Deque<number>()
  for (let item = 0; item < 20_000; item += 1) queue.push(item)
  for (let item = 0; item < 19_990; item += 1) if (queue.shift() !== item) t.fail(`at ${item}`)
  t.strictSame(
    [...queue],
    [19_990, 19_991, 19_992, 19_993, 19_994, 19_995, 19_996, 19_997, 19_998, 19_999],
  )
  t.end()
})
