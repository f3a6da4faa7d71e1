/** Tables together with the other features of a service. */

import { randomBytes } from 'node:crypto'
import { defineService, error, event, table, validated } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { z } from 'zod'
import { portsOfPair } from '../member/support.js'
import { soon } from '../support/timing.js'
import { openWeb } from '../web/support.js'
import { ask } from './http-support.js'
import { failureOf, openClient, openServer, openServers, take } from './support.js'

const http = '127.0.0.1:0'
const add = validated(z.string().trim(), ({ users }, name, ctx) => {
  const id = randomBytes(8).toString('hex')
  users.set(users.size, { id, name })
  if (name === 'root') throw ctx.error('RESERVED', name)
  ctx.publish('added', id)
  return id
})
const ids = ({ users }) => Array.from(users.values(), ({ id }) => id)
const serviceOf = (parts = {}) =>
  defineService({
    tables: { users: table({ indexes: { name: { fields: ['name'], unique: true } } }) },
    errors: { RESERVED: error(403) },
    events: { added: event() },
    commands: { add },
    queries: { ids },
    ...parts,
  })

for (const fault of ['kill', 'stop']) {
  t.test(`watches and subscriptions see only the runs that outlast a ${fault}`, async (t) => {
    const pair = await simulateService(serviceOf())
    const [reader, writer] = [pair.connect(), pair.connect()]
    const first = await pair.run(writer.call('add', 'first'))
    const watched = take(reader.watch('added', { query: 'ids' }), 21)
    const events = take(reader.subscribe('added'), 20)
    await pair.advance(50)
    const calls = []
    for (let count = 0; count < 20; count += 1) {
      calls.push(writer.call('add', `user ${count}`))
      await pair.advance(0.3)
      if (count === 10) pair[fault](pair.primary, 2_000)
    }
    const added = await pair.run(Promise.all(calls))
    t.strictSame(await pair.run(events), added)
    t.strictSame(await pair.run(watched), [
      { state: [first] },
      ...added.map((event) => ({ event })),
    ])
    t.strictSame(await pair.query('ids'), [first, ...added])
  })
}

t.test("at a standby with other code, the primary's code answers", async (t) => {
  const services = {
    a: serviceOf({
      commands: { add, hidden: add },
      queries: { ids, old: () => 1, code: () => 'a' },
    }),
    b: serviceOf({
      commands: { create: add, hidden: add },
      queries: { list: ids, young: () => 1, code: () => 'b' },
      renamed: { add: 'create', ids: 'list' },
    }),
  }
  const exposed = { a: ['add', 'ids', 'old'], b: ['create', 'list', 'young'] }
  const ports = await portsOfPair()
  const open = (id) =>
    openServer(t, services[id], [id, ports], { http, expose: [...exposed[id], 'code', 'added'] })
  const [a, b] = await Promise.all([open('a'), open('b')])
  const added = []
  for (const [primary, standby, code, [own, foreign], [command, query]] of [
    [a, b, 'a', ['old', 'young'], ['create', 'list']],
    [b, a, 'b', ['young', 'old'], ['add', 'ids']],
  ]) {
    await soon(Promise.all([a, b].map(({ member }) => member.until('paired'))), 'both are paired')
    if (primary.member.role !== 'primary') await standby.member.switchover()
    await soon(Promise.all([a, b].map(({ member }) => member.until('paired'))), 'both are paired')
    const web = await openWeb(t, [`http://${standby.httpAddress}`])
    const clients = [await openClient(t, [standby]), web.client]
    for (const caller of [standby, ...clients]) {
      t.equal(await caller.query('code'), code)
      t.equal(await failureOf(caller.query(foreign)), 'UNKNOWN_COMMAND not-executed')
      t.equal(await failureOf(caller.call('add', 7)), 'ARGUMENTS not-executed')
      await t.rejects(caller.call('add', ' root '), { declared: 'RESERVED', data: 'root' })
      const watch = caller.watch('added', { query })[Symbol.asyncIterator]()
      t.strictSame((await watch.next()).value, { state: added })
      added.push(
        await caller.call(command, `user ${added.length}`, { idempotencyKey: `${added.length}` }),
      )
      t.strictSame((await watch.next()).value, { event: added.at(-1) })
      await watch.return()
      t.equal(await caller.call(command, 'user 0', { idempotencyKey: '0' }), added[0])
    }
    t.equal(await standby.query(own), 1)
    for (const client of clients) {
      await t.rejects(client.call('hidden', 'x'), { code: 'ERR_HOTPAIR_UNKNOWN_COMMAND' })
      await t.rejects(client.query(own), { code: 'ERR_HOTPAIR_UNKNOWN_COMMAND' })
    }
  }
  t.strictSame([...a.faults, ...b.faults], [])
})

t.test('an error of a table has its HTTP status, and hotpair/web does not retry it', async (t) => {
  const fill = (count, length) => (users) => {
    for (let key = 1; key <= count; key += 1) users.set(key, 'x'.repeat(length))
  }
  const cases = {
    TABLE_KEY: [400, (users) => users.get({})],
    NO_ROW: [404, (users) => users.update('nobody', Object)],
    DUPLICATE: [409, (users) => users.set(1, { name: 'ann' })],
    ROW_TOO_LARGE: [413, fill(1, 5_000)],
    TRANSACTION_TOO_LARGE: [
      413,
      (users) => [1, 2, 3, 4, 5].map((at) => fill(1, 4_000 + at)(users)),
    ],
    TABLES_FULL: [507, fill(3, 4_000)],
    STATE: [500, (users) => users.set(1, new URL('file:///'))],
  }
  const service = serviceOf({
    commands: { add, fail: ({ users }, name) => cases[name][1](users) },
    limits: { rowBytes: 4_096, transactionBytes: 16_384, tableBytes: 10_000 },
  })
  const { primary, servers } = await openServers(t, service, { http })
  const id = await primary.call('add', 'ann')
  for (const { httpAddress } of servers) {
    const { client, requests } = await openWeb(t, [`http://${httpAddress}`])
    for (const [name, [status]] of Object.entries(cases)) {
      const code = `ERR_HOTPAIR_${name}`
      t.hasStrict(await ask(httpAddress, 'POST /commands/fail', `"${name}"`), { status, code })
      await t.rejects(client.call('fail', name), { code })
    }
    t.equal(requests.length, Object.keys(cases).length)
    t.strictSame(await client.query('ids'), [id])
  }
})
