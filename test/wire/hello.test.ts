/**
 * Handshake packets round-trip, invalid ones are rejected, and both members reach the same
 * compatibility result.
 */

import t from 'tap'
import { incarnationOf } from '#lib/util/branded.js'
import {
  checkCompatibility,
  commonProtocol,
  decodeCertificateData,
  decodeHello,
  decodeProof,
  decodeRefusal,
  decodeSide,
  encodeAccept,
  encodeCertificateData,
  encodeHello,
  encodeProof,
  encodeReady,
  encodeRefusal,
  encodeSide,
  encodeUpgrade,
  type Hello,
  isAccept,
  isReady,
  isUpgrade,
  protocolVersion,
} from '#lib/wire/hello.js'
import { maxRefusalBytes, maxSettings } from '#lib/wire/limits.js'
import { packetHeaderBytes } from '#lib/wire/packet.js'
import {
  canMigrate,
  certificateSetting,
  continueSetting,
  continuesIfResultsDiffer,
  hasNativeLink,
  isObserver,
  leastHandlerRulesOf,
  migrateSetting,
  nativeLinkSetting,
  needsCertificates,
  observeSetting,
  rulesSetting,
} from '#lib/wire/settings.js'
import { fc } from '../support/fast-check.js'

const helloOf = (changes: Partial<Hello> = {}): Hello => ({
  protocol: 1,
  oldestProtocol: 1,
  pair: 'line-4',
  member: 'a',
  incarnation: incarnationOf(7n),
  settings: { node: '20.1.0', heartbeatMs: '100' },
  ...changes,
})

const bodyOf = (packet: Uint8Array): Buffer => Buffer.from(packet.subarray(packetHeaderBytes))

// A text of at most `length` characters, which may take up to four bytes each.
const text = (length: number) => fc.string({ unit: 'grapheme', maxLength: length })

const anyHello = fc.record(
  {
    protocol: fc.constant(1),
    oldestProtocol: fc.integer({ min: 0, max: 1 }),
    pair: fc.string({ maxLength: 64 }),
    member: fc.constantFrom('a' as const, 'b' as const),
    incarnation: fc.bigInt({ min: 1n, max: 2n ** 64n - 1n }).map(incarnationOf),
    settings: fc.dictionary(fc.string({ maxLength: 12 }), text(8), {
      maxKeys: 12,
      noNullPrototype: true,
    }),
  },
  { noNullPrototype: true },
)

t.test('a hello round-trips', async (t) => {
  await fc.assert(
    fc.property(anyHello, (hello) => {
      t.strictSame(decodeHello(bodyOf(encodeHello(hello))), hello)
    }),
  )
})

t.test('no truncation of a hello is one', async (t) => {
  const body = bodyOf(encodeHello(helloOf()))
  for (let length = 0; length < body.length; length++) {
    t.equal(decodeHello(body.subarray(0, length)), undefined, `${length} bytes`)
  }
})

t.test('nothing that arrives makes decoding throw', async (t) => {
  const body = bodyOf(encodeHello(helloOf()))
  await fc.assert(
    fc.property(fc.nat(body.length - 1), fc.nat(255), fc.uint8Array(), (at, byte, bytes) => {
      const changed = Buffer.from(body)
      changed[at] = byte
      t.doesNotThrow(() => [decodeHello(changed), decodeRefusal(changed), decodeHello(bytes)])
      t.equal(decodeRefusal(Uint8Array.of(2, ...bytes)), undefined)
    }),
  )
})

t.test('a hello with a fault in one field is none', async (t) => {
  const good = bodyOf(encodeHello(helloOf({ settings: {} })))
  const change = (at: number, ...bytes: number[]): Buffer => {
    const body = Buffer.from(good)
    body.set(bytes, at)
    return body
  }
  const member = 1 + 8 + 2 + 2 + 2 + 'line-4'.length
  t.ok(decodeHello(change(0, 1)))
  t.equal(decodeHello(change(0, 2)), undefined, 'another type')
  t.equal(decodeHello(change(1, 0)), undefined, 'another magic')
  t.equal(decodeHello(change(11, 2)), undefined, 'the oldest version above the newest')
  t.equal(decodeHello(change(member, 2)), undefined, 'a member that is neither')
  t.equal(decodeHello(change(member + 1, 0)), undefined, 'incarnation 0')
  t.equal(decodeHello(change(member + 9, 255, 255)), undefined, 'too many settings')
  t.equal(decodeHello(Buffer.concat([good, Uint8Array.of(0)])), undefined, 'bytes after the end')
})

t.test('a later version may append, and is still understood', async (t) => {
  const later = helloOf({ protocol: protocolVersion + 1 })
  t.strictSame(decodeHello(Buffer.concat([bodyOf(encodeHello(later)), Uint8Array.of(0)])), later)
})

t.test('locales must match, unless a member is too old to send one', async (t) => {
  const sent = (changes) => decodeHello(bodyOf(encodeHello(helloOf(changes))))
  const a = sent({ protocol: 2, settings: { locale: 'sv-SE' } })
  const b = { member: 'b', settings: { locale: 'en-US' } }
  t.equal(checkCompatibility(a, sent({ ...b, protocol: 2 }))?.code, 'ERR_HOTPAIR_PEER_SETTINGS')
  t.equal(checkCompatibility(a, sent({ ...b, protocol: 1 })), undefined)
  const body = bodyOf(encodeHello(helloOf({ protocol: 2 })))
  t.equal(decodeHello(body.fill(255, body.length - 2)), undefined, 'too many later settings')
})

t.test('storage may differ, so that it can be introduced one member at a time', async (t) => {
  const a = helloOf({ protocol: 2, settings: { storage: 'always' } })
  t.strictSame(decodeHello(bodyOf(encodeHello(a)))?.settings, a.settings)
  for (const settings of [{}, { storage: 'interval' }]) {
    t.equal(checkCompatibility(a, helloOf({ protocol: 2, member: 'b', settings })), undefined)
  }
})

t.test('a setting that stands twice makes it none', async (t) => {
  const body = bodyOf(encodeHello(helloOf({ settings: { x: '1', y: '2' } })))
  body.write('x', body.lastIndexOf('y'))
  t.equal(decodeHello(body), undefined)
})

t.test('a key that means something to JavaScript is a key like any other', async (t) => {
  const settings = Object.fromEntries([['__proto__', '1']])
  const back = decodeHello(bodyOf(encodeHello(helloOf({ settings }))))
  t.strictSame(Object.entries(back?.settings ?? {}), [['__proto__', '1']])
  t.match(checkCompatibility(helloOf({ settings }), helloOf({ member: 'b', settings: {} })), {
    message: '__proto__ is "1" on a and not set on b (configure the same on both)',
  })
})

t.test('a hello over its bounds cannot be sent', async (t) => {
  const many = Object.fromEntries(Array.from({ length: maxSettings + 1 }, (_, i) => [`${i}`, '']))
  const wrong: Partial<Hello>[] = [
    { pair: 'x'.repeat(257) },
    { settings: many },
    { settings: { ['k'.repeat(65)]: '' } },
    { settings: { key: 'v'.repeat(257) } },
  ]
  for (const change of wrong) {
    t.throws(() => encodeHello(helloOf(change)), { name: 'RangeError' })
  }
})

t.test('two members that fit find no fault', async (t) => {
  const [a, b] = [helloOf(), helloOf({ member: 'b', incarnation: incarnationOf(8n) })]
  t.equal(checkCompatibility(a, b), undefined)
  t.equal(checkCompatibility(b, a), undefined)
})

t.test('versions fit when the newest of one is understood by the other', async (t) => {
  const versions = (oldestProtocol: number, protocol: number) =>
    helloOf({ oldestProtocol, protocol })
  t.equal(commonProtocol(versions(1, 1), versions(1, 3)), 1)
  t.equal(commonProtocol(versions(2, 4), versions(1, 3)), 3)
  t.equal(commonProtocol(versions(1, 1), versions(2, 3)), undefined)
})

t.test('each incompatibility has its code, and the same one on both members', async (t) => {
  const a = helloOf()
  const b = helloOf({ member: 'b' })
  const cases: [Hello, string, RegExp][] = [
    [
      { ...b, protocol: 9, oldestProtocol: 8 },
      'ERR_HOTPAIR_PEER_VERSION',
      /"a" supports 1 to 1.*"b" supports 8 to 9/,
    ],
    [{ ...b, member: 'a' }, 'ERR_HOTPAIR_PEER_MEMBER', /pair "line-4" are both named "a"/],
    [
      { ...b, pair: 'x\n' },
      'ERR_HOTPAIR_PEER_PAIR',
      /different pairs connected: "line-4" and "x\\n"/,
    ],
    [
      { ...b, settings: { heartbeatMs: '200', node: '20.1.0', tz: 'UTC' } },
      'ERR_HOTPAIR_PEER_SETTINGS',
      /^heartbeatMs is "100" on a and "200" on b \(upgrade hotpair.*\); tz is not set on a and "UTC" on b \(.+\)$/,
    ],
  ]
  for (const [other, code, message] of cases) {
    const found = checkCompatibility(a, other)
    t.match(found, { code, message })
    t.equal(checkCompatibility(other, a)?.code, code)
  }
  const settings = { ...b, settings: {} }
  t.strictSame(checkCompatibility(a, settings), checkCompatibility(settings, a))
})

t.test("onResultsDiffer: 'continue' is announced as a form of migrate", async (t) => {
  const hellos = [{}, migrateSetting, continueSetting].map((settings) => helloOf({ settings }))
  t.strictSame(hellos.map(continuesIfResultsDiffer), [false, false, true])
  t.strictSame(hellos.map(canMigrate), [false, true, true])
  t.equal(
    checkCompatibility(
      helloOf({ member: 'a', settings: migrateSetting }),
      helloOf({ member: 'b', settings: continueSetting }),
    ),
    undefined,
  )
})

t.test('certificates are shown where one member requires them or both have some', async (t) => {
  const having = (member: 'a' | 'b', mode?: string): Hello =>
    helloOf({ member, settings: mode ? certificateSetting(mode === 'required') : {} })
  const remedy = 'set certificate.isRequired to false until both have a certificate'
  const rows: [string | undefined, string | undefined, boolean | string][] = [
    [undefined, undefined, false],
    ['offered', undefined, false],
    ['offered', 'offered', true],
    ['offered', 'required', true],
    ['required', 'required', true],
    ['required', undefined, `certificate is "required" on a and not set on b (${remedy})`],
  ]
  for (const [ofA, ofB, wanted] of rows) {
    const [a, b] = [having('a', ofA), having('b', ofB)]
    const what = `${ofA}, ${ofB}`
    t.same([checkCompatibility(a, b)?.message ?? needsCertificates(a, b)], [wanted], what)
    t.same(
      [checkCompatibility(b, a)?.message ?? needsCertificates(b, a)],
      [wanted],
      `${what}: alike on both`,
    )
  }
  t.ok(
    needsCertificates(having('a', 'required'), having('b')),
    'whoever requires one never does without',
  )
})

t.test('certificate data and proofs round-trip', async (t) => {
  const bytes = Buffer.from('a part of a handshake')
  const fragment = bodyOf(encodeCertificateData(bytes))
  t.same(decodeCertificateData(fragment), bytes)
  t.equal(decodeCertificateData(bodyOf(encodeAccept())), undefined)
  t.equal(decodeCertificateData(new Uint8Array()), undefined)
  const proof = bodyOf(encodeProof(Buffer.alloc(32, 5)))
  t.same(decodeProof(proof), Buffer.alloc(32, 5))
  t.equal(decodeProof(proof.subarray(0, 32)), undefined)
  t.equal(decodeProof(Buffer.concat([proof, Buffer.from([0])])), undefined)
  t.equal(decodeProof(fragment), undefined)
})

t.test('a refusal comes back, cut where it is too long', async (t) => {
  const short = { code: 'ERR_HOTPAIR_PEER_MEMBER', message: 'both are a' } as const
  t.strictSame(decodeRefusal(bodyOf(encodeRefusal(short))), short)
  const long = { ...short, message: 'é'.repeat(maxRefusalBytes) }
  t.equal(decodeRefusal(bodyOf(encodeRefusal(long)))?.message.length, maxRefusalBytes / 2)
  const odd = { ...short, message: `x${long.message}` }
  t.equal(decodeRefusal(bodyOf(encodeRefusal(odd)))?.message.length, maxRefusalBytes / 2)
})

t.test('a refusal that is cut, or has a code that no refusal has, is none', async (t) => {
  const body = bodyOf(encodeRefusal({ code: 'ERR_HOTPAIR_PEER_PAIR', message: 'x' }))
  for (let length = 0; length < body.length; length++) {
    t.equal(decodeRefusal(body.subarray(0, length)), undefined)
  }
  for (const code of ['ERR_HOTPAIR_CLOSED', 'ERR_HOTPAIR_PEER_NONE'] as const) {
    const made = encodeRefusal({ code: code as 'ERR_HOTPAIR_CLOSED', message: 'x' })
    t.equal(decodeRefusal(bodyOf(made)), undefined)
  }
})

t.test('an accept is one byte and nothing else', async (t) => {
  t.ok(isAccept(bodyOf(encodeAccept())))
  t.notOk(isAccept(Uint8Array.of(3, 0)))
  t.notOk(isAccept(Uint8Array.of(2)))
  t.notOk(isAccept(new Uint8Array()))
})

t.test('side and ready packets round-trip, and invalid ones are rejected', (t) => {
  const max = 2 ** 48 - 1
  for (const ask of [0, 1, max]) t.equal(decodeSide(bodyOf(encodeSide(ask))), ask)
  const side = bodyOf(encodeSide(7))
  for (let length = 0; length < side.length; length += 1) {
    t.equal(decodeSide(side.subarray(0, length)), undefined, `${length} bytes`)
  }
  t.equal(decodeSide(Buffer.concat([side, Buffer.from([0])])), undefined)
  t.equal(decodeSide(bodyOf(encodeAccept())), undefined)
  t.notOk(isAccept(side))
  t.ok(isReady(bodyOf(encodeReady())))
  t.notOk(isReady(Uint8Array.of(5, 0)))
  t.notOk(isReady(Uint8Array.of(3)))
  t.notOk(isReady(new Uint8Array()))
  t.end()
})

t.test('versions may differ where one application can migrate, and nothing else may', async (t) => {
  const a = { node: '20.1.0', appVersion: '1', heartbeatMs: '100' }
  const b = { node: '22.2.0', appVersion: '2', heartbeatMs: '100' }
  const refusal = (one: Hello['settings'], other: Hello['settings']) => {
    return checkCompatibility(helloOf({ settings: one }), helloOf({ member: 'b', settings: other }))
  }
  t.match(
    refusal(a, b)?.message,
    /^appVersion is "1" on a and "2" on b \(define migrate.*; node is/,
  )
  t.equal(refusal({ ...a, ...migrateSetting }, b), undefined)
  t.equal(refusal(a, { ...b, ...migrateSetting }), undefined)
  const slower = { ...b, ...migrateSetting, heartbeatMs: '200' }
  t.match(refusal(a, slower)?.message, /^heartbeatMs is "100" on a and "200" on b \([^;]+\)$/)
})

t.test(
  'from protocol 3 on, timing, Node.js and the witness may differ, but not etcd',
  async (t) => {
    const refusal = (one, other) =>
      checkCompatibility(
        helloOf({ protocol: 3, settings: one }),
        helloOf({ protocol: 3, member: 'b', settings: other }),
      )
    const a = { node: '20.1.0', heartbeatMs: '100', inFlight: '8', arbiter: 'none' }
    t.equal(refusal(a, { node: '22.2.0', heartbeatMs: '50', arbiter: 'witness w:1' }), undefined)
    t.match(refusal(a, { ...a, arbiter: 'etcd e:1' })?.message, /^arbiter is .*a stop of both\)$/)
    t.match(refusal(a, { ...a, appVersion: '2' })?.message, /^appVersion is .*define migrate/)
  },
)

t.test('an observer is compatible, and is recognized by its hello', async (t) => {
  const other = helloOf({ member: 'b' })
  const observer = helloOf({ settings: { ...other.settings, ...observeSetting } })
  t.equal(checkCompatibility(observer, other), undefined)
  t.same([observer, other].map(isObserver), [true, false])
})

t.test('a native link needs the same version of the upgrade, and is never required', async (t) => {
  const helloOf = (member, settings) => ({
    protocol: 4,
    oldestProtocol: 1,
    pair: 'p',
    member,
    incarnation: 1n,
    settings,
  })
  const offers = [nativeLinkSetting, { nativeLink: '2' }, {}].map((each) =>
    decodeHello(encodeHello(helloOf('a', each)).subarray(4)),
  )
  t.strictSame(offers.map(hasNativeLink), [true, false, false])
  for (const offer of offers)
    t.equal(checkCompatibility(offer, helloOf('b', nativeLinkSetting)), undefined)
  const bodies = [encodeUpgrade().subarray(4), encodeAccept().subarray(4), Uint8Array.of(8, 0)]
  t.strictSame(bodies.map(isUpgrade), [true, false, false])
})

t.test("a file's head shows whether 0.4.0 has written it", async (t) => {
  const heads = [{}, { modules: '1.0' }, { modules: '1.0', ...rulesSetting }]
  t.strictSame(heads.map(leastHandlerRulesOf), [1, 2, 1])
})
