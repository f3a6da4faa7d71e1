/** After a slow start, a turn's budget doubles, and waiting work keeps its order. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { systemClock } from '#lib/runtime/clock.js'
import { TurnBudget } from '#lib/service/gateway/turn-budget.js'

t.test('a slow start doubles the work of each turn', async (t) => {
  const budget = new TurnBudget(systemClock)
  const done: number[] = []
  const add = (item: number) =>
    budget.run(() => {
      budget.spend(1)
      done.push(item)
    })
  budget.spend(1_000)
  budget.slowStart(1)
  for (let item = 1; item <= 7; item++) add(item)
  budget.slowStart(1)
  add(8)
  for (const expected of [[1], [2, 3], [4, 5, 6, 7], [8]]) {
    t.same(done.splice(0), expected)
    await nextTurn()
  }
})
