// suite: integration
/** Numbers and sentences as the command line and the page show them. */

import t from 'tap'
import { duration, sentence } from '#lib/operator/text/format.js'

t.test('a duration has only its significant digits', async (t) => {
  const found = [0.123, 3.4, 120.4, 1_234, 2_000, 12_345, 600_000, 11_520_000].map(duration)
  t.same(found, ['0.12 ms', '3.4 ms', '120 ms', '1.2 s', '2 s', '12 s', '10 min', '3 h 12 min'])
})

t.test('a message becomes a sentence', async (t) => {
  t.same([sentence('b is loading'), sentence('Why?')], ['B is loading.', 'Why?'])
})
