/** The final comparison of the tables allows for a frame in transit, and for nothing longer. */

import assert from 'node:assert/strict'
import t from 'tap'
import { assertClean, started, stored, storedPair, tapLink } from '../scripted.js'
import { ids } from '../world.js'

/** Returns while the primary is a frame ahead, as just after a timer has fired. */
async function withFrameInTransit(onMessage?) {
  const settings = { kind: 'service', tables: 'always', isStrict: true, ackTimeoutMs: 1_000 }
  const world = await storedPair(settings, 50)
  const frameOf = (id) => world.pair.member(id).server.current.frameNo
  tapLink(world, 'b', onMessage)
  assert.ok(await world.until(() => frameOf('a') > frameOf('b'), 1_000, 0.05))
  world.workload.isIdle = true
  return world
}

t.test('a frame in transit is no difference', async (t) => {
  const world = await withFrameInTransit()
  await world.workload.tables.finish()
  t.same(world.findings.violations, [])
  t.equal(world.workload.tables.counts.comparisons, 1)
})

t.test('a frame that never arrives is one', async (t) => {
  const world = await withFrameInTransit(() => false)
  await world.workload.tables.finish()
  t.match(world.findings.violations.splice(0), [{ promise: 'S5', text: /different frames/ }])
})

t.test('the lower limits leave room for the keys of a long run', async (t) => {
  const world = stored({ kind: 'service', tables: 'always', isStrict: true, paceMs: 3 })
  for (const id of ids) world.install(id, 'other-limits')
  await started(world, 5_000)
  await assertClean(t, world)
})
