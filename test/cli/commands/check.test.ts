/** `hotpair check`: the files of two members, each alone and against each other. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parse } from 'jsonc-parser'
import t from 'tap'
import { pairErrors } from '#lib/cli/commands/check.js'
import { settingsText } from '#lib/cli/commands/init.js'
import { memberSettings } from '#lib/cli/member-config.js'
import { hotpair } from '../../support/processes.js'

const folder = mkdtempSync(join(tmpdir(), 'hp-check-'))
t.teardown(() => rmSync(folder, { recursive: true }))
writeFileSync(join(folder, 'secret'), 'the secret of the pair\n')
writeFileSync(join(folder, 'token'), 'the token of its operators\n')

const members = { a: { host: 'control-a', port: 7_400 }, b: { host: 'control-b', port: 7_400 } }

/** The file of a member as `hotpair init` writes it, with changes. */
function settings(member: 'a' | 'b', changes: object = {}) {
  const text = settingsText({ pair: 'line-4', members, folder }, member)
  const path = join(folder, `${member}.json`)
  writeFileSync(path, JSON.stringify({ ...parse(text), ...changes }))
  return memberSettings(path)
}

const found = (a: object, b: object) => pairErrors([settings('a', a), settings('b', b)])

t.test('the files of init form a pair', async (t) => {
  t.same(found({}, {}), [])
  t.match(settings('b'), {
    options: { pair: 'line-4', member: 'b', secret: 'the secret of the pair' },
    operatorConfig: { host: 'control-b', port: 7_480, token: 'the token of its operators' },
  })
})

t.test('swapped addresses have their own message', async (t) => {
  const swapped = { members: { a: 'control-b:7400', b: 'control-a:7400' } }
  t.same(found({}, swapped), [
    'members.a and members.b are swapped: a is control-a:7400 in one file, control-b:7400 in the other',
  ])
  const other = { members: { a: 'control-a:7400', b: 'control-c:7400' } }
  t.same(found({}, other), ['members.b differs: control-b:7400 and control-c:7400'])
})

t.test('settings that must match, and one that must differ', async (t) => {
  t.same(found({ pair: 'line-5' }, {}), ["pair differs: 'line-5' and 'line-4'"])
  t.same(found({ member: 'b' }, {}), [
    'both files are for member b; one must be for a and one for b',
  ])
  const secret = { secret: 'another secret of a pair', secretFile: undefined }
  t.same(found(secret, {}), ['the members have no secret in common'])
  t.same(found({ heartbeatMs: 50, windowMs: 500 }, {}), [
    'heartbeatMs differs: 50 and 100 (both use 50 until they match)',
  ])
  t.same(found({}, { windowMs: 900 }), [
    'windowMs differs: 500 and 900 (both use 900 until they match)',
    'hangAfterMs differs: 500 and 900 (both use 900 until they match)',
  ])
  t.match(found({}, { arbiter: { witness: { address: 'control-c:7500' } } }), [
    /^arbiter differs: none and witness control-c:7500 \(edit both files/,
  ])
})

t.test('the operator endpoints', async (t) => {
  const operator = (change: object) => ({
    operator: { listen: 'control-b:7480', tokenFile: join(folder, 'token'), ...change },
  })
  t.same(found({}, operator({ listen: 'control-b:80' })), [
    'operator.peer is control-b:7480, but the peer listens on port 80',
  ])
  t.same(found({}, operator({ tokenFile: join(folder, 'secret') })), ['operator.token differs'])
  const here = { members: { a: '127.0.0.1:7400', b: '127.0.0.1:7402' }, operator: {} }
  t.same(found(here, here), ['operator.listen is 127.0.0.1:7480 for both members on one host'])
})

t.test('the operator endpoint cannot use the port of a member', async (t) => {
  const message = /operator\.listen must use a port other than a member's.*, not "/
  for (const listen of ['control-a:7400', 'control-a:7401', '0.0.0.0:7401', 'control-b:7400']) {
    const operator = { listen, token: 'a token of some length' }
    t.throws(() => settings('a', { operator }), { message }, listen)
  }
  for (const port of [7_477, 7_479, 7_480, 7_481, 7_482]) {
    const members = { a: { host: 'x', port }, b: { host: 'x', port: port + 2 } }
    for (const member of ['a', 'b'] as const) {
      const text = settingsText({ pair: 'line 4\n', members, folder }, member)
      const path = join(folder, 'near.jsonc')
      writeFileSync(path, text)
      t.match(memberSettings(path), { config: { member } }, `what init writes, at ${port}`)
    }
  }
})

t.test('a token that HTTP cannot carry is refused', async (t) => {
  const message = /token must be printable ASCII without surrounding whitespace/
  for (const token of [
    'an operator token\n',
    ' an operator token',
    'an operator tökén',
    '€'.repeat(16),
  ]) {
    t.throws(() => settings('a', { operator: { token } }), { message }, JSON.stringify(token))
  }
  t.match(settings('a', { operator: { token: 'an operator token' } }), { operatorConfig: {} })
})

t.test('a wrong value is named with its file', async (t) => {
  t.throws(() => settings('a', { windowMs: 1 }), { message: /in .*a\.json: windowMs must be/ })
  t.throws(() => settings('a', { app: './app.js' }), {
    message: /app must be omitted from a settings file/,
  })
  t.throws(() => settings('a', { operator: { port: 1 } }), {
    message: /operator\.port is not an opt/,
  })
})

t.test('a duplicate key is refused, because only the last would count', async (t) => {
  const text = settingsText({ pair: 'line-4', members, folder }, 'a')
  const path = join(folder, 'twice.jsonc')
  // A user who uncomments the witness may forget to remove the line below.
  writeFileSync(path, text.replace('// "arbiter"', '"arbiter"'))
  t.throws(() => memberSettings(path), { message: /duplicate key "arbiter" at line 14/ })
  const twice = '"operator": { "li\\u0073ten": "{",'
  writeFileSync(path, text.replace('"operator": {', twice))
  t.throws(() => memberSettings(path), { message: /duplicate key "listen"/ })
})

t.test('the service section is checked in each file and between them', async (t) => {
  const tokenFile = join(folder, 'token')
  t.same(found({ service: { tokenFile } }, { service: {} }), ['service.token differs'])
  const rotating = {
    service: { token: ['the former token of clients', 'the next token of clients'] },
  }
  t.same(found(rotating, { service: { token: 'the next token of clients' } }), [])
  t.same(found({ service: { listen: '127.0.0.1:7500' } }, {}), ['only one member has service.http'])
  const local = { members: { a: '127.0.0.1:7400', b: '127.0.0.1:7402' }, operator: undefined }
  const same = { ...local, service: { listen: '127.0.0.1:7500' } }
  t.same(found(same, same), ['service uses 127.0.0.1:7500 for both members on one host'])
  for (const [key, service] of [
    ['service.token', { tokenFile: join(folder, 'secret') }],
    ['service.tls', { listen: 'control-a:7500', tokenFile }],
    ['service.port', { port: 7500 }],
    ['service', { listen: '127.0.0.1:7500', http: '127.0.0.1:7500' }],
  ]) {
    t.throws(() => settings('a', { service }), { key })
  }
})

t.test('a harmless value only warns, and a dubious one fails unless --lenient', async (t) => {
  const path = join(folder, 'a.json')
  const operator = { token: 'fake-token-for-tests-only', tokenFile: join(folder, 'token') }
  settings('a', { operator, batchOutputs: true })
  t.match(await hotpair(t, ['check', path]), { code: 0, out: /operator\.token/ })
  settings('a', { folder: '~/data' })
  t.match(await hotpair(t, ['check', path]), { code: 1, out: /--lenient/ })
  t.match(await hotpair(t, ['check', path, '--lenient']), { code: 0, out: /folder/ })
  const hosts = { west: '127.0.0.1', east: '127.0.0.2' }
  writeFileSync(path, JSON.stringify({ name: 'x', partitions: 1, hosts, arbiter: 'none' }))
  t.match(await hotpair(t, ['check', path]), { code: 0, out: /hostOrder/ })
})

t.test("a witness's file is checked alone and against its members'", async (t) => {
  const [path, a, b] = ['witness', 'a', 'b'].map((name) => join(folder, `${name}.json`))
  const check = (changes: object, ...others: string[]) => {
    const pairs = { 'line-4': { secretFile: join(folder, 'secret') } }
    writeFileSync(path, JSON.stringify({ listen: '0.0.0.0:7500', folder, pairs, ...changes }))
    return hotpair(t, ['check', path, ...others])
  }
  const arbiter = { witness: { address: 'control-c:7500' } }
  found({ arbiter }, { arbiter })
  t.match(await check({}, a, b), { code: 0, out: /^OK .*\n$/ })
  t.match(await check({ folder: 'relative' }), { code: 1, out: /witness\.json: folder/ })
  const other = { secret: 'the secret of another pair' }
  t.match(await check({ pairs: { 'line-4': other } }, a), { code: 1, out: /no secret in common/ })
  settings('b')
  t.match(await check({ pairs: { other }, listen: '127.0.0.1:7500' }, a, b), {
    code: 1,
    out: /no pairs\.line-4.*b has no arbiter\.witness.*warning: arbiter\.witness\.address/s,
  })
})
