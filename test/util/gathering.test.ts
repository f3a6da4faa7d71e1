/** How many polls a batch of calls waits for. */

import t from 'tap'
import { Gathering } from '#lib/util/gathering.js'

/** Takes the waiting calls after each poll, and returns the batches that leave. */
function batchesOf(counts: number[]) {
  const gathering = new Gathering()
  return counts.filter((count) => !gathering.waits(count))
}

t.test('a batch waits only after a crowd, and while it is small and grows', async (t) => {
  t.strictSame(batchesOf([1, 1, 1]), [1, 1, 1])
  t.strictSame(batchesOf([5, 2, 9, 9, 20, 40]), [5, 9, 40])
  t.strictSame(batchesOf([5, 1, 1, 1, 1]), [5, 1, 1, 1])
  t.strictSame(batchesOf([5, 1, 2, 3, 4, 5, 6, 7, 8, 9]), [5, 9])
})
