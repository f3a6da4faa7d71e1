/** Settings, secrets, tokens and addresses as people save and type them. */

import { resolve } from 'node:path'
import t from 'tap'
import { checkCommand } from '#lib/cli/commands/check.js'
import { readSettings } from '#lib/cli/config-file.js'
import { memberSettings } from '#lib/cli/member-config.js'
import { createClients } from '#lib/cli/query.js'
import { fileSaver, savedForms } from '../saved-files.js'

const save = fileSaver(t)
const code = 'ERR_HOTPAIR_CONFIG'
const secret = 'fake-secret-for-tests-only'
const members = { a: '127.0.0.1:7400', b: '127.0.0.1:7402' }
const json = (changes: object): string =>
  JSON.stringify({ pair: 'line-4', member: 'a', members, arbiter: 'none', ...changes })
const settings = (changes: object): string => save(json(changes))
const noWarning = (message: string): never => {
  throw new Error(message)
}
const read = (content: string | Buffer): object =>
  readSettings(save(content), (given) => given, noWarning)
const hosts = (given: object, ...typed: string[]): string[] =>
  createClients(given, typed, { HOTPAIR_URL: 'unused' }).map(({ url }) => url.host)

t.test('every saved form gives the same settings, secret and token', async (t) => {
  const text = '{ // one\n"a": "http://Straße", /* two\n*/ "b": ["\\"//",],\n}'
  for (const [name, form] of Object.entries(savedForms)) {
    t.strictSame(read(form(text)), { a: 'http://Straße', b: ['"//'] }, name)
    for (const value of [secret, `${'A'.repeat(64)}\nBB==`]) {
      const path = settings({
        secretFile: save(form(value)),
        operator: { tokenFile: save(form(secret)) },
      })
      const { config, operatorConfig } = memberSettings(path, noWarning)
      t.same([config.secrets[0], operatorConfig?.token], [value, secret], name)
    }
  }
  t.same(read(Buffer.from('{ "a": 1 } // Straße', 'latin1')), { a: 1 })
})

t.test('an unusable file is refused without quoting a value', async (t) => {
  for (const text of ['', '{} {}', '{,}', '['.repeat(100_000), `{ "secret": ${secret} }`]) {
    t.throws(() => read(text), { code, key: '--config', message: /^(?!.*fake)/ })
  }
  t.throws(() => read('{\u00a0}'), { code, message: 'U+00A0' })
  t.throws(() => memberSettings(save('{ "member": 0, "__proto__": {} }')), {
    code,
    key: '__proto__',
  })
})

t.test('an oversized file is refused with the limit', async (t) => {
  t.same(read('{}'.padEnd(2 ** 20)), {})
  const large = save('{}'.padEnd(2 ** 20 + 1))
  for (const path of [
    large,
    settings({ secretFile: large }),
    settings({ operator: { tokenFile: large } }),
  ]) {
    t.throws(() => memberSettings(path), { code, message: '1 MiB' })
  }
})

t.test('a dubious value is used with a warning, and fails the check', async (t) => {
  const placeholder = `\${HOTPAIR_SECRET}`
  const inline = [
    placeholder,
    '$HOTPAIR_SECRET_A',
    '%HOTPAIR_SECRET%',
    '{{ vault_secret }}',
    `${secret} `,
  ]
  const inFile = [
    Buffer.alloc(32, 0x80),
    `"${secret}"`,
    `SECRET=${secret}`,
    `${secret}\n${secret}`,
    `${secret}\u200b`,
    'short'.padEnd(20),
  ]
  const printed = t.capture(console, 'log')
  for (const path of [
    ...inline.map((secret) => settings({ secret })),
    ...inFile.map((content) => settings({ secretFile: save(content) })),
    settings({ operator: { token: placeholder } }),
    settings({ arbiter: { etcd: { endpoints: 'http://e', user: 'u', password: placeholder } } }),
    save(Buffer.from(json({ pair: 'Straße' }), 'latin1')),
  ]) {
    const warnings: string[] = []
    memberSettings(path, (message) => warnings.push(message))
    checkCommand([path, '--json'])
    process.exitCode = 0
    t.same(JSON.parse(printed()[0]?.args[0]), {
      isValid: false,
      errors: warnings,
      isFit: false,
      misfits: warnings,
    })
    t.notMatch(warnings.join(), secret)
  }
  for (const content of inFile) {
    const { config } = memberSettings(settings({ secretFile: save(content) }), () => {})
    t.same(config.secrets, [content.toString()], 'as 0.1.0 reads it')
  }
})

t.test('a path that looks unexpanded is used as written, with a warning', async (t) => {
  const warningsOf = (changes: object) => {
    const warnings: string[] = []
    const { config } = memberSettings(settings(changes), (message) => warnings.push(message))
    return { config, keys: warnings.map((message) => message.split(' ')[2]) }
  }
  for (const folder of ['~/data', `\${DIR}`, '/var/$DIR', '%DIR%', '%S/x', ' /x', '/x ', '"/x"']) {
    const { config, keys } = warningsOf({ storage: { folder } })
    t.same([config.storage?.folder, keys], [resolve(folder), ['storage.folder']], folder)
  }
  const storage = { folder: '/my data/~1/50%', module: '~/app.mjs' }
  const others = { folder: '~', journal: { folder: '~' }, unit: 'process', unitSocket: '/$RUN' }
  t.same(warningsOf({ ...others, storage }).keys, [
    'folder',
    'unitSocket',
    'storage.module',
    'journal.folder',
  ])
})

t.test('a refusal names the key as the file has it', async (t) => {
  for (const [key, changes] of [
    ['operator.listen', { operator: { listen: '7480' } }],
    ['operator.token', { operator: { listen: '0.0.0.0:7480' } }],
    ['operator.peer', { operator: { peer: 'b' } }],
    ['notify.command[0]', { notify: { command: ['hook'] } }],
    ['notify.deadlineMs', { notify: { command: [process.execPath], deadlineMs: 0 } }],
    ['service.tokenFile', { service: { tokenFile: [save(secret)] } }],
    ['secretFile', { secretFile: `-----BEGIN ${secret}` }],
  ] as const) {
    const message = new RegExp(`: ${key.replace('[', '\\[')} (?!.*fake)`)
    t.throws(() => memberSettings(settings(changes)), { code, key, message })
  }
})

t.test('long values are checked in linear time', async (t) => {
  // With a quadratic check, each of these takes minutes, and the test times out.
  const host = Array.from({ length: 300_000 }, (_, at) => String.fromCharCode(0x4e00 + (at % 2e4)))
  const url = `http://${host.join('')}`
  for (const [key, changes] of [
    ['members.a', { members: { ...members, a: ':'.repeat(1e6) } }],
    ['arbiter.etcd.endpoints', { arbiter: { etcd: { endpoints: url } } }],
    ['mqtt.url', { mqtt: { url: url.replace('http', 'ws'), topics: 'x' } }],
    ['service.origins', { service: { origins: [url] } }],
  ] as const) {
    t.throws(() => memberSettings(settings(changes)), { code, key })
  }
  t.doesNotThrow(() => memberSettings(settings({ secret: 'TOKEN'.repeat(2e5) }), noWarning))
})

t.test('a port is never read as a host', async (t) => {
  t.same(hosts({}, '7481', ':7482'), ['127.0.0.1:7481', '127.0.0.1:7482'])
  for (const typed of ['http://7481', '7481:7481', '74810'])
    t.throws(() => hosts({}, typed), { code })
  for (const operator of [{ peer: 'http://7481' }, { listen: '7480:7480', token: secret }]) {
    t.throws(() => memberSettings(settings({ operator })), { code })
  }
})

t.test('--config names both members, and reads only the files it needs', async (t) => {
  const operator = { listen: '[::]:7490', peer: 'http://b:7491', tokenFile: '/nowhere' }
  const path = settings({ operator, secretFile: '/nowhere' })
  const given = { config: [path], 'token-file': save(secret) }
  t.same(hosts(given), ['[::1]:7490', 'b:7491'])
  t.same(hosts(given, 'c'), ['c:7480'])
  t.same(hosts({ ...given, config: [path, settings({ operator: {} })] }), [
    '[::1]:7490',
    '127.0.0.1:7480',
  ])
  t.throws(() => hosts({ config: [settings({})] }), { code, key: 'operator' })
})
