/** `hotpair/web` with busy and lost members, and what a member does with the copies of a query. */

import { CallError, connect } from 'hotpair/web'
import t, { type Test } from 'tap'
import { SendQueue } from '#lib/client/send-queue.js'
import { WebCalls } from '#lib/service/http/web-calls.js'
import { parseCallTag } from '#lib/web/call-tag.js'
import { failureOf } from '../service/support.js'
import { answer, hold, problem, useVirtualTime } from './support.js'

const { advance } = useVirtualTime(t)
const result = (value: unknown) =>
  answer(200, 'application/json', JSON.stringify({ result: value }))
const greeting = (held?: number[]) => result({ pair: 'test', keyRetentionMs: 60_000, held })
const numbers = Array.from({ length: 30 }, (_, at) => at + 1)

const members = {
  frozen: { call: hold, probe: hold },
  busy: { call: hold, probe: greeting(numbers) },
  unaware: { call: hold, probe: greeting([]) },
  healthy: { call: result(1), probe: greeting([]) },
  full: { call: problem(503, 'QUEUE_FULL') },
  overloaded: { call: problem(503, 'OVERLOADED', 'unknown') },
}

/** Each endpoint acts as the member that `kinds` names at the time. No request leaves the process. */
async function open(t: Test, kinds: string[]) {
  const sent: number[] = []
  const endpoints = kinds.map((_, at) => `http://127.0.0.1/${at}`)
  const client = await connect({
    endpoints,
    fetch(url, init) {
      const tag = parseCallTag(init.headers.accept)
      if (tag === undefined) return greeting()(url, init)
      const at = endpoints.findIndex((each) => url.startsWith(each))
      if (tag.callNo > 0) sent.push(at)
      return members[kinds[at]][tag.callNo > 0 ? 'call' : 'probe'](url, init)
    },
  })
  const ends = []
  const query = (count: number) => {
    for (const _ of numbers.slice(0, count)) {
      const controller = new AbortController()
      t.teardown(() => controller.abort())
      void failureOf(client.query('q', 0, { signal: controller.signal })).then((end) =>
        ends.push(end),
      )
    }
  }
  return { client, sent, ends, query }
}

t.test('a busy member gets each query once, and is left within 1 s if it freezes', async (t) => {
  const kinds = ['busy', 'healthy']
  const { sent, ends, query } = await open(t, kinds)
  query(20)
  await advance(3_500)
  t.equal(sent.length, 20)
  kinds[0] = 'frozen'
  await advance(1_000)
  t.equal(ends.length, 20)
})

t.test('a lost member or request is passed over after 1 s', async (t) => {
  for (const [kind, count] of [
    ['frozen', 20],
    ['unaware', 6],
  ] as const) {
    const { ends, query } = await open(t, [kind, 'healthy'])
    query(count)
    await advance(1_000)
    t.equal(ends.length, count, kind)
  }
})

t.test('behind one endpoint, all queries at a frozen member are replaced after 3 s', async (t) => {
  const kinds = ['frozen']
  const { ends, query } = await open(t, kinds)
  query(20)
  await advance(2_999)
  kinds[0] = 'healthy'
  await advance(1)
  t.equal(ends.length, 20)
})

t.test('a blocked pair gets few copies, and only at the member that has the query', async (t) => {
  const { sent, query } = await open(t, ['frozen', 'frozen'])
  query(20)
  await advance(3_000)
  t.same(sent, Array(30).fill(0))
})

t.test('refused requests are repeated within a budget, and all once they succeed', async (t) => {
  const kinds = ['full']
  const { sent, ends, query } = await open(t, kinds)
  query(30)
  await advance(2_000)
  t.ok(sent.length <= 30 + 14, `${sent.length} requests`)
  kinds[0] = 'healthy'
  await advance(1_500)
  t.equal(ends.length, 30)
})

t.test('a refusal for overload ends the call', async (t) => {
  const { client, sent } = await open(t, ['overloaded', 'healthy'])
  t.equal(await failureOf(client.call('c')), 'OVERLOADED not-executed')
  t.equal(await failureOf(client.call('c', 0, { idempotencyKey: 'own' })), 'OVERLOADED unknown')
  t.same(sent, [0, 0])
})

t.test('after a refusal, further calls fail in the client for a while', async (t) => {
  const kinds = ['busy']
  const { sent, ends, query } = await open(t, kinds)
  for (const [kind, count] of [
    ['busy', 3],
    ['overloaded', 1],
    ['busy', 10],
  ] as const) {
    kinds[0] = kind
    query(count)
    await advance(250)
  }
  t.same([sent.length, ends], [4, Array(11).fill('OVERLOADED not-executed')])
  await advance(2_000)
  query(10)
  await advance(0)
  t.equal(sent.length, 14)
})

t.test('only the copies of one query share a run, unless that was dropped', async (t) => {
  const calls = new WebCalls()
  let runs = 0
  const ask = (callNo: number, caller = 'ann', run = async () => String(++runs)) =>
    calls.query({ tag: { client: 'c', callNo, timeoutMs: 1 }, caller }, 'q', run)
  t.same(await Promise.all([ask(1), ask(1), ask(2), ask(1, 'bob')]), ['1', '1', '2', '3'])
  const dropped = () => Promise.reject(new CallError('ERR_HOTPAIR_ABORTED', 'not-executed', ''))
  t.same(await Promise.all([failureOf(ask(3, 'ann', dropped)), ask(3)]), [
    'ABORTED not-executed',
    '4',
  ])
})

t.test('lanes take turns, and that of older clients starts with its newest query', async (t) => {
  const queue = new SendQueue()
  for (const args of ['a1', 'a2', 'a3', 'b1', 'b2', 'c1']) {
    queue.push({ args, http: { lane: args[0], isNewestFirst: args[0] === 'b' } })
  }
  queue.rebuild()
  const order = []
  for (; queue.first; queue.shift(false)) order.push(queue.first.args)
  t.same([order.join(' '), queue.bytes], ['a1 b2 c1 a2 b1 a3', 0])
})
