/**
 * Split brain in virtual time: partitioned members both become primary. When they reconnect, one
 * continues and its peer reports its orphans (docs/PROTOCOL.md#split-brain).
 *
 * The test knows which member accepted each input, so the report must list exactly what is missing.
 */

import t, { type Test } from 'tap'
import type { SimMember } from '#lib/sim/member.js'
import { type MemberId, peerOf } from '#lib/util/branded.js'
import { windowMs, withApp } from './scripted.js'
import { ids, type World, type WorldOptions } from './world.js'

interface State {
  readonly taken: string[]
}

/** One pair, and all that was accepted by whom. */
class Split {
  readonly accepted: Record<MemberId, Set<string>> = { a: new Set(), b: new Set() }
  readonly world: World<State>
  readonly #seqs = new Map<string, number>()

  constructor(seed: number, options: WorldOptions<State> = {}) {
    this.world = withApp<State>({
      seed,
      ...options,
      app: () => ({
        init: () => ({ taken: [] }),
        process(state, { data, source }, ctx) {
          state.taken.push(`${source} ${Buffer.from(data)}`)
          ctx.send(data)
        },
      }),
    })
  }

  /** Gives the next input of `source` to `doors`; once it is accepted its bytes change. */
  feed(source: string, doors: readonly MemberId[]): void {
    const seq = (this.#seqs.get(source) ?? 0) + 1
    this.#seqs.set(source, seq)
    for (const id of doors) {
      const data = Buffer.from(String(seq))
      const resolve = () => {
        this.accepted[id].add(`${source} ${seq}`)
        data.fill(0x2d)
      }
      this.world.pair.member(id)?.server.receive({
        ...{ data, source, seq },
        answer: { resolve, reject: () => {} },
      })
    }
  }

  /** Partitions the members until both are primary, runs `meanwhile`, then reconnects them. */
  async apart(meanwhile: () => void): Promise<void> {
    const { world } = this
    world.partition()
    while (!ids.every((id) => world.pair.member(id)?.role === 'primary')) await world.run(10)
    meanwhile()
    await world.run(windowMs)
    world.reconnect()
  }

  taken(member: SimMember<State> | undefined = this.world.pair.primary): readonly string[] {
    return this.world.stateOf(member)?.taken ?? []
  }
}

function checkReport(t: Test, split: Split, what: string): void {
  const { accepted, world } = split
  const primaryState = new Set(split.taken())
  const missing = ids.flatMap((id) => [...accepted[id]].filter((input) => !primaryState.has(input)))
  const told = world.orphans.flatMap(({ frames }) =>
    frames
      .filter(({ isTaken }) => !isTaken)
      .map(({ source, data }) => `${source} ${Buffer.from(data)}`),
  )
  t.strictSame(new Set(told), new Set(missing), `${what}: exactly the missing inputs are reported`)
  t.equal(told.length, new Set(told).size, `${what}: once`)
}

t.test('the member with more work continues, and its peer reports the orphans', async (t) => {
  for (let seed = 1; seed <= 60; seed += 1) {
    const split = new Split(seed)
    const { world } = split
    await world.pairUp()
    for (let count = 0; count < 5; count += 1) split.feed('s', ids)
    await world.run(world.random() * 2)
    const more = world.random() < 0.5 ? 'a' : 'b'
    const few = Math.floor(world.random() * 4)
    await split.apart(() => {
      for (let count = 0; count <= few; count += 1) split.feed(more, [more])
      for (let count = 0; count < few; count += 1) split.feed(peerOf(more), [peerOf(more)])
      for (let count = 0; count < 4; count += 1) split.feed('s', ids)
    })
    await world.run(5 * windowMs)
    const what = `seed ${seed}`
    t.ok(world.pair.isPaired, `${what}: recovered`)
    t.equal(world.pair.primary?.id, more, `${what}: ${more} goes on`)
    checkReport(t, split, what)
    const [first, second] = world.pair.members
    t.strictSame(split.taken(first), split.taken(second), `${what}: both hold the same`)
    split.feed('s', ids)
    await world.run(10)
    t.ok(split.taken().at(-1)?.startsWith('s '), `${what}: the pair keeps working`)
  }
  t.end()
})

t.test("with reunion 'halt', both wait until an operator picks one", async (t) => {
  const split = new Split(7, { reunion: 'halt' })
  const { world } = split
  await world.pairUp()
  await split.apart(() => {
    for (const id of ids) split.feed(id, [id])
    split.feed('b', ['b'])
  })
  await world.run(5 * windowMs)
  for (const id of ids) t.equal(world.pair.member(id)?.role, 'fenced', `${id} waits`)
  t.same(split.world.orphans, [], 'nothing is lost as long as both are there')
  const alarms = world.eventsOf('fault')
  t.match(alarms, [{ error: { code: 'ERR_HOTPAIR_REUNION' } }, {}], 'both raise an alarm')
  const outcomes = world.eventsOf('reunion')
  t.match(outcomes, [{ outcome: 'halts' }, { outcome: 'halts' }])
  world.pair.member('a')?.runtime.post({ type: 'force-asked' })
  await world.run(5 * windowMs)
  t.ok(world.pair.isPaired, 'whole again')
  t.equal(world.pair.primary?.id, 'a', 'the one that was chosen')
  checkReport(t, split, 'halted')
  t.equal(split.world.orphans.length, 1, 'reported once')
})

t.test('a member that has accepted nothing always yields', async (t) => {
  const split = new Split(8, { reunion: 'halt' })
  await split.world.pairUp()
  await split.apart(() => split.feed('b', ['b']))
  await split.world.run(5 * windowMs)
  t.equal(split.world.pair.primary?.id, 'b')
  t.same(split.world.orphans, [], 'nothing is lost')
})

t.test('a member that restarted empty yields to the one that holds the work', async (t) => {
  const split = new Split(9)
  const { world } = split
  await world.pairUp()
  for (let count = 0; count < 20; count += 1) split.feed('s', ids)
  await world.run(20)
  const { pair } = world
  const restarted = peerOf(pair.primary?.id ?? 'a')
  world.partition()
  pair.kill(restarted)
  pair.start(restarted)
  while (!pair.members.every(({ role }) => role === 'primary')) await world.run(10)
  for (let count = 0; count < 3; count += 1) split.feed(restarted, [restarted])
  await world.run(windowMs)
  world.reconnect()
  await world.run(5 * windowMs)
  t.ok(pair.isPaired, 'whole again')
  t.equal(split.taken().length, 20, 'all of the older history is there')
  checkReport(t, split, 'newborn')
  t.equal(split.world.orphans[0]?.frameCount, 3)
})

t.test('orphans beyond the limit are counted', async (t) => {
  const split = new Split(10, { limits: { orphanBytes: 4_096 } })
  await split.world.pairUp()
  await split.apart(() => {
    for (let count = 0; count < 100; count += 1) split.feed('a', ['a'])
    for (let count = 0; count < 101; count += 1) split.feed('b', ['b'])
  })
  await split.world.run(5 * windowMs)
  const [told] = split.world.orphans
  t.equal(told?.id, 'a')
  t.equal(told?.frameCount, 100)
  const listed = told?.frames ?? []
  t.ok(listed.length > 0 && listed.length < 10, `${listed.length} are listed`)
  t.equal(listed.at(-1)?.seq, 100, 'the newest ones')
})
