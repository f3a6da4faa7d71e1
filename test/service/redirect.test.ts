/** A primary sends its clients to the standby before it holds calls for a handover. */

import t from 'tap'
import { Session } from '#lib/client/session.js'
import { defaultRedirectMs } from '#lib/service/gateway/redirect.js'
import { defineService, table } from '#lib/service/index.js'
import { simulateService } from '#lib/testing/index.js'
import { peerOf } from '#lib/util/branded.js'

const counter = defineService({
  tables: { counts: table() },
  commands: {
    add: ({ counts }) => counts.update('all', (count) => count + 1, 0),
    send: (_tables, _args, ctx) => ctx.send(Uint8Array.of(1)),
  },
  deliver() {},
})

/** One client makes a call in each millisecond of `load`. */
async function start(t) {
  const pair = await simulateService(counter, { redirectMs: defaultRedirectMs })
  const client = pair.connect()
  await pair.run(client.call('add'))
  const moves = t.capture(Session.prototype, 'rewind', Session.prototype.rewind)
  const [replies, waits] = [[], []]
  const load = async (ms) => {
    for (let left = ms; left > 0; left -= 1) {
      const sentAt = pair.nowMs
      void client
        .call('add')
        .then((reply) => replies.push(reply) && waits.push(pair.nowMs - sentAt))
      await pair.advance(1)
    }
  }
  const assertServed = async (count) => {
    await pair.advance(200)
    t.same(
      replies,
      Array.from({ length: count }, (_, at) => at + 2),
    )
  }
  return {
    pair,
    client,
    first: pair.primary,
    load,
    assertServed,
    waits,
    moves: () => moves.args().flat(),
  }
}

const endings = {
  'a switchover': (pair) => pair.switchover(),
  'a clean stop': (pair) => pair.close(pair.primary),
}

for (const [name, end] of Object.entries(endings)) {
  t.test(`before ${name}, a client moves once and is answered meanwhile`, async (t) => {
    const { pair, first, load, assertServed, waits, moves } = await start(t)
    await load(10)
    void end(pair)
    await load(defaultRedirectMs - 5)
    t.same([pair.primary, moves()], [first, [true]])
    await load(100)
    t.same([pair.primary, moves()], [peerOf(first), []])
    await assertServed(defaultRedirectMs + 105)
    t.ok(Math.max(...waits) < defaultRedirectMs / 3, `the longest took ${Math.max(...waits)} ms`)
  })
}

t.test('the client returns if the standby fails meanwhile', async (t) => {
  const { pair, first, load, assertServed } = await start(t)
  pair.switchover()
  await load(10)
  pair.kill(peerOf(first))
  await load(50)
  await assertServed(60)
  t.equal(pair.primary, first)
})

t.test('a client that cannot reach the standby keeps calling the primary', async (t) => {
  const { pair, first, load, assertServed, waits } = await start(t)
  pair.switchover()
  for (let round = 0; round < 20; round += 1) {
    pair.disconnectClients(peerOf(first))
    await load(1)
  }
  t.ok(waits.length >= 15 && Math.max(...waits) < 5)
  await assertServed(20)
})

t.test('a short deadline shortens the wait, and an idle pair has none', async (t) => {
  const { pair, first } = await start(t)
  pair.switchover(20)
  await pair.advance(15)
  t.equal(pair.primary, peerOf(first))
  await pair.advance(1_000)
  pair.switchover()
  await pair.advance(10)
  t.equal(pair.primary, first)
})

t.test('a crash is no planned move', async (t) => {
  const { pair, first, load, moves } = await start(t)
  pair.kill(first)
  await load(20)
  t.same(moves(), [false])
})

t.test('a switchover that times out on a delivery moves no client', async (t) => {
  const { pair, client, first, load, moves } = await start(t)
  pair.refuse()
  await pair.run(client.call('send'))
  pair.switchover(200)
  await load(250)
  t.same([pair.primary, moves()], [first, []])
})

t.test('outputs do not wait for the clients to settle', async (t) => {
  const { pair, client, load } = await start(t)
  pair.switchover()
  await load(3)
  void client.call('send')
  await load(defaultRedirectMs / 2)
  t.equal(pair.outputs().length, 1)
})
