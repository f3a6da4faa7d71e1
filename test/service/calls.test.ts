/** A service over real sockets: results, errors, bad input and closing. */

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { connect as connectTcp } from 'node:net'
import { connect } from 'hotpair/client'
import { defineService, openService, validated } from 'hotpair/service'
import t from 'tap'
import { z } from 'zod'
import { Codec } from '#lib/calls/codec.js'
import { packTexts, readResponse } from '#lib/calls/messages.js'
import { PacketDecoder } from '#lib/wire/packet.js'
import { codeOf, optionsOf, portsOfPair } from '../member/support.js'
import { hotpair } from '../support/processes.js'
import { eventually } from '../support/timing.js'
import { failureOf, openAlone, openClient, openServer, openServers, take } from './support.js'

class Money {}
const nested = (depth) => (depth === 0 ? 0 : [nested(depth - 1)])

const service = defineService({
  init: () => ({ count: 0 }),
  commands: {
    add(state, amount, ctx) {
      state.count += amount
      ctx.publish('count', state.count)
      return state.count
    },
    echo: (_state, value) => value,
    refuse() {
      throw Object.assign(new Error('sold out'), { code: 'SOLD_OUT', seats: 0, inner: {} })
    },
    crash: (state) => state.nothing.here,
    throwOdd() {
      throw new Proxy({}, { get: () => null.x, has: () => null.x })
    },
    promise: () => Promise.reject(new Error('late')),
    instance: () => ({ price: new Money() }),
    huge: () => 'x'.repeat(3_000_000),
    checked: validated(z.object({ n: z.number().default(7) }), (_state, { n }) => n),
    indirect(state, args, ctx) {
      return this.checked(state, args, ctx)
    },
    slowSchema: validated(
      z.any().refine(async () => true),
      () => {},
    ),
  },
  queries: { count: ({ count }) => count, large: (_state, size) => 'é'.repeat(size) },
  limits: { resultBytes: 2_000_000 },
})

const { primary, standby, servers } = await openServers(t, service)
const client = await openClient(t, servers)

t.test('a client, the primary and the standby call the same state', async (t) => {
  const before = await client.query('count')
  const callers = [client, primary, standby, await openClient(t, [standby])]
  const streams = callers.map((caller) => caller.subscribe('count'))
  await Promise.all(callers.map((caller) => caller.query('count')))
  for (const [index, caller] of callers.entries()) {
    t.equal(await caller.call('add', 1), before + index + 1)
    for (const reader of callers) t.equal(await reader.query('count'), before + index + 1)
  }
  for (const stream of streams)
    t.same(
      await take(stream, 4),
      [1, 2, 3, 4].map((n) => before + n),
    )
  t.same(
    primary.member.read((state) => state),
    { count: before + 4 },
  )
})

t.test('values arrive as they were when the call was made', async (t) => {
  const value = { map: new Map([[1n, new Set([new Date(5)])]]), bytes: Buffer.from('x'), n: NaN }
  t.strictSame(await client.call('echo', value), value)
  t.equal(await client.call('echo'), undefined)
  const changing = { text: '\ufeff😀\ud800' }
  const call = client.call('echo', changing)
  changing.text = ''
  t.same(await call, { text: '\ufeff😀\ud800' })
})

t.test('far more calls than the window run in order', async (t) => {
  const before = await client.query('count')
  const results = await Promise.all(Array.from({ length: 20_000 }, () => client.call('add', 1)))
  t.ok(results.every((result, index) => result === before + index + 1))
})

t.test('large arguments and results pass in bulk', async (t) => {
  const text = 'x'.repeat(1_000_000)
  const calls = Array.from({ length: 12 }, () => [
    client.call('echo', text),
    client.query('large', 1e6),
  ])
  t.same(new Set((await Promise.all(calls.flat())).map(({ length }) => length)), new Set([1e6]))
})

t.test('bad calls fail alone, with a code and an outcome', async (t) => {
  const before = await client.query('count')
  const circular = {}
  circular.self = circular
  const cases = [
    ['UNKNOWN_COMMAND not-executed', 'nothing'],
    ['UNKNOWN_COMMAND not-executed', 'constructor'],
    ['UNKNOWN_COMMAND not-executed', 'count'],
    ['UNKNOWN_COMMAND not-executed', 7],
    ['ARGUMENTS not-executed', 'add', () => {}],
    ['ARGUMENTS not-executed', 'add', new Money()],
    ['ARGUMENTS not-executed', 'add', circular],
    ['ARGUMENTS not-executed', 'add', nested(65)],
    ['ARGUMENTS not-executed', 'add', JSON.parse('{"__proto__":1}')],
    ['ARGUMENTS not-executed', 'checked', { n: 'x' }],
    ['ARGUMENTS not-executed', 'slowSchema'],
    ['INPUT_TOO_LARGE not-executed', 'add', 'é'.repeat(600_000)],
    ['CONFIG not-executed', 'add', 1, { timeout: 5 }],
    ['CONFIG not-executed', 'add', 1, { timeoutMs: 0 }],
    ['CONFIG not-executed', 'add', 1, { idempotencyKey: '' }],
    ['CONFIG not-executed', 'add', 1, { idempotencyKey: '\ud800' }],
    ['HANDLER executed', 'refuse'],
    ['HANDLER executed', 'crash'],
    ['HANDLER executed', 'throwOdd'],
    ['PROCESS_ASYNC executed', 'promise'],
    ['RESULT executed', 'instance'],
    ['RESULT executed', 'huge'],
  ]
  const failures = cases.map(([, ...call]) => failureOf(client.call(...call)))
  t.equal(await client.query('count'), before)
  t.same(
    await Promise.all(failures),
    cases.map(([expected]) => expected),
  )
  t.same(
    primary.faults.map(({ code }) => code.slice(12)),
    ['HANDLER', 'PROCESS_ASYNC', 'RESULT', 'RESULT'],
    'bugs are reported to the author, and refusals are not',
  )
  t.same(await client.call('echo', nested(64)), nested(64))
})

t.test('errors carry what was thrown, and what a schema found', async (t) => {
  const { message, cause } = await client.call('refuse').catch((error) => error)
  t.equal(message, 'sold out')
  t.same({ ...cause }, { name: 'Error', code: 'SOLD_OUT', seats: 0 })
  t.equal(await client.call('indirect', { n: 1 }), 1)
  t.equal(await failureOf(client.call('indirect', { n: 'x' })), 'HANDLER executed')
  const options = { idempotencyKey: 'schema' }
  await t.rejects(client.call('checked', { n: 'x' }, options), { issues: [{ path: 'n' }] })
  t.equal(await client.call('checked', {}, options), 7, 'a refused call does not use up its key')
})

/** Sends raw messages, and collects the responses other than `status`. */
function rawClient(t, { address }) {
  const codec = new Codec()
  const socket = connectTcp(Number(address.split(':')[1]), '127.0.0.1').on('error', () => {})
  t.teardown(() => socket.destroy())
  const decoder = new PacketDecoder(2 ** 24)
  const responses = []
  socket.on('data', (chunk) =>
    decoder.push(chunk, (body) => responses.push(readResponse(codec, body))),
  )
  const send = (message) => {
    const body = Array.isArray(message) ? codec.messages.encode(message) : message
    socket.write(Buffer.concat([Buffer.from(Uint32Array.of(body.length).buffer), body]))
  }
  const next = async (type) => {
    await eventually(() => responses.some((each) => each.type === type), `a response ${type}`)
    return responses.splice(
      responses.findIndex((each) => each.type === type),
      1,
    )[0]
  }
  return { socket, send, next }
}

t.test('a malformed message is refused before it reaches the pair', async (t) => {
  const frameNo = () => primary.member.read((_state, frameNo) => frameNo)
  await client.query('count')
  const before = frameNo()
  const hello = [0, 1, '']
  for (const messages of [
    [[1, 'no hello']],
    [[0, 99, '']],
    [hello, hello],
    [Buffer.alloc(5_000)],
    [hello, Buffer.alloc(0)],
    [hello, Buffer.alloc(1_048_577)],
    [hello, Buffer.alloc(100_000, 0x91)],
    [hello, Buffer.from('ddffffffff', 'hex')],
    [hello, [2, 'client', 1, 0, 0, [9, 'add', ''], ...packTexts(['1'])]],
    [hello, [99]],
  ]) {
    const raw = rawClient(t, primary)
    for (const message of messages) raw.send(message)
    await once(raw.socket, 'close')
    t.equal((await raw.next('refused')).code, 'ERR_HOTPAIR_CLIENT_PROTOCOL')
  }
  t.equal(frameNo(), before)
})

t.test('the pair checks sessions and arguments itself', async (t) => {
  const before = await client.query('count')
  const { send, next, socket } = rawClient(t, primary)
  const add = (session, seq, args) =>
    send([2, 'raw', session, 0, seq, [0, 'add', ''], ...packTexts([args])])
  send([0, 1, ''])
  send([1, 'raw'])
  const { session } = await next('opened')
  for (const [seq, args] of ['{', '['.repeat(5_000) + ']'.repeat(5_000), '#wQ=='].entries()) {
    add(session, seq, args)
    t.match((await next('replies')).replies[0], /^!.*ERR_HOTPAIR_ARGUMENTS/)
  }
  add(session + 1, 3, '1')
  await next('evicted')
  add(session, 4, '1')
  await once(socket, 'close')
  t.equal(await client.query('count'), before, 'neither a wrong session nor a gap ran')
})

t.test('clients need the token, and there is a limit to them', async (t) => {
  const token = 'a token for the clients'
  const server = await openAlone(t, service, { token, maxClients: 1 })
  const endpoints = [server.address]
  t.equal(await codeOf(connect({ endpoints })), 'ERR_HOTPAIR_UNAUTHORIZED')
  t.equal(await codeOf(connect({ endpoints, token: `${token}!` })), 'ERR_HOTPAIR_UNAUTHORIZED')
  const first = await openClient(t, [server], { token })
  t.equal(await codeOf(connect({ endpoints, token })), 'ERR_HOTPAIR_TOO_MANY_CLIENTS')
  t.equal(await first.call('add', 1), 1)
  await server.close()
  t.equal(await codeOf(connect({ endpoints, timeoutMs: 50 })), 'ERR_HOTPAIR_UNREACHABLE')
  t.equal(await failureOf(server.call('add', 1)), 'CLOSED not-executed')
})

t.test('invalid options and definitions name their key', async (t) => {
  const { app, ...options } = optionsOf('a', await portsOfPair(), undefined)
  const secret = 'the secret of the pair'
  for (const [key, changes] of [
    ['tls', { listen: '0.0.0.0:0', token: 'a token for the clients' }],
    ['tls', { http: '192.0.2.1:80' }],
    ['token', { secret, token: secret }],
    ['listen', { listen: 7500 }],
    ['listen', { listen: options.members.b }],
    ['tls.cert', { tls: { cert: '/no/such/file', key: 'x' } }],
    ['app', { app: {} }],
    ['port', { port: 7500 }],
    ['limits.inputBytes', { limits: { inputBytes: 100 } }],
  ]) {
    await t.rejects(openService(service, { ...options, ...changes }), { key })
  }
  const taken = { ...options, listen: primary.address }
  t.equal(await codeOf(openService(service, taken)), 'ERR_HOTPAIR_ADDRESS_IN_USE')
  for (const [key, changes] of [
    ['endpoints', { endpoints: '127.0.0.1:1' }],
    ['tls', { endpoints: ['192.0.2.1:7500'] }],
    ['tls.ca', { tls: { ca: 'ca.pem' } }],
    ['timeout', { timeout: 1 }],
  ]) {
    await t.rejects(connect({ endpoints: ['127.0.0.1:1'], ...changes }), { key })
  }
  for (const [key, changes] of [
    ['commands.add', { commands: { async add() {} } }],
    ['queries.count', { queries: { count: 1 } }],
    ['snapshot', { snapshot() {} }],
    ['limits.sessions', { limits: { sessions: 0 } }],
    ['process', { process() {} }],
  ]) {
    t.throws(() => defineService({ ...service, ...changes }), { key })
  }
})

t.test('the client loads no addon', async (t) => {
  const program =
    "await import('hotpair/client'); console.log(process.report.getReport().sharedObjects)"
  const loaded = execFileSync(process.execPath, [
    '--no-addons',
    '--input-type=module',
    '-e',
    program,
  ])
  t.match(`${loaded}`, /libc/)
  t.notMatch(`${loaded}`, /\.node/)
})

t.test('closing waits for calls, and a closing primary loses none', async (t) => {
  const before = await client.query('count')
  const events = client.subscribe('quiet').next()
  const calls = Array.from({ length: 3_000 }, () => client.call('add', 1))
  const own = standby.call('echo', 1)
  await calls[10]
  await Promise.all([primary.close(), client.close()])
  t.equal((await Promise.all(calls)).at(-1), before + 3_000)
  t.same([await own, await events], [1, { done: true, value: undefined }])
  t.equal(await failureOf(client.call('add', 1)), 'CLOSED not-executed')
  t.equal(await standby.query('count'), before + 3_000)
})

t.test('slow calls get a frame each, and a journal of a service replays', async (t) => {
  const folder = t.testdir({
    'slow.mjs': `export const slow = { init: () => ({ n: 0 }), commands: { wait(state) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
      return ++state.n
    } } }`,
  })
  const { slow } = await import(`${folder}/slow.mjs`)
  const journal = { folder: `${folder}/journal` }
  const server = await openAlone(t, slow, { journal })
  await server.call('wait')
  await Promise.all(Array.from({ length: 100 }, () => server.call('wait')))
  t.equal(server.member.status().counts.frameNo, 103, 'two more for the rules and the session')
  const { path } = server.member.status().journal
  await server.close()
  t.match(await hotpair(t, ['replay', path, '--app', `${folder}/slow.mjs`]), { code: 0, err: '' })
})

t.test('a pipeline of cheap calls yields to the event loop', async (t) => {
  let [sinceTurn, most] = [0, 0]
  const count = () => {
    if (sinceTurn === 0) setImmediate(() => (sinceTurn = 0))
    most = Math.max(most, ++sinceTurn)
  }
  const server = await openServer(t, { init: () => ({}), commands: { count } }, [
    'a',
    await portsOfPair(),
  ])
  await Promise.all(Array.from({ length: 3_000 }, () => server.call('count')))
  // Up to three turns of the gateway, of fewer than 192 calls each, fit between two of ours.
  t.ok(most < 3 * 192, `${most} calls ran in one turn`)
})
