/** One settings file for both members: the identity, variables, and values per member. */

import { parse } from 'jsonc-parser'
import t, { type Test } from 'tap'
import { findTarget } from '#lib/cli/call/target.js'
import { checkCommand } from '#lib/cli/commands/check.js'
import { settingsText } from '#lib/cli/commands/init.js'
import { unitSettings } from '#lib/cli/commands/unit.js'
import { witnessSettings } from '#lib/cli/commands/witness.js'
import { checkPartitionsFile, localMemberSettings } from '#lib/cli/partitions-file.js'
import { createClients } from '#lib/cli/query.js'
import { limitBounds, numberBounds } from '#lib/config/index.js'
import { findMember, resolveValues, settingsFor } from '#lib/config/settings-values.js'
import { fileSaver } from '../saved-files.js'

const code = 'ERR_HOTPAIR_CONFIG'
const digits = '12345678901234567890'
const token = 'fake-token-for-tests-only'
Object.assign(process.env, {
  DIGITS: `${digits}\n`,
  POD: 'shop-1',
  N: '200',
  ON: 'true',
  BLANK: ' ',
})
const unset = { env: 'HOTPAIR_TEST_UNSET' }
const save = fileSaver(t)
const base = { pair: 'p', members: { a: '127.0.0.1:7400', b: '127.0.0.1:7402' }, arbiter: 'none' }
const file = (changes: object): string => save(JSON.stringify({ ...base, ...changes }))
const read = (changes: object, member?: string) => localMemberSettings(file(changes), { member })

function errorsOf(t: Test, ...args: string[]): readonly string[] {
  const printed = t.capture(console, 'log')
  checkCommand([...args, '--json'])
  process.exitCode = 0
  const [line] = printed.args()
  printed.restore()
  return JSON.parse(String(line)).errors
}

t.test('the identity', async (t) => {
  for (const member of ['a', 0, '0', 'shop-2-0']) t.equal(findMember({ member }), 'a')
  for (const member of ['b', 1, '1', { env: 'POD' }]) t.equal(findMember({ member }), 'b')
  for (const member of [2, 'shop-10', 'shop-01', 'shop1', -1, 'A', null, [0], { a: 'a', b: 'b' }]) {
    t.throws(() => findMember({ member }), { code, key: 'member' }, JSON.stringify(member))
  }
  for (const member of ['a', unset, undefined]) t.equal(read({ member }, '1').config.member, 'b')
  t.throws(() => read({}), { code, key: 'member' })
  t.throws(() => read({ member: unset }), { code, key: 'member', message: unset.env })
  t.throws(() => read({}, 'shop-2'), { code, key: '--member' })
})

t.test('a variable gets the type of its key', async (t) => {
  const all = (keys: object, value: unknown) =>
    Object.fromEntries(Object.keys(keys).map((key) => [key, value]))
  const file = (number: unknown, boolean: unknown, text: unknown) => ({
    ...all(numberBounds, number),
    limits: all(limitBounds, number),
    warmup: boolean,
    secret: [text, token],
    service: { token: text, maxClients: number, behindTlsProxy: boolean },
    inDoubt: { lateMs: text },
    nats: { output: text },
  })
  const resolved = resolveValues(file({ env: 'N' }, { env: 'ON' }, { env: 'DIGITS' }))
  t.strictSame(structuredClone(resolved), file(200, true, digits))
})

t.test('a wrong form is refused by its key, without the value', async (t) => {
  const secret = { env: 'DIGITS' }
  for (const [key, changes, name = ''] of [
    ['secret', { secret: [token, unset] }, unset.env],
    ['operator.token', { operator: { token: { env: 'BLANK' } } }, 'BLANK'],
    ['windowMs', { windowMs: { env: 'POD' } }, 'POD'],
    ['warmup', { warmup: secret }, 'DIGITS'],
    ['secretFile', { secretFile: secret }, 'DIGITS'],
    ['pair', { pair: { env: 'toString' } }],
    ['pair', { pair: { env: '$POD' } }],
    ['secret', { secret: { env: 'DIGITS', default: digits } }],
    ['secret', { secret: { env: `x${digits}` } }],
    ['secret', { secret: { a: digits } }],
    ['windowMs', { windowMs: { a: 500, b: 600 } }],
    ['storage', { storage: { a: { folder: 'x' }, b: { folder: 'y' } } }],
  ] as const) {
    const message = new RegExp(`^(?!.*${digits}).*${name}`)
    t.throws(() => read(changes, 'a'), { code, key, message })
  }
})

t.test('each member reads only its own value', async (t) => {
  const given = { probes: { listen: { a: unset, b: { env: 'POD' } } }, x: { a: 'y', b: ['z'] } }
  const expected = { probes: { listen: 'shop-1' }, x: ['z'], member: 'b' }
  t.strictSame(structuredClone(settingsFor(given, 'b')), expected)
})

t.test('env, a and b stay ordinary names in maps', async (t) => {
  for (const map of [{ env: 'POD' }, { a: 'x', b: 'y' }]) {
    const maps = { members: map, inDoubt: map, hosts: map, spareHosts: map, pairs: map }
    const given = { ...maps, certificate: { names: map }, member: 'a' }
    t.strictSame(structuredClone(settingsFor(given, 'a')), given)
  }
})

t.test('the files of a witness, a unit and partitions', async (t) => {
  const pair = { secret: { env: 'DIGITS' } }
  const witness = {
    listen: '127.0.0.1:1',
    folder: '/w',
    quiet: { env: 'ON' },
    pairs: { env: pair },
  }
  t.match(witnessSettings(['--config', save(JSON.stringify(witness))]), {
    quiet: true,
    pairs: [{ name: 'env', secrets: [digits] }],
  })
  const unit = (given: object, ...args: string[]) =>
    unitSettings(['--config', save(JSON.stringify(given)), ...args])
  t.same(unit({ pair: 'p', member: { env: 'POD' } }), unit({ pair: 'p' }, '--member', 'b'))
  const hosts = { a: '127.0.0.1', b: '127.0.0.2' }
  const given = { name: 'p', partitions: { env: 'N' }, hosts, arbiter: 'none', ...pair }
  const checked = checkPartitionsFile(given, () => {})
  t.match(structuredClone(checked.given), { partitions: 200, secret: digits }, 'for the workers')
  t.throws(() => checkPartitionsFile({ ...given, folder: hosts }, () => {}), { key: 'folder' })
  t.throws(() => checkPartitionsFile(given, () => {}, 'a'), { key: '--member' })
})

t.test('check compares both members of a file that names neither', async (t) => {
  const storage = { folder: '/data' }
  t.match(errorsOf(t, file({ storage, member: unset })), [/^storage.folder/])
  t.same(errorsOf(t, file({ storage }), '--member', 'a'), [])
  t.same(errorsOf(t, file({ storage: { folder: { a: '/a', b: '/b' } } })), [])
  t.match(errorsOf(t, file({ storage: { folder: { a: '/a', b: unset } } })), [unset.env])
})

t.test('clients reach wildcard addresses, and need no variable of the secret', async (t) => {
  const pod = (changes: object) => ({
    config: [
      file({
        member: { env: 'POD' },
        members: { a: 'host-a:7400', b: 'host-b:7400' },
        secret: unset,
        operator: { listen: '0.0.0.0:80', token },
        service: { listen: '0.0.0.0:81', tls: { cert: 'absent', key: unset } },
        ...changes,
      }),
    ],
  })
  const peer = { a: 'http://proxy-b:82', b: 'http://proxy-a:82' }
  const proxied = pod({
    operator: { listen: '0.0.0.0:82', token, peer },
    service: { http: '0.0.0.0:83', behindTlsProxy: true },
  })
  for (const [flags, env, operators, services] of [
    [pod({}), {}, 'host-a,host-b', 'host-a:81,host-b:81'],
    [pod({}), { POD: 'shop-1' }, '127.0.0.1', 'host-b:81'],
    [proxied, {}, 'proxy-a,proxy-b', 'http://host-a:83,http://host-b:83'],
    [proxied, { POD: 'shop-1' }, '127.0.0.1,proxy-a', 'http://127.0.0.1:83'],
  ] as const) {
    t.equal(`${createClients(flags, [], env).map(({ url }) => url.hostname)}`, operators)
    t.equal(`${findTarget(flags, env).endpoints}`, services)
  }
})

t.test('the one file of init means the same as its two files', async (t) => {
  const members = { a: { host: '127.0.0.1', port: 7_400 }, b: { host: '127.0.0.1', port: 7_402 } }
  const pair = { pair: 'p', members, folder: '/etc/p' }
  for (const member of ['a', 'b'] as const) {
    t.same(settingsFor(parse(settingsText(pair)), member), parse(settingsText(pair, member)))
  }
})

t.test('a rotation can take both secrets from files', async (t) => {
  const secretFile = [save(`\ufeff${digits}\r\n`), save(`${token}\n`)]
  t.hasStrict(read({ secretFile }, 'a').config, { secrets: [digits, token], hasRawSecret: false })
  t.equal(read({ secretFile: secretFile.slice(0, 1) }, 'a').config.hasRawSecret, true)
  for (const count of [0, 3]) {
    const given = { secretFile: Array(count).fill(secretFile[1]) }
    t.throws(() => read(given, 'a'), { code, key: 'secretFile' })
  }
})

t.test("a file may have the policy 'ask', which the module is checked for later", async (t) => {
  t.same(read({ inDoubt: { alarm: 'ask' } }, 'a').options.inDoubt, { alarm: 'ask' })
})
