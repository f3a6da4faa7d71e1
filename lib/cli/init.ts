/**
 * `hotpair init`: writes what a pair needs to begin, and says what to do with it. It overwrites
 * nothing.
 */

import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { ConfigError, reasonOf } from '../api/errors.js'
import { addressesOf } from '../config/addresses.js'
import { text } from '../config/check.js'
import { flagsIn, helpFlag } from './flags.js'
import { type Beginning, counterModule, settingsText } from './init-files.js'
import { print, printError } from './output.js'
import { callOrRefuse } from './refuse.js'

const usage = `usage: hotpair init PAIR [ADDRESS ADDRESS] [--folder PATH] [--json]

Writes a.jsonc and b.jsonc, the settings of both members with the reason of each line, and the
files \`secret\` and \`token\`, which only you can read. Also writes a sample application,
counter.mjs, unless that file exists. Nothing is overwritten.

  PAIR           the name of the service
  ADDRESS        host:port of member a, then of b; default: 127.0.0.1:7400 and 127.0.0.1:7402
  --folder PATH  where they are written, and will lie on both hosts; it is made where it is missing,
                 none above it. Default: here
  --json         says in one line of JSON what was written

example:
  hotpair init line-4 control-a:7400 control-b:7400 --folder /etc/line-4

exit codes: 0 they were written, 1 one of them is there already or cannot be written, 2 the call is
wrong`

/** 256 bits, in letters that survive every editor. */
const secretBytes = 32

/** Says what it has written. */
export function initCommand(args: readonly string[]): void {
  const call = callOrRefuse(() => callOf(args), usage)
  if (call === 'help') return console.log(usage)
  const { beginning, isJson } = call
  const { folder } = beginning
  const random = () => `${randomBytes(secretBytes).toString('base64url')}\n`
  const files = [
    { path: join(folder, 'a.jsonc'), content: settingsText(beginning, 'a'), mode: 0o644 },
    { path: join(folder, 'b.jsonc'), content: settingsText(beginning, 'b'), mode: 0o644 },
    { path: join(folder, 'secret'), content: random(), mode: 0o600 },
    { path: join(folder, 'token'), content: random(), mode: 0o600 },
  ]
  const app = join(folder, 'counter.mjs')
  if (!existsSync(app)) files.push({ path: app, content: counterModule, mode: 0o644 })
  const paths = files.map(({ path }) => path)
  try {
    const present = paths.find(existsSync)
    if (present !== undefined) throw new Error(`${present} is there already: nothing was written`)
    if (!existsSync(folder)) mkdirSync(folder)
    for (const { path, content, mode } of files) writeFileSync(path, content, { mode, flag: 'wx' })
  } catch (error) {
    printError(reasonOf(error))
    process.exitCode = 1
    return
  }
  if (isJson) return print(JSON.stringify({ written: paths }))
  const settings = typed(join(folder, 'a.jsonc'))
  print(
    `written: ${paths.join(', ')}`,
    '',
    '1. Read a.jsonc and b.jsonc. Where the members have hosts of their own, copy the folder to the other',
    `   one: ${folder}`,
    `2. On each host: hotpair run ${typed(app)} --config ${settings} (or b.jsonc)`,
    `3. hotpair status --config ${settings}`,
  )
}

/** As a shell takes it for one word. */
function typed(path: string): string {
  return /^[\w./@:+-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`
}

function callOf(args: readonly string[]) {
  const options = {
    folder: { type: 'string', default: '.' },
    json: { type: 'boolean', default: false },
    ...helpFlag,
  } as const
  const { values, positionals } = flagsIn({ args: [...args], options, allowPositionals: true })
  if (values.help) return 'help'
  const [name, a = '127.0.0.1:7400', b = '127.0.0.1:7402', ...others] = positionals
  if (name === undefined) throw new ConfigError('pair', 'nothing says how the pair is called')
  if (positionals.length === 2 || others.length > 0) {
    throw new ConfigError('members', 'give the addresses of both members, or none')
  }
  const { self, peer } = addressesOf({ a, b }, 'a')
  const [[first], [second]] = [self, peer]
  if (first === undefined || second === undefined) throw new ConfigError('members', 'no address')
  const members = { a: first, b: second }
  const beginning: Beginning = {
    pair: text('PAIR', name, 1, 64),
    members,
    folder: resolve(values.folder),
  }
  return { beginning, isJson: values.json }
}
