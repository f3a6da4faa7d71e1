// suite: integration, computing
/** The rules of a deployment (docs/UPGRADING.md), one scenario each. */

import t from 'tap'
import { Flags } from '#lib/storage/flags.js'
import { storedPair } from '../scripted.js'
import { ids } from '../world.js'

const differs = 'ERR_HOTPAIR_RESULTS_DIFFER'
const deployed = { kind: 'service', sync: 'always', hasArbiter: true, deploys: true, paceMs: 30 }

const running = (settings) => storedPair({ ...deployed, ...settings }, 300)

async function restart(world, id, release, overrides = {}) {
  await world.close(id)
  world.install(id, release)
  world.overrides[id] = overrides
  world.start(id)
  await world.run(700)
}

const faultsOf = (world, code) => world.faults.filter(({ error }) => error.code === code)

async function assertOneHistory(t, world) {
  await world.finish()
  t.same([world.findings.violations, world.judge.newHistories], [[], 0])
}

for (const release of ['refactored', 'renamed', 'migrated']) {
  t.test(`a ${release} service with the same answers is in sync, and takes over`, async (t) => {
    const world = await running()
    await restart(world, 'b', release)
    t.ok(world.pair.isPaired)
    t.ok(world.pair.member('b').server.standby.verification.compared.alike > 0)
    world.kill('a')
    t.ok(await world.until(() => world.pair.primary?.id === 'b'))
    world.start('a')
    await assertOneHistory(t, world)
    t.same(faultsOf(world, differs), [])
  })
}

t.test('a standby that answers differently says where, and waits without copying', async (t) => {
  const world = await running()
  await restart(world, 'b', 'fee-always')
  const { snapshotsSent } = world
  await world.run(2_000)
  t.match(faultsOf(world, differs), [{ id: 'b', error: { message: /command "append"/ } }])
  t.equal(faultsOf(world, differs).length, 1)
  t.same([world.pair.member('b').role, world.snapshotsSent], ['loading', snapshotsSent])
  world.pair.primary.switchover(2_000)
  t.ok(await world.until(() => world.pair.primary?.id === 'b'), 'a switchover copies the state')
  await restart(world, 'a', 'fee-always')
  await assertOneHistory(t, world)
})

t.test('a listener can cancel a switchover whose transfer fails at once', async (t) => {
  const world = await running()
  await restart(world, 'b', 'fee-always')
  const { primary } = world.pair
  const { state } = primary.server.current.state
  world.on('fault', () => {
    delete state.uncopyable
    primary.cancelSwitchover()
  })
  state.uncopyable = () => {}
  primary.switchover(500)
  await world.run(1_000)
  const outcomes = world.events
    .filter(({ type }) => type === 'switchover')
    .map(({ outcome }) => outcome)
  t.same([outcomes, world.pair.primary.id], [['cancelled'], 'a'])
  t.same(world.findings.violations, [])
})

t.test('a closing primary hands over to other code, and back', async (t) => {
  const world = await running()
  await restart(world, 'b', 'fee-migrated')
  await restart(world, 'a', 'first')
  t.equal(world.pair.primary.id, 'b')
  await restart(world, 'b', 'first')
  t.equal(world.pair.primary.id, 'a')
  await assertOneHistory(t, world)
})

t.test('a primary that hands over to other code never logs its frames as unmatched', async (t) => {
  const world = await running()
  await restart(world, 'b', 'refactored')
  world.isFeeding = false
  await world.run(200)
  const writes = t.capture(Flags.prototype, 'onWritten', Flags.prototype.onWritten)
  world.pair.primary.switchover(2_000)
  await world.run(500)
  t.equal(world.pair.primary.id, 'b')
  t.same([...new Set(writes().map(({ args }) => args[0].isUnmatched))], [false])
})

for (const release of ['fee-always', 'fee-migrated']) {
  t.test(`a member that closes after a difference leaves a snapshot: ${release}`, async (t) => {
    const world = await running({ paceMs: 2 })
    await restart(world, 'b', release)
    await restart(world, 'b', 'first')
    await restart(world, 'b', release)
    await restart(world, 'a', release)
    const isOfReplay = ({ error }) => /replay|cannot be used/.test(error.message)
    t.same(world.faults.filter(isOfReplay), [])
    await assertOneHistory(t, world)
  })
}

for (const hasArbiter of [false, true]) {
  t.test(`a crash does not promote a standby that differs (arbiter: ${hasArbiter})`, async (t) => {
    const world = await running({ hasArbiter })
    await restart(world, 'b', 'fee-always')
    world.kill('a')
    await world.run(2_000)
    t.equal(world.pair.primary, undefined)
    world.start('a')
    t.ok(await world.until(() => world.pair.primary?.id === 'a'), 'the former code continues')
    await restart(world, 'a', 'fee-always')
    await assertOneHistory(t, world)
  })
}

t.test('nor does it once the crashed primary has the new code too', async (t) => {
  const world = await running()
  await world.close('b')
  world.install('b', 'fee-always')
  // The difference comes while `b` catches up, so `a` answers that call alone, and `b` has it.
  world.isFeeding = false
  await world.run(1_000)
  world.start('b')
  await world.until(() => world.pair.member('b').role === 'loading', 1_000, 0.1)
  world.disks.b.fault = 'stalled'
  await world.until(() => world.pair.member('b').state.phase === 'catching-up')
  world.isFeeding = true
  const { count } = world.stateOf(world.pair.primary)
  while (world.stateOf(world.pair.primary).count === count) await world.run(0.1)
  world.isFeeding = false
  await world.run(20)
  t.equal(faultsOf(world, differs).length, 1)
  world.kill('a')
  world.disks.b.fault = undefined
  world.install('a', 'fee-always')
  world.start('a')
  await world.run(2_000)
  t.equal(world.pair.primary, undefined)
  await restart(world, 'a', 'first')
  t.ok(await world.until(() => world.pair.isPaired))
  await restart(world, 'a', 'fee-always')
  await assertOneHistory(t, world)
})

for (const stop of ['kill', 'close']) {
  t.test(`frames that a standby matched before it differed count after a ${stop}`, async (t) => {
    const world = await running({ sync: 'interval', hasArbiter: false })
    await world.close('b')
    world.install('b', 'fee-rarely')
    // No call may differ before the pairing.
    world.workload.isIdle = true
    world.start('b')
    t.ok(await world.until(() => world.pair.isPaired))
    world.workload.isIdle = false
    world.failDisk('a', 'full', 5_000)
    await world.until(() => faultsOf(world, differs).length > 0)
    const { matched } = world.pair.member('b').server.standby.verification
    world.kill('a')
    await world.run(200)
    await world[stop]('b')
    world.start('b')
    await world.run(500)
    t.equal(world.pair.member('b').state.stored.frames, matched)
  })
}

t.test("with 'always', a differing member that wins contradicts no answer", async (t) => {
  const world = await running({ hasArbiter: false })
  await world.close('b')
  world.install('b', 'fee-rarely')
  const callsOf = (id) => world.pair.member(id).server.current.state.state.calls
  await world.until(() => callsOf('a') % 23 === 1, 5_000, 0.1)
  world.workload.isIdle = true
  t.ok(await world.pairUp())
  world.workload.isIdle = false
  await world.until(() => callsOf('a') % 23 === 20, 5_000, 0.1)
  world.failDisk('a', 'stalled')
  t.ok(await world.until(() => faultsOf(world, differs).length > 0, 1_000, 0.1))
  world.alarms.start()
  world.cutPower('a')
  world.failDisk('a', undefined)
  await world.close('b')
  world.start(...ids)
  t.ok(await world.until(() => world.pair.primary?.id === 'b'))
  t.equal(faultsOf(world, 'ERR_HOTPAIR_DIVERGED').length, 1)
  await restart(world, 'a', 'fee-rarely')
  await world.finish()
  t.same([world.findings.violations, world.judge.lostInputs], [[], 0])
})

async function crashedAndChanged() {
  const world = await running()
  for (const id of ids) world.cutPower(id)
  for (const id of ids) world.install(id, 'fee-always')
  world.start(...ids)
  await world.run(1_500)
  return world
}

t.test('a replay that differs stops, and the former code recovers everything', async (t) => {
  const world = await crashedAndChanged()
  t.equal(world.pair.primary, undefined)
  t.match(faultsOf(world, differs)[0].error.message, /command "append".*former code/)
  await world.close(...ids)
  for (const id of ids) world.install(id, 'first')
  world.start(...ids)
  await assertOneHistory(t, world)
})

t.test('an operator can accept such a replay, under a new history', async (t) => {
  const world = await crashedAndChanged()
  // The replay changes results that were answered.
  world.findings.makeVoid('S2')
  world.force('a')
  t.ok(await world.until(() => world.pair.isPaired))
  t.equal(world.judge.newHistories, 1)
  t.equal(faultsOf(world, 'ERR_HOTPAIR_STORAGE_LOSS').length, 1)
})

t.test('members with different settings use the safer values until both match', async (t) => {
  const world = await running()
  const next = { heartbeatMs: 10, windowMs: 60, inFlight: 32, timers: 5_000 }
  const agreed = () => world.pair.members.map(({ server }) => server.agreement)
  await restart(world, 'b', 'first', next)
  const safer = { heartbeatMs: 10, windowMs: 100, inFlight: 8 }
  t.ok(world.pair.isPaired)
  t.match(agreed(), [safer, safer])
  await restart(world, 'a', 'first', next)
  t.match(agreed(), [next, next])
  for (const id of ids) world.cutPower(id)
  world.start(...ids)
  await assertOneHistory(t, world)
})

t.test('an application without migrate pairs across versions of Node.js', async (t) => {
  const world = await running({ kind: 'plain' })
  await restart(world, 'b', 'first', { node: '24' })
  t.ok(world.pair.isPaired)
  t.equal(world.pair.member('b').server.versions.policy.mode, 'results-before-ack')
  await restart(world, 'a', 'first', { node: '24' })
  await assertOneHistory(t, world)
})

for (const hasArbiter of [false, true]) {
  t.test(`a witness is ${hasArbiter ? 'moved' : 'added'} by one restart`, async (t) => {
    const world = await running({ hasArbiter })
    await restart(world, 'b', 'first', { arbiter: 'witness 2' })
    t.ok(world.pair.isPaired)
    t.equal(world.pair.primary.arbiter, 'witness 2')
    for (const id of ids) world.arbiter?.cut(id, true)
    world.partition()
    await world.run(1_000)
    t.equal(world.pair.members.filter(({ mode }) => mode === 'solo').length, 1, 'no split brain')
    world.reconnect()
    await world.until(() => world.pair.isPaired)
    await restart(world, 'a', 'first', { arbiter: 'witness 2' })
    await assertOneHistory(t, world)
  })
}
