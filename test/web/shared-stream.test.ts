/** The stream that the watches of a web client share. */

import { setImmediate as turn } from 'node:timers/promises'
import express from 'express'
import { connect } from 'hotpair/web'
import t from 'tap'
import { ask, serve } from '../service/http-support.js'
import { failureOf, take } from '../service/support.js'
import { eventually } from '../support/timing.js'
import { answer, down, lose, openPair, problem } from './support.js'

const asked = []
let decide = (_topic) => true
const { endpoints, servers, primary, standby } = await openPair(t, {
  maxViewers: 20,
  canWatch: (topic, { request }) => asked.push(request.url) && decide(topic),
})
const query = 'count'
const viewerCount = () =>
  servers.reduce((sum, { member }) => sum + member.status().service.viewers.used, 0)
const untilViewers = (count) => eventually(() => viewerCount() === count, `${count} viewers`)
const next = async (items) => (await items.next()).value

t.beforeEach(() => {
  asked.length = 0
  decide = () => true
  return untilViewers(0)
})

/** A client behind a balancer, which gives each request of a watch to `route`. */
async function openBalanced(t, pick = (_kind) => 0, options = {}) {
  const balancer = { kinds: [], stale: [], route: (_kind) => fetch, cut() {} }
  const send = async (url, init) => {
    if (!url.includes('/watch/')) return await fetch(url, init)
    const isChange = init.body?.includes('remove') || init.headers.accept.includes('join')
    const kind = isChange ? 'change' : init.body ? 'open' : 'single'
    const cutting = new AbortController()
    init.signal.addEventListener('abort', () => cutting.abort())
    balancer.kinds.push(kind)
    if (kind !== 'change') balancer.cut = () => cutting.abort()
    const target = url.replace(endpoints[0], endpoints[pick(kind)])
    return await balancer.route(kind)(target, { ...init, signal: cutting.signal })
  }
  const onStale = (isStale) => balancer.stale.push(isStale)
  const client = await connect({ endpoints: [endpoints[0]], fetch: send, onStale, ...options })
  t.teardown(() => client.close())
  const countOf = (kind) => balancer.kinds.filter((each) => each === kind).length
  return { client, balancer, countOf }
}

/** Resolves once a watch of the counter has its state. `check` reads it up to a new event. */
async function follow(t, client) {
  const items = client.watch('added', { query })
  let { state } = await next(items)
  const check = async () => {
    for (const count = await standby.call('add'); state < count;) {
      const item = await next(items)
      if (item.event !== ++state) return t.same(item, { event: state })
    }
    t.pass('no gap or repeat')
  }
  return { items, check }
}

let last = 0
for (const [name, pick, staysOpen] of [
  ['one member', () => 0, true],
  ['the members in turn', () => ++last % 2, true],
  ['the member without the stream', (kind) => (kind === 'open' ? ++last : last + 1) % 2, false],
]) {
  t.test(`watches come and go while requests reach ${name}`, async (t) => {
    const { client, balancer, countOf } = await openBalanced(t, pick)
    const watches = []
    for (let round = 0; round < 6; round++) {
      if (round % 3 === 2) void watches.pop().items.return()
      const [watch] = await Promise.all([follow(t, client), primary.call('add')])
      watches.push(watch)
    }
    await watches.pop().items.return()
    await untilViewers(3)
    for (const { check } of watches) await check()
    t.same(
      [balancer.stale, countOf('single') === 0, countOf('open') === 1],
      [[], staysOpen, staysOpen],
    )
    t.equal(asked.length, 6, 'canWatch is asked once for each')
    t.match(asked[0], /^\/watch\/added\?query=count&args=/)
  })
}

t.test('the stream moves if the balancer stops using its member', async (t) => {
  let member = 0
  const { client, balancer, countOf } = await openBalanced(t, () => member)
  const { check } = await follow(t, client)
  member = 1
  await Promise.all([follow(t, client), follow(t, client), primary.call('add')])
  await check()
  t.same([countOf('open'), countOf('single'), balancer.stale], [2, 0, []])
})

t.test('a refused, failing or slow watch leaves the others alone', async (t) => {
  let allow: (isAllowed: boolean) => void
  const slow = new Promise((resolve) => (allow = resolve))
  decide = (topic) => (topic === 'slow' ? slow : topic !== 'private')
  const { client, balancer, countOf } = await openBalanced(t)
  const waiting = client.watch('slow', { query: 'echo', args: 1n })
  const failures = [
    client.watch('private', { query }),
    client.watch('added', { query: 'none' }),
    client.watch('added', { query, args: 'x'.repeat(20_000) }),
  ].map((items) => failureOf(items.next()))
  const { check } = await follow(t, client)
  allow(true)
  t.same(await next(waiting), { state: 1n })
  t.match(await Promise.all(failures), ['UNAUTHORIZED', 'UNKNOWN_COMMAND', 'HTTP_REQUEST'])
  balancer.route = () => problem(401, 'UNAUTHORIZED')
  t.match(await failureOf(client.subscribe('said').next()), 'UNAUTHORIZED', 'an expired token')
  await check()
  t.same([countOf('open'), balancer.stale], [1, []])
})

t.test('a watch above maxViewers waits for a place', async (t) => {
  const { client, countOf } = await openBalanced(t)
  const watches = await Promise.all(Array.from({ length: 20 }, () => follow(t, client)))
  const waiting = follow(t, client)
  await eventually(() => countOf('change') > 21, 'it has been refused')
  await watches[0].items.return()
  await (await waiting).check()
  t.equal(countOf('open'), 1)
})

t.test('a change that fails or loses its answer is made once', async (t) => {
  const { client, balancer } = await openBalanced(t)
  await follow(t, client)
  const faults = [problem(503, 'QUEUE_FULL'), lose]
  balancer.route = () => faults.shift() ?? fetch
  await (await follow(t, client)).check()
  await follow(t, client)
  t.same([asked.length, viewerCount()], [3, 3])
})

t.test('a watch that is not read leaves the stream, and misses nothing', async (t) => {
  const { client, countOf } = await openBalanced(t)
  const unread = client.watch('said', { query })
  const [{ check }] = await Promise.all([follow(t, client), unread.next()])
  for (let at = 0; at < 7; at++) await primary.call('say', [at, 'x'.repeat(900_000)])
  await untilViewers(1)
  await check()
  const numbers = (await take(unread, 7)).map(({ event }) => event[0])
  t.same([numbers, countOf('open')], [[0, 1, 2, 3, 4, 5, 6], 1])
})

t.test("a watch outlasts a proxy's errors, on either kind of stream", async (t) => {
  for (const open of [fetch, problem(405, 'HTTP_REQUEST'), answer(403, 'text/html', '')]) {
    const { client, balancer, countOf } = await openBalanced(t)
    const faults = []
    balancer.route = (kind) =>
      kind === 'open' && open !== fetch ? open : (faults.shift() ?? fetch)
    const { check } = await follow(t, client)
    faults.push(answer(404, 'text/html', ''), answer(200, 'text/html', ''))
    balancer.cut()
    await check()
    t.same([balancer.stale, faults, countOf('single') > 0], [[true, false], [], open !== fetch])
  }
})

t.test("a proxy's lasting refusal ends a watch", async (t) => {
  const { client, balancer } = await openBalanced(t)
  const { check } = await follow(t, client)
  balancer.route = () => answer(401, 'text/html', '')
  balancer.cut()
  await t.rejects(check(), { code: 'ERR_HOTPAIR_CLIENT_PROTOCOL' })
})

t.test('watches return to the shared stream once one opens', async (t) => {
  const { client, balancer, countOf } = await openBalanced(t)
  balancer.route = (kind) => (kind === 'open' ? problem(405, 'HTTP_REQUEST') : fetch)
  const { check } = await follow(t, client)
  balancer.route = () => fetch
  await follow(t, client)
  await eventually(() => countOf('change') === 2, 'both have joined')
  await check()
  t.same([countOf('single'), countOf('change')], [1, 2])
})

t.test('a watch that cannot start says why', async (t) => {
  const greeting = JSON.stringify({ result: { pair: 'test', keyRetentionMs: 1 } })
  for (const [send, error] of [
    [down, { code: 'ERR_HOTPAIR_TIMEOUT', message: /fetch failed/ }],
    [answer(404, 'text/html', ''), { code: 'ERR_HOTPAIR_CLIENT_PROTOCOL' }],
  ]) {
    const fetch = (url) =>
      (url.includes('/watch/') ? send : answer(200, 'application/json', greeting))()
    const client = await connect({ endpoints, fetch, timeoutMs: 100 })
    await t.rejects(client.subscribe('added').next(), error)
  }
})

t.test('a malformed request is refused', async (t) => {
  const post = (changes) =>
    ask(primary.httpAddress, 'POST /watch/_stream', JSON.stringify({ version: 1, ...changes }))
  const removals = [null, ['1'], Array(1_025).fill(1)].map((remove) => ({ remove }))
  for (const changes of [{ version: 2 }, { stream: 1 }, ...removals])
    t.match(await post(changes), { status: 400, code: 'ERR_HOTPAIR_HTTP_REQUEST' })
  t.same(await post({ stream: 'unknown' }), { status: 200, result: false })
})

t.test("a router or caller that guards a topic's path also guards the stream", async (t) => {
  for (const refused of [/secret/, /secret|_stream/]) {
    const app = express()
      .use('/watch/admin', (_request, response) => response.sendStatus(403))
      .use(express.json())
      .use(primary.httpHandler({ caller: ({ url }) => (refused.test(url) ? undefined : 'ann') }))
    const client = await connect({ endpoints: [`http://${await serve(t, app)}`] })
    t.teardown(() => client.close())
    const { check } = await follow(t, client)
    t.match(await failureOf(client.watch('admin', { query }).next()), 'CLIENT_PROTOCOL')
    t.match(await failureOf(client.watch('secret', { query }).next()), 'UNAUTHORIZED')
    await check()
  }
})

t.test('each watch has the caller of the request that added it', async (t) => {
  let name = 'ann'
  const handler = primary.httpHandler({
    prefix: '/api',
    caller: () => name,
    canWatch: (topic, { caller }) => topic === caller,
  })
  const client = await connect({ endpoints: [`http://${await serve(t, handler)}/api`] })
  t.teardown(() => client.close())
  await client.watch('ann', { query }).next()
  name = 'bob'
  await client.watch('bob', { query }).next()
  t.match(await failureOf(client.watch('ann', { query }).next()), 'UNAUTHORIZED')
})

t.test('a caller who has every viewer gives up one watch, which resumes later', async (t) => {
  const handler = primary.httpHandler({ caller: ({ headers }) => headers.authorization })
  const own = [`http://${await serve(t, handler)}`]
  const [ann, bob] = await Promise.all(
    ['ann', 'bob'].map((token) => connect({ endpoints: own, token })),
  )
  t.teardown(() => Promise.all([ann.close(), bob.close()]))
  const watches = await Promise.all(Array.from({ length: 20 }, () => follow(t, ann)))
  await (await follow(t, bob)).check()
  await watches[0].check()
  await bob.close()
  await watches[19].check()
})

t.test('only an EventSource of Firefox gets its position as an event', async (t) => {
  for (const agent of ['Gecko/20100101 Firefox/153.0', '(KHTML, like Gecko) Chrome/150.0']) {
    const headers = { accept: 'text/event-stream', 'user-agent': agent }
    const [start] = await take((await fetch(`${endpoints[0]}/watch/said`, { headers })).body, 1)
    t.equal(Buffer.from(start).includes('event: position\ndata\n'), agent.includes('Firefox'))
  }
})

t.test('all watches move together when their member closes', async (t) => {
  let member = servers.indexOf(primary)
  const { client, balancer } = await openBalanced(t, () => member)
  const watches = await Promise.all([1, 2, 3].map(() => follow(t, client)))
  member = 1 - member
  await primary.close()
  for (const { check } of watches) await check()
  await turn()
  t.same(
    [[...new Set(balancer.kinds)], balancer.stale],
    [
      ['open', 'change'],
      [true, false],
    ],
  )
})
