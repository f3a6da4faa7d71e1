/** `watch` and `subscribe` of `hotpair/web`, on streams that break, stall and end. */

import { execFile } from 'node:child_process'
import { getEventListeners } from 'node:events'
import { promisify } from 'node:util'
import t from 'tap'
import { failureOf, take } from '../service/support.js'
import { eventually } from '../support/timing.js'
import { answer, down, hold, openPair, openWeb, problem, useVirtualTime } from './support.js'

let isAllowed = true
const { endpoints, primary, standby } = await openPair(t, { canWatch: () => isAllowed })
const { advance, timers } = useVirtualTime(t)
const query = 'count'

/** Each watch has a stream of its own, as with members of release 0.3.0. */
const openUnshared = (t, faults, options = {}) =>
  openWeb(t, endpoints, faults, { ...options, isShared: false })

const stream = (body: unknown) => answer(200, 'text/event-stream', body)

/** Gives `bytes` one at a time, and then calls `end`. */
function trickle(bytes: Uint8Array, end: (controller: ReadableStreamDefaultController) => void) {
  let at = 0
  const pull = (controller) =>
    at < bytes.length ? controller.enqueue(bytes.subarray(at, ++at)) : end(controller)
  return stream(new ReadableStream({ pull }, { highWaterMark: 0 }))
}

/** The start of a real stream, up to the message that contains `last`. */
async function record(path: string, last = '', act = () => {}): Promise<Buffer> {
  const { body } = await fetch(`${endpoints[0]}/watch/${path}`)
  await act()
  let bytes = Buffer.alloc(0)
  for await (const chunk of body) {
    bytes = Buffer.concat([bytes, chunk])
    if (bytes.includes(last) && String(bytes).endsWith('\n\n')) return bytes
  }
}

/** Lets a broken stream reconnect once. */
async function reconnected<Value>(reading: Promise<Value>): Promise<Value> {
  return (await Promise.all([reading, advance(100)]))[0]
}

t.test('a stream that is cut at any byte resumes exactly', async (t) => {
  const events = ['é', '😀', 'last']
  const start = await record('said?query=echo&args=0')
  for (const event of events) await primary.call('say', event)
  // As one batch, so that some IDs point into it.
  const bytes = Buffer.concat([
    start,
    await record(`said?lastEventId=${/id: (.*)/.exec(start)[1]}`, 'last'),
  ])
  await primary.call('say', 'end')
  // A member answers once for each ID. A client without one starts over.
  const rests = new Map()
  for (const [, id] of String(bytes).matchAll(/id: (.*)/g)) {
    rests.set(id, await record(`said?query=echo&lastEventId=${id}`, 'end'))
  }
  rests.set(undefined, Buffer.concat([start, [...rests.values()][0]]))
  const otherwise = (_url, { headers }) => stream(rests.get(headers['last-event-id']))()
  const faults = []
  const { client } = await openUnshared(t, faults, { otherwise })
  const results = new Set()
  for (let length = 0; length <= bytes.length; length += 1) {
    const part = bytes.subarray(0, length)
    faults.push(length % 8 ? stream(part) : trickle(part, (body) => body.error(new Error('reset'))))
    results.add(JSON.stringify(await reconnected(take(client.watch('said', { query: 'echo' }), 5))))
  }
  t.same(
    [...results],
    [JSON.stringify([{ state: 0 }, ...[...events, 'end'].map((event) => ({ event }))])],
  )
})

t.test('a silent stream resumes at the other member, unless it has heartbeats', async (t) => {
  let body: ReadableStreamDefaultController
  const silent = trickle(await record('added'), (controller) => {
    body = controller
  })
  const { client, tried } = await openUnshared(t, [silent])
  const reading = take(client.subscribe('added'), 1)
  const count = await primary.call('add')
  for (let beat = 0; beat < 5; beat += 1) {
    await advance(1_000)
    body.enqueue(Buffer.from(':\n\n'))
  }
  t.same(tried(), [0])
  await advance(3_100)
  t.same(await reading, [count])
  t.same(tried(), [0, 1])
})

t.test('a silent shared stream moves, and then gives a slow query more time', async (t) => {
  const joined = answer(200, 'application/json', '{"result":true}')
  const otherwise = (_url, { body }) =>
    (body ? trickle(Buffer.from('stream: s\n\n'), () => {}) : joined)()
  const { client, requests } = await openWeb(t, endpoints, [], { otherwise })
  const tried = () => requests.filter(({ body }) => body).map(({ at }) => at)
  client.watch('added', { query })
  await advance(3_100)
  t.same(tried(), [0, 1])
  await advance(5_000)
  t.same(tried(), [0, 1])
  await advance(1_100)
  t.same(tried(), [0, 1, 0])
  await client.close()
  await advance(0)
  t.equal(timers.size, 0)
})

t.test('after a lost position, watch yields a fresh state and subscribe throws', async (t) => {
  const start = String(await record('added'))
  await Promise.all(Array.from({ length: 200 }, () => primary.call('add')))
  const ofOtherHistory = String(await record('added')).replace(/\w{32}/, 'f'.repeat(32))
  for (const first of [start, ofOtherHistory].map(stream)) {
    const { client } = await openUnshared(t, [first, fetch, first])
    const state = await primary.query(query)
    const items = client.watch('added', { query })
    t.same((await reconnected(items.next())).value, { state })
    await primary.call('add')
    t.same(await take(items, 1), [{ event: state + 1 }])
    await t.rejects(reconnected(client.subscribe('added').next()), {
      code: 'ERR_HOTPAIR_EVENTS_LOST',
    })
  }
})

t.test('a subscription includes the events of later commands', async (t) => {
  const { client, tried } = await openWeb(t, endpoints, [hold])
  const [events, adding] = [client.subscribe('added'), client.call('add')]
  await advance(999)
  t.same(tried(), [0])
  await advance(1)
  t.same([await adding], await take(events, 1))
})

t.test('a watch that cannot start holds up no command', async (t) => {
  const { client, requests } = await openWeb(t, endpoints, [problem(503, 'TOO_MANY_CLIENTS'), hold])
  client.watch('added', { query })
  await advance(0)
  const adding = client.call('add')
  await advance(0)
  t.ok(requests.at(-1).headers['idempotency-key'])
  await Promise.all([adding, client.close()])
})

t.test('only the first connection times out, and later ones back off', async (t) => {
  const start = stream(await record('added'))
  for (const otherwise of [down, hold, start]) {
    const { client, requests } = await openUnshared(t, [start], { otherwise })
    const reading = take(client.subscribe('added'), 1)
    await advance(40_000)
    t.ok(requests.length > 4 && requests.length < 100, `${requests.length} requests`)
    await client.close()
    t.same(await reading, [])
    t.equal(timers.size, 0)
  }
  const { client } = await openWeb(t, endpoints, [], { otherwise: down })
  const failure = failureOf(client.subscribe('added').next())
  await advance(30_000)
  t.equal(await failure, 'TIMEOUT not-executed')
})

t.test('a refusal or a malformed message ends a watch', async (t) => {
  const faults = [fetch, stream('data: {\n\n'), stream(await record('added'))]
  const { client } = await openUnshared(t, faults)
  await t.rejects(client.watch('added', { query: 'none' }).next(), {
    code: 'ERR_HOTPAIR_UNKNOWN_COMMAND',
  })
  await t.rejects(client.watch('added', { query }).next(), { code: 'ERR_HOTPAIR_CLIENT_PROTOCOL' })
  isAllowed = false
  await t.rejects(reconnected(client.watch('added', { query }).next()), {
    code: 'ERR_HOTPAIR_UNAUTHORIZED',
  })
  isAllowed = true
})

t.test('abort, return and close end a watch and leave nothing behind', async (t) => {
  const { client, tried } = await openWeb(t, endpoints)
  t.same(await take(client.subscribe('added', { signal: AbortSignal.abort() }), 1), [])
  for (const way of ['abort', 'return', 'close']) {
    const controller = new AbortController()
    const items = client.watch('user/é 1', { query, signal: controller.signal })
    await items.next()
    const reading = items.next()
    await advance(0)
    void { abort: controller, return: items, close: client }[way][way]()
    await advance(0)
    t.same([timers.size, getEventListeners(controller.signal, 'abort').length], [0, 0], way)
    t.match(await reconnected(reading), { done: true })
    await eventually(() => primary.member.status().service.viewers.used === 0, 'no viewer is left')
  }
  t.same(tried(), Array(6).fill(0), 'the client stays with its member')
  t.throws(() => client.subscribe('added'), { code: 'ERR_HOTPAIR_CLOSED' })
})

t.test('a closed client lets its process exit', async (t) => {
  const program = `import { connect } from '${import.meta.resolve('hotpair/web')}'
    const client = await connect({ endpoints: ${JSON.stringify(endpoints)}, timeoutMs: 1e9 })
    client.subscribe('unread')
    client.subscribe('quiet').next()
    await client.call('add')
    client.subscribe('opening')
    await client.close()`
  await t.resolves(
    promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], {
      timeout: 25_000,
    }),
  )
})

t.test('a watch goes on when its member closes', async (t) => {
  const stale = []
  const { client, requests } = await openWeb(t, endpoints, [], { onStale: (is) => stale.push(is) })
  const items = client.watch('added', { query })
  const { state } = (await items.next()).value
  const reading = take(items, 2)
  await primary.call('add')
  await primary.close()
  await standby.call('add')
  while (!requests.some(({ at }) => at === 1)) await advance(10)
  t.same(await reading, [{ event: state + 1 }, { event: state + 2 }])
  t.same(stale, [true, false])
})
