/**
 * An arbiter that has lost its record, such as a witness whose disk was not mounted. A healthy pair
 * restores it. If a member fails first, no claim is granted, no state is lost, and an operator
 * recovers with `force` (docs/PROTOCOL.md#restoring-a-lost-record).
 */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { windowMs, withApp } from './scripted.js'
import type { World } from './world.js'

interface State {
  readonly taken: number[]
}

/** A whole pair that has worked, and whose arbiter has then lost its record. */
async function setUp(hasFolder = false) {
  const world = withApp<State>({
    ...{ seed: 5, hasFolder, hasArbiter: true, arbiterMs: 0.1, arbiterTimeoutMs: 100 },
    app: () => ({
      init: () => ({ taken: [] }),
      process: (state, { data }) =>
        void state.taken.push(Number.parseInt(Buffer.from(data).toString(), 10)),
    }),
  })
  await world.pairUp()
  await work(world)
  world.arbiter.forget()
  const { primary } = world.pair
  if (primary === undefined) throw new Error('there is no primary')
  return { world, former: primary.id }
}

async function work(world: World<State>): Promise<void> {
  await world.workload.stream(50, 0.5)
  await world.run(20)
}

/** Inputs that were accepted but are missing from the primary's state. */
function lost(world: World<State>): readonly number[] {
  const taken = new Set(world.stateOf()?.taken)
  return [...world.workload.accepted].filter((input) => !taken.has(input))
}

for (const victim of ['a', 'b'] as const) {
  t.test(
    `a healthy pair restores the record, and then survives the death of ${victim}`,
    async (t) => {
      const { world } = await setUp()
      await work(world)
      await world.run(2 * windowMs)
      t.ok(world.pair.isPaired)
      world.pair.kill(victim)
      await world.run(2 * windowMs)
      await work(world)
      t.equal(world.workload.accepted.size, 150)
      t.strictSame(lost(world), [])
    },
  )
}

t.test('the standby of a dead primary waits until it is forced', async (t) => {
  const { world, former } = await setUp()
  const successor = peerOf(former)
  world.pair.kill(former)
  await world.run(10 * windowMs)
  t.equal(world.pair.member(successor)?.role, 'standby')
  world.force(successor)
  await world.run(2 * windowMs)
  t.equal(world.pair.primary?.id, successor)
  await world.pairUp()
  await work(world)
  t.ok(world.pair.isPaired, 'and pairs again, by the record that it has written')
  t.strictSame(lost(world), [])
})

t.test('a primary whose standby is dead sends nothing, and is forced', async (t) => {
  const { world, former } = await setUp()
  world.pair.kill(peerOf(former))
  await world.run(10 * windowMs)
  world.start(peerOf(former))
  await world.run(10 * windowMs)
  t.notOk(world.pair.isPaired, 'a returning member is not admitted')
  t.equal(world.pair.member(former)?.mode, 'paired')
  world.force(former)
  await world.run(2 * windowMs)
  t.equal(world.pair.primary?.id, former)
  await world.pairUp()
  await work(world)
  t.ok(world.pair.isPaired)
  t.strictSame(lost(world), [])
})

t.test('a restarted member trusts its own folder', async (t) => {
  const { world, former } = await setUp(true)
  const other = peerOf(former)
  world.partition()
  world.pair.kill(former)
  await world.run(windowMs)
  world.start(former)
  await world.run(20 * windowMs)
  t.equal(world.pair.member(former)?.role, 'starting', 'the peer may hold the state')
  world.reconnect()
  await world.run(10 * windowMs)
  t.equal(world.pair.primary, undefined, 'and cannot get a claim granted either')
  world.force(other)
  await world.run(20 * windowMs)
  t.equal(world.pair.primary?.id, other)
  t.ok(world.pair.isPaired)
  t.strictSame(lost(world), [])
})
