/**
 * Journals across an upgrade: a new version replays an old journal through `migrate`, and the
 * journal of a member that migrated its state can be replayed.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import type { PlainApp } from '#lib/api/options.js'
import { Player } from '#lib/replay/player.js'
import { replayJournals } from '#lib/replay/replay.js'
import { epochOf, instant } from '#lib/util/branded.js'
import { frameOf, history, journaled, limits, played, stepsIn } from './journaled.js'

const home = mkdtempSync(join(tmpdir(), 'hp-upgrade-'))
t.teardown(() => rmSync(home, { recursive: true }))

interface Order {
  readonly id: string
}

/** Version 1 of docs/UPGRADING.md. A timer closes the day. */
const one: PlainApp<{ orders: Order[] }> = {
  init: () => ({ orders: [] }),
  process(state, { data, timer }, ctx) {
    if (timer === undefined) state.orders.push({ id: Buffer.from(data).toString() })
    ctx.setTimer('day', 5)
    ctx.send(Buffer.from(`${timer ?? 'orders'} ${state.orders.length}`))
  },
  deliver: () => {},
}

/** Version 2: what was a list is a map, and each order has a timer more. */
const two: PlainApp<{ orders: Map<string, Order> }> = {
  init: () => ({ orders: new Map() }),
  migrate(state, fromVersion) {
    const orders: unknown = Reflect.get(Object(state), 'orders')
    if (fromVersion !== '1' || !Array.isArray(orders)) throw new Error('of no known version')
    return { orders: new Map(orders.map((order: Order) => [order.id, order])) }
  },
  process(state, { data, timer }, ctx) {
    const id = Buffer.from(data).toString()
    if (timer === undefined) {
      state.orders.set(id, { id })
      ctx.setTimer('reminder', 1_000)
    }
    ctx.setTimer('day', 5)
    ctx.send(Buffer.from(`${timer ?? 'orders'} ${state.orders.size}`))
  },
  deliver: () => {},
}

/** Inputs of these texts, and then the timer by which the day ends. */
function day({ replica, feed }: ReturnType<typeof journaled>, ...texts: readonly string[]): void {
  feed(...texts)
  const [due] = replica.timers.list().entries.filter(({ name }) => name === 'day')
  if (due === undefined) throw new Error('no day ends')
  const { name: source, setting: seq, data } = due
  const frame = frameOf(replica.frameNo + 1, '')
  replica.apply({ ...frame, stamp: due.due, kind: 'timer', source, seq, data })
  feed()
  replica.digests.whole()
}

t.test('a new version replays the journal of the former one', async (t) => {
  const member = journaled(one)
  member.replica.init(history)
  day(member, 'a', 'b')
  day(member, 'c')
  await member.journal.close()
  const [file = new Uint8Array(0)] = member.disk.files.values()
  const playerOf = (fromVersion: string | undefined) => {
    const steps = stepsIn(file)[Symbol.iterator]()
    return new Player({ app: two, limits, steps, markFrame: () => {}, fromVersion })
  }
  const player = playerOf('1')
  player.advance(Number.POSITIVE_INFINITY)
  t.equal(player.mismatch, undefined, 'its outputs match, and its states are not compared')
  t.same([...(player.stateAndTimers[0]?.orders.keys() ?? [])], ['a', 'b', 'c'])
  t.same(
    player.lastResult.outputs.map(({ data }) => Buffer.from(data).toString()),
    ['day 3'],
  )
  const first = playerOf('1')
  first.advance(3)
  const checkpoint = first.checkpoint()
  const second = playerOf('1')
  if (checkpoint !== undefined) second.resume(checkpoint)
  second.advance(Number.POSITIVE_INFINITY)
  t.equal(second.digest(), player.digest(), 'what another run has migrated is taken as it is')
  const other = playerOf('0')
  t.throws(() => other.advance(1), { code: 'ERR_HOTPAIR_MIGRATE', message: /of no known version/ })
})

t.test('a member that migrates its state records a snapshot of the result', async (t) => {
  const former = journaled(one)
  former.replica.init(history)
  day(former, 'a', 'b')
  const snapshot = former.replica.snapshot(epochOf(1), () => [])
  const member = journaled(two)
  member.replica.restore(snapshot, { history, frameNo: 3 }, instant(0), undefined, { version: '1' })
  day(member, 'c')
  await member.journal.close()
  const [file = new Uint8Array(0)] = member.disk.files.values()
  t.match(stepsIn(file)[0], { type: 'begin', state: 'image', history, frameNo: 3 })
  const player = played(two, file)
  t.equal(player.position, 2)
  t.equal(player.mismatch, undefined)
  t.same(player.stateAndTimers, [member.replica.current?.state, member.replica.timers.list()])
})

t.test('a migrated state that cannot be transferred is not recorded', async (t) => {
  const former = journaled(one)
  former.replica.init(history)
  const snapshot = former.replica.snapshot(epochOf(1), () => [])
  const app: PlainApp<unknown> = { ...one, migrate: () => ({ orders: [], look: () => {} }) }
  const member = journaled(app)
  member.replica.restore(snapshot, { history, frameNo: 0 }, instant(0), undefined, { version: '1' })
  member.feed('a')
  t.equal(member.replica.lastFaultFrame, 0)
  await member.journal.close()
  const [file = new Uint8Array(0)] = member.disk.files.values()
  t.match(stepsIn(file)[0], { type: 'begin', state: 'unknown' })
  const path = join(home, 'without.journal')
  writeFileSync(path, file)
  const message = /has no snapshot .*: the state held a value that cannot be transferred$/
  await t.rejects(replayJournals([path], ['app.js']), { code: 'ERR_HOTPAIR_JOURNAL', message })
})
