// suite: integration, computing
/**
 * The journal of every incarnation replays to the same result, through deaths, takeovers,
 * switchovers, broken links, state transfers and split brain.
 */

import t from 'tap'
import type { PlainApp } from '#lib/api/options.js'
import type { MemberId } from '#lib/util/branded.js'
import { type MemoryJournal, memoryJournal, played, stepsIn } from '../replay/journaled.js'
import { windowMs, withApp } from './scripted.js'
import { ids, type World } from './world.js'

interface State {
  total: number
  readonly seen: Map<string, number>
}

const app: PlainApp<State> = {
  init: () => ({ total: 0, seen: new Map() }),
  process(state, { data, timer }, ctx) {
    const [number = '', text = ''] = Buffer.from(data).toString().split(':')
    state.total += Number(number) + ctx.random()
    state.seen.set(timer ?? text, ctx.now)
    if (text === 'set') ctx.setTimer(`timer ${Number(number) % 5}`, 20, data)
    if (text === 'throw') throw new Error('as reported')
    ctx.send(Buffer.from(`${state.total}`), { channel: text.slice(0, 2) || 'timers' })
    // As a program that decodes in place: the journal has what arrived.
    data.fill(0)
  },
  deliver: () => {},
}

const runs = 40

/** Both become primary and accept different inputs, then they reconnect. */
async function apart(world: World<State>): Promise<void> {
  await world.pairUp()
  world.partition()
  while (!ids.every((id) => world.pair.member(id)?.role === 'primary')) await world.run(10)
  for (let fed = 0; fed < 5; fed += 1) world.workload.feed('some')
  await world.run(windowMs)
  world.reconnect()
}

/** What happens to a pair, `random` being below 1. */
async function happen(world: World<State>, random: () => number): Promise<void> {
  const any = (): MemberId => (random() < 0.5 ? 'a' : 'b')
  for (let step = 0; step < 60; step += 1) {
    const kind = random()
    if (kind < 0.8) {
      const texts = ['set', 'throw', 'some', 'other', 'text']
      for (let fed = random() * 20; fed > 0; fed -= 1) {
        world.workload.feed(texts[Math.floor(random() * texts.length)])
      }
    } else if (kind < 0.86) world.pair.kill(any())
    else if (kind < 0.9) world.pair.breakLink()
    else if (kind < 0.94) world.pair.primary?.switchover(50)
    else if (kind < 0.95) await apart(world)
    else await world.pairUp()
    await world.run(random() * 30)
  }
}

interface Written extends MemoryJournal {
  readonly files: () => readonly Uint8Array[]
}

/** A pair whose members write journals, in the order in which they were started. */
function journaled(seed: number, maxBytes: number) {
  const journals: Written[] = []
  const journal = () => {
    const memory = memoryJournal(world.clock, {
      maxBytes,
      files: 100,
      bounds: world.pair.options.limits,
    })
    journals.push({ ...memory, files: () => [...memory.disk.files.values()] })
    return memory.journal
  }
  const world = withApp({ seed, app: () => app, onLoss: 'go', wraps: { journal } })
  return { world, journals }
}

t.test('the journals of both members replay identically after any faults', async (t) => {
  let frames = 0
  let reunions = 0
  for (let seed = 1; seed <= runs; seed += 1) {
    const { world, journals } = journaled(seed, 8_000)
    await world.pairUp()
    await happen(world, world.random)
    await world.pairUp()
    reunions += world.orphans.length
    for (const { files, errors } of journals) {
      t.strictSame(errors, [])
      for (const file of files()) {
        const { mismatch: departure, position: at } = played(app, file, world.pair.options.limits)
        if (departure !== undefined) t.fail(`seed ${seed}`, { departure })
        frames += at
      }
    }
  }
  t.ok(frames > 500 * runs, `${frames} frames`)
  t.ok(reunions > runs / 4, `${reunions} split brains were resolved`)
})

t.test('losing a split brain ends a journal segment, and the new state starts one', async (t) => {
  const { world, journals } = journaled(3, 1_000_000)
  await world.pairUp()
  world.workload.feed('some')
  await world.run(20)
  await apart(world)
  await world.pairUp()
  world.workload.feed('text')
  await world.run(100)
  const [{ id: loser }] = world.orphans
  t.equal(world.orphans.length, 1)
  const [[file = new Uint8Array(0)] = []] = journals
    .filter((_, index) => ids[index] === loser)
    .map(({ files }) => files())
  const places = stepsIn(file).flatMap((step) => {
    if (step.type === 'rename') return []
    return [step.type === 'frame' ? step.frame.frameNo : `${step.state} behind ${step.frameNo}`]
  })
  const { frameNo = 0 } = world.pair.member(loser)?.server.current ?? {}
  t.equal(places.at(0), 'image behind 0')
  t.same(places.slice(-2), [`image behind ${frameNo - 1}`, frameNo])
  t.ok(places.length > 6, 'the lost frames are in the earlier segment')
  const player = played(app, file, world.pair.options.limits)
  t.equal(player.mismatch, undefined)
  t.same(
    player.stateAndTimers[0],
    world.stateOf(world.pair.member(loser)),
    'it ends with the current state',
  )
})
