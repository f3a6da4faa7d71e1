/**
 * A solo primary accepts an input at once, after which the sender may reuse its buffer. A follower
 * must still receive the original bytes.
 */

import t from 'tap'
import { withApp } from './scripted.js'

t.test('a sender may reuse its buffer during a state transfer', async (t) => {
  // Large enough that the transfer takes several milliseconds, during which frames queue up.
  const filler = 'x'.repeat(4_000_000)
  for (let seed = 1; seed <= 5; seed += 1) {
    const world = withApp<{ taken: string[] }>({
      seed,
      pieceMs: 1,
      app: () => ({
        init: () => ({ taken: [filler] }),
        process: ({ taken }, { data }) => void taken.push(String(Buffer.from(data))),
      }),
    })
    const { pair } = world
    pair.start('a')
    while (pair.member('a')?.role !== 'primary') await world.run(5)
    pair.start('b')
    const buffer = Buffer.alloc(8)
    for (let seq = 1; !pair.isPaired && seq < 20_000; seq += 1) {
      buffer.write(String(seq).padStart(8))
      let isAccepted = false
      const resolve = () => {
        isAccepted = true
      }
      const answer = { resolve, reject: (error: Error) => t.fail(error.message) }
      pair.member('a')?.server.receive({ data: buffer, source: 's', seq, answer })
      while (!isAccepted) await world.run(0.5)
    }
    await world.run(50)
    const [first, second] = pair.members
    t.ok(pair.isPaired, `seed ${seed}: recovered`)
    t.strictSame(
      world.stateOf(second),
      world.stateOf(first),
      `seed ${seed}: both have read the same`,
    )
    t.same(world.faults, [], `seed ${seed}: no repair was needed`)
  }
})
