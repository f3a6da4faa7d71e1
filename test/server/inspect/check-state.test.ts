/** The check before a snapshot gives the same findings whichever walk does it. */

import t from 'tap'
import { checkState } from '#lib/server/inspect/check-state.js'

const frozen = Object.freeze({ a: 1 })
const dictionary = Object.create(null)

const deep = Array.from({ length: 900 }).reduce((next) => ({ next }), null)

/** Uses up the stack in steps, until the recursive walk no longer reaches the end of `deep`. */
function checkWithLittleStack(state: unknown, level = 0) {
  const result = level % 50 === 0 ? checkState(state) : undefined
  return result?.values === Infinity ? result : checkWithLittleStack(state, level + 1)
}

for (const hasStack of [true, false]) {
  t.test(`${hasStack ? 'with' : 'without'} enough stack for the fast walk`, async (t) => {
    const check = hasStack ? checkState : checkWithLittleStack
    const { problem, repairs, values } = check({ deep, list: [frozen], dictionary })
    t.equal(problem, undefined)
    t.equal(Number.isFinite(values), hasStack)
    t.equal(repairs.locked.frozen[0], frozen)
    t.equal(repairs.dictionaries[0], dictionary)
    t.match(check({ deep, price: new (class Price {})() }).problem, /class Price/)
  })
}
