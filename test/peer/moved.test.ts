/** The data link when the peer returns at another address. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { incarnationOf } from '#lib/util/branded.js'
import { HandClock } from './hand-clock.js'
import { dialling, openPair, Party, secret } from './party.js'

t.test('a link to a former process of the peer is closed and dialed again', async (t) => {
  const clock = new HandClock()
  const { b } = await openPair(t, { b: { clock } })
  await b.untilUp()
  // The dialer ends its round first.
  await nextTurn()
  let heard = 7n
  b.peer.onPeerHeard(() => heard)
  heard = 1n
  clock.move(500)
  t.same(b.summary, ['up'], 'not if the heartbeats only lagged behind the link')
  heard = 8n
  b.peer.onPeerHeard(() => heard)
  t.same(b.summary, ['up'], 'a takeover may read it first')
  clock.move(500)
  t.same(b.summary, ['up', 'down: the peer has restarted'])
  clock.move(1_000)
  await b.untilUp(2)
})

t.test("a link's source address counts only if the same process listens there", async (t) => {
  const secrets = [secret]
  const dial = [{ host: 'b.test', port: 0 }]
  const a = await new Party({ secrets, dial }).open(t)
  const twin = { ...dialling(a.port), secrets, dial: [], incarnation: incarnationOf(3n) }
  const other = await new Party(twin).open(t)
  const b = await new Party({ ...dialling(a.port), secrets }).open(t)
  await Promise.all([a.untilUp(), b.untilUp()])
  const isAt = (port: number) => {
    dial[0] = { host: 'b.test', port }
    return a.peer.listensAtLinkAddress()
  }
  t.equal(await isAt(b.port), true)
  const { port } = other
  t.equal(await isAt(port), false, 'another process')
  await other.peer.close()
  t.equal(await isAt(port), false, 'nobody')
  t.same([a.summary, b.summary], [['up'], ['up']], 'the link is not disturbed')
})
