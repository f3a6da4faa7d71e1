/**
 * Certificates beside the secret: who has both is let in, and nobody else; why not is told by both
 * members, in the same words.
 */

import { X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import t, { type Test } from 'tap'
import type { CertificateOption } from '#lib/api/options.js'
import { incarnationOf } from '#lib/util/branded.js'
import { encodeAccept, encodeHello, encodeProof, encodeShown } from '#lib/wire/hello.js'
import { Authority, dayMs, type Wish } from './authority.js'
import { certified, sitBefore, withSecret } from './certified.js'
import {
  dialAgain,
  dialling,
  heardBy,
  openPair,
  Party,
  packetOf,
  secret,
  strangerTo,
  waitUntil,
} from './party.js'

// Each call of `openssl` takes its time on a busy machine.
t.setTimeout(300_000)

/** Opens a pair of which each member has the option that is given. */
async function pairOf(t: Test, a: CertificateOption, b: CertificateOption) {
  return openPair(t, { a: certified('a', a), b: certified('b', b) })
}

/** Both tell the same, once, and no link was up. */
async function isRefused(t: Test, pair: { a: Party; b: Party }, message: RegExp): Promise<void> {
  const wanted = { code: 'ERR_HOTPAIR_PEER_CERTIFICATE', message }
  const told = [await pair.a.untilRefused(), await pair.b.untilRefused()]
  t.match(told, [wanted, wanted])
  t.equal(told[0]?.message, told[1]?.message, 'in the same words')
  await dialAgain(pair.b, 2)
  t.strictSame(
    [pair.a.story, pair.b.story],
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
  t.same([a.story, b.story], [['up'], ['up']])
  t.match(a.peer.counters(), { unauthenticated: 0, refusals: 0 })
})

t.test('an authority may stand between, and all of it may be as long as is allowed', async (t) => {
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

for (const [what, wish, message] of [
  ['that has ended', { from: -9 * dayMs, until: -dayMs }, /has ended.*valid until 20/],
  ['that is not valid yet', { from: dayMs }, /not valid yet.*begins at 20/],
] satisfies [string, Wish, RegExp][]) {
  for (const whose of ['a', 'b'] as const) {
    t.test(`a certificate ${what}, of ${whose}, is refused on both sides`, async (t) => {
      const authority = new Authority(t)
      const [good, bad] = [authority.issue(), authority.issue(wish)]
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
    /member "b" is of no authority that the other one trusts: "CN=another" issued it/,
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
    await isRefused(t, pair, /is for "DNS:printer.example", which is not that member/)
  })
}

t.test('what no member would show is refused by name, too', async (t) => {
  const authority = new Authority(t)
  const a = authority.issue()
  const bytes = { ca: readFileSync(authority.ca), minVersion: 'TLSv1.3' } as const
  const lawless = (member: 'a' | 'b', options: SecureContextOptions) => {
    const terms = [{ what: 'it', from: 0, until: Number.MAX_SAFE_INTEGER }]
    const first = { options, context: createSecureContext(options), terms }
    return certified(member, a, { first })
  }
  const none = await openPair(t, { a: lawless('a', bytes), b: certified('b', a) })
  await isRefused(t, none, /member "a" has shown none/)
  const odd = authority.issue({ use: 'codeSigning' })
  const files = { cert: readFileSync(odd.cert), key: readFileSync(odd.key) }
  const pair = await openPair(t, { a: certified('a', a), b: lawless('b', { ...bytes, ...files }) })
  await isRefused(t, pair, /member "b" does not hold: INVALID_PURPOSE/)
})

t.test('a certificate that was revoked is refused, and one that was not is taken', async (t) => {
  const authority = new Authority(t)
  const [mine, good, lost] = [authority.issue(), authority.issue(), authority.issue()]
  authority.revoke(lost)
  const a = { ...mine, crl: authority.list() }
  await isRefused(t, await pairOf(t, a, lost), /member "b" was revoked/)
  await (await pairOf(t, a, good)).a.untilUp()
})

t.test('behind a list of the revoked that has ended nobody is known not to be', async (t) => {
  const authority = new Authority(t)
  const a = { ...authority.issue(), crl: authority.list(-1_000) }
  await isRefused(t, await pairOf(t, a, authority.issue()), /no list of revoked.*CRL_HAS_EXPIRED/)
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
  t.same(a.story, ['up'])
  a.link.close('a cable is pulled')
  t.match(await a.untilRefused(), { message: /has ended/ })
  t.match(await b.untilRefused(), { message: /has ended/ })
})

t.test('a valid certificate without the secret is that of a stranger', async (t) => {
  const authority = new Authority(t)
  const b = { ...certified('b', authority.issue()), secrets: ['another of enough letters'] }
  const pair = await openPair(t, { a: certified('a', authority.issue()), b })
  const wanted = { code: 'ERR_HOTPAIR_PEER_SECRET' }
  t.match([await pair.a.untilRefused(), await pair.b.untilRefused()], [wanted, wanted])
  const without = { ...certified('b', authority.issue()), secrets: [] }
  const stranger = await new Party({ ...dialling(pair.a.port), ...without }).open(t)
  await stranger.untilRefused()
  t.match(pair.a.peer.counters(), { links: 0 })
})

t.test('certificates prove nothing where there is no secret', async (t) => {
  const authority = new Authority(t)
  const a = { ...certified('a', authority.issue()), secrets: [] }
  const b = { ...certified('b', authority.issue()), secrets: [] }
  const pair = await openPair(t, { a, b })
  await waitUntil(() => pair.a.peer.counters().unauthenticated >= 2)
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

t.test('while a pair goes over to certificates, who has one shows it', async (t) => {
  const authority = new Authority(t)
  const none = { secrets: [secret], settings: {} }
  const may = (member: 'a' | 'b', wish: Wish = {}) =>
    certified(member, { ...authority.issue(wish), isRequired: false })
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
    t.same([pair.a.story, pair.b.story], [['up'], ['up']], what)
  }
  const ended = { from: -9 * dayMs, until: -dayMs }
  await isRefused(t, await openPair(t, { a: may('a'), b: may('b', ended) }), /has ended/)
  await isRefused(t, await openPair(t, { a: may('a', ended), b: must('b') }), /has ended/)
})

const helloOfB = encodeHello({
  protocol: 1,
  oldestProtocol: 1,
  pair: 'line-4',
  member: 'b',
  incarnation: incarnationOf(2n),
  settings: { certificate: 'required' },
})

t.test('who has the secret and no certificate is not let in, whatever he says', async (t) => {
  const a = await new Party(certified('a', new Authority(t).issue())).open(t)
  const noise = Buffer.alloc(40, 22)
  const cases: [string, Uint8Array][] = [
    ['that he has been accepted', encodeAccept()],
    ['a proof that he made up', encodeProof(Buffer.alloc(32, 7))],
    ['two of them', Buffer.concat([encodeProof(noise.subarray(8)), encodeProof(Buffer.alloc(32))])],
    ['a proof that is too short', packetOf(Buffer.alloc(31), 7)],
    ['a handshake that is none', encodeShown(noise)],
    ['one that he does not go on with', encodeShown(noise.subarray(0, 3))],
    [
      'one that does not end',
      Buffer.concat([encodeShown(noise), packetOf(Buffer.alloc(16_383), 6)]),
    ],
  ]
  for (const [what, bytes] of cases) {
    const socket = await withSecret(await strangerTo(t, a.port), 'dialer')
    socket.write(Buffer.concat([helloOfB, bytes]))
    await heardBy(socket)
    t.match(a.peer.counters(), { links: 0, sides: 0 }, what)
  }
  t.equal(a.peer.counters().unauthenticated, cases.length)
  t.same(a.story, [])
})

t.test('somebody between the members who has the secret is found out', async (t) => {
  const authority = new Authority(t)
  const options = { a: authority.issue(), b: authority.issue() }
  const a = await new Party(certified('a', options.a)).open(t)
  const way = { ...dialling(await sitBefore(t, a.port)) }
  const b = await new Party({ ...certified('b', options.b), ...way }).open(t)
  await isRefused(t, { a, b }, /two connections: somebody who has the secret.*sits between/)
})

t.test(
  'where there are no certificates, he is not: so the test before this one tests',
  async (t) => {
    const a = await new Party({ secrets: [secret] }).open(t)
    const way = dialling(await sitBefore(t, a.port))
    const b = await new Party({ secrets: [secret], ...way }).open(t)
    await Promise.all([a.untilUp(), b.untilUp()])
    t.equal(a.peer.counters().links, 1)
  },
)

t.test('a pair goes from one secret to another with certificates, too', async (t) => {
  const authority = new Authority(t)
  const next = 'the next secret of the pair'
  const a = { ...certified('a', authority.issue()), secrets: [next] }
  const b = { ...certified('b', authority.issue()), secrets: [secret, next] }
  const pair = await openPair(t, { a, b })
  await Promise.all([pair.a.untilUp(), pair.b.untilUp()])
  t.same([pair.a.peer.secretInUse, pair.b.peer.secretInUse], [0, 1])
})
