// suite: integration, computing
/** A member reports whenever the pair's calls do not reach the archive, or moments are lost from it. */

import t from 'tap'
import { findBreaks } from '#lib/archive/breaks.js'
import { readCatalog } from '#lib/archive/catalog.js'
import { removeExpired } from '#lib/archive/write/retention.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { faultsOf, started, storageOf, stored } from '../scripted.js'
import { ids } from '../world.js'
import { ArchiveCheck } from './check.js'
import { directStore, SimStore } from './store.js'

const tables = { kind: 'service', isStrict: true, tables: 'always' }

/** `a` is the primary. `prepare` runs before the members start. */
async function archived(prepare = (_world, _archive) => {}, settings = {}) {
  const world = stored({ paceMs: 500, compactBytes: 1e7, ...settings })
  const archive = new ArchiveCheck(world)
  prepare(world, archive)
  await started(world, 500)
  const switchTo = async (id) => {
    if (world.pair.primary.id !== id) world.switchover(1_000)
    await world.run(1_500)
  }
  await switchTo('a')
  /** Whether it has the problem, and whether its lag shows that. */
  const reportOf = (id) => {
    const { problems, status } = storageOf(world, id)
    return [problems['archive-failing'] !== undefined, status.archive.state === 'failing']
  }
  const lagOf = (id) => storageOf(world, id).status.archive.lagMs
  return { world, archive, switchTo, reportOf, lagOf }
}

function withoutArchive(world, id) {
  const { storage } = world.pair.options
  world.pair.options.storage = (each) => ({
    ...storage(each),
    ...(each === id && { archive: undefined }),
  })
}

const [fine, latent, failing] = [
  [false, false],
  [true, false],
  [true, true],
]

t.test(
  'a peer without an archive is a problem, and the lag grows while it is primary',
  async (t) => {
    const { world, switchTo, reportOf, lagOf } = await archived((world) =>
      withoutArchive(world, 'b'),
    )
    t.same(reportOf('a'), latent)
    await switchTo('b')
    await world.run(2_000)
    t.same([reportOf('a'), lagOf('a') > 3_000], [failing, true])
    await switchTo('a')
    t.same(reportOf('a'), latent)
  },
)

t.test('the lag is above 0 from the instant at which a frame is committed', async (t) => {
  const { world, lagOf } = await archived()
  const storage = storageOf(world, 'a')
  const onCommitted = storage.onCommitted.bind(storage)
  const lags = []
  let last = world.pair.primary.server.counts.committed
  storage.onCommitted = (frameNo) => {
    onCommitted(frameNo)
    if (frameNo > last) lags.push(lagOf('a'))
    last = frameNo
  }
  await world.run(5_000)
  t.equal(Math.min(...lags), 1)
})

t.test('an observer needs none', async (t) => {
  const world = stored({ observer: 'b' })
  new ArchiveCheck(world)
  world.hasStorage.b = false
  world.start(...ids)
  await world.run(2_000)
  t.same(
    [world.pair.primary.isLinked, storageOf(world, 'a').problems['archive-failing']],
    [true, undefined],
  )
})

t.test('a peer with another archive is a problem', async (t) => {
  const other = new SimStore(Date.now, () => 1)
  const { world, switchTo, reportOf } = await archived((_, archive) => {
    archive.storeOf = (id) => (id === 'b' ? other : archive.store)
  })
  t.same(reportOf('b'), failing)
  await switchTo('b')
  await world.run(1_000)
  t.same(ids.map(reportOf), [failing, latent])
})

t.test('a peer that writes to a copy of the archive is found by its uploads', async (t) => {
  const { world, archive, reportOf } = await archived()
  const copy = new SimStore(Date.now, () => 1)
  await world.run(61_000)
  t.same(reportOf('b'), fine)
  for (const [key, object] of archive.store.objects) copy.objects.set(key, object)
  archive.storeOf = (id) => (id === 'b' ? copy : archive.store)
  await world.close('b')
  await world.pairUp()
  await world.run(62_000)
  t.same(reportOf('b'), failing)
})

t.test('a busy pair repairs an archive that has missed some pieces', async (t) => {
  const { world, archive } = await archived()
  const { objects } = archive.store
  await world.run(3_000)
  objects.delete([...objects.keys()].findLast((key) => key.endsWith('.log')))
  await world.run(35_000)
  t.ok((await archive.restore()).frames > world.pair.primary.server.replica.frames - 10)
})

t.test('a standby that may only read finds that out before a failover', async (t) => {
  const { world, archive, reportOf, lagOf } = await archived()
  await world.close('b')
  archive.store.fault = 'full'
  await world.pairUp()
  await world.run(2_000)
  t.same([reportOf('b'), lagOf('b') > 0], [failing, true])
  archive.store.fault = undefined
  await world.run(6_000)
  t.same([reportOf('b'), lagOf('b')], [fine, 0])
})

for (const remedy of ['the volume returns', 'the operator accepts the new one']) {
  t.test(`a missing archive is a problem within a minute, until ${remedy}`, async (t) => {
    const { world, archive, reportOf, lagOf } = await archived()
    const { objects } = archive.store
    const volume = [...objects]
    objects.clear()
    archive.store.everWritten.clear()
    await world.run(35_000)
    t.same(ids.map(reportOf), [failing, failing])
    await world.close(...ids)
    await world.pairUp()
    await world.run(2_000)
    t.same([ids.map(reportOf), lagOf('a') > 1_000], [[failing, failing], true], 'after a restart')
    world.isFeeding = false
    await world.run(3_000)
    if (remedy === 'the volume returns') {
      objects.clear()
      for (const [key, object] of volume) objects.set(key, object)
    } else for (const id of ids) delete archive.knownIds[id]
    await world.run(65_000)
    t.same(ids.map(reportOf), [fine, fine])
    t.equal((await archive.restore()).hash, world.stateOf().hash, 'although the pair is idle')
  })
}

t.test('a missing piece is a fault and a gap, and no listed moment needs it', async (t) => {
  const { world, archive } = await archived(undefined, { ...tables, sync: 'always' })
  await world.run(5_000)
  const { objects } = archive.store
  objects.delete([...objects.keys()].filter((key) => key.endsWith('.log')).at(-3))
  await world.close(...ids)
  await world.pairUp()
  await world.run(2_000)
  const { id } = world.pair.primary
  t.same(
    [
      faultsOf(world).filter((each) => /ARCHIVE/.test(each)),
      storageOf(world, id).status.archive.gaps,
    ],
    [[`${id} ERR_HOTPAIR_ARCHIVE`], 1],
  )
  const catalog = await archive.open()
  const { spans, missing } = await findBreaks(catalog, catalog.timelines[0])
  t.same([spans.length, missing.length], [2, 1])
  for (const { from, to } of spans) for (const at of [from, to]) await archive.restore({ at })
  await t.rejects(archive.restore({ at: spans[0].to + 1 }), { code: 'ERR_HOTPAIR_STORAGE_DAMAGED' })
})

t.test('folders that a versioned bucket still lists cost no request each', async (t) => {
  const { archive } = await archived()
  const direct = directStore(archive.store.objects)
  const expired = `${'1'.padStart(15, '0')}-${'a'.repeat(32)}-b`
  const groups = Array.from({ length: 500 }, (_, at) => ({ name: `${at}`.padStart(10, '0') }))
  let listings = 0
  async function list(folder) {
    listings += 1
    if (folder === `${expired}/log/`) return groups
    return [...(await direct.list(folder)), ...(folder === '' ? [{ name: expired }] : [])]
  }
  const catalog = await readCatalog({ store: { ...direct, list }, crc32c })
  t.ok(listings < 20)

  const [own] = catalog.generations.values()
  const old = { ...own, id: expired, groups: groups.map(({ name }) => Number(name)) }
  const seq = 500_000
  old.snapshots = [{ ...own.snapshots[0], seq, modifiedAt: 0, at: 0 }]
  const policy = { keepDays: 0, wall: Number.POSITIVE_INFINITY, emptied: new Set() }
  const counts = []
  for (const _ of [1, 2]) {
    listings = 0
    await removeExpired({ ...catalog, generations: new Map([[expired, old]]) }, policy)
    counts.push(listings > 400)
  }
  t.same(counts, [true, false])
})
