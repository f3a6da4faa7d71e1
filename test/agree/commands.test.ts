// suite: integration
/**
 * docs/CLI.md lists every command with the options and exit codes of its help. Each command
 * accepts those options, and has an example and `--json`.
 */

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'

const root = new URL('../../../', import.meta.url)
const page = readFileSync(new URL('docs/CLI.md', root), 'utf8')
const program = fileURLToPath(new URL('dist/cli/main.js', root))

t.setTimeout(300_000)

function hotpair(...args: string[]) {
  return spawnSync(process.execPath, [program, ...args], { encoding: 'utf8', timeout: 20_000 })
}

const commands = [...hotpair('--help').stdout.matchAll(/^ {2}([a-z]+) {2}/gm)].map(
  ([, name = '']) => name,
)

function sectionOf(title: string): string {
  const [, after = ''] = page.split(`\n## ${title}\n`)
  return after.split('\n## ')[0] ?? ''
}

/** The options in the first column of a section's table of options. */
function optionsBelow(section: string): readonly string[] {
  const [, table = ''] = /^\| Option \|.*\n((?:\|.*\n)+)/m.exec(section) ?? []
  return [...table.matchAll(/^\| `(--[^`]+)`/gm)].map(([, option]) => option ?? '')
}

/** Options with their values, `--linger MS`, as they begin a line of the help. */
function optionsIn(help: string): readonly string[] {
  return [...help.matchAll(/^ {2}(--[a-z-]+(?: [A-Z]+)?)(?= {2}|$)/gm)].map(
    ([, option]) => option ?? '',
  )
}

t.test('every command has its section, and no other has one', async (t) => {
  t.ok(commands.length >= 13)
  const sections = [...page.matchAll(/^## hotpair (\w+)$/gm)].map(([, name]) => name)
  t.same(sections.sort(), [...commands].sort())
})

for (const name of commands) {
  t.test(`hotpair ${name}`, async (t) => {
    const { stdout: help } = hotpair(name, '--help')
    const options = optionsIn(help)
    const shared = ['Connecting', 'Calling a service'].map(sectionOf)
    const connecting = shared.find((section) => section.includes(`\`${name}\``))
    const documented = [
      ...optionsBelow(sectionOf(`hotpair ${name}`)),
      ...optionsBelow(connecting ?? ''),
    ]
    t.same([...documented].sort(), [...options].sort(), 'the same options')
    t.ok(options.includes('--json'), 'it has JSON output')
    t.match(help, new RegExp(`\nexamples?:\n {2}hotpair ${name}\\s`), 'it has an example')

    const [, codes = ''] = help.split('\nexit codes:\n')
    const inHelp = [...codes.matchAll(/^ {2}(\d) /gm)].map(([, code]) => code)
    const row = sectionOf('Exit codes')
      .split('\n')
      .find((line) => line.startsWith(`| \`${name}\` |`))
    const [, , zero, one] = (row ?? '').split('|').map((cell) => cell.trim())
    const inPage = [zero && '0', one && '1', '2', connecting && '3'].filter(Boolean)
    t.same(inPage, inHelp, 'the same exit codes')
    t.ok(inHelp.length >= 3)

    const all = options.flatMap((option) => {
      const [flag = '', value] = option.split(' ')
      return value === undefined ? [flag] : [flag, '1']
    })
    t.match(hotpair(name, ...all, '--help'), { status: 0, stdout: help }, 'all are accepted')
  })
}
