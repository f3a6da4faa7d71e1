/**
 * State digests: a divergence that no output shows is detected and located, and the standby
 * resynchronizes.
 */

import t from 'tap'
import type { App } from '#lib/api/options.js'
import { createMachine } from '#lib/server/machine/create.js'
import { Replica } from '#lib/server/replica/replica.js'
import type { SimMember } from '#lib/sim/member.js'
import { openReferenceOutbox } from '#lib/sim/outbox.js'
import { historyId, instant } from '#lib/util/branded.js'
import { withApp } from './scripted.js'
import { runSeed } from './seeds.js'
import type { World } from './world.js'

interface State {
  total: number
  secret: number
  readonly seen: Map<number, { readonly at: number }>
}

/** Input `n:wild` puts something of the member's own into the state, `n:throws` throws. */
function appOf(member?: SimMember<State>): App<State> {
  return {
    init: () => ({ total: 0, secret: 0, seen: new Map() }),
    process(state, frame, ctx) {
      const [number = '', kind] = Buffer.from(frame.data).toString().split(':')
      state.total += Number(number)
      state.seen.set(Number(number) % 50, { at: ctx.now })
      if (kind === 'wild') state.secret = member?.id === 'a' ? 1 : 2
      if (kind === 'tame') state.secret = 0
      if (kind === 'throws') {
        state.secret = member?.id === 'a' ? 1 : 2
        throw new Error('half way')
      }
      ctx.send(Buffer.from(`${state.total}`))
    },
    deliver: () => {},
  }
}

const reportsOf = ({ faults }) =>
  faults.map(({ id, error }) => `${id} ${error.code} ${error.message}`)

async function running(digestEvery: number, digestSliceWork?: number): Promise<World<State>> {
  const world = withApp<State>({ seed: 5, digestEvery, digestSliceWork, app: appOf })
  await world.pairUp()
  return world
}

t.test('members with equal states stay paired', async (t) => {
  const world = await running(7)
  await world.workload.stream(300)
  t.ok(world.pair.isPaired)
  t.strictSame(world.faults, [])
})

t.test(
  'a divergence is detected within digestEvery frames, and its frame is reported',
  async (t) => {
    const world = await running(10)
    await world.workload.stream(95)
    const standby = world.pair.members.find(({ role }) => role === 'standby')
    await world.workload.stream(1, 1, 'wild')
    await world.workload.stream(20)
    const [fault] = reportsOf(world)
    t.match(fault, new RegExp(`^${standby?.id} ERR_HOTPAIR_DIVERGED`))
    const [, found = 0, equal = 0] = fault?.match(/after frame (\d+).*equal after (\d+);/) ?? []
    t.ok(Number(equal) < 96 && Number(found) >= 96, `frame 96 lies between ${equal} and ${found}`)
    t.ok(Number(found) - Number(equal) <= 10, 'digestEvery frames at most')
    t.equal(world.faults.length, 1)
    await world.pairUp()
    await world.workload.stream(50)
    t.ok(world.pair.isPaired, 'the standby has resynchronized')
    t.equal(world.faults.length, 1, 'the transfer world the states equal')
  },
)

t.test('a frame that throws triggers a comparison at once', async (t) => {
  const world = await running(1_000)
  await world.workload.stream(50)
  await world.workload.stream(1, 1, 'throws')
  await world.workload.stream(5)
  const [fault] = reportsOf(world).filter((text) => text.includes('DIVERGED'))
  t.match(fault, /after frame 51 but were equal after 0;/)
})

t.test('with digestEvery 0 nothing is compared', async (t) => {
  const world = await running(0)
  await world.workload.stream(1, 1, 'wild')
  await world.workload.stream(100)
  t.strictSame(world.faults, [])
  t.ok(world.pair.isPaired)
})

t.test('a state of many slices is compared while frames change it', async (t) => {
  const world = await running(10, 8)
  await world.workload.stream(200)
  t.strictSame(world.faults, [])
  for (const { server } of world.pair.members) t.ok(server.counts.comparedAt > 150)
  await world.workload.stream(1, 1, 'wild')
  await world.workload.stream(60)
  const [, found, equal] = reportsOf(world)[0]?.match(/DIVERGED.*frame (\d+).*after (\d+);/) ?? []
  t.ok(Number(equal) <= 200 && Number(found) > 200, `frame 201 lies in ${equal} to ${found}`)
  await world.pairUp()
  t.equal(world.faults.length, 1)
})

t.test('a snapshot without a digest is verified by a pass, without further frames', async (t) => {
  const world = await running(1_000, 4)
  await world.workload.stream(60)
  const id = world.pair.primary?.id === 'a' ? 'b' : 'a'
  world.pair.kill(id)
  world.start(id)
  const restored = () => world.pair.member(id)?.server.current?.state
  while (restored() === undefined) await world.run(0.1)
  restored()?.seen.set(49, { at: 0 })
  await world.run(500)
  t.match(reportsOf(world), [/ERR_HOTPAIR_DIVERGED/])
})

// ---- the digest of a snapshot ----

function replicaOf(app: App<State>): Replica<State> {
  const limits = { outboxBytes: 20_000, sources: 4, channels: 4, timers: 4 }
  const loop = { markFrame: () => {}, announceBlock: () => () => {} }
  const events = { fault: () => {}, skipped: () => {} }
  const replica = new Replica(createMachine(app), openReferenceOutbox(20_000), limits, loop, events)
  replica.init(historyId('1'.padStart(32, '0')))
  return replica
}

const data = Buffer.from('1:')
const frame = { frameNo: 1, stamp: 5, kind: 'input', source: 's', seq: 1, data } as const

t.test('a snapshot that does not restore the original state is rejected', (t) => {
  const from = replicaOf(appOf())
  from.apply(frame)
  const image = from.snapshot(101 as never, () => [])
  const at = Buffer.from(image).indexOf('total') + 'total'.length + 1
  const damaged = Buffer.from(image)
  damaged[at] = 4
  const into = replicaOf(appOf())
  const expected = { history: from.history, frameNo: 1 }
  const before = into.digests.whole()
  t.throws(() => into.restore(damaged, expected, instant(1)), {
    code: 'ERR_HOTPAIR_LOAD',
    message: /state digest mismatch/,
  })
  t.equal(into.digests.whole(), before)
  into.restore(image, expected, instant(1))
  t.equal(into.digests.whole(), from.digests.whole())
  t.end()
})

t.test('a state that a transfer would alter is not sent', (t) => {
  class Account {
    readonly at = 1
  }
  const replica = replicaOf({
    ...appOf(),
    process: (state) => void state.seen.set(1, new Account()),
  })
  replica.apply(frame)
  t.throws(() => replica.snapshot(101 as never, () => []), {
    code: 'ERR_HOTPAIR_STATE',
    message: /the state holds an instance of the class Account/,
  })
  t.end()
})

t.test('a seed finds a digest that depends on how V8 stores a number', async (t) => {
  const { violations } = await runSeed('plain', 2, 'digest-over-serialized-bytes')
  t.match(violations[0], { promise: 'S5', text: /ERR_HOTPAIR_DIVERGED/ })
})
