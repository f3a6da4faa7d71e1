/** `watch` in virtual time: a state, and then exactly the later events. */

import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { Subscription } from '#lib/client/subscription.js'
import { ledger } from './ledger.js'
import { failureOf, take } from './support.js'

/** Keeps what a viewer of the ledger would show. */
function view(client) {
  const shown = { ids: undefined, states: 0 }
  void (async () => {
    for await (const { state, event } of client.watch('ids', { query: 'ids' })) {
      shown.ids = state ?? [...shown.ids, event]
      if (state) shown.states += 1
    }
  })()
  return shown
}

for (const [fault, inject] of Object.entries({
  'a kill': (pair) => pair.kill(pair.primary),
  'a disconnect': (pair) => pair.disconnectClients(),
})) {
  t.test(`${fault} at any moment of a join leaves no gap or repeat`, async (t) => {
    const pair = await simulateService(ledger)
    const [writer, reader] = [pair.connect(), pair.connect()]
    await pair.run(Promise.all([writer.query('ids'), reader.query('ids')]))
    const [views, calls] = [[], []]
    for (let step = 0; step < 60; step++) {
      views.push(view(reader))
      calls.push(writer.call('append', step))
      await pair.advance(0.05)
      if (step === 40) inject(pair)
    }
    await pair.run(Promise.all(calls))
    await pair.advance(500)
    t.same(views, Array(60).fill({ ids: [...calls.keys()], states: 1 }))
  })
}

t.test('the query and the position share a frame at the edge of a full window', async (t) => {
  const pair = await simulateService(ledger)
  const [writer, reader] = [pair.connect(), pair.connect()]
  await pair.run(Promise.all([writer.call('append', 0), reader.query('length')]))
  for (let count = 0; count < 1_023; count++) void reader.query('length')
  const shown = view(reader)
  for (let id = 1; id < 100; id++) {
    void writer.call('append', id)
    await pair.advance(0.05)
  }
  await pair.advance(100)
  t.same(shown, { ids: [...Array(100).keys()], states: 1 })
})

t.test(
  'a reader that falls behind the log gets a fresh state, with its first arguments',
  async (t) => {
    const queries = { count: ({ ids }, { unit }) => `${ids.length} ${unit}` }
    const pair = await simulateService({ ...ledger, queries, limits: { events: 16 } })
    const args = { unit: 'ids' }
    const watch = pair.connect().watch('ids', { query: 'count', args })
    args.unit = 'changed'
    const next = async () => (await pair.run(watch.next())).value
    t.strictSame(await next(), { state: '0 ids' })
    for (let id = 0; id < 40; id++) await pair.call('append', id)
    let item = await next()
    for (let id = 0; item.event === id; id++) item = await next()
    t.strictSame(item, { state: '40 ids' })
    await pair.call('append', 'last')
    t.strictSame(await next(), { event: 'last' })
  },
)

t.test('an answer to a former poll is ignored, and an open poll is not repeated', async (t) => {
  const sent = []
  const feed = {
    topic: 't',
    start: async () => ({ cursor: { history: 'h', from: 0 }, values: [] }),
    read: (events) => events,
  }
  const subscription = new Subscription({
    id: 1,
    feed,
    send: (request) => sent.push(request.slice(4)),
    onEnd() {},
  })
  const answer = (pollNo, from, values, goesOn) =>
    subscription.onResponse({
      type: 'events',
      pollNo,
      from,
      next: from + values.length,
      values,
      goesOn,
    })
  await feed.start()
  const read = Promise.all([1, 2, 3].map(async () => (await subscription.next()).value))
  subscription.rewind()
  subscription.poll()
  answer(1, 0, ['x'], true)
  answer(2, 0, ['x', 'y'], true)
  answer(2, 2, ['z'], false)
  t.same([await read, sent.join(' ')], [['x', 'y', 'z'], '0,1 0,2 3,3'])
})

t.test('a new history gives a fresh state, after an outage beyond the timeout', async (t) => {
  const pair = await simulateService(ledger, { onLoss: 'go' })
  const shown = view(pair.connect({ timeoutMs: 100 }))
  await pair.call('append', 'lost')
  await pair.until(() => shown.ids?.length === 1)
  for (const id of 'ab') pair.kill(id)
  await pair.advance(1_000)
  for (const id of 'ab') pair.start(id)
  await pair.until(() => shown.states === 2)
  await pair.run(pair.connect().call('append', 'new'))
  await pair.advance(10)
  t.same(shown, { ids: ['new'], states: 2 })
})

t.test(
  'bad options, a failing query, a hidden topic and too many watches are errors',
  async (t) => {
    const pair = await simulateService(ledger, { expose: ['length'] })
    const client = pair.connect()
    for (const options of [undefined, {}, { query: 'length', caller: 'x' }]) {
      t.throws(() => client.watch('ids', options), { code: 'ERR_HOTPAIR_CONFIG' })
    }
    const failure = (options) => pair.run(failureOf(take(client.watch('ids', options), 2)))
    t.equal(await failure({ query: 'ids' }), 'UNKNOWN_COMMAND not-executed')
    t.equal(await failure({ query: 'length', args: () => {} }), 'ARGUMENTS not-executed')
    t.match(await failure({ query: 'length' }), 'UNAUTHORIZED')
    t.same(await failure({ query: 'length', signal: AbortSignal.abort() }), { result: [] })

    const open = await simulateService(ledger)
    const greedy = open.connect()
    for (let count = 0; count < 1_024; count++) greedy.subscribe('ids')
    t.match(
      await open.run(failureOf(take(greedy.watch('ids', { query: 'ids' }), 2))),
      'TOO_MANY_CLIENTS',
    )
  },
)
