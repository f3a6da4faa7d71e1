/**
 * An observer in virtual time: it reports what a normal standby would have done, and its peer
 * behaves as if it were alone.
 */

import t from 'tap'
import type { App } from '#lib/api/options.js'
import type { SimUnitOptions } from '#lib/sim/host.js'
import { type MemberId, millis } from '#lib/util/branded.js'
import { SimArbiter } from './arbiter.js'
import { Play, type PlayOptions, windowMs } from './play.js'
import { SimDisk } from './record-disk.js'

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
  'with defaults': () => ({}),
  "onLoss 'go'": () => ({ onLoss: 'go' }),
  'with folders': () => {
    const disk = () => new SimDisk(() => millis(0.5))
    return { disks: { a: disk(), b: disk() } }
  },
  'with an arbiter': () => ({
    arbiter: (clock) => {
      return new SimArbiter({ clock, delay: () => millis(0.5), timeoutMs: 50, pushesChanges: true })
    },
  }),
  'with unit processes': () => ({ units: { a: unit, b: unit } }),
}

interface Come {
  readonly play: Play<number[]>
  /** Takeovers of b, or those that it has told of. */
  readonly taken: string[]
}

/** `a` is primary and receives inputs; `b` follows if it runs. */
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
      // A unit steps down for its dead server, and either the step-down or the death is seen first.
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
  t.test(`${way}, it reports each takeover that a standby would make, once`, async (t) => {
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

/** The time from a restart of `a` until it is primary again. */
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

t.test('an observer does not delay the restart of the primary', async (t) => {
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
          await faults[Math.floor(play.random() * faults.length)]?.(play)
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
  },
)
