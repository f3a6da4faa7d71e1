// suite: integration, computing
/**
 * Application timers on members whose clocks differ: each fires once and in order, whichever member
 * is primary, and pair time never goes back.
 */

import t, { type Test } from 'tap'
import type { App } from '#lib/api/options.js'
import { type MemberId, peerOf } from '#lib/util/branded.js'
import { windowMs, withApp } from './scripted.js'
import type { World } from './world.js'

interface State {
  /** What each frame was, in order: `input 3`, `tick 5`, with the stamp behind it. */
  readonly log: string[]
  ticks: number
}

/** Every input sets a timer of its own for `delay` ms, and input 1 begins a ticker. */
const app: App<State> = {
  init: () => ({ log: [], ticks: 0 }),
  process(state, frame, ctx) {
    const word = Buffer.from(frame.data).toString()
    const what = frame.timer === undefined ? `input ${word}` : `${frame.timer} ${word}`
    state.log.push(`${what} @${ctx.now}`)
    if (frame.timer === 'tick') {
      state.ticks += 1
      ctx.setTimer('tick', 10, Buffer.from(String(state.ticks)))
    }
    if (frame.timer !== undefined) return
    const [number = 0, delay = 0] = word.split(':').map(Number)
    if (number === 1) ctx.setTimer('tick', 10, Buffer.from('0'))
    ctx.setTimer(`own ${number}`, delay, Buffer.from(String(ctx.now + delay)))
    // One that is set and taken back in the same breath never fires.
    ctx.setTimer('never', 0)
    ctx.clearTimer('never')
    ctx.send(Buffer.from(what))
  },
}

const worldOf = (seed: number, ahead: Readonly<Record<MemberId, number>>) =>
  withApp<State>({ seed, wallA: ahead.a, wallB: ahead.b, app: () => app })

/** The log of the primary. */
const logOf = (world: World<State>): readonly string[] => world.stateOf()?.log ?? []

const stampOf = (entry: string) => Number(entry.slice(entry.indexOf('@') + 1))

/** Checks the log of one history, across all its primaries. */
function check(t: Test, log: readonly string[], what: string): void {
  const backward = log.findIndex((entry, at) => stampOf(entry) < stampOf(log[at - 1] ?? entry))
  if (backward >= 0) t.fail(`${what}: time goes back at ${log[backward]}`)
  const owns = log.filter((entry) => entry.startsWith('own'))
  const names = owns.map((entry) => entry.split(' ')[1])
  if (new Set(names).size !== names.length) t.fail(`${what}: a timer has fired twice`)
  for (const entry of owns) {
    const due = Number(entry.split(' ')[2])
    if (stampOf(entry) < due) t.fail(`${what}: ${entry} before it was due at ${due}`)
  }
  const ticks = log.filter((entry) => entry.startsWith('tick')).map((entry) => entry.split(' ')[1])
  if (ticks.some((tick, at) => tick !== String(at))) t.fail(`${what}: the ticker jumps: ${ticks}`)
  if (log.some((entry) => entry.startsWith('never'))) t.fail(`${what}: a cleared timer has fired`)
}

t.test('on a solo primary, timers fire by pair time in order of due time', async (t) => {
  const world = worldOf(1, { a: 0, b: 0 })
  world.start('a')
  await world.run(3 * windowMs)
  world.workload.feed(5_000)
  world.workload.feed(30)
  world.workload.feed(20)
  await world.run(1_000)
  const owns = () =>
    logOf(world)
      .filter((entry) => entry.startsWith('own'))
      .map((e) => e.split(' ')[1])
  t.strictSame(owns(), ['3', '2'])
  await world.run(4_100)
  t.strictSame(owns(), ['3', '2', '1'])
  const ticks = logOf(world).filter((entry) => entry.startsWith('tick')).length
  t.ok(ticks > 400 && ticks <= 510, `${ticks} ticks of 10 ms in 5.1 s`)
  check(t, logOf(world), 'alone')
  t.strictSame(world.faults, [])
})

t.test(
  'timers due while there is no primary fire in order at the start of the next epoch',
  async (t) => {
    const world = worldOf(2, { a: 0, b: 3_600_000 })
    world.start('a')
    await world.run(3 * windowMs)
    await world.pairUp()
    for (const delay of [60, 40, 50, 2_000]) world.workload.feed(delay)
    await world.run(20)
    world.pair.stall('a', 5_000)
    await world.run(3 * windowMs)
    t.equal(world.pair.member('b')?.role, 'primary')
    const owns = world.stateOf(world.pair.member('b'))?.log.filter((e) => e.startsWith('own')) ?? []
    t.strictSame(
      owns.map((entry) => entry.split(' ')[1]),
      ['2', '3', '1'],
    )
    const [first = '', , last = ''] = owns
    t.ok(stampOf(last) - stampOf(first) <= 1, 'together')
    check(t, world.stateOf(world.pair.member('b'))?.log ?? [], 'after the takeover')
    t.strictSame(world.faults, [])
  },
)

t.test('an idle primary passes pair time on in a state transfer', async (t) => {
  const world = worldOf(3, { a: 0, b: -5_000 })
  world.start('a')
  await world.run(3 * windowMs)
  // No frame for a minute: what the last frame's stamp says is a minute old.
  world.workload.feed(60_500)
  await world.run(60_000)
  t.ok(world.stateOf(world.pair.member('a'))?.log.length, 'it has a log')
  const log = () => logOf(world).filter((entry) => entry.startsWith('own'))
  const begun = world.clock.now()
  await world.pairUp()
  world.pair.kill('a')
  await world.run(1_000)
  t.equal(world.pair.member('b')?.role, 'primary')
  t.equal(log().length, 1)
  const due = Number(log()[0]?.split(' ')[2])
  t.ok(stampOf(log()[0] ?? '') - due < 300, `${begun}: late by the silence alone`)
})

t.test('one source feeds members whose clocks are off by -5 s and +1 h', async (t) => {
  let changes = 0
  let fired = 0
  for (let seed = 1; seed <= 30; seed += 1) {
    const clocks = seed % 2 === 0 ? { a: -5_000, b: 3_600_000 } : { a: 3_600_000, b: -5_000 }
    const world = worldOf(seed, clocks)
    const { pair, random } = world
    await world.pairUp()
    for (let round = 0; round < 6; round += 1) {
      for (let count = 0; count < 20; count += 1) {
        world.workload.feed(Math.floor(random() * 120))
        await world.run(random() * 6)
      }
      const { primary } = pair
      if (primary === undefined || !pair.isPaired) continue
      const standby = pair.member(peerOf(primary.id))
      const victim = random() < 0.7 ? primary : standby
      changes += victim === primary ? 1 : 0
      const draw = random()
      if (victim && draw < 0.4) pair.kill(victim.id)
      else if (victim && draw < 0.6) victim.close()
      else if (victim === primary && draw < 0.8) primary.switchover(100)
      else if (victim) pair.stall(victim.id, random() * 3 * windowMs)
      // The stall is over, and whoever was left behind has noticed.
      await world.run(5 * windowMs)
      await world.pairUp()
    }
    await world.run(1_000)
    t.ok(pair.isPaired, `seed ${seed}: recovered`)
    check(t, logOf(world), `seed ${seed}`)
    for (const seq of world.workload.accepted) {
      for (const what of [`input ${seq}:`, `own ${seq} `]) {
        const count = logOf(world).filter((entry) => entry.startsWith(what)).length
        if (count !== 1) t.fail(`seed ${seed}: ${what} ${count} times`)
      }
    }
    fired += world.workload.accepted.size
    t.strictSame(world.faults, [], `seed ${seed}`)
  }
  t.ok(changes > 50 && fired > 2_500, `${changes} changes of primary, ${fired} timers`)
})
