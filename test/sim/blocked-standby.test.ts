/**
 * A standby whose link thread acknowledges gets the primary role only once its event loop has
 * answered, and its block does not set pair time back.
 */

import t from 'tap'
import { referenceSnapshot } from '#lib/sim/snapshot.js'
import { peerOf } from '#lib/util/branded.js'
import { storedPair, withApp } from './scripted.js'

/** The state has the number of inputs and the last `ctx.now`. No block counts as a hang. */
async function running(options = {}) {
  const world = withApp({
    ...{ nativeLinks: 1, hangAfterMs: 600_000, rateA: 1, rateB: 1, ...options },
    app: () => ({
      init: () => ({ count: 0, now: 0, filler: new Uint8Array(50_000) }),
      process(state, _input, { now }) {
        Object.assign(state, { count: state.count + 1, now })
      },
    }),
  })
  await world.pairUp()
  await world.run(5)
  const { primary } = world.pair
  const call = async (member = primary) => {
    let isAnswered = false
    void member.receive(Uint8Array.of(1)).then(() => {
      isAnswered = true
    })
    await world.run(10)
    return isAnswered
  }
  return { world, primary, standby: world.pair.member(peerOf(primary.id)), call }
}

const outcomesOf = (world) => world.eventsOf('switchover').map(({ outcome }) => outcome)

t.test('a closing primary keeps the state until its blocked standby resumes', async (t) => {
  const { world, primary, standby, call } = await running()
  standby.block()
  t.ok(await call())
  world.beginClose(primary.id)
  await world.run(5_000)
  t.equal(primary.role, 'primary')
  standby.unblock()
  await world.run(5)
  t.same([primary.role, standby.role, world.stateOf(standby).count], ['stopped', 'primary', 1])
})

t.test('a closing primary gives up on a hung standby after closeTimeoutMs', async (t) => {
  const { world, primary, standby } = await running()
  standby.block()
  world.beginClose(primary.id)
  await world.run(19_900)
  t.equal(primary.role, 'primary')
  await world.run(200)
  t.equal(primary.role, 'stopped')
})

t.test('with storage, it gives up after ackTimeoutMs', async (t) => {
  const world = await storedPair({ nativeLinks: 1, hangAfterMs: 600_000 }, 20)
  const [a, b] = ['a', 'b'].map((id) => world.pair.member(id))
  b.block()
  world.beginClose('a')
  await world.run(world.settings.ackTimeoutMs - 1)
  t.equal(a.role, 'primary')
  await world.run(20)
  t.equal(a.role, 'stopped')
})

t.test('a switchover to a blocked standby times out, while calls continue', async (t) => {
  const { world, primary, standby, call } = await running()
  standby.block()
  world.switchover(1_000)
  await world.run(500)
  t.ok(await call())
  await world.run(500)
  t.same([primary.role, outcomesOf(world)], ['primary', ['timeout']])
  standby.unblock()
  world.switchover(1_000)
  await world.run(20)
  t.same(
    [standby.role, outcomesOf(world), world.eventsOf('resync')],
    ['primary', ['timeout', 'done'], []],
  )
})

t.test('a probe is overdue while the standby is blocked', async (t) => {
  const { world, primary, standby } = await running()
  const { probe } = primary.server.replicator
  const watch = async () => {
    primary.act(() => probe.watch(true))
    await world.run(world.settings.ackTimeoutMs + 1)
    return probe.isOverdue
  }
  t.equal(await watch(), false)
  standby.block()
  t.equal(await watch(), true)
  standby.unblock()
  await world.run(5)
  t.equal(probe.isOverdue, false)
})

/** Makes the standby take over, and returns how far `ctx.now` is then behind its wall clock. */
async function lagAfterTakeover({ world, call }, primary, standby) {
  world.kill(primary.id)
  standby.unblock()
  await world.until(() => standby.role === 'primary')
  const wall = standby.clock.wall()
  await call(standby)
  return wall - world.stateOf(standby).now
}

t.test('a takeover after a block does not set ctx.now back', async (t) => {
  const scene = await running()
  const { world, primary, standby, call } = scene
  await call()
  standby.block()
  await call()
  await world.run(2_500)
  t.ok(Math.abs(await lagAfterTakeover(scene, primary, standby)) < 10)
})

t.test('a takeover after a slow transfer does not set ctx.now back', async (t) => {
  const snapshot = { ...referenceSnapshot, cut: (image) => referenceSnapshot.cut(image, 250) }
  const scene = await running({ snapshot, pieceMs: 5, highWaterPieces: 1, ackTimeoutMs: 500 })
  t.ok(Math.abs(await lagAfterTakeover(scene, scene.primary, scene.standby)) < 20)
})
