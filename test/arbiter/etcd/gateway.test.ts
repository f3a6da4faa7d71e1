/** The connections of the etcd gateway when the endpoint's host vanishes. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { Gateway } from '#lib/arbiter/etcd/gateway.js'
import { millis } from '#lib/util/branded.js'
import { boundAddress } from '#lib/util/net.js'
import { stubNames } from '../../member/names.js'
import { HandClock } from '../../peer/hand-clock.js'

t.test('one timeout gives up all idle connections, and the name is looked up again', async (t) => {
  let current = '127.0.0.2'
  stubNames(t, () => [current])
  let port = 0
  for (const host of ['127.0.0.2', '127.0.0.3']) {
    const server = createServer((_, response) => response.end(host))
    await once(server.listen(port, host), 'listening')
    port = boundAddress(server)?.port ?? 0
    t.teardown(() => void server.close().closeAllConnections())
  }
  const clock = new HandClock()
  const gateway = new Gateway({ tls: undefined, timeout: millis(1_000), clock })
  t.teardown(() => gateway.close(undefined))
  const endpoint = new URL(`http://etcd.test:${port}`)
  const post = () =>
    gateway.post({ endpoint, path: '/', body: {}, token: undefined, signal: undefined })
  await Promise.all([post(), post(), post()])
  await nextTurn()
  current = '127.0.0.3'
  const unanswered = post()
  clock.move(1_000)
  await t.rejects(unanswered)
  t.equal((await post()).body, current)
})

t.test('the time to connect does not count against the response', async (t) => {
  const clock = new HandClock()
  const server = createServer((_, response) => {
    clock.move(900)
    response.end('slow')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close().closeAllConnections())
  const gateway = new Gateway({ tls: undefined, timeout: millis(1_000), clock })
  t.teardown(() => gateway.close(undefined))
  const endpoint = new URL(`http://127.0.0.1:${boundAddress(server)?.port}`)
  const posted = gateway.post({
    endpoint,
    path: '/',
    body: {},
    token: undefined,
    signal: undefined,
  })
  clock.move(900)
  t.equal((await posted).body, 'slow')
})
