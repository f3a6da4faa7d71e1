// suite: integration, computing
/** Power fails while only the primary's disk has a call, and the standby starts alone (S12). */

import t from 'tap'
import { assertNothingLost, roleOf, storedPair, windowMs } from '../scripted.js'

/** Strict queries add no frames, so the next primary has no work that keeps it from giving way. */
const settings = {
  ...{ kind: 'service', sync: 'always', hasArbiter: true, paceMs: 50 },
  ...{ isStrict: true, hasSubscribers: false },
}

t.test('a call that a query has shown as not run stays so', async (t) => {
  const world = await storedPair(settings, 300)
  const { workload, pair } = world
  const callsAt = (id) => world.stateOf(pair.member(id)).calls
  const clientOf = (id) => world.network.connect(world.clock, 120_000, { members: [id] })
  // If it reached b, its notice of the timeout would be a frame there.
  const caller = clientOf('a')
  workload.isIdle = true
  await world.run(1_000)
  // An idle client's first call waits for a round trip to the standby.
  workload.clients.callBriefly(caller, windowMs)
  await world.until(() => workload.clients.isDone, 1_000, 1)
  const before = callsAt('a')

  world.pause('b', windowMs)
  workload.clients.callBriefly(caller, windowMs / 4)
  await world.run(windowMs / 2)
  t.equal(callsAt('a'), before + 1)
  for (const id of ['a', 'b']) world.cutPower(id)
  world.start('b')
  t.ok(await world.until(() => roleOf(world, 'b') === 'primary'))
  workload.clients.query(clientOf('b'))
  t.ok(await world.until(() => workload.clients.isDone))
  t.equal(callsAt('b'), before)

  t.ok(await world.pairUp())
  workload.isIdle = false
  await assertNothingLost(t, world)
})
