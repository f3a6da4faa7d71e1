// suite: integration, computing
/**
 * Hung event loops in virtual time: a hung primary steps down and is replaced, a hung standby is
 * dropped, and a busy one is left alone. Only the frame in which a primary hung is suspect.
 */

import t from 'tap'
import { assertClean, faultsOf, hangAfterMs, paired, roleOf, windowMs } from './scripted.js'
import { channelName, logOf } from './swarm/app.js'
import { idOf } from './swarm/order.js'
import type { World, WorldOptions } from './world.js'

/** From the start of a hang until it is detected, plus one heartbeat each way. */
const findingMs = hangAfterMs / 4 + 5
/** The poisonous input of `poisoned`. */
const poison = { source: 0, seq: 120 }

/** Inputs of which one hangs whoever processes it for `hangsMs`. */
function poisoned(hangsMs: number): WorldOptions {
  return { pace: 0.3, rate: 1, changeOrder: ({ seq }) => seq === poison.seq && { hangsMs } }
}

/** Runs until `isDue`, at most `maxMs`; the milliseconds that it took. */
async function until(world: World, isDue: () => boolean, maxMs: number): Promise<number> {
  const begun = world.clock.now()
  await world.until(isDue, maxMs, 0.5)
  return world.clock.now() - begun
}

for (const ms of [0.5, 0.9, 1.3, 2, 10].map((part) => part * hangAfterMs)) {
  const isHang = ms > hangAfterMs + findingMs
  t.test(
    `a primary blocked for ${ms} ms ${isHang ? 'is replaced' : 'stays primary'}`,
    async (t) => {
      for (let seed = 1; seed <= 5; seed += 1) {
        const world = await paired({ seed, pace: 0.3 })
        world.pair.block('a', ms)
        const took = await until(world, () => roleOf(world, 'b') === 'primary', ms)
        if (isHang) {
          t.ok(
            took >= hangAfterMs && took <= hangAfterMs + findingMs,
            `b is primary after ${took} ms`,
          )
          t.match(world.takeovers, [{ verdict: 'hung', suspect: undefined }])
          t.equal(
            world.pair.member('a')?.heartbeat.isGateOpen(),
            false,
            'and the gate of a is closed',
          )
        } else if (ms < hangAfterMs) {
          t.equal(world.takeovers.length, 0, 'b is not primary')
        }
        await assertClean(t, world)
      }
    },
  )
}

t.test('a replaced primary sends nothing: its first event is its step-down', async (t) => {
  const world = await paired({ pace: 1, rate: 3 })
  world.pair.block('a', 4 * hangAfterMs)
  await until(world, () => roleOf(world, 'b') === 'primary', 3 * hangAfterMs)
  const begun = () => world.sink.begun.filter(({ id }) => id === 'a')
  const before = begun().length
  await world.run(4 * hangAfterMs)
  t.not(roleOf(world, 'a'), 'primary')
  t.equal(begun().length, before, 'it has started no delivery since')
  await assertClean(t, world)
})

for (const ms of [0.5, 1.5, 3, 8].map((part) => part * hangAfterMs)) {
  t.test(`a standby blocked for ${ms} ms delays the primary by at most the timeout`, async (t) => {
    for (let seed = 1; seed <= 5; seed += 1) {
      const world = await paired({ seed, pace: 1 })
      world.pair.block('b', ms)
      const primary = world.pair.member('a')
      // The time-out of acknowledgements is a window; it is looked at four times in one.
      const maxMs = 1.6 * windowMs
      const took = await until(world, () => primary?.mode === 'solo', ms)
      if (ms > maxMs) t.ok(took <= maxMs, `a goes solo after ${took} ms`)
      t.equal(world.takeovers.length, 0)
      await assertClean(t, world)
    }
  })
}

t.test('a block that was announced is no hang', async (t) => {
  const world = await paired({ pace: 0.1 })
  const a = world.pair.member('a')
  a?.heartbeat.announceBlock(4 * hangAfterMs)
  world.pair.block('a', 4 * hangAfterMs)
  await world.run(4 * hangAfterMs)
  t.equal(world.takeovers.length, 0)
  t.equal(roleOf(world, 'a'), 'primary')
  await assertClean(t, world)
  world.pair.member('a')?.heartbeat.announceBlock(hangAfterMs)
  world.pair.block('a', 4 * hangAfterMs)
  await world.run(3 * hangAfterMs)
  t.match(world.takeovers, [{ verdict: 'hung' }], 'but one that lasts longer is')
})

t.test('a fault within an announced block loses nothing, and leaves a primary', async (t) => {
  const faults = {
    'a kill': (world) => world.kill('a'),
    'a lost standby': (world) => world.kill('b'),
    'a stop of the standby': (world) => world.beginClose('b'),
    'a broken link': (world) => world.pair.breakLink(),
    'a pause of the standby': (world) => world.pause('b', 2 * windowMs),
  }
  for (const [name, fail] of Object.entries(faults)) {
    for (const hasArbiter of [false, true]) {
      const world = await paired({ pace: 0.1, hasArbiter })
      world.pair.member('a')?.heartbeat.announceBlock(10_000)
      world.pair.block('a', 4_000)
      await world.run(1_000)
      fail(world)
      await world.run(4_000)
      t.equal(world.pair.primary?.id, name === 'a kill' ? 'b' : 'a', name)
      await assertClean(t, world, name)
    }
  }
})

t.test('if the standby dies after requesting a step-down, the former primary waits', async (t) => {
  const world = await paired({ pace: 0.2 })
  world.pair.block('a', 6 * hangAfterMs)
  const given = () => world.pair.member('a')?.heartbeat.view().steppedDownEpoch !== 0n
  while (!given()) await world.run(0.05)
  t.equal(roleOf(world, 'b'), 'standby', 'b does not know it yet')
  world.pair.kill('b')
  await world.run(8 * hangAfterMs)
  t.equal(roleOf(world, 'a'), 'fenced')
  world.pair.start('b')
  await world.run(5 * windowMs)
  t.equal(roleOf(world, 'a'), 'fenced', 'an operator decides')
  t.equal(roleOf(world, 'b'), 'starting', 'an empty member starts no new history')
})

t.test('onSuspect: retry processes the frame again', async (t) => {
  const world = await paired(poisoned(3 * hangAfterMs))
  while (world.takeovers.length === 0) await world.run(1)
  const suspect = world.takeovers[0]?.suspect ?? 0
  t.equal(world.takeovers[0]?.verdict, 'hung')
  t.ok(suspect >= poison.seq, 'the frame is named')
  await assertClean(t, world)
  t.equal(world.takeovers.length, 1, 'the new primary hangs too, with nobody to take over')
  const held = world.pair.primary?.server.current
  t.ok(held && logOf(held.state).includes(idOf(poison)), 'it is in the history')
  t.same(world.pair.primary.server.skipped, [])
})

t.test('onSuspect: skip leaves out that frame and no other', async (t) => {
  const world = await paired({ ...poisoned(3 * hangAfterMs), onSuspect: 'skip' })
  while (world.takeovers.length === 0) await world.run(1)
  await assertClean(t, world)
  t.same(
    world.pair.primary.server.skipped.map(({ seq }) => seq),
    [poison.seq],
  )
  t.match(world.eventsOf('skipped'), [{ id: 'b', source: 'source 0', seq: poison.seq }])
  const [a, b] = [world.pair.member('a')?.server, world.pair.member('b')?.server]
  t.same(a?.skipped, b?.skipped, 'the returning member knows of the skip')
  const logs = [a, b].map((server) => server?.current && logOf(server.current.state))
  t.same(logs[0], logs[1], 'and holds the same state')
  t.notOk(logs[0]?.includes(idOf(poison)), 'without that input')
})

t.test('onSuspect: halt stops before the frame and waits', async (t) => {
  const world = await paired({ ...poisoned(3 * hangAfterMs), onSuspect: 'halt' })
  while (roleOf(world, 'b') === 'standby') await world.run(1)
  await world.run(10 * hangAfterMs)
  t.equal(roleOf(world, 'b'), 'fenced')
  t.equal(roleOf(world, 'a'), 'fenced')
  t.same(faultsOf(world), ['b ERR_HOTPAIR_SUSPECT'])
  const held = world.pair.member('b')?.server.current
  const log = held ? [...logOf(held.state)] : []
  t.equal(log.at(-1), idOf({ ...poison, seq: poison.seq - 1 }), 'it has stopped before the frame')
})

t.test('a hang or death outside a frame makes no frame suspect', async (t) => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const world = await paired({ seed, onSuspect: 'skip', pace: 1, rate: 3 })
    await world.run(world.random() * 20)
    if (seed % 2 === 0) world.kill('a', 1)
    else world.pair.block('a', 2 * hangAfterMs)
    while (world.takeovers.length === 0) await world.run(1)
    t.equal(world.takeovers[0]?.suspect, undefined)
    await assertClean(t, world)
    t.same(world.pair.primary.server.skipped, [])
  }
})

for (const hasArbiter of [false, true]) {
  t.test(`a primary that hangs in its close is replaced (arbiter: ${hasArbiter})`, async (t) => {
    const world = await paired({ pace: 0.3, hasArbiter })
    // The last step of the close waits for these deliveries.
    world.sink.stuck.add(channelName(0))
    await world.run(5)
    world.beginClose('a')
    t.ok(await world.until(() => roleOf(world, 'a') === 'stopped', 30_000, 0.5))
    world.sink.stuck.clear()
    world.pair.block('a', 10 * hangAfterMs)
    await world.run(hangAfterMs + findingMs)
    t.match(world.takeovers, [{ verdict: 'hung' }])
    await world.until(() => world.pair.member('a') === undefined)
    world.start('a')
    await assertClean(t, world)
  })
}
