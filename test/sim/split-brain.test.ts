/**
 * Split brain in virtual time: partitioned members both become primary. When they reconnect, one
 * continues and its peer reports its orphans (docs/PROTOCOL.md, section 9).
 *
 * The test knows which member accepted each input, so the report must list exactly what is missing.
 */

import t, { type Test } from 'tap'
import type { Orphans } from '#lib/api/events.js'
import type { UntimedEvent } from '#lib/ports/runtime.js'
import type { SimMember } from '#lib/sim/member.js'
import { type MemberId, peerOf } from '#lib/util/branded.js'
import { Play, type PlayOptions, windowMs } from './play.js'

interface State {
  readonly taken: string[]
}

const ids = ['a', 'b'] as const

/** One pair, and all that was accepted by whom. */
class Split {
  readonly accepted: Record<MemberId, Set<string>> = { a: new Set(), b: new Set() }
  readonly orphans: { readonly id: MemberId; readonly orphans: Orphans }[] = []
  readonly told: UntimedEvent[] = []
  readonly play: Play<State>
  readonly #seqs = new Map<string, number>()

  constructor(seed: number, options: Pick<PlayOptions<State>, 'reunion' | 'orphanBytes'> = {}) {
    this.play = new Play<State>({
      seed,
      ...options,
      onEvent: (_, event) => this.told.push(event),
      onOrphaned: ({ id }, orphans) => this.orphans.push({ id, orphans }),
      app: () => ({
        init: () => ({ taken: [] }),
        process(state, { data, source }, ctx) {
          state.taken.push(`${source} ${Buffer.from(data)}`)
          ctx.send(data)
        },
        deliver: () => {},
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
      this.play.pair.member(id)?.server.receive({
        ...{ data, source, seq },
        answer: { resolve, reject: () => {} },
      })
    }
  }

  /** Partitions the members until both are primary, runs `meanwhile`, then reconnects them. */
  async apart(meanwhile: () => void): Promise<void> {
    const { play } = this
    for (const id of ids) play.pair.cutFrom(id)
    while (!ids.every((id) => play.pair.member(id)?.role === 'primary')) await play.run(10)
    meanwhile()
    await play.run(windowMs)
    for (const id of ids) play.pair.heal(id)
  }

  taken(member: SimMember<State> | undefined = this.play.pair.primary): readonly string[] {
    return this.play.state(member)?.taken ?? []
  }
}

function checkReport(t: Test, split: Split, what: string): void {
  const { accepted, orphans } = split
  const primaryState = new Set(split.taken())
  const missing = ids.flatMap((id) => [...accepted[id]].filter((input) => !primaryState.has(input)))
  const told = orphans.flatMap(({ orphans: { frames } }) =>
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
    const { play } = split
    await play.whole()
    for (let count = 0; count < 5; count += 1) split.feed('s', ids)
    await play.run(play.random() * 2)
    const more = play.random() < 0.5 ? 'a' : 'b'
    const few = Math.floor(play.random() * 4)
    await split.apart(() => {
      for (let count = 0; count <= few; count += 1) split.feed(more, [more])
      for (let count = 0; count < few; count += 1) split.feed(peerOf(more), [peerOf(more)])
      for (let count = 0; count < 4; count += 1) split.feed('s', ids)
    })
    await play.run(5 * windowMs)
    const what = `seed ${seed}`
    t.ok(play.pair.isPaired, `${what}: recovered`)
    t.equal(play.pair.primary?.id, more, `${what}: ${more} goes on`)
    checkReport(t, split, what)
    const [first, second] = play.pair.members
    t.strictSame(split.taken(first), split.taken(second), `${what}: both hold the same`)
    split.feed('s', ids)
    await play.run(10)
    t.ok(split.taken().at(-1)?.startsWith('s '), `${what}: the pair keeps working`)
  }
  t.end()
})

t.test("with reunion 'halt', both wait until an operator picks one", async (t) => {
  const split = new Split(7, { reunion: 'halt' })
  const { play } = split
  await play.whole()
  await split.apart(() => {
    for (const id of ids) split.feed(id, [id])
    split.feed('b', ['b'])
  })
  await play.run(5 * windowMs)
  for (const id of ids) t.equal(play.pair.member(id)?.role, 'fenced', `${id} waits`)
  t.same(split.orphans, [], 'nothing is lost as long as both are there')
  const alarms = split.told.filter((event) => event.type === 'fault')
  t.match(alarms, [{ error: { code: 'ERR_HOTPAIR_REUNION' } }, {}], 'both raise an alarm')
  const outcomes = split.told.filter((event) => event.type === 'reunion')
  t.match(outcomes, [{ outcome: 'halts' }, { outcome: 'halts' }])
  play.pair.member('a')?.runtime.post({ type: 'force-asked' })
  await play.run(5 * windowMs)
  t.ok(play.pair.isPaired, 'whole again')
  t.equal(play.pair.primary?.id, 'a', 'the one that was chosen')
  checkReport(t, split, 'halted')
  t.equal(split.orphans.length, 1, 'reported once')
})

t.test('a member that has accepted nothing always yields', async (t) => {
  const split = new Split(8, { reunion: 'halt' })
  await split.play.whole()
  await split.apart(() => split.feed('b', ['b']))
  await split.play.run(5 * windowMs)
  t.equal(split.play.pair.primary?.id, 'b')
  t.same(split.orphans, [], 'nothing is lost')
})

t.test('a member that restarted empty yields to the one that holds the work', async (t) => {
  const split = new Split(9)
  const { play } = split
  await play.whole()
  for (let count = 0; count < 20; count += 1) split.feed('s', ids)
  await play.run(20)
  const { pair } = play
  const restarted = peerOf(pair.primary?.id ?? 'a')
  for (const id of ids) pair.cutFrom(id)
  pair.kill(restarted)
  pair.start(restarted)
  while (!pair.members.every(({ role }) => role === 'primary')) await play.run(10)
  for (let count = 0; count < 3; count += 1) split.feed(restarted, [restarted])
  await play.run(windowMs)
  for (const id of ids) pair.heal(id)
  await play.run(5 * windowMs)
  t.ok(pair.isPaired, 'whole again')
  t.equal(split.taken().length, 20, 'all of the older history is there')
  checkReport(t, split, 'newborn')
  t.equal(split.orphans[0]?.orphans.frameCount, 3)
})

t.test('orphans beyond the limit are counted', async (t) => {
  const split = new Split(10, { orphanBytes: 4_096 })
  await split.play.whole()
  await split.apart(() => {
    for (let count = 0; count < 100; count += 1) split.feed('a', ['a'])
    for (let count = 0; count < 101; count += 1) split.feed('b', ['b'])
  })
  await split.play.run(5 * windowMs)
  const [told] = split.orphans
  t.equal(told?.id, 'a')
  t.equal(told?.orphans.frameCount, 100)
  const listed = told?.orphans.frames ?? []
  t.ok(listed.length > 0 && listed.length < 10, `${listed.length} are listed`)
  t.equal(listed.at(-1)?.seq, 100, 'the newest ones')
})
