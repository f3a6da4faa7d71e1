// suite: integration, computing
/** The check of reported faults knows their causes. */

import t from 'tap'
import { assertNothingLost, storedPair } from '../scripted.js'
import { ids } from '../world.js'

t.test('a pause of the primary explains the timeout of a running effect', async (t) => {
  const world = await storedPair({ kind: 'service', hasOrders: true }, 50)
  // An earlier failure of the provider would explain the report too.
  while (world.alarms.takeFailure('effect'));
  world.alarms.start()
  for (const id of ids) world.pause(id, 400)
  await world.run(420)
  t.ok(world.faults.some(({ error }) => /did not settle/.test(error.message)))
  await assertNothingLost(t, world)
})
