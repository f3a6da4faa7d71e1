// suite: integration, computing
/**
 * A pair whose members run different application versions, in virtual time: upgrade, rollback and
 * deaths during either (docs/PROTOCOL.md#mixed-versions).
 */

import './scripted.js'
import t from 'tap'
import { type Program, type SimulatedPair, simulatePair } from '#lib/testing/index.js'
import { seededRandom } from '#lib/testing/simulate-pair.js'
import type { MemberId } from '#lib/util/branded.js'

interface One {
  total: number
}

interface Two {
  sum: { total: number }
}

type State = One | Two

function isTwo(state: State): state is Two {
  return 'sum' in state
}

/** Says the total. */
const one = {
  appVersion: '1',
  app: {
    init: () => ({ total: 0 }),
    process(state, { data }, ctx) {
      if (isTwo(state)) throw new Error('a state of version 2')
      state.total += data[0] ?? 0
      ctx.send(Buffer.from(`total ${state.total}`))
    },
  },
} satisfies Program<State>

/** Keeps it elsewhere, says it in other words, and counts on a channel of its own. */
const two: Program<State> = {
  appVersion: '2',
  app: {
    init: () => ({ sum: { total: 0 } }),
    migrate(state, fromVersion) {
      const isKnown = typeof state === 'object' && state !== null && 'total' in state
      if (fromVersion !== '1' || !isKnown) throw new Error(`version ${fromVersion}`)
      return { sum: { total: Number(state.total) } }
    },
    process(state, { data }, ctx) {
      if (!isTwo(state)) throw new Error('a state of version 1')
      state.sum.total += data[0] ?? 0
      ctx.send(Buffer.from(`the total is ${state.sum.total}`))
      if (state.sum.total % 2 === 0) ctx.send(Buffer.from('even'), { channel: 'parity' })
    },
  },
}

function texts(pair: SimulatedPair<State>, channel?: string): readonly string[] {
  return pair.outputs(channel).map(({ data }) => Buffer.from(data).toString())
}

async function work(pair: SimulatedPair<State>, count = 20): Promise<void> {
  for (let i = 0; i < count; i += 1) {
    pair.feed(Uint8Array.of(1))
    await pair.advance(1)
  }
}

function other(id: MemberId | undefined): MemberId {
  return id === 'a' ? 'b' : 'a'
}

async function upgrade(pair: SimulatedPair<State>, id: MemberId, to: Program<State>) {
  pair.install(id, to)
  pair.close(id)
  await pair.until(() => pair.role(id) === 'down')
  pair.start(id)
  await work(pair)
  await pair.until(() => pair.isPaired)
}

t.test('an upgrade and a rollback without downtime', async (t) => {
  const pair = await simulatePair<State>({ app: one.app, appVersion: '1' })
  await work(pair)
  const second = other(pair.primary)
  await upgrade(pair, second, two)
  await work(pair)
  await pair.assertWhole()
  t.same(new Set(texts(pair).map((text) => text.split(' ')[0])), new Set(['total']))

  pair.switchover()
  await work(pair)
  await pair.assertWhole()
  t.equal(pair.primary, second, 'the new version is primary')
  t.match(texts(pair).at(-1), /^the total is/)

  pair.switchover()
  await work(pair)
  await pair.assertWhole()
  t.not(pair.primary, second, 'and the former one again, which has followed all the time')
  t.match(texts(pair).at(-1), /^total/)
  const numbers = texts(pair).map((text) => Number(text.split(' ').at(-1)))
  t.same(
    numbers,
    Array.from({ length: numbers.length }, (_, i) => i + 1),
    'nothing is missing',
  )
  const histories = new Set(pair.outputs().map(({ history }) => history))
  t.equal(histories.size, 1, 'output numbers continue')
  t.same(pair.faults, [])
})

t.test(
  'after a takeover by the other version, every output is sent by at least one version',
  async (t) => {
    const pair = await simulatePair<State>({ app: one.app, appVersion: '1', latencyMs: 1 })
    await upgrade(pair, other(pair.primary), two)
    await pair.assertWhole()
    for (let i = 0; i < 10; i += 1) pair.feed(Uint8Array.of(1))
    await pair.advance(2.5)
    pair.kill(pair.primary ?? 'a')
    await work(pair, 100)
    const said = texts(pair).map((text) => Number(text.split(' ').at(-1)))
    t.same(
      [...new Set(said)],
      Array.from({ length: 130 }, (_, i) => i + 1),
      'nothing is missing',
    )
    const [former, present] = new Set(pair.outputs().map(({ history }) => history))
    const first = pair.outputs().findIndex(({ history }) => history === present)
    t.not(present, undefined, 'output numbers restart')
    t.not(former, present)
    t.equal(pair.outputs()[first]?.number, 1)
    t.ok(said.length - new Set(said).size <= 10, 'only outputs in flight are sent by both')
    t.match(texts(pair).at(-1), /^the total is/)
  },
)

/** Sets a timer for each input, and one more that the other version does not know. */
function ticking(appVersion: string, own: string): Program<{ count: number }> {
  return {
    appVersion,
    app: {
      init: () => ({ count: 0 }),
      migrate: (state) => ({ count: Number(Reflect.get(Object(state), 'count')) }),
      process(state, { timer }, ctx) {
        if (timer !== undefined) return ctx.send(Buffer.from(timer))
        state.count += 1
        ctx.setTimer(`${own} ${state.count}`, 5)
        if (appVersion === '2') ctx.setTimer(`${own} again ${state.count}`, 6)
        ctx.setTimer(`both ${state.count}`, 20)
      },
    },
  }
}

t.test('a timer that both versions set fires once, whichever is primary', async (t) => {
  const pair = await simulatePair(ticking('1', 'one'))
  const second = other(pair.primary)
  pair.install(second, ticking('2', 'two'))
  pair.restart(second)
  await pair.until(() => pair.isPaired)
  for (let round = 0; round < 4; round += 1) {
    for (let count = 0; count < 5; count += 1) {
      pair.feed('')
      await pair.advance(3)
    }
    await pair.advance(100)
    pair.switchover()
    await pair.assertWhole()
  }
  const fired = pair.outputs().map(({ data }) => Buffer.from(data).toString())
  t.equal(new Set(fired).size, fired.length)
  t.equal(fired.filter((name) => name.startsWith('both')).length, 20)
  t.equal(
    fired.filter((name) => name.startsWith('two')).length,
    40,
    'late, where only one knows it',
  )
})

/** Counts its inputs in `channel`. */
function counting(appVersion: string, channel: string): Program<{ count: number }> {
  return {
    appVersion,
    app: {
      init: () => ({ count: 0 }),
      migrate: (state) => ({ count: Number(Reflect.get(Object(state), 'count')) }),
      process(state, _, ctx) {
        state.count += 1
        ctx.send(Buffer.from(String(state.count)), { channel })
      },
    },
  }
}

/** Feeds `count` inputs, then leaves the pair alone for a while. */
async function give(pair: SimulatedPair<{ count: number }>, count: number): Promise<void> {
  for (let i = 0; i < count; i += 1) {
    pair.feed('')
    await pair.advance(1)
  }
  await pair.advance(100)
}

/** What was said in all of `channels`, as numbers in their order. */
function counted(pair: SimulatedPair<{ count: number }>, ...channels: string[]): number[] {
  const all = channels.flatMap((channel) => pair.outputs(channel))
  return all.map(({ data }) => Number(Buffer.from(data).toString())).sort((a, b) => a - b)
}

function upTo(last: number): number[] {
  return Array.from({ length: last }, (_, i) => i + 1)
}

t.test(
  'outputs pending on a channel that the other version lacks are sent on another',
  async (t) => {
    const pair = await simulatePair(counting('1', 'former'))
    const [first = 'a', second] = [pair.primary, other(pair.primary)]
    pair.install(second, counting('2', 'present'))
    pair.restart(second)
    await pair.until(() => pair.isPaired)
    await give(pair, 5)
    pair.refuse('former')
    await give(pair, 20)
    pair.kill(first)
    await give(pair, 5)
    t.same(counted(pair, 'former', 'present'), upTo(30))
  },
)

t.test('pending outputs survive two deaths, and inDoubt still applies', async (t) => {
  for (const [inDoubt, lost] of [
    ['resend', 0],
    ['ask', 0],
    ['drop', 10],
  ] as const) {
    const options = { ...counting('1', 'only'), inFlight: 10, inDoubt: { only: inDoubt } }
    const pair = await simulatePair(options)
    const [first = 'a', second] = [pair.primary, other(pair.primary)]
    pair.install(second, counting('2', 'only'))
    pair.restart(second)
    await pair.until(() => pair.isPaired)
    pair.refuse('only')
    await give(pair, 50)
    pair.kill(first)
    await give(pair, 50)
    const isDropped = inDoubt === 'drop'
    if (isDropped) pair.accept('only')
    pair.start(first)
    await pair.until(() => pair.isPaired)
    await give(pair, 5)
    pair.kill(second)
    pair.accept('only')
    await give(pair, 5)
    await pair.advance(2_000)
    t.same(counted(pair, 'only'), upTo(110).slice(lost), inDoubt)
  }
})

t.test('output numbers continue after a failed switchover', async (t) => {
  const outcomes = new Set<string>()
  for (let seed = 1; seed <= 40; seed += 1) {
    const pair = await simulatePair({ ...counting('1', 'only'), seed, latencyMs: 1 })
    const second = other(pair.primary)
    pair.install(second, counting('2', 'only'))
    pair.restart(second)
    await pair.until(() => pair.isPaired)
    await give(pair, 5)
    pair.switchover()
    // The standby first answers a probe, in one round trip.
    await pair.advance(2 + seed / 20)
    pair.breakLink()
    await give(pair, 5)
    await pair.assertWhole()
    for (const { event } of pair.events)
      if (event.type === 'switchover') outcomes.add(event.outcome)
    const histories = new Set(pair.outputs('only').map(({ history }) => history))
    if (histories.size !== 1) t.fail(`seed ${seed}: ${pair.describe()}`)
    t.same(counted(pair, 'only'), upTo(10))
  }
  t.same([...outcomes].sort(), ['done', 'refused'])
})

const faults: readonly ((pair: SimulatedPair<State>, id: MemberId) => void)[] = [
  (pair, id) => pair.restart(id),
  (pair, id) => pair.hang(id, 800),
  (pair, id) => pair.stop(id, 300),
  (pair, id) => pair.close(id),
  (pair) => pair.breakLink(),
  (pair) => pair.switchover(),
  (pair) => pair.switchover(),
]

t.test('a mixed pair loses nothing under any faults', async (t) => {
  // A restarted member of the old version gets its state from the new one.
  const { process } = one.app
  const migrate = (state: unknown): State => {
    const sum: unknown = Reflect.get(Object(state), 'sum')
    return { total: Number(Reflect.get(Object(sum), 'total')) }
  }
  const back = { appVersion: '1', app: { init: () => ({ total: 0 }), process, migrate } }
  for (let seed = 1; seed <= 60; seed += 1) {
    const random = seededRandom(seed)
    const pair = await simulatePair<State>({ ...back, seed, latencyMs: 0.2 + random() })
    await upgrade(pair, other(pair.primary), two)
    let fed = 20
    for (let round = 0; round < 6; round += 1) {
      const id = random() < 0.5 ? 'a' : 'b'
      const fault = faults[Math.floor(random() * faults.length)]
      const count = Math.floor(random() * 40)
      for (let i = 0; i < count; i += 1) {
        pair.feed(Uint8Array.of(1))
        await pair.advance(random())
      }
      fed += count
      fault?.(pair, id)
      await work(pair, 10)
      fed += 10
      await pair.advance(1_500)
      for (const each of ['a', 'b'] as const) pair.start(each)
      await pair.assertWhole()
    }
    const said = new Set(texts(pair).map((text) => Number(text.split(' ').at(-1))))
    const missing = Array.from({ length: fed }, (_, i) => i + 1).filter((n) => !said.has(n))
    if (missing.length > 0) t.fail(`seed ${seed}: never sent: ${missing.join()}`)
    const codes = pair.faults.map(({ error }) => error.code)
    if (codes.length > 0) t.fail(`seed ${seed}: ${codes.join()}`)
  }
})
