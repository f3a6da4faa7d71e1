// suite: quick, alone
/** `snapshot`, `restore` and `replicateGlobals` let an application keep a library in its state. */

import { randomUUID } from 'node:crypto'
import { simulatePair } from 'hotpair/testing'
import t from 'tap'
import { eventually } from '../support/timing.js'
import { collect, openPair } from './support.js'

/** Nothing in it is visible to a digest or a structured clone. */
class Log {
  #entries
  constructor(entries = []) {
    this.#entries = entries
  }
  add() {
    this.#entries.push([
      Date.now(),
      new Date(),
      Date(),
      Math.random(),
      randomUUID(),
      crypto.randomUUID(),
    ])
  }
  toJSON() {
    return { entries: this.#entries, savedAt: Date.now() }
  }
}

const app = {
  init: () => new Log(),
  process: (log) => log.add(),
  snapshot: (log) => log.toJSON(),
  restore: ({ entries }) => new Log(entries),
  replicateGlobals: true,
  deliver() {},
}
const entriesOf = (log) => log.toJSON().entries

t.test('the state survives transfers, with the values of ctx', async (t) => {
  const times = []
  const process = (log, _frame, ctx) => {
    times[ctx.frameNo - 1] = ctx.now
    log.add()
  }
  const pair = await simulatePair({ app: { ...app, process } })
  for (let round = 0; round < 3; round++) {
    for (let index = 0; index < 60; index++) pair.feed('x')
    await pair.assertWhole()
    pair.restart(pair.primary)
    await pair.assertWhole()
  }
  t.same(pair.faults, [])
  const entries = entriesOf(pair.state('a'))
  t.strictSame(entriesOf(pair.state('b')), entries)
  t.same(
    entries.map(([now]) => now),
    times,
  )
  t.equal(new Set(entries.flatMap((entry) => entry.slice(3))).size, 3 * 180, 'values are random')
})

t.test('outside a frame the globals are the real ones', async (t) => {
  t.ok(Math.abs(Date.now() - performance.timeOrigin - performance.now()) < 60_000)
  t.not(Math.random(), Math.random())
  t.not(randomUUID(), crypto.randomUUID())
  class Deadline extends Date {}
  t.ok(new Deadline() instanceof Deadline && new Date(7).constructor === Date)
})

t.test('the members compare snapshots, so hidden differences are found', async (t) => {
  const snapshot = (log) => ({ entries: entriesOf(log) })
  const pair = await simulatePair({ app: { ...app, snapshot, replicateGlobals: false } })
  for (let index = 0; index < 60; index++) pair.feed('x')
  await t.rejects(pair.assertWhole(), { operator: 'assertWhole' })
  t.match(pair.faults, [{ error: { code: 'ERR_HOTPAIR_DIVERGED' } }])
})

t.test('a failing snapshot or restore never stops the primary', async (t) => {
  for (const broken of [{ snapshot: () => null.x }, { restore: () => null.x }, { restore() {} }]) {
    const pair = await simulatePair({ app })
    const { primary } = pair
    const standby = primary === 'a' ? 'b' : 'a'
    for (const id of ['a', 'b']) pair.install(id, { app: { ...app, ...broken }, appVersion: '' })
    pair.restart(broken.snapshot ? primary : standby)
    if (broken.snapshot) {
      await pair.until(() => pair.isPaired)
      pair.restart(standby)
    }
    await pair.until(() => pair.faults.some(({ error }) => error.code === 'ERR_HOTPAIR_STATE'))
    const seq = pair.feed('x')
    await pair.until(() => pair.isAccepted(seq))
    t.same([pair.role(primary), pair.isPaired], ['primary', false])
  }
})

t.test('the trap and the state check accept such an application', async (t) => {
  let snapshots = 0
  const snapshot = (log) => ++snapshots && log.toJSON()
  const changes = { trap: 'throw', stateCheckMs: 5, digestEvery: 0 }
  const { first, second } = await openPair(t, () => ({ ...app, snapshot }), changes)
  const faults = collect(first, 'fault')
  // The second scan begins when the result of the first is known.
  for (let round = 0; round < 2; round++) {
    const before = snapshots
    await first.receive(Buffer.from('x'))
    await eventually(() => snapshots > before, 'the state is checked')
  }
  await eventually(() => second.read(entriesOf).length === 2, 'the standby has both')
  t.same([faults, first.status().problems], [[], []])
  t.strictSame(second.read(entriesOf), first.read(entriesOf))
})

t.test('an application with an unrelated snapshot method works as before', async (t) => {
  const own = { init: () => ({ n: 0 }), process: (state) => void state.n++, snapshot: () => null.x }
  const pair = await simulatePair({ app: own })
  pair.feed('x')
  pair.restart('a')
  await pair.assertWhole()
  t.same(pair.state('a'), { n: 1 })
})
