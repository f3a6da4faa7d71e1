/** Calls of `hotpair/web`: retries, outcomes, values and options. */

import { getEventListeners } from 'node:events'
import { readFileSync } from 'node:fs'
import { inspect } from 'node:util'
import { CallError, connect } from 'hotpair/web'
import t from 'tap'
import { failureOf, openClient, take } from '../service/support.js'
import { answer, down, hold, lose, openPair, openWeb, problem, useVirtualTime } from './support.js'

const token = 'fake-token-for-the-web-tests'
const [{ endpoints, servers, primary }, other] = await Promise.all([
  openPair(t),
  openPair(t, { pair: 'other', token }),
])
const { advance, timers } = useVirtualTime(t)

t.test('a command whose answer is lost or cut runs once', async (t) => {
  const cut = (url, init) => lose(url, init).catch(answer(200, 'application/json', '{"result":1'))
  const gateway = (url, init) => lose(url, init).catch(answer(502, 'text/html', 'Bad Gateway'))
  for (const fault of [lose, cut, gateway]) {
    const { client, tried } = await openWeb(t, endpoints, [fault])
    const count = await primary.query('count')
    t.same([await client.call('add'), await client.call('add')], [count + 1, count + 2])
    t.same(tried(), [0, 1, 1])
  }
})

t.test('a frozen member is passed over, and does not repeat the command later', async (t) => {
  const { client, requests, tried } = await openWeb(t, endpoints, [hold])
  const adding = client.call('add')
  await advance(1_000)
  const count = await adding
  t.ok(requests[0].signal.aborted)
  const late = await fetch(`${endpoints[0]}/commands/add`, { ...requests[0], signal: null })
  t.same(await late.json(), { result: count })
  t.equal(await client.query('count'), count)
  t.same(tried(), [0, 1, 1])
})

t.test('a request that a load balancer holds is replaced, ever more slowly', async (t) => {
  const { client, requests } = await openWeb(t, [endpoints[0]], [hold, hold])
  const saying = failureOf(client.call('say', 1))
  await advance(8_999)
  t.equal(requests.length, 2)
  await advance(1)
  t.same(
    requests.map(({ signal }) => signal.aborted),
    [true, true, false],
  )
  t.same(await saying, { result: 1 })
})

t.test('a slow upload or download is not replaced', async (t) => {
  const download = answer(200, 'application/json', new ReadableStream())
  for (const [fault, args] of [[hold, 'x'.repeat(500_000)], [download]]) {
    const { client, tried } = await openWeb(t, [endpoints[0]], [], { otherwise: fault })
    await Promise.all([failureOf(client.call('say', args)), advance(30_000)])
    t.same(tried(), [0])
  }
})

t.test('a command is not-executed only if no attempt may have run', async (t) => {
  const [full, denied] = [problem(503, 'QUEUE_FULL'), problem(401, 'UNAUTHORIZED')]
  for (const [first, otherwise, expected] of [
    [full, full, 'TIMEOUT not-executed'],
    [down, full, 'TIMEOUT unknown'],
    [hold, full, 'TIMEOUT unknown'],
    [problem(504, 'TIMEOUT', 'unknown'), full, 'TIMEOUT unknown'],
    [full, denied, 'UNAUTHORIZED not-executed'],
    [down, denied, 'UNAUTHORIZED unknown'],
    [hold, denied, 'UNAUTHORIZED unknown'],
    [down, problem(422, 'KEY_REUSED'), 'KEY_REUSED not-executed'],
    [down, problem(503, 'HANDLER', 'executed'), 'HANDLER executed'],
    [full, answer(413, 'text/html', ''), 'HTTP_REQUEST not-executed'],
    [down, answer(413, 'text/html', ''), 'HTTP_REQUEST unknown'],
    [full, answer(200, 'text/html', 'Welcome'), 'CLIENT_PROTOCOL unknown'],
  ]) {
    const { client } = await openWeb(t, endpoints, [first], { otherwise })
    const failure = failureOf(client.call('add', undefined, { timeoutMs: 5_000 }))
    await advance(5_000)
    t.equal(await failure, expected)
  }
})

t.test('a command that may have run is not sent after the key retention', async (t) => {
  for (const [method, otherwise, expected] of [
    ['call', down, 'EVICTED unknown'],
    ['call', hold, 'TIMEOUT unknown'],
    ['call', problem(503, 'QUEUE_FULL'), 'TIMEOUT not-executed'],
    ['query', down, 'TIMEOUT not-executed'],
  ]) {
    const { client, requests } = await openWeb(t, endpoints, [], { otherwise, timeoutMs: 100_000 })
    const failure = failureOf(client[method]('add'))
    await advance(60_000)
    const { length } = requests
    await advance(40_000)
    t.equal(await failure, expected)
    t.equal(requests.length > length, expected.endsWith('not-executed'))
  }
})

t.test('nor is it if its token arrives after the key retention', async (t) => {
  let [pending, release] = []
  const first = () => {
    pending = new Promise((resolve) => {
      release = resolve
    })
    return down()
  }
  const options = { token: () => pending ?? token, timeoutMs: 100_000 }
  const { client, tried } = await openWeb(t, endpoints, [first], options)
  const failure = failureOf(client.call('add'))
  await advance(60_000)
  release(token)
  t.equal(await failure, 'EVICTED unknown')
  t.same(tried(), [0])
})

t.test('an own key is shared with hotpair/client', async (t) => {
  const { client } = await openWeb(t, endpoints)
  const options = { idempotencyKey: ' a "quoted", \\ key ' }
  const count = await (await openClient(t, servers)).call('add', { id: 1n }, options)
  t.equal(await client.call('add', { id: 1n }, options), count)
  t.equal(await failureOf(client.call('add', 2, options)), 'KEY_REUSED not-executed')
})

t.test('a member of another pair runs nothing', async (t) => {
  const mixed = [other.endpoints[0], endpoints[0]]
  await (await connect({ endpoints: mixed, token, pair: 'test' })).call('add')
  const otherwise = (_url, init) => fetch(`${mixed[0]}/commands/add`, init)
  const { client } = await openWeb(t, endpoints, [], { otherwise, token })
  t.equal(await failureOf(client.call('add')), 'WRONG_PAIR not-executed')
  t.equal(await other.primary.query('count'), 0)
  await t.rejects(connect({ endpoints, pair: 'other' }), { code: 'ERR_HOTPAIR_WRONG_PAIR' })
})

t.test('connect says why it fails', async (t) => {
  for (const [options, code] of [
    [{ endpoints: other.endpoints }, 'UNAUTHORIZED'],
    [{ token: down }, 'UNAUTHORIZED'],
    [{ endpoints: [`${endpoints[0]}/wrong`] }, 'HTTP_REQUEST'],
    [{ fetch: answer(200, 'application/json', '{"result":"ok"}') }, 'CLIENT_PROTOCOL'],
  ]) {
    await t.rejects(connect({ endpoints, ...options }), { code: `ERR_HOTPAIR_${code}` })
  }
  await t.rejects(Promise.all([connect({ endpoints, fetch: down }), advance(30_000)]), {
    code: 'ERR_HOTPAIR_UNREACHABLE',
  })
  await t.rejects(connect({ endpoints, signal: AbortSignal.abort() }), { name: 'AbortError' })
})

t.test('each request has the credentials', async (t) => {
  const options = { token: async () => `${token}\n`, credentials: 'include' }
  const { client, requests } = await openWeb(t, other.endpoints, [], options)
  t.equal(await client.query('echo', 1), 1)
  t.equal(requests[0].credentials, 'include')
})

t.test('abort ends a call, and close waits for one', async (t) => {
  const { client, requests } = await openWeb(t, endpoints, [hold])
  const controller = new AbortController()
  const { signal } = controller
  const held = client.call('add', undefined, { signal })
  await advance(0)
  controller.abort('enough')
  await t.rejects(held, { code: 'ERR_HOTPAIR_ABORTED', outcome: 'unknown', cause: 'enough' })
  t.ok(requests[0].signal.aborted)
  t.equal(await failureOf(client.call('add', undefined, { signal })), 'ABORTED not-executed')
  const order = []
  await Promise.all(
    [client.call('add'), client.close()].map((each, at) => each.then(() => order.push(at))),
  )
  t.same(order, [0, 1])
  t.equal(await failureOf(client.query('count')), 'CLOSED not-executed')
  t.same([timers.size, getEventListeners(signal, 'abort').length], [0, 0])
})

const nested = (depth: number, leaf: unknown) => (depth === 0 ? leaf : [nested(depth - 1, leaf)])

t.test('values arrive as with hotpair/client', async (t) => {
  const [{ client }, node] = [await openWeb(t, endpoints), await openClient(t, servers)]
  const trips = async (caller, value) => {
    const items = caller.watch('said', { query: 'echo', args: value })
    const all = [
      (await items.next()).value,
      await caller.call('say', value),
      await take(items, 1),
      await caller.call('refuse', value).catch(({ declared, data }) => [declared, data]),
    ]
    // The copy turns a Buffer into a Uint8Array.
    return inspect(structuredClone(all), { depth: null, maxArrayLength: null, compact: true })
  }
  for (const value of [
    undefined,
    null,
    '',
    ['é😀\r\n\ndata: \u2028+&%', '\ud800', false, -0, 0.1 + 0.2, 5e-324, 2 ** 53, 1e300],
    [Number.NaN, 1 / 0, -1 / 0, 0n, -(2n ** 80n), new Date(-1), new Date(Number.NaN)],
    { gone: undefined, list: [undefined], holes: new Array(2), bare: Object.create(null) },
    new Map([
      [{ id: 1 }, new Set([1n, undefined])],
      [undefined, undefined],
    ]),
    [Uint8Array.from({ length: 256 }, (_, at) => at).subarray(1), Buffer.alloc(0)],
    { $hotpair: ['bigint', 'ff'], toJSON: 1, constructor: { $hotpair: undefined } },
    nested(63, 1n),
    nested(64, 1),
    nested(64, 1n),
  ]) {
    t.equal(await trips(client, value), await trips(node, value))
  }
  const bytes = new Uint8Array(20_000).map((_, at) => at % 251)
  t.equal(Buffer.compare(await client.query('echo', bytes), bytes), 0)
  for (const value of [
    () => {},
    Symbol(),
    /a/,
    new (class Point {})(),
    new Float32Array(1),
    new ArrayBuffer(1),
    nested(65, 1),
    JSON.parse('{"__proto__":1}'),
  ]) {
    t.same(
      await failureOf(client.call('say', value)),
      await failureOf(node.call('say', value)),
      inspect(value),
    )
  }
})

t.test('errors arrive as with hotpair/client, and are not retried', async (t) => {
  const [{ client, tried }, node] = [await openWeb(t, endpoints), await openClient(t, servers)]
  const fieldsOf = (error) => ({
    ...error,
    message: error.message,
    cause: { ...error.cause },
    isCallError: error instanceof CallError,
  })
  for (const name of ['refuse', 'fail', 'strict', 'no/such name?']) {
    t.strictSame(
      await client.call(name, {}).catch(fieldsOf),
      await node.call(name, {}).catch(fieldsOf),
    )
  }
  t.same(tried(), [0, 0, 0, 0])
  const error = await client.call('refuse').catch((error) => error)
  t.same([client.isError(error, 'BUSY'), client.isError(error, 'OTHER')], [true, false])
})

t.test('invalid options are refused before any request', async (t) => {
  const code = 'ERR_HOTPAIR_CONFIG'
  const [url] = endpoints
  for (const [key, values] of Object.entries({
    endpoints: [undefined, url, [], [primary.httpAddress], ['/path'], [`${url}?a`], [null]],
    token: ['', ' ', 1, 'a\nb'],
    credentials: [true],
    pair: [''],
    timeoutMs: [0, '1'],
    signal: [{}],
    fetch: [1],
    tls: [true],
  })) {
    for (const value of values)
      await t.rejects(
        connect({ endpoints, [key]: value }),
        { code, key },
        `${key}: ${inspect(value)}`,
      )
  }
  await t.rejects(connect(), { code })
  const error = await connect({ endpoints: [url.replace('//', '//u:fake-secret@')] }).catch(
    (error) => error,
  )
  t.same([error.code, error.message.includes('fake-secret')], [code, false])

  const { client, requests } = await openWeb(t, endpoints)
  for (const [name, options] of [
    [''],
    ['..'],
    ['\ud800'],
    ['add', null],
    ['add', { caller: 'a' }],
    ['add', { idempotencyKey: 'é' }],
  ]) {
    t.equal(await failureOf(client.call(name, 1, options)), 'CONFIG not-executed')
  }
  t.throws(() => client.watch('added', {}), { code })
  t.throws(() => client.subscribe('added', { query: 'count' }), { code })
  t.same(requests, [])
})

t.test('no module of hotpair/web needs Node.js or a package', async (t) => {
  const modules = new Set([import.meta.resolve('hotpair/web')])
  for (const url of modules) {
    const code = readFileSync(new URL(url), 'utf8').replace(/^\s*(\/\/|\/?\*).*/gm, '')
    t.notMatch(code, /\b(Buffer|process)\.\w|\b(require|import|setImmediate)\(/, url)
    for (const [, name] of code.matchAll(/^(?:import|(?:im|ex)port .* from) ['"](.+)['"]/gm)) {
      if (name.startsWith('.')) modules.add(new URL(name, url).href)
      else t.fail(`${url} imports ${name}`)
    }
  }
  t.ok(modules.has(import.meta.resolve('#lib/calls/structure.js')), 'imports are followed')
})
