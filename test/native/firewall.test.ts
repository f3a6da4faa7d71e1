// suite: quick, alone
/** The detector tells a rejecting firewall from a dead process. A TCP relay plays both. */

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import t from 'tap'
import { openHeartbeat } from '#lib/native/heartbeat.js'
import { freePorts } from '../../examples/demo/ports.js'
import { eventually, heartbeatOptions, presenceOf } from './heartbeat-options.js'

/** Two heartbeats whose only path is the relay; every other probe is refused. */
async function relayed(t) {
  const port = await freePorts(4, [])
  const sockets = []
  const relay = createServer((near) => {
    const far = connect(port, '127.0.0.1')
    near.pipe(far).pipe(near)
    for (const socket of [near, far]) sockets.push(socket.on('error', () => {}))
  }).listen(port + 2, '127.0.0.1')
  await once(relay, 'listening')
  const both = ['a', 'b'].map((id, at) =>
    openHeartbeat(heartbeatOptions(id, port + at, port + 2), () => {}),
  )
  t.teardown(() => {
    for (const each of both) each.close()
    for (const socket of sockets) socket.destroy()
  })
  for (const each of both) each.announce(presenceOf(1, 'standby'))
  // Well past the second in which an idle connection that proved nothing would be closed.
  await eventually('heartbeats', () => both[0].statistics().links[0].tcp.heard > 60)
  relay.close()
  const verdicts = async () => {
    await eventually('verdicts', () => both.every((each) => each.view().verdict !== 'none'))
    return both.map((each) => each.view().verdict)
  }
  return { sockets, verdicts, dataPort: port + 3 }
}

t.test('resets that only answer packets mean unreachable', async (t) => {
  const { sockets, verdicts } = await relayed(t)
  for (const socket of sockets)
    socket
      .unpipe()
      .once('data', () => socket.resetAndDestroy())
      .resume()
  t.strictSame(await verdicts(), ['unreachable', 'unreachable'])
})

t.test('the end of every connection means process-gone', async (t) => {
  const { sockets, verdicts } = await relayed(t)
  for (const socket of sockets) socket.destroy()
  t.strictSame(await verdicts(), ['process-gone', 'process-gone'])
})

t.test('a probe that a closing listener has left open does not delay the verdict', async (t) => {
  const { sockets, verdicts, dataPort } = await relayed(t)
  const [relays, probes] = [[...sockets], []]
  const data = createServer((socket) => {
    sockets.push(socket.on('error', () => {}))
    if (probes.push(socket) < 2) return
    data.close()
    for (const each of relays) each.destroy()
  })
  await once(data.listen(dataPort, '127.0.0.1'), 'listening')
  // Both sides probe, while the sentinel is still open.
  for (const socket of relays)
    socket
      .unpipe()
      .once('data', () => socket.resetAndDestroy())
      .resume()
  t.strictSame(await verdicts(), ['process-gone', 'process-gone'])
})
