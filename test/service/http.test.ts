// suite: integration
/** A service over HTTP, on both members, with `node:http` and in frameworks. */

import { once } from 'node:events'
import { request } from 'node:http'
import { getRequestListener } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import express from 'express'
import Fastify from 'fastify'
import { Hono } from 'hono'
import { defineService } from 'hotpair/service'
import t from 'tap'
import { portsOfPair } from '../member/support.js'
import { eventually } from '../support/timing.js'
import { ask, serve } from './http-support.js'
import { openServer, openServers } from './support.js'

const service = defineService({
  init: () => ({ count: 0 }),
  commands: {
    add: (state, { amount } = { amount: 1 }) => (state.count += amount),
    taken(state) {
      state.count += 1
      throw Object.assign(new Error('<b>taken</b>'), { status: 409, code: 'TAKEN' })
    },
  },
  queries: {
    count: ({ count }) => count,
    echo: (_state, args) => args,
    large: () => '\0'.repeat(1_000_000),
    rich: () => ({ map: new Map([[1, 2n]]), set: new Set([new Date(0)]), bytes: Buffer.from('x') }),
  },
})
const json = { 'content-type': 'application/json' }

const { primary, standby } = await openServers(t, service, { http: '127.0.0.1:0' })
const [first, second] = [primary.httpAddress, standby.httpAddress]
const count = () => primary.query('count')

t.test('both members answer commands and queries', async (t) => {
  t.same(await ask(first, 'POST /commands/add', '{"amount":2}'), { status: 200, result: 2 })
  t.same(await ask(second, 'POST /commands/add'), { status: 200, result: 3 })
  t.same(await ask(second, 'GET /queries/count'), { status: 200, result: 3 })
  t.same((await ask(first, 'GET /queries/echo?args=%5B1%5D')).result, [1])
  t.same((await ask(first, 'POST /queries/echo')).result, null)
  t.same((await ask(first, 'GET /queries/rich')).result, {
    map: [[1, '2']],
    set: ['1970-01-01T00:00:00.000Z'],
    bytes: 'eA==',
  })
})

t.test('retries with a key, also concurrent ones, get the first result or error', async (t) => {
  const before = await count()
  const add = (address, key, body = '{"amount":1}') =>
    ask(address, 'POST /commands/add', body, { 'idempotency-key': key })
  const answers = await Promise.all([add(first, '"k"'), add(second, '"k"'), add(second, 'k')])
  t.same(answers, Array(3).fill({ status: 200, result: before + 1 }))
  t.equal(await standby.call('add', { amount: 1 }, { idempotencyKey: 'k' }), before + 1)
  t.match(await add(first, '"k"', '{"amount":2}'), { status: 422, code: 'ERR_HOTPAIR_KEY_REUSED' })
  for (const address of [first, second]) {
    const answer = await ask(address, 'POST /commands/taken', '', { 'idempotency-key': '"t"' })
    t.match(answer, { status: 409, outcome: 'executed', cause: { code: 'TAKEN' } })
  }
  t.equal(await count(), before + 2)
})

t.test('bad requests get a status and a code, and change nothing', async (t) => {
  const before = await count()
  for (const [status, code, ...rest] of [
    [404, 'HTTP_REQUEST', 'GET /'],
    [404, 'UNKNOWN_COMMAND', 'POST /commands/nothing'],
    [405, 'HTTP_REQUEST', 'GET /commands/add'],
    [400, 'HTTP_REQUEST', 'POST /commands/%ff'],
    [400, 'HTTP_REQUEST', 'GET /queries/echo?a=1'],
    [400, 'ARGUMENTS', 'POST /commands/add', '{'],
    [400, 'HTTP_REQUEST', 'POST /commands/add?amount=5'],
    [400, 'HTTP_REQUEST', 'POST /commands/add?args=1', '2'],
    [400, 'HTTP_REQUEST', 'POST /commands/add?args=1&args=2'],
    [400, 'HTTP_REQUEST', 'POST /commands/add?args=%22Z%FCrich%22'],
    [415, 'HTTP_REQUEST', 'POST /commands/add', '{}', { 'content-encoding': 'gzip' }],
    [421, 'WRONG_PAIR', 'POST /commands/add', '', { 'hotpair-pair': 'another' }],
    [400, 'ARGUMENTS', 'POST /commands/add', '{"$hotpair":1}', { 'hotpair-values': 'tagged' }],
    [400, 'ARGUMENTS', 'POST /commands/add', Buffer.from([34, 255, 34])],
    [400, 'ARGUMENTS', 'POST /commands/add', '{"__proto__":{"amount":1}}'],
    [400, 'ARGUMENTS', 'POST /commands/add', '['.repeat(100_000) + ']'.repeat(100_000)],
    [413, 'INPUT_TOO_LARGE', 'POST /commands/add', '', { 'content-length': '2000000' }],
    [400, 'HTTP_REQUEST', 'POST /commands/add', '', { 'idempotency-key': '"open' }],
    [400, 'HTTP_REQUEST', 'POST /commands/add', '', { 'idempotency-key': ['"a"', '"b"'] }],
    [403, 'UNAUTHORIZED', 'POST /commands/add', '', { origin: 'http://site.example', ...json }],
    [403, 'UNAUTHORIZED', 'POST /commands/add', '', { host: 'site.example' }],
  ]) {
    const expected = { status, code: `ERR_HOTPAIR_${code}`, outcome: 'not-executed' }
    t.match(await ask(first, ...rest), expected, `${status} ${code}`)
  }
  t.equal(await count(), before)
})

t.test('arguments arrive unchanged from the URL or the body, or are refused', async (t) => {
  const everyWay = (text) =>
    Promise.all([
      ask(first, 'POST /queries/echo', text),
      ask(first, 'GET /queries/echo', text, { 'transfer-encoding': 'chunked' }),
      ask(first, `POST /queries/echo?${new URLSearchParams({ args: text, _: 1 })}`),
    ])
  for (const text of [
    '[9007199254740991, -1000000000000000000, 1.2345678901234567E19, 0e-999, 5e-324]',
    '[-1152921504606846976]',
    '[0.10000000000000001, 0.10000000000000000555, 1.50000000000000000000]',
    String.raw`{"a": {"a": "\\", "b": "\":{9007199254740993"}, "b": [{"a": 1}, {"a": "+49 ü"}]}`,
  ]) {
    t.same(await everyWay(text), Array(3).fill({ status: 200, result: JSON.parse(text) }), text)
  }
  for (const text of [
    ...['9007199254740993', '[-1152921504606846977]', '9007199254740993.0', '1e999', '1e-999'],
    ...['1.000000000000000001', '{"a": 1, "b": {}, "a": 2}', String.raw`{"a": 1, "\u0061": 2}`],
  ]) {
    t.match(
      await everyWay(text),
      Array(3).fill({ status: 400, code: 'ERR_HOTPAIR_ARGUMENTS' }),
      text,
    )
  }
})

t.test('a refused upload is read to its end, so that the client sees the answer', async (t) => {
  for (const [path, status, headers] of [
    ['/commands/add', 413, {}],
    ['/commands/add', 413, { 'transfer-encoding': 'chunked' }],
    ['/nowhere', 404, {}],
  ]) {
    const sent = request(`http://${first}${path}`, { method: 'POST', headers, agent: false })
    const [[response]] = await Promise.all([
      once(sent, 'response'),
      once(sent.end(Buffer.alloc(16e6)), 'finish'),
    ])
    t.equal(JSON.parse(Buffer.concat(await response.toArray())).status, status)
  }
})

t.test('uploads beyond the bound wait or get 503, and small calls pass them', async (t) => {
  const usedBytes = () => primary.member.status().service.bodyBytes.used
  const options = { method: 'POST', headers: { 'content-length': 2 ** 20 }, agent: false }
  const stalled = Array.from({ length: 32 }, () => request(`http://${first}/queries/echo`, options))
  for (const each of stalled) each.on('error', () => {}).write('"')
  const evicted = Promise.any(stalled.map((each) => once(each, 'response')))
  await eventually(() => usedBytes() === 32 * 2 ** 20, 'the allowance is taken')
  const text = 'x'.repeat(20_000)
  const waiting = [{}, { 'transfer-encoding': 'chunked' }].map((headers) =>
    ask(first, 'POST /queries/echo', `"${text}"`, headers),
  )
  const hasty = await serve(t, primary.httpHandler({ timeoutMs: 20 }))
  t.match(await ask(hasty, 'POST /queries/echo', `"${text}"`), {
    status: 503,
    code: 'ERR_HOTPAIR_QUEUE_FULL',
  })
  t.equal((await ask(first, 'POST /queries/echo', '1')).result, 1)
  t.equal((await evicted)[0].statusCode, 408, 'a stalled upload makes room')
  for (const each of stalled) each.destroy()
  for (const { result } of await Promise.all(waiting)) t.equal(result, text)
  await eventually(() => usedBytes() === 0, 'all is released')
})

t.test('large results get 503 while too many have not left, and small ones pass', async (t) => {
  const handler = primary.httpHandler()
  const unsent = []
  const congested = await serve(t, (request, response) => {
    // Each counts as the whole bound, because the member drops those that have stalled for long.
    Object.defineProperty(response, 'writableLength', { value: 2 ** 27 })
    request.socket._write = request.socket._writev = () => unsent.push(response)
    handler(request, response)
  })
  while (unsent.length < Math.ceil(2 ** 27 / 6e6)) {
    const { length } = unsent
    ask(congested, 'GET /queries/large').catch(() => {})
    await eventually(() => unsent.length > length, 'the result is written')
  }
  t.same(new Set(unsent.map(({ statusCode }) => statusCode)), new Set([200]))
  t.has(await ask(first, 'GET /queries/large'), { status: 503, code: 'ERR_HOTPAIR_QUEUE_FULL' })
  t.equal((await ask(first, 'POST /queries/echo', '1')).result, 1)
  for (const response of unsent) response.destroy()
  let answer = { status: 503 }
  while (answer.status === 503) answer = await ask(first, 'GET /queries/large')
  t.equal(answer.result.length, 1_000_000)
})

t.test('the handler mounts in Fastify and Hono', async (t) => {
  const handler = standby.httpHandler({ prefix: '/seats', canWatch: () => true })
  const fastify = Fastify().get('/else', () => 'other')
  fastify.addHook('onRequest', (request, reply, next) => handler(request.raw, reply.raw, next))
  await fastify.ready()
  const hono = new Hono().get('/else', (context) => context.text('other'))
  hono.all('/seats/*', ({ env }) => handler(env.incoming, env.outgoing) ?? RESPONSE_ALREADY_SENT)
  for (const listener of [fastify.routing, getRequestListener(hono.fetch)]) {
    const address = await serve(t, listener)
    const args = { text: 'x'.repeat(500_000) }
    t.same(
      (await ask(address, 'POST /seats/queries/echo', JSON.stringify(args), json)).result,
      args,
    )
    t.equal((await ask(address, 'GET /else')).text, 'other')
    const [stream] = await once(
      request(`http://${address}/seats/watch/t?query=echo&args=7`).end(),
      'response',
    )
    t.match(String(await once(stream, 'data')), '{"state":7}')
    stream.destroy()
  }
})

t.test('a body that the server has read and dropped is its own error', async (t) => {
  const handler = primary.httpHandler()
  const address = await serve(t, (request, response) =>
    request.toArray().then(() => handler(request, response)),
  )
  t.match(await ask(address, 'POST /commands/add', '{}', json), {
    status: 500,
    outcome: 'not-executed',
  })
})

t.test('the handler mounts in Express, with or without a body parser', async (t) => {
  const app = express()
    .use('/raw', standby.httpHandler())
    .use('/parsed', express.json(), express.urlencoded(), standby.httpHandler())
    .use((_request, response) => response.send('other'))
  const address = await serve(t, app)
  for (const path of ['/raw', '/parsed']) {
    t.same((await ask(address, `POST ${path}/queries/echo`, '{"a":1}', json)).result, { a: 1 })
    t.same((await ask(address, `POST ${path}/queries/echo`, '', json)).result, null)
    t.equal((await ask(address, `GET ${path}/else`)).text, 'other')
    t.equal((await ask(address, `GET ${path}/watch/video`)).text, 'other')
    t.equal(
      (await ask(address, `POST ${path}/queries/echo`, '[9007199254740993]', json)).status,
      400,
    )
  }
  const form = { 'content-type': 'application/x-www-form-urlencoded' }
  t.equal((await ask(address, 'POST /parsed/commands/add', '{}', form)).status, 415)
})

t.test('each caller has its own keys', async (t) => {
  const caller = async ({ headers }) => (headers.user === 'bad' ? null.x : headers.user)
  const address = await serve(t, primary.httpHandler({ caller, requireKey: true }))
  const add = (headers) => ask(address, 'POST /commands/add', '', headers)
  const as = (user) => add({ user, 'idempotency-key': '"same"' })
  const { result } = await as('x')
  t.same([(await as('y')).result, (await as('x')).result], [result + 1, result])
  t.equal((await add({})).status, 401)
  t.equal((await add({ user: 'x' })).status, 400)
  t.equal((await as('bad')).status, 500)
  t.equal((await add({ user: 'x', origin: 'http://site.example' })).status, 415)
})

t.test('other hosts need TLS and a credential', async (t) => {
  const fromAfar = (options) => {
    const handler = primary.httpHandler(options)
    return serve(t, (request, response) => {
      Object.defineProperty(request.socket, 'remoteAddress', { value: '192.0.2.1' })
      handler(request, response)
    })
  }
  const caller = () => 'x'
  for (const [status, options] of [
    [403, { caller }],
    [403, { behindTlsProxy: true }],
    [200, { caller, behindTlsProxy: true }],
  ]) {
    t.equal((await ask(await fromAfar(options), 'GET /queries/count')).status, status)
  }
})

t.test('with a token; and without a primary, a timeout is 503', async (t) => {
  const token = 'a token for the clients'
  const changes = { token, startWindowMs: 600_000 }
  const ports = await portsOfPair()
  const server = await openServer(t, service, ['a', ports], changes)
  const address = await serve(t, server.httpHandler({ timeoutMs: 20 }))
  t.equal((await ask(address, 'POST /commands/add')).status, 401)
  const answer = await ask(address, 'POST /commands/add', '', { authorization: `Bearer ${token}` })
  t.match(answer, { status: 503, code: 'ERR_HOTPAIR_TIMEOUT', outcome: 'not-executed' })

  const headers = { authorization: `Bearer ${token}`, 'hotpair-values': 'tagged' }
  const url = `http://${await serve(t, server.httpHandler())}/commands/add`
  const sent = request(url, { method: 'POST', headers })
    .on('error', () => {})
    .end('{"amount":1}')
  const usedBytes = () => server.member.status().service.bodyBytes.used
  await eventually(() => usedBytes() > 0, 'the call waits')
  sent.destroy()
  await eventually(() => usedBytes() === 0, 'it is given up')
  await openServer(t, service, ['b', ports], changes)
  t.equal(await server.query('count'), 0, 'a call that a web client has left does not run later')
})
