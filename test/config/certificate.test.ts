// suite: integration
/**
 * The option `certificate`: mistakes that the peer would find at the next reconnect are found when
 * the member opens, and reported by option and file.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { parseArbiter } from '#lib/config/arbiter.js'
import { parseCertificateOption } from '#lib/config/certificate.js'
import { crlValidity } from '#lib/config/crl.js'
import { Authority, dayMs } from '../peer/authority.js'
import { fileSaver, savedForms } from '../saved-files.js'

const authority = new Authority(t)
const other = new Authority(t, 'another')
const good = authority.issue()
const file = (name: string, text: string): string => {
  const path = join(authority.folder, name)
  writeFileSync(path, text)
  return path
}

const at = (host: string) => [{ host, port: 7_400 }]
const pair = {
  member: 'b',
  addresses: { self: at('127.0.0.1'), peer: at('node-a.example.') },
  hasSecret: true,
} as const

t.test('the hosts of the addresses are the names, where no others are given', async (t) => {
  t.equal(parseCertificateOption(undefined, pair), undefined)
  t.match(parseCertificateOption(good, pair), {
    paths: { ...good, crl: undefined },
    names: { self: ['127.0.0.1'], peer: ['node-a.example'] },
  })
  const names = { a: ['x', 'y.example.'], b: '127.0.0.1' }
  const own = { self: ['127.0.0.1'], peer: ['x', 'y.example'] }
  t.match(parseCertificateOption({ ...good, names }, pair), { names: own })
})

t.test('the expiry of each certificate and revocation list is known', async (t) => {
  const between = new Authority(t, 'between', authority)
  const crl = authority.list(9 * dayMs)
  const both = file(
    'both.crl',
    readFileSync(crl, 'latin1') + readFileSync(between.list(), 'latin1'),
  )
  const choice = parseCertificateOption({ ...between.issue({ until: 5 * dayMs }), crl: both }, pair)
  const days = choice?.initialCredentials.validities.map(({ until }) =>
    Math.round((until - Date.now()) / dayMs),
  )
  t.same(days, [5, 365, 3_650, 9, 30])
  t.match(choice?.initialCredentials.validities[1]?.label, /authority ".*" in/)
})

t.test('a renewed authority counts with its later expiry', async (t) => {
  const old = new Authority(t)
  const ca = file(
    'twice.pem',
    readFileSync(old.renewed(40), 'latin1') + readFileSync(old.ca, 'latin1'),
  )
  const choice = parseCertificateOption({ ...old.issue(), ca }, pair)
  const days = choice?.initialCredentials.validities.map(({ until }) =>
    Math.round((until - Date.now()) / dayMs),
  )
  t.same(days, [365, 3_650])
})

t.test('a revocation list has its expiry in one of two time formats, or none', async (t) => {
  const span = crlValidity(readFileSync(authority.list(30 * 365 * dayMs), 'latin1'))
  t.equal(Math.round(((span?.until ?? 0) - Date.now()) / dayMs), 30 * 365, 'after the year 2050')
  // SEQUENCE { SEQUENCE { UTCTime 700101000000Z } }
  const short = Buffer.concat([
    Buffer.from([0x30, 17, 0x30, 15, 0x17, 13]),
    Buffer.from('700101000000Z'),
  ])
  t.equal(crlValidity(short.toString('base64')), undefined)
  const twice = Buffer.concat([
    Buffer.from([0x30, 32, 0x30, 30]),
    short.subarray(4),
    short.subarray(4),
  ])
  t.same(crlValidity(twice.toString('base64')), { from: 0, until: 0 })
  t.equal(crlValidity(''), undefined)
})

t.test('an expired certificate is accepted, as the member may be the last one', async (t) => {
  const ended = authority.issue({ from: -9 * dayMs, until: -dayMs })
  t.ok(parseCertificateOption(ended, pair))
})

const below = new Authority(t, 'between', authority).issue()
const ends = readFileSync(below.cert, 'latin1')
const end = '-----END CERTIFICATE-----'

const wrong: readonly [string, unknown, string, RegExp][] = [
  ['no object', 'cert.pem', 'certificate', /must be an object/],
  [
    'an unknown part',
    { ...good, pfx: 'x' },
    'certificate.pfx',
    /is not an option; valid options are cert, key/,
  ],
  ['no path', { ...good, cert: undefined }, 'certificate.cert', /1 to 4096 characters/],
  ['no file', { ...good, key: '/nowhere' }, 'certificate.key', /\/nowhere cannot be read: ENOENT/],
  [
    'no PEM',
    { ...good, cert: file('no.pem', 'x') },
    'certificate.cert',
    /no\.pem has no PEM block/,
  ],
  [
    'no certificate in it',
    {
      ...good,
      ca: file('odd.pem', '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----'),
    },
    'certificate.ca',
    /odd\.pem cannot be read/,
  ],
  ['no key', { ...good, key: file('no.key', 'x') }, 'certificate.key', /BEGIN PRIVATE KEY/],
  [
    'the key of another certificate',
    { ...good, key: authority.issue().key },
    'certificate.key',
    /does not match the certificate in/,
  ],
  [
    'an authority that has not signed it',
    { ...good, ca: other.ca },
    'certificate.ca',
    /issued by "CN=a test", does not chain to a root authority in/,
  ],
  [
    'a missing intermediate',
    { ...below, cert: file('alone.pem', `${ends.split(end)[0]}${end}`) },
    'certificate.ca',
    /any intermediates to certificate\.cert/,
  ],
  [
    'an insufficient key usage',
    authority.issue({ use: 'serverAuth' }),
    'certificate.cert',
    /does not allow clientAuth: its extendedKeyUsage must have both serverAuth and clientAuth/,
  ],
  [
    'another name',
    authority.issue({ names: 'DNS:printer.example' }),
    'certificate.cert',
    /is for "DNS:printer\.example", not for "127\.0\.0\.1"/,
  ],
  ['no name', authority.issue({ names: '' }), 'certificate.cert', /is for no name/],
  [
    'a wildcard',
    { ...authority.issue({ names: 'DNS:*.example' }), names: { a: 'a.example', b: 'b.example' } },
    'certificate.cert',
    /is for "DNS:\*\.example", not for "b\.example"/,
  ],
  [
    'more than fits into a handshake',
    { ...good, ca: file('many.pem', readFileSync(authority.ca, 'latin1').repeat(40)) },
    'certificate.ca',
    /bytes; the limit is 8192/,
  ],
  ['no list', { ...good, crl: authority.ca }, 'certificate.crl', /BEGIN X509 CRL/],
  [
    'a malformed list',
    { ...good, crl: file('odd.crl', '-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----') },
    'certificate',
    /TLS cannot use these files: .*CRL/,
  ],
  ['names of one member', { ...good, names: { a: 'a' } }, 'certificate.names.b', /1 to 253/],
  [
    'an isRequired that is not a boolean',
    { ...good, isRequired: 'no' },
    'certificate.isRequired',
    /true or false, not "no"/,
  ],
  ['no names', { ...good, names: { a: [], b: 'b' } }, 'certificate.names.a', /1 to 8 names/],
]

for (const [what, option, key, message] of wrong) {
  t.test(`refused: ${what}`, async (t) => {
    t.throws(() => parseCertificateOption(option, pair), {
      code: 'ERR_HOTPAIR_CONFIG',
      key,
      message,
    })
  })
}

t.test('a certificate without a secret is refused', async (t) => {
  const open = () => parseCertificateOption(good, { ...pair, hasSecret: false })
  t.throws(open, { code: 'ERR_HOTPAIR_CONFIG', key: 'secret' })
})

const save = fileSaver(t)
const read = (path: string): string => readFileSync(path, 'utf8')
const etcdWith = (tls: object) => parseArbiter({ etcd: { endpoints: 'https://etcd', tls } }, true)

t.test('TLS gets the same PEM from every saved form, for the peer and for etcd', async (t) => {
  const [cert, key, ca] = [read(good.cert), read(good.key), read(other.ca) + read(authority.ca)]
  const crl = read(authority.list())
  const expected = { cert: Buffer.from(cert), key: Buffer.from(key), ca: Buffer.from(ca) }
  const oneLine = (text: string): string => text.replaceAll('\n', '')
  const commentedOut = (text: string): string => `# ${read(other.ca)}${text}`
  for (const [name, form] of Object.entries({ ...savedForms, oneLine, commentedOut })) {
    const paths = { cert: save(form(cert)), key: save(form(key)), ca: save(form(ca)) }
    const choice = parseCertificateOption({ ...paths, crl: save(form(crl)) }, pair)
    t.has(choice?.initialCredentials.options, { ...expected, crl: [crl] }, name)
    t.has(etcdWith(paths), { tls: expected }, name)
  }
})

t.test('a file that TLS cannot use is refused, for the peer and for etcd', async (t) => {
  const encryption = {
    type: 'pkcs8',
    format: 'pem',
    cipher: 'aes-128-cbc',
    passphrase: 'test',
  } as const
  for (const [name, content] of [
    ['ca', ''],
    ['ca', new X509Certificate(read(good.ca)).raw],
    ['ca', read(good.ca).replace(/\n.*/, '')],
    ['ca', read(good.ca).padEnd(2 ** 25 + 1)],
    ['cert', read(good.cert).slice(0, 200)],
    ['key', createPrivateKey(read(good.key)).export(encryption)],
  ] as const) {
    const paths = { ...good, [name]: save(content) }
    const code = 'ERR_HOTPAIR_CONFIG'
    t.throws(() => parseCertificateOption(paths, pair), { code, key: `certificate.${name}` })
    t.throws(() => etcdWith(paths), { code, key: `arbiter.etcd.tls.${name}` })
  }
})
