// suite: integration
/** A member relays its peer's status and events, and does not hang when the peer does. */

import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type Entry, type PairStatus, serveOperator } from 'hotpair/operator'
import t from 'tap'
import { echo, open, optionsOf, portsOfPair } from '../../member/support.js'
import { eventually, soon } from '../../support/timing.js'
import { answerOf, ask, openServedPair } from '../support.js'

t.test('a member returns the events and the address of its peer', async (t) => {
  const { a, b, first, second } = await openServedPair(t)
  await soon(first.switchover(), 'the switchover completes')
  await eventually(() => second.mode === 'paired', 'and the pair is whole again')
  const own = await answerOf<Entry[]>(ask(b, '/events'))
  t.ok(own.length > 0)
  const passedOn = await answerOf<Entry[]>(ask(a, '/events?of=peer'))
  t.same(passedOn.slice(0, own.length), own, 'and what has happened since')
  t.equal((await answerOf<PairStatus>(ask(a, '/status'))).peer, b.url)
  // People call this machine by any of its names.
  const origin = b.url.replace('127.0.0.1', 'localhost')
  const response = await ask(a, '/status', { headers: { origin } })
  t.equal(response.headers.get('access-control-allow-origin'), origin)
  const policy = (await ask(a, '/')).headers.get('content-security-policy')
  t.match(policy, `connect-src 'self' ${b.url}`)
})

t.test('a hung peer does not delay the status', async (t) => {
  const silent = createServer(() => {})
  await new Promise<void>((done) => silent.listen(0, '127.0.0.1', done))
  t.teardown(() => silent.close().closeAllConnections())
  // It listens on a port, not at a path.
  const { port } = silent.address() as AddressInfo
  const member = await open(t, optionsOf('a', await portsOfPair(), echo([])))
  const peer = `http://127.0.0.1:${port}`
  const operator = await serveOperator(member, { listen: '127.0.0.1:0', peer })
  t.teardown(() => operator.close())
  const { members } = await answerOf<PairStatus>(ask(operator, '/status'))
  t.same(members.b, { unseen: `127.0.0.1:${port} has not answered within 250 ms` })
  const events = await ask(operator, '/events?of=peer')
  t.equal(events.status, 409)
  t.match(await answerOf(Promise.resolve(events)), { message: /has not answered within 2000 ms/ })
})
