// suite: integration, computing
/** The crashes of an effect are counted across cold starts. */

import t from 'tap'
import { codesOf, stored } from '../scripted.js'
import { ids } from '../world.js'
import { Orders } from './orders.js'

for (const [sync, how, expected] of [
  ['always', 'cutPower', [5, true]],
  ['interval', 'cutPower', [5, true]],
  ['interval', 'beginClose', [7, false]],
]) {
  t.test(`${how} of both members during each attempt, with sync '${sync}'`, async (t) => {
    let [runs, stops] = [0, 0]
    t.capture(Orders.prototype, 'provide', (id) => id === 1 && new Promise(() => ++runs))
    const world = stored({ kind: 'service', sync, hasArbiter: true, hasOrders: true, paceMs: 500 })
    const isParked = () => codesOf(world).includes('ERR_HOTPAIR_EFFECT_PARKED')
    for (; stops < 7; stops += 1) {
      const before = runs
      world.start(...ids)
      t.ok(await world.until(() => runs > before || isParked(), 30_000, 1))
      if (isParked()) break
      for (const id of ids) world[how](id)
      await world.until(() => world.pair.members.length === 0)
    }
    t.same([stops, isParked()], expected)
  })
}
