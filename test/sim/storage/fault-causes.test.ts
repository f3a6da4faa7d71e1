// suite: integration, computing
/** The check of reported faults knows their causes. */

import t from 'tap'
import { ArchiveCheck } from '../archive/check.js'
import { assertNothingLost, faultsOf, started, stored, storedPair } from '../scripted.js'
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

t.test('deleted files explain that a member closes before it has archived them', async (t) => {
  const world = stored({ kind: 'plain' })
  new ArchiveCheck(world)
  const { primary, standby } = await started(world)
  await world.close(standby)
  await world.run(700)
  world.alarms.start()
  world.disks[primary].wipe()
  await world.close(primary)
  t.ok(faultsOf(world).includes(`${primary} ERR_HOTPAIR_ARCHIVE`))
  await assertNothingLost(t, world)
})
