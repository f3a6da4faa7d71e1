/** Callers, `expose`, declared errors and tracing, on loopback. */

import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { defineService, error, event } from 'hotpair/service'
import t from 'tap'
import { Codec } from '#lib/calls/codec.js'
import { fieldsOfCalls, packTexts, readResponse, requestTypes } from '#lib/calls/messages.js'
import { SocketLink } from '#lib/calls/socket-link.js'
import { eventually } from '../support/timing.js'
import { failureOf, openAlone, openClient, openServers, take } from './support.js'

const request = new AsyncLocalStorage()
const contexts = []
const note = () => void contexts.push(request.getStore())

const service = defineService({
  init: () => ({ callers: [] }),
  errors: { FORBIDDEN: error(403) },
  events: { signed: event(), audit: event() },
  commands: {
    sign({ callers }, _args, ctx) {
      ctx.publish('signed', ctx.caller)
      return [ctx.caller, callers.push(ctx.caller)]
    },
    pay(_state, _args, ctx) {
      note()
      ctx.send(Buffer.alloc(1))
      return ctx.start('charge')
    },
    mint: () => 'minted',
  },
  renamed: { write: 'sign' },
  queries: {
    who: (_state, _args, { caller }) => caller,
    all: ({ callers }) => callers,
    account(_state, _args, ctx) {
      throw ctx.error('FORBIDDEN', { owners: new Set([ctx.caller]) }, 'not yours')
    },
  },
  effects: { charge: { run: note, done: note } },
  deliver: note,
})

const token = 'fake-token-of-the-service'
const tokenOf = (name) => `fake-token-of-user-${name}`
const { primary, standby, servers } = await openServers(t, service, {
  token,
  http: '127.0.0.1:0',
  limits: { inputBytes: 4_096 },
  expose: ['sign', 'pay', 'who', 'account', 'signed'],
  async authenticate(given) {
    if (given.endsWith('throws')) throw new Error(given)
    return given.endsWith('object') ? {} : given.split('user-')[1]
  },
})
const clientOf = (t, name, to = servers) => openClient(t, to, { token: () => tokenOf(name) })
const post = (address, path, headers) =>
  fetch(`http://${address}/${path}`, { method: 'POST', headers }).then((response) =>
    response.json(),
  )

t.test('each way of calling sets the caller, who has keys of their own', async (t) => {
  const [alice, bob] = [await clientOf(t, 'alice'), await clientOf(t, 'bob', [standby])]
  const key = { idempotencyKey: 'k' }
  t.same(await alice.call('sign', undefined, key), ['alice', 1])
  t.same(await bob.call('write', undefined, key), ['bob', 2])
  t.same(await standby.call('sign', undefined, { ...key, caller: 'alice' }), ['alice', 1])
  const headers = { authorization: `Bearer ${tokenOf('bob')}`, 'idempotency-key': 'k' }
  t.same(await post(primary.httpAddress, 'commands/sign', headers), { result: ['bob', 2] })
  t.equal(await (await openClient(t, servers, { token })).query('who'), undefined)

  const callers = Array.from({ length: 600 }, (_, at) => [undefined, '', `\ud800${at}`][at % 3])
  for (let round = 0; round < 3; round += 1) {
    t.strictSame(
      await Promise.all(callers.map((caller) => primary.query('who', 0, { caller }))),
      callers,
    )
  }
  await Promise.all(callers.map((caller) => primary.call('sign', 0, { caller })))
  t.strictSame(await standby.query('all'), await primary.query('all'))
})

t.test('a long caller never makes a request exceed the input limit', async (t) => {
  const client = await clientOf(t, '\u0001'.repeat(256))
  const calls = [400, 2_040].map((length) =>
    failureOf(client.call('sign', 'x'.repeat(length), { idempotencyKey: '€'.repeat(256) })),
  )
  t.match(await Promise.all(calls), [{ result: Array }, 'INPUT_TOO_LARGE not-executed'])
})

t.test('a token that authenticate does not name is refused', async (t) => {
  for (const name of ['', 'throws', 'object']) {
    await t.rejects(clientOf(t, name), { code: 'ERR_HOTPAIR_UNAUTHORIZED' })
  }
  await t.rejects(openClient(t, servers, { token: () => 1 }), { code: 'ERR_HOTPAIR_UNAUTHORIZED' })
  t.match(await post(primary.httpAddress, 'queries/who'), { status: 401 })
  t.same(
    primary.faults.map(({ message }) => message.includes('fake-token')),
    [false, false],
  )
})

t.test("a client can neither name its caller nor give an effect's result", async (t) => {
  const alice = await clientOf(t, 'alice')
  t.equal(await failureOf(alice.query('who', 0, { caller: 'bob' })), 'CONFIG not-executed')
  const calls = [{ kind: 0, name: 'sign', args: '', key: '', caller: 'bob' }]
  for (const fields of [
    () => fieldsOfCalls({ client: 'c', session: 0, unanswered: 0, first: 0, calls }),
    () => [requestTypes.result, 'key', ...packTexts(['1'])],
  ]) {
    const codec = new Codec()
    const link = new SocketLink(connect(primary.address.split(':')[1], '127.0.0.1'))
    const responses = []
    link.send(codec.messages.encode([requestTypes.hello, 1, token]))
    link.send(codec.messages.encode(fields()))
    await new Promise((onClose) => {
      link.handler = { onMessage: (bytes) => responses.push(readResponse(codec, bytes)), onClose }
    })
    t.match(responses, [{ type: 'status' }, { code: 'ERR_HOTPAIR_CLIENT_PROTOCOL' }])
  }
})

t.test('outside callers reach only what is exposed', async (t) => {
  const alice = await clientOf(t, 'alice')
  t.equal(await failureOf(alice.call('mint')), 'UNKNOWN_COMMAND not-executed')
  t.equal(await failureOf(alice.query('all')), 'UNKNOWN_COMMAND not-executed')
  await t.rejects(take(alice.subscribe('audit'), 1), { code: 'ERR_HOTPAIR_UNAUTHORIZED' })
  const [events] = await Promise.all([take(alice.subscribe('signed'), 1), alice.call('sign')])
  t.same(events, ['alice'])
  t.equal(await standby.call('mint'), 'minted')
  t.match(await post(primary.httpAddress, 'commands/mint', { authorization: `Bearer ${token}` }), {
    status: 404,
  })

  const admin = createServer(standby.httpHandler({ caller: () => 'root', expose: ['mint', 'who'] }))
  t.teardown(() => admin.close())
  await once(admin.listen(0, '127.0.0.1'), 'listening')
  const paths = ['commands/mint', 'queries/who', 'commands/sign']
  t.match(await Promise.all(paths.map((path) => post(`127.0.0.1:${admin.address().port}`, path))), [
    { result: 'minted' },
    { result: 'root' },
    { status: 404 },
  ])
  for (const changes of [{ expose: ['typo'] }, { expose: 'sign' }, { authenticate: true }]) {
    await t.rejects(openAlone(t, service, changes), {
      key: Object.keys(changes)[0],
    })
  }
})

t.test('a declared error carries its data', async (t) => {
  const alice = await clientOf(t, 'alice')
  const error = await alice.query('account').catch((error) => error)
  t.same(
    [
      alice.isError(error, 'FORBIDDEN'),
      alice.isError(error, 'OTHER'),
      primary.isError(null, 'FORBIDDEN'),
    ],
    [true, false, false],
  )
  t.same([error.message, error.data], ['not yours', { owners: new Set(['alice']) }])
  t.match(
    await post(standby.httpAddress, 'queries/account', {
      authorization: `Bearer ${tokenOf('bob')}`,
    }),
    { status: 403, declared: 'FORBIDDEN', data: { owners: ['bob'] } },
  )
})

t.test("handlers run in no request's context, and traces in their own", async (t) => {
  const traces = []
  const onTrace = ({ member, kind, name, caller, error }) =>
    traces.push([member, kind, name, caller, request.getStore(), error?.code])
  subscribe('hotpair:call', onTrace)
  t.teardown(() => unsubscribe('hotpair:call', onTrace))
  await Promise.all(
    ['x', 'y'].map((caller) => request.run(caller, () => primary.call('pay', 0, { caller }))),
  )
  await eventually(() => contexts.length === 12, 'commands, deliveries and effects have run')
  t.strictSame([...new Set(contexts)], [undefined])
  const alice = await clientOf(t, 'alice', [standby])
  await alice.call('pay')
  await failureOf(alice.query('all'))
  const [first, second] = [primary, standby].map(({ member }) => member.status().member)
  t.strictSame(traces, [
    [first, 'command', 'pay', 'x', 'x', undefined],
    [first, 'command', 'pay', 'y', 'y', undefined],
    [second, 'command', 'pay', 'alice', undefined, undefined],
    [second, 'query', 'all', 'alice', undefined, 'ERR_HOTPAIR_UNKNOWN_COMMAND'],
  ])
})
