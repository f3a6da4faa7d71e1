/**
 * State digests: a divergence that no output shows is detected and located, and the standby
 * resynchronizes.
 */

import t from 'tap'
import type { App } from '#lib/api/options.js'
import { Replica } from '#lib/server/replica/replica.js'
import type { SimMember } from '#lib/sim/member.js'
import { openReferenceOutbox } from '#lib/sim/outbox.js'
import { historyId, instant } from '#lib/util/branded.js'
import { Play } from './play.js'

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

async function played(digestEvery: number): Promise<Play<State>> {
  const play = new Play<State>({ seed: 5, digestEvery, app: appOf })
  await play.whole()
  return play
}

async function feed(play: Play<State>, count: number, kind = ''): Promise<void> {
  for (let fed = 0; fed < count; fed += 1) {
    play.feed(kind)
    await play.run(1)
  }
}

t.test('members with equal states stay paired', async (t) => {
  const play = await played(7)
  await feed(play, 300)
  t.ok(play.pair.isPaired)
  t.strictSame(play.faults, [])
})

t.test(
  'a divergence is detected within digestEvery frames, and its frame is reported',
  async (t) => {
    const play = await played(10)
    await feed(play, 95)
    const standby = play.pair.members.find(({ role }) => role === 'standby')
    await feed(play, 1, 'wild')
    await feed(play, 20)
    const [fault] = play.faults
    t.match(fault, new RegExp(`^${standby?.id} ERR_HOTPAIR_DIVERGED`))
    const [, found = 0, equal = 0] = fault?.match(/after frame (\d+).*equal after (\d+);/) ?? []
    t.ok(Number(equal) < 96 && Number(found) >= 96, `frame 96 lies between ${equal} and ${found}`)
    t.ok(Number(found) - Number(equal) <= 10, 'digestEvery frames at most')
    t.equal(play.faults.length, 1)
    await play.whole()
    await feed(play, 50)
    t.ok(play.pair.isPaired, 'the standby has resynchronized')
    t.equal(play.faults.length, 1, 'the transfer made the states equal')
  },
)

t.test('a frame that throws triggers a comparison at once', async (t) => {
  const play = await played(1_000)
  await feed(play, 50)
  await feed(play, 1, 'throws')
  await feed(play, 5)
  const [fault] = play.faults.filter((text) => text.includes('DIVERGED'))
  t.match(fault, /after frame 51 but were equal after 0;/)
})

t.test('with digestEvery 0 nothing is compared', async (t) => {
  const play = await played(0)
  await feed(play, 1, 'wild')
  await feed(play, 100)
  t.strictSame(play.faults, [])
  t.ok(play.pair.isPaired)
})

t.test('a state of many slices is compared while frames change it', async (t) => {
  const play = new Play<State>({ seed: 5, digestEvery: 10, digestSliceWork: 8, app: appOf })
  await play.whole()
  await feed(play, 200)
  t.strictSame(play.faults, [])
  for (const { server } of play.pair.members) t.ok(server.counts.comparedAt > 150)
  await feed(play, 1, 'wild')
  await feed(play, 60)
  const [, found, equal] = play.faults[0]?.match(/DIVERGED.*frame (\d+).*after (\d+);/) ?? []
  t.ok(Number(equal) <= 200 && Number(found) > 200, `frame 201 lies in ${equal} to ${found}`)
  await play.whole()
  t.equal(play.faults.length, 1)
})

t.test('a snapshot without a digest is verified by a pass, without further frames', async (t) => {
  const play = new Play<State>({ seed: 5, digestEvery: 1_000, digestSliceWork: 4, app: appOf })
  await play.whole()
  await feed(play, 60)
  const id = play.pair.primary?.id === 'a' ? 'b' : 'a'
  play.pair.kill(id)
  play.pair.start(id)
  const restored = () => play.pair.member(id)?.server.current?.state
  while (restored() === undefined) await play.run(0.1)
  restored()?.seen.set(49, { at: 0 })
  await play.run(500)
  t.match(play.faults, [/ERR_HOTPAIR_DIVERGED/])
})

// ---- the digest of a snapshot ----

function replicaOf(app: App<State>): Replica<State> {
  const limits = { outboxBytes: 20_000, sources: 4, channels: 4, timers: 4 }
  const loop = { markFrame: () => {}, announceBlock: () => () => {} }
  const events = { fault: () => {}, skipped: () => {} }
  const replica = new Replica(app, openReferenceOutbox(20_000), limits, loop, events)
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
