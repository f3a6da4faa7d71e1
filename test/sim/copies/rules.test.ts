// suite: integration, computing
/** The rules of docs/PROTOCOL.md#two-copies, one situation each, under the checkers of `--copies`. */

import assert from 'node:assert/strict'
import t from 'tap'
import { SoloLog } from '#lib/server/replica/solo-log.js'
import { tablesOf } from '#lib/tables/table.js'
import { millis } from '#lib/util/branded.js'
import { ArchiveCheck } from '../archive/check.js'
import { started, stored } from '../scripted.js'
import { ids } from '../world.js'
import { takeBackup } from './backup.js'
import { cancelSwitchover } from './episodes.js'
import { open, twoCopies } from './pair.js'

/** `a` is down, with frames that were never committed. `b` has written others to the tail, and is down too. */
async function withFork() {
  const pair = await open()
  const { world, serves, of } = pair
  const before = of('b').server.storage.log.frames
  world.partition()
  world.arbiter.cut('a', true)
  assert.ok(await world.until(() => of('a').server.storage.log.durable.frames > before + 1))
  world.cutPower('a')
  assert.ok(await serves())
  world.cutPower('b')
  world.arbiter.cut('a', false)
  world.reconnect()
  return pair
}

t.test('a member drops its unanswered calls, and continues from the tail', async (t) => {
  const { world, serves, end } = await withFork()
  world.start('a')
  t.ok(await serves())
  await end()
})

t.test('a member that loses power during a cut or a fetch still continues', async (t) => {
  const { world, serves, end, of } = await withFork()
  const { disks } = world
  let cuts = 0
  for (let writes = 1; world.pair.primary === undefined; writes += 1) {
    world.start('a')
    await world.until(() => of('a').state.election !== undefined, 5_000, 1)
    const due = disks.a.steps + writes
    await world.until(() => disks.a.steps >= due || world.pair.primary, 5_000, 0.1)
    if (world.pair.primary === undefined) world.cutPower('a')
    cuts += 1
    assert.ok(cuts < 100, world.describe())
  }
  t.ok(cuts > 3)
  t.ok(await serves())
  await end()
})

t.test('without the witness, the later log is elected', async (t) => {
  const { world, serves, end } = await withFork()
  world.arbiter.setDown(true)
  world.start(...ids)
  t.ok(await serves())
  t.equal(world.pair.primary.id, 'b')
  await end()
})

t.test('a member alone answers nothing until it is forced', async (t) => {
  const { world, serves, end, of } = await open()
  world.cutPower('b')
  t.ok(await serves())
  world.arbiter.setDown(true)
  await world.run(50)
  t.notOk(await serves(3_000))
  t.ok(of('a').server.causes['no-second-copy'])
  world.force('a')
  t.ok(await serves())
  t.ok(of('a').server.causes['one-copy'])
  await end()
  t.equal(world.pair.primary.server.storage.status.secondCopy.at, 'standby')
})

t.test('a member continues once a read error of its recovery has passed', async (t) => {
  for (const reads of [0, 8, 16, 17, 18, 19, 22]) {
    const { world, serves, end, of } = await open()
    await world.close('b')
    assert.ok(await serves())
    world.cutPower('a')
    world.start('b')
    assert.ok(await world.until(() => of('b').state.stored?.kind === 'recovering', 1_000, 0.05))
    const { steps } = world.disks.b
    await world.until(() => world.disks.b.steps >= steps + reads, 1_000, 0.05)
    world.failDisk('b', 'broken', 20_000)
    t.notOk(await serves(3_000))
    world.failDisk('b', undefined)
    t.ok(await serves(), `after ${reads} steps`)
    await end()
  }
})

t.test('a crash while a force fetches the tail leaves a copied log unusable', async (t) => {
  const { world, check, serves, end, of } = await open()
  const disk = world.disks.b
  const isUnusable = () => of('b').state.stored?.kind === 'unusable'
  world.kill('b')
  assert.ok(await serves())
  world.kill('a')
  check.onLoss()
  disk.revert(disk.image())
  world.start('b')
  assert.ok(await world.until(isUnusable))
  await world.run(1_000)
  const logs = () => [...disk.syncedFiles.keys()].filter((path) => path.endsWith('.log')).length
  const before = logs()
  world.force('b')
  assert.ok(await world.until(() => logs() > before, 3_000, 0.05))
  assert.equal(of('b').state.claim, undefined)
  world.cutPower('b')
  world.start('b')
  await world.run(4_000)
  t.ok(isUnusable())
  world.start('a')
  assert.ok(await world.until(() => world.pair.isPaired))
  t.notOk(disk.files.has('/data/salvaged'), 'the join removes the marker')
  await end()
  t.same(world.findings.violations, [])
})

for (const isWaived of [false, true]) {
  const how = isWaived ? 'with one copy' : 'from a backup'
  t.test(`after a force ${how}, both members continue without the witness`, async (t) => {
    const { world, check, serves, end } = await open()
    world.workload.isIdle = true
    await world.run(2_000)
    const restore = takeBackup(world, 'a')
    for (const id of ids) world.kill(id)
    check.onLoss()
    world.judge.excuses.isInDoubt = true
    if (isWaived) world.arbiter.setDown(true)
    else {
      world.disks.a.wipe()
      await restore()
    }
    world.start('a')
    await world.run(3_000)
    world.force('a')
    world.workload.isIdle = false
    assert.ok(await serves())
    world.cutPower('a')
    world.arbiter.setDown(true)
    world.start(...ids)
    t.ok(await serves())
    await end()
  })
}

t.test('a volume of the witness that is mounted before a member returns is used', async (t) => {
  const { world, check, serves, end } = await open()
  world.kill('b')
  assert.ok(await serves())
  world.arbiter.setDown(true)
  const [mount, putRecordBack] = [world.tail.disk.snapshot(), world.arbiter.copy()]
  check.onLoss()
  world.tail.disk.wipe()
  world.loseRecord()
  world.arbiter.setDown(false)
  await world.run(3_000)
  world.arbiter.setDown(true)
  world.kill('a')
  mount()
  putRecordBack()
  world.arbiter.setDown(false)
  world.start('a')
  t.ok(await serves())
  await end()
})

t.test('a copy counts again as soon as it has paired, without a further write', async (t) => {
  const { world, check, serves, end, of } = await open()
  world.isFeeding = false
  await world.until(() => world.isSettled)
  world.kill('b')
  check.onLoss()
  world.disks.b.revert(world.disks.b.image())
  world.start('b')
  assert.ok(await world.until(() => of('b').role === 'standby', 10_000, 0.05))
  world.arbiter.setDown(true)
  for (const id of ids) world.cutPower(id)
  world.start(...ids)
  world.isFeeding = true
  t.ok(await serves(), 'it votes')
  await end()
})

t.test('a copy counts again once it has joined after a cancelled force', async (t) => {
  const { world, check, serves, end, of } = await open()
  await world.close('b')
  assert.ok(await serves())
  world.kill('a')
  check.onLoss()
  world.disks.b.revert(world.disks.b.image())
  world.start('b')
  assert.ok(await world.until(() => of('b').state.stored?.kind === 'unusable'))
  await world.run(1_000)
  world.force('b')
  assert.ok(await world.until(() => of('b').state.election?.tried, 3_000, 0.05))
  of('b').act(() => of('b').runtime.post({ type: 'force-cancelled' }))
  t.notOk(await serves(3_000))
  world.start('a')
  assert.ok(await world.until(() => world.pair.isPaired))
  assert.ok(await serves())
  world.arbiter.setDown(true)
  for (const id of ids) world.cutPower(id)
  world.start(...ids)
  t.ok(await serves(), 'it votes')
  await end()
  t.same(world.findings.violations, [])
})

t.test('a force just after a read error has passed salvages nothing', async (t) => {
  const { world, serves, end, of } = await open()
  const { frames } = of('b').server.storage.log.durable
  await world.close('b')
  assert.ok(await serves())
  world.cutPower('a')
  world.start('b')
  assert.ok(await world.until(() => of('b').server.replica.current, 1_000, 0.05))
  world.failDisk('b', 'broken', 20_000)
  assert.ok(await world.until(() => of('b').state.stored.isSalvageable, 500, 1))
  world.failDisk('b', undefined)
  world.force('b')
  assert.ok(await world.until(() => of('b').state.stored?.kind === 'recovered', 500, 0.05))
  t.ok(of('b').state.stored.isComplete && of('b').state.stored.frames >= frames)
  t.ok(await serves())
  await end()
})

t.test('a lost tail elects nobody who may lack its calls', async (t) => {
  const { world, check, serves, end } = await withFork()
  check.onLoss()
  world.arbiter.setDown(true)
  world.tail.disk.wipe()
  world.arbiter.setDown(false)
  world.start('a')
  t.notOk(await serves(8_000))
  world.start('b')
  t.ok(await serves())
  await end()
})

for (const cause of ['a damaged vote file', 'a move with one copy']) {
  t.test(`after ${cause}, a former witness elects nobody`, async (t) => {
    const { world, check, serves, end } = await open()
    const restartBoth = async () => {
      if (world.pair.primary.id === 'b') world.switchover(2_000)
      assert.ok(await world.until(() => world.pair.primary?.id === 'a' && world.pair.isPaired))
      for (const id of ['b', 'a']) await world.close(id)
      check.onLoss()
      world.start(...ids)
      assert.ok(await world.until(() => world.pair.isPaired), world.describe())
      assert.ok(await serves())
    }
    world.copies.b = cause === 'a move with one copy' ? 1 : 2
    await restartBoth()
    world.useWitness('second witness')
    await restartBoth()
    if (world.pair.primary.id === 'b') world.switchover(2_000)
    assert.ok(await world.until(() => world.pair.primary?.id === 'a' && world.pair.isPaired))
    await world.close('b')
    assert.ok(await serves())
    world.cutPower('a')

    const { permits } = world.disks.b
    const votes = [...permits.files.keys()].find((path) => path.endsWith('.vote'))
    if (world.copies.b === 2) permits.flip(votes, 200)
    world.copies.b = 2
    world.useWitness('witness')
    world.start('b')
    t.notOk(await serves(5_000))
    check.onLoss()
    await end()
  })
}

t.test('a replaced primary that is elected again repeats no batch of an import', async (t) => {
  const { world, serves, end, of } = await open({ seed: 2 })
  const keys = [1_000_000, 1_000_001]
  const records = keys.map((key) => JSON.stringify({ key, row: {} }))
  const batch = { format: 1, table: 'bills', keys: [], records, isFormer: true, isDryRun: false }
  const send = (id) => {
    const sent = { isOver: false }
    const control = world.network.rowsOf(id)
    const onEnd = () => (sent.isOver = true)
    control.import(batch, new AbortController().signal).then(onEnd, onEnd)
    return sent
  }
  world.kill('b')
  assert.ok(await serves())
  // The batch must not wait behind one of the workload's own import.
  world.workload.isIdle = true
  await world.run(3_000)
  world.partition()
  world.arbiter.cut('a', true)
  world.start('b')
  assert.ok(await world.until(() => of('b').role === 'primary'))
  const first = send('b')
  assert.ok(await world.until(() => first.isOver))
  const client = world.network.connect(world.clock, 60_000, { members: ['b'] })
  let isPaid = false
  client.call('pay', keys[0]).then((result) => (isPaid = result))
  assert.ok(await world.until(() => isPaid))

  const again = send('a')
  await world.run(50)
  world.cutPower('b')
  world.arbiter.cut('a', false)
  assert.ok(await world.until(() => again.isOver))
  world.workload.isIdle = false
  assert.ok(await serves())
  const { bills } = tablesOf(of('a').server.current.state.rows.database)
  t.ok(bills.get(keys[0]).isPaid)
  await end()
})

t.test('a grant that arrives after the election of the peer commits nothing', async (t) => {
  const { world, serves, end } = await open({ hangAfterMs: 500 })
  const claims = () => world.arbiter.record?.primary === 'b'
  world.kill('a')
  assert.ok(await world.until(claims, 1_000, 0.05))
  world.pause('b', 3_000, 'block')
  world.start('a')
  t.ok(await serves(2_900))
  await world.run(3_000)
  t.match(world.eventsOf('role', 'b').slice(-3), [{ role: 'primary' }, {}, { role: 'standby' }])
  await end()
})

t.test('a replaced primary may deliver outputs that its elected successor has', async (t) => {
  const { world, serves, end } = await open({ inFlight: 1, deliverMs: 100 })
  world.kill('b')
  assert.ok(await serves())
  await world.run(2_000)
  world.partition()
  world.arbiter.cut('a', true)
  world.start('b')
  t.ok(await world.until(() => world.sink.begun.at(-1).id === 'b', 5_000, 1))
  const { length } = world.sink.begun
  await world.run(500)
  t.ok(world.sink.begun.slice(length).some(({ id }) => id === 'a'))
  await end()
})

t.test('a grant that has reached no disk does not keep the members from pairing', async (t) => {
  const { world, serves, end, of } = await open()
  world.kill('b')
  assert.ok(await serves())
  world.partition()
  world.arbiter.cut('a', true)
  world.start('b')
  assert.ok(await world.until(() => world.arbiter.record.primary === 'b', 5_000, 0.05))
  world.failDisk('b', 'stalled', 1_000)
  assert.ok(await world.until(() => of('b').server.isPrimary, 500, 0.05))
  world.cutPower('b')
  world.failDisk('b', undefined)
  world.arbiter.setDown(true)
  world.reconnect()
  world.start('b')
  t.ok(await serves())
  t.equal(world.pair.primary.id, 'a')
  await end()
})

t.test('one copy is reported after a restart too, until the peer has joined', async (t) => {
  const { world, serves, end, of } = await open()
  world.cutPower('b')
  assert.ok(await serves())
  world.arbiter.setDown(true)
  await world.run(3_000)
  world.force('a')
  assert.ok(await serves())
  const isReported = () => 'one-copy' in of('a').server.storage.secondCopy.problems
  world.arbiter.setDown(false)
  for (const round of ['first', 'second']) {
    await world.run(500)
    world.kill('a')
    world.start('a')
    t.ok((await serves()) && isReported(), round)
  }
  await end()
  t.notOk(isReported())
})

for (const copies of [2, 1]) {
  t.test(
    `a primary replaces the record of a cancelled switchover, beside copies: ${copies}`,
    async (t) => {
      const { world, serves, end, of } = await open()
      await world.close('b')
      world.copies.b = copies
      assert.ok(await world.pairUp())
      const { epoch } = world.arbiter.record
      await cancelSwitchover(world)
      await world.run(2_000)
      const { record } = world.arbiter
      t.strictSame([record.primary, record.epoch - epoch, of('a').state.epoch], ['a', 1, epoch])
      t.ok(await serves())
      if (copies === 1) return
      world.tail.disk.wipe()
      await world.run(4_000)
      t.strictSame(of('a').server.storage.secondCopy.problems, {})
      for (const id of ids) world.kill(id)
      world.arbiter.setDown(true)
      world.arbiter.setDown(false)
      world.start('b')
      t.ok(await serves(), 'a tail that is lost afterwards is restored')
      await end()
    },
  )
}

for (const copies of [2, 1]) {
  t.test(`a standby with copies: ${copies} takes over after a cancelled switchover`, async (t) => {
    for (const afterMs of [0, 0.5, 1, 2, 3, 5, 8, 13, 50, 1_500]) {
      const { world, serves, end } = await open()
      await world.close('b')
      world.copies.b = copies
      assert.ok(await world.pairUp())
      await cancelSwitchover(world)
      await world.run(afterMs)
      world.cutPower('a')
      t.ok(await serves(), `after ${afterMs} ms`)
      await end()
    }
  })
}

t.test('one copy is still reported once a standby without the option is lost', async (t) => {
  const { world, serves, of } = await open()
  const isReported = () => 'one-copy' in of('a').server.storage.secondCopy.problems
  await world.close('b')
  world.copies.b = 1
  assert.ok((await world.pairUp()) && (await serves()))
  world.cutPower('b')
  t.ok((await serves()) && !of('a').server.peer.link && isReported())
  world.copies.b = 2
  t.ok((await world.pairUp()) && (await serves()) && !isReported())
})

for (const sync of ['interval', 'always']) {
  t.test(
    `a standby keeps no log in memory beside a primary with one copy and ${sync}`,
    async (t) => {
      const { world, serves, end, of } = await open()
      await world.close('b')
      Object.assign(world.copies, { b: 1 })
      Object.assign(world.syncs, { b: sync })
      assert.ok(await world.pairUp())
      world.switchover(2_000)
      await world.run(1_500)
      const { log, secondCopy } = of('a').server.storage
      const { frames } = log
      await world.run(1_500)
      t.equal(of('a').role, 'standby')
      t.ok(secondCopy.recent.base >= frames)
      world.cutPower('b')
      t.ok(await serves())
      await world.run(1_000)
      t.equal('one-copy' in secondCopy.problems, sync === 'interval')
      await end()
    },
  )
}

t.test('an idle primary does not give way to a backup with calls that were dropped', async (t) => {
  const { world, check, end, of } = await open()
  world.workload.isIdle = true
  await world.run(2_000)
  world.cutPower('b')
  await world.run(1_000)
  world.arbiter.setDown(true)
  const calls = world.network.connect(world.clock, 120_000, { members: ['a'] })
  world.workload.clients.callBriefly(calls, 300)
  await world.run(1_000)
  const restore = takeBackup(world, 'a')
  world.cutPower('a')
  check.onLoss()
  await restore()
  world.arbiter.setDown(false)
  world.start('b')
  assert.ok(await world.until(() => of('b').server.isPrimary))
  const { epoch } = of('b').state
  // The workload's clients leave frames when they reconnect, after which no primary gives way.
  const workFrames = t.intercept(SoloLog.prototype, 'workFrames', { value: 0 })
  world.start('a')
  await world.run(3_000)
  workFrames.restore()
  t.has(of('b').state, { role: 'primary', epoch: epoch + 2 }, 'only the epoch of a new folder')
  t.match(of('b').server.causes['transfer-failing'], /a's backup is ahead.*kept; to keep b's/)
  world.kill('a')
  world.disks.a.wipe()
  world.workload.isIdle = false
  await end()
})

t.test('of two backups that are both forced, only the later choice answers', async (t) => {
  const { world, check, serves, end, of } = await open()
  world.workload.isIdle = true
  await world.run(2_000)
  const restores = ids.map((id) => takeBackup(world, id))
  for (const id of ids) world.cutPower(id)
  check.onLoss()
  // TWO-COPIES.md: "A member that was starting begins a new history."
  world.judge.excuses.isInDoubt = true
  for (const restore of restores) await restore()
  world.start(...ids)
  await world.run(3_000)
  t.notOk(world.pair.primary)
  const { epoch } = world.arbiter.record
  world.force('a')
  assert.ok(await world.until(() => world.arbiter.record.epoch > epoch, 1_000, 0.01))
  t.equal(of('a').state.role, 'starting', 'the grant has not arrived')
  world.pause('a', 1_000)
  world.force('b')
  world.workload.isIdle = false
  t.ok(await serves())
  await end()
  t.equal(world.lastPrimary, 'b')
})

t.test('after a forced start, a member and the witness still continue', async (t) => {
  const { world, serves, end } = await open()
  world.judge.excuses.isInDoubt = true
  world.arbiter.setDown(true)
  for (const id of ids) world.cutPower(id)
  world.start('a')
  await world.run(3_000)
  world.force('a')
  assert.ok(await serves())
  world.arbiter.setDown(false)
  await world.run(2_000)
  assert.ok(await world.pairUp())
  await world.run(500)
  for (const id of ids) world.cutPower(id)
  world.start('b')
  t.ok(await serves())
  await end()
})

for (const [when, restarts] of [
  ['at once', false],
  ['after a restart', true],
]) {
  t.test(`a primary reports one copy ${when} if the tail is lost`, async (t) => {
    const { world, check, serves, end, of } = await open()
    const isReported = () => 'one-copy' in of('a').server.storage.secondCopy.problems
    world.cutPower('b')
    assert.ok(await serves())
    t.notOk(isReported())
    check.onLoss()
    // Until the witness notices, it appends to a file that has been deleted.
    check.exposed = Number.POSITIVE_INFINITY
    if (restarts) world.kill('a')
    world.tail.disk.wipe()
    await world.run(1_200)
    if (restarts) world.arbiter.setDown(true)
    world.arbiter.setDown(false)
    world.start('a')
    t.ok((await serves()) && isReported())
    world.kill('a')
    world.start('a')
    t.ok((await serves()) && isReported(), 'the witness remembers it')
    t.ok((await world.pairUp()) && (await serves()) && !isReported())
    world.kill('b')
    t.ok((await serves()) && !isReported(), 'the next tail is whole')
    await end()
  })
}

for (const awayMs of [0, 3_000]) {
  t.test(
    `both members start beside a lost tail, whose witness is away for ${awayMs} ms`,
    async (t) => {
      const { world, check, serves, end } = await open()
      check.onLoss()
      world.arbiter.setDown(true)
      world.tail.disk.wipe()
      // They elect a primary that the record does not know of.
      for (const id of ids) world.kill(id)
      world.start(...ids)
      assert.ok(await serves())
      world.cutPower(world.lastPrimary)
      await world.run(awayMs)
      world.arbiter.setDown(false)
      await world.run(2_000)
      world.start(...ids)
      t.ok(await serves())
      await end()
    },
  )
}

t.test('a tail that is lost while the members are paired leaves two copies', async (t) => {
  const { world, check, serves, of } = await open()
  check.onLoss()
  world.arbiter.setDown(true)
  world.tail.disk.wipe()
  assert.ok(await serves())
  world.arbiter.setDown(false)
  world.kill('b')
  t.ok(await serves())
  t.strictSame(of('a').server.storage.secondCopy.problems, {})
})

t.test('a member that has lost its last write does not continue without its peer', async (t) => {
  const { world, check, serves, end, of } = await open()
  const { path, bytes } = of('b').server.storage.folder.segments.at(-1)
  assert.ok(await serves())
  for (const id of ids) world.kill(id)
  check.onLoss()
  world.disks.b.truncate(path, bytes)
  world.start('b')
  t.notOk(await serves(5_000))
  t.equal(of('b').server.storage.status.state, 'unusable')
  world.start('a')
  t.ok(await serves())
  await end()
})

t.test('a switchover waits until the disk of the primary has every frame', async (t) => {
  const { world, serves, end, of } = await open()
  const { log } = of('a').server.storage
  // A failing timer then gives the only frames, which have neither a caller nor an output.
  const isTimerFailing = () => of('a').server.replica.timers.has('flaky')
  do {
    world.workload.isIdle = false
    assert.ok(await world.until(isTimerFailing, 20_000, 1))
    world.workload.isIdle = true
    await world.run(400)
  } while (!isTimerFailing())
  world.failDisk('a', 'stalled', 800)
  assert.ok(await world.until(() => log.durable.frames < log.frames, 500, 1))
  world.clock.setTimer(millis(300), () => world.failDisk('a', undefined))
  world.switchover(5_000)
  assert.ok(await world.until(() => of('a').role === 'standby', 5_000, 0.1))
  t.equal(log.durable.frames, log.frames)
  world.workload.isIdle = false
  t.ok(await serves())
  await end()
})

t.test(
  'a member with a stalled disk leaves the role to a restarted peer that it cannot hear',
  async (t) => {
    const { world, serves, end, of } = await open()
    world.kill('b')
    assert.ok(await serves())
    world.partition()
    world.failDisk('a', 'stalled', 20_000)
    world.start('b')
    assert.ok(await world.until(() => of('b').server.isPrimary))
    const { length } = world.eventsOf('role')
    await world.run(3_000)
    t.strictSame(
      world
        .eventsOf('role')
        .slice(length)
        .filter(({ role }) => role === 'primary'),
      [],
    )
    world.failDisk('a', undefined)
    await end()
  },
)

t.test(
  'a tail that is lost beside a paired primary is begun again within two seconds',
  async (t) => {
    const { world, check, serves, end } = await open()
    check.onLoss()
    world.tail.disk.wipe()
    await world.run(2_100)
    for (const id of ids) world.cutPower(id)
    world.start('b')
    t.ok(await serves())
    await end()
  },
)

t.test('a restarted primary reports one copy if the witness is rolled back', async (t) => {
  const { world, check, serves, of } = await open()
  world.cutPower('b')
  assert.ok(await serves())
  const rollBack = world.tail.disk.snapshot()
  assert.ok(await serves())
  await world.run(300)
  world.kill('a')
  world.arbiter.setDown(true)
  check.onLoss()
  rollBack()
  world.arbiter.setDown(false)
  world.start('a')
  t.ok(await serves())
  t.ok(of('a').server.storage.secondCopy.problems['one-copy'])
})

t.test(
  'a standby beside a primary with one copy reports a witness that takes no tail',
  async (t) => {
    const { world, of } = await open()
    const problem = () => of('a').server.storage.secondCopy.problems['tail-failing']
    await world.close('b')
    world.copies.b = 1
    assert.ok(await world.pairUp())
    world.switchover(2_000)
    await world.run(3_000)
    t.strictSame([of('a').role, problem()], ['standby', undefined])
    world.tail.disk.fault = 'full'
    t.ok(await world.until(problem, 5_000))
    world.tail.disk.fault = undefined
    t.ok(await world.until(() => !problem(), 5_000))
  },
)

t.test('a member that restarts alone after a switchover has two copies', async (t) => {
  const { world, serves, of } = await open()
  world.switchover(2_000)
  assert.ok((await world.until(() => of('b').server.isPrimary)) && (await serves()))
  await world.run(300)
  for (const id of ids) world.kill(id)
  world.start('b')
  t.ok(await serves())
  t.strictSame(of('b').server.storage.secondCopy.problems, {})
})

t.test(
  'a primary that is replaced and elected again leaves one timeline in the archive',
  async (t) => {
    const world = stored(twoCopies)
    const archive = new ArchiveCheck(world)
    const { primary, standby } = await started(world)
    world.kill(standby)
    await world.run(1_500)
    // The successor archives these frames first, and writes nothing to the tail.
    archive.store.fault = 'down'
    await world.run(1_500)
    world.partition()
    world.arbiter.cut(primary, true)
    world.start(standby)
    assert.ok(await world.until(() => world.pair.member(standby).server.isPrimary, 5_000, 0.05))
    world.arbiter.cut(standby, true)
    archive.store.fault = undefined
    await world.run(1_500)
    world.kill(standby)
    world.arbiter.cut(standby, false)
    world.arbiter.cut(primary, false)
    await world.run(3_000)
    world.reconnect()
    t.ok(await world.pairUp())
    await world.finish()
    await archive.finish()
  },
)
