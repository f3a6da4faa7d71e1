/**
 * A standby that was stalled when its primary died may lack frames, so it waits. If it is forced,
 * it keeps everything that it holds, including unprocessed inputs (docs/PROTOCOL.md#operator-override).
 */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { faultsOf, windowMs, withApp } from './scripted.js'

interface State {
  readonly taken: number[]
}

function numberIn(data: Uint8Array): number {
  return Number.parseInt(Buffer.from(data).toString(), 10)
}

/** What was accepted, and neither processed nor sent by whoever goes on. */
async function missing(seed: number, onLoss: 'wait' | 'go') {
  const delivered = new Set<number>()
  const world = withApp<State>({
    ...{ seed, onLoss },
    app: () => ({
      init: () => ({ taken: [] }),
      process(state, { data }, context) {
        state.taken.push(numberIn(data))
        context.send(data)
      },
      deliver: ({ data }) => void delivered.add(numberIn(data)),
    }),
  })
  await world.pairUp()
  const former = world.pair.primary?.id ?? 'a'
  const successor = world.pair.member(peerOf(former))
  await world.workload.stream(100, 0.1)
  world.pair.stall(peerOf(former), 3 * windowMs)
  await world.workload.stream(3, 0.1)
  world.pair.kill(former)
  await world.run(4 * windowMs)
  const { role, server, runtime } = successor ?? {}
  const lag = server?.counts.lag ?? 0
  const waited = role === 'fenced'
  if (onLoss === 'wait') runtime?.post({ type: 'force-asked' })
  await world.run(10 * windowMs)
  const taken = new Set(world.stateOf(successor)?.taken)
  const lost = [...world.workload.accepted].filter(
    (input) => !taken.has(input) || !delivered.has(input),
  )
  return { waited, lag, role: successor?.role, lost, lagAfter: successor?.server.counts.lag }
}

for (const onLoss of ['wait', 'go'] as const) {
  t.test(`onLoss '${onLoss}': buffered inputs survive`, async (t) => {
    let held = 0
    for (let seed = 1; seed <= 12; seed += 1) {
      const { waited, lag, ...after } = await missing(seed, onLoss)
      t.ok(waited, `seed ${seed}: it waits first`)
      t.same(after, { role: 'primary', lost: [], lagAfter: 0 }, `seed ${seed}`)
      held += lag
    }
    t.ok(held > 0, 'some seeds had unprocessed frames')
  })
}

t.test('a member that was catching up continues with everything that it holds', async (t) => {
  let held = 0
  for (let seed = 1; seed <= 12; seed += 1) {
    const world = withApp<State>({
      ...{ seed, onLoss: 'go', pieceMs: 0.3 },
      app: () => ({
        init: () => ({ taken: [] }),
        process: (state, { data }) => void state.taken.push(numberIn(data)),
      }),
    })
    world.start('a')
    await world.run(3 * windowMs)
    for (let fed = 0; fed < 100; fed += 1) world.workload.feed()
    await world.run(5)
    world.start('b')
    const b = world.pair.member('b')
    const isCatchingUp = () => b?.state.role === 'loading' && b.state.phase === 'catching-up'
    while (!isCatchingUp()) {
      world.workload.feed()
      await world.run(0.1)
    }
    for (let fed = 0; fed < 5; fed += 1) world.workload.feed()
    await world.run(seed / 20)
    held += b?.server.counts.lag ?? 0
    world.pair.kill('a')
    await world.run(10 * windowMs)
    t.equal(b?.role, 'primary')
    const taken = world.stateOf(b)?.taken ?? []
    // What it knows as taken it has: the rest is taken when it is given again.
    const last = taken.at(-1) ?? 0
    const before = taken.length
    const again = world.workload.lastSeq - last
    for (let seq = last + 1; seq <= last + again; seq += 1) world.workload.feed('', seq)
    await world.run(20)
    t.strictSame(
      world.stateOf(b)?.taken,
      Array.from({ length: before + again }, (_, index) => index + 1),
      `seed ${seed}: no gap`,
    )
  }
  t.ok(held > 0, 'some seeds had unprocessed frames')
})

t.test('a member that halted at a suspect frame can be forced past it', async (t) => {
  const world = withApp<State>({
    ...{ seed: 3, onSuspect: 'halt' },
    app: (member) => ({
      init: () => ({ taken: [] }),
      process(state, { data }) {
        if (Buffer.from(data).toString().endsWith(':poison')) member.block()
        state.taken.push(numberIn(data))
      },
    }),
  })
  await world.pairUp()
  const former = world.pair.primary?.id ?? 'a'
  const successor = world.pair.member(peerOf(former))
  for (let fed = 0; fed < 10; fed += 1) world.workload.feed()
  await world.run(20)
  const poison = world.workload.feed('poison')
  for (let fed = 0; fed < 10; fed += 1) world.workload.feed()
  await world.run(20 * windowMs)
  t.match(faultsOf(world).join('\n'), 'ERR_HOTPAIR_SUSPECT')
  t.equal(successor?.role, 'fenced')
  world.pair.kill(former)
  await world.run(2 * windowMs)
  successor?.runtime.post({ type: 'force-asked' })
  await world.run(5 * windowMs)
  t.equal(successor?.role, 'primary')
  const taken = world.stateOf(successor)?.taken ?? []
  const lost = [...world.workload.accepted].filter((input) => !taken.includes(input))
  t.strictSame(lost, [poison], 'only that one is left out')
  t.match(world.eventsOf('skipped'), [{ source: 's', seq: poison }], 'and it is reported')
})

t.test('an output in flight is marked as a repeat even if it is renumbered', async (t) => {
  const begun: { readonly text: string; readonly history: string; readonly isRepeat: boolean }[] =
    []
  const world = withApp<State>({
    ...{ seed: 4, onLoss: 'go' },
    app: () => ({
      init: () => ({ taken: [] }),
      process: (_, { data }, context) => context.send(data),
      deliver: ({ data, history, isRepeat }) => {
        begun.push({ text: Buffer.from(data).toString(), history, isRepeat })
        // The first receiver never answers.
        return begun.length === 1 ? new Promise(() => {}) : Promise.resolve()
      },
    }),
  })
  await world.pairUp()
  const former = world.pair.primary?.id ?? 'a'
  world.workload.feed('order')
  await world.run(5)
  world.pair.stall(former, 3 * windowMs)
  await world.run(10)
  world.pair.kill(peerOf(former))
  await world.run(20 * windowMs)
  t.equal(world.pair.primary?.id, former, 'it continues without an operator')
  world.workload.feed('next')
  await world.run(20)
  const [first, again, next] = begun
  t.match(again, { text: first?.text, isRepeat: true })
  t.not(again?.history, first?.history, 'in a new history')
  t.match(next, { isRepeat: false })
})
