// suite: integration, alone
/**
 * A release (member a) and this build (member b) serve one service with tables. For another
 * service, put its module in `programs`, and add a test that opens a `MixedPair` with it.
 */

import { deepStrictEqual } from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import type { MemberId } from 'hotpair'
import t, { type Test } from 'tap'
import { ids, peerOf } from '../support/process-pair.js'
import { eventually } from '../support/timing.js'
import { skip } from './former.js'
import { MixedPair } from './mixed-pair.js'

/** The full suite names a further release as the argument. */
const release = process.argv[2] ?? '0.4.0'

const byId = (one, other) => (one.id < other.id ? -1 : 1)
/** The order of each index. Equal rows stay in the order of their keys. */
const orders = {
  id: byId,
  group: (one, other) => one.group - other.group,
  at: (one, other) => one.at - other.at || byId(one, other),
}

/** Calls the service through a client of each build in turn, and knows what it must hold. */
class Model {
  readonly pair: MixedPair
  readonly #clients
  readonly #entries = []
  readonly #paid = []
  #ticks = 0
  #calls = 0

  constructor(pair: MixedPair, clients) {
    this.pair = pair
    this.#clients = clients
  }

  #call(name: string, args?: unknown, options?) {
    return this.#clients[this.#calls++ % 2].call(name, args, options)
  }

  /** Adds rows, a timer and an effect. */
  async trade(t: Test, rows = 5): Promise<void> {
    const options = { idempotencyKey: `add ${this.#entries.length}` }
    this.#entries.push(...(await this.#call('add', rows, options)))
    this.#ticks += 1
    const id = this.#paid.length
    this.#paid.push([id, 1])
    t.equal(await this.#call('pay', { id }), `order ${id}`, 'an effect ends')
    const first = await this.#call('add', firstRows, { idempotencyKey: 'add 0' })
    t.ok(
      first.every(([key, { id }]) => id === this.#entries[key][1].id),
      'a key keeps its reply',
    )
  }

  /** Kills the primary while an effect runs and a timer is set. */
  async failOver(t: Test, from: MemberId): Promise<void> {
    const { processes } = this.pair
    const id = this.#paid.length
    const runners = () =>
      processes.lines('charging').flatMap((line) => (line.key === `order ${id}` ? line.id : []))
    await this.#call('hold')
    const reply = this.#call('pay', { id, stuckIn: processes.running[from].child.pid })
    await eventually(() => runners().length > 0, 'the effect runs')
    await processes.kill(from)
    t.equal(await reply, `order ${id}`, 'the call that waited is answered')
    await eventually(() => runners().length > 1, 'the effect runs again')
    t.strictSame(runners(), [from, peerOf(from)], 'the effect keeps its key')
    await this.#call('release')
    this.#paid.push([id, 1])
    this.#ticks += 1
  }

  /** `id` must be the primary, because a standby with other code forwards queries. */
  async assertHolds(t: Test, id: MemberId, { INDEXES, VERSION = '1' }): Promise<void> {
    t.equal(await this.pair.untilInSync(), id, `${id} is primary`)
    const client = await this.pair.connect(id)
    await eventually(async () => (await client.query('ticks')) >= this.#ticks, 'the timers fire')
    const entries = this.#entries.map(([key, row]) => [key, { ...row, version: Number(VERSION) }])
    const all = await client.query('all')
    // tap takes seconds to compare this many rows.
    const expected = { ticks: this.#ticks, entries, paid: this.#paid }
    t.doesNotThrow(
      () => deepStrictEqual(all, expected),
      `${id} has each row, timer and effect once`,
    )
    for (const name of INDEXES.split(',')) {
      const keys = entries
        .toSorted((one, other) => orders[name](one[1], other[1]))
        .map(([key]) => key)
      t.equal(
        String(await client.query('indexed', name)),
        String(keys),
        `${id} has the index ${name}`,
      )
    }
    await client.close()
    t.same(this.pair.disagreements, [])
  }
}

/** More than one step of an index build or a rewrite takes. */
const firstRows = 600
/** The successive deployments of the service. */
const first = { INDEXES: 'id' }
const grouped = { INDEXES: 'id,group' }
const second = { INDEXES: 'id,group,at', VERSION: '2' }
const third = { ...second, VERSION: '3' }

t.test(`${release} and this build share a service with tables`, { skip }, async (t) => {
  const pair = await MixedPair.open(t, { release, module: 'entries.js' })
  const model = new Model(pair, [await pair.connect('a', ids), await pair.connect('b', ids)])
  const untilIndexed = (name: string) =>
    pair.untilTable('entries', ({ indexes }) =>
      indexes.some((each) => each.name === name && each.isReady),
    )
  const untilRewritten = ({ VERSION }) =>
    pair.untilTable(
      'entries',
      ({ version, isRewriting, indexes }) =>
        version === Number(VERSION) && !isRewriting && indexes.every(({ isReady }) => isReady),
    )
  const emptyDisk = (id: MemberId) =>
    rmSync(join(pair.processes.diskOf(id), 'storage'), { recursive: true })
  const steps = {
    async 'the release serves'(t: Test) {
      await model.trade(t, firstRows)
      await model.assertHolds(t, 'a', first)
    },
    async 'this build takes over, fills the disk of the release and builds its index'(t: Test) {
      await model.failOver(t, 'a')
      emptyDisk('a')
      pair.start('a', { env: grouped })
      await untilIndexed('group')
      await model.trade(t)
      await model.assertHolds(t, 'b', first)
    },
    async 'the release takes over, fills the disk of this build and builds its index'(t: Test) {
      await model.failOver(t, 'b')
      emptyDisk('b')
      pair.start('b', { env: second })
      await untilIndexed('at')
      await model.trade(t)
      await model.assertHolds(t, 'a', grouped)
    },
    async 'this build rewrites the rows'(t: Test) {
      await pair.switchTo('b')
      await untilRewritten(second)
      await model.trade(t)
      await model.assertHolds(t, 'b', second)
    },
    async 'the release restarts on that rewrite, and rewrites the rows again'(t: Test) {
      await pair.deploy('a', { env: third })
      await pair.switchTo('a')
      await untilRewritten(third)
      await model.trade(t)
      await model.assertHolds(t, 'a', third)
    },
    async 'this build restarts on that rewrite'(t: Test) {
      await pair.deploy('b', { env: third })
      await pair.switchTo('b')
      await model.assertHolds(t, 'b', third)
    },
  }
  for (const [name, step] of Object.entries(steps)) if (t.passing()) await t.test(name, step)
})

t.test(`${release} follows a primary that keeps work, and takes it over`, { skip }, async (t) => {
  const pair = await MixedPair.open(t, { release, module: 'full-tables.js' })
  const client = await pair.connect('b', ids)
  await pair.switchTo('b')
  await client.call('fill')
  await pair.processes.untilStatus('b', ({ problems }) =>
    problems.some(({ message }) => message.includes('results of effects (1), timers (1)')),
  )
  t.equal(await pair.untilInSync(), 'b')
  await pair.deploy('a', { env: { TABLE_BYTES: '1000000' } })
  await pair.switchTo('a')
  const counts = () => client.query('counts')
  await eventually(async () => (await counts()).every(Boolean), 'both handlers have run')
  await client.call('empty')
  await pair.switchTo('b')
  await pair.processes.untilStatus('b', ({ problems }) =>
    problems.every(({ kind }) => kind !== 'work-kept'),
  )
  t.same([await counts(), pair.disagreements], [[1, 1], []])
})
