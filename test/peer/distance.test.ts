/** The handshake between members that are far apart. */

import t from 'tap'
import { TcpProxy } from '../arbiter/tcp-proxy.js'
import { eventually } from '../support/timing.js'
import { HandClock } from './hand-clock.js'
import { dialling, Party, secret } from './party.js'

t.test('a handshake may take longer than the timeout of one step', async (t) => {
  const both = { clock: new HandClock(), secrets: [secret] }
  const a = await new Party(both).open(t)
  const proxy = await TcpProxy.open(t, a.port)
  proxy.onRoundTrip = () => both.clock.move(700)
  const b = await new Party({ ...both, ...dialling(proxy.port) }).open(t)
  await eventually(() => a.summary.length > 0)
  t.same([a.summary, b.summary], [['up'], ['up']])
})
