/**
 * Hung event loops in virtual time: a hung primary steps down and is replaced, a hung standby is
 * dropped, and a busy one is left alone. Only the frame in which a primary hung is suspect.
 */

import t from 'tap'
import type { MemberId } from '#lib/util/branded.js'
import { calm, type Plan, plainOrders } from './plan.js'
import { hangAfterMs, Stage, windowMs } from './stage.js'
import { idOf, logOf } from './world.js'

t.setTimeout(300_000)

/** From the start of a hang until it is detected, plus one heartbeat each way. */
const findingMs = hangAfterMs / 4 + 5
/** The poisonous input of `poisoned`. */
const poison = { source: 0, seq: 120 }

async function pairedStage(changes: Partial<Plan> = {}): Promise<Stage> {
  const stage = new Stage(calm(changes))
  stage.pair.start('a')
  stage.downUntil.set('b', Number.POSITIVE_INFINITY)
  await stage.play(3 * windowMs)
  stage.downUntil.clear()
  stage.pair.start('b')
  await stage.play(stage.clock.now() + 40)
  if (!stage.pair.isPaired) throw new Error('the members did not pair')
  return stage
}

/** Inputs of which one hangs whoever processes it for `hangsMs`. */
function poisoned(hangsMs: number): Partial<Plan> {
  const orders = plainOrders(400).map((order) =>
    order.seq === poison.seq ? { ...order, hangsMs } : order,
  )
  return { sources: [orders], pace: 0.3, rate: 1 }
}

async function finish(stage: Stage): Promise<void> {
  while (!stage.isDone && stage.clock.now() < 20_000) await stage.play(stage.clock.now() + 10)
  await stage.heal()
  stage.check()
}

/** Runs until `isDue`, at most `mostMs`; the milliseconds that it took. */
async function until(stage: Stage, isDue: () => boolean, maxMs: number): Promise<number> {
  const begun = stage.clock.now()
  while (!isDue() && stage.clock.now() - begun < maxMs) {
    await stage.clock.run(stage.clock.now() + 0.5)
  }
  return stage.clock.now() - begun
}

function roleOf(stage: Stage, id: MemberId): string | undefined {
  return stage.pair.member(id)?.role
}

for (const ms of [0.5, 0.9, 1.3, 2, 10].map((part) => part * hangAfterMs)) {
  const isHang = ms > hangAfterMs + findingMs
  t.test(
    `a primary blocked for ${ms} ms ${isHang ? 'is replaced' : 'stays primary'}`,
    async (t) => {
      for (let seed = 1; seed <= 5; seed += 1) {
        const stage = await pairedStage({ seed, pace: 0.3 })
        stage.pair.block('a', ms)
        const took = await until(stage, () => roleOf(stage, 'b') === 'primary', ms)
        if (isHang) {
          t.ok(
            took >= hangAfterMs && took <= hangAfterMs + findingMs,
            `b is primary after ${took} ms`,
          )
          t.match(stage.takeovers, [{ verdict: 'hung', suspect: undefined }])
          t.equal(
            stage.pair.member('a')?.heartbeat.isGateOpen(),
            false,
            'and the gate of a is closed',
          )
        } else if (ms < hangAfterMs) {
          t.equal(stage.takeovers.length, 0, 'b is not primary')
        }
        await finish(stage)
        t.same(stage.problems, [], `seed ${seed}: nothing is lost or sent twice`)
      }
    },
  )
}

t.test('a replaced primary sends nothing: its first event is its step-down', async (t) => {
  const stage = await pairedStage({ pace: 1, rate: 3 })
  stage.pair.block('a', 4 * hangAfterMs)
  await until(stage, () => roleOf(stage, 'b') === 'primary', 3 * hangAfterMs)
  const begun = () =>
    [...stage.sink.begun.values()].flat().filter(({ member }) => member.startsWith('a'))
  const before = begun().length
  await stage.play(stage.clock.now() + 4 * hangAfterMs)
  t.not(roleOf(stage, 'a'), 'primary')
  t.equal(begun().length, before, 'it has started no delivery since')
  await finish(stage)
  t.same(stage.problems, [])
})

for (const ms of [0.5, 1.5, 3, 8].map((part) => part * hangAfterMs)) {
  t.test(`a standby blocked for ${ms} ms delays the primary by at most the timeout`, async (t) => {
    for (let seed = 1; seed <= 5; seed += 1) {
      const stage = await pairedStage({ seed, pace: 1 })
      stage.pair.block('b', ms)
      const primary = stage.pair.member('a')
      // The time-out of acknowledgements is a window; it is looked at four times in one.
      const maxMs = 1.6 * windowMs
      const took = await until(stage, () => primary?.mode === 'solo', ms)
      if (ms > maxMs) t.ok(took <= maxMs, `a goes solo after ${took} ms`)
      t.equal(stage.takeovers.length, 0)
      await finish(stage)
      t.same(stage.problems, [], `seed ${seed}`)
    }
  })
}

t.test('a block that was announced is no hang', async (t) => {
  const stage = await pairedStage({ pace: 0.1 })
  const a = stage.pair.member('a')
  a?.heartbeat.announceBlock(4 * hangAfterMs)
  stage.pair.block('a', 4 * hangAfterMs)
  await stage.play(stage.clock.now() + 4 * hangAfterMs)
  t.equal(stage.takeovers.length, 0)
  t.equal(roleOf(stage, 'a'), 'primary')
  await finish(stage)
  t.same(stage.problems, [])
  stage.pair.member('a')?.heartbeat.announceBlock(hangAfterMs)
  stage.pair.block('a', 4 * hangAfterMs)
  await stage.play(stage.clock.now() + 3 * hangAfterMs)
  t.match(stage.takeovers, [{ verdict: 'hung' }], 'but one that lasts longer is')
})

t.test('if the standby dies after requesting a step-down, the former primary waits', async (t) => {
  const stage = await pairedStage({ pace: 0.2 })
  stage.pair.block('a', 6 * hangAfterMs)
  const given = () => stage.pair.member('a')?.heartbeat.view().steppedDownEpoch !== 0n
  while (!given()) await stage.clock.run(stage.clock.now() + 0.05)
  t.equal(roleOf(stage, 'b'), 'standby', 'b does not know it yet')
  stage.downUntil.set('b', Number.POSITIVE_INFINITY)
  stage.pair.kill('b')
  await stage.play(stage.clock.now() + 8 * hangAfterMs)
  t.equal(roleOf(stage, 'a'), 'fenced')
  stage.pair.start('b')
  await stage.play(stage.clock.now() + 5 * windowMs)
  t.equal(roleOf(stage, 'a'), 'fenced', 'an operator decides')
  t.equal(roleOf(stage, 'b'), 'starting', 'an empty member starts no new history')
  t.same(stage.problems, [])
})

t.test('onSuspect: retry processes the frame again', async (t) => {
  const stage = await pairedStage(poisoned(3 * hangAfterMs))
  while (stage.takeovers.length === 0) await stage.play(stage.clock.now() + 1)
  const suspect = stage.takeovers[0]?.suspect ?? 0
  t.equal(stage.takeovers[0]?.verdict, 'hung')
  t.ok(suspect >= poison.seq, 'the frame is named')
  await finish(stage)
  t.same(stage.problems, [])
  t.equal(stage.takeovers.length, 1, 'the new primary hangs too, with nobody to take over')
  const held = stage.pair.primary?.server.current
  t.ok(held && logOf(held.state).includes(idOf(poison)), 'it is in the history')
  t.same(stage.skippedIds(), [])
})

t.test('onSuspect: skip leaves out that frame and no other', async (t) => {
  const stage = await pairedStage({ ...poisoned(3 * hangAfterMs), onSuspect: 'skip' })
  while (stage.takeovers.length === 0) await stage.play(stage.clock.now() + 1)
  await finish(stage)
  t.same(stage.problems, [])
  t.same(stage.skippedIds(), [idOf(poison)])
  const told = stage.events.filter(({ event }) => event.type === 'skipped')
  t.match(told, [{ member: 'b', event: { source: 'source 0', seq: poison.seq } }])
  const [a, b] = [stage.pair.member('a')?.server, stage.pair.member('b')?.server]
  t.same(a?.skipped, b?.skipped, 'the returning member knows of the skip')
  const logs = [a, b].map((server) => server?.current && logOf(server.current.state))
  t.same(logs[0], logs[1], 'and holds the same state')
  t.notOk(logs[0]?.includes(idOf(poison)), 'without that input')
})

t.test('onSuspect: halt stops before the frame and waits', async (t) => {
  const stage = await pairedStage({ ...poisoned(3 * hangAfterMs), onSuspect: 'halt' })
  while (roleOf(stage, 'b') === 'standby') await stage.play(stage.clock.now() + 1)
  await stage.play(stage.clock.now() + 10 * hangAfterMs)
  t.equal(roleOf(stage, 'b'), 'fenced')
  t.equal(roleOf(stage, 'a'), 'fenced')
  t.same(stage.faults, ['b ERR_HOTPAIR_SUSPECT'])
  const held = stage.pair.member('b')?.server.current
  const log = held ? [...logOf(held.state)] : []
  t.equal(log.at(-1), idOf({ ...poison, seq: poison.seq - 1 }), 'it has stopped before the frame')
})

t.test('a hang or death outside a frame makes no frame suspect', async (t) => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const stage = await pairedStage({ seed, onSuspect: 'skip', pace: 1, rate: 3 })
    await stage.clock.run(stage.clock.now() + stage.random() * 20)
    if (seed % 2 === 0) stage.pair.kill('a')
    else stage.pair.block('a', 2 * hangAfterMs)
    while (stage.takeovers.length === 0) await stage.play(stage.clock.now() + 1)
    t.equal(stage.takeovers[0]?.suspect, undefined)
    await finish(stage)
    t.same(stage.problems, [], `seed ${seed}`)
    t.same(stage.skippedIds(), [])
  }
})
