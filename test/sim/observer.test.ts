/**
 * A member that observes, in virtual time: it tells what an ordinary standby would have done in its
 * place, and the other one does what it would have done alone.
 */

import t from 'tap'
import type { App } from '#lib/api/options.js'
import { SimDisk } from '#lib/sim/disk.js'
import type { SimUnitOptions } from '#lib/sim/host.js'
import { type MemberId, millis } from '#lib/util/branded.js'
import { SimArbiter } from './arbiter.js'
import { Play, type PlayOptions, windowMs } from './play.js'

type Options = Partial<PlayOptions<number[]>>
type Fault = (play: Play<number[]>) => Promise<void> | void

const app: App<number[]> = {
  init: () => [],
  process(state, { data }, ctx) {
    state.push(data.length)
    ctx.send(data)
  },
  deliver: () => {},
}

const unit: SimUnitOptions = {
  deathMs: 0.2,
  ipcMs: 0.1,
  joinMs: 1,
  startMs: 5,
  portsMs: 5,
  lingerMs: 50,
  killsHung: false,
}

/** Each way to run a member, made anew for each run. */
const ways: Readonly<Record<string, () => Options>> = {
  'as it comes': () => ({}),
  "onLoss 'go'": () => ({ onLoss: 'go' }),
  'with folders': () => {
    const disk = () => new SimDisk(() => millis(0.5))
    return { disks: { a: disk(), b: disk() } }
  },
  'with an arbiter': () => ({
    arbiter: (clock) => {
      return new SimArbiter({ clock, delay: () => millis(0.5), timeoutMs: 50, tellsChanges: true })
    },
  }),
  'with units of their own': () => ({ units: { a: unit, b: unit } }),
}

interface Come {
  readonly play: Play<number[]>
  /** Takeovers of b, or those that it has told of. */
  readonly taken: string[]
}

/** a rules, b follows if it is there, and inputs come. */
async function begin(options: Options, others: readonly MemberId[] = ['b']): Promise<Come> {
  const taken: string[] = []
  const play: Play<number[]> = new Play({
    seed: 1,
    app: () => app,
    ...options,
    onEvent: ({ id }, event) => {
      if (id !== 'b') return
      const isTakeover = event.type === 'role' && event.cause === 'takeover'
      if (event.type !== 'observed' && !isTakeover) return
      // A unit renounces for a server that has died: what is heard of first is chance.
      const { verdict = 'renounced' } = event
      taken.push(verdict === 'process-gone' ? 'renounced' : verdict)
    },
  })
  play.pair.start('a')
  await play.run(3 * windowMs)
  for (const id of others) play.pair.start(id)
  await work(play, 2 * windowMs)
  return { play, taken }
}

async function work(play: Play<number[]>, ms: number): Promise<void> {
  for (let at = 0; at < ms; at += 5) {
    play.feed()
    await play.run(5)
  }
}

const faults: Readonly<Record<string, Fault>> = {
  'a is killed': ({ pair }) => pair.kill('a'),
  'a is killed and started at once': ({ pair }) => {
    pair.kill('a')
    pair.start('a')
  },
  'a is closed': ({ pair }) => pair.member('a')?.close(),
  'a hangs': ({ pair }) => pair.block('a', 900),
  'a hangs and is killed': async (play) => {
    play.pair.block('a', 5_000)
    await play.run(800)
    play.pair.kill('a')
  },
  'a sleeps': ({ pair }) => pair.stall('a', 4 * windowMs),
  'the link breaks': ({ pair }) => pair.breakLink(),
  'the link breaks and a is killed': async (play) => {
    play.pair.breakLink()
    await play.run(1)
    play.pair.kill('a')
  },
  'b sleeps': ({ pair }) => pair.stall('b', 4 * windowMs),
  'b hangs': ({ pair }) => pair.block('b', 900),
}

for (const [way, optionsOf] of Object.entries(ways)) {
  t.test(`${way}, it tells each takeover of an ordinary standby, once`, async (t) => {
    for (const [name, fault] of Object.entries(faults)) {
      const both: string[][] = []
      for (const observer of [undefined, 'b'] as const) {
        const { play, taken } = await begin({ ...optionsOf(), observer })
        await fault(play)
        await work(play, 1_500)
        both.push(taken)
      }
      t.same(both[1], both[0], name)
    }
  })
}

/** How long it takes until a rules again after it was started anew. */
async function restart(options: Options, others: readonly MemberId[], fault: Fault = () => {}) {
  const { play } = await begin(options, others)
  await fault(play)
  play.pair.kill('a')
  await play.run(5)
  play.pair.start('a')
  const begun = play.clock.now()
  while (play.pair.member('a')?.role !== 'primary' && play.clock.now() < begun + 5_000) {
    await play.run(1)
  }
  return play.clock.now() - begun
}

t.test('a primary that is started again rules as soon as alone', async (t) => {
  const troubles: Readonly<Record<string, Fault>> = {
    'beside it': () => {},
    'while it hangs': ({ pair }) => pair.block('b', 4_000),
    'while it starts': ({ pair }) => {
      pair.kill('b')
      pair.start('b')
    },
  }
  for (const [way, optionsOf] of Object.entries(ways)) {
    const alone = await restart(optionsOf(), [])
    for (const [trouble, fault] of Object.entries(troubles)) {
      const took = await restart({ ...optionsOf(), observer: 'b' }, ['b'], fault)
      t.ok(took <= alone + 2, `${way}, ${trouble}: ${took} ms, ${alone} ms alone`)
    }
  }
})

t.test('whatever happens to the observer, a rules alone and answers at once', async (t) => {
  const storms: readonly Fault[] = [
    ({ pair }) => pair.kill('b'),
    ({ pair }) => pair.block('b', 900),
    ({ pair }) => pair.stall('b', 3 * windowMs),
    ({ pair }) => pair.breakLink(),
    ({ pair }) => pair.cutFrom('a'),
    ({ pair }) => pair.member('b')?.close(),
    ({ pair }) => pair.primary?.switchover(windowMs),
  ]
  for (const [way, optionsOf] of Object.entries(ways)) {
    for (let seed = 1; seed <= 4; seed += 1) {
      const modes = new Set<string>()
      const onEvent: Options['onEvent'] = ({ id }, event) => {
        if (id === 'a' && event.type === 'mode') modes.add(event.mode)
      }
      const play = new Play({ ...optionsOf(), app: () => app, seed, observer: 'b', onEvent })
      play.pair.start('a')
      await play.run(3 * windowMs)
      for (let round = 0; round < 12; round += 1) {
        if (play.pair.member('b') === undefined) play.pair.start('b')
        await play.run(play.random() * 2 * windowMs)
        await storms[Math.floor(play.random() * storms.length)]?.(play)
        for (let count = 0; count < 20; count += 1) {
          const seq = play.feed()
          await play.run(2)
          if (!play.accepted.has(seq)) t.fail(`${way}, seed ${seed}: ${seq} waits`)
        }
        for (const id of ['a', 'b'] as const) play.pair.heal(id)
      }
      t.same([...modes], ['solo'], `${way}, seed ${seed}`)
    }
  }
})
