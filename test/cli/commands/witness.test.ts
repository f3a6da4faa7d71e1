/** The settings of `hotpair witness`: errors name the option or key, and never show a secret. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { witnessSettings } from '#lib/cli/commands/witness.js'

const folder = mkdtempSync(join(tmpdir(), 'hp-settings-'))
t.teardown(() => rmSync(folder, { recursive: true }))
const secret = 'sixteen and more characters'
const secretFile = join(folder, 'secret')
writeFileSync(secretFile, `${secret}\n`)

function file(content: unknown): string {
  const path = join(folder, 'witness.json')
  writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content))
  return path
}

const some = {
  listen: '10.0.0.3:7500',
  folder: '/var/lib/witness',
  pairs: { 'line-4': { secret } },
}
const settings = (content: object) => witnessSettings(['--config', file({ ...some, ...content })])

t.test('a file', async (t) => {
  t.same(settings({}), {
    listen: [{ host: '10.0.0.3', port: 7_500 }],
    folder: '/var/lib/witness',
    pairs: [{ name: 'line-4', secrets: [secret] }],
    quiet: false,
  })
  const next = 'the secret after that one'
  t.match(settings({ pairs: { one: { secret: [secret, next] } }, quiet: true }), {
    pairs: [{ name: 'one', secrets: [secret, next] }],
    quiet: true,
  })
  t.match(settings({ pairs: { one: { secretFile } } }), { pairs: [{ secrets: [secret] }] })
  const open = { listen: ['127.0.0.1:7500', '[::1]:7500'], pairs: { one: {}, two: {} } }
  t.match(settings(open), { pairs: [{ secrets: { length: 0 } }, { secrets: { length: 0 } }] })
  t.match(witnessSettings(['--config', file(some), '--quiet']), { quiet: true })
  t.equal(witnessSettings(['--help']), 'help')
})

t.test('each pair may have a quota for its log tail', async (t) => {
  for (const tailBytes of [1_048_576, 2 ** 44]) {
    t.strictSame(settings({ pairs: { one: { secret, tailBytes }, two: { secret } } }).pairs, [
      { name: 'one', secrets: [secret], tailBytes },
      { name: 'two', secrets: [secret] },
    ])
  }
  for (const tailBytes of [1_048_575, 2 ** 44 + 1, 2_000_000.5, 0, -1, '1 GiB', null, true]) {
    const refusal = { code: 'ERR_HOTPAIR_CONFIG', key: 'pairs.one.tailBytes' }
    t.throws(() => settings({ pairs: { one: { secret, tailBytes } } }), refusal, `${tailBytes}`)
  }
  t.throws(() => settings({ tailBytes: 1_048_576 }), {
    code: 'ERR_HOTPAIR_CONFIG',
    key: 'tailBytes',
  })
})

const wrong: readonly [object, RegExp][] = [
  [{ port: 1 }, /port is not an option; valid options are listen, folder, pairs, probes, quiet/],
  [{ listen: undefined }, /listen must be 'host:port'/],
  [{ listen: [] }, /listen must have 1 to 8 addresses/],
  [{ listen: 'witness' }, /listen must be 'host:port'.*"witness"/],
  [{ folder: 'here' }, /folder must be an absolute path/],
  [{ folder: undefined }, /folder must be a string/],
  [{ pairs: undefined }, /pairs must be an object/],
  [{ pairs: {} }, /pairs must name 1 to 1000 pairs, not 0/],
  [{ pairs: { one: 7 } }, /pairs\.one must be an object/],
  [{ pairs: { one: {} } }, /pairs\.one\.secret is required.*10\.0\.0\.3, which is not loopback/],
  [
    { pairs: { one: { secret, secretFile } } },
    /set either pairs\.one\.secret or pairs\.one\.secretFile/,
  ],
  [{ pairs: { one: { secret: 'short' } } }, /at least 16 characters, not 5/],
  [{ pairs: { one: { secret: 7 } } }, /pairs\.one\.secret must be a string/],
  [{ pairs: { one: { secret: [] } } }, /one secret, or two/],
  [{ pairs: { one: { secret: [secret, secret, secret] } } }, /one secret, or two/],
  [{ pairs: { one: { secretFile: '/nowhere' } } }, /\/nowhere cannot be read: ENOENT/],
  [{ pairs: { one: { sekret: secret } } }, /pairs\.one\.sekret is not an option/],
  [{ pairs: { ['x'.repeat(65)]: { secret } } }, /pairs must have names of 1 to 64/],
  [{ listen: '127.0.0.1:1', pairs: { one: {}, two: { secret } } }, /for every pair or for none/],
  [{ quiet: 'yes' }, /quiet must be true or false/],
]

t.test('an error names the key and the file', async (t) => {
  for (const [change, message] of wrong) {
    const refuse = () => settings(change)
    t.throws(refuse, { code: 'ERR_HOTPAIR_CONFIG', message }, JSON.stringify(change))
    t.throws(refuse, { message: /^in .*witness\.json: / })
  }
  t.throws(() => witnessSettings([]), { message: /missing --config FILE/ })
  t.throws(() => witnessSettings(['--conf']), { message: /'--conf'/ })
  t.throws(() => witnessSettings(['--config', file('{')]), { message: /is not valid JSON/ })
  t.throws(() => witnessSettings(['--config', file([])]), { message: /one JSON object/ })
  t.throws(() => witnessSettings(['--config', '/nowhere']), { message: /cannot be read/ })
})
