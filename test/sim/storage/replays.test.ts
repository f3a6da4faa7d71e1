// suite: integration, computing
/** A price file changes, so a replay of the log gives the same replies and another state. */

import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { codesOf, stored, storedPair } from '../scripted.js'
import { ids } from '../world.js'

/** The seed makes the clients call `book`, which only stores its price. */
const deployed = {
  ...{ seed: 3, kind: 'service', hiddenInput: 'file', sync: 'always', hasArbiter: true },
  ...{ sendsFiles: true, compactsByReplay: true, deploys: true },
}

const running = (settings) => storedPair({ ...deployed, ...settings }, 400)

/** No frame is between the members meanwhile. */
async function changeFile(world) {
  world.isFeeding = false
  await world.run(700)
  world.workload.quotes.file = 12
  world.isFeeding = true
}

const firstPrices = (world) =>
  world.pair.members.map((member) => world.stateOf(member).prices.get('item 1'))

async function crashBoth(world) {
  for (const id of ids) world.cutPower(id)
  world.start(...ids)
  return await world.until(() => world.pair.isPaired, 5_000)
}

for (const digestSliceWork of [16, 3_072]) {
  const size = digestSliceWork === 16 ? 'a large state' : 'a small state'

  t.test(`compaction keeps ${size} as it is live`, async (t) => {
    const world = await running({ digestSliceWork, compactBytes: 65_536 })
    const storages = world.pair.members.map(({ server }) => server.storage)
    await changeFile(world)
    t.same(
      storages.map(({ status }) => status.compactions),
      [0, 0],
    )
    await world.until(() => storages.every(({ status }) => status.compactions > 0))
    for (const { problems } of storages) t.match(problems['compaction-failing'], /state after/)
    await world.until(() => storages.every(({ status }) => status.compactions > 1))
    for (const { problems } of storages) t.equal(problems['compaction-failing'], undefined)
    t.same([await crashBoth(world), firstPrices(world)], [true, [0, 0]])
  })

  for (const release of ['first', 'refactored', 'migrated']) {
    t.test(`the release ${release} joins with ${size} as it is live`, async (t) => {
      const world = await running({ digestSliceWork })
      const standby = peerOf(world.lastPrimary)
      await world.close(standby)
      world.disks[standby].wipe()
      await changeFile(world)
      world.install(standby, release)
      world.start(standby)
      t.ok(await world.until(() => world.pair.isPaired))
      t.same(firstPrices(world), [0, 0])
    })
  }

  for (const remedy of ['the former file', 'force']) {
    t.test(`recovery of ${size} stops, and continues with ${remedy}`, async (t) => {
      const world = await running({ digestSliceWork })
      await changeFile(world)
      t.same([await crashBoth(world), codesOf(world)], [false, ['ERR_HOTPAIR_RESULTS_DIFFER']])
      t.match(world.faults[0].error.message, /code is unchanged.*force/)
      const { storage, counts } = world.pair.member(world.lastPrimary).server
      t.ok(storage.status.logEnd.frames >= counts.whole && counts.whole > 0)
      world.judge.excuses.isInDoubt = remedy === 'force'
      if (remedy === 'force') world.force(world.lastPrimary)
      else {
        world.workload.quotes.file = 0
        await crashBoth(world)
      }
      t.ok(await world.until(() => world.pair.isPaired))
      t.same(firstPrices(world), remedy === 'force' ? [12, 12] : [0, 0])
    })
  }
}

for (const name of ['quote', 'book']) {
  t.test(`with 'always', a crash right after the answer to ${name} is checked`, async (t) => {
    const world = stored(deployed)
    world.isFeeding = false
    world.start(...ids)
    await world.until(() => world.pair.isPaired)
    await world.close(peerOf(world.lastPrimary))
    const client = world.network.connect(world.clock, 1_000)
    void client.call(name, 'item 1').then(() => world.cutPower(world.lastPrimary))
    await world.until(() => world.pair.members.length === 0)
    world.workload.quotes.file = 12
    t.same([await crashBoth(world), codesOf(world)], [false, ['ERR_HOTPAIR_RESULTS_DIFFER']])
  })
}
