/** The options of `nats()`, the option `connector`, and a missing client package. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { register } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { ConfigError, openMember } from 'hotpair'
import { nats } from 'hotpair/nats'
import t from 'tap'
import { parseMemberOptions } from '#lib/config/index.js'
import { parseNatsOptions } from '#lib/connectors/nats/options.js'
import { codeOf, optionsOf, portsOfPair } from '../../member/support.js'

const secret = 'swordfish'
const valid = { servers: '127.0.0.1:1', input: 'IN', output: 'out' }
const app = { init: () => ({}), process: () => {} }
const ports = await portsOfPair()
const folder = mkdtempSync(join(tmpdir(), 'hp-nats-'))
t.teardown(() => rmSync(folder, { recursive: true }))
const secretFile = join(folder, 'secret')
writeFileSync(secretFile, `${secret}\n`)

/** The key of the ConfigError that `run` throws, unless the error shows the secret. */
function keyOf(run) {
  try {
    run()
    return 'accepted'
  } catch (error) {
    return error instanceof ConfigError && !inspect(error).includes(secret) ? error.key : error
  }
}

const mistakes = {
  nats: [
    { input: undefined, output: undefined },
    { user: 'u', token: secret },
    { user: 'u', tokenFile: secretFile },
    { token: secret, credentialsFile: secretFile },
  ],
  'nats.domain': ['', 'a.b', 'a b', '*', 1].map((domain) => ({ domain })),
  'nats.inboxPrefix': ['', 'a.', 'a.>', 'a\r\nb', null].map((inboxPrefix) => ({ inboxPrefix })),
  'nats.maxBytes': [0, -1, 2_000.5, '1GB'].map((maxBytes) => ({ maxBytes })),
  'nats.tokenFile': [{ tokenFile: folder }],
  'nats.server': [{ server: 'x' }],
  'nats.servers': [
    undefined,
    [],
    Array(33).fill('h:1'),
    '',
    4222,
    '4222',
    'http://h:1',
    'h:99999',
    `nats://u:${secret}@h:1`,
    `${secret}@h:1`,
    `nats://u:${secret}@h:99999`,
    `nats://u:${secret}/x@h:1`,
    `nats://u:${secret}#x@h:1`,
    `nats://${secret}/x@h:1`,
    'nats://h:1/path',
    'h:1,i:2',
  ].map((servers) => ({ servers })),
  'nats.input': [{ input: 1 }, { input: null }],
  'nats.input.stream': ['', 'in.x', 'a b', 'a/b', '*', {}].map((input) => ({ input })),
  'nats.input.subjects': [[], ['a..b'], ['>.a'], ['a b'], [1]].map((subjects) => ({
    input: { stream: 'IN', subjects },
  })),
  'nats.output': ['', 'out.', 'out.>', 'a b', true].map((output) => ({ output })),
  'nats.replicas': [0, 6, 1.5, '3'].map((replicas) => ({ replicas })),
  'nats.maxAgeMs': [0, 999, 4e12].map((maxAgeMs) => ({ maxAgeMs })),
  'nats.acceptLoss': [true, [''], [1]].map((acceptLoss) => ({ acceptLoss })),
  'nats.user': [{ password: secret }, { user: '' }],
  'nats.password': [
    { user: 'u', password: [secret] },
    { user: 'u', password: secret.repeat(2_000) },
    { user: 'u', password: secret, passwordFile: secretFile },
  ],
  'nats.passwordFile': [{ user: 'u', passwordFile: join(folder, 'missing') }],
  'nats.token': [{ token: '' }, { token: [secret] }, { token: secret.repeat(2_000) }],
  'nats.credentialsFile': [
    { credentialsFile: secretFile },
    { credentialsFile: folder },
    { credentialsFile: `-----BEGIN NATS USER JWT-----\n${secret}\n` },
  ],
}

t.test('a mistake names its key and shows no secret', async (t) => {
  for (const [key, cases] of Object.entries(mistakes)) {
    const keys = cases.map((changes) => keyOf(() => nats({ ...valid, ...changes })))
    t.strictSame(keys, Array(cases.length).fill(key), key)
  }
  t.notMatch(
    inspect(nats({ ...valid, token: secret }), { depth: 9 }),
    secret,
    'nor does the result',
  )
})

t.test('short forms are expanded', async (t) => {
  t.has(parseNatsOptions(valid), { input: { stream: 'IN' }, requiresTls: false, maxAgeMs: 0 })
  const servers = ['h', 'nats://[::1]:2/', 'tls://h:3']
  const config = parseNatsOptions({ ...valid, servers, user: 'u', passwordFile: secretFile })
  t.has(config, { servers: ['h', '[::1]:2', 'h:3'], requiresTls: true })
  t.equal(config.password?.(t.error), secret)
})

t.test('a file that becomes unusable is reported once, and its last content stays', async (t) => {
  const [tokenFile, codes] = [join(folder, 'token'), []]
  writeFileSync(tokenFile, 'first')
  const { token } = parseNatsOptions({ ...valid, tokenFile })
  const after = (content) => {
    writeFileSync(tokenFile, content)
    return token(({ code }) => codes.push(code))
  }
  t.strictSame(['second', '', '', 'third\n'].map(after), ['second', 'second', 'second', 'third'])
  t.strictSame(codes, ['ERR_HOTPAIR_CONNECTOR_SETTINGS'])
})

t.test('the option connector is checked against the other options', async (t) => {
  const check = (changes) => keyOf(() => parseMemberOptions(optionsOf('a', ports, app, changes)))
  const [connector, inputOnly] = [nats(valid), nats({ ...valid, output: undefined })]
  const delivering = { ...app, deliver: () => {} }
  t.equal(check({ connector }), 'accepted')
  t.equal(check({ connector: inputOnly }), 'app.deliver')
  t.equal(check({ connector: valid }), 'connector')
  t.equal(check({ connector: null }), 'connector')
  t.equal(check({ connector, limits: { inputBytes: 4_095 } }), 'limits.inputBytes')
  t.equal(check({ connector, inDoubt: { default: 'resend' } }), 'accepted')
  t.equal(check({ connector, inDoubt: { default: 'drop' } }), 'inDoubt')
  t.equal(
    check({ connector: inputOnly, app: delivering, inDoubt: { default: 'drop' } }),
    'accepted',
  )
})

t.test('a missing client package rejects openMember', async (t) => {
  const hook = `export const resolve = (name, context, next) =>
    next(name.replace('@nats-io/', '@not-installed/'), context)`
  register(`data:text/javascript,${encodeURIComponent(hook)}`)
  const opening = openMember(optionsOf('a', ports, app, { connector: nats(valid) }))
  t.equal(await codeOf(opening), 'ERR_HOTPAIR_MISSING_PACKAGE')
})
