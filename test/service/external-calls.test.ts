// suite: integration
/** Deliveries and effects on loopback: handovers, the status, restarts and a client of 0.2.0. */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { defineService } from 'hotpair/service'
import t from 'tap'
import { portsOfPair } from '../member/support.js'
import { installFormer, skip } from '../process/former.js'
import { eventually } from '../support/timing.js'
import { openClient, openServer, openServers } from './support.js'

for (const [how, version] of [
  ['switchover', '1'],
  ['switchover', '2'],
  ['close', '1'],
  ['close', '2'],
]) {
  t.test(`a deliver that calls the service allows a ${how} to version ${version}`, async (t) => {
    const [servers, delivered, ports] = [{}, [], await portsOfPair()]
    const open = async (member, version) => {
      const service = defineService({
        version,
        migrate: (state) => state,
        init: () => [],
        commands: {
          buy: (_state, id, ctx) => ctx.send(Buffer.from(`${id}`)),
          settle: (state, id) => state.push(id),
        },
        async deliver({ data, isRepeat }, { signal }) {
          await sleep(30)
          await servers[member].call('settle', Number(Buffer.from(data)), { signal })
          delivered.push(isRepeat)
        },
      })
      servers[member] = await openServer(t, service, [member, ports])
    }
    await Promise.all([open('a', '1'), open('b', version)])
    await Promise.all([servers.a.member.until('paired'), servers.b.member.until('paired')])
    const [from, to] =
      servers.a.member.role === 'primary' ? [servers.a, servers.b] : [servers.b, servers.a]
    const client = await openClient(t, [from, to])
    let count = 0
    await client.call('buy', count++)
    const buy = async () => {
      for (; from.member.role === 'primary'; await sleep(2)) await client.call('buy', count++)
    }
    await Promise.all([from.member[how](), buy()])
    await eventually(() => delivered.length >= count, 'all are delivered')
    t.same(delivered, Array(count).fill(false), 'none is a repeat')
    t.same(
      to.member.read((state) => state.toSorted((one, other) => one - other)),
      [...delivered.keys()],
    )
  })
}

/** The provider fails until `isUp` is set. */
function createShop() {
  const provider = { isUp: false, keys: new Set() }
  const ask = () => provider.isUp || Promise.reject(new Error('the provider is down'))
  const service = defineService({
    init: () => ({}),
    commands: {
      buy: (_state, _args, ctx) => ctx.start('charge'),
      send: (_state, length, ctx) => ctx.send(Buffer.alloc(length)),
    },
    effects: {
      charge: {
        run: (_args, { key }) => provider.keys.add(key) && ask(),
        retry: { attempts: Number.POSITIVE_INFINITY, maxDelayMs: 20 },
        overdueMs: 50,
      },
    },
    deliver: ({ data }) => sleep(20).then(() => data.length > 0 || ask()),
  })
  return { provider, service }
}

const untilProblems = ({ member }, kinds) =>
  eventually(
    () => [...new Set(member.status().problems.map(({ kind }) => kind))].join() === kinds,
    kinds,
  )

t.test('overdue effects and deliveries show on both members, and are reported once', async (t) => {
  const { provider, service } = createShop()
  const { primary, standby } = await openServers(t, service, { deliverTimeoutMs: 400 })
  const answer = primary.call('buy')
  for (let length = 0; length < 20; length += 1)
    await sleep(10).then(() => primary.call('send', length))
  await untilProblems(standby, 'deliveries-overdue,effects-overdue')
  provider.isUp = true
  t.equal(await answer, true)
  await untilProblems(standby, '')
  const faults = primary.faults.filter(({ message }) => message.includes('is down'))
  t.same(faults.map(({ code }) => code).sort(), ['ERR_HOTPAIR_DELIVER', 'ERR_HOTPAIR_EFFECT'])
})

t.test('a stored effect outlasts a stop of both, and code that lacks it', async (t) => {
  const { provider, service } = createShop()
  const [folder, ports] = [t.testdir(), await portsOfPair()]
  const during = async (code, use) => {
    const open = (id) => openServer(t, code, [id, ports], { storage: { folder: join(folder, id) } })
    const servers = await Promise.all(['a', 'b'].map(open))
    await Promise.all(servers.map(({ member }) => member.until('paired')))
    await use(servers.find(({ member }) => member.role === 'primary'))
    await Promise.all(servers.map((server) => server.close()))
  }
  const buy = (server) => server.call('buy', 0, { idempotencyKey: 'k' }).catch(({ code }) => code)
  await during(service, (server) => {
    void buy(server)
    return eventually(() => provider.keys.size > 0, 'it runs')
  })
  await during({ ...service, effects: {} }, async (server) => {
    await untilProblems(server, 'effect-unknown,standby-unusable')
    t.equal(server.member.status().readiness.isReady, false)
  })
  provider.isUp = true
  await during(service, async (server) => t.equal(await buy(server), true))
  t.equal(provider.keys.size, 1)
})

t.test("a client of release 0.2.0 gets an effect's answer", { skip }, async (t) => {
  const { connect } = await import(join(installFormer('0.2.0'), 'client/index.js'))
  const { provider, service } = createShop()
  const { primary, servers } = await openServers(t, service)
  const client = await connect({ endpoints: servers.map(({ address }) => address) })
  const answers = Promise.all([client.call('buy'), client.call('buy')])
  await client.call('send', 1)
  await primary.close()
  provider.isUp = true
  t.same(await answers, [true, true])
  t.equal(provider.keys.size, 2)
  await client.close()
})
