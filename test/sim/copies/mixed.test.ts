// suite: integration, computing
/** Disks fail or are replaced while only one member has two copies (docs/TWO-COPIES.md#turning-it-on-and-off). */

import assert from 'node:assert/strict'
import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { windowMs } from '../scripted.js'
import { ids } from '../world.js'
import { emptyWitness, open, openMixed } from './pair.js'

/** `a` is the primary, and both have turned the option off. */
async function openPlain() {
  const pair = await openMixed('a')
  await pair.world.close('b')
  pair.world.copies.b = 1
  assert.ok(await pair.world.pairUp())
  return pair
}

/** `a` still runs as solo primary, although `b` has answered calls after it. `b` is down, and `a` is cut off. */
async function withReplacedPrimary() {
  const pair = await open()
  const { world, serves, of } = pair
  world.kill('b')
  assert.ok(await serves())
  world.workload.isIdle = true
  await world.run(500)
  world.partition()
  world.arbiter.cut('a', true)
  world.start('b')
  assert.ok(await world.until(() => of('b').server.isPrimary))
  const client = world.network.connect(world.clock, 120_000, { members: ['b'] })
  for (let left = 8; left > 0; left -= 1) world.workload.clients.callBriefly(client, 60_000)
  await world.run(500)
  world.kill('b')
  world.copies.b = 1
  return pair
}

t.test('the option can be turned on together with another window', async (t) => {
  const { world, serves, end } = await openPlain()
  await world.close('b')
  world.copies.b = 2
  world.overrides.b = { windowMs: 2 * windowMs }
  t.ok(await world.pairUp())
  world.kill('a')
  t.ok(await serves())
  await end()
})

t.test('a joiner with one copy confirms a solo primary', async (t) => {
  const pair = await open()
  const { world, serves, end, of } = pair
  world.kill('b')
  assert.ok(await serves())
  const { history } = of('a').state
  emptyWitness(pair)
  t.notOk(await serves(2_000))
  world.copies.b = 1
  world.start('b')
  t.ok(await serves(3_000))
  t.match(of('a').state, { role: 'primary', history })
  await end()
})

t.test('it also confirms one that has hidden the record after lost vote files', async (t) => {
  const { world, check, serves, end } = await open()
  for (const id of ids) world.kill(id)
  check.onLoss()
  for (const id of ids) world.disks[id].permits.wipe()
  world.start(...ids)
  assert.ok(await world.until(() => world.pair.primary, 5_000, 0.05))
  const voter = peerOf(world.pair.primary.id)
  world.kill(voter)
  t.notOk(await serves(2_000))
  world.copies[voter] = 1
  world.start(voter)
  t.ok(await serves(3_000))
  await end()
})

for (const oneCopy of ids) {
  for (const fault of ['a is killed', 'b is killed', 'the members are cut off']) {
    t.test(`the pair forms again if ${fault} first, and ${oneCopy} has one copy`, async (t) => {
      const pair = await openMixed(oneCopy)
      const { world, serves, end, of } = pair
      const { history } = of('a').state
      world.arbiter.setDown(true)
      if (fault.endsWith('killed')) world.kill(fault[0])
      else world.partition()
      await world.run(1_000)
      emptyWitness(pair)
      await world.run(2_000)
      world.reconnect()
      world.start(...ids)
      t.ok(await serves(4_000))
      t.equal(world.pair.primary.state.history, history)
      await end()
    })
  }

  t.test(
    `a starting member restores the record that it has read, if ${oneCopy} has one copy`,
    async (t) => {
      const pair = await openMixed(oneCopy)
      const { world, serves, end, of } = pair
      world.arbiter.setDown(true)
      world.kill('b')
      await world.run(200)
      world.kill('a')
      world.arbiter.setDown(false)
      world.start('a')
      assert.ok(await world.until(() => typeof of('a').state.kept === 'object', 1_000, 0.1))
      emptyWitness(pair)
      await world.run(3_000)
      world.start('b')
      t.ok(await serves(4_000))
      t.equal(world.pair.primary.id, 'a')
      await end()
    },
  )
}

const lastSteps = {
  async join({ world, serves }) {
    world.kill('b')
    assert.ok(await serves())
    world.start('b')
    assert.ok(await world.until(() => world.pair.isPaired, 5_000, 0.02))
  },
  async switchover({ world, of }) {
    world.switchover(1_000)
    assert.ok(await world.until(() => of('b').state.role === 'primary', 2_000, 0.02))
  },
}

for (const oneCopy of ids) {
  for (const [name, reachLastStep] of Object.entries(lastSteps)) {
    t.test(`b may crash in the last step of a ${name}, if ${oneCopy} has one copy`, async (t) => {
      const pair = await openMixed(oneCopy)
      const { world, serves, end } = pair
      await reachLastStep(pair)
      world.cutPower('b')
      emptyWitness(pair)
      world.start('b')
      await world.run(100)
      t.ok(await serves(4_000))
      await end()
    })
  }

  for (const forced of ids) {
    t.test(
      `a member in sync yields to a forced ${forced}, if ${oneCopy} has one copy`,
      async (t) => {
        const pair = await openMixed(oneCopy)
        const { world, serves, end } = pair
        world.partition()
        world.kill(forced)
        emptyWitness(pair)
        world.arbiter.cut(peerOf(forced), true)
        world.judge.excuses.isInDoubt = true
        world.start(forced)
        await world.run(3_000)
        world.force(forced)
        assert.ok(await serves(4_000))
        world.kill(forced)
        emptyWitness(pair)
        world.start(forced)
        await world.run(500)
        world.reconnect()
        await world.run(300)
        t.ok(await serves(6_000))
        t.equal(world.pair.primary.id, forced)
        await end()
      },
    )
  }
}

const diskFaults = {
  'no room for its vote file'(world, id, isOn) {
    world.disks[id].permits.isFull = isOn
  },
  'a failing disk'(world, id, isOn) {
    world.disks[id].permits.isFailing = isOn
    world.failDisk(id, isOn ? 'broken' : undefined, 20_000)
  },
}

for (const oneCopy of ids) {
  for (const [name, setFault] of Object.entries(diskFaults)) {
    t.test(`a new folder gets the state, if ${oneCopy} has one copy and ${name}`, async (t) => {
      const { world, check, serves, end, of } = await openMixed(oneCopy, 'interval')
      world.kill('b')
      assert.ok(await serves())
      check.onLoss()
      world.disks.b.wipe()
      world.start('b')
      assert.ok(await world.until(() => of('b').state.role === 'loading', 1_000, 0.02))
      setFault(world, oneCopy, true)
      t.ok(await world.until(() => of('b').server.replica.frames > 0, 4_000))
      setFault(world, oneCopy, false)
      await end()
    })
  }
}

t.test('a new folder waits for a vote file that can be neither written nor emptied', async (t) => {
  const { world, check, serves, end, of } = await openMixed('a')
  world.kill('b')
  check.onLoss()
  world.disks.b.wipe()
  world.disks.a.permits.isFailing = true
  world.start('b')
  await world.run(3_000)
  t.equal(of('b').server.replica.frames, 0)
  t.ok(await serves(1_000))
  world.disks.a.permits.isFailing = false
  await end()
})

for (const oneCopy of ids) {
  t.test(`a new folder takes over from a failed disk, if ${oneCopy} has one copy`, async (t) => {
    const { world, check, serves, end } = await openMixed(oneCopy)
    world.kill('b')
    assert.ok(await serves())
    check.onLoss()
    world.disks.b.wipe()
    diskFaults['a failing disk'](world, 'a', true)
    world.start('b')
    t.ok(await world.until(() => world.pair.primary?.id === 'b', 6_000))
    diskFaults['a failing disk'](world, 'a', false)
    await end()
  })
}

for (const failsAt of ['before the join', 'as the join begins']) {
  t.test(`a joiner gives up the frames of a disk that fails ${failsAt}`, async (t) => {
    const { world, check, serves, end, of } = await openMixed('b', 'always', { paceMs: 20 })
    const durable = (id) => of(id).server.storage.log.durable.frames
    world.kill('b')
    assert.ok(await serves())
    check.onLoss()
    world.disks.b.wipe()
    if (failsAt === 'as the join begins') {
      world.start('b')
      assert.ok(await world.until(() => of('a').state.claim?.purpose.admits, 1_000, 0.02))
    }
    world.failDisk('a', 'stalled', 20_000)
    await world.run(500)
    world.start('b')
    assert.ok(await world.until(() => of('b').server.storage.log.hasWritten, 4_000, 0.2))
    assert.ok(durable('b') >= durable('a'))
    for (const id of ids) world.cutPower(id)
    world.failDisk('a', undefined)
    world.start('a')
    t.ok(await serves())
    await end()
  })
}

for (const fault of ['broken', 'full', 'stalled']) {
  t.test(`a solo primary whose disk is ${fault} hands over to a peer with one copy`, async (t) => {
    const { world, serves, end } = await openMixed('b')
    world.kill('b')
    assert.ok(await serves())
    world.failDisk('a', fault, 20_000)
    await world.run(2_000)
    world.start('b')
    t.ok(await serves(3_000))
    t.equal(world.pair.primary.id, 'b')
    world.failDisk('a', undefined)
    await end()
  })
}

for (const oneCopy of ids) {
  t.test(`a step-down replaces no claim, if ${oneCopy} has one copy`, async (t) => {
    const { world, serves, end, of } = await openMixed(oneCopy)
    const { epoch } = of(oneCopy).state
    world.arbiter.cut(oneCopy, true)
    if (oneCopy === 'b') world.failDisk('a', 'broken', 20_000)
    else world.pause('b', 3 * windowMs)
    await world.run(4_000)
    t.notOk(of(oneCopy).state.role === 'primary' && of(oneCopy).state.epoch > epoch)
    world.failDisk('a', undefined)
    world.arbiter.cut(oneCopy, false)
    t.ok(await serves())
    await end()
  })
}

const waysToOneDisk = {
  "the peer's disk is lost"({ world, check }) {
    check.onLoss()
    world.disks.b.wipe()
  },
  async 'the tail is lost'({ world, check }) {
    check.onLoss()
    world.arbiter.setDown(true)
    world.tail.disk.wipe()
    world.arbiter.setDown(false)
    await world.run(3_000)
  },
  async 'it was forced'({ world }) {
    world.arbiter.setDown(true)
    await world.run(1_500)
    world.judge.excuses.isInDoubt = true
    world.force('a')
    await world.run(500)
    world.arbiter.setDown(false)
    await world.run(2_000)
  },
}

for (const [name, leaveOneDisk] of Object.entries(waysToOneDisk)) {
  t.test(`choosing one copy saves the state of a failed disk after ${name}`, async (t) => {
    const pair = await open()
    const { world, serves, end, of } = pair
    world.kill('b')
    assert.ok(await serves())
    await leaveOneDisk(pair)
    assert.ok(await serves())
    const { history } = of('a').state
    diskFaults['a failing disk'](world, 'a', true)
    await world.run(500)
    world.start('b')
    t.notOk(await serves(3_000), 'the last calls would have no second copy')
    assert.ok(await world.until(() => of('a').server.isPrimary))
    t.match(
      of('a').server.storage.problems['storage-blocking'],
      /storage.copies: 1 and sync: 'always'/,
    )
    await world.close('b')
    world.copies.b = 1
    world.start('b')
    t.ok(await serves(5_000))
    t.match(of('b').state, { role: 'primary', history })
    diskFaults['a failing disk'](world, 'a', false)
    await world.close('b')
    world.copies.b = 2
    await end()
    t.equal(world.judge.lostInputs, 0)
  })
}

t.test('a member without storage can join one with two copies', async (t) => {
  const { world } = await openMixed('b')
  await world.close('b')
  world.hasStorage.b = false
  t.ok(await world.pairUp())
})

t.test('a primary with one copy, no vote file and a failed disk hands over', async (t) => {
  const { world, serves, end } = await openMixed('a')
  const { permits } = world.disks.a
  world.kill('b')
  assert.ok(await serves())
  world.kill('a')
  permits.wipe()
  world.start('a')
  assert.ok(await world.until(() => world.pair.primary, 5_000, 0.02))
  diskFaults['a failing disk'](world, 'a', true)
  await world.run(2_000)
  world.start('b')
  t.ok(await serves())
  diskFaults['a failing disk'](world, 'a', false)
  await end()
})

t.test("a joiner gives up frames that a solo primary with 'interval' has lost", async (t) => {
  const { world, serves, end, of } = await openMixed('a', 'interval')
  const durable = (id) => of(id).server.storage.log.durable.frames
  world.kill('b')
  assert.ok(await serves())
  await world.run(300)
  world.failDisk('a', 'broken', 2_000)
  world.start('b')
  assert.ok(await world.until(() => durable('b') > durable('a') + 50, 1_500))
  assert.equal(of('a').state.mode, 'solo')
  world.cutPower('a')
  world.failDisk('a', undefined)
  await world.run(150)
  world.start('a')
  t.ok(await world.until(() => world.pair.isPaired, 4_000))
  t.match(world.orphans, [{ id: 'b' }])
  t.ok(await serves())
  await end()
})

for (const turnedOn of [['a'], ids]) {
  t.test(
    `the first join may fail if ${turnedOn.join(' and ')} had stopped for the option`,
    async (t) => {
      const pair = await openPlain()
      const { world, serves, end, of } = pair
      for (const id of ['b', 'a']) await world.close(id)
      for (const id of turnedOn) world.copies[id] = 2
      world.start(...ids)
      assert.ok(await world.until(() => of('a').state.mirror !== undefined, 5_000, 0.05))
      world.cutPower('b')
      emptyWitness(pair)
      await world.run(200)
      world.start('b')
      t.ok(await serves(4_000))
      await end()
    },
  )
}

t.test('a member with an incomplete log may return with two copies', async (t) => {
  const pair = await openMixed('b', 'interval')
  const { world, serves, end } = pair
  world.arbiter.setDown(true)
  world.kill('b')
  emptyWitness(pair)
  await world.run(500)
  world.copies.b = 2
  world.start('b')
  t.ok(await serves(4_000))
  await end()
})

t.test('a replaced primary steps down for a successor that returns with one copy', async (t) => {
  const pair = await withReplacedPrimary()
  const { world, serves, end } = pair
  emptyWitness(pair)
  world.reconnect()
  world.workload.isIdle = false
  await world.run(500)
  world.start('b')
  t.ok(await serves(4_000))
  t.equal(world.pair.primary.id, 'b')
  await end()
})

for (const restarted of [undefined, ...ids]) {
  const when = restarted ? `after a restart of ${restarted}` : 'after a partition'
  t.test(`an empty joiner with one copy confirms no primary and no query, ${when}`, async (t) => {
    const pair = await withReplacedPrimary()
    const { world, check, end, of } = pair
    const { readers } = world.workload
    const mount = world.disks.b.snapshot()
    check.onLoss()
    world.disks.b.wipe()
    world.start('b')
    await world.run(300)
    emptyWitness(pair)
    world.reconnect()
    await world.run(1_000)
    assert.equal(of('b').state.role, 'loading')
    const { answeredCount } = readers
    if (restarted) world.kill(restarted)
    else world.partition()
    await world.run(1_000)
    world.reconnect()
    world.start(...ids)
    for (let left = 30; left > 0; left -= 1) {
      readers.feed()
      await world.run(100)
    }
    t.equal(readers.answeredCount, answeredCount)
    t.equal(world.arbiter.record, undefined)
    world.kill('b')
    mount()
    world.workload.isIdle = false
    await end()
  })
}

t.test('an empty joiner with one copy confirms a primary that has since admitted it', async (t) => {
  const pair = await openMixed('b')
  const { world, check, serves, end, of } = pair
  world.kill('b')
  assert.ok(await serves())
  check.onLoss()
  world.disks.b.wipe()
  world.start('b')
  assert.ok(await world.until(() => of('a').state.mirror !== undefined, 5_000, 0.05))
  emptyWitness(pair)
  t.ok(await world.until(() => world.pair.isPaired, 5_000))
  await end()
})

/** `id` answers calls alone with a new folder. It returns with its former one, beside an empty witness. */
async function expectWait(t, pair, id, beforeReturn) {
  const { world, check, serves, end } = pair
  world.kill(id)
  const mountFormer = world.disks[id].snapshot()
  check.onLoss()
  world.disks[id].wipe()
  assert.ok(await world.pairUp())
  await world.run(200)
  world.partition()
  world.arbiter.cut(peerOf(id), true)
  await world.run(1_000)
  assert.ok(await serves())
  world.kill(id)
  const mountLater = world.disks[id].snapshot()
  mountFormer()
  beforeReturn(world)
  emptyWitness(pair)
  world.reconnect()
  world.start(...ids)
  await world.run(4_000)
  t.equal(world.arbiter.record, undefined)
  world.kill(id)
  mountLater()
  await end()
}

const peers = {
  'a running peer'() {},
  'a restarted peer': (world, peer) => world.kill(peer),
  'a peer without its vote file'(world, peer) {
    world.kill(peer)
    world.disks[peer].permits.wipe()
  },
}

for (const [name, prepare] of Object.entries(peers)) {
  for (const [oneCopy, id] of ids.flatMap((one) => ids.map((other) => [one, other]))) {
    t.test(
      `${name} does not count a former folder of ${id}, if ${oneCopy} has one copy`,
      async (t) =>
        expectWait(t, await openMixed(oneCopy), id, (world) => prepare(world, peerOf(id))),
    )
  }

  t.test(`${name} does not count one that returns with the option`, async (t) =>
    expectWait(t, await openPlain(), 'b', (world) => {
      world.copies.b = 2
      prepare(world, 'a')
    }),
  )
}

for (const oneCopy of ids) {
  t.test(`an outdated vote file of ${oneCopy} with one copy counts no former folder`, async (t) => {
    const pair = await openMixed(oneCopy)
    const { permits } = pair.world.disks[oneCopy]
    permits.isFull = true
    await expectWait(t, pair, peerOf(oneCopy), (world) => {
      world.cutPower(oneCopy)
      permits.isFull = false
    })
  })
}

t.test('a member that turns the option on again does not count a former folder', async (t) =>
  expectWait(t, await openPlain(), 'b', (world) => {
    world.kill('a')
    world.copies.a = 2
  }),
)

t.test('a member that turns the option off still knows a former folder', async (t) => {
  const pair = await open()
  const { world, check, serves, end } = pair
  world.kill('b')
  const mountFormer = world.disks.b.snapshot()
  check.onLoss()
  world.disks.b.wipe()
  assert.ok(await world.pairUp())
  world.kill('b')
  assert.ok(await serves())
  world.kill('a')
  world.start('b')
  assert.ok(await serves())
  world.kill('b')
  const mountLater = world.disks.b.snapshot()
  mountFormer()
  emptyWitness(pair)
  world.copies.a = 1
  world.start(...ids)
  await world.run(4_000)
  t.equal(world.arbiter.record, undefined)
  world.kill('b')
  mountLater()
  await end()
})
