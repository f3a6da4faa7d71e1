/** `ctx.random()` and `ctx.uuid()` depend only on the history, the frame and the call order. */

import t from 'tap'
import { FrameRandom } from '#lib/server/replica/application.js'
import { historyId } from '#lib/util/branded.js'

const history = historyId('0123456789abcdef0123456789abcdef')

t.test('the random numbers of a frame are fixed, whatever the engine', (t) => {
  const random = new FrameRandom(history, 7)
  t.strictSame(
    [random.random(), random.random(), random.random(), random.random()],
    [0.647394824291823, 0.18082324740549516, 0.4124308986706845, 0.9549826753334107],
  )
  t.equal(random.uuid(), 'aebca971-d2fd-46a1-a18a-77185482df8f')
  const large = new FrameRandom(history, 2 ** 40 + 7)
  t.strictSame([large.random(), large.random()], [0.25154803829739647, 0.3342265852238949])
  const zero = new FrameRandom(historyId('0'.repeat(32)), 0)
  t.strictSame([zero.random(), zero.random()], [0.22070574447598978, 0.9230338222315209])
  t.end()
})

t.test('frames and histories draw different numbers, within bounds', (t) => {
  const firsts = new Set<number>()
  for (let frame = 0; frame < 1_000; frame += 1) {
    const random = new FrameRandom(history, frame)
    for (let count = 0; count < 4; count += 1) {
      const number = random.random()
      if (!(number >= 0 && number < 1)) t.fail(`${number}`)
      if (count === 0) firsts.add(number)
    }
    t.match(random.uuid(), /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/)
  }
  firsts.add(new FrameRandom(historyId('1'.repeat(32)), 0).random())
  t.equal(firsts.size, 1_001)
  t.end()
})
