/** The settings of `hotpair unit`: errors name the option or key, and options override the file. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { unitSettings } from '#lib/cli/commands/unit.js'
import { unitSocketPath } from '#lib/unit/socket-path.js'

const folder = mkdtempSync(join(tmpdir(), 'hp-settings-'))
t.teardown(() => rmSync(folder, { recursive: true }))

function file(content: unknown): string {
  const path = join(folder, 'unit.json')
  writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content))
  return path
}

t.test('the command line alone', async (t) => {
  t.same(unitSettings(['--socket', '/run/unit.sock']), {
    socket: '/run/unit.sock',
    once: false,
    lingerMs: undefined,
    quiet: false,
  })
  const all = ['--socket', '/run/unit.sock', '--once', '--linger', '0', '--quiet']
  t.same(unitSettings(all), { socket: '/run/unit.sock', once: true, lingerMs: 0, quiet: true })
  t.equal(unitSettings(['--help']), 'help')
})

t.test('a file, by path or by the names that the server has', async (t) => {
  const path = file({ socket: '/run/unit.sock', once: true, lingerMs: 500, quiet: true })
  t.same(unitSettings(['--config', path]), {
    socket: '/run/unit.sock',
    once: true,
    lingerMs: 500,
    quiet: true,
  })
  const named = unitSettings(['--config', file({ pair: 'line-4', member: 'b' })])
  t.match(named, { socket: unitSocketPath('line-4', 'b') })
})

t.test('options override the file', async (t) => {
  const path = file({ socket: '/run/unit.sock', lingerMs: 500 })
  const settings = unitSettings(['--config', path, '--socket', '/run/a.sock', '--linger', '7'])
  t.match(settings, { socket: '/run/a.sock', lingerMs: 7, once: false })
})

const wrongLines: readonly [readonly string[], RegExp][] = [
  [[], /missing socket/],
  [['--sokcet', '/run/unit.sock'], /'--sokcet'/],
  [['--socket'], /--socket/],
  [['unit.json'], /'unit\.json'/],
  [['--socket', 'unit.sock'], /--socket must be an absolute path.*"unit\.sock"/],
  [['--socket', `/${'ü'.repeat(60)}`], /--socket must be an absolute path of at most 107 bytes/],
  [['--socket', '/run/unit.sock', '--linger', 'soon'], /--linger must be a whole number.*"soon"/],
  [['--socket', '/run/unit.sock', '--linger=-1'], /--linger must be a whole number.*"-1"/],
  [['--config', '/nowhere/unit.json'], /\/nowhere\/unit\.json cannot be read: ENOENT/],
]

t.test('a wrong command line is refused by name', async (t) => {
  for (const [args, message] of wrongLines) {
    t.throws(() => unitSettings(args), { code: 'ERR_HOTPAIR_CONFIG', message })
  }
})

const wrongFiles: readonly [unknown, RegExp][] = [
  ['{ "socket": ', /unit\.json is not valid JSON: .* line 1, column 12$/],
  ['{\n  "once" true\n}', /is not valid JSON: .* line 2, column 10$/],
  ['{\n  "once": yes, "quiet": true\n}', /is not valid JSON: .* line 2, column 11$/],
  [[], /must contain one JSON object/],
  ['null', /must contain one JSON object/],
  [{}, /missing socket/],
  [
    { sockets: '/run/unit.sock' },
    /in .*unit\.json: sockets is not an option; valid options are socket, pair/,
  ],
  [{ socket: 4 }, /in .*unit\.json: socket must be a string.*not 4/],
  [{ socket: 'unit.sock' }, /in .*unit\.json: socket must be an absolute path/],
  [{ socket: '/run/unit.sock', member: 'a' }, /set either socket, or pair and member/],
  [{ pair: 'line-4' }, /member is missing/],
  [{ member: 'a' }, /pair must be a string of 1 to 64 characters, not undefined/],
  [{ pair: 'line-4', member: 'c' }, /member must be .*, not "c"/],
  [{ socket: '/run/unit.sock', once: 'yes' }, /once must be true or false, not "yes"/],
  [{ socket: '/run/unit.sock', quiet: 1 }, /quiet must be true or false, not 1/],
  [{ socket: '/run/unit.sock', lingerMs: -1 }, /lingerMs must be a whole number from 0 to/],
  [{ socket: '/run/unit.sock', lingerMs: '500' }, /lingerMs must be a whole number.*"500"/],
]

t.test('a wrong file is refused by its path and the key', async (t) => {
  for (const [content, message] of wrongFiles) {
    const args = ['--config', file(content)]
    t.throws(() => unitSettings(args), { code: 'ERR_HOTPAIR_CONFIG', message })
  }
})
