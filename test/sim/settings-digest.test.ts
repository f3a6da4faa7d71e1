/**
 * A heartbeat has one field for the digest of the fixed settings and the quorum fields. Neither may be
 * taken for the other (docs/PROTOCOL.md#differing-settings).
 */

import t from 'tap'
import { settingsDigest } from '#lib/unit/keys.js'
import { assertNothingLost, createWorld, started, stored, windowMs } from './scripted.js'

/** A witness for which the digest begins like quorum fields with both permit flags. */
function confusingWitness(): string {
  for (let port = 1; ; port += 1) {
    const arbiter = `witness ${port}`
    const digest = settingsDigest({ links: '', state: 'plain', timeZone: '', arbiter })
    if ((digest & 0x07ffn) === 0x0301n) return arbiter
  }
}

const arbiter = confusingWitness()

t.test('a digest is not taken for quorum fields', async (t) => {
  const world = createWorld({ hasArbiter: true })
  Object.assign(world.overrides, { a: { arbiter }, b: { arbiter } })
  const { primary, standby } = await started(world)
  const heard = world.pair.primary.runtime.state.peer.presence
  t.same([heard.hasClaimPermit, heard.hasTwoCopies, heard.repairNonce], Array(3).fill(undefined))
  world.arbiters.get(arbiter).cut(primary, true)
  await world.close(standby)
  t.ok(await world.until(() => world.pair.primary?.mode === 'solo'), 'a step-down needs no claim')
  world.arbiters.get(arbiter).cut(primary, false)
  await assertNothingLost(t, world)
})

for (const [name, create] of Object.entries({
  'such a digest': () => createWorld({ hasArbiter: true }),
  'permits in place of the digest': () => stored({ hasArbiter: true, sync: 'always' }),
})) {
  t.test(`members with different windows pair and switch over, with ${name}`, async (t) => {
    const world = create()
    Object.assign(world.overrides, { a: { arbiter }, b: { arbiter, windowMs: 2 * windowMs } })
    const { primary, standby } = await started(world)
    for (const next of [standby, primary]) {
      world.switchover(1_000)
      t.ok(await world.until(() => world.pair.isPaired && world.pair.primary.id === next))
      await world.run(600)
      for (const { runtime } of world.pair.members)
        t.equal(runtime.state.peer.presence.settings, runtime.config.settings)
    }
    await assertNothingLost(t, world)
  })
}
