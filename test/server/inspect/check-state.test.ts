/** The check before a snapshot gives the same findings whichever walk does it. */

import t from 'tap'
import { checkState } from '#lib/server/inspect/check-state.js'
import { CloneWalk } from '#lib/server/inspect/clone-check.js'

const frozen = Object.freeze({ a: 1 })
const dictionary = Object.create(null)

for (const hasStack of [true, false]) {
  t.test(`${hasStack ? 'with' : 'without'} enough stack for the fast walk`, async (t) => {
    if (!hasStack) {
      t.capture(CloneWalk.prototype, 'visit', () => {
        throw new RangeError('Maximum call stack size exceeded')
      })
    }
    const { problem, repairs, values } = checkState({ list: [frozen], dictionary })
    t.equal(problem, undefined)
    t.equal(Number.isFinite(values), hasStack)
    t.equal(repairs.locked.frozen[0], frozen)
    t.equal(repairs.dictionaries[0], dictionary)
    t.match(checkState({ price: new (class Price {})() }).problem, /class Price/)
  })
}
