/**
 * An incompatible member is refused, with the cause reported once on both sides. The refusing
 * member keeps working, and an unauthenticated client learns nothing.
 */

import { createServer } from 'node:net'
import { connect as connectTls, createServer as createTlsServer } from 'node:tls'
import t, { type Test } from 'tap'
import type { PeerOptions } from '#lib/peer/peer.js'
import { incarnationOf } from '#lib/util/branded.js'
import { encodeHello, encodeRefusal, type Hello } from '#lib/wire/hello.js'
import { eventually } from '../support/timing.js'
import {
  connectRaw,
  dialAgain,
  dialling,
  openPair,
  Party,
  packetOf,
  receivedBy,
  secret,
} from './party.js'

const withSecret = { secrets: [secret] }

const helloOfA: Hello = {
  protocol: 1,
  oldestProtocol: 1,
  pair: 'line-4',
  member: 'a',
  incarnation: incarnationOf(5n),
  settings: {},
}

// Made for this test, of a key that nobody else has: valid for a hundred years and worth nothing.
const selfSigned = {
  key: `-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgYUrmvXqAL9Tt0Tno
+KqM8kvJaP2zBWB/VGxafp4gZ16hRANCAARS2nIX20Ib7g8qB3pR+tfYMQb5+tz8
JxWwlusW4HCI0wOcdG9IyuwFKNv0CIRZzOyxq2IX/zBaQVsivE1TFoOx
-----END PRIVATE KEY-----`,
  cert: `-----BEGIN CERTIFICATE-----
MIIBfzCCASWgAwIBAgIUKlbFeIv41Vi02ZpCJgx+areFvYIwCgYIKoZIzj0EAwIw
FDESMBAGA1UEAwwJbG9jYWxob3N0MCAXDTI2MTEyMjIxNDI0MloYDzIxMjYxMDI5
MjE0MjQyWjAUMRIwEAYDVQQDDAlsb2NhbGhvc3QwWTATBgcqhkjOPQIBBggqhkjO
PQMBBwNCAARS2nIX20Ib7g8qB3pR+tfYMQb5+tz8JxWwlusW4HCI0wOcdG9IyuwF
KNv0CIRZzOyxq2IX/zBaQVsivE1TFoOxo1MwUTAdBgNVHQ4EFgQUj72+F/1eMNLA
SJ3nnQ+FYLysW+AwHwYDVR0jBBgwFoAUj72+F/1eMNLASJ3nnQ+FYLysW+AwDwYD
VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNIADBFAiEArR1vqOoML/4irCTfrdHd
Z5mZGtMoO9oJaNVrr01V5Q8CIGdeJyFr5vZgaVIIa4EreSKsGmkPGXexCHrPZUC3
vHLJ
-----END CERTIFICATE-----`,
}

// After a refusal, `a` still lets in the member that fits.
async function goesOn(t: Test, a: Party, options: Partial<PeerOptions> = {}): Promise<void> {
  await (await new Party({ ...dialling(a.port), ...options }).open(t)).untilUp()
  t.pass('and the member that fits is let in')
}

for (const [name, both] of [
  ['plain', {}],
  ['with a secret', withSecret],
] as const) {
  t.test(`${name}: settings that differ are named key by key on both sides, once`, async (t) => {
    const a = { settings: { links: '1', node: '20.1.0', timeZone: 'UTC' } }
    const b = { settings: { links: '2', node: '20.1.0' } }
    const pair = await openPair(t, { both, a, b })
    const wanted = {
      code: 'ERR_HOTPAIR_PEER_SETTINGS',
      message:
        /^links is "1" on a and "2" on b \(.+\); timeZone is "UTC" on a and not set on b \(.*TZ.*\)$/,
    }
    t.match(await pair.a.untilRefused(), { ...wanted, address: '127.0.0.1' })
    t.match(await pair.b.untilRefused(), { ...wanted, address: `127.0.0.1:${pair.a.port}` })
    await dialAgain(pair.b, 3)
    t.strictSame(pair.a.summary, ['refused: ERR_HOTPAIR_PEER_SETTINGS'])
    await pair.b.peer.close()
    await goesOn(t, pair.a, { ...both, ...a })
  })

  t.test(`${name}: a version from the future is refused on both sides`, async (t) => {
    const { a, b } = await openPair(t, { both, b: { protocol: { newest: 9, oldest: 8 } } })
    const wanted = {
      code: 'ERR_HOTPAIR_PEER_VERSION',
      message: /"a" supports 1 to 6.*"b" supports 8 to 9/,
    }
    t.match(await a.untilRefused(), wanted)
    t.match(await b.untilRefused(), wanted)
    await b.peer.close()
    await goesOn(t, a, both)
  })

  t.test(`${name}: a later version that still understands ours is let in`, async (t) => {
    const { a } = await openPair(t, { both, b: { protocol: { newest: 9, oldest: 1 } } })
    t.equal((await a.untilUp()).hello.protocol, 6)
  })

  t.test(`${name}: a second member of the same name is refused on both sides`, async (t) => {
    const a = await new Party({ ...both, ...dialling(1), dial: [] }).open(t)
    const b = await new Party({ ...both, ...dialling(a.port) }).open(t)
    const wanted = { code: 'ERR_HOTPAIR_PEER_MEMBER', message: /both named "b"/ }
    t.match(await a.untilRefused(), wanted)
    t.match(await b.untilRefused(), wanted)
  })
}

t.test('plain: a member of another pair is reported and gets no reply', async (t) => {
  const { a, b } = await openPair(t, { b: { pair: 'line-5' } })
  t.match(await a.untilRefused(), { code: 'ERR_HOTPAIR_PEER_PAIR', message: /"line-4".*"line-5"/ })
  t.match(await b.untilRefused(), {
    code: 'ERR_HOTPAIR_PEER_PROTOCOL',
    message: /does not answer.*another pair/,
  })
  t.notMatch(JSON.stringify(b.refusals), /line-4/)
  await b.peer.close()
  await goesOn(t, a)
})

for (const [name, b] of [
  ['another secret', { secrets: ['another of enough letters'] }],
  ['another pair', { pair: 'line-5' }],
] as const) {
  t.test(`with a secret: one with ${name} is refused on both sides, once`, async (t) => {
    const pair = await openPair(t, { both: withSecret, b: { ...withSecret, ...b } })
    const wanted = { code: 'ERR_HOTPAIR_PEER_SECRET', message: /different secrets or pair names/ }
    t.match(await pair.a.untilRefused(), wanted)
    t.match(await pair.b.untilRefused(), wanted)
    await dialAgain(pair.b, 3)
    t.equal(pair.a.refusals.length, 1)
    t.equal(pair.b.refusals.length, 1)
    await pair.b.peer.close()
    await goesOn(t, pair.a, withSecret)
  })
}

for (const [name, a, b] of [
  ['listens', withSecret, {}],
  ['dials', {}, withSecret],
] as const) {
  t.test(
    `a secret only on the member that ${name}: no link, and the dialer reports the likely cause`,
    async (t) => {
      const pair = await openPair(t, { a, b })
      t.match(await pair.b.untilRefused(), {
        code: 'ERR_HOTPAIR_PEER_PROTOCOL',
        message: /only one of the members has a secret/,
      })
      t.ok(pair.a.peer.counters().unauthenticated >= 3)
      t.equal(pair.a.peer.counters().links, 0)
    },
  )
}

t.test('a certificate is no proof, whoever signed it', async (t) => {
  const server = createTlsServer({ ...selfSigned, minVersion: 'TLSv1.3' })
  server.on('tlsClientError', () => {})
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
  t.teardown(() => server.close())
  const { port } = server.address() as { port: number }
  let secured = 0
  server.on('secureConnection', (socket) => {
    secured++
    socket.on('error', () => {})
    socket.write(encodeHello(helloOfA))
  })
  const b = await new Party({ ...withSecret, ...dialling(port) }).open(t)
  t.match(await b.untilRefused(), { code: 'ERR_HOTPAIR_PEER_PROTOCOL' })
  t.strictSame(
    b.summary,
    ['refused: ERR_HOTPAIR_PEER_PROTOCOL'],
    `${secured} handshakes were tried`,
  )
})

t.test('a TLS client without the key is closed without a reply', async (t) => {
  const a = await new Party(withSecret).open(t)
  const socket = connectTls({ host: '127.0.0.1', port: a.port, rejectUnauthorized: false })
  socket.on('error', () => {})
  t.equal((await receivedBy(socket)).length, 0)
  await eventually(() => a.peer.counters().unauthenticated === 1)
  t.strictSame(a.summary, [])
  await goesOn(t, a, withSecret)
})

t.test('a listener sends nothing to an unauthenticated client', async (t) => {
  const a = await new Party().open(t)
  const hello = Buffer.from(encodeHello({ ...helloOfA, member: 'b', pair: 'line-5' }))
  const cases: [string, Uint8Array][] = [
    ['noise', Buffer.from('GET / HTTP/1.1\r\n\r\n')],
    ['a hello of another pair', hello],
    ['a packet that is no hello', packetOf(Buffer.from('x'))],
    ['a refusal', encodeRefusal({ code: 'ERR_HOTPAIR_PEER_PAIR', message: 'x' })],
    ['an empty packet', Uint8Array.of(0, 0, 0, 0)],
    ['a length over the bound', Uint8Array.of(1, 64, 0, 0)],
  ]
  for (const [name, bytes] of cases) {
    const socket = await connectRaw(t, a.port)
    socket.write(bytes)
    t.equal((await receivedBy(socket)).toString(), '', name)
  }
  t.match(a.peer.counters(), { links: 0, refusals: 1, unauthenticated: cases.length - 1 })
  await goesOn(t, a)
})

t.test(
  'a member that accepts and then breaks off, or says something else, is no link',
  async (t) => {
    const a = await new Party().open(t)
    const hello = encodeHello({ ...helloOfA, member: 'b', incarnation: incarnationOf(2n) })
    const broken = await connectRaw(t, a.port)
    broken.write(hello)
    await new Promise((answered) => broken.once('data', answered))
    broken.destroy()
    const odd = await connectRaw(t, a.port)
    odd.write(Buffer.concat([hello, packetOf(Buffer.from('frame'))]))
    await receivedBy(odd)
    const refusing = await connectRaw(t, a.port)
    refusing.write(hello)
    refusing.write(encodeRefusal({ code: 'ERR_HOTPAIR_PEER_VERSION', message: 'too new' }))
    t.match(await a.untilRefused(), { code: 'ERR_HOTPAIR_PEER_VERSION', message: 'too new' })
    await eventually(() => a.peer.counters().unauthenticated === 2)
    t.strictSame(a.summary, ['refused: ERR_HOTPAIR_PEER_VERSION'])
  },
)

t.test('the member that dials is not dialled', async (t) => {
  const b = await new Party({ ...dialling(1), dial: [] }).open(t)
  const socket = await connectRaw(t, b.port)
  socket.write(Buffer.concat([encodeHello(helloOfA), Uint8Array.of(1, 0, 0, 0, 3)]))
  await receivedBy(socket)
  t.match(b.peer.counters(), { unauthenticated: 1, links: 0 })
  t.strictSame(b.summary, [])
})

t.test('a dialler that meets garbage, a wrong answer or silence goes on dialling', async (t) => {
  const answers = [Buffer.from('SSH-2.0-x\r\n'), encodeHello({ ...helloOfA, pair: 'line-5' })]
  let count = 0
  const server = createServer((socket) => {
    socket.on('error', () => {})
    socket.resume()
    const answer = answers[count++]
    if (answer !== undefined) socket.write(answer)
  })
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
  t.teardown(() => server.close())
  const { port } = server.address() as { port: number }
  const b = await new Party(dialling(port)).open(t)
  t.match(await b.untilRefused(), { code: 'ERR_HOTPAIR_PEER_PAIR' })
  await eventually(() => count === 3)
  await b.peer.close()
  t.strictSame(b.summary, ['refused: ERR_HOTPAIR_PEER_PAIR'], 'silence is given up with the member')
})

t.test('only a limited number of distinct refusals is reported', async (t) => {
  const a = await new Party().open(t)
  for (let i = 0; i < 20; i++) {
    const socket = await connectRaw(t, a.port)
    socket.write(encodeHello({ ...helloOfA, pair: `line-${i + 10}` }))
    await receivedBy(socket)
  }
  t.equal(a.refusals.length, 16)
  t.equal(a.peer.counters().refusals, 20)
  await goesOn(t, a)
  await (await connectRaw(t, a.port)).end(encodeHello({ ...helloOfA, pair: 'line-5' }))
  await a.untilRefused(17)
})

t.test('idle clients are evicted in favour of the peer', async (t) => {
  const a = await new Party().open(t)
  const silent = await Promise.all(Array.from({ length: 50 }, () => connectRaw(t, a.port)))
  await eventually(() => a.peer.counters().accepted === 50)
  t.equal(a.peer.counters().evicted, 42)
  await goesOn(t, a)
  await Promise.all(silent.map(receivedBy))
  t.pass('the last eight within the handshake timeout')
  t.match(a.peer.counters(), { unauthenticated: 0, links: 1 })
})
