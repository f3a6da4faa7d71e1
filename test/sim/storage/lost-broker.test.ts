// suite: integration, computing
/** When a primary without its broker steps down, with a service, storage and an arbiter. */

import t from 'tap'
import { assertNothingLost, started, stored } from '../scripted.js'

t.test('only a lasting loss of the primary alone changes the roles', async (t) => {
  const world = stored({ kind: 'service', sync: 'always', hasArbiter: true, paceMs: 300 })
  const { primary: first, standby: second } = await started(world, 0)
  /** Resolves with the primary after the members `cut` have been without the broker for `ms`. */
  const after = async (ms, ...cut) => {
    for (const { id, server } of world.pair.members) {
      server.isBrokerLost = cut.includes(id)
      server.shareProblems(cut.includes(id) ? { 'broker-unreachable': 'cut' } : {})
    }
    await world.run(ms)
    return world.pair.primary.id
  }
  t.equal(await after(5_000, first), first, 'the primary notices an outage first')
  t.equal(await after(2_000, first, second), first, 'both have lost it')
  t.equal(await after(5_000, first), first, 'the standby reconnects first')
  t.equal(await after(2_000, first), second, 'the primary does not')
  t.ok(
    world.pair.primary.server.peerCauses['broker-unreachable'],
    'the new link carries it at once',
  )
  t.equal(await after(7_000, second), first, 'the other way round')
  t.equal(await after(11_000, first), first, 'a second step-down waits twice as long')
  t.equal(await after(2_000, first), second)
  await assertNothingLost(t, world)
})
