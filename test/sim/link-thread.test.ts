// suite: integration, computing
/**
 * A standby's link thread acknowledges while its event loop is blocked, and whatever happens next
 * loses nothing that it has acknowledged (docs/PROTOCOL.md#the-native-link).
 */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { messageType } from '#lib/wire/message.js'
import { assertNothingLost, storedPair, windowMs, withApp } from './scripted.js'
import { threadCanaries } from './swarm/thread-canaries.js'

/** A pair whose state lists its inputs. Only the primary is given them. */
async function running({ onFrame = (..._) => {}, ...options } = {}) {
  const world = withApp<number[]>({
    ...{ nativeLinks: 1, ...options },
    app: (member) => ({
      init: () => [],
      process(taken, { data }, context) {
        taken.push(Number.parseInt(`${Buffer.from(data)}`, 10))
        context.send(data)
        onFrame(member, taken.at(-1), context)
      },
    }),
  })
  await world.pairUp()
  await world.run(5)
  const { primary } = world.pair
  const standby = world.pair.member(peerOf(primary.id))
  const accepted: number[] = []
  let last = 0
  /** Makes one call at a time for `ms`, and resolves with the number of answers. */
  const call = async (ms: number, bytes = 0) => {
    const [before, end] = [accepted.length, world.clock.now() + ms]
    for (; world.clock.now() < end; await world.run(0.25)) {
      if (accepted.length < last) continue
      const seq = ++last
      const answer = primary.receive(Buffer.from(`${seq}`.padEnd(bytes)), 's', seq)
      answer.then(() => accepted.push(seq)).catch(() => {})
    }
    return accepted.length - before
  }
  const lost = () => accepted.filter((seq) => !world.stateOf(standby).includes(seq))
  return { world, primary, standby, call, lost }
}

/** The standby is blocked, and its thread holds more frames than one read takes. */
async function blocked(options = {}) {
  const scene = await running(options)
  scene.standby.block()
  return { ...scene, answers: await scene.call(2 * windowMs) }
}

t.test('calls go on beside a blocked standby, for longer than ackTimeoutMs', async (t) => {
  const { world, standby, answers, lost } = await blocked()
  t.ok(answers > 200)
  t.equal(lost().length, answers)
  standby.unblock()
  await world.run(10)
  t.same([lost(), world.pair.isPaired, world.eventsOf('resync')], [[], true, []])
})

t.test('calls wait for a stopped standby, and for a blocked one beside 0.3.0', async (t) => {
  const stopped = await running()
  stopped.standby.block()
  stopped.standby.stop()
  t.equal(await stopped.call(20), 0)
  stopped.standby.wake()
  t.ok((await stopped.call(20)) > 0)
  for (const native of ['a', 'b']) {
    const { standby, call } = await running({ hasNativeLink: (id) => id === native })
    standby.block()
    t.equal(await call(20), 0)
  }
})

for (const [limit, value, bytes, expected] of [
  ['lagFrames', 40, 0, 20],
  ['unacknowledgedBytes', 65_536, 6_000, 10],
]) {
  t.test(`the thread stops at ${limit}, until the event loop resumes`, async (t) => {
    const { world, standby, call } = await running({ [limit]: value })
    standby.block()
    t.equal(await call(50, bytes), expected)
    standby.unblock()
    t.ok((await call(50, bytes)) > expected)
    t.same(world.eventsOf('resync'), [])
  })
}

t.test('a hung standby is dropped although its thread acknowledges', async (t) => {
  const { world, primary, standby, call } = await blocked({ hangAfterMs: 150 })
  await call(2 * windowMs)
  t.equal(primary.mode, 'solo')
  standby.unblock()
  t.ok(await world.pairUp())
})

/** What happens during the block, and the role that the standby has afterwards. */
const endings = {
  'the primary dies': ['primary', ({ world, primary }) => world.kill(primary.id)],
  'the primary closes': ['primary', ({ world, primary }) => world.beginClose(primary.id)],
  'the primary hands over': ['primary', ({ world }) => world.switchover(1_000)],
  'the link breaks': ['standby', ({ world }) => world.pair.breakLink()],
  'the standby replaces the link': [
    'standby',
    ({ standby }) => standby.act(() => standby.server.peer.link.close('replaced')),
  ],
}

for (const [what, [role, happen]] of Object.entries(endings)) {
  t.test(`nothing is lost if ${what} while the standby is blocked`, async (t) => {
    for (let seed = 1; seed <= 3; seed += 1) {
      const scene = await blocked({ seed, hasArbiter: seed === 2 })
      const { world, standby, lost } = scene
      happen(scene)
      await world.run(10)
      standby.unblock()
      await world.run(windowMs)
      t.same([standby.role, lost(), world.eventsOf('resync')], [role, [], []], `seed ${seed}`)
    }
  })
}

t.test('a takeover keeps the frames that were acknowledged after a malformed packet', async (t) => {
  for (const seed of [1, 2, 3]) {
    const { world, primary, standby, call, lost } = await running({ seed })
    standby.block()
    primary.server.peer.link.write(Uint8Array.of(1, 0, 0, 0, messageType.digest))
    t.ok((await call(20)) > 0)
    world.kill(primary.id)
    await world.run(10)
    standby.unblock()
    await world.run(windowMs)
    t.same([standby.role, lost()], ['primary', []], `seed ${seed}`)
  }
})

t.test('a standby that is forced after a stall has what its thread acknowledged', async (t) => {
  const { world, primary, standby, lost } = await blocked()
  world.pair.stall(standby.id, 3 * windowMs)
  world.kill(primary.id)
  standby.unblock()
  await world.run(5 * windowMs)
  t.equal(standby.role, 'fenced')
  world.force(standby.id)
  await world.run(5 * windowMs)
  t.same([standby.role, lost()], ['primary', []])
})

t.test('a standby that halts has processed every frame before the suspect one', async (t) => {
  const { world, primary, standby, lost } = await blocked({
    onSuspect: 'halt',
    onFrame: (member, seq) => seq === 200 && member.block(),
  })
  await world.run(5 * windowMs)
  standby.unblock()
  await world.run(windowMs)
  t.same([standby.role, world.stateOf(standby).length], ['fenced', 199])
  world.kill(primary.id)
  await world.run(2 * windowMs)
  world.force(standby.id)
  await world.run(5 * windowMs)
  t.same([standby.role, lost()], ['primary', []])
})

for (const role of ['standby', 'primary']) {
  t.test(`a backlog whose outputs exceed the outbox leaves a member ${role}`, async (t) => {
    const output = new Uint8Array(200_000)
    const { world, standby, call, lost } = await running({
      onFrame: (_member, _seq, context) => context.send(output),
    })
    standby.block()
    t.ok((await call(20)) * output.length > 2 * world.settings.outboxBytes)
    if (role === 'primary') world.switchover(1_000)
    await world.run(5)
    standby.unblock()
    await world.run(20)
    t.same([standby.role, lost(), world.eventsOf('resync')], [role, [], []])
  })
}

for (const frameMs of [11, 60]) {
  t.test(`a standby that needs ${frameMs} ms for a frame paces the primary`, async (t) => {
    let isSlow = true
    const { world, standby, call } = await running({
      ...{ linkDelayMs: frameMs / 20, ackTimeoutMs: 5 * frameMs },
      onFrame: (member) => isSlow && member.role === 'standby' && member.blockInCall(frameMs),
    })
    await call(7_000)
    for (let round = 0; round < 5; round += 1) {
      t.ok((await call(200)) > 0)
      t.ok(standby.server.counts.lag <= 3 + 100 / frameMs, `lag ${standby.server.counts.lag}`)
    }
    isSlow = false
    await call(100)
    standby.block()
    t.ok((await call(3 * frameMs)) > 15, 'until it has caught up')
    t.same(world.eventsOf('resync'), [])
  })
}

t.test('pacing does not drop a standby whose frames take most of ackTimeoutMs', async (t) => {
  const { world, call } = await running({
    onFrame: (member) => member.role === 'standby' && member.blockInCall(70),
  })
  await call(1_000)
  t.same(world.eventsOf('resync'), [])
})

/** Blocks `b`, and counts the calls and reads that are answered meanwhile. */
async function answersDuringBlock(world) {
  const counts = () => [world.judge.acceptedCount, world.workload.readers?.answeredCount ?? 0]
  world.pause('b', 150, 'block')
  await world.run(20)
  const before = counts()
  await world.run(120)
  return counts().map((count, index) => count - before[index])
}

const service = { nativeLinks: 1, kind: 'service' }

t.test('strict reads go on beside a blocked standby', async (t) => {
  const world = await storedPair({ ...service, isStrict: true }, 100)
  const [calls, reads] = await answersDuringBlock(world)
  t.ok(calls > 0 && reads > 0)
  await assertNothingLost(t, world)
})

t.test('a standby that closes after a block has logged every acknowledged frame', async (t) => {
  const world = await storedPair({ nativeLinks: 1, paceMs: 1 }, 20)
  const [a, b] = ['a', 'b'].map((id) => world.pair.member(id))
  b.block()
  world.beginClose('b')
  await world.run(50)
  const { committed } = a.server.counts
  t.ok(b.server.storage.log.frames < committed)
  b.unblock()
  await world.until(() => !b.isAlive)
  t.ok(b.server.storage.log.frames >= committed)
  await assertNothingLost(t, world)
})

t.test("calls wait for a blocked standby with sync 'always'", async (t) => {
  const world = await storedPair({ ...service, sync: 'always' }, 100)
  t.same(await answersDuringBlock(world), [0, 0])
})

t.test('calls wait for a blocked standby that compares results', async (t) => {
  const world = await storedPair({ ...service, deploys: true }, 100)
  await world.close('b')
  world.install('b', 'refactored')
  t.ok(await world.pairUp())
  await world.run(50)
  t.same(await answersDuringBlock(world), [0, 0])
})

t.test('the checkers find an acknowledgement after a revocation', async (t) => {
  const wraps = threadCanaries['acknowledgement-after-revoke']()
  const { world, standby, call } = await running({ wraps, heartbeatDelayMs: 20 })
  world.beginClose(standby.id)
  await call(50)
  t.match(world.findings.violations.splice(0), [{ promise: 'S1' }])
})

t.test('the checkers find a revocation that drops frames', async (t) => {
  const wraps = threadCanaries['revoke-drops-frames']()
  const { world, standby, call } = await blocked({ wraps, heartbeatDelayMs: 20 })
  world.beginClose(standby.id)
  standby.unblock()
  await call(50)
  t.match(world.findings.violations.splice(0), [{ promise: 'S1' }])
})
