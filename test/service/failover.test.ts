/** What a service promises across faults, one at a time and in virtual time. */

import { defineService } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { ledger } from './ledger.js'
import { failureOf, take } from './support.js'

const peerOf = (id) => (id === 'a' ? 'b' : 'a')

/** A pair with a client whose session is open and whose `append` may share frames. */
async function begin(limits = {}, options = {}) {
  const pair = await simulateService({ ...ledger, limits }, options)
  const client = pair.connect()
  await pair.run(client.call('append', 'first'))
  return { pair, client, primary: pair.primary, standby: peerOf(pair.primary) }
}

/** Stops time as soon as the primary has run `id`, before its reply can arrive. */
async function untilRun(pair, id) {
  while (!pair.state(pair.primary).ids.includes(id)) await pair.advance(0.01)
}

t.test('a kill at any moment of a call runs it once', async (t) => {
  for (let delay = 0; delay < 1.2; delay += 0.05) {
    const { pair, client, primary } = await begin()
    const call = client.call('append', 'x')
    await pair.advance(delay)
    pair.kill(primary)
    t.equal(await pair.run(call), 2)
    t.same(await pair.query('ids'), ['first', 'x'])
  }
})

t.test('nothing leaves before the standby has it', async (t) => {
  const { pair, client } = await begin()
  const events = client.subscribe('ids')
  await pair.run(client.query('length'))
  await pair.advance(5)
  pair.cut(pair.primary)
  const seen = []
  const all = [client.call('append', 'x'), client.query('length'), events.next()]
  for (const promise of [...all, failureOf(client.call('nothing'))]) {
    void promise.then((value) => seen.push(value))
  }
  await pair.advance(40)
  t.same([pair.state(pair.primary).ids, seen], [['first', 'x'], []])
  pair.heal()
  t.same(await pair.run(Promise.all(all)), [2, 2, { done: false, value: 'x' }])
})

t.test('a client leaves a frozen primary as soon as the standby takes over', async (t) => {
  const { pair, client, primary, standby } = await begin()
  const call = client.call('append', 'x')
  pair.stop(primary, 5_000)
  await pair.until(() => pair.role(standby) === 'primary')
  t.equal(await pair.run(call, 5), 2)
  await pair.advance(5_000)
  await pair.assertWhole()
  t.same(await pair.query('ids'), ['first', 'x'])
})

t.test('an evicted session refuses a call that may have run', async (t) => {
  const { pair, client, primary, standby } = await begin({ sessions: 1 })
  const call = failureOf(client.call('append', 'x'))
  await untilRun(pair, 'x')
  // The client waits longer to reconnect after each failure, so that a new one gets ahead of it.
  for (let round = 0; round < 8; round++) {
    pair.disconnectClients(primary)
    pair.disconnectClients(standby)
    await pair.advance(0.3)
  }
  for (let ms = 0; ms < 300; ms += 0.1) {
    pair.disconnectClients()
    await pair.advance(0.1)
  }
  await pair.call('append', 'y')
  t.equal(await pair.run(call), 'EVICTED unknown')
  t.equal(await pair.run(client.call('append', 'z')), 4, 'the client goes on in a new session')
  t.same(await pair.query('ids'), ['first', 'x', 'y', 'z'])
})

t.test('an idle client that was evicted gets a new session unnoticed', async (t) => {
  const { pair, client } = await begin({ sessions: 1 })
  await pair.call('append', 'y')
  t.same(await pair.run(Promise.all(['x', 'z'].map((id) => client.call('append', id)))), [3, 4])
})

t.test('a call whose reply was evicted does not run again', async (t) => {
  const commands = { ...ledger.commands, big: ({ ids }) => 'x'.repeat(2_000 * ids.push('big')) }
  const pair = await simulateService({ ...ledger, commands, limits: { replyBytes: 1_024 } })
  const client = pair.connect()
  t.equal((await pair.run(client.call('big'))).length, 2_000, 'it still reaches a waiting client')
  const call = failureOf(client.call('big'))
  while (pair.state(pair.primary).ids.length < 2) await pair.advance(0.01)
  pair.disconnectClients()
  t.equal(await pair.run(call), 'EVICTED unknown')
  t.equal(await pair.query('length'), 2)
})

t.test('a new history fails unanswered calls and subscriptions', async (t) => {
  const { pair, client } = await begin({}, { onLoss: 'go' })
  const events = client.subscribe('ids')
  await pair.run(client.query('length'))
  const call = failureOf(client.call('append', 'x'))
  const lost = failureOf(events.next())
  await untilRun(pair, 'x')
  for (const id of ['a', 'b']) pair.kill(id)
  for (const id of ['a', 'b']) pair.start(id)
  t.equal(await pair.run(call), 'EVICTED unknown')
  t.match(await pair.run(lost), 'EVENTS_LOST')
  t.same(await pair.run(client.query('ids')), [])
})

t.test('timeouts and signals say whether the call was sent', async (t) => {
  const { pair, client } = await begin()
  const controller = new AbortController()
  const { signal } = controller
  for (const id of ['a', 'b']) pair.hang(id, 80)
  const sent = [{ timeoutMs: 10 }, { signal }].map((options) => client.call('append', 'x', options))
  const failures = Promise.all(sent.map(failureOf))
  await pair.advance(20)
  const unsent = failureOf(client.call('append', 'never', { signal }))
  controller.abort('enough')
  t.same(await failures, ['TIMEOUT unknown', 'ABORTED unknown'])
  t.equal(await unsent, 'ABORTED not-executed')
  await t.rejects(client.call('append', 'never', { signal }), { cause: 'enough' })
  t.same(await pair.run(client.query('ids')), ['first', 'x', 'x'])
  for (const id of ['a', 'b']) pair.kill(id)
  await pair.advance(5)
  const late = client.call('append', 'never', { timeoutMs: 10 })
  t.equal(await pair.run(failureOf(late)), 'TIMEOUT not-executed')
})

t.test('a call that was given up is not sent again', async (t) => {
  const { pair, client, primary } = await begin()
  pair.stop(primary, 60_000)
  const abandoned = failureOf(client.call('append', 'x', { timeoutMs: 10 }))
  t.equal(await pair.run(client.call('append', 'y')), 2)
  t.equal(await abandoned, 'TIMEOUT unknown')
})

t.test('a key gives the first result to any client, also after a takeover', async (t) => {
  const { pair, client, primary } = await begin()
  const options = { idempotencyKey: 'k' }
  t.equal(await pair.run(client.call('append', { a: 1, b: 2 }, options)), 2)
  pair.restart(primary)
  await pair.assertWhole()
  pair.kill(peerOf(primary))
  t.equal(await pair.call('append', { b: 2, a: 1 }, options), 2)
  t.equal(await failureOf(pair.call('append', { a: 2 }, options)), 'KEY_REUSED not-executed')
  t.equal(await pair.query('length'), 2)
})

t.test('a full table of keys forgets only those past their retention', async (t) => {
  const { pair } = await begin({ keys: 2, keyRetentionMs: 1_000 })
  const append = (id) => failureOf(pair.call('append', id, { idempotencyKey: id }))
  t.same([await append('x'), await append('y')], [{ result: 2 }, { result: 3 }])
  t.same([await append('z'), await append('x')], ['KEYS_FULL not-executed', { result: 2 }])
  await pair.advance(1_000)
  t.same([await append('z'), await append('y')], [{ result: 4 }, { result: 3 }])
})

t.test('a slow subscriber fails, and a quiet topic outlasts a busy one', async (t) => {
  const commands = { ...ledger.commands, ring: (_state, value, ctx) => ctx.publish('bell', value) }
  const pair = await simulateService({ ...ledger, commands, limits: { events: 32 } })
  const client = pair.connect()
  const [slow, quiet] = [client.subscribe('ids'), client.subscribe('bell')]
  for (let id = 0; id < 100; id++) await pair.run(client.call('append', id))
  pair.kill(pair.primary)
  await pair.run(client.call('ring', 'once'))
  t.same(await pair.run(take(quiet, 1)), ['once'])
  t.same(await slow.next(), { done: false, value: 0 })
  t.match(await pair.run(failureOf(take(slow, 100))), 'EVENTS_LOST')
  t.same(await slow.next(), { done: true, value: undefined })
})

t.test('timers and outputs survive a takeover, and a failed call leaves none', async (t) => {
  const hold = (state, seat, { setTimer, send, publish }) => {
    send(Buffer.from(`held ${seat}`))
    publish('seats', seat)
    state.tries += 1
    if (seat === 'bad') throw new Error('no such seat')
    setTimer(seat, 500, { seat, at: new Date(7) })
  }
  const service = defineService({
    init: () => ({ tries: 0 }),
    commands: { hold },
    onTimer: (_state, timer, ctx) => ctx.publish('seats', timer),
    deliver: () => {},
  })
  const pair = await simulateService(service)
  const client = pair.connect()
  const events = take(client.subscribe('seats'), 4)
  await pair.run(client.call('hold', '1A'))
  await pair.run(Promise.allSettled(['bad', '2A'].map((seat) => client.call('hold', seat))))
  pair.restart(pair.primary)
  const expired = (seat) => ({ name: seat, value: { seat, at: new Date(7) } })
  t.same(await pair.run(events), ['1A', '2A', expired('1A'), expired('2A')])
  await pair.assertWhole()
  t.same(
    pair.outputs().map(({ data }) => `${Buffer.from(data)}`),
    ['held 1A', 'held 2A'],
  )
  t.same([pair.state('a'), pair.state('b')], [{ tries: 3 }, { tries: 3 }])
})

t.test('one channel too many fails only its own call', async (t) => {
  const commands = { send: (_state, channel, ctx) => ctx.send(Buffer.from('x'), { channel }) }
  const service = { init: () => ({}), commands, deliver() {} }
  const pair = await simulateService(service, { limits: { channels: 1 } })
  const client = pair.connect()
  await pair.run(client.call('send', 'one'))
  const calls = ['one', 'two', 'one'].map((channel) => failureOf(client.call('send', channel)))
  t.same(await pair.run(Promise.all(calls)), [
    { result: undefined },
    'HANDLER executed',
    { result: undefined },
  ])
  await pair.assertWhole()
  t.equal(pair.outputs('one').length, 3)
})

t.test('an upgrade migrates the state and keeps sessions and keys', async (t) => {
  const { pair, client, primary, standby } = await begin()
  await pair.call('append', 'x', { idempotencyKey: 'k' })
  const service = defineService({
    init: () => ({ list: [] }),
    commands: { append: ({ list }, id) => list.push(id) },
    migrate: ({ ids }) => ({ list: ids }),
  })
  pair.install(standby, { service, appVersion: '2' })
  pair.restart(standby)
  await pair.assertWhole()
  pair.kill(primary)
  t.equal(await pair.run(client.call('append', 'y')), 3)
  t.equal(await pair.call('append', 'x', { idempotencyKey: 'k' }), 2)
  t.same(pair.state(standby), { list: ['first', 'x', 'y'] })
})

t.test('a subscriber that catches up gets no event that only the primary has', async (t) => {
  const { pair, client } = await begin()
  const [slow, other] = [client.subscribe('ids'), client.subscribe('other')]
  for (const id of ['x', 'y']) {
    await pair.run(client.call('append', id))
    await pair.advance(5)
  }
  pair.cut(pair.primary)
  void client.call('append', 'unsafe')
  await untilRun(pair, 'unsafe')
  const seen = []
  const reading = (async () => {
    for await (const id of slow) if (seen.push(id) === 3) break
  })()
  await pair.advance(20)
  t.same(seen, ['x', 'y'])
  pair.heal()
  await pair.run(reading)
  await other.return()
})

t.test('calls through the standby are fast, also after a broken data link', async (t) => {
  const { pair, client, primary } = await begin()
  const waits = []
  const work = async (ms) => {
    for (let step = 0; step < 10 * ms; step++) {
      pair.disconnectClients(primary)
      const began = pair.nowMs
      if (step % 50 === 0) void client.query('length').then(() => waits.push(pair.nowMs - began))
      await pair.advance(0.1)
    }
  }
  await work(50)
  t.ok(waits.length > 5 && Math.max(...waits) < 5, `${waits}`)
  pair.breakLink()
  await work(400)
  waits.length = 0
  await work(50)
  t.ok(waits.length > 5 && Math.max(...waits) < 5, `${waits}`)
})

t.test('cheap calls that suddenly return much are bounded per frame', async (t) => {
  const text = (_state, length) => 'x'.repeat(length)
  let queries = 0
  const pair = await simulateService({
    init: () => ({ runs: 0 }),
    commands: { text: (state, length) => text(++state.runs, length) },
    queries: { read: (_state, length) => text(++queries, length) },
  })
  const client = pair.connect()
  const lengthOf = (call) => failureOf(call.then(({ length }) => length))
  await pair.run(Promise.all([client.call('text', 1), client.query('read', 1)]))
  queries = 0
  const reads = Array.from({ length: 8 }, () => lengthOf(client.query('read', 600_000)))
  t.same(await pair.run(Promise.all(reads)), Array(8).fill({ result: 600_000 }))
  await pair.assertWhole()
  t.equal(queries, 2 * (8 + 6), 'six were made again, and both members run each')
  const calls = Array.from({ length: 4 }, () => lengthOf(client.call('text', 6_000_000)))
  const expected = [...Array(3).fill({ result: 6_000_000 }), 'EVICTED unknown']
  t.same(await pair.run(Promise.all(calls)), expected)
  await pair.assertWhole()
  t.same(pair.state('a'), { runs: 5 })
})
