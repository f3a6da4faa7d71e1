/** A relay between a member and its broker, which a test can cut or tamper with. */

import { once } from 'node:events'
import { connect, createServer } from 'node:net'

/** `listen` makes the server, and `relay.filter` may change what the broker sends. */
export async function startRelay(t, port, listen = createServer) {
  const sockets = new Set()
  const upstream = new Set()
  const relay = {
    isCut: false,
    filter: (chunk) => chunk,
    /** Keeps what the member sends in transit, until the returned function is called. */
    hold() {
      const held = [...upstream]
      for (const socket of held) socket.cork()
      return () => {
        for (const socket of held) socket.uncork()
      }
    },
    cut() {
      relay.isCut = true
      for (const socket of sockets) socket.destroy()
    },
  }
  const server = listen((near) => {
    if (relay.isCut) return near.destroy()
    const far = connect(port, '127.0.0.1')
    upstream.add(far)
    for (const [one, other] of [
      [near, far],
      [far, near],
    ]) {
      sockets.add(one.setNoDelay(true))
      one.on('data', (chunk) => other.write(one === far ? relay.filter(chunk) : chunk))
      one.on('error', () => {}).on('close', () => other.destroy())
    }
  })
  t.teardown(() => {
    relay.cut()
    server.close()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return Object.assign(relay, { address: `127.0.0.1:${server.address().port}` })
}
