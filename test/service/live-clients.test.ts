/** Event streams, and who may read what, on two members in this process. */

import { once } from 'node:events'
import { get } from 'node:http'
import { createInterface } from 'node:readline'
import { connect } from 'hotpair/client'
import { event } from 'hotpair/service'
import t from 'tap'
import { codeOf, portsOfPair } from '../member/support.js'
import { eventually } from '../support/timing.js'
import { ask, serve } from './http-support.js'
import { failureOf, openAlone, openClient, openServer, openServers, take } from './support.js'

const service = {
  init: () => ({ count: 0 }),
  events: { tick: event() },
  commands: {
    tick(state, count, ctx) {
      for (let left = count; left > 0; left--) ctx.publish('tick', ++state.count)
      return state.count
    },
    say: (_state, [topic, value], ctx) => ctx.publish(topic, value),
  },
  queries: { count: ({ count }) => count, me: (_state, _args, { caller }) => caller },
  limits: { events: 64 },
}
const page = 'https://app.example'
const http = '127.0.0.1:0'
const { primary, standby, servers } = await openServers(t, service, {
  http,
  origins: ['HTTPS://App.example:443/'],
})

/** `next` gives the next message that has data, and undefined at the end. */
async function listen(t, address, path, headers = {}) {
  const options = { headers: { accept: 'text/event-stream', ...headers }, agent: false }
  const [response] = await once(get(`http://${address}${path}`, options), 'response')
  const lines = createInterface(response)
    .on('error', () => {})
    [Symbol.asyncIterator]()
  t.teardown(() => response.destroy())
  const next = async (id) => {
    const { value, done } = await lines.next()
    if (done) return undefined
    if (value.startsWith('data: ')) return { id, ...JSON.parse(value.slice(6)) }
    return await next(/^id: (.*)/.exec(value)?.[1] ?? id)
  }
  return { response, next }
}

async function openSolo(t, changes) {
  const server = await openAlone(t, service, { http, ...changes })
  await server.query('count')
  return server
}

t.test('the other member resumes after any event ID', async (t) => {
  const path = '/watch/tick?query=count'
  const first = await listen(t, primary.httpAddress, path)
  await primary.call('tick', 3)
  const seen = [await first.next(), await first.next(), await first.next(), await first.next()]
  t.match(seen, [{ state: 0 }, { event: 1 }, { event: 2 }, { event: 3 }])
  await primary.call('tick', 2)
  for (const [at, { id }] of seen.entries()) {
    const url = `${path}&lastEventId=${id}`
    const second = await (await listen(t, standby.httpAddress, url)).next()
    const third = await (
      await listen(t, primary.httpAddress, url, { 'last-event-id': second.id })
    ).next()
    t.same([second.event, third.event], [at + 1, at + 2])
  }

  const count = await primary.call('tick', 100)
  for (const id of [seen[1].id, `${'0'.repeat(32)}.0.2`]) {
    const lost = { 'last-event-id': id }
    t.match(await (await listen(t, standby.httpAddress, path, lost)).next(), { state: count })
    const bare = await listen(t, standby.httpAddress, '/watch/tick', lost)
    t.match(await bare.next(), { id: 'none', status: 410, code: 'ERR_HOTPAIR_EVENTS_LOST' })
    t.equal(await bare.next(), undefined)
  }
})

t.test('values are plain JSON, and text stays text', async (t) => {
  const { next } = await listen(t, standby.httpAddress, '/watch/room/7')
  const text = '\r\n\nid: 1\ndata: {}\n\n'
  for (const [sent, received] of [
    [text, text],
    [undefined, null],
    [new Map([[1, 2n]]), [[1, '2']]],
  ]) {
    await primary.call('say', ['room/7', sent])
    t.strictSame((await next()).event, received)
  }
})

t.test('a bad watch gets a status', async (t) => {
  for (const [status, line] of [
    [404, 'GET /watch/tick?query=nothing'],
    [405, 'POST /watch/tick'],
    ...['qurey=count', 'args=1', 'query=count&args=x', 'lastEventId=7'].map((search) => [
      400,
      `GET /watch/tick?${search}`,
    ]),
    [400, `GET /watch/${'x'.repeat(257)}`],
  ]) {
    t.equal((await ask(primary.httpAddress, line)).status, status, line.slice(0, 40))
  }
})

t.test('only listed origins get CORS headers, and only they with cookies', async (t) => {
  const cors = async (address, method, origin) => {
    const { status, headers } = await fetch(`http://${address}/queries/count`, {
      method,
      headers: { origin },
    })
    return [
      status,
      ...['origin', 'credentials'].map((name) => headers.get(`access-control-allow-${name}`)),
    ]
  }
  const { httpAddress } = primary
  t.same(await cors(httpAddress, 'OPTIONS', page), [204, page, 'true'])
  t.same(await cors(httpAddress, 'GET', page), [200, page, 'true'])
  t.same(await cors(httpAddress, 'GET', `http://${httpAddress}`), [200, null, null])
  for (const other of [`${page}.example`, 'null'])
    t.same(await cors(httpAddress, 'GET', other), [403, null, null])
  t.same(await cors(await serve(t, primary.httpHandler({ origins: ['*'] })), 'GET', page), [
    200,
    '*',
    null,
  ])
  for (const origins of [page, ['app.example'], [`${page}/path`], ['https://*.example']]) {
    t.throws(() => primary.httpHandler({ origins }), { key: 'origins' })
  }
})

t.test('without canWatch, a named caller reads only declared topics', async (t) => {
  const address = await serve(t, primary.httpHandler({ caller: () => 'x' }))
  t.match(await (await listen(t, address, '/watch/tick?query=me')).next(), { state: 'x' })
  t.equal((await ask(address, 'GET /watch/user/y')).status, 403)
  t.same(await take(standby.watch('user/y', { query: 'me', caller: 'y' }), 1), [{ state: 'y' }])
})

t.test('canWatch and the throttle guard both ports', async (t) => {
  const token = 'fake-token-of-user-x'
  const server = await openSolo(t, {
    behindTlsProxy: true,
    expose: ['me'],
    authenticate: (given) => (given === token ? 'x' : undefined),
    canWatch: async (topic, { caller }) =>
      topic === 'bug' ? null.x : ['tick', `user/${caller}`].includes(topic),
  })
  const headers = { authorization: `Bearer ${token}` }
  const client = await openClient(t, [server], { token: `${token}\r\n` })
  for (const topic of ['user/y', 'bug', 'tick']) {
    t.equal((await ask(server.httpAddress, `GET /watch/${topic}`, '', headers)).status, 403)
    t.match(await failureOf(client.subscribe(topic).next()), 'UNAUTHORIZED')
  }
  t.match(server.faults, [{ code: 'ERR_HOTPAIR_UNAUTHORIZED' }])
  t.equal((await ask(server.httpAddress, 'GET /watch/user/x?query=count', '', headers)).status, 404)
  const [stream, watch] = [
    await listen(t, server.httpAddress, '/watch/user/x', headers),
    client.watch('user/x', { query: 'me' }),
  ]
  await watch.next()
  await server.call('say', ['user/x', 1])
  t.match([await stream.next(), await take(watch, 1)], [{ event: 1 }, [{ event: 1 }]])

  const guess = (_, n) => codeOf(connect({ endpoints: [server.address], token: `${token}${n}` }))
  await Promise.all(Array.from({ length: 20 }, guess))
  const statusOf = async (sent) =>
    (await ask(server.httpAddress, 'GET /queries/me', '', sent)).status
  const wrong = { authorization: 'Bearer wrong' }
  const forwarded = { ...wrong, 'x-forwarded-for': '127.0.0.1, 192.0.2.1' }
  t.same(await Promise.all([wrong, headers, forwarded].map(statusOf)), [429, 200, 401])
})

t.test('viewers are bounded, and are sent away when the member closes', async (t) => {
  const server = await openSolo(t, { maxViewers: 1 })
  const address = await serve(t, server.httpHandler())
  const first = await listen(t, address, '/watch/tick')
  const full = { status: 503, code: 'ERR_HOTPAIR_TOO_MANY_CLIENTS' }
  t.match(await ask(address, 'GET /watch/tick'), full)
  const second = await listen(t, address, '/watch/tick')
  t.match(
    [second.response.statusCode, await second.next()],
    [200, full],
    'an EventSource tries again',
  )
  t.has(server.member.status().service, {
    viewers: { used: 1 },
    subscriptions: 1,
    refused: { overloaded: 2 },
  })
  await server.close()
  t.match(await first.next(), { status: 503, code: 'ERR_HOTPAIR_CLOSED' })
  t.equal(await first.next(), undefined)
})

const kindsOf = ({ member }) =>
  member
    .status()
    .problems.map(({ kind }) => kind)
    .join()

t.test('both members warn of viewers that one may not hold', async (t) => {
  const { servers, standby } = await openServers(t, service, { http, maxViewers: 2 })
  await listen(t, standby.httpAddress, '/watch/tick')
  t.equal(kindsOf(standby), '')
  const { response } = await listen(t, standby.httpAddress, '/watch/tick')
  await eventually(() => servers.every((each) => kindsOf(each) === 'many-viewers'), 'both warn')
  t.match(standby.member.status(), { readiness: { isReady: true } })
  response.destroy()
  await eventually(() => servers.every((each) => kindsOf(each) === ''), 'the warning ends')
})

t.test('members warn of different origins, in whatever order', async (t) => {
  const other = 'https://other.example'
  const ports = await portsOfPair()
  const open = (id, origins) => openServer(t, service, [id, ports], { http, origins })
  const [, same] = await Promise.all([open('a', [page, other]), open('b', [other, `${page}/`])])
  await same.member.until('paired')
  t.equal(kindsOf(same), '')
  await same.close()
  const { member } = await open('b', [page])
  await member.until('paired')
  t.match(member.status().problems, [{ kind: 'settings-differ', message: 'origins' }])
})

t.test('a client stays with its pair', async (t) => {
  const warnings = t.capture(process, 'emitWarning')
  const other = await openSolo(t, { pair: 'staging' })
  const { pair } = primary.member.status()
  t.equal(await codeOf(connect({ endpoints: [other.address], pair })), 'ERR_HOTPAIR_WRONG_PAIR')
  const client = await openClient(t, [standby, other], { pair })
  t.ok((await client.query('count')) > 0, 'a standby of its own goes before a foreign primary')
  const unnamed = await openClient(t, [other])
  await other.close()
  const successor = await openSolo(t, { pair: 'third', listen: other.address })
  await eventually(
    () => warnings.calls.some(({ args }) => args[0].message.includes('third')),
    'a warning',
  )
  t.equal(await failureOf(unnamed.call('tick', 1, { timeoutMs: 20 })), 'TIMEOUT not-executed')
  t.equal(await successor.query('count'), 0)
})

t.test('subscriptions leave a member with their viewers, and at a switchover', async (t) => {
  const untilCounts = (wanted) =>
    eventually(
      () =>
        [primary, standby].map(({ member }) => member.status().service.subscriptions).join() ===
        wanted,
      wanted,
    )
  await untilCounts('0,0')
  const events = (await openClient(t, servers)).subscribe('quiet')
  await untilCounts('1,0')
  await primary.member.switchover()
  await untilCounts('0,1')
  await events.return()
  await untilCounts('0,0')
  t.equal(primary.member.status().service.viewers.used, 0)
})
