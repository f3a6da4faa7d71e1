// suite: integration, computing
/**
 * An observer in virtual time: it reports what a normal standby would have done, and its peer
 * behaves as if it were alone.
 */

import t from 'tap'
import type { App } from '#lib/api/options.js'
import type { MemberId } from '#lib/util/branded.js'
import { roleOf, windowMs, withApp } from './scripted.js'
import type { World, WorldOptions } from './world.js'

type Options = Partial<WorldOptions<number[]>>
type Fault = (world: World<number[]>) => Promise<void> | void

const app: App<number[]> = {
  init: () => [],
  process(state, { data }, ctx) {
    state.push(data.length)
    ctx.send(data)
  },
}

const ways: Readonly<Record<string, Options>> = {
  'with defaults': {},
  "onLoss 'go'": { onLoss: 'go' },
  'with folders': { hasFolder: true, diskMs: 0.5 },
  'with an arbiter': { hasArbiter: true, arbiterMs: 0.5, arbiterTimeoutMs: 50 },
  'with unit processes': { unitA: true, unitB: true, unitStartMs: 5, portsMs: 5, lingerMs: 50 },
}

/** `a` is primary and receives inputs; `b` follows if it runs. */
async function begin(options: Options, others: readonly MemberId[] = ['b']) {
  const world = withApp({ app: () => app, ...options })
  world.start('a')
  await world.run(3 * windowMs)
  world.start(...others)
  await world.workload.stream(40, 5)
  return world
}

/** The verdicts of the takeovers that `b` has made, or has reported as an observer. */
const verdictsOf = ({ events }: World) =>
  events
    .filter(
      ({ id, type, cause }) =>
        id === 'b' && (type === 'observed' || (type === 'role' && cause === 'takeover')),
    )
    // A unit steps down for its dead server, and either the step-down or the death is seen first.
    .map(({ verdict = 'renounced' }) => (verdict === 'process-gone' ? 'renounced' : verdict))

const faults: Readonly<Record<string, Fault>> = {
  'a is killed': ({ pair }) => pair.kill('a'),
  'a is killed and started at once': ({ pair }) => {
    pair.kill('a')
    pair.start('a')
  },
  'a is closed': ({ pair }) => pair.member('a')?.close(),
  'a hangs': ({ pair }) => pair.block('a', 900),
  'a hangs and is killed': async (world) => {
    world.pair.block('a', 5_000)
    await world.run(800)
    world.pair.kill('a')
  },
  'a sleeps': ({ pair }) => pair.stall('a', 4 * windowMs),
  'the link breaks': ({ pair }) => pair.breakLink(),
  'the link breaks and a is killed': async (world) => {
    world.pair.breakLink()
    await world.run(1)
    world.pair.kill('a')
  },
  'b sleeps': ({ pair }) => pair.stall('b', 4 * windowMs),
  'b hangs': ({ pair }) => pair.block('b', 900),
}

for (const [way, options] of Object.entries(ways)) {
  t.test(`${way}, it reports each takeover that a standby would make, once`, async (t) => {
    for (const [name, fault] of Object.entries(faults)) {
      const both: string[][] = []
      for (const observer of [undefined, 'b'] as const) {
        const world = await begin({ ...options, observer })
        await fault(world)
        await world.workload.stream(300, 5)
        both.push(verdictsOf(world))
      }
      t.same(both[1], both[0], name)
    }
  })
}

/** The time from a restart of `a` until it is primary again. */
async function restart(options: Options, others: readonly MemberId[], fault: Fault = () => {}) {
  const world = await begin(options, others)
  await fault(world)
  world.pair.kill('a')
  await world.run(5)
  world.start('a')
  const begun = world.clock.now()
  await world.until(() => roleOf(world, 'a') === 'primary', 5_000, 1)
  return world.clock.now() - begun
}

t.test('an observer does not delay the restart of the primary', async (t) => {
  const troubles: Readonly<Record<string, Fault>> = {
    'beside it': () => {},
    'while it hangs': ({ pair }) => pair.block('b', 4_000),
    'while it starts': ({ pair }) => {
      pair.kill('b')
      pair.start('b')
    },
  }
  for (const [way, options] of Object.entries(ways)) {
    const alone = await restart(options, [])
    for (const [trouble, fault] of Object.entries(troubles)) {
      const took = await restart({ ...options, observer: 'b' }, ['b'], fault)
      t.ok(took <= alone + 2, `${way}, ${trouble}: ${took} ms, ${alone} ms alone`)
    }
  }
})

t.test(
  'the primary stays solo and answers at once through any fault of the observer',
  async (t) => {
    const faults: readonly Fault[] = [
      ({ pair }) => pair.kill('b'),
      ({ pair }) => pair.block('b', 900),
      ({ pair }) => pair.stall('b', 3 * windowMs),
      ({ pair }) => pair.breakLink(),
      ({ pair }) => pair.cutFrom('a'),
      ({ pair }) => pair.member('b')?.close(),
      ({ pair }) => pair.primary?.switchover(windowMs),
    ]
    for (const [way, options] of Object.entries(ways)) {
      for (let seed = 1; seed <= 4; seed += 1) {
        const world = withApp({ ...options, app: () => app, seed, observer: 'b' })
        world.start('a')
        await world.run(3 * windowMs)
        for (let round = 0; round < 12; round += 1) {
          world.start('b')
          await world.run(world.random() * 2 * windowMs)
          await faults[Math.floor(world.random() * faults.length)]?.(world)
          for (let count = 0; count < 20; count += 1) {
            const seq = world.workload.feed()
            await world.run(2)
            if (!world.workload.accepted.has(seq)) t.fail(`${way}, seed ${seed}: ${seq} waits`)
          }
          world.reconnect()
        }
        const modes = new Set(world.eventsOf('mode', 'a').map(({ mode }) => mode))
        t.same([...modes], ['solo'], `${way}, seed ${seed}`)
      }
    }
  },
)
