// suite: integration
/** Calls that arrive in one poll travel together, and do not affect each other. */

import { once } from 'node:events'
import { Agent, request } from 'node:http'
import { defineService, table } from 'hotpair/service'
import t from 'tap'
import { Session } from '#lib/client/session.js'
import { OutboundStream } from '#lib/server/replication/outbound.js'
import { Connection } from '#lib/service/gateway/connection.js'
import { openClient, openServers } from './support.js'

const count = 20
const kinds = {
  strict: { strict: true, init: () => ({ rows: new Map() }) },
  tables: { tables: { rows: table() } },
}

function add({ rows }, { id, bytes = 0, fails = false }) {
  rows.set(id, (rows.get(id) ?? 0) + 1)
  if (fails) throw new Error('refused')
  return [id, rows.get(id), 'x'.repeat(bytes)]
}

const sizesOf = ([id, runs, text]) => [id, runs, text.length]
const codeOf = ({ code }) => code

async function start(t, kind, { limits = {}, ...options } = {}) {
  // Whether a call counts as cheap depends on this machine's speed.
  const { onReplies } = Session.prototype
  t.capture(Session.prototype, 'onReplies', function (response) {
    onReplies.call(this, { ...response, isCheap: true })
  })
  const service = defineService({ ...kinds[kind], commands: { add }, limits })
  const timing = { hangAfterMs: 20_000, ackTimeoutMs: 20_000 }
  const servers = await openServers(t, service, { http: '127.0.0.1:0', ...timing, ...options })
  const agent = new Agent({ keepAlive: true })
  t.teardown(() => agent.destroy())
  const post = async ({ httpAddress }, args) => {
    const sent = request(`http://${httpAddress}/commands/add`, { method: 'POST', agent })
    const [response] = await once(sent.end(JSON.stringify(args)), 'response')
    const { result, code } = JSON.parse(Buffer.concat(await response.toArray()).toString())
    return code ?? sizesOf(result)
  }
  const burst = (server, argsOf = (_id) => ({})) =>
    Promise.all(Array.from({ length: count }, (_, id) => post(server, { id, ...argsOf(id) })))
  return { ...servers, burst }
}

t.test('the calls of many connections share their sends', async (t) => {
  const { primary } = await start(t, 'strict')
  const clients = await Promise.all(Array.from({ length: count }, () => openClient(t, [primary])))
  const { push } = OutboundStream.prototype
  const pushes = t.capture(OutboundStream.prototype, 'push', push)
  const turnCounts = []
  // A slow moment spreads the calls over more turns.
  for (let round = 0; round < 30; round += 1) {
    await Promise.all(clients.map((client, id) => client.call('add', { id })))
    turnCounts.push(new Set(pushes().map(({ args }) => args[1])).size)
  }
  t.ok(turnCounts.includes(1), 'all leave in one turn')
})

for (const [kind, onSuspect, areShared] of [
  ['strict', 'retry', true],
  ['strict', 'skip', false],
  ['tables', 'skip', true],
]) {
  t.test(
    `${kind} with onSuspect ${onSuspect}: HTTP calls share frames: ${areShared}`,
    async (t) => {
      const { primary, burst } = await start(t, kind, { onSuspect })
      await burst(primary)
      const before = primary.member.status().counts.frameNo
      await burst(primary)
      const frames = primary.member.status().counts.frameNo - before
      t.ok(areShared ? frames < count / 4 : frames === count, `${frames} frames`)
    },
  )
}

for (const [kind, bytes] of [
  ['strict', 2_200_000],
  ['tables', 400_000],
]) {
  for (const role of ['primary', 'standby']) {
    t.test(
      `${kind}, ${role}: failures and large results leave the other calls alone`,
      async (t) => {
        const { burst, [role]: server } = await start(t, kind)
        await burst(server)
        const drops = t.capture(Connection.prototype, 'drop', Connection.prototype.drop)
        const results = await burst(server, (id) => ({ fails: id === 4, bytes: (id % 2) * bytes }))
        t.strictSame(
          results,
          results.map((_, id) => (id === 4 ? 'ERR_HOTPAIR_HANDLER' : [id, 2, (id % 2) * bytes])),
        )
        if (kind === 'tables') t.equal(drops().length, 0)
        t.strictSame(
          await burst(server),
          results.map((_, id) => [id, id === 4 ? 2 : 3, 0]),
        )
      },
    )
  }
}

t.test('results beyond replyBytes evict no small reply of their frame', async (t) => {
  const limits = { replyBytes: 4_000_000, resultBytes: 4_000_000 }
  const { primary, burst } = await start(t, 'strict', { limits })
  await burst(primary)
  const results = await burst(primary, (id) => ({ bytes: (id % 2) * 3_000_000 }))
  for (let id = 0; id < count; id += 2) t.strictSame(results[id], [id, 2, 0])
})

for (const [kind, role, way, bytes] of [
  ['strict', 'primary', 'HTTP', 2_500_000],
  ['strict', 'standby', 'server.call', 2_500_000],
  ['tables', 'standby', 'HTTP', 600_000],
]) {
  t.test(`${kind}, ${role}: results beyond replyBytes all arrive by ${way}`, async (t) => {
    const { burst, [role]: server } = await start(t, kind, { limits: { replyBytes: 200_000 } })
    const ids = Array.from({ length: count }, (_, id) => id)
    const sizeOf = (id) => (id % 2 ? bytes : 100_000)
    const argsOf = (id) => ({ id, bytes: sizeOf(id), fails: id === 2 })
    const call = (id) => server.call('add', argsOf(id)).then(sizesOf, codeOf)
    await burst(server)
    t.strictSame(
      await (way === 'HTTP' ? burst(server, argsOf) : Promise.all(ids.map(call))),
      ids.map((id) => (id === 2 ? 'ERR_HOTPAIR_HANDLER' : [id, 2, sizeOf(id)])),
    )
  })
}

t.test('a client gets its smaller results from beside its large ones', async (t) => {
  const { primary } = await start(t, 'strict')
  const client = await openClient(t, [primary])
  await client.call('add', { id: -1 })
  const sizes = [6_000_000, 6_000_000, 5_000_000, 100_000, 2_200_000, 1_000_000]
  const calls = sizes.map((bytes, id) => client.call('add', { id, bytes }).then(sizesOf, codeOf))
  t.strictSame(
    await Promise.all(calls),
    sizes.map((bytes, id) => (id === 4 ? 'ERR_HOTPAIR_EVICTED' : [id, 1, bytes])),
  )
})

t.test('a member without free memory keeps no more large results than for a client', async (t) => {
  const { burst, primary } = await start(t, 'strict', {
    limits: { replyBytes: 200_000 },
    memoryLimitBytes: 64 * 2 ** 20,
  })
  await burst(primary)
  const results = await burst(primary, (id) => ({ bytes: (id % 2) * 3_000_000 }))
  t.ok(results.includes('ERR_HOTPAIR_EVICTED'))
  for (let id = 0; id < count; id += 2) t.strictSame(results[id], [id, 2, 0])
})
