// suite: integration, computing
/** Faults that the availability check (S9) has found. */

import t from 'tap'
import { assertClean, assertNothingLost, solo, storedPair, tapLink } from '../scripted.js'

t.test('a closing primary does not wait for the inputs that it holds back', async (t) => {
  const options = { kind: 'service', sync: 'always', hasArbiter: true, paceMs: 2, deliverMs: 3 }
  const world = await storedPair(options, 50)
  // Without the arbiter it does not switch over, so its standby forwards calls while outputs drain.
  world.arbiter.restart(300)
  await world.run(260)
  world.beginClose('a')
  t.ok(await world.until(() => world.pair.primary?.id === 'b', 500), 'the standby takes over')
  await world.close('a')
  await assertNothingLost(t, world)
})

t.test('a power cut does not bring back the marker of a disk that was full', async (t) => {
  for (const seed of [1, 2, 3, 4]) {
    const world = await storedPair({ seed, paceMs: 100 }, 100)
    await world.close('b')
    await world.run(200)
    world.failDisk('a', 'full')
    await world.pairUp()
    t.ok(world.disks.a.files.has('/data/not-solo'))
    world.failDisk('a', undefined)
    await world.close('b')
    await world.run(2_000)
    world.cutPower('a')
    world.start('a')
    t.ok(await world.until(() => world.pair.primary, 2_000), 'the solo primary starts alone')
  }
})

t.test(
  'a follower that loses its stream as it is paired does not hold up the primary',
  async (t) => {
    const world = await solo({ inputs: 2_000 })
    tapLink(world, 'b', ({ type }) => {
      if (type !== 'in-sync') return undefined
      // As during a back-off, no request for a transfer reaches the primary.
      tapLink(world, 'a', (message) => (message.type === 'ask-load' ? false : undefined))
      world.pair.breakLink()
      return false
    })
    world.start('b')
    const mode = () => world.pair.member('a').state.mode
    t.ok(await world.until(() => mode() === 'paired', 2_000, 1))
    t.ok(await world.until(() => mode() === 'solo', 2_000), 'the primary continues alone')
    tapLink(world, 'a')
    world.pair.breakLink()
    await assertClean(t, world)
  },
)

t.test('a primary whose code is slow is not replaced, however long its calls wait', async (t) => {
  const world = await solo({ hasArbiter: true, inputs: 200, pace: 2, rate: 1 })
  world.availability.start()
  await world.pairUp()
  world.onFault({ do: 'slow', forMs: 1_000 }, 'a')
  world.pair.slow('a', 60, 1_000)
  await world.run(1_000)
  t.equal(world.pair.primary.id, 'a')
  await assertClean(t, world)
})
