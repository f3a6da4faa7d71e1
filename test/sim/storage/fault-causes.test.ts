// suite: integration, computing
/** The check of reported faults knows their causes. */

import t from 'tap'
import { causes } from '../check/faults.js'
import { Harm } from '../disks/harm.js'
import { assertNothingLost, storedPair } from '../scripted.js'
import { ids } from '../world.js'

t.test('a pause of the primary explains the timeout of a running effect', async (t) => {
  const world = await storedPair({ kind: 'service', hasOrders: true }, 50)
  // An earlier delay of the provider would explain the report too.
  while (world.alarms.takeFailure('slow effect'));
  world.alarms.start()
  for (const id of ids) world.pause(id, 400)
  await world.run(420)
  t.ok(world.faults.some(({ error }) => /did not settle/.test(error.message)))
  await assertNothingLost(t, world)
})

t.test("a timeout does not use up the cause of a provider's error", async (t) => {
  const world = await storedPair({ kind: 'service', hasOrders: true }, 0)
  const explains = (message) => causes.EFFECT({ check: world.alarms, had: () => true, message })
  while (world.alarms.takeFailure('effect'));
  world.alarms.onFailure('effect')
  const reports = ['run did not settle', 'the provider is busy', 'the provider is busy']
  t.same(reports.map(explains), [true, true, false])
})

t.test('a folder that is replaced under a write explains its failure', async (t) => {
  const world = await storedPair({ hasFolder: true, hasArbiter: true }, 50)
  const dice = { oneOf: (...choices) => choices.at(-1), upTo: () => 0 }
  const harm = new Harm(world, dice, { onHarm() {} })
  const hasFailed = () => world.faults.some(({ error }) => /ENOENT/.test(error.message))
  world.alarms.start()
  harm.takeCopy()
  world.switchover(1_000)
  for (let left = 2_000; left > 0 && !hasFailed(); left -= 1) {
    harm.revert('a')
    await world.run(0.1)
  }
  t.ok(hasFailed())
})
