/** The search for a server that answers. */

import { once } from 'node:events'
import { createServer } from 'node:net'
import t from 'tap'
import { orderByAnswer } from '#lib/connectors/nats/probe.js'
import { freePort } from '../../free-port.js'
import { deadlineMs, eventually } from '../../support/timing.js'

async function listen(t, greeting) {
  const open = new Set()
  const server = createServer((socket) => {
    open.add(socket)
    socket.on('close', () => open.delete(socket)).on('error', () => {})
    socket.resume().write(greeting)
  })
  t.teardown(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { address: `127.0.0.1:${server.address().port}`, open }
}

t.test('the server that answers comes first, and no socket stays open', async (t) => {
  const [hung, alive] = [await listen(t, ''), await listen(t, 'INFO {}\r\n')]
  const gone = `127.0.0.1:${await freePort()}`
  const ordered = await orderByAnswer([hung.address, gone, alive.address], deadlineMs)
  t.strictSame(ordered, { servers: [alive.address, hung.address, gone], isTlsFirst: false })
  await t.rejects(orderByAnswer([gone, hung.address], 20), { code: 'ECONNREFUSED' })
  await t.rejects(orderByAnswer([hung.address], 20))
  await eventually(() => hung.open.size + alive.open.size === 0, 'all sockets are closed')
})
