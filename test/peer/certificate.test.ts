// suite: integration
/**
 * With certificates, a connection needs both a valid certificate and the secret. Both members
 * report a refusal with the same message.
 */

import { X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import t, { type Test } from 'tap'
import type { CertificateOption } from '#lib/api/options.js'
import { incarnationOf } from '#lib/util/branded.js'
import { encodeAccept, encodeCertificateData, encodeHello, encodeProof } from '#lib/wire/hello.js'
import { eventually } from '../support/timing.js'
import { Authority, type CertificateSpec, dayMs } from './authority.js'
import { certified, startRelay, withSecret } from './certified.js'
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

// Each call of `openssl` takes its time on a busy machine.

/** Opens a pair of which each member has the option that is given. */
async function pairOf(t: Test, a: CertificateOption, b: CertificateOption) {
  return openPair(t, { a: certified('a', a), b: certified('b', b) })
}

/** Both members report the same refusal once, and no link comes up. */
async function isRefused(t: Test, pair: { a: Party; b: Party }, message: RegExp): Promise<void> {
  const wanted = { code: 'ERR_HOTPAIR_PEER_CERTIFICATE', message }
  const refusals = [await pair.a.untilRefused(), await pair.b.untilRefused()]
  t.match(refusals, [wanted, wanted])
  t.equal(refusals[0]?.message, refusals[1]?.message, 'in the same words')
  await dialAgain(pair.b, 2)
  t.strictSame(
    [pair.a.summary, pair.b.summary],
    [[`refused: ${wanted.code}`], [`refused: ${wanted.code}`]],
  )
}

t.test('two members with certificates of one authority are linked', async (t) => {
  const authority = new Authority(t)
  const uses = { use: 'serverAuth,clientAuth' }
  const { a, b } = await pairOf(t, authority.issue(uses), authority.issue(uses))
  await Promise.all([a.untilUp(), b.untilUp()])
  b.link.write(packetOf(Buffer.from('frame')))
  await a.until(({ bodies }) => bodies.length === 1)
  t.same([a.summary, b.summary], [['up'], ['up']])
  t.match(a.peer.counters(), { unauthenticated: 0, refusals: 0 })
})

t.test('an intermediate authority works, with chains of the maximum size', async (t) => {
  const between = new Authority(t, 'between', new Authority(t, 'above'))
  const others = Array.from({ length: 14 }, (_, index) => `${index}`.padEnd(60, 'x'))
  const ca = join(between.folder, 'all.pem')
  const trusted = [between.ca, ...others.map((name) => new Authority(t, name).ca)]
  writeFileSync(ca, Buffer.concat(trusted.map((path) => readFileSync(path))))
  const more = Array.from({ length: 100 }, (_, index) => `DNS:${'x'.repeat(60)}${index}`)
  const names = ['IP:127.0.0.1', ...more].join()
  const [a, b] = [between.issue({ names }), between.issue({ names })]
  for (const path of [ca, a.cert]) {
    const pem = readFileSync(path, 'latin1').match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g)
    const bytes = (pem ?? []).reduce((sum, each) => sum + new X509Certificate(each).raw.length, 0)
    t.ok(bytes > 7_000, `${bytes} of 8,192 bytes`)
  }
  const pair = await pairOf(t, { ...a, ca }, { ...b, ca })
  await Promise.all([pair.a.untilUp(), pair.b.untilUp()])
})

for (const [what, spec, message] of [
  ['that has expired', { from: -9 * dayMs, until: -dayMs }, /has expired.*valid until 20/],
  ['that is not valid yet', { from: dayMs }, /not valid yet.*valid from 20/],
] satisfies [string, CertificateSpec, RegExp][]) {
  for (const whose of ['a', 'b'] as const) {
    t.test(`a certificate ${what}, of ${whose}, is refused on both sides`, async (t) => {
      const authority = new Authority(t)
      const [good, bad] = [authority.issue(), authority.issue(spec)]
      const pair = await (whose === 'a' ? pairOf(t, bad, good) : pairOf(t, good, bad))
      await isRefused(t, pair, message)
      t.match(pair.a.refusals[0]?.message, `member "${whose}"`)
    })
  }
}

t.test('a certificate of another authority is refused', async (t) => {
  const [one, other] = [new Authority(t), new Authority(t, 'another')]
  await isRefused(
    t,
    await pairOf(t, one.issue(), other.issue()),
    /member "b" was issued by "CN=another", which its peer does not trust/,
  )
})

for (const whose of ['a', 'b'] as const) {
  t.test(`a certificate of another host, shown by ${whose}, is refused`, async (t) => {
    const authority = new Authority(t)
    const names = { a: '127.0.0.1', b: '127.0.0.1' }
    const wrong: CertificateOption = {
      ...authority.issue({ names: 'DNS:printer.example' }),
      names: { ...names, [whose]: 'printer.example' },
    }
    const right = authority.issue()
    const pair = await (whose === 'a' ? pairOf(t, wrong, right) : pairOf(t, right, wrong))
    await isRefused(t, pair, /is for "DNS:printer.example", which does not identify that member/)
  })
}

t.test('a missing certificate and a wrong key usage are refused with their cause', async (t) => {
  const authority = new Authority(t)
  const a = authority.issue()
  const bytes = { ca: readFileSync(authority.ca), minVersion: 'TLSv1.3' } as const
  const unchecked = (member: 'a' | 'b', options: SecureContextOptions) => {
    const validities = [{ label: 'it', from: 0, until: Number.MAX_SAFE_INTEGER }]
    const first = { options, context: createSecureContext(options), validities }
    return certified(member, a, { initialCredentials: first })
  }
  const none = await openPair(t, { a: unchecked('a', bytes), b: certified('b', a) })
  await isRefused(t, none, /member "a" presented no certificate/)
  const odd = authority.issue({ use: 'codeSigning' })
  const files = { cert: readFileSync(odd.cert), key: readFileSync(odd.key) }
  const pair = await openPair(t, {
    a: certified('a', a),
    b: unchecked('b', { ...bytes, ...files }),
  })
  await isRefused(t, pair, /member "b" failed verification: INVALID_PURPOSE/)
})

t.test('a certificate that was revoked is refused, and one that was not is taken', async (t) => {
  const authority = new Authority(t)
  const [mine, good, lost] = [authority.issue(), authority.issue(), authority.issue()]
  authority.revoke(lost)
  const a = { ...mine, crl: authority.list() }
  await isRefused(t, await pairOf(t, a, lost), /member "b" was revoked/)
  await (await pairOf(t, a, good)).a.untilUp()
})

t.test('an expired revocation list refuses every certificate', async (t) => {
  const authority = new Authority(t)
  const a = { ...authority.issue(), crl: authority.list(-1_000) }
  await isRefused(
    t,
    await pairOf(t, a, authority.issue()),
    /no current revocation list.*CRL_HAS_EXPIRED/,
  )
})

t.test('a link that is up outlives its certificates; the next one is refused', async (t) => {
  const authority = new Authority(t)
  // Long enough to be linked by it on a busy machine, too.
  const short = authority.issue({ until: 6_000 })
  const end = Date.now() + 6_000
  const { a, b } = await pairOf(t, authority.issue(), short)
  await Promise.all([a.untilUp(), b.untilUp()])
  await new Promise((later) => setTimeout(later, end - Date.now()))
  b.link.write(packetOf(Buffer.from('still here')))
  await a.until(({ bodies }) => bodies.length === 1)
  t.same(a.summary, ['up'])
  a.link.close('a cable is pulled')
  t.match(await a.untilRefused(), { message: /has expired/ })
  t.match(await b.untilRefused(), { message: /has expired/ })
})

t.test('a valid certificate without the secret is refused', async (t) => {
  const authority = new Authority(t)
  const b = { ...certified('b', authority.issue()), secrets: ['another of enough letters'] }
  const pair = await openPair(t, { a: certified('a', authority.issue()), b })
  const wanted = { code: 'ERR_HOTPAIR_PEER_SECRET' }
  t.match([await pair.a.untilRefused(), await pair.b.untilRefused()], [wanted, wanted])
  const without = { ...certified('b', authority.issue()), secrets: [] }
  const unauthenticated = await new Party({ ...dialling(pair.a.port), ...without }).open(t)
  await unauthenticated.untilRefused()
  t.match(pair.a.peer.counters(), { links: 0 })
})

t.test('certificates prove nothing where there is no secret', async (t) => {
  const authority = new Authority(t)
  const a = { ...certified('a', authority.issue()), secrets: [] }
  const b = { ...certified('b', authority.issue()), secrets: [] }
  const pair = await openPair(t, { a, b })
  await eventually(() => pair.a.peer.counters().unauthenticated >= 2)
  t.match(pair.a.peer.counters(), { links: 0 })
})

for (const whose of ['a', 'b'] as const) {
  t.test(`certificates on ${whose} only: both say so`, async (t) => {
    const option = new Authority(t).issue()
    const none = { secrets: [secret], settings: {} }
    const a = whose === 'a' ? certified('a', option) : none
    const b = whose === 'b' ? certified('b', option) : none
    const pair = await openPair(t, { a, b })
    const wanted = { code: 'ERR_HOTPAIR_PEER_SETTINGS', message: /^certificate is .*not set on/ }
    t.match([await pair.a.untilRefused(), await pair.b.untilRefused()], [wanted, wanted])
  })
}

t.test('while certificates are optional, they are checked if both members have one', async (t) => {
  const authority = new Authority(t)
  const none = { secrets: [secret], settings: {} }
  const may = (member: 'a' | 'b', spec: CertificateSpec = {}) =>
    certified(member, { ...authority.issue(spec), isRequired: false })
  const must = (member: 'a' | 'b') => certified(member, authority.issue())
  for (const [what, a, b] of [
    ['offered, none', may('a'), none],
    ['none, offered', none, may('b')],
    ['offered, offered', may('a'), may('b')],
    ['required, offered', must('a'), may('b')],
    ['offered, required', may('a'), must('b')],
  ] as const) {
    const pair = await openPair(t, { a, b })
    await Promise.all([pair.a.untilUp(), pair.b.untilUp()])
    t.same([pair.a.summary, pair.b.summary], [['up'], ['up']], what)
  }
  const ended = { from: -9 * dayMs, until: -dayMs }
  await isRefused(t, await openPair(t, { a: may('a'), b: may('b', ended) }), /has expired/)
  await isRefused(t, await openPair(t, { a: may('a', ended), b: must('b') }), /has expired/)
})

const helloOfB = encodeHello({
  protocol: 1,
  oldestProtocol: 1,
  pair: 'line-4',
  member: 'b',
  incarnation: incarnationOf(2n),
  settings: { certificate: 'required' },
})

t.test('a client with the secret but no certificate is rejected, whatever it sends', async (t) => {
  const a = await new Party(certified('a', new Authority(t).issue())).open(t)
  const noise = Buffer.alloc(40, 22)
  const cases: [string, Uint8Array][] = [
    ['an accept packet', encodeAccept()],
    ['a forged proof', encodeProof(Buffer.alloc(32, 7))],
    ['two of them', Buffer.concat([encodeProof(noise.subarray(8)), encodeProof(Buffer.alloc(32))])],
    ['a proof that is too short', packetOf(Buffer.alloc(31), 7)],
    ['an invalid handshake', encodeCertificateData(noise)],
    ['an incomplete one', encodeCertificateData(noise.subarray(0, 3))],
    [
      'one that does not end',
      Buffer.concat([encodeCertificateData(noise), packetOf(Buffer.alloc(16_383), 6)]),
    ],
  ]
  for (const [what, bytes] of cases) {
    const socket = await withSecret(await connectRaw(t, a.port), 'dialer')
    socket.write(Buffer.concat([helloOfB, bytes]))
    await receivedBy(socket)
    t.match(a.peer.counters(), { links: 0, sides: 0 }, what)
  }
  t.equal(a.peer.counters().unauthenticated, cases.length)
  t.same(a.summary, [])
})

t.test('a man in the middle who has the secret is detected', async (t) => {
  const authority = new Authority(t)
  const options = { a: authority.issue(), b: authority.issue() }
  const a = await new Party(certified('a', options.a)).open(t)
  const way = { ...dialling(await startRelay(t, a.port)) }
  const b = await new Party({ ...certified('b', options.b), ...way }).open(t)
  await isRefused(t, { a, b }, /different connections: .* that has the secret is between/)
})

t.test('control: without certificates the same relay goes undetected', async (t) => {
  const a = await new Party({ secrets: [secret] }).open(t)
  const way = dialling(await startRelay(t, a.port))
  const b = await new Party({ secrets: [secret], ...way }).open(t)
  await Promise.all([a.untilUp(), b.untilUp()])
  t.equal(a.peer.counters().links, 1)
})

t.test('a pair goes from one secret to another with certificates, too', async (t) => {
  const authority = new Authority(t)
  const next = 'the next secret of the pair'
  const a = { ...certified('a', authority.issue()), secrets: [next] }
  const b = { ...certified('b', authority.issue()), secrets: [secret, next] }
  const pair = await openPair(t, { a, b })
  await Promise.all([pair.a.untilUp(), pair.b.untilUp()])
  t.same([pair.a.peer.secretInUse, pair.b.peer.secretInUse], [0, 1])
})
