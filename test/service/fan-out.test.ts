/** What a gateway does for many clients in one turn, counted and not timed. */

import t from 'tap'
import { Codec } from '#lib/calls/codec.js'
import { callKinds, fieldsOfCalls, readResponse, requestTypes } from '#lib/calls/messages.js'
import { parseService } from '#lib/service/definition.js'
import { Gateway } from '#lib/service/gateway/gateway.js'
import { addEvent, createBookkeeping, endOf } from '#lib/service/replicated/bookkeeping.js'
import { HandClock } from '../peer/hand-clock.js'
import { ledger } from './ledger.js'

const mebibyte = 1_048_576
const codec = new Codec()

/** A gateway whose member accepts everything, and whose turns the test ends. */
function setUp({ limits = {} } = {}) {
  const service = parseService({ ...ledger, limits })
  const tables = createBookkeeping()
  const later = []
  const handling = { reply: '', tookMs: 0, accepted: undefined, count: 0 }
  const clock = Object.assign(new HandClock(), {
    defer: queueMicrotask,
    nextTurn: (run) => later.push(run),
  })
  const submit = async (input) => {
    const awaited = gateway.claim(input)
    const { reply, tookMs } = handling
    clock.move(tookMs)
    const replies = { type: 'replies', replies: [awaited.hasRoom ? reply : '?'], faults: [] }
    const done = { type: 'done', eventsEnd: endOf(tables.events) }
    awaited.answer(awaited.request.type === 'calls' ? replies : done, tables)
    handling.count += 1
    await handling.accepted
    input.answer.resolve({ frameNo: 0 })
  }
  const member = {
    role: 'standby',
    epoch: 1,
    history: '',
    current: { state: { tables } },
    server: {},
    submit,
  }
  const sizes = { inputBytes: mebibyte, queueBytes: 64 * mebibyte, maxClients: 1e5 }
  const gateway = new Gateway(member, {
    ...sizes,
    clock,
    service,
    createId: () => 'id',
    credentials: { tokens: [] },
  })
  let clientNo = 0
  let turn = { bytes: 0, messages: 0 }
  const connect = () => {
    const link = { got: [], unsentBytes: 0, isClosed: false, setLimit() {}, setPaused() {} }
    link.close = () => Object.assign(link, { isClosed: true })
    link.send = (message) => {
      const { type, values, replies, next } = readResponse(codec, message)
      if (type === 'status') return
      link.got.push({ type, next, texts: (values ?? replies)?.map((text) => text.slice(0, 8)) })
      turn.bytes += message.length
      turn.messages += 1
    }
    const handler = gateway.accept(link)
    link.request = (fields) => handler.onMessage(codec.messages.encode(fields))
    link.request([requestTypes.hello, 1, ''])
    return link
  }
  return {
    ...{ clock, tables, gateway, handling },
    query() {
      const link = connect()
      const calls = [{ kind: callKinds.query, name: 'ids', key: '', args: '' }]
      const client = String(++clientNo)
      link.request(fieldsOfCalls({ client, session: 1, unanswered: 0, first: 0, calls }))
      return link
    },
    subscribe(topic, from = 0) {
      const link = connect()
      link.request([requestTypes.poll, 1, topic, '', from])
      return link
    },
    publish(topic, value) {
      addEvent(tables.events, topic, value, service.limits)
      gateway.onEvents()
    },
    /** Runs turns until nothing is left, and returns the most that one has sent. */
    async settle() {
      const most = { bytes: 0, messages: 0 }
      for (;;) {
        await new Promise(setImmediate)
        for (const key in most) most[key] = Math.max(most[key], turn[key])
        turn = { bytes: 0, messages: 0 }
        if (later.length === 0) return most
        for (const run of later.splice(0)) run()
      }
    },
  }
}

const times = (length, make) => Array.from({ length }, (_, index) => make(index))
const textsOf = (links) => links.map(({ got }) => got.flatMap(({ texts }) => texts).join())

for (const when of ['before', 'after']) {
  t.test(`polls ${when} the events read only their own topic`, async (t) => {
    const { tables, subscribe, publish, settle } = setUp()
    const subscribeAll = () => times(2_000, (n) => subscribe(`user/${n}`))
    const early = when === 'before' && subscribeAll()
    await settle()
    times(6_000, (n) => publish(`user/${n % 2_000}`, `${n}`))
    let reads = 0
    tables.events.topics = new Proxy(tables.events.topics, {
      get: (topics, key) => ++reads && topics[key],
    })
    const links = early || subscribeAll()
    t.ok((await settle()).messages <= 256, 'the answers are spread over turns')
    t.equal(textsOf(links).join(' '), times(2_000, (n) => [n, n + 2_000, n + 4_000]).join(' '))
    t.ok(reads <= 2 * 6_000, `${reads} reads of the log`)
  })
}

t.test('a burst of polls is read over several turns', async (t) => {
  const { subscribe, settle, gateway } = setUp()
  for (const link of times(5, () => subscribe('quiet')))
    times(1_000, (id) => link.request([requestTypes.poll, id, 'quiet', '', 0]))
  t.ok(gateway.status.subscriptions < 2_048)
  await settle()
  t.equal(gateway.status.subscriptions, 5_000)
})

t.test('a burst beyond the log is lost for a quiet poll too, not skipped', async (t) => {
  const { subscribe, publish, settle } = setUp({ limits: { events: 16 } })
  const link = subscribe('rare')
  await settle()
  times(40, (n) => publish(n === 0 ? 'rare' : 'busy', '1'))
  await settle()
  t.match(link.got, [{ type: 'eventsLost' }])
})

t.test('large events go out one a turn, and wait while readers hold too many', async (t) => {
  const { subscribe, publish, settle, clock } = setUp({ limits: { eventBytes: 64 * mebibyte } })
  const links = times(36, () => Object.assign(subscribe('large'), { unsentBytes: 4 * mebibyte }))
  const other = subscribe('small')
  const served = () => links.filter(({ got }) => got.length > 0).length
  const after = async (ms) => {
    clock.move(ms)
    await settle()
  }
  publish('large', 'x'.repeat(4 * mebibyte))
  t.equal((await settle()).messages, 1)
  publish('small', '1')
  await after(100)
  t.same([served(), textsOf([other])], [32, ['1']], 'small events still flow')
  links[0].unsentBytes = 0
  await after(100)
  t.equal(served(), 33)
  await after(9_900)
  await after(20)
  t.same([served(), links[0].isClosed, links[1].isClosed], [36, false, true])
})

t.test('large replies go out within the budget, and only so many are held', async (t) => {
  const { query, settle, gateway, handling } = setUp()
  query()
  await settle()
  // The first burst comes as a surprise.
  handling.reply = 'x'.repeat(mebibyte)
  for (const refusals of [8, 0]) {
    const links = times(40, query)
    t.ok((await settle()).bytes < 2.1 * mebibyte)
    t.same(
      textsOf(links).toSorted(),
      times(40, (n) => (n < refusals ? '?' : 'xxxxxxxx')),
    )
  }
  t.equal(gateway.status.calls.find(({ name }) => name === 'ids').count, 73)
})

t.test('few slow or untried calls are submitted at once', async (t) => {
  const { query, settle, handling } = setUp()
  for (const [tookMs, expected] of [
    [20, 7],
    [0, 3],
    [0, 40],
  ]) {
    let accept = () => {}
    const accepted = new Promise((resolve) => {
      accept = resolve
    })
    Object.assign(handling, { reply: '1', tookMs, accepted, count: 0 })
    const links = times(40, query)
    await settle()
    t.equal(handling.count, expected)
    accept()
    await settle()
    t.same(textsOf(links), Array(40).fill('1'))
  }
})
