/** Messages keep their order and content, whichever way each of them takes. */

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import { connect as connectTls, createServer as createTlsServer } from 'node:tls'
import t from 'tap'
import { LocalLink } from '#lib/calls/link.js'
import { readBuffer, SocketLink } from '#lib/calls/socket-link.js'

const psk = Buffer.alloc(32, 1)

async function openLinks(t, hasTls) {
  const server = hasTls ? createTlsServer({ pskCallback: () => psk }) : createServer()
  const accepted = new Promise((resolve) =>
    server.on(hasTls ? 'secureConnection' : 'connection', (each) =>
      resolve(SocketLink.accept(each)),
    ),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = { host: '127.0.0.1', port: server.address().port }
  const access = { pskCallback: () => ({ psk, identity: 'test' }), checkServerIdentity() {} }
  const near = new SocketLink(hasTls ? connectTls({ ...address, ...access }) : connect(address))
  const far = await accepted
  t.teardown(() => {
    for (const each of [near, far, server]) each.close()
  })
  return { near, far }
}

const next = (link, event) =>
  new Promise((resolve) => {
    link.handler = { onClose() {}, [event]: resolve }
  })

for (const [kind, hasTls] of [
  ['TCP', false],
  ['TLS', true],
]) {
  t.test(`${kind}: an accepted link reads into the shared buffer, up to its limit`, async (t) => {
    const { near, far } = await openLinks(t, hasTls)
    near.send(new Uint8Array(4_096), true)
    t.equal((await next(far, 'onMessage')).buffer, readBuffer.buffer)
    near.send(new Uint8Array(4_097), true)
    await next(far, 'onInvalid')
  })

  t.test(`${kind}: a paused reader congests the sender, and then gets everything`, async (t) => {
    const { near, far } = await openLinks(t, hasTls)
    const messageOf = (index) => Buffer.alloc(1 + ((index * 7_919) % 70_000), index)
    const matches = []
    const ended = next(far, 'onClose')
    far.handler.onMessage = (message) => matches.push(messageOf(matches.length).equals(message))
    far.setLimit(70_000)
    far.setPaused(true)
    let count = 0
    for (; !near.isCongested; await turn())
      for (const atOnce of [true, count % 2 === 0, true]) near.send(messageOf(count++), atOnce)
    far.setPaused(false)
    await next(near, 'onDrain')
    near.send(messageOf(count++), true)
    near.close()
    await ended
    t.same(matches, new Array(count).fill(true))
  })
}

t.test('a direct link delivers at once, unless an earlier message is under way', async (t) => {
  const seen = []
  const link = LocalLink.direct({}, () => ({ onMessage: ([byte]) => seen.push(byte) }))
  for (const byte of [1, 2, 3]) link.send(Uint8Array.of(byte), byte !== 2)
  t.same(seen, [1])
  await turn()
  t.same(seen, [1, 2, 3])
})
