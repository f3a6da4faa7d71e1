// suite: integration, computing
/**
 * A primary whose state is on no disk is closed while its standby is briefly unreachable. The standby
 * must continue with every answered input (docs/PROTOCOL.md#closing).
 */

import t from 'tap'
import { millis, peerOf } from '#lib/util/branded.js'
import { createWorld, roleOf, storedPair, withApp } from './scripted.js'
import { withStorage } from './settings.js'
import { over } from './swarm/over.js'

const outageMs = 500
const closeTimeoutMs = 20_000
const later = (world, ms, action) => world.clock.setTimer(millis(ms), action)

const timesOf = (windowMs) => ({
  heartbeatMs: 100,
  windowMs,
  ackTimeoutMs: windowMs,
  hangAfterMs: windowMs,
})
const untilTakenOver = (world) =>
  world.until(() => !world.pair.member('a') && roleOf(world, 'b') === 'primary', 8_000)

const outages = {
  'a stall': (world) => world.pause('b', outageMs),
  'a partition': (world) => {
    world.partition()
    later(world, outageMs, () => world.reconnect())
  },
}

const arbiters = {
  'no arbiter': undefined,
  'an arbiter': () => {},
  'a claim that arrives after the outage': (world) => {
    world.arbiter.hold('a', outageMs - 80)
    later(world, outageMs - 200, () => world.arbiter.hold('a', 0))
  },
}

/** `a` is the primary, and answers an input every 20 ms. While `isStuck`, no delivery ends. */
async function counting(options = {}) {
  const load = { answered: 0, delivered: 0, isStuck: false }
  const world = withApp({
    ...{ nativeLinks: 1, pollsWhilePaused: false, ackTimeoutMs: 200, ...options },
    app: () => ({
      init: () => ({ count: 0 }),
      process(state, { data }, ctx) {
        state.count += 1
        ctx.send(data)
      },
      deliver: () => (load.isStuck ? new Promise(() => {}) : void load.delivered++),
    }),
  })
  const a = world.pair.start('a')
  await world.run(300)
  await world.pairUp()
  const feed = () => {
    if (world.pair.member('a') !== a || world.closing.has(a)) return
    a.receive(Uint8Array.of(1)).then(
      () => load.answered++,
      () => {},
    )
    later(world, 20, feed)
  }
  feed()
  await world.run(50)
  return { world, load }
}

/** Closes `a` this long after the outage has begun, and lets the standby take over. */
async function closeAt(world, ms, beginOutage) {
  const steps = [beginOutage, () => world.beginClose('a')]
  const [first, second] = ms < 0 ? steps.reverse() : steps
  first()
  await world.run(Math.abs(ms))
  second()
  await untilTakenOver(world)
}

function assertTakenOver(t, world, answered, what) {
  const isWhole = world.stateOf(world.pair.member('b')).count >= answered
  t.same([roleOf(world, 'a'), roleOf(world, 'b'), isWhole], [undefined, 'primary', true], what)
}

for (const [outage, begin] of Object.entries(outages)) {
  for (const [arbiter, disturb] of Object.entries(arbiters)) {
    t.test(`the standby takes over after ${outage}, with ${arbiter}`, async (t) => {
      for (const ms of [-0.2, 50, 300, outageMs + 0.2, outageMs + 10]) {
        const { world, load } = await counting({ hasArbiter: disturb !== undefined })
        await closeAt(world, ms, () => [begin, disturb].map((inject) => inject?.(world)))
        assertTakenOver(t, world, load.answered, `closed after ${ms} ms`)
      }
    })
  }
}

t.test('the standby takes over if a firewall refuses it during the close', async (t) => {
  for (const ms of [-0.2, -3, -6, -9]) {
    const { world, load } = await counting({ hasArbiter: true, linkDelayMs: 5, arbiterMs: 5 })
    await closeAt(world, ms, () => {
      world.partition()
      for (const id of ['a', 'b']) world.pair.reject(id)
      world.arbiter.hold('b', 40)
    })
    assertTakenOver(t, world, load.answered, `refused after ${-ms} ms`)
  }
})

/** A close begins while outputs are pending, and the standby has not answered when this resolves. */
async function closingWithOutputs(windowMs, timeoutMs) {
  const { world, load } = await counting({ hasArbiter: true, linkDelayMs: 5, ...timesOf(windowMs) })
  load.isStuck = true
  await world.run(30)
  world.beginClose('a', timeoutMs)
  await world.run(0.2)
  world.partition()
  return { world, load, end: () => untilTakenOver(world) }
}

t.test('the standby takes over if only the closing primary is refused', async (t) => {
  for (const windowMs of [500, 3_000]) {
    for (const timeoutMs of [200, 1_000, closeTimeoutMs]) {
      const { world, load, end } = await closingWithOutputs(windowMs, timeoutMs)
      world.pair.reject('a')
      await end()
      assertTakenOver(t, world, load.answered, JSON.stringify({ windowMs, timeoutMs }))
    }
  }
})

t.test('the standby takes over if the firewall is repaired during the close', async (t) => {
  // At 750 ms, a granted claim would leave no time for a join.
  for (const timeoutMs of [0, 500, 750, closeTimeoutMs]) {
    const { world, load, end } = await closingWithOutputs(500, timeoutMs)
    world.pair.reject('a')
    later(world, 100, () => world.reconnect())
    await end()
    assertTakenOver(t, world, load.answered, `closeTimeoutMs is ${timeoutMs}`)
  }
})

t.test('a refused standby that was asked to step down gets the state again', async (t) => {
  for (let ms = 1_500; ms < 1_600; ms += 10) {
    const times = { ...timesOf(3_000), ackTimeoutMs: 1_000, linkDelayMs: 30, heartbeatDelayMs: 30 }
    const { world, load } = await counting({ hasArbiter: true, ...times })
    load.isStuck = true
    await world.run(41)
    await closeAt(world, -0.2, () => {
      world.partition()
      world.pair.reject('a')
      later(world, ms, () => world.reconnect())
    })
    assertTakenOver(t, world, load.answered, `repaired after ${ms} ms`)
  }
})

t.test('a primary whose delayed claim has won waits for the standby', async (t) => {
  const { world, load } = await counting({ hasArbiter: true, linkDelayMs: 5, ...timesOf(500) })
  load.isStuck = true
  await world.run(50)
  await closeAt(world, -0.2, () => {
    // The standby still hears the primary, so it makes no claim.
    world.pair.cutFrom('b')
    world.pair.reject('a')
    later(world, 3_000, () => world.reconnect())
  })
  assertTakenOver(t, world, load.answered, 'it has joined after the repair')
})

t.test('a primary that has stopped does not send its delayed claim', async (t) => {
  const { world, load, end } = await closingWithOutputs(500, closeTimeoutMs)
  world.pair.reject('a')
  later(world, 400, () => world.arbiter.restart(1_000))
  await end()
  assertTakenOver(t, world, load.answered, 'the arbiter has restarted meanwhile')
})

t.test('a slow claim after a pause of the standby does not prolong the close', async (t) => {
  for (const [timeoutMs, arbiterMs] of [
    [0, 400],
    [300, 600],
    [1_000, 1_500],
  ]) {
    const times = { ...timesOf(500), ackTimeoutMs: 2_000, arbiterTimeoutMs: 2_000 }
    const { world, load } = await counting({ hasArbiter: true, ...times })
    load.isStuck = true
    await world.run(40)
    world.arbiter.hold('a', arbiterMs)
    world.pause('b', 700)
    t.ok(await world.until(() => world.pair.member('a').state.claim !== undefined, 2_000, 1))
    world.beginClose('a', timeoutMs)
    await untilTakenOver(world)
    assertTakenOver(t, world, load.answered, `closeTimeoutMs is ${timeoutMs}`)
  }
})

t.test(
  'the standby takes over from a service that is refused while it passes outputs',
  async (t) => {
    for (const ms of [0.2, 200, 1_900]) {
      const world = createWorld({
        ...withStorage,
        ...timesOf(500),
        kind: 'service',
        sync: undefined,
        paceMs: 30,
        hasArbiter: true,
        nativeLinks: 1,
        linkDelayMs: 5,
      })
      world.start('a')
      await world.until(() => roleOf(world, 'a') === 'primary')
      await world.pairUp()
      await world.run(500)
      world.sink.isDown = true
      await world.run(100)
      await closeAt(world, -ms, () => {
        world.partition()
        world.pair.reject('a')
      })
      t.same([roleOf(world, 'a'), roleOf(world, 'b')], [undefined, 'primary'], `after ${ms} ms`)
    }
  },
)

t.test('the standby takes over if its link ends just before it is found unreachable', async (t) => {
  const { world, load } = await counting({ hasArbiter: true, linkDelayMs: 5 })
  load.isStuck = true
  await world.run(30)
  await closeAt(world, -7, () => {
    world.pair.breakLink()
    world.partition()
  })
  assertTakenOver(t, world, load.answered, 'the primary has made no claim')
})

t.test('the standby takes over from a refused primary whose disk is failing', async (t) => {
  const world = createWorld({
    ...withStorage,
    kind: 'app',
    hasArbiter: true,
    linkDelayMs: 5,
    nativeLinks: 1,
  })
  world.start('a')
  await world.run(400)
  await world.pairUp()
  world.failDisk('a', 'full', 60_000)
  await world.run(1_500)
  t.equal(roleOf(world, 'a'), 'primary')
  await closeAt(world, -0.2, () => {
    world.partition()
    world.pair.reject('a')
  })
  t.same([roleOf(world, 'a'), roleOf(world, 'b')], [undefined, 'primary'])
})

t.test('with an arbiter, outputs are delivered if the standby dies during the close', async (t) => {
  for (const each of [
    {},
    { timeoutMs: 200, windowMs: 500 },
    { timeoutMs: 2_000, windowMs: 2_000 },
  ]) {
    const { timeoutMs, ...options } = each
    const { world, load } = await counting({
      hasArbiter: true,
      arbiterMs: 30,
      inFlight: 4,
      ...options,
    })
    const a = world.pair.member('a')
    world.pause('b', 60_000)
    const replies = Promise.all(Array.from({ length: 20 }, () => a.receive(Uint8Array.of(1))))
    const before = load.delivered
    await world.run(1)
    world.beginClose('a', timeoutMs)
    await world.run(3)
    world.kill('b')
    const areDelivered = () => load.delivered - before >= 20
    t.ok(await world.until(areDelivered, (options.windowMs ?? 0) + 1_000), JSON.stringify(each))
    t.equal((await replies).length, 20)
    t.ok(await world.until(() => !world.pair.member('a'), timeoutMs ?? closeTimeoutMs))
  }
})

t.test('a standby that restarts during the close gets the state', async (t) => {
  for (const timeoutMs of [closeTimeoutMs, 2_000]) {
    for (const isStuck of [false, true]) {
      const { world, load } = await counting({ hasArbiter: true, ...timesOf(3_000) })
      load.isStuck = isStuck
      await world.run(40)
      world.pair.member('b').block()
      world.beginClose('a', timeoutMs)
      await world.run(50)
      world.kill('b')
      world.start('b')
      await untilTakenOver(world)
      assertTakenOver(t, world, load.answered, JSON.stringify({ timeoutMs, isStuck }))
    }
  }
})

t.test('a standby whose host reboots during the close gets the state', async (t) => {
  const { world, load } = await counting({ hasArbiter: true, ...timesOf(3_000) })
  world.beginClose('a', 4_000)
  world.partition()
  world.kill('b')
  await world.run(1_000)
  world.start('b')
  world.reconnect()
  await untilTakenOver(world)
  assertTakenOver(t, world, load.answered, 'its heartbeat has ended the delay of the claim')
})

t.test('a standby that stalls while the last deliveries end takes over', async (t) => {
  for (const unitA of [false, true]) {
    const { world, load } = await counting({ unitA })
    load.isStuck = true
    await world.run(30)
    await closeAt(world, -1_900, () => {
      t.equal(roleOf(world, 'b'), 'standby')
      world.pause('b', outageMs)
    })
    assertTakenOver(t, world, load.answered, `with a unit process: ${unitA}`)
  }
})

for (const reunion of ['more-work', 'halt']) {
  t.test(`a closing primary leaves a split brain to its peer: ${reunion}`, async (t) => {
    const { world } = await counting({ reunion })
    outages['a partition'](world)
    await world.run(300)
    const b = world.pair.member('b')
    await Promise.all([b.receive(Uint8Array.of(1)), world.run(10)])
    const { count } = world.stateOf(b)
    await world.close('a')
    await world.run(outageMs)
    t.same([b.role, world.stateOf(b).count], ['primary', count])
  })
}

for (const reunion of ['more-work', 'halt']) {
  t.test(`a closing primary hands its inputs to an idle rival: ${reunion}`, async (t) => {
    for (const heartbeatDelayMs of [0.1, 3, 12]) {
      const { world, load } = await counting({ reunion, heartbeatDelayMs })
      await closeAt(world, 300, () => outages['a partition'](world))
      assertTakenOver(t, world, load.answered, `heartbeats take ${heartbeatDelayMs} ms`)
    }
  })
}

t.test('a rival of a former release keeps serving, because it could not resume', async (t) => {
  const link = (end) => over(end, { hello: { ...end.hello, protocol: 5 } })
  const { world } = await counting({ wraps: { link } })
  outages['a partition'](world)
  await world.run(300)
  await world.close('a')
  await world.run(outageMs)
  t.equal(roleOf(world, 'b'), 'primary')
  t.notOk(
    world
      .eventsOf('role', 'b')
      .some(({ role, cause }) => role === 'loading' && cause === 'reunion'),
  )
})

/** What keeps a closing primary from completing the transfer. */
const interruptions = {
  'a kill': (world) => world.kill('a'),
  'a link that keeps breaking': function again(world) {
    if (!world.pair.member('a')) return
    world.pair.breakLink()
    later(world, 40, () => again(world))
  },
  'another partition': (world) => world.partition(),
}

for (const [name, interrupt] of Object.entries(interruptions)) {
  t.test(`a rival that has yielded to a closing primary serves again after ${name}`, async (t) => {
    const { world } = await counting({ linkDelayMs: 15 })
    outages['a partition'](world)
    await world.run(300)
    const { count } = world.stateOf(world.pair.member('b'))
    world.beginClose('a')
    t.ok(await world.until(() => roleOf(world, 'b') === 'loading', 1_000, 1))
    interrupt(world)
    const isOver = () => !world.pair.member('a') && roleOf(world, 'b') === 'primary'
    await world.until(isOver, closeTimeoutMs + 3_000)
    assertTakenOver(t, world, count, 'it has at least its own state')
  })
}

t.test('a split brain that began before the close is decided first', async (t) => {
  const { world, load } = await counting({ heartbeatDelayMs: 12 })
  outages['a partition'](world)
  await world.until(() => roleOf(world, 'a') === 'fenced', 1_000, 1)
  await closeAt(world, 0, () => {})
  assertTakenOver(t, world, load.answered, 'the inputs of the closing primary are kept')
})

t.test('a claim that waits for the arbiter is decided before the primary stops', async (t) => {
  for (const ms of [50, 300, outageMs + 1]) {
    const { world, load } = await counting({ hasArbiter: true })
    load.isStuck = true
    await world.run(30)
    await closeAt(world, ms, () => {
      world.pair.cutFrom('a')
      later(world, outageMs, () => world.reconnect())
      world.arbiter.restart(900)
    })
    assertTakenOver(t, world, load.answered, `closed after ${ms} ms`)
  }
})

for (const release of ['first', 'migrated', 'fee-always']) {
  t.test(`a service whose receiver is down hands over to the release ${release}`, async (t) => {
    const service = { kind: 'service', sync: undefined, deploys: true, paceMs: 30 }
    const world = createWorld({ ...withStorage, ...service, hasArbiter: true, nativeLinks: 1 })
    world.start('a')
    await world.run(300)
    world.install('b', release)
    world.start('b')
    await world.run(200)
    world.sink.isDown = true
    await world.run(60)
    await closeAt(world, -140, () => world.pause('b', outageMs))
    t.same([roleOf(world, 'b'), world.judge.newHistories], ['primary', 0])
  })
}

for (const [lostMs, waitMs] of [
  [0, closeTimeoutMs],
  [15_000, 5_000],
  [25_000, 0],
]) {
  t.test(`a peer that is unreachable for ${lostMs} ms is awaited for ${waitMs} ms`, async (t) => {
    const { world } = await counting({ heartbeatMs: 100, windowMs: 300 })
    world.pause('b', 60_000)
    await world.until(() => world.pair.member('a').state.mode === 'solo')
    await world.run(lostMs)
    const closedAt = world.clock.now()
    await world.close('a')
    t.equal(Math.round((world.clock.now() - closedAt) / 200) * 200, waitMs)
  })
}

t.test('a peer that has died is not awaited', async (t) => {
  const { world } = await counting()
  world.kill('b')
  await world.run(300)
  world.beginClose('a')
  await world.run(300)
  t.equal(roleOf(world, 'a'), undefined)
})

t.test('an unreachable peer is still awaited once a firewall refuses it', async (t) => {
  for (const closesAtMs of [600, 1_100]) {
    const { world, load } = await counting({ hasArbiter: true, ...timesOf(500) })
    await closeAt(world, closesAtMs, () => {
      world.partition()
      later(world, 900, () => world.pair.reject('a'))
      later(world, 2_000, () => world.reconnect())
    })
    assertTakenOver(t, world, load.answered, `closed after ${closesAtMs} ms`)
  }
})

t.test('an idle primary awaits the claim that it has made before such a refusal', async (t) => {
  const { world, load } = await counting({ hasArbiter: true, arbiterMs: 30, ...timesOf(500) })
  world.beginClose('a')
  load.isStuck = true
  world.partition()
  t.ok(await world.until(() => world.pair.member('a').state.claim, 1_000, 1))
  world.pair.reject('a')
  later(world, 1_000, () => world.reconnect())
  await untilTakenOver(world)
  assertTakenOver(t, world, load.answered, 'it has joined after the repair')
})

t.test('a standby stays in sync through a close without the arbiter', async (t) => {
  const { world, load } = await counting({ hasArbiter: true, linkDelayMs: 5, ...timesOf(500) })
  world.arbiter.restart(6_000)
  world.beginClose('a', 4_000)
  world.partition()
  later(world, 1_500, () => world.reconnect())
  await untilTakenOver(world)
  assertTakenOver(t, world, load.answered, 'it was not asked to step down')
})

t.test('a dead peer is not awaited without the arbiter either', async (t) => {
  const { world } = await counting({ hasArbiter: true, ...timesOf(500) })
  world.arbiter.restart(60_000)
  world.kill('b')
  await world.run(3_000)
  world.beginClose('a')
  t.ok(await world.until(() => !world.pair.member('a'), 2_500))
})

/** The primary asks its standby to step down after `ackTimeoutMs`, and the standby hears that during its claim. */
const races = {
  'a firewall': { ackTimeoutMs: 500, closesAtMs: -3, isRefused: true },
  'a firewall after the request': { ackTimeoutMs: 100, closesAtMs: 200, isRefused: true },
  'a partition': { ackTimeoutMs: 200, closesAtMs: 30, holdMs: 400 },
}

for (const [name, { ackTimeoutMs, closesAtMs, isRefused, holdMs = 0 }] of Object.entries(races)) {
  t.test(`the standby takes over if ${name} ends just as it claims`, async (t) => {
    for (let ms = 440; ms < 700; ms += 20) {
      const times = {
        ...timesOf(500),
        ackTimeoutMs,
        linkDelayMs: 5,
        arbiterMs: 30,
        heartbeatDelayMs: 5,
      }
      const { world, load } = await counting({ hasArbiter: true, ...times })
      load.isStuck = true
      await world.run(30)
      await closeAt(world, closesAtMs, () => {
        world.partition()
        world.arbiter.hold('a', holdMs)
        if (isRefused) later(world, Math.max(0, closesAtMs + 1), () => world.pair.reject('a'))
        later(world, ms, () => {
          world.reconnect()
          world.pair.cutFrom('b')
        })
        later(world, ms + 300, () => world.reconnect())
      })
      assertTakenOver(t, world, load.answered, `repaired after ${ms} ms`)
    }
  })
}

for (const [disk, role] of [
  [undefined, undefined],
  ['full', 'primary'],
]) {
  t.test(`with storage, only a failing disk is a reason to wait: ${disk}`, async (t) => {
    const world = await storedPair({ nativeLinks: 1 }, 20)
    world.pause('b', 3_000)
    await world.run(200)
    world.failDisk('a', disk, 10_000)
    await world.run(1_000)
    world.beginClose('a')
    await world.run(1_000)
    t.equal(roleOf(world, 'a'), role)
  })
}

t.test('two closing members pass the role on, and neither owes a takeover', async (t) => {
  const world = await storedPair({ kind: 'service', sync: 'always', hasArbiter: false }, 300)
  world.roles.isActive = true
  world.sink.isDown = true
  await world.run(100)
  const [first, second] = [world.lastPrimary, peerOf(world.lastPrimary)]
  world.beginClose(first)
  world.sink.isDown = false
  t.ok(await world.until(() => roleOf(world, second) === 'primary', 3_000, 0.01))
  t.equal(roleOf(world, first), 'standby')
  await world.close(second)
  await world.run(10_000)
  t.same(world.findings.violations, [])
})
