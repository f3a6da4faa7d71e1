// suite: integration, computing
/** A joining member that has no memory for two states. */

import t from 'tap'
import { SystemMemory } from '#lib/memory/system.js'
import { eventually } from '../../support/timing.js'
import {
  assertClean,
  assertNothingLost,
  codesOf,
  heapForOneState,
  roleOf,
  started,
  storageOf,
  stored,
  storedPair,
} from '../scripted.js'

const base = {
  kind: 'service',
  hasArbiter: true,
  deploys: true,
  sendsFiles: true,
  compactsByReplay: true,
  memory: heapForOneState,
}

const isReleased = (world, id) =>
  roleOf(world, id) === 'loading' && world.pair.member(id).server.current === undefined
const untilReleased = (world, id) => world.until(() => isReleased(world, id), 5_000, 0.1)

/** Each makes a member need a new state, and resolves with it and its primary. */
const joins = {
  async 'a member with new code'(world) {
    await world.close('b')
    world.install('b', 'refactored')
    world.start('b')
    return ['b', 'a']
  },
  async 'a deposed primary'(world) {
    storageOf(world, 'a').mark('altered')
    world.pause('a', 2_000)
    await world.run(1_990)
    return ['a', 'b']
  },
}

for (const sync of ['interval', 'always']) {
  for (const [name, join] of Object.entries(joins)) {
    const released = async (t) => {
      const world = await storedPair({ ...base, sync }, 400)
      const [joiner, primary] = await join(world)
      t.ok(await untilReleased(world, joiner))
      return { world, joiner, primary, frames: storageOf(world, joiner).log.frames }
    }

    t.test(`with '${sync}', ${name} drops its state and joins`, async (t) => {
      await assertNothingLost(t, (await released(t)).world)
    })

    for (const isClosed of [false, true]) {
      t.test(
        `with '${sync}', ${name} reads its state again ${isClosed ? 'after a close' : 'without a primary'}`,
        async (t) => {
          const { world, joiner, primary, frames } = await released(t)
          world.kill(primary)
          if (isClosed) await world.close(joiner).then(() => world.start(joiner))
          await world.run(2_000)
          t.same(
            [roleOf(world, joiner), storageOf(world, joiner).status.logEnd?.frames],
            ['starting', frames],
          )
          await assertClean(t, world)
        },
      )
    }
  }
}

/** Its recovery checks the state against the digests in the log. */
const afterCrash = {
  async 'a crashed member with new code'(world) {
    world.kill('b')
    world.install('b', 'refactored')
    world.start('b')
    return ['b', 'a']
  },
}

for (const [name, join] of Object.entries({ ...joins, ...afterCrash })) {
  t.test(`nothing keeps the dropped state of ${name} in memory`, async (t) => {
    // Such a service tracks what its frames change.
    const world = await storedPair({ ...base, sync: 'always', isStrict: true }, 400)
    const [joiner] = await join(world)
    const { replica } = world.pair.member(joiner).server
    let dropped: WeakRef<object> | undefined
    const { release } = replica
    replica.release = () => {
      if (replica.current) dropped = new WeakRef(replica.current.state.state)
      release.call(replica)
    }
    t.ok(await untilReleased(world, joiner))
    t.ok(dropped)
    // The simulation stands still, but V8's background compiler may hold the state for a moment.
    await eventually(() => {
      new SystemMemory(undefined).collect()
      return dropped?.deref() === undefined
    }, 'the state is collected')
  })
}

t.test('a member whose disk fails keeps its state', async (t) => {
  const world = await storedPair({ ...base, sync: 'interval' }, 400)
  world.disks.a.fault = 'full'
  await world.run(300)
  await joins['a deposed primary'](world)
  t.ok(await world.until(() => codesOf(world).includes('ERR_HOTPAIR_NO_MEMORY')))
  t.notOk(isReleased(world, 'a'))
  world.disks.a.fault = undefined
  await assertNothingLost(t, world)
})

t.test('without storage, the state is dropped only for a complete snapshot', async (t) => {
  const posted = { a: [], b: [] }
  const step = (own) => (state, event, config) => {
    posted[config.self].push(event.type)
    return own(state, event, config)
  }
  const world = stored({
    wraps: { step },
    kind: 'plain',
    sync: undefined,
    hasArbiter: true,
    memory: heapForOneState,
  })
  world.changeApp = (app) => ({
    ...app,
    init: () => ({ ...app.init(), ballast: 'x'.repeat(600_000) }),
  })
  const { primary: deposed } = await started(world, 100)
  world.pause(deposed, 2_000)
  await world.run(1_990)
  t.notOk(await world.until(() => isReleased(world, deposed), 1_000, 0.1))
  t.match(posted[deposed].join(), 'state-released,load-installed')
  t.ok(await world.until(() => world.pair.isPaired))
})
