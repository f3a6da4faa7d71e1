/** A member's own client, against a scripted member that reports blocked calls. */

import t from 'tap'
import { encodeReplies } from '#lib/calls/call-writer.js'
import { Codec } from '#lib/calls/codec.js'
import type { LinkHandler } from '#lib/calls/link.js'
import { placeholderName, readRequest, responseTypes } from '#lib/calls/messages.js'
import { ServiceClient } from '#lib/client/client.js'
import { unknownReply } from '#lib/service/replicated/replies.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { failureOf } from './support.js'

const codec = new Codec()
const notRun = unknownReply(codec, `command ${JSON.stringify(placeholderName)}`)

/** The commands `names` of one caller have been sent in session 1, and the first is blocked. */
async function withBlocked(names) {
  const clock = new VirtualClock()
  const requests = []
  let handler: LinkHandler
  const send = (message) => requests.push(readRequest(codec, Buffer.from(message)))
  const dial = (given) => {
    handler = given
    return { send, setLimit() {}, close() {}, receivedBytes: 0 }
  }
  const client = new ServiceClient({
    ...{ clock, random: () => 0, createId: () => 'id', token: '', timeoutMs: 10_000 },
    ...{ isTrusted: true, isReliable: true, endpoints: [{ name: 'a', dial }] },
  })
  const receive = async (message) => {
    handler.onMessage(Buffer.from(message))
    await clock.run(clock.now() + 1)
  }
  const respond = (type, ...fields) =>
    receive(codec.messages.encode([responseTypes[type], ...fields]))
  const reply = (first, replies, session = 1) =>
    receive(encodeReplies(codec, { session, first, replies, isCheap: false, waitedMs: 0 }))
  /** The names that have been sent since the last call. */
  const sent = () => requests.splice(0).flatMap(({ calls = [] }) => calls.map(({ name }) => name))
  const results = names.map((name) => failureOf(client.call(name)))
  await respond('status', 2, 1, 2 ** 26)
  await respond('opened', 'id', 1)
  sent()
  await respond('blocked', 1, 0, 0)
  return { clock, client, results, respond, reply, sent }
}

t.test('an empty kept reply settles a recalled command', async (t) => {
  const { clock, results, reply, sent } = await withBlocked(['one', 'two'])
  t.same(sent(), [placeholderName, placeholderName])
  await reply(0, ['', notRun])
  await clock.run(clock.now() + 200)
  t.same(sent(), ['two'])
  t.strictSame(await results[0], { result: undefined })
})

t.test('a command does not run after a late copy of the next one', async (t) => {
  const { results, reply, sent } = await withBlocked(['one', 'two', 'three'])
  sent()
  await reply(0, [notRun, '2', notRun])
  t.same(await Promise.all(results.slice(0, 2)), ['EVICTED not-executed', { result: 2 }])
  t.same(sent(), ['three'])
})

t.test('parked calls keep their order in a new session', async (t) => {
  const { clock, client, respond, reply, sent } = await withBlocked(['one', 'two'])
  await reply(0, [notRun, notRun])
  void failureOf(client.call('three', null, { caller: 'ann' }))
  await clock.run(clock.now() + 1)
  await respond('evicted', 1, 2)
  sent()
  await respond('opened', 'id', 2)
  await clock.run(clock.now() + 60)
  t.same(sent(), ['three', 'one', placeholderName])
  await reply(0, ['', ''], 2)
  t.same(sent(), ['two'])
})

t.test(
  'parked calls are bounded without refusing other callers, and end with the client',
  async (t) => {
    const { clock, client, results, reply, sent } = await withBlocked(['one'])
    await reply(0, [notRun])
    const large = 'x'.repeat(16 * 1_048_576)
    for (let count = 0; count < 8; count += 1) results.push(failureOf(client.call('two', large)))
    await clock.run(clock.now() + 1)
    t.equal(await results.pop(), 'QUEUE_FULL not-executed')
    sent()
    void failureOf(client.call('three', null, { caller: 'ann' }))
    await clock.run(clock.now() + 1)
    t.same(sent(), ['three'])
    client.destroy()
    t.same(new Set(await Promise.all(results)), new Set(['CLOSED not-executed']))
  },
)
