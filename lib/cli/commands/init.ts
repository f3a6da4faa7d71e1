/**
 * `hotpair init`: writes what a pair needs to begin, and says what to do with it. It overwrites
 * nothing.
 */

import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { ConfigError, reasonOf } from '../../api/errors.js'
import { type Address, addressesOf, isLoopback } from '../../config/addresses.js'
import { text } from '../../config/check.js'
import type { MemberId } from '../../util/branded.js'
import { callOrRefuse, flagsIn, helpFlag } from '../args.js'
import { print, printError } from '../output.js'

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

/* MERGED init-files.ts:
 * The files with which a pair begins: the settings of each member with the reason of each line, the
 * secret of the pair and the token of its operators. Pure.
 */

export interface Beginning {
  readonly pair: string
  readonly members: Readonly<Record<MemberId, Address>>
  /** Where secret and token lie, on both hosts; absolute. */
  readonly folder: string
}

/** A first application for `hotpair run`. */
export const counterModule = `// A sample application for hotpair run: counts its inputs.
export const app = {
  init: () => ({ count: 0 }),
  // Runs on both members, so it must be deterministic.
  process(state, frame, ctx) {
    state.count += 1
    ctx.send(Buffer.from(\`count \${state.count}\`))
  },
  // Runs on the primary only.
  deliver: ({ data }) => console.log(Buffer.from(data).toString()),
}

// Called once the member is open. Connect your inputs here.
export function feed(member, { signal }) {
  const timer = setInterval(() => {
    if (member.role === 'primary') member.receive(Buffer.from('tick')).catch(console.error)
  }, 1000)
  signal.addEventListener('abort', () => clearInterval(timer))
}
`

/** The settings of one member. */
export function settingsText({ pair, members, folder }: Beginning, member: MemberId): string {
  const { a, b } = members
  const own = operatorOf(members, member)
  const other = operatorOf(members, member === 'a' ? 'b' : 'a')
  const json = JSON.stringify
  return `// Member ${member} of the pair ${json(pair)}: hotpair run MODULE --config ${member}.jsonc
// Both members need the same settings but for "member", "folder" and "operator".
{
  "pair": ${json(pair)},
  "member": "${member}",

  // Where they find each other. The port above each is used too, for the data.
  "members": { "a": ${json(written(a))}, "b": ${json(written(b))} },
  "secretFile": ${json(`${folder}/secret`)},

  // Without an arbiter two members that cannot hear each other may both rule. With a witness on a
  // third host (node_modules/hotpair/docs/OPERATING.md) only one of them does:
  // "arbiter": { "witness": { "address": "control-c:7500" } },
  "arbiter": "none",

  // A member that starts blank then waits for the other one, if that one may hold the state. A
  // folder of this host, which is made where it is missing:
  // "folder": ${json(`/var/lib/${encodeURIComponent(pair)}`)},

  // A program that is run at each change of role (node_modules/hotpair/docs/OPERATING.md):
  // "notify": { "command": ["/usr/local/bin/on-role"] },

  // What 'hotpair status', load balancers and Prometheus ask.
  "operator": {
    "listen": ${json(written(own))},
    "tokenFile": ${json(`${folder}/token`)},
    "peer": ${json(`http://${written(other)}`)}
  }
}
`
}

/** Of one host the second member takes the next port. Ports that the members have are left out. */
export function operatorOf(members: Beginning['members'], member: MemberId): Address {
  const isOneHost = members.a.host === members.b.host || Object.values(members).every(isHere)
  const taken = Object.values(members).flatMap(({ port }) => [port, port + 1])
  // Four of six may be taken.
  const [first = 0, next = 0] = [7480, 7481, 7482, 7483, 7484, 7485].filter(
    (port) => !taken.includes(port),
  )
  return { host: members[member].host, port: isOneHost && member === 'b' ? next : first }
}

function isHere({ host }: Address): boolean {
  return isLoopback(host)
}

export function written({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}
