// suite: integration, computing
/** What an archive holds after failovers, deployments, outages of its store, damage and retention. */

import t from 'tap'
import { timelinesOf } from '#lib/archive/timelines.js'
import { dayMs, removeExpired } from '#lib/archive/write/retention.js'
import { peerOf } from '#lib/util/branded.js'
import { assertClean, codesOf, started, storageOf, stored } from '../scripted.js'
import { ids } from '../world.js'
import { ArchiveCheck } from './check.js'

const tables = { kind: 'service', isStrict: true, tables: 'always', paceMs: 80 }

async function archived(settings = {}, options = {}) {
  const world = stored({ hasArbiter: true, compactBytes: 16_384, paceMs: 30, ...settings })
  const archive = Object.assign(new ArchiveCheck(world), options)
  await started(world, 1_500)
  const primary = () => world.pair.primary.id
  return {
    ...{ world, archive, primary, store: archive.store },
    status: () => storageOf(world, primary()).status.archive,
    spans: async () => (await archive.open()).timelines.map(({ spans }) => spans),
    async settle(t) {
      await assertClean(t, world)
      await archive.finish()
      t.same(world.findings.violations, [])
    },
  }
}

async function rejoin(world) {
  await world.run(300)
  await world.pairUp()
  await world.run(400)
}

const suggested = ({ message }) =>
  [...message.matchAll(/--at (\S+Z)/g)].map(([, time]) => Date.parse(time))

const kinds = {
  'an app': { kind: 'plain' },
  'a shared state': { kind: 'shared' },
  'a service': { kind: 'service', sync: 'always', sendsFiles: true, compactsByReplay: true },
  tables,
}
for (const [name, settings] of Object.entries(kinds)) {
  t.test(`the archive of ${name} has no gap after kills, a switchover and restarts`, async (t) => {
    const { world, primary, spans, settle } = await archived(settings)
    const faults = [
      () => world.kill(primary()),
      () => world.kill(primary()),
      () => world.switchover(1_000),
      () => world.close(primary()),
      () => world.close(...ids),
      () => ids.map((id) => world.kill(id)),
    ]
    for (const inject of faults) {
      await inject()
      await rejoin(world)
    }
    await settle(t)
    t.same(
      (await spans()).map(({ length }) => length),
      [1],
    )
  })
}

t.test(
  'a new primary with tables continues the log, also after an outage of the store',
  async (t) => {
    const { world, archive, store, primary, status, spans, settle } = await archived(tables)
    const accepted = world.judge.acceptedCount
    store.fault = 'down'
    await world.run(3_000)
    t.ok(world.judge.acceptedCount > accepted, 'calls are answered')
    t.match([status().state, status().lagMs >= 3_000], ['failing', true])
    world.kill(primary())
    await rejoin(world)
    store.fault = undefined
    await settle(t)
    t.match(
      [archive.counts, status()],
      [
        { generations: 2, continued: 1 },
        { state: 'ok', gaps: 0 },
      ],
    )
    t.equal((await spans()).flat().length, 1)
  },
)

t.test('a member that starts alone archives the end of the log that it replaces', async (t) => {
  const { world, spans, settle } = await archived({ ...tables, sync: 'always' })
  for (const id of ids) world.cutPower(id)
  world.start('a')
  t.ok(await world.until(() => world.pair.primary))
  await settle(t)
  t.equal((await spans()).flat().length, 1)
})

for (const [release, settings] of Object.entries({
  'new-table': tables,
  migrated: { kind: 'service' },
  'fee-always': { kind: 'service' },
})) {
  t.test(`the deployment of ${release} and its rollback leave no gap`, async (t) => {
    const { world, archive, primary, spans, settle } = await archived({
      ...settings,
      deploys: true,
    })
    const [[{ to: at }]] = await spans()
    const before = await archive.restore({ at })
    for (const name of [release, world.workload.firstRelease]) {
      for (const id of [peerOf(primary()), primary()]) {
        await world.close(id)
        world.install(id, name)
        await rejoin(world)
      }
    }
    await settle(t)
    t.equal((await spans()).flat().length, 1)
    t.same((await archive.restore({ at })).settings, before.settings, 'the code of that moment')
  })
}

t.test('a long outage leaves a gap, and the disk stays bounded', async (t) => {
  const { world, archive, store, primary, status, spans, settle } = await archived(
    { compactBytes: 8_192 },
    { minKeptBytes: 0 },
  )
  store.fault = 'stalled'
  await world.run(31_000)
  t.ok(storageOf(world, primary()).problems['archive-behind'])
  t.ok(storageOf(world, primary()).status.diskBytes < 7 * 8_192)
  store.fault = undefined
  await settle(t)
  await world.run(500)
  const [[first, second]] = await spans()
  t.equal(status().gaps, 1)
  const refusals = [
    [first.to + 1, [first.to, second.from]],
    [first.from - 1, [first.from]],
    [second.to + 1, [second.to]],
  ]
  for (const [at, nearest] of refusals) {
    const error = await archive.restore({ at }).catch((error) => error)
    t.same([error.code, suggested(error)], ['ERR_HOTPAIR_ARCHIVE_MOMENT', nearest])
    for (const at of nearest) await t.resolves(archive.restore({ at }))
  }
})

t.test('an idle pair sends no request', async (t) => {
  const { world, store, settle } = await archived({ kind: 'service' })
  await settle(t)
  await world.run(2_000)
  const { requests } = store
  await world.run(20_000)
  t.equal(store.requests, requests)
})

t.test(
  'each damaged or missing object is avoided, or named with a moment that works',
  async (t) => {
    const { world, archive, store, primary, spans, settle } = await archived(tables)
    world.kill(primary())
    await rejoin(world)
    await settle(t)
    const [[{ from, to }]] = await spans()
    const harms = {
      flipped: ({ bytes }) =>
        Buffer.from(bytes).fill(~bytes.at(-20), bytes.length - 20, bytes.length - 19),
      truncated: ({ bytes }) => bytes.subarray(0, -1),
      swapped: (own) => [...store.objects.values()].findLast((each) => each !== own).bytes,
      missing: () => undefined,
    }
    const seen = new Set()
    for (const at of [Math.round((from + to) / 2), to]) {
      const { hash } = await archive.restore({ at })
      for (const [index, [key, object]] of [...store.objects].entries()) {
        for (const harm of ['missing', ['flipped', 'truncated', 'swapped'][index % 3]]) {
          const bytes = harms[harm](object)
          if (bytes) store.objects.set(key, { ...object, bytes })
          else store.objects.delete(key)
          const result = await archive.restore({ at }).catch((error) => error)
          const isRefused = /_(STORAGE_DAMAGED|ARCHIVE_MOMENT)$/.test(result.code)
          const isRight = isRefused ? !bytes || result.message.includes(key) : result.hash === hash
          if (!isRight) t.fail(`${key} ${harm}: ${result.message}`)
          for (const at of isRefused ? suggested(result) : []) await archive.restore({ at })
          seen.add(
            isRefused
              ? suggested(result).length > 0 && 'refused'
              : result.damaged.length > 0 && 'avoided',
          )
          store.objects.set(key, object)
        }
      }
    }
    t.ok(seen.has('refused') && seen.has('avoided'))
  },
)

t.test('an archive that was emptied is filled again', async (t) => {
  const { world, archive, store } = await archived({ compactBytes: 1e7, paceMs: 500 })
  store.objects.clear()
  await world.run(62_000)
  await assertClean(t, world)
  await archive.catchUp()
  t.match(await archive.restore(), { hash: world.stateOf().hash, damaged: { length: 0 } })
})

t.test("another pair's archive, or one of a later format, is left alone", async (t) => {
  const owners = {
    FOREIGN: { version: 1, pair: 'other' },
    FORMAT: { version: 2, pair: 'simulated' },
  }
  for (const [code, owner] of Object.entries(owners)) {
    const world = stored()
    const { objects } = new ArchiveCheck(world).store
    objects.set('archive.json', { bytes: Buffer.from(JSON.stringify(owner)), modifiedAt: 0 })
    await started(world, 1_500)
    for (const id of ids)
      t.match(storageOf(world, id).problems['archive-failing'], `ERR_HOTPAIR_STORAGE_${code}`)
    t.equal(objects.size, 1)
    await assertClean(t, world)
  }
})

t.test('both sides of a split brain are kept, and the operator chooses', async (t) => {
  const { world, archive } = await archived({ hasArbiter: false })
  world.partition()
  await world.run(4_000)
  const { timelines } = await archive.open()
  const at = Math.min(...timelines.map(({ to }) => to))
  await t.rejects(archive.restore({ at }), { code: 'ERR_HOTPAIR_ARCHIVE_MOMENT' })
  const sides = []
  for (const { id } of timelines) {
    const { count, hash } = await archive.restore({ timeline: id })
    const hasState = (each) => world.judge.framesOf(world.stateOf(each)).has(`${count}:${hash}`)
    sides.push(world.pair.members.filter(hasState).map((each) => each.id))
  }
  t.same(sides.sort(), [['a'], ['b']])
})

t.test(
  'retention keeps what was promised, whatever the settings or the clock of a copy',
  async (t) => {
    const keepMs = 6_000
    const { world, archive, store, primary, spans, settle } = await archived(
      { compactBytes: 8_192 },
      { keepMs },
    )
    for (const _ of ids) {
      await world.run(7_000)
      world.kill(primary())
      await rejoin(world)
    }
    await settle(t)
    const wall = world.clock.wall()
    await removeExpired(await archive.open(), { keepDays: 0, wall: wall + 400 * dayMs })
    const [[{ from, to }]] = await spans()
    t.ok(
      from <= wall - keepMs && from > wall - 2 * keepMs,
      'it begins just before the oldest moment',
    )
    t.equal((await archive.open()).generations.size, 2)
    for (let at = from; at <= to; at += 1_000) await archive.restore({ at })

    for (const object of store.objects.values()) object.modifiedAt -= dayMs
    store.objects.get(
      [...store.objects.keys()].findLast((key) => key.endsWith('manifest')),
    ).modifiedAt = wall + dayMs
    await removeExpired(await archive.open(), { keepDays: 0, wall: wall + dayMs })
    t.equal([...store.objects.keys()].filter((key) => key.endsWith('.snapshot')).length, 1)
    t.equal((await archive.restore()).hash, world.stateOf().hash, 'the last state never expires')
  },
)

t.test('a pair with little traffic archives a snapshot after a day', async (t) => {
  const { world, store } = await archived({ ...tables, sync: 'always', compactBytes: 1e8 })
  const snapshots = () =>
    [...store.objects.keys()].filter((key) => key.endsWith('.snapshot')).length
  await world.run(2_000)
  t.equal(snapshots(), 1)
  world.findings.makeVoid('S2', 'S5')
  world.pair.primary.server.replica.clock.replayed(Math.floor(world.clock.wall()) + 1.1 * dayMs)
  await world.run(6_000)
  t.equal(snapshots(), 2)
})

t.test('a log of more than one listing is restored and expires', async (t) => {
  const { world, archive, store, spans, settle } = await archived(
    { sync: 'always', segmentBytes: 1 },
    { keepMs: 0, minKeptBytes: 0 },
  )
  const firstGroup = () => [...store.objects.keys()].filter((key) => /log\/0+\//.test(key))
  await world.until(() => firstGroup().length === 1_000, 120_000, 1_000)
  await world.run(4_000)
  await settle(t)
  const [{ snapshots }] = (await archive.open()).generations.values()
  for (const { key } of snapshots.slice(1, -1)) store.objects.delete(key)
  const { frames } = await archive.restore({ at: snapshots.at(-1).at - 1 })
  t.ok(frames > Number(firstGroup().at(-1).split('-')[5]))
  store.objects.get(snapshots[0].key).modifiedAt += dayMs
  await removeExpired(await archive.open(), { keepDays: 0, wall: Infinity })
  t.same([firstGroup(), (await spans()).flat().length], [[], 1])
  t.equal((await archive.restore()).hash, world.stateOf().hash)
})

t.test('the lag grows while the disk of the primary is broken', async (t) => {
  const { world, primary, status, settle } = await archived({ maxQueuedBytes: 16_384 })
  world.failDisk(primary(), 'broken', 5_000)
  storageOf(world, primary()).log.openGap('broken')
  await world.run(5_000)
  t.ok(status().lagMs > 4_000)
  world.failDisk(primary(), undefined)
  await settle(t)
})

t.test('a pair that starts empty does not pass for the latest state', async (t) => {
  const { world, archive } = await archived({ hasArbiter: false })
  await world.run(3_000)
  world.findings.makeVoid('S1', 'S2', 'S3', 'S4', 'S5')
  await world.close(...ids)
  for (const id of ids) world.disks[id].wipe()
  world.isFeeding = false
  await world.run(5_000)
  await rejoin(world)
  await t.rejects(archive.restore(), { code: 'ERR_HOTPAIR_ARCHIVE_MOMENT', message: /empty state/ })
})

t.test('the clock of a standby does not date its empty state after the first frame', async (t) => {
  const world = stored({ compactBytes: 1e7, onLoss: 'go', sendsFiles: true })
  const archive = new ArchiveCheck(world)
  world.workload.isIdle = true
  archive.store.fault = 'down'
  world.start('a')
  await world.until(() => world.pair.primary)
  await world.pairUp()
  world.workload.isIdle = false
  await world.run(500)
  world.kill('a')
  archive.store.fault = undefined
  await assertClean(t, world)
  await archive.catchUp()
  const [{ from }] = (await archive.open()).timelines[0].spans
  const [first] = [...archive.store.objects.keys()].filter((key) =>
    /-0-[1-9]\d*(-\d+){3}\.log/.test(key),
  )
  t.ok(from <= Number(first.split('-').at(-3)))
})

t.test('frames that a former primary never committed are no part of any moment', async (t) => {
  const settings = { kind: 'plain', sendsFiles: true, paceMs: 5, wallA: 0, wallB: 0 }
  const { world, archive, primary, settle } = await archived(settings)
  const former = primary()
  world.arbiter.cut(former, true)
  world.partition()
  await world.run(60)
  // The successor's first frames have the positions of the lost ones, and later times.
  const at = Math.round(world.clock.wall())
  world.workload.isIdle = true
  await world.run(500)
  world.arbiter.cut(former, false)
  world.reconnect()
  await rejoin(world)
  world.switchover(1_000)
  await rejoin(world)
  t.equal(primary(), former)
  world.workload.isIdle = false
  await world.run(500)
  await settle(t)
  t.ok(await archive.checkMoment({ at }, world.judge.framesOf(world.stateOf())))
  t.same(world.findings.violations, [])
})

const logLosses = {
  'its files were deleted': (world, id) => world.disks[id].wipe(),
  'its disk was too slow': (world, id) => storageOf(world, id).log.openGap('the disk is too slow'),
}
for (const [cause, loseLog] of Object.entries(logLosses)) {
  t.test(`a closing primary archives the log that it has rewritten because ${cause}`, async (t) => {
    const { world, archive, primary } = await archived({ kind: 'plain' })
    const id = primary()
    await world.close(peerOf(id))
    await world.run(700)
    const { replica } = world.pair.primary.server
    loseLog(world, id)
    await world.close(id)
    t.notOk(codesOf(world).includes('ERR_HOTPAIR_ARCHIVE'))
    t.equal((await archive.restore()).frames, replica.frames)
  })
}

t.test('generations of one primary that end at the same frame are one timeline', async (t) => {
  const { world, archive, primary } = await archived({ kind: 'plain' })
  const id = primary()
  await world.close(peerOf(id))
  await world.run(700)
  world.disks[id].wipe()
  await world.close(id)
  const closed = [...(await archive.open()).generations.values()].find(({ note }) => note?.closing)
  t.ok(closed.note.closing.isSolo)
  for (const startedAt of [closed.startedAt - 1, closed.startedAt]) {
    const earlier = { ...closed, id: `${closed.id}0`, startedAt, note: undefined }
    for (const listed of [
      [earlier, closed],
      [closed, earlier],
    ]) {
      const timelines = timelinesOf({ generations: new Map(listed.map((each) => [each.id, each])) })
      t.same(
        timelines.map(({ generations }) => generations.map((each) => each.id)),
        [[earlier.id, closed.id]],
      )
    }
  }
})

t.test('a backlog that outlasts the close is reported, and uploaded later', async (t) => {
  // The log files are so small that they come faster than they can be uploaded.
  const settings = { kind: 'plain', sync: 'always', segmentBytes: 256, paceMs: 5 }
  const { world, settle } = await archived({ ...settings, compactBytes: 1_048_576 })
  await world.run(1_500)
  world.alarms.start()
  await world.close(...ids)
  t.match(world.faults.at(-1).error.message, /closes before the archive/)
  await rejoin(world)
  await settle(t)
})

t.test('a recovered primary that closes before its first write archives its log', async (t) => {
  const { world, archive, primary } = await archived({ ...tables, sync: 'always' })
  const id = primary()
  await world.close(peerOf(id))
  await world.run(700)
  world.kill(id)
  world.overrides[id] = { sources: 64 }
  world.start(id)
  await world.until(() => world.pair.primary, 15_000, 0.01)
  const { replica, storage } = world.pair.primary.server
  t.notOk(storage.mayCommit)
  await world.close(id)
  t.equal((await archive.restore()).frames, replica.frames)
})
