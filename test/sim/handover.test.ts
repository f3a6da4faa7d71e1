// suite: integration, computing
/**
 * Switchovers in virtual time: back and forth under load, and with a fault at every step from the
 * request until shortly after the new epoch's first frame. There must never be two primaries, and
 * the deduplicated output must equal that of one uninterrupted process (docs/PROTOCOL.md#switchover).
 */

import t, { type Test } from 'tap'
import { type MemberId, peerOf } from '#lib/util/branded.js'
import { assertClean, paired, windowMs } from './scripted.js'
import type { World, WorldOptions } from './world.js'

const usualSteps = 8
const deadlineMs = 5 * windowMs
/** A slower link, so that a switchover has many moments. */
const slow: WorldOptions = { linkDelayMs: 1, heartbeatDelayMs: 1, deliverMs: 1, pace: 0.5 }

const running = (changes = {}) => paired({ ...slow, inputs: 300, ...changes })
const outcomesOf = (world: World) => world.eventsOf('switchover').map(({ outcome }) => outcome)

/** Lets the fault end first. */
async function finish(t: Test, world: World, what: string): Promise<void> {
  await world.run(3 * windowMs)
  await assertClean(t, world, what)
}

/** Roughly the time from the request until the former primary has the new epoch's first frame. */
async function switchoverMs(): Promise<number> {
  const world = await running()
  const begun = world.clock.now()
  world.switchover(deadlineMs)
  while (outcomesOf(world).length === 0) await world.run(1)
  return world.clock.now() - begun
}

const durationMs = await switchoverMs()

/** Injects a fault at each step of a switchover. Resolves with the outcomes. */
async function atEachStep(
  t: Test,
  what: string,
  inject: (world: World, step: number) => Promise<void> | void,
  steps = usualSteps,
): Promise<ReadonlySet<string>> {
  const outcomes = new Set<string>()
  for (let step = 0; step < steps; step += 1) {
    const world = await running({ seed: step + 1 })
    world.switchover(deadlineMs)
    await world.run((2 * durationMs * step) / steps)
    await inject(world, step)
    await finish(t, world, `${what} at step ${step}`)
    for (const outcome of outcomesOf(world)) outcomes.add(outcome)
  }
  t.comment(`${what}: ${[...outcomes].join(', ')}`)
  return outcomes
}

t.test('repeated switchovers under load send nothing twice', async (t) => {
  const world = await running()
  for (let round = 1; round <= 20; round += 1) {
    const { primary } = world.pair
    const epoch = epochOf(world)
    world.switchover(deadlineMs)
    await world.run(20)
    const next = world.pair.primary
    t.not(next?.id, primary?.id, `round ${round}: the peer is primary`)
    t.ok(world.pair.isPaired, `round ${round}: in sync from its first frame on`)
    t.ok(epochOf(world) > epoch, `round ${round}: in a higher epoch`)
  }
  t.same(new Set(outcomesOf(world)), new Set(['done']))
  t.equal(outcomesOf(world).length, 20)
  t.same(world.takeovers, [], 'without a takeover')
  await finish(t, world, 'the stream is that of one process')
  t.equal(world.outputs.repeats, 0, 'no delivery started twice')
})

t.test('the link breaks at any step', async (t) => {
  // The hand-over is in transit for less than one usual step.
  const outcomes = await atEachStep(
    t,
    'the link breaks',
    (world) => world.pair.breakLink(),
    3 * usualSteps,
  )
  t.ok(outcomes.has('standby-lost'), 'before the hand-over it is rolled back')
  t.ok(outcomes.has('done'), 'and one that has arrived is taken')
})

t.test('the standby gives up on a lost hand-over', async (t) => {
  const world = await running()
  world.switchover(deadlineMs)
  await world.until(() => world.pair.primary === undefined, deadlineMs, 0.05)
  world.pair.cutFrom('a')
  world.pair.breakLink()
  await world.run(10)
  world.reconnect()
  await finish(t, world, 'the former primary continues')
  t.same(outcomesOf(world), ['refused'])
})

for (const victim of ['a', 'b'] as const) {
  const who = victim === 'a' ? 'the former primary' : 'the new primary'
  t.test(`${who} dies at any step`, async (t) => {
    await atEachStep(t, `${victim} dies`, (world) => {
      world.kill(victim, 2 * windowMs * world.random())
    })
  })

  t.test(`the link breaks, and ${who} dies soon after`, async (t) => {
    await atEachStep(t, `the link breaks, ${victim} dies`, async (world) => {
      world.pair.breakLink()
      await world.run(30 * world.random())
      // A member that has stepped down waits for its peer, without which the state would be lost.
      if (!holdsAll(world, peerOf(victim))) return
      world.kill(victim, 2 * windowMs * world.random())
    })
  })

  for (const ms of [windowMs / 2, 3 * windowMs]) {
    t.test(`${who} is stopped for ${ms} ms at any step`, async (t) => {
      await atEachStep(t, `${victim} is stopped for ${ms}`, (world) => world.pair.stall(victim, ms))
    })

    t.test(`the event loop of ${who} is blocked for ${ms} ms at any step`, async (t) => {
      await atEachStep(t, `${victim} is blocked for ${ms}`, (world) => world.pair.block(victim, ms))
    })

    t.test(`${who} stops and the link breaks, at any step`, async (t) => {
      await atEachStep(t, `${victim} is stopped for ${ms}, no link`, (world) => {
        world.pair.stall(victim, ms)
        world.pair.breakLink()
      })
    })
  }

  t.test(`${who} is closed at any step`, async (t) => {
    await atEachStep(t, `${victim} is closed`, async (world) => {
      world.beginClose(victim)
      await world.run(windowMs)
      world.start(victim)
    })
  })
}

/** Whether `id` is one whose survival is enough. */
function holdsAll(world: World, id: MemberId): boolean {
  const state = world.pair.member(id)?.state
  return state?.role === 'primary' || (state?.role === 'standby' && !state.distrustsBefore)
}

t.test('the new primary dies after its first output: the former has its frame', async (t) => {
  let deaths = 0
  for (let step = 0; step < usualSteps; step += 1) {
    const world = await running({ seed: step + 1 })
    const epoch = epochOf(world)
    world.switchover(deadlineMs)
    await world.run((2 * durationMs * step) / usualSteps)
    if (step % 2 === 1) world.pair.breakLink()
    const firstOutput = () => world.sink.begun.find((one) => one.epoch > epoch)
    await world.until(firstOutput, 5 * windowMs, 1)
    const id = firstOutput()?.id ?? 'b'
    if (world.pair.primary?.id === id && holdsAll(world, peerOf(id))) {
      deaths += 1
      world.kill(id, windowMs)
    }
    await finish(t, world, `died after an output of the switchover, step ${step}`)
  }
  t.ok(deaths >= usualSteps / 2, `${deaths} deaths`)
})

function epochOf(world: World): number {
  const state = world.pair.primary?.state
  return state?.role === 'primary' ? state.epoch : 0
}

t.test('with a receiver down, the switchover rolls back at its deadline', async (t) => {
  const world = await running()
  const epoch = epochOf(world)
  world.sink.down.add('default')
  await world.run(5)
  world.switchover(deadlineMs)
  await world.run(deadlineMs - 20)
  t.same(outcomesOf(world), [], 'it waits')
  await world.run(40)
  t.same(outcomesOf(world), ['timeout'])
  t.equal(world.pair.primary?.id, 'a')
  t.equal(epochOf(world), epoch, 'in the same epoch')
  world.sink.down.clear()
  await finish(t, world, 'inputs are accepted again')
})

t.test('a member that cannot switch over refuses the request', async (t) => {
  const world = await running()
  world.pair.member('b')?.switchover(deadlineMs)
  t.same(outcomesOf(world), ['not-possible'], 'a standby')
  world.pair.kill('b')
  await world.run(windowMs)
  world.pair.member('a')?.switchover(deadlineMs)
  t.same(outcomesOf(world), ['not-possible', 'not-possible'], 'a solo primary')
  world.start('b')
  await finish(t, world, 'service continues')
})
