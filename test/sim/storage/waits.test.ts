/** A slow or failed party does not keep the others waiting (docs/TIMING.md#waits-and-deadlines). */

import t from 'tap'
import { assertNothingLost, stored } from '../scripted.js'

/** Starts two members with a round trip of about 300 ms. */
function farApart(ackTimeoutMs: number) {
  const world = stored({ linkDelayMs: 150, windowMs: 500, inFlight: 256, paceMs: 30, ackTimeoutMs })
  world.start('a', 'b')
  return world
}

t.test('a distant member pairs under load', async (t) => {
  const world = farApart(1_000)
  t.ok(await world.until(() => world.pair.isPaired, 6_000))
  await assertNothingLost(t, world)
})

t.test('a member that is too distant for ackTimeoutMs is reported', async (t) => {
  const world = farApart(150)
  t.ok(await world.until(() => world.pair.primary?.server.causes['transfer-failing'], 6_000))
  t.equal(world.pair.primary.state.mode, 'solo')
})
