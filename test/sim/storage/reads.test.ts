// suite: integration, computing
/** Strict queries with a disk, an arbiter and faults (docs/PROTOCOL.md#reads). */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { assertNothingLost, storedPair, tapLink } from '../scripted.js'
import { ids } from '../world.js'
import { slotCount } from './readers.js'

/** An idle pair with `a` as primary, and a function that queries one member. */
async function idlePair() {
  const world = await storedPair(
    { kind: 'service', isStrict: true, sync: 'always', hasArbiter: true },
    300,
  )
  const connect = (id) => world.network.connect(world.clock, 60_000, { members: [id] })
  const clients = { a: connect('a'), b: connect('b') }
  world.isFeeding = false
  await world.until(() => world.isSettled)
  await world.run(1_000)
  const query = (id, name = 'length', args = undefined) => {
    const call = { isAnswered: false }
    void clients[id]
      .query(name, args)
      .then((result) => Object.assign(call, { isAnswered: true, result }))
    return call
  }
  return { world, clients, query, length: world.stateOf().calls }
}

t.test('many queries share a confirmation, and write nothing', async (t) => {
  const { world, query, length } = await idlePair()
  const bytes = () =>
    ids.map((id) => [...world.disks[id].files.values()].map((file) => file.length))
  const before = bytes()
  for (const id of ids) {
    const sent = tapLink(world, peerOf(id))
    const calls = Array.from({ length: 500 }, () => query(id))
    t.ok(await world.until(() => calls.every(({ result }) => result === length), 200))
    const rounds = sent.filter(({ type }) => type === 'ask-index').length
    t.ok(rounds > 0 && rounds < 100, `${rounds} rounds`)
  }
  t.strictSame(bytes(), before)
})

t.test('with stalled disks, only a query that reads an unsaved change waits', async (t) => {
  const { world, clients, query, length } = await idlePair()
  // The session must be open.
  clients.a.call('unknown').catch(() => {})
  await world.run(100)
  for (const id of ids) world.failDisk(id, 'stalled', 100)
  void clients.a.call('append', 'late')
  await world.run(20)
  const calls = ids.flatMap((id) =>
    [length, length + 1].map((position) => query(id, 'slot', position % slotCount)),
  )
  await world.run(20)
  t.strictSame(
    calls.map(({ isAnswered }) => isAnswered),
    [true, false, true, false],
  )
  for (const id of ids) world.failDisk(id, undefined)
  await world.until(() => calls.every(({ isAnswered }) => isAnswered))
  t.strictSame(
    calls.map(({ result }) => result.position - length),
    [0, 1, 0, 1],
  )
})

t.test('a primary that is cut off and replaced answers no query', async (t) => {
  const { world, clients, query, length } = await idlePair()
  for (const arbiter of world.arbiters.values()) arbiter.cut('a', true)
  world.partition()
  let position = 0
  void clients.b.call('append', 'late').then((result) => {
    position = result
  })
  t.ok(await world.until(() => position === length + 1))
  const call = query('a')
  await world.run(1_000)
  t.notOk(call.isAnswered)
  for (const arbiter of world.arbiters.values()) arbiter.cut('a', false)
  world.reconnect()
  await world.until(() => call.isAnswered)
  t.equal(call.result, position)
})

t.test('a standby that confirms nothing is dropped, although no frame waits', async (t) => {
  const { world, query, length } = await idlePair()
  tapLink(world, 'a', ({ type }) => (type === 'index' ? false : undefined))
  const call = query('a')
  t.ok(await world.until(() => call.result === length, 2 * world.settings.ackTimeoutMs))
  tapLink(world, 'a')
  await assertNothingLost(t, world)
})

t.test('a closing primary answers the queries that it has taken', async (t) => {
  const { world, query, length } = await idlePair()
  world.pause('b', 20, 'block')
  const call = query('a')
  await world.run(5)
  await world.close('a')
  t.equal(call.result, length)
})
