// suite: integration
/** `GET /host`: a member measures its heartbeats and its host, or has its peer do so. */

import { createServer } from 'node:http'
import { type HostStatus, OperatorClient, serveOperator } from 'hotpair/operator'
import t from 'tap'
import { measureHost } from '#lib/operator/host-stats.js'
import { sendSlowJson } from '#lib/operator/http/streams.js'
import { systemClock } from '#lib/runtime/clock.js'
import { type Millis, millis } from '#lib/util/branded.js'
import { freePorts } from '../../examples/demo/ports.js'
import { echo, open, optionsOf, portsOfPair } from '../member/support.js'
import { eventually, soon } from '../support/timing.js'
import { answerOf, ask, openServedPair, token } from './support.js'

/** The event loop stands still. */
function standStill(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

t.test('one member returns the measurements of both', async (t) => {
  const { a } = await openServedPair(t, { token })
  const client = new OperatorClient(new URL(a.url), token)
  const forMs = 3_000
  const asked = Promise.all([client.host(forMs), client.host(forMs, { of: 'peer' })])
  const pauses = setInterval(() => standStill(60), 300)
  t.teardown(() => clearInterval(pauses))
  const results = await soon(asked, 'both have measured')
  t.same(
    results.map(({ member }) => member),
    ['a', 'b'],
  )
  for (const result of results) {
    const { tookMs, links, silenceMs, latenessMs, loopMs, processors, waited, memory } = result
    t.ok(tookMs > 0.9 * forMs, `${tookMs} ms`)
    t.equal(links.length, 1)
    t.ok((links[0]?.udp.heard ?? 0) > 0, 'heartbeats during the measurement')
    t.ok((links[0]?.roundTripMs.max ?? 0) > 0)
    t.ok(silenceMs.count > 0 && silenceMs.max >= silenceMs.p50)
    t.ok(latenessMs.count > 0)
    t.ok(loopMs.max > 45, `the event loop stood still for ${loopMs.max} ms`)
    for (const share of [...Object.values(waited), processors.busy, processors.stolen]) {
      t.ok(share === undefined || (share >= 0 && share <= 1), `${share}`)
    }
    t.ok(memory.usedBytes > 1e6 && memory.mostBytes > memory.usedBytes)
    t.equal(result.node, process.versions.node)
  }
})

t.test('unauthorized and invalid requests are refused', async (t) => {
  const { a } = await openServedPair(t, { token })
  t.equal((await ask(a, '/host?seconds=1')).status, 401)
  for (const seconds of ['0', '-1', '86401', 'long']) {
    const response = await ask(a, `/host?seconds=${seconds}`, { shown: token })
    t.equal(response.status, 400, seconds)
    t.match(await answerOf(Promise.resolve(response)), { message: /up to 86400/ })
  }
  const alone = await open(t, optionsOf('a', await portsOfPair(), echo([])))
  const operator = await serveOperator(alone, { listen: '127.0.0.1:0' })
  t.teardown(() => operator.close())
  const client = new OperatorClient(new URL(operator.url))
  await t.rejects(client.host(1_000, { of: 'peer' }), { message: /its address is not known/ })
  const asked = client.host(60_000)
  await operator.close()
  await t.rejects(soon(asked, 'the request fails'), {
    message: /closed the connection$|connection refused/,
  })
})

t.test('a slow response is kept alive, and a failure breaks the connection', async (t) => {
  // A thousand times as fast: something goes out every 15 ms.
  let rests = 0
  const clock = {
    ...systemClock,
    setTimer: (delay: Millis, fire: () => void) =>
      systemClock.setTimer(millis(delay / 1_000), () => {
        rests += 1
        fire()
      }),
  }
  const { first } = await openServedPair(t)
  const after = (settle: () => void) => {
    const enough = rests + 3
    void eventually(() => rests >= enough, 'something goes out').then(settle)
  }
  const measure = (forMs: Millis) =>
    new Promise<HostStatus>((resolve, reject) =>
      after(() => {
        if (forMs === 1) reject(new Error('it is gone'))
        else resolve(measureHost(first, systemClock, millis(1), new AbortController().signal))
      }),
    )
  const server = createServer(({ url }, response) => {
    const forMs = millis(Number(url?.slice(1)))
    sendSlowJson(response, clock, () => measure(forMs)).catch(() => {})
  })
  t.teardown(() => server.close())
  const port = await freePorts(1, [])
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve))
  const text = await (await fetch(`http://127.0.0.1:${port}/2`)).text()
  t.match(text, /^ {2,}\{/)
  t.match(JSON.parse(text), { pair: 'test', member: 'a' })
  const broken = await fetch(`http://127.0.0.1:${port}/1`)
  await t.rejects(broken.text())
})

t.test('the client takes fractional and very long delays', async (t) => {
  const { a } = await openServedPair(t)
  const client = new OperatorClient(new URL(a.url))
  t.equal((await client.host(100.5)).member, 'a')
  for (const limitMs of [20_000.5, 2 ** 40]) {
    t.equal((await client.switchover({ isDryRun: true }, limitMs)).to, 'b')
  }
})
